//! Intentional differences from the original tools.

use std::fs;

use anyhow::Context as _;
use regex_lite::Regex;

use crate::data_directory;

/// The contents of `tests/data/originals/accepted`: regular expressions, grouped under the phrase with which the manual
/// documents each difference.
#[derive(Debug)]
pub struct AcceptedDifferences(Vec<(String, Vec<Regex>)>);

impl AcceptedDifferences {
    pub fn read() -> anyhow::Result<Self> {
        let path = data_directory().join("accepted");
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let mut accepted: Vec<(String, Vec<Regex>)> = Vec::new();
        for line in text.lines() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let reason = line
                .strip_prefix('[')
                .and_then(|line| line.strip_suffix(']'));
            if let Some(reason) = reason {
                accepted.push((reason.to_owned(), Vec::new()));
            } else {
                let (_, patterns) = accepted
                    .last_mut()
                    .context("a pattern appears before the first [reason] line")?;
                patterns.push(Regex::new(line).with_context(|| line.to_owned())?);
            }
        }
        Ok(Self(accepted))
    }

    /// The reasons, as worded in the manual.
    pub fn reasons(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(reason, _)| reason.as_str())
    }

    /// The reason why a difference, given as `FILE: DIFFERENCE`, is accepted; `None` if it is not accepted.
    pub fn reason(&self, difference: &str) -> Option<&str> {
        let matches =
            |patterns: &[Regex]| patterns.iter().any(|pattern| pattern.is_match(difference));
        let entry = self.0.iter().find(|(_, patterns)| matches(patterns));
        entry.map(|(reason, _)| reason.as_str())
    }
}
