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
const MUST: &str = "must ";
const MUST_BE_GIVEN: &str = "must be given";

/// The attribute for one allowed value.
fn choice(value: &str) -> String {
    format!("choice {value}")
}

/// The names in the public interface, each with its attributes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promises(BTreeMap<String, BTreeSet<String>>);

impl Promises {
    /// Adds attributes to a name.
    pub fn add(&mut self, name: impl Into<String>, facts: impl IntoIterator<Item = String>) {
        self.0.entry(name.into()).or_default().extend(facts);
    }

    /// Parses the output of [`Self::to_text`].
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut promises = Self::default();
        for line in text.lines() {
            let mut parts = line.split("; ").map(str::to_owned);
            promises.add(parts.next().unwrap_or_default(), parts);
        }
        promises
    }

    /// Serialises the snapshot, one line per name.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (name, facts) in &self.0 {
            let parts = std::iter::once(name).chain(facts);
            text.push_str(&parts.map(String::as_str).collect::<Vec<_>>().join("; "));
            text.push('\n');
        }
        text
    }

    /// Lists the breaking changes from this snapshot to `current`. New names and attributes are compatible, except for
    /// new restrictions.
    #[must_use]
    pub fn broken_by(&self, today: &Self) -> Vec<String> {
        let mut broken = Vec::new();
        for (name, facts) in &self.0 {
            let Some(now) = today.0.get(name) else {
                broken.push(format!("{name}: was removed"));
                continue;
            };
            let is_kept = |fact: &&String| {
                let is_any = fact.starts_with("choice ") && now.contains(ANY_TEXT);
                now.contains(*fact) || is_any || fact.starts_with(MUST)
            };
            let lost = facts.iter().filter(|fact| !is_kept(fact));
            broken.extend(lost.map(|fact| format!("{name}: no longer `{fact}`")));
            // Adding a default where there was none changes the behaviour for users who omit the flag.
            let is_default = |fact: &String| fact.starts_with("default ");
            let had_default = facts.iter().any(is_default);
            let new = now
                .difference(facts)
                .filter(|fact| fact.starts_with(MUST) || !had_default && is_default(fact));
            broken.extend(new.map(|fact| format!("{name}: {fact}")));
        }
        let new = today
            .0
            .iter()
            .filter(|(name, _)| !self.0.contains_key(*name));
        for (name, _) in new.filter(|(_, facts)| facts.contains(MUST_BE_GIVEN)) {
            // A required argument is compatible if its parent command or key is new as well.
            let owner = name.rsplit_once([' ', '.']).map_or("", |(owner, _)| owner);
            if self.0.contains_key(owner) {
                broken.push(format!("{name}: is new, and {MUST_BE_GIVEN}"));
            }
        }
        broken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(before: &str, now: &str) -> Vec<String> {
        Promises::parse(before).broken_by(&Promises::parse(now))
    }

    #[test]
    fn text_is_read_as_it_was_written() {
        let text = "run\nrun --a; any text; default 5\n";
        assert_eq!(Promises::parse(text).text(), text);
    }

    #[test]
    fn more_is_fine_and_less_is_not() {
        let before = "run\nrun --a; choice x; default 5\nrun --b; must be given";
        assert!(broken(before, before).is_empty());
        let more = "run\nrun --a; choice x; choice y; default 5\nrun --b\nrun --c\nsend\nsend --d; must be given";
        assert!(broken(before, more).is_empty());
        assert!(broken("run --a; choice x", "run --a; any text").is_empty());
        for (now, says) in [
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
            assert_eq!(broken(before, now), [says]);
        }
    }
}
