//! Merges the reports of several runners, shards or days.
//!
//! Each file is parsed as a [`Report`], validated, added to an accumulator and dropped. Memory use therefore depends on
//! the size of one report and not on the number of reports, apart from a small summary per runner. Histograms are added
//! bucket by bucket, so the merged report is the same as if a single runner had sent all requests.

mod accumulator;
mod active_periods;
mod consecutive_windows;
mod intervals;
mod latency_breakdown;
mod metadata;
mod metrics;
mod parallel;
mod parse_and_validate;
mod per_run_results;
mod phase;
mod profile_check;
mod raw_samples;
mod runner_summaries;
mod threshold_evaluation;
mod worst_thresholds;

use std::{collections::HashMap, iter::once};

use anyhow::bail;
use kperf_report::{Finding, Report, Threshold};

use self::{accumulator::Accumulator, parse_and_validate::ValidatedReport, profile_check::Profile};
pub use self::{
    parallel::{MergeOutput, merge_all},
    runner_summaries::{DEFAULT_MAX_RUNNERS, GROUP_KEY, RunnerSummary},
    threshold_evaluation::EvaluatedReport,
};
use crate::{names::code, overall_result::ConclusionInputs, threshold::ThresholdSpec};

/// Maximum number of missing runners that are listed by name.
const MAX_LISTED_MISSING: usize = 100;

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Allow reports from different profiles, that is, with different phases, settings or plugins.
    pub mixed: bool,
    /// Keep the raw per-request data. Memory use grows with the number of requests.
    pub raw_data: bool,
    /// ID of the merged run. By default it is derived from the IDs of the input runs.
    pub run_id: Option<String>,
    /// The thresholds that will be passed to [`Merged::evaluate`]. Their windows need the intervals of each run.
    pub thresholds: Vec<ThresholdSpec>,
}

#[derive(Debug)]
pub struct Merged {
    /// The merged report, without evaluated thresholds and per-runner metrics; see [`Merged::evaluate`].
    pub report: Report,
    /// In the order in which the reports were added.
    pub runners: Vec<RunnerSummary>,
    /// The effect of the individual runs' results on the result of the merged report.
    pub conclusion_inputs: ConclusionInputs,
    /// The worst window of any run, for [`Options::thresholds`]. Empty if runs overlap.
    windows: Vec<Threshold>,
    /// True for mixed runs whose thresholds differ, and thus do not apply to each other's requests.
    has_separate_thresholds: bool,
}

/// A report that could not be merged. It has no effect on the merged data.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {error}")]
pub struct RejectedReport {
    /// Name of the file or runner, as given by the caller.
    pub name: String,
    /// The reason, which is printed after the name.
    pub error: anyhow::Error,
}

/// Merges reports one by one. A report is either added completely or not at all.
#[derive(Default)]
pub struct Merger {
    options: Options,
    /// The profile of the first report, which all other reports must match.
    profile: Option<Profile>,
    /// IDs of the merged runs, each with the name of its runner.
    runs: HashMap<String, String>,
    accumulator: Accumulator,
    missing: Vec<Finding>,
    unlisted_missing: u64,
}

impl Merger {
    pub fn new(options: Options) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }

    /// Number of reports that were merged.
    pub fn report_count(&self) -> u64 {
        self.accumulator.runners.len() as u64
    }

    /// Adds a report in the format of the `json` exporter, plain or compressed with gzip. `runner` identifies the
    /// report in messages and in the result.
    ///
    /// # Errors
    ///
    /// Fails if the report is corrupt, has a different version or profile, or was already added. The merged data is
    /// unchanged; call [`Merger::skip`] to continue without the report.
    pub fn add(&mut self, runner: &str, file: &[u8]) -> Result<(), RejectedReport> {
        self.add_parsed(runner, parse_and_validate::parse_report(file))
    }

    fn add_parsed(
        &mut self,
        runner: &str,
        parsed: anyhow::Result<ValidatedReport>,
    ) -> Result<(), RejectedReport> {
        let added = parsed.and_then(|ValidatedReport { report, decoded }| {
            // A run that did not start has only its result.
            let has_profile =
                report.is_completed() || !report.plugins.is_empty() || !report.phases.is_empty();
            if has_profile && !self.options.mixed {
                let new_profile = || Profile::from_report(runner, &report);
                let profile = self.profile.get_or_insert_with(new_profile);
                profile.check_variant(runner, &report)?;
                profile.check(&report)?;
            }
            self.record_run_ids(runner, &report)?;
            self.accumulator
                .add(runner, report, &decoded, &self.options);
            Ok(())
        });
        added.map_err(|error| RejectedReport {
            name: runner.to_owned(),
            error,
        })
    }

    /// Records the ID of a run, and the IDs of the runs that it was merged from. Fails if any of them was already
    /// added.
    fn record_run_ids(&mut self, runner: &str, report: &Report) -> anyhow::Result<()> {
        let merged = runner_summaries::merged_run_ids(report);
        let ids: Vec<&String> = once(&report.run_id).chain(merged).collect();
        if let Some((run, first)) = ids.iter().find_map(|id| self.runs.get_key_value(*id)) {
            bail!("duplicate run `{run}`: it was already merged from {first}");
        }
        let ids = ids.into_iter().cloned();
        self.runs.extend(ids.map(|id| (id, runner.to_owned())));
        Ok(())
    }

    /// Adds a finding that a report was skipped.
    pub fn skip(&mut self, rejected: &RejectedReport) {
        self.add_missing(&rejected.name, &format!("skipped: {}", rejected.error));
    }

    /// Adds a finding that a runner has no report, with the reason.
    pub fn add_missing(&mut self, runner: &str, reason: &str) {
        if self.missing.len() < MAX_LISTED_MISSING {
            self.missing
                .push(missing_finding(format!("{runner}: {reason}")));
        } else {
            self.unlisted_missing += 1;
        }
    }

    /// Returns the merged report; `None` if no report was added.
    pub fn finish(mut self) -> Option<Merged> {
        if self.unlisted_missing > 0 {
            let message = format!(
                "number of additional missing reports, not listed individually: {}",
                self.unlisted_missing
            );
            self.missing.push(missing_finding(message));
        }
        (self.report_count() > 0).then(|| self.accumulator.finish(self.options, self.missing))
    }
}

fn missing_finding(message: String) -> Finding {
    Finding::warning(code::MERGE_ABSENT, message)
}
