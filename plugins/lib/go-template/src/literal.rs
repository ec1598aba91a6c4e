//! Parses Go literals: integers in four bases, floats, characters and strings.

use serde_json::{Number, Value};

/// Parses a number. The result is an integer unless the literal has a decimal point or an exponent.
pub(crate) fn number(text: &str) -> Result<Value, String> {
    let syntax_error = || format!("bad number syntax: {text:?}");
    let (negative, digits) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    if digits.ends_with('i') && !digits.starts_with("0x") {
        return Err(format!("complex numbers are not supported: {text}"));
    }
    let lower = digits.to_ascii_lowercase();
    let radix = match lower.get(..2) {
        Some("0x") => 16,
        Some("0o") => 8,
        Some("0b") => 2,
        _ => 10,
    };
    if radix == 10 && lower.contains(['.', 'e']) {
        if !has_valid_underscores(&lower) || !lower.contains(|c: char| c.is_ascii_digit()) {
            return Err(syntax_error());
        }
        let value: f64 = text.replace('_', "").parse().map_err(|_| syntax_error())?;
        return Number::from_f64(value)
            .map(Value::Number)
            .ok_or_else(|| format!("{text} overflows float64"));
    }
    if radix == 16 && lower.contains(['.', 'p']) {
        return Err(format!("hexadecimal floats are not supported: {text}"));
    }
    if !has_valid_underscores(&lower) {
        return Err(syntax_error());
    }
    let bare_digits = lower.replace('_', "");
    // A leading zero without a letter means octal.
    let (radix, bare_digits) = match bare_digits.as_str() {
        _ if radix != 10 => (radix, &bare_digits[2..]),
        "0" => (10, "0"),
        octal if octal.starts_with('0') => (8, &octal[1..]),
        other => (10, other),
    };
    if bare_digits.is_empty()
        || bare_digits.starts_with(['+', '-'])
        || !bare_digits.chars().all(|c| c.is_digit(radix))
    {
        return Err(syntax_error());
    }
    let magnitude =
        u64::from_str_radix(bare_digits, radix).map_err(|_| format!("{text} overflows int"))?;
    let value = if negative {
        0_i64.checked_sub_unsigned(magnitude)
    } else {
        i64::try_from(magnitude).ok()
    };
    value
        .map(Value::from)
        .ok_or_else(|| format!("{text} overflows int"))
}

/// Returns true if every `_` is between digits or follows a base prefix.
fn has_valid_underscores(digits: &str) -> bool {
    !digits.starts_with('_')
        && !digits.ends_with('_')
        && !digits.contains("__")
        && !digits.contains("_.")
        && !digits.contains("._")
}

/// Parses a double-quoted string literal.
pub(crate) fn quoted(token: &str) -> Result<String, String> {
    let inner = token
        .strip_prefix('"')
        .and_then(|token| token.strip_suffix('"'))
        .ok_or("invalid syntax")?;
    unescape(inner, '"')
}

/// Parses a raw string literal. As in Go, carriage returns are dropped.
pub(crate) fn raw(token: &str) -> String {
    token.trim_matches('`').replace('\r', "")
}

/// Parses a character literal into its code point.
pub(crate) fn character(token: &str) -> Result<i64, String> {
    let inner = token
        .strip_prefix('\'')
        .and_then(|token| token.strip_suffix('\''))
        .ok_or("malformed character constant")?;
    let text = unescape(inner, '\'')?;
    let mut characters = text.chars();
    match (characters.next(), characters.next()) {
        (Some(only), None) => Ok(i64::from(u32::from(only))),
        _ => Err(format!("malformed character constant: {token}")),
    }
}

fn unescape(inner: &str, quote: char) -> Result<String, String> {
    let mut bytes = Vec::with_capacity(inner.len());
    let mut rest = inner.chars();
    let push = |bytes: &mut Vec<u8>, character: char| {
        bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    };
    while let Some(character) = rest.next() {
        if character != '\\' {
            push(&mut bytes, character);
            continue;
        }
        let escape = rest.next().ok_or("string ends with an unescaped \\")?;
        let unescaped = match escape {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            '\\' => '\\',
            escaped_quote if escaped_quote == quote => escaped_quote,
            'x' => {
                let code = read_digits(&mut rest, 2, 16, 0)?;
                // A single byte, which may be part of a multi-byte character.
                bytes.push(u8::try_from(code).map_err(|e| e.to_string())?);
                continue;
            }
            '0'..='7' => {
                let code = read_digits(&mut rest, 2, 8, escape.to_digit(8).unwrap_or(0))?;
                bytes.push(
                    u8::try_from(code)
                        .map_err(|_| format!("octal escape \\{code:o} exceeds \\377"))?,
                );
                continue;
            }
            'u' | 'U' => {
                let length = if escape == 'u' { 4 } else { 8 };
                let code = read_digits(&mut rest, length, 16, 0)?;
                char::from_u32(code).ok_or_else(|| {
                    format!("\\{escape}{code:x} is not a valid Unicode code point")
                })?
            }
            other => return Err(format!("unknown escape \\{other}")),
        };
        push(&mut bytes, unescaped);
    }
    String::from_utf8(bytes).map_err(|_| "string is not valid UTF-8".to_owned())
}

/// Reads `count` more digits, and appends them to `value`.
fn read_digits(
    rest: &mut std::str::Chars<'_>,
    count: u32,
    radix: u32,
    mut value: u32,
) -> Result<u32, String> {
    for _ in 0..count {
        let digit = rest
            .next()
            .and_then(|character| character.to_digit(radix))
            .ok_or("escape sequence has too few digits")?;
        value = value
            .checked_mul(radix)
            .and_then(|value| value.checked_add(digit))
            .ok_or("escape sequence is out of range")?;
    }
    Ok(value)
}
