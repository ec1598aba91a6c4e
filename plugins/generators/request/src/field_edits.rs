//! The key `set`: changes fields while a captured object is copied into a request.
//!
//! The edits form a tree with one level for each segment of their JSON pointers. The object is copied as bytes, without
//! being deserialised.

use kperf_formats::json_pointer::Segment;
use serde_json::Value;

use crate::{
    json_slices::{children, to_text},
    pattern::{CaptureError, Iteration, Pattern},
};

/// Limits the recursion.
const MAX_DEPTH: usize = 64;

/// The change of one JSON value.
pub(crate) enum Edit {
    Replace(Pattern),
    /// Changes members of an object, which is created if necessary, or elements of an array.
    Children(Vec<ChildEdit>),
}

pub(crate) struct ChildEdit {
    /// A key, an index, a list selector, or `-` for a new last element.
    segment: Segment,
    /// The token as a JSON string.
    key: String,
    index: Option<usize>,
    edit: Edit,
}

impl ChildEdit {
    fn matches_element(&self, index: usize, json: &[u8]) -> bool {
        if self.segment.selector.is_none() {
            return self.index == Some(index);
        }
        serde_json::from_slice(json).is_ok_and(|element| self.segment.selects(&element))
    }
}

impl Edit {
    pub(crate) fn insert(
        &mut self,
        segments: &[Segment],
        value: Pattern,
    ) -> Result<(), &'static str> {
        if segments.len() > MAX_DEPTH {
            return Err("the pointer has more than 64 segments");
        }
        match (&mut *self, segments.split_first()) {
            (Self::Children(edits), None) if edits.is_empty() => {
                *self = Self::Replace(value);
                Ok(())
            }
            (Self::Children(edits), Some((segment, rest))) => {
                if let Some(child) = edits.iter_mut().find(|child| child.segment == *segment) {
                    return child.edit.insert(rest, value);
                }
                let mut edit = Self::Children(Vec::new());
                edit.insert(rest, value)?;
                edits.push(ChildEdit {
                    segment: segment.clone(),
                    key: Value::from(segment.token.as_str()).to_string(),
                    index: segment.token.parse().ok(),
                    edit,
                });
                Ok(())
            }
            _ => Err("another pointer in `set` refers to a parent or child of this field"),
        }
    }

    /// Appends the changed `json`, which is a part of the captured variable in `slot`.
    pub(crate) fn render(
        &self,
        json: &[u8],
        slot: usize,
        iteration: &Iteration<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), CaptureError> {
        let edits = match self {
            Self::Replace(value) => return value.render(iteration, out),
            Self::Children(edits) => edits,
        };
        let is_array = match json {
            [b'[', ..] => true,
            [b'{', ..] => false,
            // A missing value becomes an array if an edit appends or selects an element, and otherwise an object.
            b"null" => edits
                .iter()
                .any(|child| child.segment.token == "-" || child.segment.selector.is_some()),
            _ => return Err(CaptureError::Invalid(slot)),
        };
        let json = if json == b"null" { &[] } else { json };
        let mut pending: Vec<&ChildEdit> = edits.iter().collect();
        // The children of an object are its keys and values in turn.
        let mut children = children(json);
        let mut index = 0;
        out.push(if is_array { b'[' } else { b'{' });
        while let Some(mut value) = children.next() {
            let position = if is_array {
                pending
                    .iter()
                    .position(|child| child.matches_element(index, value))
            } else {
                let key = value;
                out.extend_from_slice(key);
                out.push(b':');
                value = children.next().unwrap_or_default();
                let key = to_text(key);
                pending
                    .iter()
                    .position(|child| *child.segment.token.as_bytes() == *key)
            };
            let start = out.len();
            match position.map(|position| pending.remove(position)) {
                Some(child) => child.edit.render(value, slot, iteration, out)?,
                None => out.extend_from_slice(value),
            }
            if is_array && position.is_some() {
                // An index and a selector may refer to the same element.
                for child in pending.extract_if(.., |child| child.matches_element(index, value)) {
                    let edited = out.split_off(start);
                    child.edit.render(&edited, slot, iteration, out)?;
                }
            }
            out.push(b',');
            index += 1;
        }
        // The remaining edits matched nothing, so they add a member or, with `-`, an element.
        for child in pending {
            if !is_array {
                out.extend_from_slice(child.key.as_bytes());
                out.push(b':');
            } else if child.segment.token != "-" {
                return Err(CaptureError::Invalid(slot));
            }
            child.edit.render(b"null", slot, iteration, out)?;
            out.push(b',');
        }
        out.pop_if(|last| *last == b',');
        out.push(if is_array { b']' } else { b'}' });
        Ok(())
    }
}
