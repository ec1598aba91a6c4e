//! Pod startup latency: the four timestamps of a pod, the latencies between them, and their percentiles.
//!
//! Latencies are computed from tracked pods for each transition, separately for all, stateless and stateful pods.
//! ClusterLoader2 has had two definitions of the timestamps, and their latencies are not comparable:
//!
//! | timestamp | [`Definition::Api2024`] | [`Definition::Watch2026`] |
//! | --- | --- | --- |
//! | create | `metadata.creationTimestamp` of a pod that ran | the pod's first watch event |
//! | schedule | the scheduler's Event: `eventTime`, else `firstTimestamp` | the first event with `spec.nodeName` |
//! | run | latest `startedAt` of its containers | the first event with phase `Running` |
//! | watch | receipt of the first event with phase `Running` | the same as run |
//!
//! The older definition mixes the clocks of the API server, scheduler, kubelet and test host, three of which have a
//! resolution of one second. The newer definition uses only this host's clock, and cannot see what happened before the
//! first watch event. If two timestamps come from events that arrived together, ClusterLoader2 reports a latency of 0.
//! This module treats the latency as unknown, because no pod starts instantly.
//!
//! With `api-2024`, "run" can differ from ClusterLoader2, which reads the container statuses from the pod's first event
//! with phase `Running`. This module does the same only for single-container pods. For other pods it reads the last
//! event before `gather`, so "run" is later if a container has restarted since, or started after the pod became
//! `Running`.

use std::collections::BTreeMap;

use kperf_formats::{report_names::MetricName, rfc3339};
use kperf_sdk::benchmark::{
    prelude::Label,
    run,
    tracking::{LatencySample, ObjectRecord, Timestamp},
};
use kperf_sdk::schemars::{self, JsonSchema};
use kperf_sdk::serde::Deserialize;
use serde_json::Value;
use workload::tracked_objects::stamp;

use crate::names::metric;

/// How the create, schedule, run and watch timestamps are defined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde")]
pub enum Definition {
    /// As in ClusterLoader2 until March 2026: timestamps from the API objects, and the time when the watch event with
    /// phase `Running` was received.
    #[serde(rename = "api-2024")]
    Api2024,
    /// As in ClusterLoader2 since March 2026: only the times when watch events were received.
    #[default]
    #[serde(rename = "watch-2026")]
    Watch2026,
}

impl Definition {
    /// Name in the configuration and the report.
    pub fn name(self) -> &'static str {
        match self {
            Self::Api2024 => "api-2024",
            Self::Watch2026 => "watch-2026",
        }
    }

    /// Returns the label of the definition's distributions, and reports whether their timestamps have whole seconds.
    pub(crate) fn report_label(self) -> Label {
        let label = workload::label("definition", self.name());
        if self == Self::Api2024 {
            run::report_document("whole-seconds", std::slice::from_ref(&label), "");
        }
        label
    }

    pub fn transitions(self) -> impl Iterator<Item = &'static Transition> {
        TRANSITIONS.iter().filter(move |transition| {
            self == Self::Watch2026 || transition.name != metric::CREATE_TO_RUN
        })
    }
}

/// Indices of the tracker's milestones.
pub const CREATE: usize = 0;
pub const SCHEDULE: usize = 1;
pub const RUN: usize = 2;
pub const SUCCEED: usize = 3;

/// Index of the captured `/spec/volumes`.
pub const VOLUMES: usize = 0;
/// Index of the captured `/status/containerStatuses`, for [`Definition::Api2024`] only.
pub const CONTAINER_STATUSES: usize = 1;
/// Index of the captured `ContainersReady` condition, for [`Definition::Watch2026`] only.
pub const CONTAINERS_READY: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartupStage {
    Create,
    /// The pod was assigned to a node.
    Schedule,
    /// The pod's containers are running.
    Run,
    /// A watching client observes that the pod is running.
    Watch,
}

impl StartupStage {
    /// The milestone whose watch event shows the stage.
    fn milestone(self) -> usize {
        match self {
            Self::Create => CREATE,
            Self::Schedule => SCHEDULE,
            Self::Run | Self::Watch => RUN,
        }
    }
}

/// A named latency between two startup stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// ClusterLoader2's name.
    pub name: &'static str,
    from: StartupStage,
    to: StartupStage,
}

const TRANSITIONS: [Transition; 6] = [
    transition(
        metric::CREATE_TO_SCHEDULE,
        StartupStage::Create,
        StartupStage::Schedule,
    ),
    transition(
        metric::SCHEDULE_TO_RUN,
        StartupStage::Schedule,
        StartupStage::Run,
    ),
    transition(metric::RUN_TO_WATCH, StartupStage::Run, StartupStage::Watch),
    transition(
        metric::SCHEDULE_TO_WATCH,
        StartupStage::Schedule,
        StartupStage::Watch,
    ),
    transition(
        metric::POD_STARTUP,
        StartupStage::Create,
        StartupStage::Watch,
    ),
    transition(
        metric::CREATE_TO_RUN,
        StartupStage::Create,
        StartupStage::Run,
    ),
];

