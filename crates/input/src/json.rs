//! Parses a stream of JSON values.
//! In: text. Out: documents in a `Builder`, which counts every value as it is parsed.

use std::fmt;

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::builder::{Builder, Exceeded};
use crate::scalar;

pub(crate) fn parse(text: &str, builder: &mut Builder) -> serde_json::Result<()> {
    let mut stream = serde_json::Deserializer::from_str(text);
    loop {
        match Seed::new(builder, 0).deserialize(&mut stream) {
            Ok(value) => builder
                .document(&value)
                .map_err(stop::<serde_json::Error>)?,
            // The end of the text is an error only inside a value.
            Err(error)
                if error.is_eof()
                    && builder.is_between_documents()
                    && text.trim_end().ends_with('}') =>
            {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
}

/// Parses one value that has `depth` parents.
pub(crate) fn value(text: &str, builder: &mut Builder, depth: usize) -> serde_json::Result<Value> {
    Seed::new(builder, depth).deserialize(&mut serde_json::Deserializer::from_str(text))
}

fn stop<E: de::Error>(_: Exceeded) -> E {
    E::custom("a limit is exceeded")
}

struct Seed<'a> {
    builder: &'a mut Builder,
    depth: usize,
    /// The value is the document's `items`.
    is_items: bool,
}

impl<'a> Seed<'a> {
    fn new(builder: &'a mut Builder, depth: usize) -> Self {
        Self {
            builder,
            depth,
            is_items: false,
        }
    }

    fn scalar<E: de::Error>(self, value: Value) -> Result<Value, E> {
        self.builder.count(0).map_err(stop::<E>)?;
        Ok(value)
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        self.scalar(Value::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        self.scalar(value.into())
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        self.scalar(value.into())
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        self.scalar(value.into())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        self.scalar(scalar::float(value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Value, E> {
        self.builder.count(value.len()).map_err(stop::<E>)?;
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let Self {
            builder,
            depth,
            is_items,
        } = self;
        builder.enter(depth).map_err(stop::<A::Error>)?;
        let root = is_items.then(|| builder.begin_items());
        let mut list = Vec::new();
        loop {
            let mark = builder.mark();
            let Some(value) = elements.next_element_seed(Seed::new(builder, depth + 1))? else {
                return Ok(list.into());
            };
            match root {
                Some(root) => builder.item(&value, mark, root).map_err(stop::<A::Error>)?,
                None => builder.push(&mut list, value, mark),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let Self { builder, depth, .. } = self;
        builder.enter(depth).map_err(stop::<A::Error>)?;
        let mut map = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            builder.count(key.len()).map_err(stop::<A::Error>)?;
            if map.contains_key(&key) {
                builder.duplicate(&key);
            }
            let mark = builder.mark();
            let value = entries.next_value_seed(Seed {
                builder,
                depth: depth + 1,
                is_items: depth == 0 && key == "items",
            })?;
            builder.insert(&mut map, key, value, mark);
        }
        Ok(map.into())
    }
}
