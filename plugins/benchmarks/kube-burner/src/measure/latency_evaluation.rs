//! Computes latencies and evaluates thresholds on them.

use kperf_formats::{
    go_duration,
    start_delay::{self, API_RESOLUTION_NS, StartDelay},
};
use kperf_sdk::benchmark::prelude::*;
use kperf_text::Amount;
use workload::receive_time::{latency_ns, receive_times};

use super::{MeasurementTracker, vm_creation::VmCreationTimes};
use crate::config_file::Threshold;

/// The latencies of the objects that have reached a condition. Objects of which nothing is known are omitted.
#[derive(Default)]
pub(super) struct Samples {
    pub(super) values_ns: Vec<u64>,
    /// A value is inexact, because it starts at a watch event or comes from the object's own timestamps.
    pub(super) lower_bounds_ns: Vec<u64>,
    pub(super) upper_bounds_ns: Vec<u64>,
}

impl Samples {
    pub(super) fn exact(values_ns: Vec<u64>) -> Self {
        Self {
            lower_bounds_ns: values_ns.clone(),
            upper_bounds_ns: values_ns.clone(),
            values_ns,
        }
    }

    pub(super) fn start_delay(&self) -> Option<StartDelay> {
        StartDelay::from_bounds(self.values_ns.clone(), self.upper_bounds_ns.clone())
    }

    /// `sent_ns` is the time of the request that created the object or its owner, or 0.
    fn add(&mut self, sent_ns: u64, created: &Stamp, reached: &Stamp, is_preexisting: bool) {
        let Some(value_ns) = elapsed_ns(created, reached, is_preexisting) else {
            return;
        };
        let (mut lower_ns, mut upper_ns) = (value_ns, value_ns);
        if !is_preexisting && is_observed(created, reached) {
            let since_request_ns =
                (sent_ns > 0).then(|| reached.received_ns.saturating_sub(sent_ns));
            upper_ns = start_delay::upper_bound_ns(
                value_ns,
                since_request_ns,
                api_elapsed_ns(created, reached),
            );
        } else if !is_preexisting {
            let observed_ns = reached.received_ns.saturating_sub(created.received_ns);
            lower_ns = value_ns.saturating_sub(API_RESOLUTION_NS).max(observed_ns);
            upper_ns =
                (value_ns + API_RESOLUTION_NS).min(reached.received_ns.saturating_sub(sent_ns));
        }
        self.values_ns.push(value_ns);
        self.lower_bounds_ns.push(lower_ns);
        self.upper_bounds_ns.push(upper_ns);
    }
}

fn is_observed(created: &Stamp, reached: &Stamp) -> bool {
    created.exact && created.received_ns != reached.received_ns
}

/// An object's first event is no exact start for a milestone whose event arrived together with it.
pub(super) fn start_for(object: &Tracked, milestone: usize, mut start: Stamp) -> Stamp {
    let is_own_creation = object
        .stamps
        .first()
        .is_some_and(|created| created.received_ns == start.received_ns);
    if is_own_creation {
        start.exact = latency_ns(&receive_times(object), 0, milestone).is_some();
    }
    start
}

pub(super) fn samples(
    tracked: &MeasurementTracker,
    condition: &str,
    vms: &VmCreationTimes,
) -> Samples {
    let (definition, tracker) = (tracked.definition, &tracked.tracker);
    let milestones = tracker.counts().milestones;
    let index = milestones
        .iter()
        .position(|milestone| milestone.name == condition);
    let mut samples = Samples::default();
    tracked.for_each(|object, is_preexisting| {
        if let Some(index) = index
            && let Some(reached) = object.stamps.get(index)
            && let Some((start, sent_ns)) =
                vms.start_and_request(object, definition.vm_name(object))
        {
            samples.add(
                sent_ns,
                &start_for(object, index, start),
                reached,
                is_preexisting,
            );
        }
    });
    samples
}

/// Returns the time from creation to a condition. If both arrived in the same event, the creation was observed late, or
/// the object is older than the job, the object's own timestamps are used. kube-burner always uses these timestamps.
pub(super) fn elapsed_ns(created: &Stamp, reached: &Stamp, is_preexisting: bool) -> Option<u64> {
    if !is_preexisting {
        if !reached.exact {
            return None;
        }
        if is_observed(created, reached) {
            return Some(reached.received_ns.saturating_sub(created.received_ns));
        }
    }
    api_elapsed_ns(created, reached)
}

