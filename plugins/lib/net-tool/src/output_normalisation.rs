//! Normalises the output of a tool: `kubectl logs` adds a prefix to each line, and C prints numbers that are not valid
//! JSON.

use std::borrow::Cow;

/// Strips kubectl's line prefixes and replaces `nan` and `inf` with `null`.
pub(crate) fn normalise_output(text: &str) -> Cow<'_, str> {
    let plain = strip_log_prefixes(text);
    if plain.contains("nan") || plain.contains("inf") {
        Cow::Owned(replace_non_finite(&plain))
    } else {
        plain
    }
}

/// Removes the prefixes of `kubectl logs --timestamps` and `--prefix`, if most lines have them. kubectl's own messages,
/// such as `Defaulted container`, have none.
fn strip_log_prefixes(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for prefix in [
        pod_prefix_len as fn(&str) -> Option<usize>,
        timestamp_prefix_len,
    ] {
        let lines = text.lines().filter(|line| !line.is_empty());
        let most_have_prefix = 2 * lines.clone().filter_map(prefix).count() > lines.count();
        if !most_have_prefix {
            continue;
        }
        let mut plain = String::with_capacity(text.len());
        for line in text.lines() {
            let start = prefix(line).unwrap_or(0);
            plain.push_str(line.get(start..).unwrap_or_default());
            plain.push('\n');
        }
        text = Cow::Owned(plain);
    }
    text
}

/// Length of the prefix `[pod/NAME/CONTAINER] `.
fn pod_prefix_len(line: &str) -> Option<usize> {
    let (name, _) = line.strip_prefix("[pod/")?.split_once(']')?;
    // An empty line has no space after the prefix.
    Some("[pod/".len() + name.len() + 1 + usize::from(line.contains("] ")))
}

/// Length of the prefix `2026-03-02T09:00:04.000000001Z `.
fn timestamp_prefix_len(line: &str) -> Option<usize> {
    let end = line.find(' ').unwrap_or(line.len());
    let time = line.get(..end)?;
    let is_time = time.len() >= 20
        && time.bytes().enumerate().all(|(index, byte)| match index {
            4 | 7 => byte == b'-',
            10 => byte == b'T',
            13 | 16 => byte == b':',
            0..=18 => byte.is_ascii_digit(),
            _ => byte.is_ascii_digit() || b".:+-Z".contains(&byte),
        });
    is_time.then(|| (end + 1).min(line.len()))
}

/// Replaces `nan`, `-nan` and `inf` with `null` in JSON value positions: after `:`, `,` or `[`, and not inside a
/// string.
fn replace_non_finite(text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    let (mut in_string, mut is_escaped) = (false, false);
    // The last character other than whitespace.
    let mut previous = ' ';
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if !in_string && matches!(previous, ':' | ',' | '[') {
            let number = rest.trim_start_matches('-');
            let word = ["nan", "inf"].into_iter().find(|word| {
                number
                    .strip_prefix(word)
                    .is_some_and(|after| !after.starts_with(|c: char| c.is_alphanumeric()))
            });
            if let Some(word) = word {
                result.push_str("null");
                previous = 'l'; // The end of `null`.
                rest = number.get(word.len()..).unwrap_or_default();
                continue;
            }
        }
        if in_string {
            in_string = c != '"' || is_escaped;
            is_escaped = c == '\\' && !is_escaped;
        } else {
            in_string = c == '"';
        }
        if !c.is_whitespace() {
            previous = c;
        }
        result.push(c);
        rest = rest.get(c.len_utf8()..).unwrap_or_default();
    }
    result
}

#[cfg(test)]
mod tests;
