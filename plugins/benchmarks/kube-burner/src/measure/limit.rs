//! Computes latencies and evaluates thresholds on them.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;

use super::{Followed, machines::Machines};
use crate::file::Threshold;

/// Returns the time that each object took to reach a condition, omitting objects for which it is unknown.
pub(super) fn times_ns(followed: &Followed, condition: &str, machines: &Machines) -> Vec<u64> {
    let (measure, tracker) = (followed.measure, &followed.tracker);
    let milestones = tracker.counts().milestones;
    let at = milestones.iter().position(|one| one.name == condition);
    let mut times = Vec::new();
    followed.for_each(|object, is_old| {
        let time_ns = || {
            let reached = object.stamps.get(at?)?;
            let start = machines.start_of(object, measure.machine_of(object))?;
            took_ns(&start, reached, is_old)
        };
        times.extend(time_ns());
    });
    times
}

/// Returns the time from creation to a condition. If both arrived in the same event, or the object is older than the
/// job, the object's own timestamps are used. kube-burner always uses these timestamps.
pub(super) fn took_ns(created: &Stamp, reached: &Stamp, is_old: bool) -> Option<u64> {
    if !is_old {
        if !created.exact || !reached.exact {
            return None;
        }
        if created.received_ns != reached.received_ns {
            return Some(reached.received_ns.saturating_sub(created.received_ns));
        }
    }
    let is_known = created.api_unix_us > 0 && reached.api_unix_us > 0;
    is_known.then(|| reached.api_unix_us.saturating_sub(created.api_unix_us) * 1_000)
}

/// Computes the statistics of `total` objects, of which only those in `samples_ns` have a known latency.
pub(super) fn latency(times_ns: &[u64], all: u64) -> Latency {
    let mut sorted = times_ns.to_vec();
    sorted.sort_unstable();
    let count = sorted.len();
    // Nearest-rank percentile.
    let at = |percent: usize| {
        let rank = (count * percent).div_ceil(100).max(1);
        sorted.get(rank - 1).copied().unwrap_or(0)
    };
    Latency {
        count: count as u64,
        missing: all.saturating_sub(count as u64),
        min_ns: at(0),
        p50_ns: at(50),
        p90_ns: at(90),
        p95_ns: at(95),
        p99_ns: at(99),
        max_ns: at(100),
        mean_ns: sorted.iter().sum::<u64>() as f64 / count.max(1) as f64,
    }
}

/// Returns a message if the threshold failed. `samples_ns` may include objects that `latency` lacks.
pub(super) fn judge(
    name: &str,
    threshold: &Threshold,
    latency: &Latency,
    times_ns: &[u64],
) -> Option<String> {
    let limit_ns = u64::try_from(threshold.threshold.ns).unwrap_or(0);
    let (value_ns, percent) = match threshold.metric.as_str() {
        "P99" => (latency.p99_ns, 99),
        "P95" => (latency.p95_ns, 95),
        "P50" => (latency.p50_ns, 50),
        "Min" => (latency.min_ns, 0),
        "Max" => (latency.max_ns, 100),
        _ => (latency.mean_ns as u64, 100),
    };
    let (metric, condition) = (&threshold.metric, &threshold.condition_type);
    let limit = go_duration::text(limit_ns);
    // An object without a sample may have had any latency. The threshold passes if enough other objects are within it.
    let within = times_ns.iter().filter(|ns| **ns <= limit_ns).count() as u64;
    let (missing, all) = (latency.missing, latency.count + latency.missing);
    if within >= (all * percent).div_ceil(100).max(1) {
        return None;
    }
    if value_ns > limit_ns {
        let value = go_duration::text(value_ns);
        return Some(format!(
            "{name}: {metric} of {condition} is {value}, above its threshold of {limit}"
        ));
    }
    if all == 0 {
        return Some(format!(
            "{name}: {condition} has no latency samples, so its threshold of {limit} failed"
        ));
    }
    (missing > 0).then(|| {
        format!(
            "{name}: cannot confirm that {metric} of {condition} is within its threshold of {limit}: \
             no latency sample for {missing} of {all} objects"
        )
    })
}

#[cfg(test)]
mod tests;
