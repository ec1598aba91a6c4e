//! Detects characters that look like a space but are not YAML whitespace. They usually come from text copied from web
//! pages.

use crate::Malformed;

/// Returns an error if `line`, or a line just above it, has such a character where a separating space is expected.
#[must_use]
pub fn odd_blank(text: &str, line: usize) -> Option<Malformed> {
    // JSON allows tabs for indentation.
    let is_json = text.trim_start().starts_with(['{', '[']);
    let lines = text.lines().zip(1..).take(line);
    let near = lines.skip(line.saturating_sub(LINES_ABOVE + 1));
    near.filter_map(|(text, number)| {
        let text = text.split('#').next().unwrap_or_default();
        let (at, _) = text.char_indices().find(|(at, letter)| {
            let before = text.get(..*at).unwrap_or_default().trim_end();
            match letter {
                '\t' => !is_json && number == line && before.is_empty(),
                _ => {
                    let divides = before.is_empty() || before.ends_with([':', '-', ',']);
                    is_odd_blank(*letter) && divides
                }
            }
        })?;
        let (before, blank) = text.split_at(at);
        Some(Malformed {
            at: Some((number, before.chars().count() + 1)),
            why: of_odd_blank(blank),
        })
    })
    .last()
}

/// The parser may report an error up to this many lines after its cause.
const LINES_ABOVE: usize = 2;

#[must_use]
pub fn is_odd_blank(letter: char) -> bool {
    !letter.is_ascii() && (letter.is_whitespace() || letter == '\u{200b}')
}

/// Returns an error message for the invalid whitespace character at the start of `text`.
#[must_use]
pub fn of_odd_blank(text: &str) -> String {
    let name = match text.chars().next().unwrap_or_default() {
        '\t' => "a tab".to_owned(),
        '\u{a0}' => "a no-break space (U+00A0)".to_owned(),
        other => format!("a non-ASCII space (U+{:04X})", u32::from(other)),
    };
    format!("{name} is not allowed here; replace it with a regular space")
}
