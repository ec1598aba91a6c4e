//! Case conversion, abbreviation and word wrapping.

use super::StringFunction;

pub(super) const STRING_FUNCTIONS: &[StringFunction] = &[
    ("trim", |text| text.trim().to_owned()),
    ("upper", |text| text.to_uppercase()),
    ("lower", |text| text.to_lowercase()),
    ("nospace", |text| text.split_whitespace().collect()),
    ("title", |text| {
        let is_word_char = |letter: char| letter.is_alphanumeric() || letter == '_';
        map_initials(text, is_word_char, |letter| {
            letter.to_uppercase().to_string()
        })
    }),
    ("untitle", |text| {
        let is_word_char = |letter: char| !letter.is_whitespace();
        map_initials(text, is_word_char, |letter| {
            letter.to_lowercase().to_string()
        })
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
    ("snakecase", |text| to_delimited_lowercase(text, '_')),
    ("kebabcase", |text| to_delimited_lowercase(text, '-')),
    ("camelcase", to_camel_case),
];

/// Applies `convert` to the first letter of each word.
fn map_initials(text: &str, is_word_char: fn(char) -> bool, convert: fn(char) -> String) -> String {
    let mut in_word = false;
    let letters = text.chars().map(|letter| {
        let starts_word = is_word_char(letter) && !in_word;
        in_word = is_word_char(letter);
        match starts_word {
            true => convert(letter),
            false => letter.to_string(),
        }
    });
    letters.collect()
}

fn is_connector(letter: char) -> bool {
    matches!(letter, '-' | '_') || letter.is_whitespace()
}

/// Converts `HTTPServer` to `http_server`, `http2xx` to `http_2xx` and `Bld4Floor` to `bld4_floor`.
fn to_delimited_lowercase(text: &str, connector: char) -> String {
    let letters: Vec<char> = text.chars().collect();
    let char_after = |index: usize| letters.get(index + 1).copied().unwrap_or_default();
    let mut out = String::new();
    let mut previous = connector;
    // If a word starts with digits, all following digits belong to it.
    let mut starts_with_digits = false;
    for (index, &letter) in letters.iter().enumerate() {
        if is_connector(letter) {
            (previous, starts_with_digits) = (connector, false);
            out.push(connector);
            continue;
        }
        let mut starts_word = false;
        if letter.is_uppercase() {
            starts_word = !previous.is_uppercase() || char_after(index).is_lowercase();
            starts_with_digits = false;
        } else if letter.is_numeric() && !starts_with_digits && previous.is_alphabetic() {
            let first_non_digit = letters
                .iter()
                .skip(index)
                .find(|letter| !letter.is_numeric());
            starts_word = first_non_digit.is_some_and(|letter| letter.is_lowercase());
            starts_with_digits = starts_word;
        }
        if starts_word && previous.is_alphanumeric() {
            out.push(connector);
        }
        out.extend(letter.to_lowercase());
        previous = letter;
    }
    out
}

/// Converts `http_server` to `HttpServer`. Of several consecutive connectors, only the first is removed.
fn to_camel_case(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let word_start = rest.find(|letter| !is_connector(letter));
        let (connectors, after) = rest.split_at(word_start.unwrap_or(rest.len()));
        let skipped = usize::from(!out.is_empty() && !after.is_empty());
        out.extend(connectors.chars().skip(skipped));
        let (word, after) = after.split_at(after.find(is_connector).unwrap_or(after.len()));
        // GOLANG becomes Golang, and goLang becomes GoLang.
        let mut is_all_caps = word.starts_with(char::is_uppercase);
        for (index, letter) in word.chars().enumerate() {
            is_all_caps &= letter.is_uppercase();
            match (index, is_all_caps) {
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
pub(super) fn abbreviate(text: &str, offset: i64, width: i64) -> String {
    let letters: Vec<char> = text.chars().collect();
    let unchanged = || text.to_owned();
    let (Ok(width), offset) = (usize::try_from(width), usize::try_from(offset).unwrap_or(0)) else {
        return unchanged();
    };
    // The width must fit one character and an ellipsis or, with an offset, two ellipses.
    if width < 4 || offset > 0 && width < 7 || letters.len() <= width {
        return unchanged();
    }
    let visible = width - 3;
    let offset = offset.min(letters.len() - visible);
    let substring =
        |from: usize, count: usize| letters.iter().skip(from).take(count).collect::<String>();
    // A leading ellipsis would be about as long as the text that it replaces.
    if offset <= 4 {
        return format!("{}...", substring(0, visible));
    }
    if offset + visible < letters.len() {
        let rest: String = substring(offset, letters.len());
        let width = i64::try_from(visible).unwrap_or(i64::MAX);
        return format!("...{}", abbreviate(&rest, 0, width));
    }
    format!("...{}", substring(letters.len() - visible, visible))
}

/// Wraps a string into lines of at most `width` characters. Longer words are split only if `break_words` is true.
pub(super) fn wrap(text: &str, width: usize, separator: &str, break_words: bool) -> String {
    let width = width.max(1);
    let separator = if separator.is_empty() {
        "\n"
    } else {
        separator
    };
    let letters: Vec<char> = text.chars().collect();
    let mut rest = letters.as_slice();
    let mut out = String::new();
    while rest.len() > width {
        if let [' ', after @ ..] = rest {
            rest = after;
            continue;
        }
        let line = rest.get(..=width).unwrap_or(rest);
        let space = line.iter().rposition(|letter| *letter == ' ');
        let space = space.or_else(|| {
            let next = rest.iter().skip(width).position(|letter| *letter == ' ');
            next.filter(|_| !break_words).map(|next| next + width)
        });
        let (line, after) = match space {
            Some(index) => (rest.get(..index), rest.get(index + 1..)),
            None if break_words => (rest.get(..width), rest.get(width..)),
            None => break,
        };
        out.extend(line.unwrap_or_default());
        out.push_str(separator);
        rest = after.unwrap_or_default();
    }
    out.extend(rest);
    out
}
