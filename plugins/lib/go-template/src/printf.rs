//! `printf` for JSON values, with Go's verbs, flags, width and precision, and Go's `%!` markers for invalid arguments.

use serde_json::Value;

use crate::comparison::{float, integer, type_name};
use crate::value_formatting::{self, print};

/// As in Go, wider fields are an error.
const MAX_WIDTH: usize = 1_000_000;

#[derive(Clone, Copy, Default)]
struct FormatSpec {
    /// `-`: pad on the right.
    minus: bool,
    /// `+`: always print a sign; with `%q`, escape non-ASCII characters.
    plus: bool,
    /// `#`: the alternative format, such as `0x` before a hexadecimal number.
    sharp: bool,
    /// A space instead of a plus sign, or between the bytes of `%x`.
    space: bool,
    /// `0`: pad with zeros.
    zero: bool,
    width: Option<usize>,
    precision: Option<usize>,
}

struct Formatter {
    out: String,
    max_bytes: usize,
}

/// Evaluates `printf format values…`. Fails if the result exceeds `max_bytes`.
pub(crate) fn printf(format: &str, values: &[&Value], max_bytes: usize) -> Result<String, String> {
    let mut formatter = Formatter {
        out: String::new(),
        max_bytes,
    };
    let mut values = values.iter();
    let mut rest = format.chars().peekable();
    while let Some(character) = rest.next() {
        if character != '%' {
            formatter.out.push(character);
            continue;
        }
        let mut spec = FormatSpec::default();
        while let Some(flag) = rest.next_if(|next| "-+# 0".contains(*next)) {
            match flag {
                '-' => {
                    spec.minus = true;
                    spec.zero = false;
                }
                '+' => spec.plus = true,
                '#' => spec.sharp = true,
                ' ' => spec.space = true,
                _ => spec.zero = !spec.minus,
            }
        }
        spec.width = digits(&mut rest)?;
        if rest.next_if_eq(&'.').is_some() {
            spec.precision = Some(digits(&mut rest)?.unwrap_or(0));
        }
        match rest.next() {
            None => formatter.out.push_str("%!(NOVERB)"),
            Some('%') => formatter.out.push('%'),
            Some(unsupported @ ('*' | '[')) => {
                return Err(format!(
                    "{unsupported:?} in a format string is not supported: {format:?}"
                ));
            }
            Some(verb) => match values.next() {
                None => formatter.out.push_str(&format!("%!{verb}(MISSING)")),
                Some(value) => formatter.value(value, verb, spec)?,
            },
        }
        formatter.check_length()?;
    }
    let extra: Vec<&&Value> = values.collect();
    if !extra.is_empty() {
        formatter.out.push_str("%!(EXTRA ");
        for (index, value) in extra.into_iter().enumerate() {
            if index > 0 {
                formatter.out.push_str(", ");
            }
            formatter.typed(value)?;
        }
        formatter.out.push(')');
    }
    Ok(formatter.out)
}

