//! Case conversion, abbreviation and word wrapping.

use super::OfText;

pub(super) const OF_TEXT: &[OfText] = &[
    ("trim", |text| text.trim().to_owned()),
    ("upper", |text| text.to_uppercase()),
    ("lower", |text| text.to_lowercase()),
    ("nospace", |text| text.split_whitespace().collect()),
    ("title", |text| {
        let joins = |letter: char| letter.is_alphanumeric() || letter == '_';
        by_words(text, joins, |letter| letter.to_uppercase().to_string())
    }),
    ("untitle", |text| {
        let joins = |letter: char| !letter.is_whitespace();
        by_words(text, joins, |letter| letter.to_lowercase().to_string())
    }),
    ("initials", |text| {
        let words = text.split_whitespace();
        words.filter_map(|word| word.chars().next()).collect()
    }),
    ("swapcase", |text| {
        let swapped = text.chars().map(|letter| match letter.is_uppercase() {
            true => letter.to_lowercase().to_string(),
            false => letter.to_uppercase().to_string(),
        });
        swapped.collect()
    }),
    ("snakecase", |text| in_lower_case(text, '_')),
    ("kebabcase", |text| in_lower_case(text, '-')),
    ("camelcase", in_camel_case),
];

/// Applies `convert` to the first letter of each word.
fn by_words(text: &str, joins: fn(char) -> bool, change: fn(char) -> String) -> String {
    let mut is_within = false;
    let letters = text.chars().map(|letter| {
        let begins = joins(letter) && !is_within;
        is_within = joins(letter);
        match begins {
            true => change(letter),
            false => letter.to_string(),
        }
    });
    letters.collect()
}

fn is_connector(letter: char) -> bool {
    matches!(letter, '-' | '_') || letter.is_whitespace()
}

/// Converts `HTTPServer` to `http_server`, `http2xx` to `http_2xx` and `Bld4Floor` to `bld4_floor`.
fn in_lower_case(text: &str, connector: char) -> String {
    let letters: Vec<char> = text.chars().collect();
    let after = |at: usize| letters.get(at + 1).copied().unwrap_or_default();
    let mut out = String::new();
    let mut before = connector;
    // If a word starts with digits, all following digits belong to it.
    let mut begins_with_digits = false;
    for (at, &letter) in letters.iter().enumerate() {
        if is_connector(letter) {
            (before, begins_with_digits) = (connector, false);
            out.push(connector);
            continue;
        }
        let mut begins = false;
        if letter.is_uppercase() {
            begins = !before.is_uppercase() || after(at).is_lowercase();
            begins_with_digits = false;
        } else if letter.is_numeric() && !begins_with_digits && before.is_alphabetic() {
            let rest = letters.iter().skip(at).find(|letter| !letter.is_numeric());
            begins = rest.is_some_and(|letter| letter.is_lowercase());
            begins_with_digits = begins;
        }
        if begins && before.is_alphanumeric() {
            out.push(connector);
        }
        out.extend(letter.to_lowercase());
        before = letter;
    }
    out
}

/// Converts `http_server` to `HttpServer`. Of several consecutive connectors, only the first is removed.
fn in_camel_case(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let word = rest.find(|letter| !is_connector(letter));
        let (connectors, after) = rest.split_at(word.unwrap_or(rest.len()));
        let gone = usize::from(!out.is_empty() && !after.is_empty());
        out.extend(connectors.chars().skip(gone));
        let (word, after) = after.split_at(after.find(is_connector).unwrap_or(after.len()));
        // GOLANG becomes Golang, and goLang becomes GoLang.
        let mut is_shouted = word.starts_with(char::is_uppercase);
        for (at, letter) in word.chars().enumerate() {
            is_shouted &= letter.is_uppercase();
            match (at, is_shouted) {
                (0, _) => out.extend(letter.to_uppercase()),
                (_, true) => out.extend(letter.to_lowercase()),
                _ => out.push(letter),
            }
        }
        rest = after;
    }
    out
}

/// Abbreviates a string to at most `width` characters, using ellipses. The text at `offset` stays visible.
pub(super) fn abbreviated(text: &str, offset: i64, width: i64) -> String {
    let letters: Vec<char> = text.chars().collect();
    let whole = || text.to_owned();
    let (Ok(width), offset) = (usize::try_from(width), usize::try_from(offset).unwrap_or(0)) else {
        return whole();
    };
    if width < 4 || offset > 0 && width < 7 || letters.len() <= width {
        return whole();
    }
    let kept = width - 3;
    let offset = offset.min(letters.len() - kept);
    let part =
        |from: usize, count: usize| letters.iter().skip(from).take(count).collect::<String>();
    if offset <= 4 {
        return format!("{}...", part(0, kept));
    }
    if offset + kept < letters.len() {
        let rest: String = part(offset, letters.len());
        let width = i64::try_from(kept).unwrap_or(i64::MAX);
        return format!("...{}", abbreviated(&rest, 0, width));
    }
    format!("...{}", part(letters.len() - kept, kept))
}

/// Wraps a string into lines of at most `width` characters. Longer words are split only if `break_words` is true.
pub(super) fn wrapped(text: &str, width: usize, between: &str, cuts: bool) -> String {
    let width = width.max(1);
    let between = if between.is_empty() { "\n" } else { between };
    let letters: Vec<char> = text.chars().collect();
    let mut rest = letters.as_slice();
    let mut out = String::new();
    while rest.len() > width {
        if let [' ', after @ ..] = rest {
            rest = after;
            continue;
        }
        let line = rest.get(..=width).unwrap_or(rest);
        let blank = line.iter().rposition(|letter| *letter == ' ');
        let blank = blank.or_else(|| {
            let next = rest.iter().skip(width).position(|letter| *letter == ' ');
            next.filter(|_| !cuts).map(|next| next + width)
        });
        let (line, after) = match blank {
            Some(at) => (rest.get(..at), rest.get(at + 1..)),
            None if cuts => (rest.get(..width), rest.get(width..)),
            None => break,
        };
        out.extend(line.unwrap_or_default());
        out.push_str(between);
        rest = after.unwrap_or_default();
    }
    out.extend(rest);
    out
}
