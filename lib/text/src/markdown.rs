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
        let (prefix, word, suffix) = split_punctuation(word);
        // A `|` ends a table cell even inside a code span, so write it between two spans.
        let parts = word.split('|').map(|part| match part {
            "" => String::new(),
            part if part.starts_with('`') || part.ends_with('`') => {
                format!("{fence} {part} {fence}")
            }
            part => format!("{fence}{part}{fence}"),
        });
        [prefix, &parts.collect::<Vec<_>>().join("\\|"), suffix].concat()
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Like [`markdown`], but text between backticks remains code.
pub fn markdown_message(text: &str) -> String {
    let parts: Vec<&str> = text.split('`').collect();
    let mut quoted = parts.iter().skip(1).step_by(2);
    let has_unpaired_backtick = parts.len().is_multiple_of(2);
    if has_unpaired_backtick || quoted.any(|part| part.trim().is_empty()) {
        return markdown(text);
    }
    let mut message = String::new();
    for (index, part) in parts.into_iter().enumerate() {
        let part = if index.is_multiple_of(2) {
            markdown(part)
        } else {
            markdown_code(part)
        };
        // Adjacent code spans would merge.
        if message.ends_with('`') && part.starts_with('`') {
            message.push(' ');
        }
        message.push_str(&part);
    }
    message
}

/// Formats text as one code span, if that is safe in a table cell.
pub fn markdown_code(text: &str) -> String {
    let text = super::line(text);
    if text.is_empty() || text.contains(['`', '|']) {
        markdown(&text)
    } else {
        format!("`{text}`")
    }
}

/// Splits off the punctuation of the sentence. A parenthesis that opens within the word belongs to the word.
fn split_punctuation(word: &str) -> (&str, &str, &str) {
    let rest = word.trim_start_matches('(');
    let mut unmatched = (rest.matches(')').count()).saturating_sub(rest.matches('(').count());
    let core = rest.trim_end_matches(|c| match c {
        ')' if unmatched > 0 => {
            unmatched -= 1;
            true
        }
        c => matches!(c, ',' | ';' | ':' | '.' | '?'),
    });
    let prefix = word.strip_suffix(rest).unwrap_or_default();
    (prefix, core, rest.strip_prefix(core).unwrap_or_default())
}

/// Returns true for an alphanumeric word, a rate such as `objects/s`, and a compound such as `client-side`. Punctuation may
/// surround the word.
fn is_plain(word: &str) -> bool {
    let word = word.trim_start_matches('(');
    let word = word.trim_end_matches([')', ',', ';', ':', '.', '?', '%', '…', '-']);
    let is_letter = |c: char| c.is_alphanumeric() || matches!(c, '.' | '\'');
    let unsigned = word.trim_start_matches(['+', '-']);
    let stem = unsigned.strip_suffix("/s").unwrap_or(unsigned);
    // With a digit, a compound may refer to an issue, as `GH-1` does. A flag starts with an empty part.
    let is_compound =
        (word.split('-')).all(|part| !part.is_empty() && part.chars().all(char::is_alphabetic));
    is_compound || stem.chars().all(is_letter) && !word.to_lowercase().contains("www.")
}

#[cfg(test)]
mod tests;