fn digits(rest: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Result<Option<usize>, String> {
    let mut value: Option<usize> = None;
    while let Some(digit) = rest.peek().and_then(|next| next.to_digit(10)) {
        rest.next();
        let next = value.unwrap_or(0) * 10 + digit as usize;
        if next > MAX_WIDTH {
            return Err(format!(
                "width or precision exceeds the limit of {MAX_WIDTH}"
            ));
        }
        value = Some(next);
    }
    Ok(value)
}

impl Formatter {
    fn check_length(&self) -> Result<(), String> {
        if self.out.len() > self.max_bytes {
            return Err(format!(
                "string exceeds the limit of {} bytes",
                self.max_bytes
            ));
        }
        Ok(())
    }

    fn plain(&mut self, value: &Value) -> Result<(), String> {
        print(&mut self.out, value, self.max_bytes).map_err(|value_formatting::TooLong| {
            format!("string exceeds the limit of {} bytes", self.max_bytes)
        })
    }

    /// Writes a value with its type, such as `int=3`; nil becomes `<nil>`.
    fn typed(&mut self, value: &Value) -> Result<(), String> {
        if !value.is_null() {
            self.out.push_str(type_name(value));
            self.out.push('=');
        }
        self.plain(value)
    }

    fn value(&mut self, value: &Value, verb: char, spec: FormatSpec) -> Result<(), String> {
        if verb == 'T' {
            self.pad(type_name(value), spec);
            return Ok(());
        }
        if verb == 'v' && spec.sharp {
            return Err("%#v is not supported".to_owned());
        }
        match (value, verb) {
            (Value::Null, 'v') => self.pad("<nil>", spec),
            (Value::Bool(value), 'v' | 't') => {
                self.pad(if *value { "true" } else { "false" }, spec);
            }
            (Value::Number(_), _) => return self.number(value, verb, spec),
            (Value::String(text), 'v' | 's' | 'q' | 'x' | 'X') => self.string(text, verb, spec),
            (Value::Array(items), _) if verb != 'p' => {
                self.out.push('[');
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        self.out.push(' ');
                    }
                    self.value(item, verb, spec)?;
                    self.check_length()?;
                }
                self.out.push(']');
            }
            (Value::Object(entries), _) if verb != 'p' => {
                self.out.push_str("map[");
                for (index, (key, item)) in
                    value_formatting::sorted(entries).into_iter().enumerate()
                {
                    if index > 0 {
                        self.out.push(' ');
                    }
                    self.value(&Value::String(key.clone()), verb, spec)?;
                    self.out.push(':');
                    self.value(item, verb, spec)?;
                    self.check_length()?;
                }
                self.out.push(']');
            }
            _ => return self.bad_verb(value, verb),
        }
        Ok(())
    }

    fn bad_verb(&mut self, value: &Value, verb: char) -> Result<(), String> {
        self.out.push_str("%!");
        self.out.push(verb);
        self.out.push('(');
        self.typed(value)?;
        self.out.push(')');
        Ok(())
    }

    fn string(&mut self, text: &str, verb: char, spec: FormatSpec) {
        let shortened: String;
        let text = match spec.precision {
            Some(precision) if text.chars().count() > precision => {
                shortened = text.chars().take(precision).collect();
                &shortened
            }
            _ => text,
        };
        match verb {
            'q' => {
                let raw = spec.sharp
                    && !text.contains(|c: char| {
                        c == '`' || c == '\u{7f}' || (c.is_control() && c != '\t')
                    });
                let quoted = if raw {
                    format!("`{text}`")
                } else {
                    quote(text, spec.plus)
                };
                self.pad(&quoted, spec);
            }
            'x' | 'X' => {
                let separator = if spec.space { " " } else { "" };
                let prefix = match (spec.sharp, verb) {
                    (false, _) => "",
                    (true, 'x') => "0x",
                    (true, _) => "0X",
                };
                let bytes: Vec<String> = text
                    .bytes()
                    .map(|byte| match verb {
                        'x' => format!("{byte:02x}"),
                        _ => format!("{byte:02X}"),
                    })
                    .collect();
                let text = if bytes.is_empty() {
                    String::new()
                } else if separator.is_empty() {
                    format!("{prefix}{}", bytes.concat())
                } else {
                    let bytes: Vec<String> = bytes.iter().map(|b| format!("{prefix}{b}")).collect();
                    bytes.join(separator)
                };
                self.pad(&text, spec);
            }
            _ => self.pad(text, spec),
        }
    }

    fn number(&mut self, value: &Value, verb: char, spec: FormatSpec) -> Result<(), String> {
        match integer(value) {
            Some(number) => self.integer(value, number, verb, spec),
            None => self.float(value, verb, spec),
        }
    }

    /// `number` is `value` as an integer.
    fn integer(
        &mut self,
        value: &Value,
        number: i128,
        verb: char,
        spec: FormatSpec,
    ) -> Result<(), String> {
        let (radix, prefix) = match verb {
            'v' | 'd' => (10, ""),
            'b' => (2, "0b"),
            'o' => (8, "0"),
            'O' => (8, "0o"),
            'x' => (16, "0x"),
            'X' => (16, "0X"),
            'c' => {
                self.pad(&to_character(number).to_string(), spec);
                return Ok(());
            }
            'q' => {
                self.pad(&quote_character(to_character(number), spec.plus), spec);
                return Ok(());
            }
            'U' => {
                self.pad(&format!("U+{number:04X}"), spec);
                return Ok(());
            }
            _ => return self.bad_verb(value, verb),
        };
        let prefix = if spec.sharp || verb == 'O' {
            prefix
        } else {
            ""
        };
        let mut digits = in_radix(number.unsigned_abs(), radix, verb == 'X');
        // As in Go, 0 has no digits at a precision of 0.
        if spec.precision == Some(0) && number == 0 {
            self.pad_with_spaces("", spec);
            return Ok(());
        }
        if let Some(precision) = spec.precision {
            digits = format!("{digits:0>precision$}");
        }
        let prefix = if verb == 'o' && digits.starts_with('0') {
            ""
        } else {
            prefix
        };
        let pads_with_zeros = spec.zero && spec.precision.is_none();
        let sign = sign(number < 0, spec);
        // Go does not count the prefix when padding with zeros.
        let width = spec.width.unwrap_or(0).saturating_sub(sign.len());
        if pads_with_zeros && digits.len() < width {
            digits = format!("{digits:0>width$}");
        }
        self.pad_with_spaces(&format!("{sign}{prefix}{digits}"), spec);
        Ok(())
    }

    fn float(&mut self, value: &Value, verb: char, spec: FormatSpec) -> Result<(), String> {
        let Some(number) = float(value).filter(|_| "vgGeEfF".contains(verb)) else {
            return self.bad_verb(value, verb);
        };
        let verb = if verb == 'v' { 'g' } else { verb };
        let text = value_formatting::float(number.abs(), verb, spec.precision);
        let sign = sign(number.is_sign_negative(), spec);
        let width = spec.width.unwrap_or(0).saturating_sub(sign.len());
        let text = if spec.zero {
            format!("{sign}{text:0>width$}")
        } else {
            format!("{sign}{text}")
        };
        self.pad_with_spaces(&text, spec);
        Ok(())
    }

    /// Ignores the flag `0`, because the zeros of a number belong after its sign.
    fn pad_with_spaces(&mut self, text: &str, spec: FormatSpec) {
        self.pad(
            text,
            FormatSpec {
                zero: false,
                ..spec
            },
        );
    }

    fn pad(&mut self, text: &str, spec: FormatSpec) {
        let padding = spec.width.unwrap_or(0).saturating_sub(text.chars().count());
        if spec.minus {
            self.out.push_str(text);
            self.out.extend(std::iter::repeat_n(' ', padding));
        } else {
            let fill = if spec.zero { '0' } else { ' ' };
            self.out.extend(std::iter::repeat_n(fill, padding));
            self.out.push_str(text);
        }
    }
}

