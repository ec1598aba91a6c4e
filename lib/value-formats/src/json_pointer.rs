//! JSON pointers (RFC 6901) with list selectors, such as `/status/conditions/[type=Ready]/status`.
//!
//! A segment is an object key or an array index, with `~1` for `/` and `~0` for `~`. The segment `[key=value]` selects the
//! first array element whose `key` equals `value`. The value is taken literally, including any `/`. The empty pointer
//! is the whole document.

use serde_json::Value;

/// JSON parsers stop at a depth of 128.
const MAX_SEGMENTS: usize = 64;

/// One level of a pointer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The unescaped text.
    pub token: String,
    /// Set if the text is `[key=value]`.
    pub selector: Option<Selector>,
}

/// Selects an array element by the value of one of its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    pub key: String,
    pub value: String,
}

impl Segment {
    /// An object key or an array index.
    pub fn field(token: impl Into<String>) -> Self {
        Self {
            token: token.into(),
            selector: None,
        }
    }

    /// Returns whether the segment is a selector that matches `element`. Numbers and booleans are compared by their JSON text.
    pub fn selects(&self, element: &Value) -> bool {
        self.selector
            .as_ref()
            .is_some_and(|Selector { key, value }| match element.get(key) {
                Some(Value::String(text)) => text == value,
                other => other.map(Value::to_string).as_ref() == Some(value),
            })
    }
}

/// Parses a pointer. The error names the pointer and the expected syntax.
pub fn parse(text: &str) -> Result<Vec<Segment>, String> {
    let invalid = |reason: &str| format!("path {text:?}: {reason}");
    let mut segments = Vec::new();
    let mut rest = text;
    while let Some(tail) = rest.strip_prefix('/') {
        let (segment, after) = split_segment(tail).map_err(invalid)?;
        segments.push(segment);
        rest = after;
        if segments.len() > MAX_SEGMENTS {
            return Err(invalid(&format!("has more than {MAX_SEGMENTS} segments")));
        }
    }
    if !rest.is_empty() {
        return Err(invalid(
            "must be empty or start with '/', as in /status/phase",
        ));
    }
    Ok(segments)
}

/// Like [`parse`], but accepts every RFC 6901 pointer, in which a key may start with `[`.
pub fn parse_lenient(text: &str) -> Option<Vec<Segment>> {
    parse(text).ok().or_else(|| {
        let tokens = text.strip_prefix('/')?.split('/');
        tokens
            .map(|token| unescape(token).map(Segment::field))
            .collect()
    })
}

/// Returns the value to which `segments` lead.
pub fn lookup<'a>(value: &'a Value, segments: &[Segment]) -> Option<&'a Value> {
    segments
        .iter()
        .try_fold(value, |value, segment| match value {
            Value::Array(list) if segment.selector.is_some() => {
                list.iter().find(|element| segment.selects(element))
            }
            Value::Array(list) => list.get(segment.token.parse::<usize>().ok()?),
            _ => value.get(&segment.token),
        })
}

/// Returns the first segment of `text`, and the remainder.
fn split_segment(text: &str) -> Result<(Segment, &str), &'static str> {
    if !text.starts_with('[') {
        let (token, rest) = text.split_at(text.find('/').unwrap_or(text.len()));
        let token = unescape(token)
            .ok_or("'~' must be followed by 0 or 1; write ~0 for '~' and ~1 for '/'")?;
        return Ok((Segment::field(token), rest));
    }
    // The value may contain '/' and ']', so the closing bracket is the first that precedes a '/' or ends the pointer.
    let (token, rest) = text.split_at(text.find("]/").map_or(text.len(), |end| end + 1));
    let (key, value) = token
        .strip_prefix('[')
        .and_then(|inside| inside.strip_suffix(']'))
        .ok_or("a list selector has no closing ']'; write [key=value]")?
        .split_once('=')
        .filter(|(key, _)| !key.is_empty())
        .ok_or("a list element must be selected with [key=value], as in [type=Ready]")?;
    let segment = Segment {
        token: unescape(token).unwrap_or_else(|| token.to_owned()),
        selector: Some(Selector {
            key: key.to_owned(),
            value: value.to_owned(),
        }),
    };
    Ok((segment, rest))
}

fn unescape(token: &str) -> Option<String> {
    let is_valid = token
        .split('~')
        .skip(1)
        .all(|rest| rest.starts_with(['0', '1']));
    is_valid.then(|| token.replace("~1", "/").replace("~0", "~"))
}

#[cfg(test)]
mod tests;
