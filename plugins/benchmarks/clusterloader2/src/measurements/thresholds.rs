//! Thresholds on latency percentiles.

use kperf_formats::go_duration;
use kperf_sdk::Failure;
use kperf_text::Amount;
use workload::{finding_subjects, planned_objects};

use super::pod_startup::transition_latencies::Latencies;
use crate::{execute::Execution, names::code, test_config::decode::Fields};

/// Thresholds as written in the test config, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Thresholds {
    /// Threshold for percentiles that have no specific threshold.
    pub default_ns: Option<u64>,
    pub perc50_ns: Option<u64>,
    pub perc90_ns: Option<u64>,
    pub perc99_ns: Option<u64>,
}

/// Thresholds with all defaults applied, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedThresholds {
    pub perc50_ns: u64,
    pub perc90_ns: u64,
    pub perc99_ns: u64,
}

impl Thresholds {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Ok(Self {
            default_ns: fields.duration_ns("threshold")?,
            perc50_ns: fields.duration_ns("perc50Threshold")?,
            perc90_ns: fields.duration_ns("perc90Threshold")?,
            perc99_ns: fields.duration_ns("perc99Threshold")?,
        })
    }

    pub fn uses_fallback(&self) -> bool {
        self.default_ns.is_none()
            && [self.perc50_ns, self.perc90_ns, self.perc99_ns].contains(&None)
    }

    /// Applies `fallback_ns` to every percentile for which the test config sets no threshold.
    pub fn resolve(&self, fallback_ns: u64) -> ResolvedThresholds {
        let default_ns = self.default_ns.unwrap_or(fallback_ns);
        ResolvedThresholds {
            perc50_ns: self.perc50_ns.unwrap_or(default_ns),
            perc90_ns: self.perc90_ns.unwrap_or(default_ns),
            perc99_ns: self.perc99_ns.unwrap_or(default_ns),
        }
    }
}

impl ResolvedThresholds {
    pub(super) fn by_percentile(&self) -> [(usize, u64); 3] {
        [
            (50, self.perc50_ns),
            (90, self.perc90_ns),
            (99, self.perc99_ns),
        ]
    }

    /// How long an object in progress is awaited before it counts as slow.
    pub(super) fn wait_ns(&self) -> u64 {
        let limits_ns = self.by_percentile().map(|(_, ns)| ns);
        limits_ns
            .into_iter()
            .fold(0, u64::max)
            .min(planned_objects::MAX_WAIT_NS)
    }

    /// Reports the result of each percentile threshold. `subset` names a subset of the objects, whose thresholds are
    /// listed only if they have not passed.
    pub(super) fn evaluate(
        &self,
        latencies: &Latencies,
        subset: &str,
        execution: &mut Execution<'_>,
    ) {
        execution.has_threshold_results = true;
        for (percent, threshold_ns) in self.by_percentile() {
            let subject = format!("{} ({subset}p{percent})", execution.location);
            let Some(message) = violation(latencies, percent, threshold_ns) else {
                if subset.is_empty() && latencies.sorted.len() + latencies.missing > 0 {
                    let threshold = go_duration::format(threshold_ns);
                    let message = format!("{subject}: within the threshold of {threshold}");
                    finding_subjects::report_passed_threshold(&subject, &message);
                }
                continue;
            };
            let bounded = latencies.sorted.len() + latencies.missing_upper_bounds_ns.len();
            // Objects without an upper bound count as the slowest.
            let rank = ((latencies.sorted.len() + latencies.missing) * percent).div_ceil(100);
            let latency_ns = (rank <= bounded).then(|| latencies.percentile_ns(percent));
            let message = format!("{subject}: {message}");
            // An upper bound above the threshold does not show that an object was slow.
            if latency_ns.is_some_and(|ns| ns <= threshold_ns) {
                finding_subjects::report_unevaluated_threshold(
                    &subject,
                    &format!("{message}, because {}", finding_subjects::UNTIMED_REASON),
                );
            } else if let Some(message) =
                finding_subjects::confirm_violation(&subject, message, latency_ns, threshold_ns)
            {
                execution
                    .problems
                    .add_with_subject(&subject, code::THRESHOLD_EXCEEDED, message);
            }
        }
    }

    #[cfg(test)]
    pub(super) fn violations(&self, latencies: &Latencies) -> Vec<String> {
        let thresholds = self.by_percentile().into_iter();
        thresholds
            .filter_map(|(percent, ns)| violation(latencies, percent, ns))
            .collect()
    }
}

/// Returns a message if a percentile threshold has failed. If some objects have no measured latency, a threshold passes
/// only if it would pass however long those objects took.
fn violation(latencies: &Latencies, percent: usize, threshold_ns: u64) -> Option<String> {
    let (ns, threshold) = (
        latencies.percentile_ns(percent),
        go_duration::format(threshold_ns),
    );
    let transition = latencies.transition;
    if ns > threshold_ns {
        let ns = Amount::distinct_from(ns as f64 / 1e9, threshold_ns as f64 / 1e9, "seconds");
        return Some(format!(
            "p{percent} of {transition} is {ns}, which exceeds the threshold of {threshold}"
        ));
    }
    let upper_bounds = latencies.missing_upper_bounds_ns.iter();
    let within = latencies
        .sorted
        .partition_point(|(ns, _)| *ns <= threshold_ns)
        + upper_bounds.filter(|ns| **ns <= threshold_ns).count();
    let total = latencies.sorted.len() + latencies.missing;
    (within < (total * percent).div_ceil(100)).then(|| {
                format!(
                    "cannot confirm that p{percent} of {transition} meets the threshold of {threshold}: the latency is unknown \
             for {} of {total} objects",
                    latencies.missing
                )
            })
}
