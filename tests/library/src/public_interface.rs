//! Text snapshot of the public interface that users may rely on. Each line has a name (a command, a flag or a
//! configuration key) and its attributes.
//!
//! ```text
//! run --tick; any text; default 100us
//! ```

pub mod commands;
pub mod plugins;

use std::collections::{BTreeMap, BTreeSet};

/// Any value is accepted, including every value that was a [`choice`] before.
const ANY_TEXT: &str = "any text";
/// Attributes with this prefix are restrictions: removing one is compatible, adding one is a breaking change.
const RESTRICTION_PREFIX: &str = "must ";
const REQUIRED: &str = "must be given";
const REQUIRES_EQUALS: &str = "must have its value behind =";

/// The attribute for one allowed value.
fn choice(value: &str) -> String {
    format!("choice {value}")
}

/// The names in the public interface, each with its attributes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InterfaceSnapshot(BTreeMap<String, BTreeSet<String>>);

impl InterfaceSnapshot {
    /// Adds attributes to a name.
    pub fn add(&mut self, name: impl Into<String>, attributes: impl IntoIterator<Item = String>) {
        self.0.entry(name.into()).or_default().extend(attributes);
    }

    /// Parses the output of [`Self::to_text`].
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut snapshot = Self::default();
        for line in text.lines() {
            let mut parts = line.split("; ").map(str::to_owned);
            snapshot.add(parts.next().unwrap_or_default(), parts);
        }
        snapshot
    }

    /// Serialises the snapshot, one line per name.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (name, attributes) in &self.0 {
            let parts = std::iter::once(name).chain(attributes);
            text.push_str(&parts.map(String::as_str).collect::<Vec<_>>().join("; "));
            text.push('\n');
        }
        text
    }

    /// Lists the breaking changes from this snapshot to `current`. New names and attributes are compatible, except for
    /// new restrictions.
    #[must_use]
    pub fn breaking_changes(&self, current: &Self) -> Vec<String> {
        let mut changes = Vec::new();
        for (name, attributes) in &self.0 {
            let Some(current_attributes) = current.0.get(name) else {
                changes.push(format!("{name}: was removed"));
                continue;
            };
            let is_preserved = |attribute: &&String| {
                let accepts_any_value =
                    attribute.starts_with("choice ") && current_attributes.contains(ANY_TEXT);
                current_attributes.contains(*attribute)
                    || accepts_any_value
                    || attribute.starts_with(RESTRICTION_PREFIX)
            };
            let removed = attributes
                .iter()
                .filter(|attribute| !is_preserved(attribute));
            changes.extend(removed.map(|attribute| format!("{name}: no longer `{attribute}`")));
            // Adding a default where there was none changes the behaviour for users who omit the flag.
            let is_default = |attribute: &String| attribute.starts_with("default ");
            let had_default = attributes.iter().any(is_default);
            let had_value = (attributes.iter())
                .any(|attribute| attribute == ANY_TEXT || attribute.starts_with("choice "));
            let added = current_attributes
                .difference(attributes)
                .filter(|attribute| had_value || *attribute != REQUIRES_EQUALS)
                .filter(|attribute| {
                    attribute.starts_with(RESTRICTION_PREFIX)
                        || !had_default && is_default(attribute)
                });
            changes.extend(added.map(|attribute| format!("{name}: {attribute}")));
        }
        let added = current
            .0
            .iter()
            .filter(|(name, _)| !self.0.contains_key(*name));
        for (name, _) in added.filter(|(_, attributes)| attributes.contains(REQUIRED)) {
            // A required argument is compatible if its parent command or key is new as well.
            let parent = name
                .rsplit_once([' ', '.'])
                .map_or("", |(parent, _)| parent);
            if self.0.contains_key(parent) {
                changes.push(format!("{name}: is new, and {REQUIRED}"));
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes_between(before: &str, after: &str) -> Vec<String> {
        InterfaceSnapshot::parse(before).breaking_changes(&InterfaceSnapshot::parse(after))
    }

    #[test]
    fn snapshot_round_trips_through_text() {
        let text = "run\nrun --a; any text; default 5\n";
        assert_eq!(InterfaceSnapshot::parse(text).to_text(), text);
    }

    #[test]
    fn detects_breaking_changes_and_allows_additions() {
        let before = "run\nrun --a; choice x; default 5\nrun --b; must be given";
        assert!(changes_between(before, before).is_empty());
        let extended = "run\nrun --a; choice x; choice y; default 5\nrun --b\nrun --c\nsend\nsend --d; must be given";
        assert!(changes_between(before, extended).is_empty());
        assert!(changes_between("run --a; choice x", "run --a; any text").is_empty());
        for (after, expected) in [
            ("run\nrun --b", "run --a: was removed"),
            (
                "run\nrun --a; choice x; default 6\nrun --b",
                "run --a: no longer `default 5`",
            ),
            (
                "run\nrun --a; default 5\nrun --b",
                "run --a: no longer `choice x`",
            ),
            (
                "run\nrun --a; choice x; default 5; must be given\nrun --b",
                "run --a: must be given",
            ),
            (
                "run\nrun --a; choice x; default 5\nrun --b\nrun --c; must be given",
                "run --c: is new, and must be given",
            ),
        ] {
            assert_eq!(changes_between(before, after), [expected]);
        }
    }
}
