//! Resolves the type of a scalar: null, boolean, number or string.

use data_encoding::BASE64;
use granit_parser::{ScalarStyle, Tag};
use serde_json::{Number, Value};

use crate::loader::Rules;

/// The tag prefix that `!!` abbreviates.
const CORE_TAG_PREFIX: &str = "tag:yaml.org,2002:";

#[derive(Clone, Debug, Default)]
pub struct Scalar {
    /// The text without quotes and escapes.
    pub text: String,
    pub resolved: ScalarValue,
    /// Whether the scalar is unquoted.
    pub is_plain: bool,
    pub has_tag: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub enum ScalarValue {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    /// Infinity or NaN, which JSON cannot represent.
    NonFinite(f64),
    String,
}

impl Scalar {
    pub(crate) fn new(
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
        rules: Rules,
    ) -> Result<Self, String> {
        let tag = tag.map(|tag| tag.suffix_in_namespace(CORE_TAG_PREFIX).unwrap_or_default());
        let is_string = match tag.as_deref() {
            Some("binary") if rules != Rules::Core => {
                let encoded: String = text.split_ascii_whitespace().collect();
                let bytes = BASE64.decode(encoded.as_bytes());
                let bytes =
                    bytes.map_err(|_| "the !!binary value is not valid base64".to_owned())?;
                return Ok(Self {
                    text: String::from_utf8_lossy(&bytes).into_owned(),
                    resolved: ScalarValue::String,
                    ..Self::default()
                });
            }
            Some("int" | "float" | "bool" | "null") => false,
            Some(_) => true,
            None => style != ScalarStyle::Plain,
        };
        let resolved = if is_string {
            ScalarValue::String
        } else if rules == Rules::Core
            && tag.as_deref() == Some("float")
            && let Some(float) = text.parse().ok().and_then(Number::from_f64)
        {
            ScalarValue::Number(float)
        } else {
            resolve(text, rules)
        };
        if !is_string && tag.is_some() && resolved == ScalarValue::String {
            return Err(format!(
                "{text:?} is not a valid !!{} value",
                tag.unwrap_or_default()
            ));
        }
        Ok(Self {
            text: text.to_owned(),
            resolved,
            is_plain: style == ScalarStyle::Plain,
            has_tag: tag.is_some(),
        })
    }

    /// Resolves the scalar with other rules. Returns `None` if quotes or a tag determine its type.
    #[must_use]
    pub fn resolve_with(&self, rules: Rules) -> Option<ScalarValue> {
        (self.is_plain && !self.has_tag).then(|| resolve(&self.text, rules))
    }
}

impl From<&Value> for Scalar {
    fn from(value: &Value) -> Self {
        let (text, resolved) = match value {
            Value::String(text) => (text.clone(), ScalarValue::String),
            Value::Bool(flag) => (value.to_string(), ScalarValue::Bool(*flag)),
            Value::Number(number) => (value.to_string(), ScalarValue::Number(number.clone())),
            _ => (String::new(), ScalarValue::Null),
        };
        Self {
            text,
            resolved,
            ..Self::default()
        }
    }
}

fn resolve(text: &str, rules: Rules) -> ScalarValue {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return ScalarValue::Null,
        "true" | "True" | "TRUE" => return ScalarValue::Bool(true),
        "false" | "False" | "FALSE" => return ScalarValue::Bool(false),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => {
            return ScalarValue::NonFinite(f64::INFINITY);
        }
        "-.inf" | "-.Inf" | "-.INF" => return ScalarValue::NonFinite(f64::NEG_INFINITY),
        ".nan" | ".NaN" | ".NAN" => return ScalarValue::NonFinite(f64::NAN),
        _ => {}
    }
    if rules == Rules::Kubernetes
        && let Some(value) = parse_yaml11_bool(text)
    {
        return ScalarValue::Bool(value);
    }
    parse_number(text, rules).map_or(ScalarValue::String, ScalarValue::Number)
}

/// Parses the additional boolean literals of YAML 1.1.
pub(crate) fn parse_yaml11_bool(text: &str) -> Option<bool> {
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
fn parse_number(text: &str, rules: Rules) -> Option<Number> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let first = unsigned.chars().next()?;
    if !first.is_ascii_digit() && first != '.' {
        return None;
    }
    if rules == Rules::Core {
        let has_leading_zero = unsigned.len() > 1
            && unsigned.starts_with('0')
            && unsigned.bytes().all(|digit| digit.is_ascii_digit());
        let has_uppercase_radix = matches!(unsigned.get(..2), Some("0X" | "0O" | "0B"));
        if has_leading_zero || has_uppercase_radix || text.contains('_') {
            return None;
        }
    }
    let is_negative = text.starts_with('-');
    let plain = match first {
        '.' => unsigned.to_owned(),
        _ => unsigned.replace('_', ""),
    };
    if let Some(magnitude) = parse_integer(&plain) {
        return match 0_i64.checked_sub_unsigned(magnitude) {
            Some(negative) if is_negative => Some(negative.into()),
            _ if !is_negative => Some(magnitude.into()),
            _ => Number::from_f64(-(magnitude as f64)),
        };
    }
    let is_decimal = |byte: u8| byte.is_ascii_digit() || b".eE+-".contains(&byte);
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
fn parse_integer(digits: &str) -> Option<u64> {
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
