//! Carries over the results of individual runs that cannot be derived from the merged metrics.

use kperf_report::{Outcome, Report};

use super::metadata::RunnerNames;
use crate::overall_result::{ConclusionInputs, no_success_outcome, unfinished_workflow};

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    unreachable: Option<Runs>,
    incomplete: Option<Runs>,
    no_success: Option<Runs>,
    has_interrupted_run: bool,
    has_leftovers: bool,
}

/// The runs with one outcome.
#[derive(Debug)]
struct Runs {
    names: RunnerNames,
    /// The message of the first run.
    message: String,
}

impl Outcomes {
    /// Failed runs, thresholds and the results of benchmarks need no entry here: the merged report has them.
    pub(super) fn add(&mut self, runner: &str, report: &Report) {
        // A merge repeats the exit codes of its runs, and no run has exited with a derived result.
        let recorded = report.answer.outcome().filter(|_| !report.answer.derived);
        let has_outcome = |outcome: Outcome| recorded == Some(outcome);
        self.has_leftovers |= has_outcome(Outcome::Leftovers);
        self.has_interrupted_run |= has_outcome(Outcome::Interrupted);
        // If a run is inconclusive only because of a threshold or unfinished iterations, the merged metrics decide.
        let is_unsuccessful = || {
            no_success_outcome(report).is_some()
                || report.thresholds.iter().all(|threshold| threshold.passed)
                    && unfinished_workflow(report).is_none()
        };
        let mut message = report.answer.message.clone();
        let runs = if has_outcome(Outcome::Unreachable) {
            &mut self.unreachable
        } else if has_outcome(Outcome::Incomplete) {
            &mut self.incomplete
        } else if has_outcome(Outcome::Inconclusive) && is_unsuccessful() {
            &mut self.no_success
        } else if has_outcome(Outcome::Failed)
            && let Some((_, reason)) = no_success_outcome(report)
        {
            // The merged metrics may pass the threshold that this run failed.
            message = reason;
            &mut self.no_success
        } else {
            return;
        };
        let runs = runs.get_or_insert_with(|| Runs {
            names: RunnerNames::default(),
            message,
        });
        runs.names.add(runner);
    }

    pub(super) fn finish(self) -> ConclusionInputs {
        let describe = |runs: Runs| format!("{}: {}", runs.names, runs.message);
        ConclusionInputs {
            unreachable: self.unreachable.map(describe),
            missing: self.incomplete.map(describe),
            no_success: self.no_success.map(describe),
            has_interrupted_run: self.has_interrupted_run,
            has_leftovers: self.has_leftovers,
            is_merged: true,
        }
    }
}
