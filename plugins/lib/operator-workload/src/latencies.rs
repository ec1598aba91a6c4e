//! Turns the timestamps of a class's objects into its distributions, and passes them to the host while the objects come and go.
//!
//! A distribution has one latency of all objects of a class, such as `create_to_ready`. A milestone is a state that an object
//! passes after its create; the last milestone is `ready`.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::{
    prelude::*,
    tracking::{LatencyRecorder, NamedLatency, ObjectLatency},
};

use crate::{
    class::Class,
    names::metric,
    object::{EventTime, Object, Write},
};

/// Events of different watches that arrive within this time may have happened in either order.
const MAX_WATCH_SKEW_NS: u64 = 250_000_000;

/// Where a latency starts and ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Span {
    /// From a milestone, or else from the create, to a later milestone.
    Milestones { from: Option<usize>, to: usize },
    /// From the update or the delete to its goal.
    Write(Write),
}

impl Span {
    fn write(self) -> Write {
        match self {
            Self::Milestones { .. } => Write::Create,
            Self::Write(write) => write,
        }
    }
}

/// For how long an object has waited for the goal of a write, without reaching it.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub(crate) write: Write,
    pub(crate) age_ns: u64,
}

struct Distribution {
    name: String,
    span: Span,
    recorder: LatencyRecorder,
    /// The samples that the host has yet to receive.
    ended: Vec<ObjectLatency>,
    /// The objects whose sample is outstanding, by ID, with the time at which their write was sent.
    pending: BTreeMap<u64, u64>,
    /// The samples of the objects that have not ended, by ID.
    by_object: BTreeMap<u64, ObjectLatency>,
    has_started: bool,
    /// True once an update or a delete has ended.
    has_samples: bool,
    /// The objects that need no sample, because their TTL has made the delete unnecessary.
    expired: u64,
}

impl Distribution {
    fn record(&mut self, id: u64, latency: ObjectLatency) {
        self.ended.push(latency);
        self.by_object.insert(id, latency);
    }
}

/// The summary of a distribution in the report.
#[derive(Clone, Debug, Default)]
pub struct MeanLatency {
    pub name: String,
    pub class: String,
    pub seconds: f64,
    pub count: u64,
    /// The write that starts the latency, such as `create`.
    pub verb: &'static str,
    pub min_seconds: f64,
    pub median_seconds: f64,
    pub max_seconds: f64,
    /// False for a latency that spans several milestones, such as `create_to_ready` if another milestone precedes `ready`.
    pub is_segment: bool,
}

pub(crate) struct Latencies {
    distributions: Vec<Distribution>,
    /// The number of ready objects that have not reached each milestone.
    pub(crate) skipped: Vec<u64>,
    /// The number of objects that have reached each milestone before `ready` at an unknown time.
    pub(crate) untimed: Vec<u64>,
    /// The number of objects that have reached each milestone before the previous one.
    pub(crate) reversed: Vec<u64>,
    /// For each milestone, how long it may seem to precede the previous one.
    tolerances_ns: Vec<u64>,
    /// The objects that have reached the goal of their create, but whose events may still show further milestones.
    unsettled: BTreeSet<u64>,
}

impl Latencies {
    /// `ready_name` replaces `create_to_ready`. The class has distributions for `writes` only.
    pub(crate) fn start(
        class: &Class,
        labels: &[Label],
        ready_name: &str,
        writes: &[Write],
    ) -> Result<Self, Failure> {
        let mut spans = Vec::new();
        for (to, milestone) in class.milestones.iter().enumerate() {
            if let Some(from) = to.checked_sub(1) {
                let name = format!("{}_to_{}", class.milestones[from].name, milestone.name);
                spans.push((
                    name,
                    Span::Milestones {
                        from: Some(from),
                        to,
                    },
                ));
            }
            let name = match to + 1 == class.milestones.len() {
                true => ready_name.to_owned(),
                false => format!("create_to_{}", milestone.name),
            };
            spans.push((name, Span::Milestones { from: None, to }));
        }
        for (name, write) in [
            (metric::UPDATE_TO_RECONCILED, Write::Update),
            (metric::DELETE_TO_GONE, Write::Delete),
        ] {
            spans.extend(
                writes
                    .contains(&write)
                    .then(|| (name.to_string(), Span::Write(write))),
            );
        }
        let distributions = spans.into_iter().map(|(name, span)| {
            Ok(Distribution {
                recorder: LatencyRecorder::start(&name, labels)?,
                name,
                span,
                ended: Vec::new(),
                pending: BTreeMap::new(),
                by_object: BTreeMap::new(),
                has_started: false,
                has_samples: false,
                expired: 0,
            })
        });
        Ok(Self {
            distributions: distributions.collect::<Result<_, Failure>>()?,
            skipped: vec![0; class.milestones.len()],
            untimed: vec![0; class.milestones.len() - 1],
            reversed: vec![0; class.milestones.len()],
            tolerances_ns: Vec::from_iter(
                (0..class.milestones.len()).map(|to| tolerance_ns(class, to)),
            ),
            unsettled: BTreeSet::new(),
        })
    }