fn api_elapsed_ns(created: &Stamp, reached: &Stamp) -> Option<u64> {
    let is_known = created.api_unix_us > 0 && reached.api_unix_us > 0;
    is_known.then(|| reached.api_unix_us.saturating_sub(created.api_unix_us) * 1_000)
}

/// Computes the statistics of `total` objects, of which only those in `samples_ns` have a known latency.
pub(super) fn summarise(samples_ns: &[u64], total: u64) -> Latency {
    let mut sorted = samples_ns.to_vec();
    sorted.sort_unstable();
    let count = sorted.len();
    // Nearest-rank percentile.
    let percentile = |percent: usize| {
        let rank = (count * percent).div_ceil(100).max(1);
        sorted.get(rank - 1).copied().unwrap_or(0)
    };
    Latency {
        count: count as u64,
        missing: total.saturating_sub(count as u64),
        min_ns: percentile(0),
        p50_ns: percentile(50),
        p90_ns: percentile(90),
        p95_ns: percentile(95),
        p99_ns: percentile(99),
        max_ns: percentile(100),
        mean_ns: sorted.iter().sum::<u64>() as f64 / count.max(1) as f64,
    }
}

/// Returns the value of the threshold's metric, and the percentage of the objects that it depends on.
fn statistic(threshold: &Threshold, latency: &Latency) -> (u64, u64) {
    match threshold.metric.as_str() {
        "P99" => (latency.p99_ns, 99),
        "P95" => (latency.p95_ns, 95),
        "P50" => (latency.p50_ns, 50),
        "Min" => (latency.min_ns, 0),
        "Max" => (latency.max_ns, 100),
        _ => (latency.mean_ns as u64, 100),
    }
}

/// Returns a `violation` from [`evaluate`], unless a pause of the host may have caused it.
pub(super) fn confirm(
    subject: &str,
    violation: String,
    threshold: &Threshold,
    latency: &Latency,
    samples_ns: &[u64],
) -> Option<String> {
    let (value_ns, percent) = statistic(threshold, latency);
    let mut sorted = samples_ns.to_vec();
    sorted.sort_unstable();
    // Objects without a sample count as the slowest.
    let rank = ((latency.count + latency.missing) * percent)
        .div_ceil(100)
        .max(1);
    let limit_ns = u64::try_from(threshold.threshold.ns).unwrap_or(0);
    let latency_ns =
        sorted
            .get(rank as usize - 1)
            .map(|ranked_ns| match threshold.metric.as_str() {
                "Avg" if value_ns > limit_ns => value_ns,
                _ => *ranked_ns,
            });
    workload::finding_subjects::confirm_violation(subject, violation, latency_ns, limit_ns)
}

/// Returns a message if the threshold failed. `samples_ns` may include objects that `latency` lacks.
pub(super) fn evaluate(
    name: &str,
    threshold: &Threshold,
    latency: &Latency,
    samples_ns: &[u64],
) -> Option<String> {
    let limit_ns = u64::try_from(threshold.threshold.ns).unwrap_or(0);
    let (value_ns, percent) = statistic(threshold, latency);
    let (metric, condition) = (&threshold.metric, &threshold.condition_type);
    let limit = go_duration::format(limit_ns);
    // An object without a sample may have had any latency. The threshold passes if enough other objects are within it.
    let within = samples_ns.iter().filter(|ns| **ns <= limit_ns).count() as u64;
    let (missing, total) = (latency.missing, latency.count + latency.missing);
    if within >= (total * percent).div_ceil(100).max(1) {
        return None;
    }
    if value_ns > limit_ns {
        let value = Amount::distinct_from(value_ns as f64 / 1e9, limit_ns as f64 / 1e9, "seconds");
        return Some(format!(
            "{name}: {metric} of {condition} is {value}, above its threshold of {limit}"
        ));
    }
    if total == 0 {
        return Some(format!(
            "{name}: {condition} has no latency samples, so its threshold of {limit} failed"
        ));
    }
    (missing > 0).then(|| {
        format!(
            "{name}: cannot confirm that {metric} of {condition} is within its threshold of {limit}: \
             no latency sample for {missing} of {total} objects"
        )
    })
}

#[cfg(test)]
mod tests;
