//! The location of a value in an object: a JSON pointer (RFC 6901) that can also select array elements by key.

use std::{fmt, str::FromStr};

/// A parsed path, such as `/status/conditions/[type=Ready]/status`.
///
/// A segment is either an object field (or an array index, if it is a number), with `~1` for `/` and `~0` for `~`; or
/// `[key=value]`, which selects the first array element whose `key` equals `value`. The value is taken literally,
/// including any `/`. The empty path is the whole object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    pub(crate) text: String,
    pub(crate) segments: Vec<Segment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    /// An object field, or an array element by index.
    Field(String),
    /// An array element, selected by the value of one of its fields.
    Select { key: String, value: String },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("path {path:?}: {reason}")]
pub struct PathError {
    pub path: String,
    pub reason: String,
}

/// Maximum number of segments in a path. Parsers stop at a depth of 128.
const MAX_SEGMENTS: usize = 64;

impl FromStr for Path {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Self, PathError> {
        let invalid = |reason: String| PathError {
            path: text.to_owned(),
            reason,
        };
        let mut segments = Vec::new();
        let mut rest = text;
        while !rest.is_empty() {
            let Some(segment) = rest.strip_prefix('/') else {
                return Err(invalid(
                    "must be empty or start with '/', as in /status/phase".into(),
                ));
            };
            if let Some(selector) = segment.strip_prefix('[') {
                // The value may contain '/' and ']', so the closing bracket is the first one that is followed by '/' or
                // ends the path.
                let (inside, after) = match selector.split_once("]/") {
                    Some((inside, _)) => {
                        (inside, selector.get(inside.len() + 1..).unwrap_or_default())
                    }
                    None => (
                        selector.strip_suffix(']').ok_or_else(|| {
                            invalid(format!(
                                "\"[{selector}\" has no closing ']'; write [key=value]"
                            ))
                        })?,
                        "",
                    ),
                };
                let (key, value) = inside
                    .split_once('=')
                    .filter(|(key, _)| !key.is_empty())
                    .ok_or_else(|| {
                        invalid(format!(
                            "\"[{inside}]\" is not of the form [key=value], as in [type=Ready]"
                        ))
                    })?;
                segments.push(Segment::Select {
                    key: key.to_owned(),
                    value: value.to_owned(),
                });
                rest = after;
            } else {
                let end = segment.find('/').unwrap_or(segment.len());
                let (token, after) = segment.split_at_checked(end).unwrap_or((segment, ""));
                segments.push(Segment::Field(unescape(token).ok_or_else(|| {
                    invalid(format!(
                        "invalid escape in {token:?}: '~' must be followed by 0 or 1; write ~0 for '~' and ~1 for '/'"
                    ))
                })?));
                rest = after;
            }
            if segments.len() > MAX_SEGMENTS {
                return Err(invalid(format!("has more than {MAX_SEGMENTS} segments")));
            }
        }
        Ok(Self {
            text: text.to_owned(),
            segments,
        })
    }
}

fn unescape(token: &str) -> Option<String> {
    let mut out = String::with_capacity(token.len());
    let mut chars = token.chars();
    while let Some(c) = chars.next() {
        out.push(match c {
            '~' => match chars.next()? {
                '0' => '~',
                '1' => '/',
                _ => return None,
            },
            c => c,
        });
    }
    Some(out)
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
