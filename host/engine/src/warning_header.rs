//! Collects the texts of `Warning` headers (RFC 7234, section 5.5), with which an API server reports unknown fields,
//! deprecated APIs and admission warnings.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A warning may name its object, so a load can cause any number of distinct warnings.
pub const MAX_WARNINGS: usize = 20;
/// kube-apiserver's limit for all warnings of a response.
const MAX_TEXT_CHARS: usize = 4096;

/// The first distinct warnings. The texts are not sanitised.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Vec<String>);

impl Warnings {
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    #[must_use]
    pub fn is_full(&self) -> bool {
        self.0.len() >= MAX_WARNINGS
    }

    pub fn insert(&mut self, text: &str) {
        let text: String = text.trim().chars().take(MAX_TEXT_CHARS).collect();
        if !text.is_empty() && !self.is_full() && !self.0.contains(&text) {
            self.0.push(text);
        }
    }

    /// Adds the warnings of a header value such as `299 - "text"`. A proxy may join several values with commas.
    pub fn insert_header(&mut self, value: &[u8]) {
        let value = String::from_utf8_lossy(value);
        if !value.contains('"') {
            return self.insert(&value);
        }
        let mut chars = value.chars();
        // A second quoted string of a warning is its date.
        let mut has_text = false;
        while let Some(character) = chars.next() {
            match character {
                ',' => has_text = false,
                '"' => {
                    let text = read_quoted(&mut chars);
                    if !has_text {
                        self.insert(&text);
                    }
                    has_text = true;
                }
                _ => {}
            }
        }
    }
}

/// The warnings of several clients, until they are reported. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct SharedWarnings(Arc<Mutex<Warnings>>);

impl SharedWarnings {
    pub fn lock(&self) -> MutexGuard<'_, Warnings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns true if a header value has the warning with which the API server reports a field that it has dropped.
#[must_use]
pub fn reports_unknown_field(value: &[u8]) -> bool {
    memchr::memmem::find(value, br#""unknown field \""#).is_some()
}

/// Reads up to the closing quote.
fn read_quoted(chars: &mut impl Iterator<Item = char>) -> String {
    std::iter::from_fn(|| match chars.next()? {
        '"' => None,
        '\\' => chars.next(),
        character => Some(character),
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_only_warnings_about_unknown_fields() {
        assert!(reports_unknown_field(
            br#"299 - "a", 299 - "unknown field \"date\"""#
        ));
        assert!(!reports_unknown_field(
            br#"299 - "policy: an unknown field is risky""#
        ));
    }

    #[test]
    fn parses_deduplicates_and_limits_warnings() {
        let mut warnings = Warnings::new();
        warnings.insert_header(br#"299 - "field \"a\", b" "Sun, 06 Nov", 299 - "c", 299 - "c"#);
        warnings.insert_header(b"unquoted");
        warnings.insert_header(br#"299 - """#);
        assert_eq!(
            Vec::from_iter(warnings.iter()),
            [r#"field "a", b"#, "c", "unquoted"]
        );
        (0..100).for_each(|index| warnings.insert(&index.to_string()));
        assert_eq!(warnings.iter().count(), MAX_WARNINGS);
    }
}
