//! Computes the latencies of objects from their creation to a condition.

use kperf_formats::start_delay::{self, API_RESOLUTION_NS};
use kperf_sdk::benchmark::{prelude::*, tracking::BoundedLatency};

use super::{MeasurementTracker, vm_creation::VmCreationTimes};

/// Returns the arrivals and the samples of the objects that have reached a condition.
pub(super) fn finished(
    tracked: &MeasurementTracker,
    condition: &str,
    vms: &VmCreationTimes,
) -> Vec<(u64, LatencySample)> {
    let index = tracked.milestone_index(condition);
    let mut samples = Vec::new();
    tracked.for_each(|object, is_preexisting| {
        if let Some(reached) = index.and_then(|index| object.timestamps.get(index))
            && reached.is_reached()
            && let Some((start, sent_ns)) =
                vms.start_and_request(object, tracked.definition.vm_name(object))
        {
            samples.push((
                object.arrival_ns(),
                sample(sent_ns, &start, reached, is_preexisting),
            ));
        }
    });
    samples
}

/// Returns a latency with its lower and upper bound. A latency is inexact, because it starts at a watch event or comes
/// from the object's own timestamps.
///
/// `sent_ns` is the time of the request that created the object or its owner, or 0 if that time is unknown.
fn sample(
    sent_ns: u64,
    created: &Timestamp,
    reached: &Timestamp,
    is_preexisting: bool,
) -> LatencySample {
    let since_request_ns = reached.received_ns.saturating_sub(sent_ns);
    let known_since_request_ns = (sent_ns > 0).then_some(since_request_ns);
    let Some(value_ns) = elapsed_ns(created, reached, is_preexisting) else {
        return LatencySample::Untimed(known_since_request_ns);
    };
    let (lower_ns, upper_ns) = if is_preexisting {
        (value_ns, value_ns)
    } else if reached.elapsed_since(created).is_some() {
        // The value is the time between two watch events. The object was created before the first event arrived.
        let api_ns = api_elapsed_ns(created, reached);
        (
            value_ns,
            start_delay::upper_bound_ns(value_ns, known_since_request_ns, api_ns),
        )
    } else {
        // The value comes from the object's own timestamps, so it may be off by their resolution in either direction.
        let observed_ns = reached.received_ns.saturating_sub(created.received_ns);
        let lower_ns = value_ns.saturating_sub(API_RESOLUTION_NS).max(observed_ns);
        let upper_ns = (value_ns + API_RESOLUTION_NS).min(since_request_ns);
        (lower_ns, upper_ns.max(lower_ns))
    };
    LatencySample::Bounded(BoundedLatency {
        value_ns,
        lower_ns,
        upper_ns,
    })
}

/// Returns the time from creation to a condition. If both arrived together, the creation was observed late, or the object
/// is older than the job, the object's own timestamps are used. kube-burner always uses these timestamps.
pub(super) fn elapsed_ns(
    created: &Timestamp,
    reached: &Timestamp,
    is_preexisting: bool,
) -> Option<u64> {
    match (is_preexisting, reached.exact) {
        (true, _) => api_elapsed_ns(created, reached),
        (false, true) => reached
            .elapsed_since(created)
            .or(api_elapsed_ns(created, reached)),
        (false, false) => None,
    }
}

fn api_elapsed_ns(created: &Timestamp, reached: &Timestamp) -> Option<u64> {
    let is_known = created.api_unix_us > 0 && reached.api_unix_us > 0;
    is_known.then(|| reached.api_unix_us.saturating_sub(created.api_unix_us) * 1_000)
}

#[cfg(test)]
mod tests;
