//! A streaming parser for the Prometheus text format (version 0.0.4).
//!
//! The parser accepts chunks of any size, and strictly parses the samples whose names pass a filter. An API server
//! exposes several megabytes, of which little is needed: for other lines the parser reads only the name, and it never
//! buffers more than one line.

use std::borrow::Cow;

use memchr::{memchr, memchr2};

/// API servers do not produce longer lines.
const MAX_LINE_BYTES: usize = 64 << 10;

#[derive(Debug, PartialEq)]
pub(crate) struct Sample<'a> {
    pub(crate) name: &'a str,
    labels: Vec<(&'a str, Cow<'a, str>)>,
    pub(crate) value: f64,
}

impl Sample<'_> {
    /// Returns an empty string for a missing label, as Prometheus does.
    pub(crate) fn label(&self, name: &str) -> &str {
        self.labels
            .iter()
            .find(|(key, _)| *key == name)
            .map_or("", |(_, value)| value)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct TextError {
    /// 1-based.
    pub line: usize,
    pub reason: String,
}

/// Splits the stream into lines and parses those that pass the filter.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// The start of an incomplete line.
    rest: Vec<u8>,
    line: usize,
    /// The last name that the filter rejected. Most lines have the same name as the previous line.
    unwanted: Vec<u8>,
}

impl Reader {
    pub(crate) fn feed(
        &mut self,
        mut bytes: &[u8],
        wanted: impl Fn(&str) -> bool,
        mut each: impl FnMut(&Sample<'_>),
    ) -> Result<(), TextError> {
        while let Some(end) = memchr(b'\n', bytes) {
            let (line, after) = bytes.split_at(end);
            bytes = after.get(1..).unwrap_or_default();
            self.line += 1;
            let whole;
            let line = if self.rest.is_empty() {
                line
            } else {
                self.rest.extend_from_slice(line);
                whole = std::mem::take(&mut self.rest);
                &whole
            };
            let after_name = line.strip_prefix(self.unwanted.as_slice());
            if !self.unwanted.is_empty() && matches!(after_name, Some([b'{', ..])) {
                continue;
            }
            let wanted = |name: &str| {
                let is_wanted = wanted(name);
                if !is_wanted {
                    name.as_bytes().clone_into(&mut self.unwanted);
                }
                is_wanted
            };
            read_line(line, wanted, &mut each).map_err(|reason| TextError {
                line: self.line,
                reason,
            })?;
        }
        if self.rest.len() + bytes.len() > MAX_LINE_BYTES {
            return Err(TextError {
                line: self.line + 1,
                reason: format!("the line is longer than {MAX_LINE_BYTES} bytes"),
            });
        }
        self.rest.extend_from_slice(bytes);
        Ok(())
    }

    /// Must be called at the end of the input. Every line ends with a newline, so a partial line means that the input
    /// was truncated.
    pub(crate) fn finish(self) -> Result<(), TextError> {
        if self.rest.is_empty() {
            return Ok(());
        }
        Err(TextError {
            line: self.line + 1,
            reason: "unexpected end of input".to_owned(),
        })
    }
}

fn read_line(
    line: &[u8],
    wanted: impl FnOnce(&str) -> bool,
    each: &mut impl FnMut(&Sample<'_>),
) -> Result<(), String> {
    let line = line.trim_ascii();
    if line.is_empty() || line.first() == Some(&b'#') {
        return Ok(());
    }
    let name_end = line
        .iter()
        .position(|byte| !(byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':')))
        .unwrap_or(line.len());
    let (name, rest) = line.split_at(name_end);
    let name = std::str::from_utf8(name).unwrap_or_default();
    if name.is_empty() || name.starts_with(|first: char| first.is_ascii_digit()) {
        return Err("expected a metric name".to_owned());
    }
    if !wanted(name) {
        return Ok(());
    }
    let rest = std::str::from_utf8(rest).map_err(|_| format!("{name}: invalid UTF-8"))?;
    let (labels, rest) = match behind(b'{', rest) {
        Some(inside) => read_labels(inside).map_err(|reason| format!("{name}: {reason}"))?,
        None => (Vec::new(), rest),
    };
    let mut words = rest.split_ascii_whitespace();
    let value = words.next().unwrap_or_default();
    let value = value
        .parse()
        .map_err(|_| format!("{name}: {value:?} is not a number"))?;
    // A timestamp may follow, although API servers do not send one.
    if let Some(stamp) = words.next()
        && stamp.parse::<i64>().is_err()
    {
        return Err(format!("{name}: {stamp:?} is not a timestamp"));
    }
    if words.next().is_some() {
        return Err(format!("{name}: unexpected text after the timestamp"));
    }
    each(&Sample {
        name,
        labels,
        value,
    });
    Ok(())
}

type Labels<'a> = Vec<(&'a str, Cow<'a, str>)>;

/// Returns the labels and the text after the closing brace.
fn read_labels(mut text: &str) -> Result<(Labels<'_>, &str), String> {
    let mut labels = Vec::with_capacity(12);
    loop {
        if let Some(after) = behind(b'}', text) {
            return Ok((labels, after));
        }
        let (key, after) = memchr(b'=', text.as_bytes())
            .and_then(|at| Some((text.get(..at)?.trim_ascii(), text.get(at + 1..)?)))
            .ok_or("missing closing brace after the labels")?;
        let after =
            behind(b'"', after).ok_or_else(|| format!("the value of label {key} is not quoted"))?;
        let (value, after) = quoted(after)
            .ok_or_else(|| format!("the value of label {key} has no closing quote"))?;
        labels.push((key, value));
        text = match behind(b',', after) {
            Some(after) => after,
            None if behind(b'}', after).is_some() => after,
            None => return Err(format!("expected a comma after label {key}")),
        };
    }
}

/// Returns the text after `delimiter`, if only whitespace precedes it.
fn behind(sign: u8, text: &str) -> Option<&str> {
    let text = text.trim_ascii_start();
    text.get(1..)
        .filter(|_| text.as_bytes().first() == Some(&sign))
}

/// Returns the unescaped text before the closing quote, and the text after it.
fn quoted(mut text: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut value = Cow::Borrowed("");
    loop {
        let (piece, rest) = text.split_at_checked(memchr2(b'"', b'\\', text.as_bytes())?)?;
        value += piece;
        let (plain, length) = match rest.as_bytes() {
            [b'"', ..] => return Some((value, rest.get(1..)?)),
            [_, b'n', ..] => ('\n', 2),
            [_, b'"', ..] => ('"', 2),
            [_, b'\\', ..] => ('\\', 2),
            // Any other escape sequence is taken literally, including the backslash.
            _ => ('\\', 1),
        };
        value.to_mut().push(plain);
        text = rest.get(length..)?;
    }
}

#[cfg(test)]
mod tests;
