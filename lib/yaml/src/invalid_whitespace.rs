//! Detects characters that look like a space but are not YAML whitespace. They usually come from text copied from web
//! pages.

use crate::YamlError;

/// Returns an error if `line`, or a line just above it, has such a character where a separating space is expected.
pub(crate) fn find_invalid_whitespace(text: &str, line: usize) -> Option<YamlError> {
    // JSON allows tabs for indentation.
    let is_json = text.trim_start().starts_with(['{', '[']);
    let lines = text.lines().zip(1..).take(line);
    let nearby = lines.skip(line.saturating_sub(LINES_ABOVE + 1));
    nearby
        .filter_map(|(text, number)| {
            let text = text.split('#').next().unwrap_or_default();
            let (offset, _) = text.char_indices().find(|(offset, character)| {
                let before = text.get(..*offset).unwrap_or_default().trim_end();
                match character {
                    '\t' => !is_json && number == line && before.is_empty(),
                    _ => {
                        let is_separator = before.is_empty() || before.ends_with([':', '-', ',']);
                        is_non_ascii_space(*character) && is_separator
                    }
                }
            })?;
            let (before, tail) = text.split_at(offset);
            Some(YamlError {
                position: Some((number, before.chars().count() + 1)),
                message: describe_invalid_whitespace(tail),
            })
        })
        .last()
}

/// The parser may report an error up to this many lines after its cause.
const LINES_ABOVE: usize = 2;

pub(crate) fn is_non_ascii_space(character: char) -> bool {
    !character.is_ascii() && (character.is_whitespace() || character == '\u{200b}')
}

/// Returns an error message for the invalid whitespace character at the start of `text`.
pub(crate) fn describe_invalid_whitespace(text: &str) -> String {
    let name = match text.chars().next().unwrap_or_default() {
        '\t' => "a tab".to_owned(),
        '\u{a0}' => "a no-break space (U+00A0)".to_owned(),
        other => format!("a non-ASCII space (U+{:04X})", u32::from(other)),
    };
    format!("{name} is not allowed here; replace it with a regular space")
}