    fn of_write(&mut self, write: Write) -> impl Iterator<Item = &mut Distribution> {
        self.distributions
            .iter_mut()
            .filter(move |distribution| distribution.span.write() == write)
    }

    pub(crate) fn on_sent(&mut self, id: u64, object: &Object) {
        for distribution in self.of_write(object.write()) {
            distribution.has_started = true;
            distribution.pending.insert(id, object.sent_ns);
        }
        if object.write() == Write::Create {
            self.unsettled.insert(id);
        }
    }

    /// Records the latencies between the milestones that the object has reached. With `is_final`, it will reach no others.
    pub(crate) fn on_milestones(&mut self, id: u64, object: &Object, is_final: bool) {
        if !self.unsettled.contains(&id) {
            return;
        }
        let created = EventTime {
            at_ns: object.created_ns,
            is_exact: true,
        };
        let ready = object.milestones.last().copied().flatten();
        for distribution in &mut self.distributions {
            let Span::Milestones { from, to } = distribution.span else {
                continue;
            };
            let start = from.map_or(Some(created), |from| object.milestones[from]);
            let end = object.milestones[to];
            let is_reversed = from.is_some()
                && start.zip(end).is_some_and(|(start, end)| {
                    start.is_exact && end.at_ns + self.tolerances_ns[to] < start.at_ns
                });
            let sample = match (start, end) {
                // The object may leave the later state, and take any time to return to it.
                _ if is_reversed => LatencySample::Untimed(None),
                (Some(start), Some(end)) if start.is_exact => sample(start.at_ns, end),
                (None, _) | (_, None) if !is_final => continue,
                // The object has skipped a milestone, or its start is unknown.
                (_, end) => end.or(ready).map_or(LatencySample::Unfinished, |end| {
                    LatencySample::Untimed(Some(end.at_ns.saturating_sub(created.at_ns)))
                }),
            };
            if distribution.pending.remove(&id).is_some() {
                self.reversed[to] += u64::from(is_reversed);
                distribution.record(
                    id,
                    ObjectLatency {
                        arrival_ns: created.at_ns,
                        sample,
                    },
                );
            }
        }
        if is_final || object.milestones.iter().all(Option::is_some) {
            self.unsettled.remove(&id);
            for (skipped, reached) in self.skipped.iter_mut().zip(&object.milestones) {
                *skipped += u64::from(ready.is_some() && reached.is_none());
            }
            for (untimed, reached) in self.untimed.iter_mut().zip(&object.milestones) {
                *untimed += u64::from(reached.is_some_and(|time| !time.is_exact));
            }
        }
    }

    /// Records the latency of an update or a delete. `end` is `None` if the object did not reach its goal, or never got that far.
    pub(crate) fn on_write_end(
        &mut self,
        id: u64,
        (write, sent_ns): (Write, u64),
        end: Option<EventTime>,
    ) {
        for distribution in self.of_write(write) {
            let was_sent = distribution.pending.remove(&id).is_some();
            distribution.has_samples = true;
            distribution.record(
                id,
                ObjectLatency {
                    arrival_ns: if was_sent { sent_ns } else { 0 },
                    sample: end.map_or(LatencySample::Unfinished, |end| sample(sent_ns, end)),
                },
            );
        }
    }

