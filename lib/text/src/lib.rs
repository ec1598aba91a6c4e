//! Text handling: reads text files ([`mod@file`]), sanitises untrusted text from plugins, servers, external
//! programs and reports for display, and formats numbers ([`Amount`]).
//!
//! Control characters can move the cursor, change the window title or write to the clipboard, and invisible characters
//! can reorder the displayed text. Both are replaced by `�`, so that readers can see that something was removed.

mod encoding;
pub mod file;
mod markdown;
mod number_format;
mod plural;
mod shell_quoting;

use std::{error::Error, fmt};

use serde_json::Value;

pub use encoding::{EncodingError, decode};
pub use markdown::{markdown, markdown_code, markdown_message};
pub use number_format::{Amount, bytes, seconds, time};
pub use plural::{count, count_as};
pub use shell_quoting::{flag, shell_quote};

/// Capitalises the first word, unless it is a setting such as `cache=true`.
pub fn capitalise(text: &str) -> String {
    let mut text = text.to_owned();
    let starts_with_setting = text.split(' ').take(1).any(|word| word.contains('='));
    if let Some(first) = text.get_mut(..1).filter(|_| !starts_with_setting) {
        first.make_ascii_uppercase();
    }
    text
}

/// Replaces invisible characters, and control characters except for newlines and tabs.
pub fn printable(text: &str) -> String {
    text.replace("\r\n", "\n")
        .chars()
        .map(|c| match c {
            '\n' | '\t' => c,
            c if is_unprintable(c) => char::REPLACEMENT_CHARACTER,
            c => c,
        })
        .collect()
}

/// Sanitises text for display on a single line. Tabs, and newlines with their surrounding spaces, become one space.
pub fn line(text: &str) -> String {
    let text = printable(text).replace('\t', " ");
    let mut lines = text.split('\n');
    let mut line = lines.next().unwrap_or_default().to_owned();
    for next in lines.map(str::trim).filter(|next| !next.is_empty()) {
        line.truncate(line.trim_end().len());
        line.push(' ');
        line.push_str(next);
    }
    line
}

/// Like [`line()`], but also trims the text and truncates it to `max_bytes` at a character boundary, appending `…`.
pub fn one_line(text: &str, max_bytes: usize) -> String {
    let text = text.trim();
    // Truncate before sanitising, because a plugin may send megabytes.
    let prefix = text.get(..text.floor_char_boundary(max_bytes));
    let prefix = prefix.unwrap_or_default();
    let mut line = line(prefix);
    if prefix.len() < text.len() || line.len() > max_bytes {
        line.truncate(line.floor_char_boundary(max_bytes));
        line.push('…');
    }
    line
}

/// Applies [`line()`] to all strings and keys in a JSON value, such as a plugin's schema.
pub fn sanitise_json(value: &Value) -> Value {
    match value {
        Value::String(text) => line(text).into(),
        Value::Array(items) => items.iter().map(self::sanitise_json).collect(),
        Value::Object(object) => object
            .iter()
            .map(|(key, inner)| (line(key), self::sanitise_json(inner)))
            .collect(),
        other => other.clone(),
    }
}

/// Formats an error with its chain of sources, because many libraries put the useful detail only in the innermost
/// error.
pub fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let message = error.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        cause = error.source();
    }
    text
}

fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            // Soft hyphen, Arabic letter mark, byte order mark.
            '\u{ad}' | '\u{61c}' | '\u{feff}'
            // Zero-width characters and bidirectional controls.
            | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            // Annotation and tag characters, which can hide an entire text.
            | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
            // Noncharacters, which are invalid in XML.
            | '\u{fffe}' | '\u{ffff}'
        )
}

/// Builds sanitised, human-readable text with `writeln!`. Each call writes exactly one line, even if a value contains
/// newlines.
#[derive(Clone, Debug, Default)]
pub struct TextBuilder(String);

impl TextBuilder {
    /// Called by `writeln!`.
    pub fn write_fmt(&mut self, line: fmt::Arguments<'_>) {
        let line = line.to_string();
        let line = self::line(line.strip_suffix('\n').unwrap_or(&line));
        self.0.push_str(line.trim_end());
        self.0.push('\n');
    }

    pub fn into_text(self) -> String {
        self.0
    }
}

#[cfg(test)]
mod tests;
