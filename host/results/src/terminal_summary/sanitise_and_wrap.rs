//! Sanitises and wraps the text of a summary.
//!
//! Text from plugins, servers and report files is untrusted. It loses its control characters, and it cannot imitate the
//! result line or a threshold row, because their keywords are put in quotes.

use run_result::ThresholdStatus;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Width of the longest first word of a series name, such as `WATCHLIST`.
const MAX_METHOD_WIDTH: usize = 10;

/// Width in terminal columns.
pub(super) fn width(text: &str) -> usize {
    text.width()
}

/// Sanitises text for a single line, and collapses its whitespace.
pub(super) fn clean(text: &str) -> String {
    let text = kperf_text::line(text);
    quote_result(&text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn is_zero_width(c: char) -> bool {
    c.width() == Some(0)
}

/// Like [`str::strip_prefix`], but ignores zero-width characters, which a reader does not see.
fn strip_keyword<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    keyword.chars().try_fold(text, |rest, expected| {
        rest.trim_start_matches(is_zero_width)
            .strip_prefix(expected)
    })
}

/// Replaces `RESULT:` with `"RESULT":`. It splits at `R`, because zero-width characters may interrupt the keyword.
fn quote_result(text: &str) -> String {
    let mut parts = text.split('R');
    let mut quoted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        quoted.extend(match strip_keyword(part, "ESULT:") {
            Some(rest) => ["\"RESULT\":", rest],
            None => ["R", part],
        });
    }
    quoted
}

/// Quotes the keywords with which an untrusted line could imitate the result line or a threshold row.
pub fn quote_keywords(line: &str) -> String {
    let text = line.trim_start_matches(|c: char| c.is_whitespace() || is_zero_width(c));
    let indent = line.strip_suffix(text).unwrap_or_default();
    let quoted = ThresholdStatus::ALL.iter().find_map(|status| {
        let rest = strip_keyword(text, status.label())?;
        Some(format!("{indent}\"{}\"{rest}", status.label()))
    });
    quote_result(quoted.as_deref().unwrap_or(line))
}

/// Sanitises text and breaks it into lines, of at most `first` columns for the first line and `rest` for the others. A
/// wider word gets a line of its own.
pub fn wrap(text: &str, first: usize, rest: usize) -> Vec<String> {
    let text = clean(text);
    let mut lines: Vec<String> = Vec::new();
    // Leave space for the quotes around a keyword.
    for phrase in phrases(&text, first.min(rest).saturating_sub(2)) {
        let limit = match lines.as_slice() {
            // A URL that fits no line stays with its method.
            [only]
                if !only.contains(' ')
                    && width(&phrase) > rest
                    && width(only) <= MAX_METHOD_WIDTH =>
            {
                usize::MAX
            }
            [_] => first,
            _ => rest,
        };
        let extended = lines
            .last()
            .map(|line| quote_keywords(&format!("{line} {phrase}")));
        match (lines.last_mut(), extended) {
            (Some(line), Some(extended)) if width(&extended) <= limit => *line = extended,
            _ => lines.push(quote_keywords(&phrase)),
        }
    }
    lines
}

/// Sanitises text, and inserts spaces into the words that are wider than `limit`, if possible after a separator.
pub(super) fn break_words(text: &str, limit: usize) -> String {
    let (mut broken, mut word_width) = (String::new(), 0);
    for part in clean(text).split_inclusive([' ', ',', '=', '/', ':']) {
        if word_width > 0 && word_width + width(part.trim_end()) > limit {
            broken.push(' ');
            word_width = 0;
        }
        for c in part.chars() {
            let width = c.width().unwrap_or(0);
            word_width = if c == ' ' { 0 } else { word_width + width };
            if word_width > limit {
                broken.push(' ');
                word_width = width;
            }
            broken.push(c);
        }
    }
    broken
}

/// Splits text where a line may break: between words, but not after a number, whose unit may follow, and not within a
/// command in backticks. A phrase that is wider than `limit` is split all the same, unless users will copy it.
fn phrases(text: &str, limit: usize) -> Vec<String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let mut is_in_code = false;
    let groups = words.split_inclusive(|word| {
        // An odd number of backticks opens or closes a command.
        is_in_code ^= word.matches('`').count() % 2 == 1;
        !is_in_code && !is_number(word)
    });
    let mut phrases = Vec::new();
    for group in groups {
        let whole = group.join(" ");
        // Never split a `kperf-host` command: without its last flags, it may be valid for another cluster.
        if width(&whole) <= limit
            || whole.starts_with("`kperf-host ") && whole.matches('`').count() == 2
        {
            phrases.push(whole);
            continue;
        }
        for quantity in group.split_inclusive(|word| !is_number(word)) {
            match quantity.join(" ") {
                whole if width(&whole) <= limit => phrases.push(whole),
                _ => phrases.extend(quantity.iter().map(|&word| word.to_owned())),
            }
        }
    }
    phrases
}

fn is_number(word: &str) -> bool {
    let number = word.trim_start_matches(['(', '+', '-', '±', '<', '>', '=', '~']);
    let is_digit = |c: char| c.is_ascii_digit();
    number.ends_with(is_digit) && number.chars().all(|c| is_digit(c) || c == '.' || c == ',')
}
