//! Deserialises a [`Node`] as Go's decoders do: the target type determines the meaning of a plain scalar.

use std::fmt;

use serde::{
    Deserializer,
    de::{
        DeserializeSeed, Error, IntoDeserializer as _, MapAccess, SeqAccess, Unexpected, Visitor,
        value::MapAccessDeserializer,
    },
    forward_to_deserialize_any,
};

use crate::{
    YamlError,
    node::{Content, Entry, Node},
    scalar::{ScalarValue, parse_yaml11_bool},
};

impl Error for YamlError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self {
            position: None,
            message: message.to_string(),
        }
    }
}

impl Node {
    /// Whether the value is missing, as in `key:`, which is also an empty list or mapping. The parser gives a missing
    /// value the text `~`.
    fn is_omitted(&self) -> bool {
        matches!(&self.content, Content::Scalar(scalar) if scalar.is_plain && scalar.text == "~")
    }

    /// Deserialises this node with `seed`, and adds the node's position to errors that have none.
    fn deserialize_seed<'de, S: DeserializeSeed<'de>>(
        &'de self,
        seed: S,
    ) -> Result<S::Value, YamlError> {
        seed.deserialize(self).map_err(|error| YamlError {
            position: error.position.or(Some(self.position)),
            ..error
        })
    }
}

/// Defines integer methods that also accept floats without a fractional part.
macro_rules! whole_numbers {
    ($($method:ident)*) => {$(
        #[expect(clippy::cast_possible_truncation, reason = "only whole numbers are converted")]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
            if let Content::Scalar(scalar) = &self.content
                && let ScalarValue::Number(number) = &scalar.resolved
                && let Some(float) = number.as_f64().filter(|_| number.is_f64())
                && float.fract() == 0.0
                && float.abs() < i64::MAX as f64
            {
                return visitor.visit_i64(float as i64);
            }
            self.deserialize_any(visitor)
        }
    )*};
}

macro_rules! texts {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
            match &self.content {
                Content::Scalar(scalar) if scalar.resolved != ScalarValue::Null => {
                    visitor.visit_borrowed_str(&scalar.text)
                }
                _ => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &'de Node {
    type Error = YamlError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        match &self.content {
            Content::Scalar(scalar) => match &scalar.resolved {
                ScalarValue::Null => visitor.visit_unit(),
                ScalarValue::Bool(value) => visitor.visit_bool(*value),
                ScalarValue::Number(number) => {
                    if let Some(number) = number.as_u64() {
                        visitor.visit_u64(number)
                    } else if let Some(number) = number.as_i64() {
                        visitor.visit_i64(number)
                    } else {
                        visitor.visit_f64(number.as_f64().unwrap_or_default())
                    }
                }
                ScalarValue::NonFinite(number) => visitor.visit_f64(*number),
                ScalarValue::String => visitor.visit_borrowed_str(&scalar.text),
            },
            Content::List(items) => visitor.visit_seq(Items(items.iter())),
            Content::Map(entries) => visitor.visit_map(Entries::new(entries)),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        if let Content::Scalar(scalar) = &self.content
            && let Some(value) = parse_yaml11_bool(&scalar.text)
        {
            return visitor.visit_bool(value);
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        if self.is_null() {
            return visitor.visit_none();
        }
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, YamlError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, YamlError> {
        match &self.content {
            Content::Scalar(scalar) => visitor.visit_enum(scalar.text.as_str().into_deserializer()),
            Content::Map(entries) => {
                visitor.visit_enum(MapAccessDeserializer::new(Entries::new(entries)))
            }
            Content::List(_) => self.deserialize_any(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        if self.is_omitted() {
            return visitor.visit_seq(Items([].iter()));
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        if self.is_omitted() {
            return visitor.visit_map(Entries::new(&[]));
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, YamlError> {
        // A derived visitor would assign the items of a list to the fields.
        if matches!(self.content, Content::List(_)) {
            return Err(YamlError::invalid_type(Unexpected::Seq, &visitor));
        }
        self.deserialize_map(visitor)
    }

    whole_numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    texts! { deserialize_char deserialize_str deserialize_string deserialize_identifier }

    forward_to_deserialize_any! {
        i128 u128 f32 f64 bytes byte_buf unit unit_struct tuple tuple_struct ignored_any
    }
}

struct Items<'n>(std::slice::Iter<'n, Node>);

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = YamlError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, YamlError> {
        self.0
            .next()
            .map(|item| item.deserialize_seed(seed))
            .transpose()
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.len())
    }
}

struct Entries<'n> {
    remaining: std::slice::Iter<'n, Entry>,
    /// The value of the most recently returned key.
    value: Option<&'n Node>,
}

impl<'n> Entries<'n> {
    fn new(entries: &'n [Entry]) -> Self {
        Self {
            remaining: entries.iter(),
            value: None,
        }
    }
}

impl<'de> MapAccess<'de> for Entries<'de> {
    type Error = YamlError;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, YamlError> {
        let Some(entry) = self.remaining.next() else {
            return Ok(None);
        };
        self.value = Some(&entry.value);
        seed.deserialize(entry.key.as_str().into_deserializer())
            .map(Some)
            .map_err(|error: YamlError| YamlError {
                position: error.position.or(Some(entry.value.position)),
                ..error
            })
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, YamlError> {
        let value = self.value.take();
        value
            .ok_or_else(|| YamlError::custom("a mapping value was requested before its key"))?
            .deserialize_seed(seed)
    }
}
