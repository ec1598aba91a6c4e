//! Encodes query strings like Go's `url.Values.Encode`: sorted by key, with `+` for a space and upper-case hexadecimal.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Query parameters. Setting a parameter to an empty string omits it, as in kperf.
#[derive(Clone, Debug, Default)]
pub struct Query(Vec<(&'static str, String)>);

impl Query {
    pub fn set(&mut self, key: &'static str, value: impl Into<String>) -> &mut Self {
        let value = value.into();
        self.0.retain(|(other, _)| *other != key);
        if !value.is_empty() {
            self.0.push((key, value));
        }
        self
    }

    /// Returns the encoded query with its leading `?`, or an empty string if there are no parameters.
    pub fn suffix(&self) -> String {
        let mut sorted: Vec<_> = self.0.iter().collect();
        sorted.sort();
        let mut text = String::new();
        for (key, value) in sorted {
            text.push(if text.is_empty() { '?' } else { '&' });
            escape(key, &mut text);
            text.push('=');
            escape(value, &mut text);
        }
        text
    }
}

/// The bytes that Go's `url.QueryEscape` percent-encodes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b' ');

fn escape(value: &str, out: &mut String) {
    out.push_str(
        &utf8_percent_encode(value, ESCAPED)
            .to_string()
            .replace(' ', "+"),
    );
}

#[cfg(test)]
mod tests;
