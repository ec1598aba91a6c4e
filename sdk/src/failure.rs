//! The error type of plugin calls. Plugins and the host share it, so `?` propagates a host error to the user.

pub use crate::bindings::kperf::core::vocabulary::{Failure, Label};

impl Failure {
    /// Creates a failure. `code` is a short lower-case identifier, such as `unreachable`, and `message` is one sentence
    /// for the user.
    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: message.into(),
            hints: Vec::new(),
        }
    }

    /// Creates an `invalid-config` failure for an error that the schema cannot detect. `key` is the path of the invalid
    /// value.
    pub fn invalid_config(key: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new("invalid-config", message).hint("key", key)
    }

    /// Adds a key-value hint, such as a suggested fix or additional context.
    #[must_use]
    pub fn hint(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.hints.push(Label {
            key: key.into(),
            value: value.into(),
        });
        self
    }

    /// Returns the value of the first hint with this key.
    pub fn find_hint(&self, key: &str) -> Option<&str> {
        find_label(&self.hints, key)
    }
}

/// Returns the value of the first label with this key.
pub fn find_label<'a>(labels: &'a [Label], key: &str) -> Option<&'a str> {
    labels
        .iter()
        .find(|label| label.key == key)
        .map(|label| label.value.as_str())
}

impl<K: Into<String>, V: Into<String>> From<(K, V)> for Label {
    fn from((key, value): (K, V)) -> Self {
        Self {
            key: key.into(),
            value: value.into(),
        }
    }
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::new("failed", message)
    }
}

impl From<&str> for Failure {
    fn from(message: &str) -> Self {
        Self::new("failed", message)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        // An `Output` wraps the host's failure in an `io::Error`: unwrap it here.
        match error.downcast::<Failure>() {
            Ok(failure) => failure,
            Err(error) => Self::new("io", error.to_string()),
        }
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        if error.is_io() {
            return std::io::Error::from(error).into();
        }
        Self::new("json", error.to_string())
    }
}

impl From<std::fmt::Error> for Failure {
    fn from(error: std::fmt::Error) -> Self {
        Self::new("failed", error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_round_trips_through_io_error() {
        let failure = Failure::new("no-such-sink", "there is no sink `a`").hint("key", "a");
        let error = std::io::Error::other(failure.clone());
        assert_eq!(Failure::from(error), failure);
        let plain = std::io::Error::other("disk full");
        assert_eq!(Failure::from(plain), Failure::new("io", "disk full"));
    }

    #[test]
    fn invalid_config_failure_names_the_key_in_a_hint() {
        let failure = Failure::invalid_config("limit", "limit must >= 0");
        assert_eq!(failure.code, "invalid-config");
        assert_eq!(failure.find_hint("key"), Some("limit"));
        assert_eq!(failure.find_hint("other"), None);
    }
}
