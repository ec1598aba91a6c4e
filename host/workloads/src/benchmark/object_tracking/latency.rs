//! Computes the latency of tracked objects from a request or a milestone to another milestone.

use std::{collections::BTreeMap, sync::OnceLock, time::Instant};

use kperf_cluster::object_tracking::ObjectRecord;
use kperf_formats::start_delay;
use kperf_runtime::{
    Failure, Label,
    benchmark::{
        BoundedLatency, Creations, LatencySample, LatencySamples, NamedLatency, ObjectResult,
    },
    failure,
};
use parking_lot::Mutex;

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

pub(super) struct TrackedLatencies {
    pub(super) samples: LatencySamples,
    /// One for each sample.
    pub(super) arrivals_ns: Vec<u64>,
    /// The number of objects that predate the measurement, so that no sample was due.
    pub(super) preexisting: u64,
}

/// For how long a plugin has observed and awaited the objects of a tracker.
pub(super) struct TrackingPeriod {
    /// The origin of the timestamps.
    epoch: Instant,
    start_ns: u64,
    end: OnceLock<Instant>,
    /// For each milestone, the number of objects that had been seen when a wait last failed.
    failed_waits: Mutex<BTreeMap<usize, u64>>,
}

impl TrackingPeriod {
    pub(super) fn start(epoch: Instant) -> Self {
        Self {
            epoch,
            start_ns: epoch.elapsed().as_nanos() as u64,
            end: OnceLock::new(),
            failed_waits: Mutex::default(),
        }
    }

    pub(super) fn stop(&self) {
        self.end.get_or_init(Instant::now);
    }

    fn end_ns(&self) -> u64 {
        let end = self.end.get().copied().unwrap_or_else(Instant::now);
        end.duration_since(self.epoch).as_nanos() as u64
    }

    /// True if a wait for the object failed, and the object has not reached that milestone since. `position` is its
    /// position in the tracker.
    fn has_given_up(&self, object: &ObjectRecord, position: u64) -> bool {
        let failed_waits = self.failed_waits.lock();
        failed_waits
            .iter()
            .any(|(milestone, seen)| position < *seen && received_ns(object, *milestone).is_none())
    }
}

impl PluginTracker {
    /// Records that a wait for the objects seen so far has failed.
    pub(super) fn give_up(&self, milestone: &str) {
        if let Ok(milestone) = self.named.milestone_index(milestone) {
            let seen = self.named.tracker.counts().seen;
            self.period.failed_waits.lock().insert(milestone, seen);
        }
    }

    pub(super) fn latency_samples(
        &self,
        from: &str,
        to: &str,
        clock: &str,
    ) -> Result<TrackedLatencies, Failure> {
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
        let (mut objects, mut arrivals_ns, mut preexisting) = (Vec::new(), Vec::new(), 0);
        self.named.for_each(|object| {
            let position = objects.len() as u64 + preexisting;
            match self.sample(object, position, &from, to, clock) {
                Some(sample) => {
                    objects.push(sample);
                    arrivals_ns.push(self.arrival_ns(object));
                }
                None => preexisting += 1,
            }
        });
        let samples = LatencySamples {
            objects,
            uncreated: 0,
            failed: 0,
            creations: Some(Creations {
                plural: self.resource.plural.clone(),
                since_ns: self.period.start_ns,
                is_filtered: self.may_exclude_created_objects(),
            }),
        };
        Ok(TrackedLatencies {
            samples,
            arrivals_ns,
            preexisting,
        })
    }

    /// Returns `None` if the object predates the measurement. `position` is its position in the tracker.
    pub(super) fn object_result(
        &self,
        object: &ObjectRecord,
        position: u64,
        labels: &[Label],
        goal: Option<usize>,
    ) -> Option<ObjectResult> {
        if self.is_preexisting(object, &StartPoint::RequestSent) {
            return None;
        }
        let start_ns = self.arrival_ns(object);
        let from = match self.named.creation_milestone {
            Some(created) if self.creation_timestamps(object).is_none() => {
                StartPoint::Milestone(created)
            }
            _ => StartPoint::RequestSent,
        };
        let milestones = self.named.milestones.iter().enumerate();
        let latencies = milestones.filter_map(|(to, name)| {
            Some(NamedLatency {
                name: format!("start_to_{name}"),
                arrival_ns: start_ns,
                sample: self.sample(object, position, &from, to, Clock::Received)?,
            })
        });
        let outcome = if goal.is_none_or(|goal| received_ns(object, goal).is_some()) {
            "succeeded"
        } else if !object.alive || self.period.has_given_up(object, position) {
            "unfinished"
        } else {
            "pending"
        };
        Some(ObjectResult {
            namespace: object.namespace.to_string(),
            name: object.name.clone(),
            labels: labels.to_vec(),
            start_ns,
            latencies: latencies.collect(),
            outcome: outcome.to_owned(),
        })
    }

