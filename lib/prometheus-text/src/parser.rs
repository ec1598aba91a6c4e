//! A streaming parser for the Prometheus text format (version 0.0.4).
//!
//! The parser accepts chunks of any size, and strictly parses the samples whose names pass a filter. An API server
//! exposes several megabytes, of which little is needed: for other lines the parser reads only the name, and it never
//! buffers more than one line.

use std::{
    borrow::Cow,
    hash::{BuildHasher as _, Hash},
};

use memchr::memchr;

const MAX_LINE_BYTES: usize = 1 << 20;

#[derive(Debug, PartialEq)]
pub struct Sample<'a> {
    pub name: &'a str,
    pub labels: Labels<'a>,
    pub value: f64,
    pub timestamp_ms: Option<i64>,
    pub metric_type: MetricType,
}

/// The type that a `# TYPE` line declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    Gauge,
    /// A counter, a histogram or a summary.
    Cumulative,
    Untyped,
}

impl MetricType {
    /// `declaration` is the text after the latest `# TYPE`, which may belong to another metric.
    fn from_declaration(declaration: &str, name: &str) -> Self {
        let (family, kind) = declaration.split_once(' ').unwrap_or_default();
        match (kind.trim_ascii(), name.strip_prefix(family)) {
            ("gauge", Some("")) => Self::Gauge,
            ("counter", Some("" | "_total"))
            | ("histogram" | "summary", Some("_bucket" | "_sum" | "_count")) => Self::Cumulative,
            _ => Self::Untyped,
        }
    }
}

impl Sample<'_> {
    /// Returns an empty string for a missing label, as Prometheus does.
    pub fn label(&self, name: &str) -> &str {
        self.labels
            .iter()
            .find(|(key, _)| *key == name)
            .map_or("", |(_, value)| value)
    }

    pub(crate) fn series_hash(&self) -> u64 {
        hash((self.name, self.labels_hash(None)))
    }

    /// As in Prometheus, neither the order of the labels, nor empty labels, nor the notation of a bound matter.
    pub fn labels_hash(&self, ignored: Option<&str>) -> u64 {
        self.labels
            .iter()
            .filter(|(key, value)| !value.is_empty() && Some(*key) != ignored)
            .map(|(key, value)| {
                let bound = matches!(*key, "le" | "quantile").then(|| value.parse::<f64>());
                match bound {
                    Some(Ok(bound)) => hash((key, bound.to_bits())),
                    _ => hash((key, value)),
                }
            })
            .fold(0, u64::wrapping_add)
    }
}

