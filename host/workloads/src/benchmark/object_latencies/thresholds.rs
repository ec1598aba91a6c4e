//! Evaluates a benchmark's own latency thresholds on the samples of its objects.
//!
//! The statistic of the objects' lower bounds and that of their upper bounds enclose the true value. Unlike a report's
//! histogram, the samples give exact nearest-rank percentiles, as the files of other tools require.

use std::time::{Duration, UNIX_EPOCH};

use kperf_formats::go_duration;
use kperf_report::Severity;
use kperf_results::{
    estimate::{Decision, Estimate, GeneratorEffect, Uncertainty},
    names::code,
};
use kperf_runtime::benchmark::{LatencyThreshold, Statistic, ThresholdResult, ThresholdStatus};
use kperf_text::Amount;
use run_result::rates::measured;

use super::ObjectLatencies;
use crate::benchmark::{plugin_thresholds::MAX_THRESHOLDS, result_recorder::Recorder};

/// Finite latencies in ascending order, and the number of objects that are slower than any limit.
struct Ranking {
    sorted_ns: Vec<u64>,
    sum_ns: f64,
    slow: u64,
}

impl Ranking {
    fn new(mut latencies_ns: Vec<u64>, slow: u64) -> Self {
        latencies_ns.sort_unstable();
        Self {
            sum_ns: latencies_ns.iter().map(|ns| *ns as f64).sum(),
            sorted_ns: latencies_ns,
            slow,
        }
    }

    fn count(&self) -> u64 {
        self.slow.saturating_add(self.sorted_ns.len() as u64)
    }

    /// Returns the statistic in nanoseconds, or `None` if there are no objects.
    fn statistic(&self, statistic: Statistic) -> Option<f64> {
        let count = self.count() as f64;
        (count > 0.0).then(|| match statistic {
            Statistic::Mean if self.slow > 0 => f64::INFINITY,
            Statistic::Mean => self.sum_ns / count,
            Statistic::Percentile(percent) => {
                let rank = (count * percent / 100.0).ceil().max(1.0).min(count);
                self.sorted_ns
                    .get(rank as usize - 1)
                    .map_or(f64::INFINITY, |ns| *ns as f64)
            }
        })
    }
}

impl ObjectLatencies {
    pub(in crate::benchmark) fn evaluate(
        &self,
        thresholds: &[LatencyThreshold],
        recorder: &Recorder,
    ) -> Vec<ThresholdResult> {
        let absent = &self.absent;
        let slow = [self.count_incomplete(), absent.uncreated, absent.failed]
            .into_iter()
            .fold(0, u64::saturating_add);
        // An untimed object has the lower bound 0. Without an upper bound, it counts as slow in the upper ranking, as does
        // an object whose creation may have failed.
        let mut lower_ns = self.collect_ns(|latency| latency.lower_ns);
        lower_ns.extend(self.untimed_ns.iter().map(|_| 0));
        let mut upper_ns = self.collect_ns(|latency| latency.upper_ns);
        upper_ns.extend(self.untimed_ns.iter().flatten());
        let unbounded = (lower_ns.len() - upper_ns.len()) as u64 + absent.possibly_failed;
        let values = Ranking::new(self.collect_ns(|latency| latency.value_ns), 0);
        let lower = Ranking::new(lower_ns, slow);
        let upper = Ranking::new(upper_ns, slow.saturating_add(unbounded));
        let results = thresholds.iter().enumerate().map(|(index, threshold)| {
            if let Some(problem) = problem(threshold, index) {
                let message = format!("cannot evaluate {}: {problem}", threshold.name);
                return ThresholdResult {
                    status: ThresholdStatus::Inconclusive,
                    message,
                };
            }
            let [value, lowest, highest] =
                [&values, &lower, &upper].map(|ranking| ranking.statistic(threshold.statistic));
            let estimate = highest.map(|upper| Estimate {
                value: value.unwrap_or(f64::NAN),
                lower: lowest.unwrap_or(0.0),
                upper,
                reasons: Vec::new(),
            });
            self.decide(threshold, estimate, lower.count(), recorder)
        });
        results.collect()
    }

