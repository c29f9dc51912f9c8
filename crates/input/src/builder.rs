//! Collects the documents of a file for the JSON and YAML parsers, and enforces the limits.
//! Invariant: only one object at a time is held as a tree. Finished ones are kept as compact JSON, which is many times smaller.

use serde_json::{Map, Value};

use crate::Duplicate;
use crate::limits::{DEPTH, MIB, OBJECT_BYTES, OBJECT_VALUES, OBJECTS};

/// Duplicate keys that are reported for one file.
const REPORTED_DUPLICATES: usize = 20;

/// A document that is not empty.
pub(crate) struct Document {
    /// Position in the file, from 1.
    pub(crate) number: usize,
    /// The document as JSON, without the elements of its `items`.
    pub(crate) root: String,
    /// The elements of `items`, as JSON.
    pub(crate) items: Vec<String>,
}

/// The size of the object that is being parsed.
#[derive(Default, Clone, Copy)]
pub(crate) struct Size {
    values: usize,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Builder {
    pub(crate) documents: Vec<Document>,
    /// Their places lack the file name.
    pub(crate) duplicates: Vec<Duplicate>,
    /// Set if parsing stopped at a limit and not at a syntax error.
    pub(crate) exceeded: Option<String>,
    finished: usize,
    objects: usize,
    items: Vec<String>,
    size: Size,
    /// Paths of the duplicate keys in the current object. They grow towards the root as the parser returns.
    paths: Vec<String>,
}

/// Parsing stopped at a limit; `Builder::exceeded` has the message.
pub(crate) struct Exceeded;

impl Builder {
    pub(crate) fn exceed(&mut self, what: &str) -> Exceeded {
        self.exceeded = Some(format!("document {}: {what}", self.finished + 1));
        Exceeded
    }

    pub(crate) fn is_between_documents(&self) -> bool {
        self.size.values == 0
    }

    /// Counts a key or a value with `bytes` of text.
    pub(crate) fn count(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.size.values += 1;
        self.size.bytes += bytes;
        if self.size.values > OBJECT_VALUES {
            return Err(self.exceed(&format!(
                "an object exceeds the limit of {OBJECT_VALUES} keys and values"
            )));
        }
        if self.size.bytes > OBJECT_BYTES {
            let limit = OBJECT_BYTES / MIB;
            return Err(self.exceed(&format!("an object exceeds the limit of {limit} MiB")));
        }
        Ok(())
    }

    /// Counts a map or a list that has `depth` parents.
    pub(crate) fn enter(&mut self, depth: usize) -> Result<(), Exceeded> {
        if depth >= DEPTH {
            return Err(self.too_deep());
        }
        self.count(0)
    }

    pub(crate) fn too_deep(&mut self) -> Exceeded {
        self.exceed(&format!(
            "maps and lists are nested deeper than the limit of {DEPTH} levels"
        ))
    }

    /// Call this before parsing a child, and pass the result to `insert` or `push`.
    pub(crate) fn mark(&self) -> usize {
        self.paths.len()
    }

    /// Adds an entry to a map. The last value of a key wins.
    pub(crate) fn insert(
        &mut self,
        map: &mut Map<String, Value>,
        key: String,
        value: Value,
        mark: usize,
    ) {
        for path in self.paths.iter_mut().skip(mark) {
            *path = format!(".{key}{path}");
        }
        map.insert(key, value);
    }

    /// Records that the map that is being parsed repeats `key`.
    pub(crate) fn duplicate(&mut self, key: &str) {
        if self.paths.len() + self.duplicates.len() < REPORTED_DUPLICATES {
            self.paths.push(format!(".{key}"));
        }
    }

    /// Adds an element to a list.
    pub(crate) fn push(&mut self, list: &mut Vec<Value>, value: Value, mark: usize) {
        for path in self.paths.iter_mut().skip(mark) {
            *path = format!("[{}]{path}", list.len());
        }
        list.push(value);
    }

    /// Starts the document's `items`, which replace any earlier ones. Pass the result to `item`.
    pub(crate) fn begin_items(&mut self) -> Size {
        self.items.clear();
        self.size
    }

    /// Finishes an element of the document's `items`.
    pub(crate) fn item(&mut self, value: &Value, mark: usize, root: Size) -> Result<(), Exceeded> {
        let place = format!(", item {}", self.items.len());
        self.finish(&place, value, mark)?;
        self.items.push(value.to_string());
        self.size = root;
        Ok(())
    }

    /// Finishes a document.
    pub(crate) fn document(&mut self, value: &Value) -> Result<(), Exceeded> {
        self.finish("", value, 0)?;
        self.finished += 1;
        self.size = Size::default();
        if !value.is_null() {
            self.documents.push(Document {
                number: self.finished,
                root: value.to_string(),
                items: std::mem::take(&mut self.items),
            });
        }
        Ok(())
    }

    fn finish(&mut self, item: &str, value: &Value, mark: usize) -> Result<(), Exceeded> {
        for path in self.paths.split_off(mark) {
            let name = value.pointer("/metadata/name").and_then(Value::as_str);
            let name = name.map(|name| format!(" ({name})")).unwrap_or_default();
            let path = path.strip_prefix('.').unwrap_or(&path);
            let hint = match path {
                "apiVersion" | "kind" | "items" => "; separate objects with a line of ---",
                _ => "",
            };
            self.duplicates.push(Duplicate {
                place: format!("document {}{item}{name}", self.finished + 1),
                message: format!("duplicate key {path}: only the last value is used{hint}"),
            });
        }
        self.objects += 1;
        if self.objects > OBJECTS {
            return Err(self.exceed(&format!(
                "the file exceeds the limit of {OBJECTS} documents and list items"
            )));
        }
        Ok(())
    }
}