const fn transition(
    name: &MetricName<'static>,
    from: StartupStage,
    to: StartupStage,
) -> Transition {
    let name = name.as_str();
    Transition { name, from, to }
}

/// The timestamps of one pod, in nanoseconds since the Unix epoch, or its watch events.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PodTimestamps {
    create: Option<i64>,
    schedule: Option<i64>,
    run: Option<i64>,
    watch: Option<i64>,
    /// The events of the milestones up to [`RUN`], if the definition uses only receive times.
    events: Option<[Timestamp; 3]>,
    /// Upper bound on the startup latency, for pods whose start was not observed.
    startup_upper_bound_ns: Option<u64>,
}

impl PodTimestamps {
    fn get(&self, stage: StartupStage) -> Option<i64> {
        match stage {
            StartupStage::Create => self.create,
            StartupStage::Schedule => self.schedule,
            StartupStage::Run => self.run,
            StartupStage::Watch => self.watch,
        }
    }

    /// Duration of a transition; 0 if negative, as in ClusterLoader2. `None` if it is unknown.
    fn latency_ns(&self, transition: &Transition) -> Option<u64> {
        if let Some(events) = &self.events {
            return match (transition.from.milestone(), transition.to.milestone()) {
                (RUN, RUN) => events[RUN].exact.then_some(0),
                (from, to) => events.get(to)?.elapsed_since(events.get(from)?),
            };
        }
        let (from, to) = (self.get(transition.from)?, self.get(transition.to)?);
        Some(u64::try_from(to.saturating_sub(from)).unwrap_or(0))
    }
}

/// Scheduling timestamps from the scheduler's Events, by pod namespace and name, in Unix microseconds.
pub type ScheduleTimes = BTreeMap<(String, String), i64>;

/// Extracts the timestamps of a tracked pod according to a definition.
#[derive(Clone, Copy, Debug)]
pub struct TimestampExtractor<'a> {
    pub definition: Definition,
    /// Times from the scheduler's Events; not used by [`Definition::Watch2026`].
    pub scheduled_at: &'a ScheduleTimes,
    /// The start of the run in Unix microseconds. Receive times are relative to it.
    pub start_unix_us: u64,
}

impl TimestampExtractor<'_> {
    pub fn extract(&self, pod: &ObjectRecord) -> PodTimestamps {
        let received = |milestone: usize| {
            let stamp = pod.timestamps.get(milestone)?;
            // After a watch interruption, an event's receive time does not show when the change happened.
            (stamp.is_reached() && stamp.exact).then_some(stamp.received_ns as i64)
        };
        match self.definition {
            Definition::Watch2026 => {
                let since_creation_ns =
                    |milestone| stamp(pod, milestone).elapsed_since(&stamp(pod, CREATE));
                let lacks_only_start = received(RUN).is_some() && since_creation_ns(RUN).is_none();
                let ready_bound_ns = lacks_only_start
                    .then(|| startup_upper_bound_ns(pod))
                    .flatten();
                PodTimestamps {
                    events: pod.timestamps.first_chunk().copied(),
                    // A pod must have started before it succeeded.
                    startup_upper_bound_ns: ready_bound_ns.or_else(|| since_creation_ns(SUCCEED)),
                    ..PodTimestamps::default()
                }
            }
            Definition::Api2024 => {
                let start_ns = (self.start_unix_us as i64).saturating_mul(1_000);
                let unix_ns = |received_ns: i64| start_ns + received_ns;
                let Some(running) = received(RUN) else {
                    // As in ClusterLoader2, a pod that was never observed running has no creation timestamp.
                    let succeeded = received(SUCCEED)
                        .map(unix_ns)
                        .zip(api_timestamp_ns(pod, CREATE));
                    return PodTimestamps {
                        startup_upper_bound_ns: succeeded
                            .and_then(|(end, start)| u64::try_from(end - start).ok()),
                        ..PodTimestamps::default()
                    };
                };
                let key = (pod.namespace.clone(), pod.name.clone());
                PodTimestamps {
                    create: api_timestamp_ns(pod, CREATE),
                    schedule: self.scheduled_at.get(&key).map(|time_us| time_us * 1_000),
                    run: started_at_ns(pod),
                    watch: Some(unix_ns(running)),
                    ..PodTimestamps::default()
                }
            }
        }
    }
}