    /// Returns and forgets the latencies of an object. `wait` is the age of those that start at its write, and have not ended.
    pub(crate) fn take_of_object(&mut self, id: u64, wait: Option<Wait>) -> Vec<NamedLatency> {
        let latencies = self.distributions.iter_mut().filter_map(|distribution| {
            let ObjectLatency { arrival_ns, sample } = match distribution.by_object.remove(&id) {
                Some(latency) => latency,
                None => ObjectLatency {
                    arrival_ns: *distribution.pending.get(&id)?,
                    sample: LatencySample::Unfinished,
                },
            };
            let starts_at_write =
                !matches!(distribution.span, Span::Milestones { from: Some(_), .. });
            let wait =
                wait.filter(|wait| starts_at_write && wait.write == distribution.span.write());
            Some(NamedLatency {
                name: distribution.name.clone(),
                arrival_ns,
                sample: match (sample, wait) {
                    (LatencySample::Unfinished, Some(wait)) => LatencySample::Pending(wait.age_ns),
                    _ => sample,
                },
            })
        });
        latencies.collect()
    }

    pub(crate) fn on_expired(&mut self, id: u64) {
        for distribution in self.of_write(Write::Delete) {
            distribution.pending.remove(&id);
            distribution.expired += 1;
        }
    }

    /// Passes the samples to the host. `planned` returns the final number of objects with a write. Returns true if a threshold has
    /// aborted the step of a search.
    pub(crate) fn flush(
        &mut self,
        objects: &BTreeMap<u64, Object>,
        planned: impl Fn(Write) -> u64,
    ) -> Result<bool, Failure> {
        let (now_ns, mut is_aborted) = (run::now_ns(), false);
        for distribution in &mut self.distributions {
            let pending = distribution.pending.iter().map(|(id, &arrival_ns)| {
                let start_ns = match (distribution.span, objects.get(id)) {
                    // A ready object is not late for a milestone that it has skipped.
                    (Span::Milestones { .. }, Some(object)) if object.write() != Write::Create => {
                        now_ns
                    }
                    (
                        Span::Milestones {
                            from: Some(from), ..
                        },
                        Some(object),
                    ) => object.milestones[from].map_or(now_ns, |start| start.at_ns),
                    _ => arrival_ns,
                };
                ObjectLatency {
                    arrival_ns,
                    sample: LatencySample::Pending(now_ns.saturating_sub(start_ns)),
                }
            });
            let (ended, pending) = (
                std::mem::take(&mut distribution.ended),
                Vec::from_iter(pending),
            );
            match distribution
                .recorder
                .update(&ended, &pending, planned(distribution.span.write()))
            {
                Err(failure) if failure.code == "aborted" => is_aborted = true,
                result => result?,
            }
        }
        Ok(is_aborted)
    }

    /// Adds the distributions to the report. A measurement that was cut short omits those of the writes that it never began.
    /// If all objects have expired, there is no distribution of deletes.
    pub(crate) fn finish(
        self,
        class: &Class,
        is_cut_short: bool,
    ) -> Result<Vec<MeanLatency>, Failure> {
        let mut means = Vec::new();
        for distribution in self.distributions {
            if is_cut_short
                && !distribution.has_started
                && distribution.span.write() != Write::Create
            {
                continue;
            }
            if distribution.expired > 0 && !distribution.has_samples {
                continue;
            }
            let latency = distribution.recorder.finish()?;
            means.extend((latency.count > 0).then(|| MeanLatency {
                name: distribution.name,
                class: class.name.clone(),
                seconds: latency.mean_ns / 1e9,
                count: latency.count,
                verb: distribution.span.write().verb(),
                min_seconds: latency.min_ns as f64 / 1e9,
                median_seconds: latency.p50_ns as f64 / 1e9,
                max_seconds: latency.max_ns as f64 / 1e9,
                is_segment: !matches!(
                    distribution.span,
                    Span::Milestones {
                        from: None,
                        to: 1..
                    }
                ),
            }));
        }
        Ok(means)
    }
}

/// A single watch delivers its events in order.
fn tolerance_ns(class: &Class, to: usize) -> u64 {
    let pair = &class.milestones[to.saturating_sub(1)..=to];
    let tests = pair
        .iter()
        .flat_map(|milestone| milestone.goal.state.tests());
    match BTreeSet::from_iter(tests.map(|test| test.check_id.source)).len() {
        1 => 0,
        _ => MAX_WATCH_SKEW_NS,
    }
}

/// Events of different watches that seem to be in the wrong order are 0 apart.
fn sample(start_ns: u64, end: EventTime) -> LatencySample {
    let latency_ns = end.at_ns.saturating_sub(start_ns);
    match end.is_exact {
        true => LatencySample::Exact(latency_ns),
        false => LatencySample::Untimed(Some(latency_ns)),
    }
}
