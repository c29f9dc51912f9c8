//! Builds JSON values from the events of the YAML parser: anchors, aliases, merge keys and keys that are not strings.
//! In: text. Out: documents in a `Builder`. Invariant: what an alias copies counts against the limits.
//! Not here: the types of scalars (`scalar`).

use std::collections::{BTreeSet, HashMap};

use granit_parser::{ErrorKind, Event, Marker, Options, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

use crate::builder::{Builder, Exceeded};
use crate::limits::{ALIAS_BYTES, MIB};
use crate::{json, scalar};

/// Why parsing stopped.
pub(crate) enum Stop {
    /// The message ends with the line and column.
    Syntax(String),
    /// `Builder::exceeded` has the message.
    Limit,
}

impl From<Exceeded> for Stop {
    fn from(_: Exceeded) -> Self {
        Self::Limit
    }
}

pub(crate) fn parse(text: &str, builder: &mut Builder) -> Result<(), Stop> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut reader = Reader {
        parser: Parser::new_from_str_with_options(text, options),
        builder,
        position: Marker::default(),
        anchors: HashMap::new(),
        copied: 0,
    };
    loop {
        let event = reader.next()?;
        if matches!(event, Event::StreamEnd) {
            return Ok(());
        }
        if event.is_node() {
            let value = reader.node(event, 0, false)?;
            reader.builder.document(&value)?;
            reader.anchors.clear();
        }
    }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    builder: &'a mut Builder,
    /// Start of the last event.
    position: Marker,
    /// The value of each anchor, as JSON.
    anchors: HashMap<usize, String>,
    /// Bytes that anchors and aliases have copied.
    copied: usize,
}

fn syntax(message: &str, at: &Marker) -> Stop {
    Stop::Syntax(format!(
        "{message} at line {} column {}",
        at.line(),
        at.col() + 1
    ))
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Event<'a>, Stop> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => {
                self.position = span.start;
                Ok(event)
            }
            Some(Err(error)) if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) => {
                Err(self.builder.too_deep().into())
            }
            Some(Err(error)) => Err(syntax(&error.info(), error.marker())),
            None => Err(self.error("unexpected end of the file")),
        }
    }

    fn error(&self, message: &str) -> Stop {
        syntax(message, &self.position)
    }

    /// The value that starts with `event` and has `depth` parents. `is_items` is set for the document's `items`.
    fn node(&mut self, event: Event<'a>, depth: usize, is_items: bool) -> Result<Value, Stop> {
        let anchor = event.anchor_id();
        let value = if let Some((text, style)) = event.scalar() {
            self.builder.count(text.len())?;
            let tag = event.tag().map(|tag| {
                tag.suffix_in_namespace("tag:yaml.org,2002:")
                    .unwrap_or_default()
            });
            scalar::resolve(text, style == ScalarStyle::Plain, tag.as_deref())
                .map_err(|message| self.error(&message))?
        } else if let Some(id) = event.alias_id() {
            self.alias(id, depth)?
        } else if matches!(event, Event::SequenceStart(..)) {
            self.list(depth, is_items && anchor.is_none())?
        } else if matches!(event, Event::MappingStart(..)) {
            self.map(depth)?
        } else {
            return Err(self.error("expected a value"));
        };
        if let Some(id) = anchor {
            let text = value.to_string();
            self.copy(text.len())?;
            self.anchors.insert(id, text);
        }
        Ok(value)
    }

    fn copy(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.copied += bytes;
        if self.copied > ALIAS_BYTES {
            return Err(self.builder.exceed(&format!(
                "anchors and aliases expand to more than the limit of {} MiB",
                ALIAS_BYTES / MIB
            )));
        }
        Ok(())
    }

    fn alias(&mut self, id: usize, depth: usize) -> Result<Value, Stop> {
        let Some(text) = self.anchors.get(&id).cloned() else {
            return Err(self.error("an alias refers to a value that contains it"));
        };
        self.copy(text.len())?;
        json::value(&text, self.builder, depth).map_err(|_| Stop::Limit)
    }

    fn list(&mut self, depth: usize, is_items: bool) -> Result<Value, Stop> {
        self.builder.enter(depth)?;
        let root = is_items.then(|| self.builder.begin_items());
        let mut list = Vec::new();
        loop {
            let event = self.next()?;
            if matches!(event, Event::SequenceEnd) {
                return Ok(list.into());
            }
            let mark = self.builder.mark();
            let value = self.node(event, depth + 1, false)?;
            match root {
                Some(root) => self.builder.item(&value, mark, root)?,
                None => self.builder.push(&mut list, value, mark),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value, Stop> {
        self.builder.enter(depth)?;
        let mut map = Map::new();
        // Keys that came from a merge key. Overriding one is not a duplicate.
        let mut merged = BTreeSet::new();
        loop {
            let event = self.next()?;
            if matches!(event, Event::MappingEnd) {
                return Ok(map.into());
            }
            if event.scalar() == Some(("<<", ScalarStyle::Plain)) {
                // As in kubectl, merged keys also replace the keys before them.
                for (key, value) in self.merge(depth)? {
                    merged.insert(key.clone());
                    map.insert(key, value);
                }
                continue;
            }
            let key = self.key(event, depth)?;
            if map.contains_key(&key) && !merged.remove(&key) {
                self.builder.duplicate(&key);
            }
            let (mark, event) = (self.builder.mark(), self.next()?);
            let value = self.node(event, depth + 1, depth == 0 && key == "items")?;
            self.builder.insert(&mut map, key, value, mark);
        }
    }

    fn key(&mut self, event: Event<'a>, depth: usize) -> Result<String, Stop> {
        match self.node(event, depth + 1, false)? {
            Value::String(key) => Ok(key),
            key @ (Value::Bool(_) | Value::Number(_)) => Ok(key.to_string()),
            Value::Null => Err(self.error("a key is empty or null")),
            Value::Array(_) | Value::Object(_) => {
                Err(self.error("a key is a map or a list, as in an unexpanded {{ template }},"))
            }
        }
    }

    /// The entries that a merge key adds. In a list of maps, the first one wins.
    fn merge(&mut self, depth: usize) -> Result<Map<String, Value>, Stop> {
        let event = self.next()?;
        let mut value = self.node(event, depth + 1, false)?;
        let maps = if let Value::Array(list) = &mut value {
            list.as_mut_slice()
        } else {
            std::slice::from_mut(&mut value)
        };
        let mut entries = Map::new();
        for map in maps.iter_mut().rev() {
            let Value::Object(map) = map.take() else {
                return Err(self.error("the value of << must be a map or a list of maps"));
            };
            entries.extend(map);
        }
        Ok(entries)
    }
}
