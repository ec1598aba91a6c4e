//! Merges the metadata of many runners (statuses, labels, findings), storing each distinct value once with the runners
//! that reported it.

use std::{fmt, hash::Hash};

use kperf_engine::warning_header::MAX_WARNINGS;
use kperf_report::{EndState, Finding, Labels, LoadGeneratorStatus};

use crate::{names::code, ordered_map::OrderedMap};

/// Maximum number of runners that are listed by name.
const MAX_LISTED_RUNNERS: usize = 3;
/// Maximum number of distinct keys; further keys are ignored.
const MAX_KEYS: usize = 1_000;

/// A list of runners: the first few names and the total count.
#[derive(Debug, Default)]
pub(super) struct RunnerNames {
    first: Vec<String>,
    count: u64,
}

impl RunnerNames {
    pub(super) fn add(&mut self, runner: &str) {
        if self.first.len() < MAX_LISTED_RUNNERS {
            self.first.push(runner.to_owned());
        }
        self.count += 1;
    }
}

impl fmt::Display for RunnerNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.first.join(", "))?;
        match self.count - self.first.len() as u64 {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// The worst status that any runner reported, with the runners that reported it.
#[derive(Debug)]
pub(super) struct WorstStatus<T> {
    pub(super) status: T,
    pub(super) runners: RunnerNames,
    /// Stands for a status that this release does not know.
    unknown: T,
}

impl<T: Copy + Ord> WorstStatus<T> {
    fn new(status: T, unknown: T) -> Self {
        Self {
            status,
            runners: RunnerNames::default(),
            unknown,
        }
    }

    pub(super) fn add(&mut self, runner: &str, status: Option<T>) {
        let status = status.unwrap_or(self.unknown);
        if status > self.status {
            *self = Self::new(status, self.unknown);
        }
        if status == self.status {
            self.runners.add(runner);
        }
    }
}

impl Default for WorstStatus<EndState> {
    fn default() -> Self {
        Self::new(EndState::Completed, EndState::Interrupted)
    }
}

impl Default for WorstStatus<LoadGeneratorStatus> {
    fn default() -> Self {
        Self::new(LoadGeneratorStatus::Ok, LoadGeneratorStatus::Degraded)
    }
}

/// Up to `N` distinct values of one key, with the runners that reported them.
#[derive(Debug, Default)]
pub(super) struct DistinctValues<const N: usize, T = String> {
    values: OrderedMap<T, RunnerNames>,
    /// Runners that reported further values.
    overflow: RunnerNames,
    /// A runner adds its values one after another, and counts only once in the overflow.
    last_overflowing_runner: Option<String>,
}

impl<const N: usize, T: Clone + Eq + Hash> DistinctValues<N, T> {
    fn insert(&mut self, runner: &str, value: T) {
        if let Some(names) = self.values.entry(value, N) {
            names.add(runner);
        } else if self.last_overflowing_runner.as_deref() != Some(runner) {
            self.last_overflowing_runner = Some(runner.to_owned());
            self.overflow.add(runner);
        }
    }
}

impl<const N: usize> DistinctValues<N> {
    pub(super) fn add(&mut self, runner: &str, text: &str) {
        self.insert(runner, text.to_owned());
    }

    /// The value, if all runners reported the same one.
    pub(super) fn unanimous(&self) -> Option<&str> {
        match self.values.entries.as_slice() {
            [(text, _)] => Some(text),
            _ => None,
        }
    }

    pub(super) fn joined(&self) -> String {
        let texts = Vec::from_iter(self.values.entries.iter().map(|(text, _)| text.as_str()));
        let ellipsis = if self.overflow.count > 0 { ", …" } else { "" };
        format!("{}{ellipsis}", texts.join(", "))
    }
}

/// Key-value pairs from all runners. Different values of a key are joined into a list.
#[derive(Debug, Default)]
pub(super) struct MergedLabels(OrderedMap<String, DistinctValues<4>>);

impl MergedLabels {
    pub(super) fn add_all(&mut self, runner: &str, labels: &Labels) {
        for (name, value) in labels {
            self.add(runner, name, value);
        }
    }

    pub(super) fn add(&mut self, runner: &str, name: &str, value: &str) {
        if let Some(texts) = self.0.entry(name.to_owned(), MAX_KEYS) {
            texts.add(runner, value);
        }
    }

    /// Sums the values of a key, as long as all of them are numeric.
    pub(super) fn add_number(&mut self, runner: &str, name: &str, value: &str) {
        let Some(texts) = self.0.entry(name.to_owned(), MAX_KEYS) else {
            return;
        };
        let parse = |text: &str| text.parse::<f64>().ok();
        match (texts.unanimous().and_then(parse), parse(value)) {
            (Some(sum), Some(addend)) => {
                *texts = DistinctValues::default();
                texts.add(runner, &(sum + addend).to_string());
            }
            _ => texts.add(runner, value),
        }
    }

    pub(super) fn finish(self) -> Labels {
        self.0
            .entries
            .into_iter()
            .map(|(name, texts)| (name, texts.joined()))
            .collect()
    }
}

/// The message of a finding, and its subject.
type FindingText = (String, Option<String>);

/// Findings grouped by severity and code. Findings with the same code differ only in their figures, so a few messages
/// per group are enough.
#[derive(Debug, Default)]
pub(super) struct Findings {
    groups: OrderedMap<(String, String), DistinctValues<3, FindingText>>,
    /// Each of these has its own subject, and none depends on the runner.
    shared_warnings: Vec<Finding>,
}

impl Findings {
    pub(super) fn add(&mut self, runner: &str, finding: Finding) {
        if finding.code == code::TARGET_SERVER_WARNING || finding.code == code::INPUT_WARNING {
            if self.shared_warnings.len() <= MAX_WARNINGS
                && !self.shared_warnings.contains(&finding)
            {
                self.shared_warnings.push(finding);
            }
            return;
        }
        let key = (finding.severity, finding.code);
        if let Some(texts) = self.groups.entry(key, MAX_KEYS) {
            texts.insert(runner, (finding.message, finding.subject));
        }
    }

    /// Returns the merged findings. Each message names its runners, unless all `runners` reported it.
    pub(super) fn finish(self, runners: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        for ((severity, code), texts) in self.groups.entries {
            findings.extend(texts.values.entries.iter().map(|((text, subject), names)| {
                let is_unanimous = runners > 1 && names.count >= runners;
                let message = if is_unanimous {
                    format!("{text} (each of {runners} runners)")
                } else {
                    format!("{names}: {text}")
                };
                Finding {
                    subject: subject.clone(),
                    ..Finding::new(&severity, &code, message)
                }
            }));
            if let Some(last) = findings.last_mut().filter(|_| texts.overflow.count > 0) {
                let suffix = format!(" (similar findings from {})", texts.overflow);
                last.message.push_str(&suffix);
            }
        }
        findings.extend(self.shared_warnings);
        findings
    }
}

#[cfg(test)]
mod tests;