    /// An object that a controller creates arrives with its first event.
    fn arrival_ns(&self, object: &ObjectRecord) -> u64 {
        let stamps = object.timestamps.iter().flatten();
        let first_ns = stamps.map(|stamp| stamp.received_ns).min();
        let sent_ns = self
            .creation_timestamps(object)
            .map(|created| created.sent_ns);
        sent_ns.or(first_ns).unwrap_or(0)
    }

    /// A namespace excludes nothing if the run has created its objects nowhere else.
    fn may_exclude_created_objects(&self) -> bool {
        let scope = &self.selection.scope;
        let ledger = self.session.gate().ledger().snapshot();
        let mut namespaces = ledger.entries().map(|entry| entry.namespace);
        let has_selector = !scope.label_selector.is_empty() || !scope.field_selector.is_empty();
        let is_namespaced = !scope.namespace.is_empty();
        has_selector
            || (is_namespaced
                && namespaces
                    .any(|namespace| !namespace.is_empty() && namespace != scope.namespace))
    }

    /// Returns `None` if the object predates the measurement. `position` is its position in the tracker.
    fn sample(
        &self,
        object: &ObjectRecord,
        position: u64,
        from: &StartPoint,
        to: usize,
        clock: Clock,
    ) -> Option<LatencySample> {
        let is_received = clock == Clock::Received;
        let starts_at_first_event = is_received
            && matches!(from, StartPoint::Milestone(from) if Some(*from) == self.named.creation_milestone);
        let has_start = matches!(from, StartPoint::Milestone(_)) || self.has_request(object, from);
        Some(match self.latency_ns(object, from, to, clock) {
            // The object's first event may have been delayed, so the true latency may be higher.
            Some(value_ns) if starts_at_first_event => LatencySample::Bounded(BoundedLatency {
                value_ns,
                lower_ns: value_ns,
                upper_ns: start_delay::upper_bound_ns(
                    value_ns,
                    self.upper_bound_ns(object, to),
                    self.latency_ns(object, from, to, Clock::Api),
                ),
            }),
            Some(value_ns) => LatencySample::Exact(value_ns),
            None if self.is_preexisting(object, from) => return None,
            // The start is unknown, or the object has finished without usable timestamps.
            None if !has_start || received_ns(object, to).is_some() => {
                LatencySample::Untimed(self.upper_bound_ns(object, to).filter(|_| is_received))
            }
            None if self.period.has_given_up(object, position) => LatencySample::Unfinished,
            None => LatencySample::Pending(self.age_ns(object, from)),
        })
    }

    /// Returns the earliest time at which a latency of the object can start: that of the request that created the object
    /// or its owner.
    pub(super) fn requested_ns(&self, object: &ObjectRecord) -> Option<u64> {
        if let Some(created) = self.creation_timestamps(object) {
            return Some(created.sent_ns);
        }
        let stamps = object.timestamps.iter().flatten();
        let first = stamps.min_by_key(|stamp| stamp.received_ns)?;
        let timings = self.session.timings();
        let owner_ns = timings.owner_sent_ns(&object.namespace, &object.name, first.received_ns);
        // An owner that is scaled up may be much older than an object that was not in the initial list.
        let is_new = self.named.creation_milestone.is_some() && !first.initial;
        owner_ns.max(is_new.then_some(self.listed_ns))
    }

    fn upper_bound_ns(&self, object: &ObjectRecord, to: usize) -> Option<u64> {
        let end = object.timestamps.get(to)?.as_ref()?;
        end.received_ns.checked_sub(self.requested_ns(object)?)
    }

    /// Returns for how long an unfinished object is known to have been in progress.
    fn age_ns(&self, object: &ObjectRecord, from: &StartPoint) -> u64 {
        let created = self.creation_timestamps(object);
        let start_ns = match *from {
            StartPoint::RequestSent => created.map(|created| created.sent_ns),
            StartPoint::ResponseReceived => created.map(|created| created.response_ns),
            StartPoint::Milestone(from) => received_ns(object, from),
        };
        // A deleted object was in progress at least until its last milestone.
        let stamps = object.timestamps.iter().flatten();
        let end_ns = match object.alive {
            true => self.period.end_ns(),
            false => stamps.map(|stamp| stamp.received_ns).max().unwrap_or(0),
        };
        start_ns.map_or(0, |start_ns| end_ns.saturating_sub(start_ns))
    }

    fn is_preexisting(&self, object: &ObjectRecord, from: &StartPoint) -> bool {
        let mut stamps = object.timestamps.iter().flatten();
        stamps.any(|stamp| stamp.initial) && !self.has_request(object, from)
    }

    fn has_request(&self, object: &ObjectRecord, from: &StartPoint) -> bool {
        !matches!(from, StartPoint::Milestone(_)) && self.creation_timestamps(object).is_some()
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

fn received_ns(object: &ObjectRecord, milestone: usize) -> Option<u64> {
    Some(object.timestamps.get(milestone)?.as_ref()?.received_ns)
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
