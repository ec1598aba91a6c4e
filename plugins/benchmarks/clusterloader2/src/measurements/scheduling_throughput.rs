//! `SchedulingThroughput`: the growth of the number of scheduled pods per second.

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{SEC, Selector};
use crate::summary_files::SchedulingThroughput;
use crate::test_config::decode::Fields;
use crate::{
    execute::{self, Execution, StepError},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub enum Task {
    /// Count the scheduled pods after each `interval_ns`.
    Start {
        selector: Selector,
        interval_ns: u64,
    },
    /// The peak interval must have a throughput of at least `threshold` pods per second.
    Gather { threshold: f64, is_enforced: bool },
}

pub(crate) struct State {
    pods: execute::TrackerSet,
    start_ns: u64,
    interval_ns: u64,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let selector = Selector::read(fields)?;
        // ClusterLoader2 misspells this key.
        let interval_ns = fields.duration_ns("measurmentInterval")?;
        let threshold = fields.non_negative("threshold")?;
        let is_enforced = fields.boolean("enableViolations")?.unwrap_or(true);
        Ok(match action {
            "start" => Some(Self::Start {
                selector,
                interval_ns: interval_ns.unwrap_or(5 * SEC).max(SEC / 10),
            }),
            "gather" => Some(Self::Gather {
                threshold,
                is_enforced,
            }),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::Start {
                selector,
                interval_ns,
            } => {
                let namespaces = &execution.shared.namespaces;
                let options = |scope| {
                    TrackerOptions::new(identifier, Kind::new("v1", "Pod"), scope)
                        .milestone(Milestone::new("schedule").when(Check::exists("/spec/nodeName")))
                        .milestone(
                            Milestone::new("terminating")
                                .when(Check::exists("/metadata/deletionTimestamp")),
                        )
                        .milestone(Milestone::new("deleted").on_deletion())
                };
                execution.state.scheduling_throughput.start(|| {
                    Ok(State {
                        pods: execute::TrackerSet::start(selector, namespaces, options)?,
                        start_ns: run::now_ns(),
                        interval_ns: *interval_ns,
                    })
                })
            }
            Self::Gather {
                threshold,
                is_enforced,
            } => gather(identifier, *threshold, *is_enforced, execution),
        }
    }
}

fn gather(
    identifier: &str,
    threshold: f64,
    is_enforced: bool,
    execution: &mut Execution<'_>,
) -> Result<(), StepError> {
    let state = execution.state.scheduling_throughput.take()?;
    let since_start = |ns: u64| ns.saturating_sub(state.start_ns);
    let (duration_ns, wait_end_ns) = (
        since_start(run::now_ns()),
        since_start(execution.shared.last_wait_end_ns.get()),
    );
    state.pods.catch_up("schedule")?;
    state.pods.stop();
    let mut changes = Vec::new();
    state.pods.for_each(|pod| {
        // The timestamps are in the order scheduled, terminating, deleted. 0 means not reached.
        let mut times = pod.timestamps.iter().map(|stamp| stamp.received_ns);
        let Some(scheduled_ns) = times.next().filter(|ns| *ns > 0) else {
            return;
        };
        changes.push((since_start(scheduled_ns), 1));
        let ended_ns = times.filter(|ns| *ns > 0).min();
        changes.extend(ended_ns.map(|ns| (since_start(ns.max(scheduled_ns)), -1)));
    });
    let rates = interval_rates(&changes, duration_ns, wait_end_ns, state.interval_ns);
    if rates.len() as u64 > duration_ns / state.interval_ns {
        let message = format!(
            "{identifier}: throughput may be understated in the incomplete last interval: a wait for pods ended mid-interval, but the interval is counted in full; \
             ClusterLoader2 waits longer and would have completed the interval"
        );
        findings::info(code::UNFINISHED_INTERVAL, &message);
    }
    let summary = SchedulingThroughput {
        perc50: nearest_rank(&rates, 50),
        perc90: nearest_rank(&rates, 90),
        perc99: nearest_rank(&rates, 99),
        max: nearest_rank(&rates, 100),
    };
    execution.report_document("SchedulingThroughput", &summary);
    for (name, value) in [
        ("perc50", summary.perc50),
        ("perc90", summary.perc90),
        ("perc99", summary.perc99),
        ("max", summary.max),
    ] {
        let labels = [
            label("measurement", identifier),
            label("test", &execution.shared.test.name),
            label("value", name),
        ];
        run::report_metric(
            metric::SCHEDULING_THROUGHPUT,
            value,
            "objects-per-second",
            &labels,
        );
    }
    if threshold > 0.0 && summary.max < threshold {
        let message = format!(
            "peak scheduling throughput is {} pods/s, which is below the threshold of {threshold} pods/s",
            summary.max
        );
        execution.report_violation(code::THRESHOLD_MISSED, message, is_enforced);
    }
    Ok(())
}

/// Returns the throughput per second of each complete interval, in ascending order. `changes` are timestamped changes
/// of the number of scheduled pods. Pods that existed at the start count in the first interval.
///
/// ClusterLoader2's waits last up to 5 s longer than this plugin's, which lets it complete another interval. The
/// incomplete last interval therefore counts if a wait ended in it, at `wait_end_ns`, and pods were added.
fn interval_rates(
    changes: &[(u64, i32)],
    duration_ns: u64,
    wait_end_ns: u64,
    interval_ns: u64,
) -> Vec<f64> {
    let complete_intervals = duration_ns / interval_ns;
    let mut counts = vec![0; complete_intervals as usize + 1];
    for (at_ns, change) in changes {
        if let Some(count) = counts.get_mut((at_ns / interval_ns) as usize) {
            *count += change;
        }
    }
    counts.pop_if(|last| *last <= 0 || wait_end_ns <= complete_intervals * interval_ns);
    let seconds = interval_ns as f64 / 1e9;
    let mut rates: Vec<f64> = counts
        .iter()
        .map(|count| f64::from(*count) / seconds)
        .collect();
    rates.sort_by(f64::total_cmp);
    rates
}

/// Returns the nearest-rank percentile, as in ClusterLoader2, or 0 if there are no values.
fn nearest_rank(sorted: &[f64], percent: usize) -> f64 {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_scheduling_throughput_per_interval() {
        let rates = |changes: &[(u64, i32)], duration, wait_end| {
            let changes: Vec<_> = changes
                .iter()
                .map(|(second, delta)| (second * SEC, *delta))
                .collect();
            interval_rates(&changes, duration * SEC, wait_end * SEC, 5 * SEC)
        };
        let changes = [(0, 5), (6, 20), (8, -20), (11, -5), (16, 10)];
        assert_eq!(rates(&changes, 17, 0), [-1.0, 0.0, 1.0]);
        assert_eq!(rates(&changes, 17, 14), [-1.0, 0.0, 1.0]);
        assert_eq!(rates(&changes, 17, 17), [-1.0, 0.0, 1.0, 2.0]);
        assert!(rates(&[], 4, 3).is_empty());
        assert_eq!(nearest_rank(&[0.2, 0.4, 0.6], 50), 0.4);
        assert_eq!(nearest_rank(&[], 99), 0.0);
    }
}
