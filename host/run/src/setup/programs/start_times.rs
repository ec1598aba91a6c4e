//! Reports how long the started programs took to start and to restart.

use std::time::Duration;

use kperf_report::{Metric, labels};
use kperf_results::{
    lower_bound::{AT_LEAST, BOUND_LABEL},
    names::metric,
};

use crate::{Run, workload::Measured};

/// The time until a state was reached, or until the observation ended without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Elapsed {
    Exact(Duration),
    AtLeast(Duration),
}

impl Run {
    /// Waits for a program that has not come back yet.
    pub(crate) fn add_start_times(&self, measured: &mut Measured) {
        let report = &mut measured.report;
        for program in &self.programs.programs {
            let name = &program.written.name;
            let mut times = vec![(metric::START_TO_DRAINED, program.drained.get().copied())];
            if let Some(restart) = &program.restart {
                if restart.is_in_progress() {
                    self.checkpoint(report, "the restarted program");
                }
                let restarted = restart.finish();
                times.push((metric::RESTART_TO_READY, restarted.ready));
                times.push((metric::RESTART_TO_DRAINED, restarted.drained));
                if program.has_started() && restart.killed().is_none() && report.is_completed() {
                    measured.missing.get_or_insert_with(|| {
                        format!("the run ended before the restart of {name}; lower `restartAt`, or lengthen the run")
                    });
                }
            }
            let times = times.into_iter();
            let metrics =
                times.filter_map(|(metric, elapsed)| Some(to_metric(metric, name, elapsed?)));
            report.metrics.extend(metrics);
        }
    }
}

fn to_metric(name: &str, program: &str, elapsed: Elapsed) -> Metric {
    let (duration, bound) = match elapsed {
        Elapsed::Exact(duration) => (duration, None),
        Elapsed::AtLeast(duration) => (duration, Some((BOUND_LABEL, AT_LEAST))),
    };
    Metric {
        labels: labels([("program", program)].into_iter().chain(bound)),
        ..Metric::new(name, duration.as_secs_f64(), "seconds")
    }
}