fn hash(value: impl Hash) -> u64 {
    foldhash::quality::FixedState::default().hash_one(value)
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct MetricsParseError {
    /// 1-based.
    pub line: usize,
    pub reason: String,
}

/// Splits the stream into lines and parses those that pass the filter.
#[derive(Debug, Default)]
pub struct Parser {
    /// The start of an incomplete line.
    partial_line: Vec<u8>,
    line: usize,
    /// The last name that the filter received, and its result. Most lines have the same name as the previous line.
    last_name: Vec<u8>,
    is_last_name_skipped: bool,
    type_declaration: String,
    is_open_metrics: bool,
}

impl Parser {
    pub fn for_content_type(content_type: &[u8]) -> Self {
        Self {
            is_open_metrics: content_type.starts_with(b"application/openmetrics-text"),
            ..Self::default()
        }
    }

    pub fn feed(
        &mut self,
        mut bytes: &[u8],
        wanted: &mut dyn FnMut(&str) -> bool,
        on_sample: &mut dyn FnMut(&Sample<'_>),
    ) -> Result<(), MetricsParseError> {
        while let Some(end) = memchr(b'\n', bytes) {
            let (line, after) = bytes.split_at(end);
            bytes = after.get(1..).unwrap_or_default();
            self.line += 1;
            let joined;
            let line = if self.partial_line.is_empty() {
                line
            } else {
                self.partial_line.extend_from_slice(line);
                joined = std::mem::take(&mut self.partial_line);
                &joined
            };
            let after_name = line.strip_prefix(self.last_name.as_slice());
            if self.is_last_name_skipped && matches!(after_name, Some([b'{', ..])) {
                continue;
            }
            if let Some(declaration) = line.strip_prefix(b"# TYPE ") {
                self.type_declaration = String::from_utf8_lossy(declaration).into_owned();
            }
            let wanted = |name: &str| {
                if name.as_bytes() != self.last_name {
                    name.as_bytes().clone_into(&mut self.last_name);
                    self.is_last_name_skipped = !wanted(name);
                }
                !self.is_last_name_skipped
            };
            let (declaration, is_open_metrics) = (&self.type_declaration, self.is_open_metrics);
            parse_line(line, declaration, is_open_metrics, wanted, on_sample).map_err(
                |reason| MetricsParseError {
                    line: self.line,
                    reason,
                },
            )?;
        }
        if self.partial_line.len() + bytes.len() > MAX_LINE_BYTES {
            return Err(MetricsParseError {
                line: self.line + 1,
                reason: format!("the line is longer than {} KiB", MAX_LINE_BYTES >> 10),
            });
        }
        self.partial_line.extend_from_slice(bytes);
        Ok(())
    }

    /// Must be called at the end of the input. Every line ends with a newline, so a partial line means that the input
    /// was truncated.
    pub fn finish(self) -> Result<(), MetricsParseError> {
        if self.partial_line.is_empty() {
            return Ok(());
        }
        Err(MetricsParseError {
            line: self.line + 1,
            reason: "unexpected end of input".to_owned(),
        })
    }
}

fn parse_line(
    line: &[u8],
    type_declaration: &str,
    is_open_metrics: bool,
    wanted: impl FnOnce(&str) -> bool,
    on_sample: &mut dyn FnMut(&Sample<'_>),
) -> Result<(), String> {
    let line = line.trim_ascii();
    // Prometheus 3 allows a quoted name inside the braces. No filter selects such a name.
    if matches!(line, [] | [b'#', ..] | [b'{', b'"', ..]) {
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
    let (labels, rest) = match strip_delimiter(b'{', rest) {
        Some(inside) => parse_labels(inside).map_err(|reason| format!("{name}: {reason}"))?,
        None => (Vec::new(), rest),
    };
    // In OpenMetrics, an exemplar may follow `#`.
    let mut fields = rest
        .split_ascii_whitespace()
        .take_while(|field| *field != "#");
    let value = fields.next().unwrap_or_default();
    let value = value
        .parse()
        .map_err(|_| format!("{name}: {value:?} is not a number"))?;
    let timestamp_ms = fields
        .next()
        .map(|text| {
            parse_timestamp_ms(text, is_open_metrics)
                .ok_or_else(|| format!("{name}: {text:?} is not a timestamp"))
        })
        .transpose()?;
    if fields.next().is_some() {
        return Err(format!("{name}: unexpected text after the timestamp"));
    }
    on_sample(&Sample {
        name,
        labels,
        value,
        timestamp_ms,
        metric_type: MetricType::from_declaration(type_declaration, name),
    });
    Ok(())
}

/// A timestamp is in whole milliseconds, but in seconds in OpenMetrics. Only OpenMetrics allows a fraction.
fn parse_timestamp_ms(text: &str, is_open_metrics: bool) -> Option<i64> {
    match text.parse() {
        Ok(milliseconds) if !is_open_metrics => Some(milliseconds),
        _ => Some((text.parse::<f64>().ok()? * 1e3).round() as i64),
    }
}

type Labels<'a> = Vec<(&'a str, Cow<'a, str>)>;

/// Returns the labels and the text after the closing brace.
pub fn parse_labels(mut text: &str) -> Result<(Labels<'_>, &str), String> {
    let mut labels = Vec::with_capacity(12);
    loop {
        if let Some(after) = strip_delimiter(b'}', text) {
            return Ok((labels, after));
        }
        let (key, after) = text
            .bytes()
            .position(|byte| byte == b'=')
            .and_then(|index| Some((text.get(..index)?.trim_ascii(), text.get(index + 1..)?)))
            .ok_or("missing closing brace after the labels")?;
        let after = strip_delimiter(b'"', after)
            .ok_or_else(|| format!("the value of label {key} is not quoted"))?;
        let (value, after) = parse_quoted(after)
            .ok_or_else(|| format!("the value of label {key} has no closing quote"))?;
        labels.push((key, value));
        text = match strip_delimiter(b',', after) {
            Some(after) => after,
            None if strip_delimiter(b'}', after).is_some() => after,
            None => return Err(format!("expected a comma after label {key}")),
        };
    }
}

/// Returns the text after `delimiter`, if only whitespace precedes it.
fn strip_delimiter(delimiter: u8, text: &str) -> Option<&str> {
    let text = text.trim_ascii_start();
    text.get(1..)
        .filter(|_| text.as_bytes().first() == Some(&delimiter))
}

/// Returns the unescaped text before the closing quote, and the text after it.
fn parse_quoted(mut text: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut value = Cow::Borrowed("");
    loop {
        // Values are too short for `memchr` to pay off.
        let end = text.bytes().position(|byte| matches!(byte, b'"' | b'\\'))?;
        let (piece, rest) = text.split_at_checked(end)?;
        value += piece;
        let (unescaped, length) = match rest.as_bytes() {
            [b'"', ..] => return Some((value, rest.get(1..)?)),
            [_, b'n', ..] => ('\n', 2),
            [_, b'"', ..] => ('"', 2),
            [_, b'\\', ..] => ('\\', 2),
            // Any other escape sequence is taken literally, including the backslash.
            _ => ('\\', 1),
        };
        value.to_mut().push(unescaped);
        text = rest.get(length..)?;
    }
}

#[cfg(test)]
mod tests;
