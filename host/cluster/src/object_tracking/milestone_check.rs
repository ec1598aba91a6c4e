//! Evaluates milestone checks on raw JSON values.
//!
//! A *slot* is an index into the values that were extracted from an object. Each value is still JSON text.

use serde_json::Value;

#[derive(Debug)]
pub(crate) struct CompiledCheck {
    pub(crate) slot: usize,
    pub(crate) predicate: Predicate,
}

#[derive(Debug)]
pub(crate) enum Predicate {
    Exists,
    Absent,
    Equals(ExpectedValue),
    NotEquals(ExpectedValue),
    OneOf(Vec<ExpectedValue>),
    AtLeast(f64),
    AtMost(f64),
    /// Contains the slot of the right-hand operand.
    EqualsField(usize),
    AtLeastField(usize),
}

/// An expected value, with its JSON text for faster comparison.
#[derive(Debug)]
pub(crate) struct ExpectedValue {
    text: String,
    value: Value,
}

impl ExpectedValue {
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
        match as_plain_str(text) {
            // Without escape sequences, different text means a different value.
            Some(_) if !self.text.contains('\\') => false,
            _ => serde_json::from_str(text).is_ok_and(|value| values_equal(&self.value, &value)),
        }
    }
}

impl CompiledCheck {
    /// Evaluates the check. A numeric comparison is false if the value is absent or not a number.
    pub(crate) fn is_satisfied(&self, slots: &[Option<&str>]) -> bool {
        let left = slot_value(slots, self.slot);
        match &self.predicate {
            Predicate::Exists => left.is_some(),
            Predicate::Absent => left.is_none(),
            Predicate::Equals(expected) => left.is_some_and(|text| expected.equals(text)),
            Predicate::NotEquals(expected) => !left.is_some_and(|text| expected.equals(text)),
            Predicate::OneOf(values) => {
                left.is_some_and(|text| values.iter().any(|expected| expected.equals(text)))
            }
            Predicate::AtLeast(min) => left.and_then(parse_number).is_some_and(|n| n >= *min),
            Predicate::AtMost(max) => left.and_then(parse_number).is_some_and(|n| n <= *max),
            // An absent left side counts as 0, because the API omits counters such as `status.readyReplicas` while they are 0.
            Predicate::EqualsField(right) => slot_value(slots, *right)
                .is_some_and(|right| json_texts_equal(left.unwrap_or("0"), right)),
            Predicate::AtLeastField(right) => slot_value(slots, *right)
                .and_then(parse_number)
                .zip(parse_counter(left.unwrap_or("0")))
                .is_some_and(|(right, left)| left >= right),
        }
    }
}

/// Returns the JSON text in a slot. Null counts as absent, as everywhere in the Kubernetes API.
pub(crate) fn slot_value<'a>(slots: &[Option<&'a str>], slot: usize) -> Option<&'a str> {
    slots
        .get(slot)
        .copied()
        .flatten()
        .filter(|text| *text != "null")
}

/// Returns the content of a JSON string that has no escape sequences; `None` for any other value.
pub(crate) fn as_plain_str(text: &str) -> Option<&str> {
    text.strip_prefix('"')?
        .strip_suffix('"')
        .filter(|content| !content.contains('\\'))
}

fn parse_number(text: &str) -> Option<f64> {
    // Rust's parser also accepts `inf`, which is not valid JSON.
    text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        .then(|| text.parse().ok())?
}

/// Also accepts a decimal string, which is how some controllers write `observedGeneration`.
fn parse_counter(text: &str) -> Option<f64> {
    match as_plain_str(text) {
        Some(digits) => digits.parse::<u64>().ok().map(|count| count as f64),
        None => parse_number(text),
    }
}

fn json_texts_equal(left: &str, right: &str) -> bool {
    left == right
        || match (serde_json::from_str(left), serde_json::from_str(right)) {
            (Ok(left), Ok(right)) => values_equal(&left, &right),
            _ => false,
        }
}

/// Compares JSON values. Numbers are compared by value, so 1 equals 1.0.
fn values_equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(a), Value::Number(b)) => {
            // Two different `i64` values can round to the same `f64`, so such a pair must be exactly equal.
            a == b || a.as_f64() == b.as_f64() && !(a.is_i64() && b.is_i64())
        }
        _ => left == right,
    }
}

#[cfg(test)]
mod tests;
