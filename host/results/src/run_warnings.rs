//! Passes the warnings of runs on to their table or comparison, with one finding for each kind of warning.

mod figure_ranges;

use kperf_formats::finding_subjects::DETAIL;
use kperf_report::{Finding, Report, Severity};
use run_result::Relevance;

use crate::{compare::abbreviate_list, names::code};

#[derive(Debug, Default)]
pub struct RunWarnings {
    runs: usize,
    groups: Vec<Group>,
}

/// The warnings that differ only in their figures.
#[derive(Debug)]
struct Group {
    first: Finding,
    messages: Vec<String>,
    /// The variant of the first warning comes first.
    variants: Vec<String>,
    runs: usize,
    /// The number of the last run that was counted. A run may repeat a warning for each of its phases.
    last_run: usize,
    /// True if one of the warnings bears on the result of its run.
    is_relevant: bool,
}

impl RunWarnings {
    /// `variant` is empty if nothing varies.
    pub fn add(&mut self, variant: &str, report: &Report) {
        self.runs += 1;
        let findings = report.findings.iter();
        let warnings = findings.filter(|finding| finding.severity() != Some(Severity::Info));
        // The verdict of a benchmark often quotes the finding that caused it.
        let is_repetition = |verdict: &Finding| {
            verdict.code == code::BENCHMARK_FAILED
                && warnings.clone().any(|cause| {
                    cause.code != verdict.code && verdict.message.ends_with(&cause.message)
                })
        };
        let relevance = Relevance::of(report);
        for finding in warnings.clone().filter(|finding| !is_repetition(finding)) {
            let is_relevant = relevance.bears_on_result(finding);
            match self.groups.iter_mut().find(|group| group.includes(finding)) {
                Some(group) => {
                    group.add(self.runs, variant, &finding.message);
                    group.is_relevant |= is_relevant;
                }
                None => self.groups.push(Group {
                    first: finding.clone(),
                    messages: vec![finding.message.clone()],
                    variants: vec![variant.to_owned()],
                    runs: 1,
                    last_run: self.runs,
                    is_relevant,
                }),
            }
        }
    }

    /// The findings that bear on the result of no run have the subject [`DETAIL`].
    pub fn into_findings(self) -> Vec<Finding> {
        let groups = self.groups.iter();
        groups
            .map(|group| Finding {
                subject: (!group.is_relevant).then(|| DETAIL.to_owned()),
                ..group.to_finding(self.runs)
            })
            .collect()
    }
}

impl Group {
    /// The errors of a run become warnings, because a table or a comparison has a result of its own.
    fn to_finding(&self, all_runs: usize) -> Finding {
        let variants = match abbreviate_list(self.variants.clone()).as_str() {
            names if names.is_empty() || self.runs == all_runs => String::new(),
            names => format!(" ({names})"),
        };
        let (runs, total) = (self.runs, kperf_text::count(all_runs, "run"));
        let message = figure_ranges::merge(&self.messages)
            .unwrap_or_else(|| format!("for example, {}", self.first.message));
        Finding::warning(
            &self.first.code,
            format!("in {runs} of {total}{variants}: {message}"),
        )
    }

    fn includes(&self, finding: &Finding) -> bool {
        // The figures in a warning about the input are locations and settings, not measurements.
        if finding.code == code::INPUT_WARNING {
            return *finding == self.first;
        }
        // One code may cover several subjects, such as two components.
        finding.code == self.first.code && words(&finding.message).eq(words(&self.first.message))
    }

    fn add(&mut self, run: usize, variant: &str, message: &str) {
        self.messages.push(message.to_owned());
        self.runs += usize::from(self.last_run != run);
        self.last_run = run;
        if self.variants.iter().all(|known| known != variant) {
            self.variants.push(variant.to_owned());
        }
    }
}

/// Omits figures and the word after each, which is usually a unit or a counted noun.
fn words(message: &str) -> impl Iterator<Item = &str> {
    let has_digit = |word: &str| word.contains(|c: char| c.is_ascii_digit());
    let previous_words = std::iter::once("").chain(message.split(' '));
    let pairs = previous_words.zip(message.split(' '));
    pairs.filter_map(move |(previous, word)| {
        (!has_digit(previous) && !has_digit(word)).then_some(word)
    })
}