    /// `estimate` is in nanoseconds. `total` is the number of objects.
    fn decide(
        &self,
        threshold: &LatencyThreshold,
        estimate: Option<Estimate>,
        total: u64,
        recorder: &Recorder,
    ) -> ThresholdResult {
        let result = |status, message| ThresholdResult { status, message };
        let (name, limit_ns) = (&threshold.name, threshold.limit_ns as f64);
        let limit = go_duration::format(threshold.limit_ns);
        let Some(estimate) = estimate else {
            let message = format!("{name} has no samples for its threshold of {limit}");
            return result(ThresholdStatus::NoSamples, message);
        };
        let value = Amount::distinct_from(estimate.value / 1e9, limit_ns / 1e9, "seconds");
        match estimate.decide(|ns| ns <= limit_ns) {
            Decision::Pass if estimate.value <= limit_ns => result(
                ThresholdStatus::Passed,
                format!("{name} is {value}, within its threshold of {limit}"),
            ),
            Decision::Pass => result(
                ThresholdStatus::Passed,
                format!("{name} is within its threshold of {limit}"),
            ),
            Decision::Inconclusive => result(
                ThresholdStatus::Inconclusive,
                format!(
                    "cannot confirm that {name} is within its threshold of {limit}: {}",
                    self.describe_bounds()
                ),
            ),
            Decision::Fail => {
                let violation = match estimate.value > limit_ns {
                    true => format!("{name} is {value}, above its threshold of {limit}"),
                    false => format!(
                        "{name} is above its threshold of {limit}, because {}",
                        self.describe_slow_objects(total)
                    ),
                };
                if !report_explaining_pause(recorder, estimate.lower / 1e9, limit_ns / 1e9) {
                    return result(ThresholdStatus::Failed, violation);
                }
                let message =
                    format!("{violation}, but a pause of kperf-host may have caused that");
                result(ThresholdStatus::Inconclusive, message)
            }
        }
    }

    fn describe_slow_objects(&self, total: u64) -> String {
        let causes = [
            (self.count_incomplete(), "did not finish"),
            (
                self.absent.uncreated,
                "were not created by their controllers in time",
            ),
            (self.absent.failed, "do not exist because creations failed"),
        ];
        let (count, cause) = causes.into_iter().max().unwrap_or_default();
        format!("{count} of {total} objects {cause}")
    }

    fn describe_bounds(&self) -> String {
        match self.absent.possibly_failed {
            0 => "some objects were not timed exactly, because their watch events arrived together or late; lower the rate, \
                  use an idle machine, or leave a margin of 2 s to the limit"
                .to_owned(),
            count => format!(
                "{} may be missing because creations failed; fix the errors",
                kperf_text::count(count, "object")
            ),
        }
    }
}

fn problem(threshold: &LatencyThreshold, index: usize) -> Option<String> {
    match threshold.statistic {
        Statistic::Percentile(percent) if !(0.0..=100.0).contains(&percent) => {
            Some(format!("the percentile {percent} is not between 0 and 100"))
        }
        _ => (index >= MAX_THRESHOLDS)
            .then(|| format!("the limit is {MAX_THRESHOLDS} thresholds in one call")),
    }
}

/// Returns true, and warns once, if a pause of this process may have raised a latency above its limit. Both are in seconds.
fn report_explaining_pause(recorder: &Recorder, latency: f64, limit: f64) -> bool {
    let pause = recorder.with_phases(|phases| {
        let phases = measured::phases(phases.iter().map(|phase| &phase.report));
        let bulks = Vec::from_iter(phases.filter(|phase| phase.is_bulk()));
        let start_us = bulks.iter().map(|bulk| bulk.start_unix_us).min();
        let start = UNIX_EPOCH + Duration::from_micros(start_us.unwrap_or(0));
        let pause = recorder.pauses.max_since(start).as_secs_f64();
        GeneratorEffect::pause_explains(pause, &bulks, latency, limit).then_some(pause)
    });
    let Some(seconds) = pause else {
        return false;
    };
    let message = format!(
        "kperf-host was paused or saturated for {} while it timed objects; {}",
        kperf_text::seconds(seconds),
        Uncertainty::SendLag { seconds }.remedy()
    );
    recorder.add_finding_once(
        Severity::Warning,
        code::BENCHMARK_THRESHOLD_INCONCLUSIVE,
        &message,
    );
    true
}

#[cfg(test)]
mod tests;
