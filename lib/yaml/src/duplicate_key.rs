//! Keys that occur more than once in a mapping.

use crate::{Position, YamlError};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathSegment {
    Key(String),
    Item(usize),
}

/// A later occurrence of a key. Its value replaces the earlier value.
#[derive(Debug)]
pub struct DuplicateKey {
    pub key: String,
    pub position: Position,
    /// The path of the mapping.
    pub parent: Vec<PathSegment>,
    pub previous_line: usize,
    /// Whether both values are mappings.
    pub are_maps: bool,
}

impl DuplicateKey {
    pub(crate) fn to_error(&self) -> YamlError {
        let segments = self.parent.iter().map(|segment| match segment {
            PathSegment::Key(key) => format!(".{key}"),
            PathSegment::Item(index) => format!("[{index}]"),
        });
        let path: String = segments.collect();
        let path = path.trim_start_matches('.');
        let colon = if path.is_empty() { "" } else { ": " };
        YamlError {
            position: Some(self.position),
            message: format!("{path}{colon}duplicate key {:?}", self.key),
        }
    }
}
