//! Escapes text for GitHub Flavored Markdown.

/// Escapes text for a paragraph, a list or a table cell. Words that could be markup become code spans, because GitHub
/// recognises mentions, issue references, emoji and URLs even if their characters are escaped.
pub fn markdown(text: &str) -> String {
    // A code span may contain backticks if its fence is longer than any run of backticks inside it.
    let max_backtick_run = text
        .split(|c| c != '`')
        .map(str::len)
        .max()
        .unwrap_or_default();
    let fence = "`".repeat(max_backtick_run + 1);
    let words = super::line(text);
    let words = words.split(' ').map(|word| {
        if is_plain(word) {
            return word.to_owned();
        }
        // A `|` ends a table cell even inside a code span, so write it between two spans.
        let parts = word.split('|').map(|part| match part {
            "" => String::new(),
            part if part.starts_with('`') || part.ends_with('`') => {
                format!("{fence} {part} {fence}")
            }
            part => format!("{fence}{part}{fence}"),
        });
        parts.collect::<Vec<_>>().join("\\|")
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Returns true for an alphanumeric word, which may be surrounded by punctuation.
fn is_plain(word: &str) -> bool {
    let word = word.trim_start_matches(['(', '+', '-']);
    let word = word.trim_end_matches([')', ',', ';', ':', '.', '%', '…', '-']);
    word.chars().all(|c| c.is_alphanumeric() || c == '.') && !word.to_lowercase().contains("www.")
}

#[cfg(test)]
mod tests;