/// True if the pod was in its tracker's initial list, which was complete at `listed_ns`.
pub fn is_preexisting(pod: &ObjectRecord, listed_ns: u64) -> bool {
    let created = pod.timestamps.get(CREATE);
    created.is_some_and(|stamp| !stamp.exact && stamp.received_ns <= listed_ns)
}

/// Returns an upper bound on the startup latency, from the `ContainersReady` condition: once all containers are ready,
/// the last one has started. The bound is valid only if the watch was connected for `Running`; otherwise `Running`
/// may have come any time later.
fn startup_upper_bound_ns(pod: &ObjectRecord) -> Option<u64> {
    const SECOND_NS: u64 = 1_000_000_000;
    let condition: Value = serde_json::from_str(pod.captures.get(CONTAINERS_READY)?).ok()?;
    if condition.get("status")? != "True" {
        return None;
    }
    let ready_us = parse_unix_us(condition.get("lastTransitionTime")?.as_str()?)?;
    let elapsed_ns = ready_us.saturating_mul(1_000) - api_timestamp_ns(pod, CREATE)?;
    // A negative duration indicates clock skew, so there is no bound.
    Some(u64::try_from(elapsed_ns).ok()? + SECOND_NS)
}

fn api_timestamp_ns(pod: &ObjectRecord, milestone: usize) -> Option<i64> {
    let time_us = pod.timestamps.get(milestone)?.api_unix_us;
    (time_us > 0).then(|| (time_us as i64).saturating_mul(1_000))
}

/// Returns when the last container of a pod started. The timestamp comes from the first `Running` event for a single
/// container, and from the latest event for multiple containers.
fn started_at_ns(pod: &ObjectRecord) -> Option<i64> {
    let statuses: Vec<Value> = pod
        .captures
        .get(CONTAINER_STATUSES)
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default();
    if statuses.len() <= 1
        && let Some(time_ns) = api_timestamp_ns(pod, RUN)
    {
        return Some(time_ns);
    }
    statuses
        .iter()
        .filter_map(|status| parse_unix_us(status.pointer("/state/running/startedAt")?.as_str()?))
        .max()
        .map(|time_us| time_us.saturating_mul(1_000))
}

/// Parses an RFC 3339 timestamp into Unix microseconds.
pub fn parse_unix_us(text: &str) -> Option<i64> {
    i64::try_from(rfc3339::parse_unix_ns(text)? / 1_000).ok()
}