fn to_character(code_point: i128) -> char {
    let character = u32::try_from(code_point).ok().and_then(char::from_u32);
    character.unwrap_or(char::REPLACEMENT_CHARACTER)
}

/// Like [`quote`], for one character in single quotes.
fn quote_character(character: char, ascii: bool) -> String {
    let text = quote(&character.to_string(), ascii);
    let inner = text.trim_matches('"').replace("\\\"", "\"");
    let inner = match character {
        '\'' => "\\'".to_owned(),
        '"' => "\"".to_owned(),
        _ => inner,
    };
    format!("'{inner}'")
}

fn sign(negative: bool, spec: FormatSpec) -> &'static str {
    match (negative, spec.plus, spec.space) {
        (true, _, _) => "-",
        (false, true, _) => "+",
        (false, false, true) => " ",
        (false, false, false) => "",
    }
}

fn in_radix(number: u128, radix: u32, uppercase: bool) -> String {
    match radix {
        2 => format!("{number:b}"),
        8 => format!("{number:o}"),
        16 if uppercase => format!("{number:X}"),
        16 => format!("{number:x}"),
        _ => number.to_string(),
    }
}

/// Quotes a string like Go's `strconv.Quote`. With `ascii`, all non-ASCII characters are escaped.
pub(crate) fn quote(text: &str, ascii: bool) -> String {
    let mut out = String::from("\"");
    for character in text.chars() {
        let code = u32::from(character);
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\x07' => out.push_str("\\a"),
            '\x08' => out.push_str("\\b"),
            '\x0c' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\x0b' => out.push_str("\\v"),
            _ if code < 0x20 || code == 0x7f => out.push_str(&format!("\\x{code:02x}")),
            _ if code < 0x7f => out.push(character),
            _ if !ascii && is_printable(character) => out.push(character),
            _ if code < 0x1_0000 => out.push_str(&format!("\\u{code:04x}")),
            _ => out.push_str(&format!("\\U{code:08x}")),
        }
    }
    out.push('"');
    out
}

/// Approximates Go's rule: false for control characters, whitespace other than a plain space, and private-use or
/// unassigned characters.
fn is_printable(character: char) -> bool {
    !character.is_control()
        && !character.is_whitespace()
        && !matches!(u32::from(character), 0xad | 0x200b..=0x200f | 0x2028..=0x202e | 0x2060..=0x206f
            | 0xe000..=0xf8ff | 0xfeff | 0xfff0..=0xfffb | 0xf_0000..)
}
