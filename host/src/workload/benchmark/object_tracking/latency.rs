//! Computes the latency of tracked objects from a request or a milestone to another milestone.

use kperf_cluster::object_tracking::ObjectRecord;
use kperf_runtime::{Failure, failure};

use super::PluginTracker;

enum StartPoint {
    RequestSent,
    ResponseReceived,
    Milestone(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Clock {
    /// When this host received the event.
    Received,
    /// The timestamp in the API object, with a precision of seconds or microseconds.
    Api,
}

#[derive(Default)]
pub(super) struct Latencies {
    pub(super) values_ns: Vec<u64>,
    pub(super) missing: u64,
    /// The objects without a latency that predate the measurement, so that no sample was due.
    pub(super) preexisting: u64,
    /// True if an object is missing because its end was not observed in time, so that it may have been arbitrarily slow.
    pub(super) has_unfinished: bool,
}

impl PluginTracker {
    pub(super) fn latencies(
        &self,
        from: &str,
        to: &str,
        clock: &str,
    ) -> Result<Latencies, Failure> {
        let to = self.named.milestone_index(to)?;
        let from = match from {
            "sent" => StartPoint::RequestSent,
            "answered" => StartPoint::ResponseReceived,
            milestone => StartPoint::Milestone(self.named.milestone_index(milestone)?),
        };
        let invalid = |message: String| Err(failure("invalid", message));
        let clock = match (clock, &from) {
            ("received", _) => Clock::Received,
            ("api", StartPoint::Milestone(_)) => Clock::Api,
            ("api", _) => {
                let message = "clock `api` cannot measure latency from the start points `sent` and `answered`: the API server does not record these timestamps; use clock `received`";
                return invalid(message.to_owned());
            }
            _ => {
                return invalid(format!(
                    "unknown clock `{clock}`; expected `received` or `api`"
                ));
            }
        };
        let mut latencies = Latencies::default();
        self.named
            .for_each(|object| match self.latency_ns(object, &from, to, clock) {
                Some(latency_ns) => latencies.values_ns.push(latency_ns),
                None if self.is_preexisting(object, &from) => latencies.preexisting += 1,
                None => {
                    latencies.missing += 1;
                    latencies.has_unfinished |= self.is_unfinished(object, &from, to, clock);
                }
            });
        Ok(latencies)
    }

    fn is_preexisting(&self, object: &ObjectRecord, from: &StartPoint) -> bool {
        let mut stamps = object.timestamps.iter().flatten();
        stamps.any(|stamp| stamp.initial) && !self.has_request(object, from)
    }

    fn has_request(&self, object: &ObjectRecord, from: &StartPoint) -> bool {
        !matches!(from, StartPoint::Milestone(_)) && self.creation_timestamps(object).is_some()
    }

    fn is_unfinished(
        &self,
        object: &ObjectRecord,
        from: &StartPoint,
        to: usize,
        clock: Clock,
    ) -> bool {
        let has_start = matches!(from, StartPoint::Milestone(_)) || self.has_request(object, from);
        let end = object.timestamps.get(to).and_then(Option::as_ref);
        has_start && end.is_none_or(|end| clock == Clock::Received && !end.is_exact())
    }

    fn latency_ns(
        &self,
        object: &ObjectRecord,
        from: &StartPoint,
        to: usize,
        clock: Clock,
    ) -> Option<u64> {
        let end = time_ns(object, to, clock)?;
        if let StartPoint::Milestone(from) = *from {
            return match clock {
                Clock::Received => object.latency_ns(from, to),
                Clock::Api => Some(end.saturating_sub(time_ns(object, from, clock)?)),
            };
        }
        let created = self.creation_timestamps(object)?;
        // An object may have reached the milestone before the request, for example if an apply finds that it already
        // exists. Such an object has no latency, rather than a latency of 0.
        let since_sent = end.checked_sub(created.sent_ns)?;
        Some(match from {
            // The watch event may arrive before the response to the request.
            StartPoint::ResponseReceived => end.saturating_sub(created.response_ns),
            _ => since_sent,
        })
    }
}

/// Returns the time of a milestone, or `None` if its timestamp is missing or inexact.
fn time_ns(object: &ObjectRecord, milestone: usize, clock: Clock) -> Option<u64> {
    let stamp = object.timestamps.get(milestone)?.as_ref()?;
    if clock == Clock::Received {
        return stamp.is_exact().then_some(stamp.received_ns);
    }
    let micros = u64::try_from(stamp.api_unix_us?).ok()?;
    micros.checked_mul(1000)
}