/// True if no volume of the pod outlives it. `volumes` is JSON, or empty if there are none.
pub fn is_stateless(volumes: &str) -> bool {
    let volumes: Vec<Value> = serde_json::from_str(volumes).unwrap_or_default();
    let ephemeral_sources = [
        "emptyDir",
        "downwardAPI",
        "configMap",
        "secret",
        "projected",
    ];
    volumes.iter().all(|volume| {
        ephemeral_sources
            .iter()
            .any(|kind| volume.get(kind).is_some_and(|source| !source.is_null()))
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodSet {
    All,
    /// Pods without volumes that outlive them.
    Stateless,
    Stateful,
}

impl PodSet {
    /// The sets that ClusterLoader2 reports.
    pub const VARIANTS: [Self; 3] = [Self::All, Self::Stateless, Self::Stateful];

    /// ClusterLoader2's prefix for the measurement's name; empty for all pods.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::All => "",
            Self::Stateless => "Stateless",
            Self::Stateful => "Stateful",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Latencies {
    /// ClusterLoader2's name.
    pub transition: &'static str,
    /// Latencies in nanoseconds, ascending, each with the index of its pod in [`PodStartups::pods`].
    pub sorted: Vec<(u64, usize)>,
    /// The reason for each pod of the set that has no latency.
    pub missing: Vec<LatencySample>,
}

impl Latencies {
    pub fn samples(&self) -> impl Iterator<Item = LatencySample> {
        let measured = self.sorted.iter().map(|(ns, _)| LatencySample::Exact(*ns));
        measured.chain(self.missing.iter().copied())
    }

    pub fn count_untimed(&self) -> usize {
        let missing = self.missing.iter();
        missing
            .filter(|sample| matches!(sample, LatencySample::Untimed(_)))
            .count()
    }

    /// Returns a latency that no object without a sample has exceeded, if each of them has an upper bound.
    pub fn untimed_upper_bound_ns(&self) -> Option<u64> {
        let bounds = self.missing.iter().map(|sample| match sample {
            LatencySample::Untimed(bound_ns) => *bound_ns,
            _ => None,
        });
        bounds.collect::<Option<Vec<u64>>>()?.into_iter().max()
    }

    /// Returns the nearest-rank percentile, as in ClusterLoader2: the element at `ceil(n·percent/100) - 1`, or 0 if
    /// there are no latencies.
    pub fn percentile_ns(&self, percent: usize) -> u64 {
        let rank = (self.sorted.len() * percent).div_ceil(100);
        self.sorted
            .get(rank.saturating_sub(1))
            .map_or(0, |(ns, _)| *ns)
    }

    /// Returns the `count` highest latencies, in ascending order.
    pub fn slowest(&self, count: usize) -> &[(u64, usize)] {
        let from = self.sorted.len().saturating_sub(count);
        self.sorted.get(from..).unwrap_or_default()
    }
}

/// A pod count for the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodCount {
    pub name: &'static str,
    /// The transition for which the pods have no measured latency.
    pub transition: Option<&'static str>,
    pub pods: usize,
}

/// The startup timestamps of all pods.
#[derive(Clone, Debug, Default)]
pub struct PodStartups {
    /// `namespace/name`.
    pub pods: Vec<String>,
    timestamps: Vec<PodTimestamps>,
    arrivals_ns: Vec<u64>,
    stateless: Vec<bool>,
    never_ran: Vec<usize>,
}

impl PodStartups {
    pub fn add(&mut self, pod: &ObjectRecord, extractor: &TimestampExtractor<'_>) {
        let is_reached = |milestone: usize| {
            let stamp = pod.timestamps.get(milestone);
            stamp.is_some_and(Timestamp::is_reached)
        };
        // A pod may succeed so quickly that no event shows it running.
        if !is_reached(RUN) && !is_reached(SUCCEED) {
            self.never_ran.push(self.pods.len());
        }
        self.pods.push(format!("{}/{}", pod.namespace, pod.name));
        self.timestamps.push(extractor.extract(pod));
        self.arrivals_ns.push(pod.arrival_ns());
        let volumes = pod.captures.get(VOLUMES).map_or("", String::as_str);
        self.stateless.push(is_stateless(volumes));
    }

    /// Returns the names of the pods that were never observed running or succeeded.
    pub fn never_ran(&self) -> impl ExactSizeIterator<Item = &str> {
        self.never_ran
            .iter()
            .map(|&index| self.pods.get(index).map_or("", String::as_str))
    }

    /// Returns the counts to report for a set: the total as `pods`, and `pods_without_times` for each transition with
    /// missing latencies.
    pub fn counts(&self, definition: Definition, set: PodSet) -> Vec<PodCount> {
        let total = PodCount {
            name: metric::PODS,
            transition: None,
            pods: self.count(set),
        };
        let missing = definition
            .transitions()
            .map(|transition| PodCount {
                name: metric::PODS_WITHOUT_TIMES,
                transition: Some(transition.name),
                pods: self.latencies(transition, set).missing.len(),
            })
            .filter(|count| count.pods > 0);
        std::iter::once(total).chain(missing).collect()
    }

    pub fn count(&self, set: PodSet) -> usize {
        (0..self.pods.len())
            .filter(|&index| self.is_in_set(index, set))
            .count()
    }

    fn is_in_set(&self, pod: usize, set: PodSet) -> bool {
        let stateless = self.stateless.get(pod).copied().unwrap_or(true);
        match set {
            PodSet::All => true,
            PodSet::Stateless => stateless,
            PodSet::Stateful => !stateless,
        }
    }

    /// Returns the arrival of each of the [samples](Latencies::samples) of a set.
    pub fn arrivals_ns(&self, latencies: &Latencies, set: PodSet) -> Vec<u64> {
        let measured = Vec::from_iter(latencies.sorted.iter().map(|(_, index)| *index));
        let is_measured = std::collections::BTreeSet::from_iter(measured.iter().copied());
        let missing = (0..self.pods.len())
            .filter(|index| self.is_in_set(*index, set) && !is_measured.contains(index));
        measured
            .iter()
            .copied()
            .chain(missing)
            .map(|index| self.arrivals_ns[index])
            .collect()
    }

    /// Latencies of one transition for the pods of a set.
    pub fn latencies(&self, transition: &Transition, set: PodSet) -> Latencies {
        let mut sorted = Vec::with_capacity(self.pods.len());
        let mut missing = Vec::new();
        for (index, timestamps) in self.timestamps.iter().enumerate() {
            if !self.is_in_set(index, set) {
                continue;
            }
            match timestamps.latency_ns(transition) {
                Some(ns) => sorted.push((ns, index)),
                None if self.never_ran.binary_search(&index).is_ok() => {
                    missing.push(LatencySample::Unfinished)
                }
                None => missing.push(LatencySample::Untimed(timestamps.startup_upper_bound_ns)),
            }
        }
        sorted.sort_unstable();
        Latencies {
            transition: transition.name,
            sorted,
            missing,
        }
    }
}

#[cfg(test)]
mod tests;
