//! Finds JSON objects in output that also contains other lines.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::{ErrorClass, ToolError};

/// The JSON objects in a text that start at the beginning of a line, and the first invalid object.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Scan<'a> {
    /// Complete objects, in order.
    pub objects: Vec<Cow<'a, str>>,
    /// The first object that is truncated or malformed.
    pub invalid: Option<InvalidObject>,
}

impl Scan<'_> {
    /// Fails if the text contains a truncated or malformed object.
    pub fn check_complete(&self) -> Result<(), ToolError> {
        let Some(invalid) = &self.invalid else {
            return Ok(());
        };
        let class = if invalid.truncated {
            ErrorClass::Truncated
        } else {
            ErrorClass::Malformed
        };
        let message = format!("truncated or invalid JSON: {}", invalid.reason);
        Err(ToolError::new(class, message))
    }
}

/// A JSON object that is truncated or malformed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidObject {
    /// True if the text ends before the object does, false if the object is malformed.
    pub truncated: bool,
    pub reason: String,
}

/// Finds JSON objects that start at the beginning of a line. Nested objects are not reported separately, and other
/// lines are skipped. Runs in linear time for any input.
pub fn scan(text: &str) -> Scan<'_> {
    let mut scan = Scan::default();
    let mut rest = text;
    while !rest.is_empty() {
        // Number of lines to skip.
        let mut lines = 1;
        if rest.starts_with('{') {
            let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
            match values.next() {
                Some(Ok(_)) | None => {
                    let end = values.byte_offset();
                    let (object, tail) = rest.split_at_checked(end).unwrap_or((rest, ""));
                    scan.objects.push(Cow::Borrowed(object));
                    rest = tail;
                }
                Some(Err(error)) => {
                    if let Some((object, tail)) = read_interleaved_object(rest) {
                        scan.objects.push(Cow::Owned(object));
                        rest = tail;
                    } else {
                        // Lines before the error are part of the invalid object. The line with the error may start
                        // something else.
                        lines = error.line().saturating_sub(1).max(1);
                        let truncated = error.is_eof();
                        scan.invalid.get_or_insert_with(|| InvalidObject {
                            truncated,
                            reason: error.to_string(),
                        });
                        if truncated {
                            break;
                        }
                    }
                }
            }
        }
        for _ in 0..lines {
            rest = rest.split_once('\n').map_or("", |(_, tail)| tail);
        }
    }
    scan
}

/// Reads the indented object at the start of a text, skipping stderr lines that a container log may have interleaved
/// with it. Also returns the text after the object.
///
/// Between its braces, all lines of such an object are indented. Returns `None` if an unindented line may belong to the
/// object, because skipping that line could yield valid JSON with wrong or missing values.
fn read_interleaved_object(text: &str) -> Option<(String, &str)> {
    let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
    let mut lines = text.split_inclusive('\n');
    let mut object = lines
        .next()
        .filter(|line| line.trim_end() == "{")?
        .to_owned();
    let mut end = object.len();
    for line in lines {
        match line.trim_end() {
            "}" => {
                object.push('}');
                let tail = text.get(end + 1..)?;
                return is_json(&object).then_some((object, tail));
            }
            // Another object starts before this one has ended.
            "{" => return None,
            _ if line.starts_with([' ', '\t']) => object.push_str(line),
            // A line that is complete JSON, such as `{"ts":1}`, is a structured log line and not a fragment.
            other if is_json_fragment(other) && !is_json(other) => return None,
            _log_line => {}
        }
        end += line.len();
    }
    None
}

/// True if an unindented line appears to belong to an object. Log lines also contain quotes and braces, but only after
/// some words or after `key=`: `W0302 no file "a": b`.
///
/// A final comma suggests that a line of the object follows a log message without a line feed: `some message  "b": 2,`.
fn is_json_fragment(line: &str) -> bool {
    line.split_once(['"', '{', '}']).is_some_and(|(before, _)| {
        let is_log = before.contains('=') || before.split_whitespace().nth(1).is_some();
        !is_log || line.ends_with(',')
    })
}

#[cfg(test)]
mod tests;
