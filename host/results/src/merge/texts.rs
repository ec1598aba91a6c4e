//! Merges the metadata of many runners (statuses, labels, findings), storing each distinct value once with the runners
//! that reported it.

use std::fmt;

use kperf_report::{EndState, Finding, Labels, LoadGeneratorStatus};

use crate::in_order::InOrder;

/// Maximum number of runners that are listed by name.
const NAMED: usize = 3;
/// Maximum number of distinct keys; further keys are ignored.
const MOST: usize = 1_000;

/// A list of runners: the first few names and the total count.
#[derive(Debug, Default)]
pub(super) struct Names {
    first: Vec<String>,
    count: u64,
}

impl Names {
    pub(super) fn add(&mut self, runner: &str) {
        if self.first.len() < NAMED {
            self.first.push(runner.to_owned());
        }
        self.count += 1;
    }
}

impl fmt::Display for Names {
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
pub(super) struct Worst<T> {
    pub(super) status: T,
    pub(super) runners: Names,
}

impl<T: Ord> Worst<T> {
    fn new(status: T) -> Self {
        Self {
            status,
            runners: Names::default(),
        }
    }

    fn record(&mut self, runner: &str, status: T) {
        if status < self.status {
            return;
        }
        if status > self.status {
            *self = Self::new(status);
        }
        self.runners.add(runner);
    }
}

impl Default for Worst<EndState> {
    fn default() -> Self {
        Self::new(EndState::Completed)
    }
}

impl Worst<EndState> {
    /// An unknown state counts as interrupted.
    pub(super) fn add(&mut self, runner: &str, state: Option<EndState>) {
        self.record(runner, state.unwrap_or(EndState::Interrupted));
    }
}

impl Default for Worst<LoadGeneratorStatus> {
    fn default() -> Self {
        Self::new(LoadGeneratorStatus::Ok)
    }
}

impl Worst<LoadGeneratorStatus> {
    /// An unknown status counts as degraded.
    pub(super) fn add(&mut self, runner: &str, status: Option<LoadGeneratorStatus>) {
        self.record(runner, status.unwrap_or(LoadGeneratorStatus::Degraded));
    }
}

/// Up to `N` distinct values of one key, with the runners that reported them.
#[derive(Debug, Default)]
pub(super) struct Texts<const KEPT: usize> {
    kept: InOrder<String, Names>,
    /// Runners that reported further values.
    others: Names,
}

impl<const KEPT: usize> Texts<KEPT> {
    pub(super) fn add(&mut self, runner: &str, text: &str) {
        let names = self.kept.entry(text.to_owned(), KEPT);
        names.unwrap_or(&mut self.others).add(runner);
    }

    /// The value, if all runners reported the same one.
    pub(super) fn only(&self) -> Option<&str> {
        match self.kept.entries.as_slice() {
            [(text, _)] => Some(text),
            _ => None,
        }
    }

    pub(super) fn all(&self) -> String {
        let texts: Vec<&str> = self
            .kept
            .entries
            .iter()
            .map(|(text, _)| text.as_str())
            .collect();
        let more = if self.others.count > 0 { ", …" } else { "" };
        format!("{}{more}", texts.join(", "))
    }
}

/// Key-value pairs from all runners. Different values of a key are joined into a list.
#[derive(Debug, Default)]
pub(super) struct Facts(InOrder<String, Texts<4>>);

impl Facts {
    pub(super) fn add_all(&mut self, runner: &str, facts: &Labels) {
        for (name, value) in facts {
            self.add(runner, name, value);
        }
    }

    pub(super) fn add(&mut self, runner: &str, name: &str, value: &str) {
        if let Some(texts) = self.0.entry(name.to_owned(), MOST) {
            texts.add(runner, value);
        }
    }

    /// Sums the values of a key, as long as all of them are numeric.
    pub(super) fn add_number(&mut self, runner: &str, name: &str, value: &str) {
        let Some(texts) = self.0.entry(name.to_owned(), MOST) else {
            return;
        };
        let number = |text: &str| text.parse::<f64>().ok();
        match (texts.only().and_then(number), number(value)) {
            (Some(sum), Some(more)) => {
                *texts = Texts::default();
                texts.add(runner, &(sum + more).to_string());
            }
            _ => texts.add(runner, value),
        }
    }

    pub(super) fn finish(self) -> Labels {
        let facts = self.0.entries.into_iter();
        facts.map(|(name, texts)| (name, texts.all())).collect()
    }
}

/// Findings grouped by severity and code. Findings with the same code differ only in their figures, so a few messages
/// per group are enough.
#[derive(Debug, Default)]
pub(super) struct Findings(InOrder<(String, String), Texts<3>>);

impl Findings {
    pub(super) fn add(&mut self, runner: &str, finding: Finding) {
        let kind = (finding.severity, finding.code);
        if let Some(texts) = self.0.entry(kind, MOST) {
            texts.add(runner, &finding.message);
        }
    }

    /// Returns the merged findings. Each message names its runners, unless all `runners` reported it.
    pub(super) fn finish(self, runners: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        for ((severity, code), texts) in self.0.entries {
            findings.extend(texts.kept.entries.iter().map(|(text, names)| {
                let is_of_all = runners > 1 && names.count >= runners;
                let message = if is_of_all {
                    format!("{text} (all {runners} runners)")
                } else {
                    format!("{names}: {text}")
                };
                Finding::new(&severity, &code, message)
            }));
            if let Some(last) = findings.last_mut().filter(|_| texts.others.count > 0) {
                let others = format!(" (similar findings from {})", texts.others);
                last.message.push_str(&others);
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests;
