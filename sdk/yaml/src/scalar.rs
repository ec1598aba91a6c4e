//! Resolves the type of a scalar: null, boolean, number or string.

use data_encoding::BASE64;
use granit_parser::{ScalarStyle, Tag};
use serde_json::{Number, Value};

use crate::load::Rules;

/// The tag prefix that `!!` abbreviates.
const YAML: &str = "tag:yaml.org,2002:";

#[derive(Clone, Debug, Default)]
pub(crate) struct Scalar {
    /// The text without quotes and escapes.
    pub(crate) text: String,
    pub(crate) meaning: Meaning,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Meaning {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    /// Infinity or NaN, which JSON cannot represent.
    Endless(f64),
    Text,
}

impl Scalar {
    pub(crate) fn new(
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
        rules: Rules,
    ) -> Result<Self, String> {
        let tag = tag.map(|tag| tag.suffix_in_namespace(YAML).unwrap_or_default());
        let is_text = match tag.as_deref() {
            Some("binary") => {
                let letters: String = text.split_ascii_whitespace().collect();
                let bytes = BASE64.decode(letters.as_bytes());
                let bytes =
                    bytes.map_err(|_| "the !!binary value is not valid base64".to_owned())?;
                return Ok(Self {
                    text: String::from_utf8_lossy(&bytes).into_owned(),
                    meaning: Meaning::Text,
                });
            }
            Some("int" | "float" | "bool" | "null") => false,
            Some(_) => true,
            None => style != ScalarStyle::Plain,
        };
        let meaning = if is_text {
            Meaning::Text
        } else {
            meaning(text, rules)
        };
        if !is_text && tag.is_some() && meaning == Meaning::Text {
            return Err(format!(
                "{text:?} is not a valid {}",
                tag.unwrap_or_default()
            ));
        }
        Ok(Self {
            text: text.to_owned(),
            meaning,
        })
    }
}

impl From<&Value> for Scalar {
    fn from(value: &Value) -> Self {
        let (text, meaning) = match value {
            Value::String(text) => (text.clone(), Meaning::Text),
            Value::Bool(is_so) => (value.to_string(), Meaning::Bool(*is_so)),
            Value::Number(number) => (value.to_string(), Meaning::Number(number.clone())),
            _ => (String::new(), Meaning::Null),
        };
        Self { text, meaning }
    }
}

fn meaning(text: &str, rules: Rules) -> Meaning {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Meaning::Null,
        "true" | "True" | "TRUE" => return Meaning::Bool(true),
        "false" | "False" | "FALSE" => return Meaning::Bool(false),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => {
            return Meaning::Endless(f64::INFINITY);
        }
        "-.inf" | "-.Inf" | "-.INF" => return Meaning::Endless(f64::NEG_INFINITY),
        ".nan" | ".NaN" | ".NAN" => return Meaning::Endless(f64::NAN),
        _ => {}
    }
    if rules == Rules::Kubernetes
        && let Some(value) = truth(text)
    {
        return Meaning::Bool(value);
    }
    number(text, rules).map_or(Meaning::Text, Meaning::Number)
}

/// Parses the additional boolean literals of YAML 1.1.
pub(crate) fn truth(text: &str) -> Option<bool> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
        _ => None,
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "only whole numbers that fit are converted"
)]
fn number(text: &str, rules: Rules) -> Option<Number> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let first = unsigned.chars().next()?;
    if !first.is_ascii_digit() && first != '.' {
        return None;
    }
    if rules == Rules::Core {
        let has_zero_before = unsigned.len() > 1
            && unsigned.starts_with('0')
            && unsigned.bytes().all(|digit| digit.is_ascii_digit());
        if has_zero_before || text.contains('_') {
            return None;
        }
    }
    let is_negative = text.starts_with('-');
    let plain = match first {
        '.' => unsigned.to_owned(),
        _ => unsigned.replace('_', ""),
    };
    if let Some(magnitude) = integer(&plain) {
        return match 0_i64.checked_sub_unsigned(magnitude) {
            Some(negative) if is_negative => Some(negative.into()),
            _ if !is_negative => Some(magnitude.into()),
            _ => Number::from_f64(-(magnitude as f64)),
        };
    }
    let is_decimal = |letter: u8| letter.is_ascii_digit() || b".eE+-".contains(&letter);
    let float: f64 = plain
        .bytes()
        .all(is_decimal)
        .then(|| plain.parse().ok())??;
    let float = if is_negative { -float } else { float };
    // API servers reject 1.0 for integer fields, so Go's parser converts it to 1.
    if rules == Rules::Kubernetes && float.fract() == 0.0 && float.abs() < 1e18 {
        return Some((float as i64).into());
    }
    Number::from_f64(float)
}

/// Parses an unsigned integer. A leading zero without a radix letter means octal.
fn integer(digits: &str) -> Option<u64> {
    let (radix, digits) = match digits.get(..2).unwrap_or_default() {
        "0x" | "0X" => (16, digits.get(2..)?),
        "0o" | "0O" => (8, digits.get(2..)?),
        "0b" | "0B" => (2, digits.get(2..)?),
        zero if zero.starts_with('0') => (8, digits),
        _ => (10, digits),
    };
    let is_digits = digits.chars().all(|digit| digit.is_digit(radix));
    is_digits.then(|| u64::from_str_radix(digits, radix).ok())?
}
