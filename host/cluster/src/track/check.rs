//! Evaluates milestone checks on raw JSON values.

use serde_json::Value;

#[derive(Debug)]
pub(crate) struct Compiled {
    pub(crate) slot: usize,
    pub(crate) test: Test,
}

#[derive(Debug)]
pub(crate) enum Test {
    Exists,
    Absent,
    Equals(Expected),
    NotEquals(Expected),
    OneOf(Vec<Expected>),
    AtLeast(f64),
    AtMost(f64),
    /// Contains the slot of the right-hand operand.
    EqualsField(usize),
    AtLeastField(usize),
}

/// An expected value, with its JSON text for faster comparison.
#[derive(Debug)]
pub(crate) struct Expected {
    text: String,
    value: Value,
}

impl Expected {
    pub(crate) fn new(value: &Value) -> Self {
        Self {
            text: value.to_string(),
            value: value.clone(),
        }
    }

    fn equals(&self, text: &str) -> bool {
        if self.text == text {
            return true;
        }
        match plain(text) {
            // Without escape sequences, different text means a different value.
            Some(_) if !self.text.contains('\\') => false,
            _ => serde_json::from_str(text).is_ok_and(|value| same(&self.value, &value)),
        }
    }
}

impl Compiled {
    /// Evaluates the check. A numeric comparison is false if the value is absent or not a number.
    pub(crate) fn holds(&self, slots: &[Option<&str>]) -> bool {
        let left = value(slots, self.slot);
        match &self.test {
            Test::Exists => left.is_some(),
            Test::Absent => left.is_none(),
            Test::Equals(expected) => left.is_some_and(|text| expected.equals(text)),
            Test::NotEquals(expected) => !left.is_some_and(|text| expected.equals(text)),
            Test::OneOf(values) => {
                left.is_some_and(|text| values.iter().any(|expected| expected.equals(text)))
            }
            Test::AtLeast(least) => left.and_then(number).is_some_and(|n| n >= *least),
            Test::AtMost(most) => left.and_then(number).is_some_and(|n| n <= *most),
            Test::EqualsField(right) => {
                value(slots, *right).is_some_and(|right| same_text(left.unwrap_or("0"), right))
            }
            Test::AtLeastField(right) => value(slots, *right)
                .and_then(number)
                .zip(number(left.unwrap_or("0")))
                .is_some_and(|(right, left)| left >= right),
        }
    }
}

/// Returns the JSON text in a slot. Null counts as absent, as everywhere in the Kubernetes API.
pub(crate) fn value<'a>(slots: &[Option<&'a str>], slot: usize) -> Option<&'a str> {
    slots
        .get(slot)
        .copied()
        .flatten()
        .filter(|text| *text != "null")
}

/// Returns the content of a JSON string that has no escape sequences; `None` for any other value.
pub(crate) fn plain(text: &str) -> Option<&str> {
    text.strip_prefix('"')?
        .strip_suffix('"')
        .filter(|inside| !inside.contains('\\'))
}

fn number(text: &str) -> Option<f64> {
    // Rust's parser also accepts `inf`, which is not valid JSON.
    text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        .then(|| text.parse().ok())?
}

fn same_text(left: &str, right: &str) -> bool {
    left == right
        || match (serde_json::from_str(left), serde_json::from_str(right)) {
            (Ok(left), Ok(right)) => same(&left, &right),
            _ => false,
        }
}

/// Compares JSON values. Numbers are compared by value, so 1 equals 1.0.
fn same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(a), Value::Number(b)) => {
            a == b || a.as_f64() == b.as_f64() && !(a.is_i64() && b.is_i64())
        }
        _ => left == right,
    }
}

#[cfg(test)]
mod tests;
