//! The Kubernetes objects in a file.
//! In: YAML documents or a stream of JSON values; lists of any form. Out: objects with a kind and a position.
//! Invariant: the whole file is parsed before the first object is returned.

use serde_json::Value;

use crate::builder::{Builder, Document};
use crate::yaml::Stop;
use crate::{Duplicate, Error, File, json, yaml};

/// The documents of a file. The iterator skips empty ones.
pub struct Documents {
    /// The first keys that are repeated.
    pub duplicates: Vec<Duplicate>,
    name: String,
    documents: std::vec::IntoIter<Document>,
}

/// A document, or an item of a list.
pub enum Entry {
    /// One object.
    Object(Object),
    /// A `List`, or a typed list such as `NodeList`.
    List(List),
}

/// An object that has a kind.
#[derive(Debug)]
pub struct Object {
    /// The position, for example `dump.yaml, document 1, item 7`.
    pub place: String,
    /// The content.
    pub value: Value,
    /// Which of `kind` and `apiVersion` were taken from the typed list that contains it.
    pub inherited: Vec<&'static str>,
}

/// A list, which iterates over its items.
pub struct List {
    /// The list without its items.
    pub envelope: Value,
    place: String,
    items: std::iter::Enumerate<std::vec::IntoIter<String>>,
}

impl File {
    /// Parses the text as JSON or YAML.
    ///
    /// # Errors
    /// If the text is neither, or exceeds a limit.
    pub fn documents(&self) -> Result<Documents, Error> {
        let builder = self.parse()?;
        let named = |duplicate: Duplicate| Duplicate {
            place: format!("{}, {}", self.name, duplicate.place),
            ..duplicate
        };
        Ok(Documents {
            duplicates: builder.duplicates.into_iter().map(named).collect(),
            name: self.name.clone(),
            documents: builder.documents.into_iter(),
        })
    }

    fn parse(&self) -> Result<Builder, Error> {
        let name = &self.name;
        let exceeded =
            |builder: Builder| Error(format!("{name}, {}", builder.exceeded.unwrap_or_default()));
        let mut not_json = None;
        // YAML in flow style also starts with a brace, so a syntax error is not final.
        if let Some(rest) = self.text.trim_start().strip_prefix('{') {
            let mut builder = Builder::default();
            match json::parse(&self.text, &mut builder) {
                Ok(()) => return Ok(builder),
                Err(_) if builder.exceeded.is_some() => return Err(exceeded(builder)),
                Err(error) if rest.trim_start().starts_with('"') => {
                    let refusal = Error(format!("{name} is not JSON: {error}"));
                    if error.is_eof() {
                        return Err(refusal);
                    }
                    not_json = Some(refusal);
                }
                Err(_) => {}
            }
        }
        let mut builder = Builder::default();
        match yaml::parse(&self.text, &mut builder) {
            Ok(()) => Ok(builder),
            Err(Stop::Limit) => Err(exceeded(builder)),
            Err(Stop::Syntax(why)) => {
                Err(not_json.unwrap_or_else(|| Error(format!("{name} is not YAML: {why}"))))
            }
        }
    }
}

impl Documents {
    /// The objects of all documents, with lists replaced by their items.
    pub fn objects(mut self) -> impl Iterator<Item = Result<Object, Error>> {
        let mut lists: Vec<List> = Vec::new();
        std::iter::from_fn(move || {
            loop {
                let entry = match lists.last_mut() {
                    Some(list) => list.next(),
                    None => Some(self.next()?),
                };
                match entry {
                    None => drop(lists.pop()),
                    Some(Ok(Entry::List(list))) => lists.push(list),
                    Some(Ok(Entry::Object(object))) => return Some(Ok(object)),
                    Some(Err(error)) => return Some(Err(error)),
                }
            }
        })
    }
}

impl Iterator for Documents {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let Document {
            number,
            root,
            items,
        } = self.documents.next()?;
        let place = format!("{}, document {number}", self.name);
        Some(Object::unpack(place, &root).and_then(|object| object.into_entry(items)))
    }
}

impl Iterator for List {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let (at, item) = self.items.find(|(_, item)| item != "null")?;
        let object = Object::unpack(format!("{}, item {at}", self.place), &item);
        Some(object.and_then(|mut object| {
            object.inherit(&self.envelope);
            object.into_entry(Vec::new())
        }))
    }
}

fn unpack(place: &str, json: &str) -> Result<Value, Error> {
    serde_json::from_str(json).map_err(|error| Error(format!("{place}: {error}")))
}

impl Object {
    fn unpack(place: String, json: &str) -> Result<Self, Error> {
        Ok(Self {
            value: unpack(&place, json)?,
            place,
            inherited: Vec::new(),
        })
    }

    /// The API server omits `kind` and `apiVersion` from the items of a typed list.
    fn inherit(&mut self, list: &Value) {
        let text = |key: &str| list.get(key).and_then(Value::as_str);
        let kind = text("kind").and_then(|kind| kind.strip_suffix("List"));
        let Some((kind, map)) = kind
            .filter(|kind| !kind.is_empty())
            .zip(self.value.as_object_mut())
        else {
            return;
        };
        for (key, value) in [("kind", Some(kind)), ("apiVersion", text("apiVersion"))] {
            if let Some(value) = value.filter(|_| !map.contains_key(key)) {
                map.insert(key.to_owned(), value.into());
                self.inherited.push(key);
            }
        }
    }

    /// `packed` are the elements that the parser has taken out of `items`.
    fn into_entry(mut self, mut packed: Vec<String>) -> Result<Entry, Error> {
        let (place, kind) = (&self.place, self.kind());
        let items = self.value.get("items");
        let has_items = items.is_some_and(Value::is_array);
        // The kind of an ordinary object can end in `List` too, but such an object has a name.
        let is_list = if kind.ends_with("List") {
            has_items || self.value.pointer("/metadata/name").is_none()
        } else {
            has_items && kind.is_empty()
        };
        if is_list && !has_items && items.is_some_and(|items| !items.is_null()) {
            return Err(Error(format!(
                "{place} is not a valid {kind}: items must be a list"
            )));
        }
        if !is_list && kind.is_empty() {
            let hint = if self.value.is_array() {
                "; put the objects in the items of a List"
            } else {
                ""
            };
            return Err(Error(format!(
                "{place} is not a Kubernetes object: it has no kind{hint}"
            )));
        }
        let items = self.value.get_mut("items").and_then(Value::as_array_mut);
        match items {
            Some(items) if is_list => packed.extend(items.drain(..).map(|item| item.to_string())),
            Some(items) => {
                for item in packed.drain(..) {
                    items.push(unpack(place, &item)?);
                }
            }
            None => packed.clear(),
        }
        if !is_list {
            return Ok(Entry::Object(self));
        }
        Ok(Entry::List(List {
            envelope: self.value,
            place: self.place,
            items: packed.into_iter().enumerate(),
        }))
    }

    /// The kind.
    #[must_use]
    pub fn kind(&self) -> &str {
        let kind = self.value.get("kind").and_then(Value::as_str);
        kind.unwrap_or_default()
    }

    /// Removes the large fields of a dump that no decision depends on.
    pub fn trim(&mut self) {
        let is_node = self.kind() == "Node";
        if let Some(Value::Object(metadata)) = self.value.get_mut("metadata") {
            metadata.remove("managedFields");
        }
        if is_node && let Some(Value::Object(status)) = self.value.get_mut("status") {
            for key in [
                "images",
                "capacity",
                "allocatable",
                "volumesAttached",
                "volumesInUse",
            ] {
                status.remove(key);
            }
        }
    }
}
