//! Serialises JSON byte for byte as Go's `encoding/json` does, by default with an indent of two spaces.
//!
//! Text comparisons and parsers that were written for kperf's files depend on this. The output differs from
//! serde_json's pretty printing in three ways: floats have no `.0`, and use an exponent below 1e-6 and from 1e21; `&`,
//! `<`, `>`, U+2028 and U+2029 are escaped in strings; and the text ends with a line feed.

use std::io;

use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, PrettyFormatter, Serializer};

/// Writes `value` as indented JSON, followed by a line feed.
pub fn write<W: io::Write, T: Serialize>(mut writer: W, value: &T) -> io::Result<()> {
    let pretty = PrettyFormatter::with_indent(b"  ");
    value.serialize(&mut Serializer::with_formatter(
        &mut writer,
        GoFormatter {
            inner: pretty,
            escape_html: true,
        },
    ))?;
    writer.write_all(b"\n")
}

/// The layout of the JSON output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// One line, like `json.Marshal`.
    Compact,
    /// One line, without escaping `&`, `<` and `>`.
    CompactUnescaped,
    /// Like `json.MarshalIndent` with two spaces.
    Indented,
}

/// Serialises `value` as JSON, without a trailing line feed.
pub fn to_string<T: Serialize>(value: &T, style: Style) -> String {
    let mut bytes = Vec::new();
    let escape_html = style != Style::CompactUnescaped;
    // Cannot fail: all keys are strings, and writing to memory always succeeds.
    let _ = match style {
        Style::Indented => write(&mut bytes, value),
        _ => value
            .serialize(&mut Serializer::with_formatter(
                &mut bytes,
                GoFormatter {
                    inner: CompactFormatter,
                    escape_html,
                },
            ))
            .map_err(io::Error::from),
    };
    let mut text = String::from_utf8(bytes).unwrap_or_default();
    text.truncate(text.trim_end_matches('\n').len());
    text
}

/// Wraps a formatter to match Go's output.
struct GoFormatter<F> {
    inner: F,
    escape_html: bool,
}

/// Delegates the listed methods to the inner formatter.
macro_rules! delegate {
    ($($name:ident($($argument:ident: $type:ty)?),)+) => {
        $(fn $name<W: io::Write + ?Sized>(
            &mut self,
            writer: &mut W,
            $($argument: $type)?
        ) -> io::Result<()> {
            self.inner.$name(writer, $($argument)?)
        })+
    };
}

impl<F: Formatter> Formatter for GoFormatter<F> {
    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        writer.write_all(format_float(value).as_bytes())
    }

    fn write_string_fragment<W: io::Write + ?Sized>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let mut rest = fragment;
        while self.escape_html
            && let Some((index, special, escape)) = rest
                .char_indices()
                .find_map(|(index, c)| html_escape(c).map(|text| (index, c, text)))
        {
            let (plain, tail) = rest.split_at(index);
            writer.write_all(plain.as_bytes())?;
            writer.write_all(escape.as_bytes())?;
            rest = tail.strip_prefix(special).unwrap_or_default();
        }
        writer.write_all(rest.as_bytes())
    }

    delegate! {
        write_char_escape(escape: CharEscape),
        begin_array(),
        end_array(),
        begin_array_value(first: bool),
        end_array_value(),
        begin_object(),
        end_object(),
        begin_object_key(first: bool),
        begin_object_value(),
        end_object_value(),
    }
}

/// Returns the escape sequence that Go uses so that JSON can be embedded in HTML and JavaScript.
fn html_escape(c: char) -> Option<&'static str> {
    match c {
        '&' => Some("\\u0026"),
        '<' => Some("\\u003c"),
        '>' => Some("\\u003e"),
        '\u{2028}' => Some("\\u2028"),
        '\u{2029}' => Some("\\u2029"),
        _ => None,
    }
}

/// Formats `value` with the shortest digits that round-trip, using an exponent where Go does.
fn format_float(value: f64) -> String {
    let magnitude = value.abs();
    if magnitude == 0.0 || (1e-6..1e21).contains(&magnitude) {
        return format!("{value}");
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((digits, exponent)) if !exponent.starts_with('-') => format!("{digits}e+{exponent}"),
        _ => text,
    }
}

/// Converts nanoseconds to seconds with exactly the same rounding as Go's `time.Duration.Seconds`.
pub fn seconds(ns: u64) -> f64 {
    (ns / 1_000_000_000) as f64 + (ns % 1_000_000_000) as f64 / 1e9
}

#[cfg(test)]
mod tests;
