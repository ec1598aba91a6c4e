//! Carries over the results of individual runs that cannot be derived from the merged metrics.

use kperf_report::{Outcome, Report};

use super::texts::Names;
use crate::answer::{Circumstances, without_success};

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    unreachable: Option<Runs>,
    incomplete: Option<Runs>,
    unsuccessful: Option<Runs>,
    is_left_behind: bool,
}

/// The runs with one outcome.
#[derive(Debug)]
struct Runs {
    names: Names,
    /// The message of the first run.
    message: String,
}

impl Outcomes {
    /// Failed and interrupted runs, thresholds and the results of benchmarks need no entry here: the merged report has them.
    /// Reports of the first release have no result, and their runs exited with 0 even without a successful request.
    pub(super) fn add(&mut self, runner: &str, report: &Report) {
        let is = |outcome: Outcome| report.answer.outcome() == Some(outcome);
        self.is_left_behind |= is(Outcome::Leftovers);
        // If a run is inconclusive only because of a threshold, the threshold is evaluated again on the merged metrics.
        let is_unsuccessful = || {
            without_success(report).is_some()
                || report.thresholds.iter().all(|threshold| threshold.passed)
        };
        let runs = if is(Outcome::Unreachable) {
            &mut self.unreachable
        } else if is(Outcome::Incomplete) {
            &mut self.incomplete
        } else if is(Outcome::Inconclusive) && is_unsuccessful() {
            &mut self.unsuccessful
        } else {
            return;
        };
        let runs = runs.get_or_insert_with(|| Runs {
            names: Names::default(),
            message: report.answer.message.clone(),
        });
        runs.names.add(runner);
    }

    pub(super) fn finish(self) -> Circumstances {
        let describe = |runs: Runs| format!("{}: {}", runs.names, runs.message);
        Circumstances {
            unreachable: self.unreachable.map(describe),
            missing: self.incomplete.map(describe),
            unsuccessful: self.unsuccessful.map(describe),
            is_left_behind: self.is_left_behind,
            is_sum: true,
        }
    }
}
