//! Selects users by name, with patterns in which `*` matches any text.

use std::collections::BTreeMap;

use crate::request_rewrite::{SkipReason, WRITES};

/// The range of a user's scale factor. One plugin call reads all requests that are dropped between two sent requests,
/// and its time limit sets the minimum.
const SCALE_FACTORS: std::ops::RangeInclusive<f64> = 0.01..=1000.0;

/// The users whose requests are replayed, and the factors by which their load is scaled.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserSelection {
    /// Empty means all users.
    pub(crate) only: Vec<String>,
    pub(crate) excluded: Vec<String>,
    pub(crate) factors: BTreeMap<String, f64>,
}

impl UserSelection {
    /// Returns true if some users may be left out.
    pub(crate) fn is_filtering(&self) -> bool {
        !self.only.is_empty() || !self.excluded.is_empty()
    }

    pub(crate) fn contains(&self, user: &str) -> bool {
        let has_match = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, user));
        (self.only.is_empty() || has_match(&self.only)) && !has_match(&self.excluded)
    }

    /// Returns the factor of the longest scale pattern that matches the user.
    pub(crate) fn scale(&self, user: &str) -> Option<f64> {
        self.factors
            .iter()
            .filter(|(pattern, _)| matches(pattern, user))
            .max_by_key(|(pattern, _)| pattern.bytes().filter(|byte| *byte != b'*').count())
            .map(|(_, factor)| *factor)
    }

    /// Returns a message if a scale factor is out of range.
    pub(crate) fn invalid_factor(&self) -> Option<String> {
        let mut factors = self.factors.iter();
        let (pattern, factor) = factors.find(|(_, factor)| !SCALE_FACTORS.contains(*factor))?;
        Some(format!(
            "the factor of `{pattern}` is {factor}, but must be between {} and {}; to send no requests of a user, exclude the user",
            SCALE_FACTORS.start(),
            SCALE_FACTORS.end()
        ))
    }

    /// Returns the patterns without a wildcard that select or scale a user.
    pub(crate) fn named_users(&self) -> impl Iterator<Item = &str> {
        let patterns = self.only.iter().chain(self.factors.keys());
        patterns
            .map(String::as_str)
            .filter(|pattern| !pattern.contains('*'))
    }
}

/// The patterns of a selection that no request has matched yet.
pub(crate) struct UnmatchedPatterns<'a> {
    selection: &'a UserSelection,
    /// Keyed by configuration key and pattern. The value is the reason why a replay skips the pattern's requests.
    patterns: BTreeMap<(&'static str, &'a str), Option<SkipReason>>,
}

const EXCLUDE_KEY: &str = "exclude_users";
const SCALE_KEY: &str = "scale_users";

impl<'a> UnmatchedPatterns<'a> {
    pub(crate) fn new(selection: &'a UserSelection) -> Self {
        let only = selection.only.iter().map(|pattern| ("only_users", pattern));
        let excluded = selection
            .excluded
            .iter()
            .map(|pattern| (EXCLUDE_KEY, pattern));
        let scaled = selection.factors.keys().map(|pattern| (SCALE_KEY, pattern));
        let patterns = only.chain(excluded).chain(scaled);
        Self {
            selection,
            patterns: patterns
                .map(|(key, pattern)| ((key, pattern.as_str()), None))
                .collect(),
        }
    }

    /// Removes the patterns that match a request of `user`. Selecting or scaling a skipped request has no effect, so
    /// it is no match. The same applies to scaling a user who is not selected.
    pub(crate) fn observe(&mut self, user: &str, skip_reason: Option<SkipReason>) {
        let selection = self.selection;
        self.patterns.retain(|&(key, pattern), reason| {
            let scales_unselected_user = || key == SCALE_KEY && !selection.contains(user);
            if !matches(pattern, user) || scales_unselected_user() {
                return true;
            }
            // Prefer the reason that a setting can remove.
            if *reason != Some(WRITES) {
                *reason = skip_reason;
            }
            // An exclusion is matched by any request. Other patterns remain until a replayable request matches.
            key != EXCLUDE_KEY && skip_reason.is_some()
        });
    }

    /// Returns the configuration key of an unmatched pattern that selects or scales users, and a description of the
    /// problem.
    pub(crate) fn first_error(&self, log: &str) -> Option<(&'static str, String)> {
        let mut patterns = self.patterns.iter();
        let (&(key, pattern), reason) = patterns.find(|((key, _), _)| *key != EXCLUDE_KEY)?;
        let problem = match *reason {
            Some(WRITES) => format!(
                "no replayable request in {log}: writes are skipped unless you pass `--set writes=true`"
            ),
            Some(reason) => format!("no replayable request in {log} (skipped: {reason})"),
            None if key == SCALE_KEY && self.selection.is_filtering() => {
                format!("no selected user in {log}")
            }
            None => format!("no user in {log}"),
        };
        Some((key, format!("`{pattern}` matches {problem}")))
    }

    /// Returns the unmatched patterns that exclude users.
    pub(crate) fn exclusions(&self) -> impl Iterator<Item = &str> {
        let patterns = self.patterns.keys();
        patterns.filter_map(|&(key, pattern)| (key == EXCLUDE_KEY).then_some(pattern))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }
}

/// A pattern in which only `*` is special. No user name contains NUL, which stands in for the wildcard `?`.
type Pattern = wildmatch::WildMatchPattern<'*', '\0'>;

fn matches(pattern: &str, name: &str) -> bool {
    Pattern::new(pattern).matches(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_any_text() {
        for (pattern, name, expected) in [
            ("alice", "alice", true),
            ("alice", "alice2", false),
            ("*", "", true),
            ("system:node:*", "system:node:a", true),
            ("*controller*", "system:kube-controller-manager", true),
            ("a*b*c*d", "a-c-b-d", false),
            ("ab*ba", "aba", false),
            ("a?", "ab", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
