//! Key definitions for the host's file formats. Each mapping has one table of keys, next to the code that reads it.
//!
//! The parser takes the known keys and their ranges from the table. `tests/library/tests/library/reference` generates the JSON Schemas and
//! the reference from the same table.

pub mod schema;

#[derive(Clone, Copy, Debug)]
pub struct Key {
    pub name: &'static str,
    pub value_type: Type,
    pub description: &'static str,
    pub presence: Presence,
    pub is_deprecated: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Type {
    Any,
    String,
    Boolean,
    Integer,
    /// The only supported version of a format.
    Version(i64),
    /// An integer between two inclusive limits.
    Range(i64, i64),
    /// An integer from 0 to an optional limit. A flag may replace it, so the range is checked after the flags are applied.
    Count(Option<u32>),
    /// A number of seconds, or a duration with a unit.
    Duration,
    /// A number per second, or a rate with a unit.
    Rate,
    /// An HTTP status, or a class such as `2xx`.
    Status,
    Enum(&'static [&'static str]),
    List(&'static Type),
    NonEmptyList(&'static Type),
    /// A mapping with arbitrary keys.
    Map(&'static Type),
    Mapping(&'static [Key]),
    AnyOf(&'static [Type]),
    /// A mapping with its own section in the reference, such as `spec`.
    Named(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Optional,
    /// Optional, with a default in YAML syntax.
    Default(&'static str),
    Required,
    /// The mapping needs exactly one of the keys with this presence.
    OneOf,
}

impl Key {
    pub const fn new(name: &'static str, value_type: Type, description: &'static str) -> Self {
        Self {
            name,
            value_type,
            description: description.trim_ascii(),
            presence: Presence::Optional,
            is_deprecated: false,
        }
    }

    pub const fn default(mut self, yaml: &'static str) -> Self {
        self.presence = Presence::Default(yaml);
        self
    }

    pub const fn required(mut self) -> Self {
        self.presence = Presence::Required;
        self
    }

    pub const fn one_of(mut self) -> Self {
        self.presence = Presence::OneOf;
        self
    }

    pub const fn deprecated(mut self) -> Self {
        self.is_deprecated = true;
        self
    }
}

pub fn key_names(keys: &[Key]) -> Vec<&'static str> {
    keys.iter().map(|key| key.name).collect()
}

/// Defines a table of keys. An entry consists of a doc comment for users, the name, a variant of [`Type`], and optional
/// calls of the methods of [`Key`]: `"count": Range(0, 9), default("1");`.
#[macro_export]
macro_rules! keys {
    ($($(#[doc = $doc:literal])+ $name:literal: $value_type:expr $(, $option:ident($($argument:expr)?))*;)+) => {{
        use $crate::keys::{Key, Type::*};
        &[$(Key::new($name, $value_type, concat!($($doc),+))$(.$option($($argument)?))*),+]
    }};
}
pub use keys;
