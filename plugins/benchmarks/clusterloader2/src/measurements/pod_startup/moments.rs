//! Pod startup latency: four moments of a pod, the times between them, percentiles, thresholds.
//!
//! Input: what a tracker saw of the pods. Output: times per transition, for all pods, for stateless and for stateful
//! ones. ClusterLoader2 has defined the moments in two ways, and their numbers cannot be compared:
//!
//! | moment | [`Definition::Api2024`] | [`Definition::Watch2026`] |
//! | --- | --- | --- |
//! | create | `metadata.creationTimestamp` of a pod that ran | the first event of the pod |
//! | schedule | the scheduler's Event: `eventTime`, else `firstTimestamp` | the first event with `spec.nodeName` |
//! | run | latest `startedAt` of its containers | the first event with phase `Running` |
//! | watch | receipt of the first event with phase `Running` | the same as run |
//!
//! The older one mixes the clocks of API server, scheduler, kubelet and tester, three of which only have whole seconds;
//! the newer one uses only this host's clock, and does not see what happened before the first event. If two moments
//! were received at once, ClusterLoader2 reports 0. Here the time is unknown, because no pod starts in no time.
//!
//! With `api-2024`, "run" can differ from ClusterLoader2's, which looks at the containers in the pod's first event with
//! phase `Running`. Here this is so only for pods of one container. For pods of several, the containers are those of
//! the latest event before gathering, so that "run" is later when a container was restarted since, or started only
//! after the pod was `Running`.

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::tracking::Tracked;
use kperf_sdk::schemars::{self, JsonSchema};
use kperf_sdk::serde::Deserialize;
use serde_json::Value;

/// How the moments create, schedule, run and watch are defined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde")]
pub enum Definition {
    /// ClusterLoader2 until March 2026: times from the API, and the time when the event with phase `Running` was
    /// received.
    #[serde(rename = "api-2024")]
    Api2024,
    /// ClusterLoader2 since March 2026: only the times when watch events were received.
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

    pub fn transitions(self) -> impl Iterator<Item = &'static Transition> {
        TRANSITIONS
            .iter()
            .filter(move |transition| self == Self::Watch2026 || transition.name != "create_to_run")
    }
}

/// Indices of the tracker's milestones.
pub const CREATE: usize = 0;
pub const SCHEDULE: usize = 1;
pub const RUN: usize = 2;
pub const SUCCEED: usize = 3;

/// Index of a value that the tracker captures: `/spec/volumes`.
pub const VOLUMES: usize = 0;
/// `/status/containerStatuses`, for [`Definition::Api2024`] only.
pub const CONTAINER_STATUSES: usize = 1;
/// The condition `ContainersReady`, for [`Definition::Watch2026`] only.
pub const CONTAINERS_READY: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Create,
    /// The pod was assigned to a node.
    Schedule,
    /// The pod's containers run.
    Run,
    /// A client that watches the pod learns that it runs.
    Watch,
}

/// A pair of moments, and the name of the time between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// ClusterLoader2's name.
    pub name: &'static str,
    from: Moment,
    to: Moment,
}

/// The transition that has limits.
pub const POD_STARTUP: &str = "pod_startup";

const TRANSITIONS: [Transition; 6] = [
    transition("create_to_schedule", Moment::Create, Moment::Schedule),
    transition("schedule_to_run", Moment::Schedule, Moment::Run),
    transition("run_to_watch", Moment::Run, Moment::Watch),
    transition("schedule_to_watch", Moment::Schedule, Moment::Watch),
    transition(POD_STARTUP, Moment::Create, Moment::Watch),
    transition("create_to_run", Moment::Create, Moment::Run),
];

const fn transition(name: &'static str, from: Moment, to: Moment) -> Transition {
    Transition { name, from, to }
}

/// The moments of one pod, in nanoseconds since 1970 or since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moments {
    create: Option<i64>,
    schedule: Option<i64>,
    run: Option<i64>,
    watch: Option<i64>,
    /// True if all moments are times when events were received: if two came at once, the time between them is unknown.
    are_receipts: bool,
    /// Upper bound on the startup time, for pods whose start was not seen.
    startup_at_most_ns: Option<u64>,
}

impl Moments {
    fn of(&self, moment: Moment) -> Option<i64> {
        match moment {
            Moment::Create => self.create,
            Moment::Schedule => self.schedule,
            Moment::Run => self.run,
            Moment::Watch => self.watch,
        }
    }

    /// Duration of a transition; 0 if negative, as in ClusterLoader2. `None` if it is unknown.
    fn latency_ns(&self, transition: &Transition) -> Option<u64> {
        let (from, to) = (self.of(transition.from)?, self.of(transition.to)?);
        // Here `Run` and `Watch` are the same event, and 0 is right.
        let is_one = (transition.from, transition.to) == (Moment::Run, Moment::Watch);
        if self.are_receipts && from == to && !is_one {
            return None;
        }
        Some(u64::try_from(to.saturating_sub(from)).unwrap_or(0))
    }
}

/// When the scheduler says it placed a pod, by namespace and name, in microseconds since 1970.
pub type ScheduledAt = BTreeMap<(String, String), i64>;

/// How to interpret what a tracker saw.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    pub definition: Definition,
    /// Times from the scheduler's Events; not used by [`Definition::Watch2026`].
    pub scheduled_at: &'a ScheduledAt,
    /// When the run started, in microseconds since 1970. The times when events were received count from there.
    pub start_unix_us: u64,
}

impl Reading<'_> {
    pub fn moments(&self, pod: &Tracked) -> Moments {
        let received = |milestone: usize| {
            let stamp = pod.stamps.get(milestone)?;
            // After an interruption of the watch, the time when an event was received does not tell when it happened.
            (stamp.received_ns > 0 && stamp.exact).then_some(stamp.received_ns as i64)
        };
        match self.definition {
            Definition::Watch2026 => Moments {
                create: received(CREATE),
                schedule: received(SCHEDULE),
                run: received(RUN),
                watch: received(RUN),
                are_receipts: true,
                startup_at_most_ns: startup_at_most_ns(pod).or_else(|| {
                    // A pod that succeeded had started before.
                    let took_ns = received(SUCCEED)? - received(CREATE)?;
                    u64::try_from(took_ns).ok().filter(|ns| *ns > 0)
                }),
            },
            Definition::Api2024 => {
                let start_ns = (self.start_unix_us as i64).saturating_mul(1_000);
                let unix_ns = |received_ns: i64| start_ns + received_ns;
                let Some(running) = received(RUN) else {
                    // As in ClusterLoader2, pods that were not seen running have no creation time.
                    let succeeded = received(SUCCEED).map(unix_ns).zip(api_ns(pod, CREATE));
                    return Moments {
                        startup_at_most_ns: succeeded
                            .and_then(|(end, start)| u64::try_from(end - start).ok()),
                        ..Moments::default()
                    };
                };
                let key = (pod.namespace.clone(), pod.name.clone());
                Moments {
                    create: api_ns(pod, CREATE),
                    schedule: self.scheduled_at.get(&key).map(|at_us| at_us * 1_000),
                    run: started_at_ns(pod),
                    watch: Some(unix_ns(running)),
                    ..Moments::default()
                }
            }
        }
    }
}

/// True if the pod was in the list with which its tracker began, which ended at `listed_ns`.
pub fn was_there(pod: &Tracked, listed_ns: u64) -> bool {
    let created = pod.stamps.get(CREATE);
    created.is_some_and(|stamp| !stamp.exact && stamp.received_ns <= listed_ns)
}

/// Known only if creation and `Running` were received at once while the watch was connected: otherwise `Running` may
/// have come any time later. When all containers are ready, the last one has started.
fn startup_at_most_ns(pod: &Tracked) -> Option<u64> {
    const SECOND_NS: u64 = 1_000_000_000;
    let (created, ran) = (pod.stamps.get(CREATE)?, pod.stamps.get(RUN)?);
    let is_at_once = created.exact && ran.exact && created.received_ns == ran.received_ns;
    let condition: Value = serde_json::from_str(pod.captures.get(CONTAINERS_READY)?).ok()?;
    if !is_at_once || condition.get("status")? != "True" {
        return None;
    }
    let ready_us = unix_us(condition.get("lastTransitionTime")?.as_str()?)?;
    let took_ns = ready_us.saturating_mul(1_000) - api_ns(pod, CREATE)?;
    // A negative time means that the clocks disagree, so that there is no bound.
    Some(u64::try_from(took_ns).ok()? + SECOND_NS)
}

fn api_ns(pod: &Tracked, milestone: usize) -> Option<i64> {
    let at_us = pod.stamps.get(milestone)?.api_unix_us;
    (at_us > 0).then(|| (at_us as i64).saturating_mul(1_000))
}

/// When the last container of a pod started. A single container's start is taken from the first `Running` event, those
/// of several from the latest event.
fn started_at_ns(pod: &Tracked) -> Option<i64> {
    let statuses: Vec<Value> = pod
        .captures
        .get(CONTAINER_STATUSES)
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default();
    if statuses.len() <= 1
        && let Some(at_ns) = api_ns(pod, RUN)
    {
        return Some(at_ns);
    }
    statuses
        .iter()
        .filter_map(|status| unix_us(status.pointer("/state/running/startedAt")?.as_str()?))
        .max()
        .map(|at_us| at_us.saturating_mul(1_000))
}

/// RFC 3339 in microseconds since 1970.
pub fn unix_us(text: &str) -> Option<i64> {
    i64::try_from(rfc3339::unix_ns(text)? / 1_000).ok()
}

/// True if no volume of the pod outlives it. `volumes` is JSON, or empty if there are none.
pub fn is_stateless(volumes: &str) -> bool {
    let volumes: Vec<Value> = serde_json::from_str(volumes).unwrap_or_default();
    let passing = [
        "emptyDir",
        "downwardAPI",
        "configMap",
        "secret",
        "projected",
    ];
    volumes.iter().all(|volume| {
        passing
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
    pub const EACH: [Self; 3] = [Self::All, Self::Stateless, Self::Stateful];

    /// ClusterLoader2's prefix for the measurement's name; empty for all pods.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::All => "",
            Self::Stateless => "Stateless",
            Self::Stateful => "Stateful",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Latencies {
    /// ClusterLoader2's name.
    pub transition: &'static str,
    /// Latencies in nanoseconds, ascending, each with the index of its pod in [`Startup::pods`].
    pub sorted: Vec<(u64, usize)>,
    /// Number of pods in the set without a known latency.
    pub missing: usize,
    /// Upper bounds, in nanoseconds, on the startup time of those missing pods that have one.
    pub missing_at_most_ns: Vec<u64>,
}

impl Latencies {
    /// Nearest rank, as ClusterLoader2: the element `ceil(n·percent/100) - 1`; 0 if there is none.
    pub fn percentile_ns(&self, percent: usize) -> u64 {
        let rank = (self.sorted.len() * percent).div_ceil(100);
        self.sorted
            .get(rank.saturating_sub(1))
            .map_or(0, |(ns, _)| *ns)
    }

    /// The longest latencies, ascending.
    pub fn worst(&self, count: usize) -> &[(u64, usize)] {
        let from = self.sorted.len().saturating_sub(count);
        self.sorted.get(from..).unwrap_or_default()
    }
}

/// A number of pods for the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count {
    pub name: &'static str,
    /// The transition for which the pods have no time.
    pub transition: Option<&'static str>,
    pub pods: usize,
}

/// The moments of all pods.
#[derive(Clone, Debug, Default)]
pub struct Startup {
    /// `namespace/name`.
    pub pods: Vec<String>,
    moments: Vec<Moments>,
    stateless: Vec<bool>,
    never_ran: Vec<usize>,
}

impl Startup {
    pub fn add(&mut self, pod: &Tracked, reading: &Reading<'_>) {
        let is_reached = |at: usize| {
            let stamp = pod.stamps.get(at);
            stamp.is_some_and(|stamp| stamp.received_ns > 0)
        };
        // A pod may succeed so soon that no event shows it running.
        if !is_reached(RUN) && !is_reached(SUCCEED) {
            self.never_ran.push(self.pods.len());
        }
        self.pods.push(format!("{}/{}", pod.namespace, pod.name));
        self.moments.push(reading.moments(pod));
        let volumes = pod.captures.get(VOLUMES).map_or("", String::as_str);
        self.stateless.push(is_stateless(volumes));
    }

    /// Names of the pods that no event showed running.
    pub fn never_ran(&self) -> impl ExactSizeIterator<Item = &str> {
        self.never_ran
            .iter()
            .map(|&at| self.pods.get(at).map_or("", String::as_str))
    }

    /// Numbers to report for a set: all pods as `pods`, and the pods without a time for each transition that has such
    /// pods.
    pub fn counts(&self, definition: Definition, set: PodSet) -> Vec<Count> {
        let all = Count {
            name: "pods",
            transition: None,
            pods: self.count(set),
        };
        let lacking = definition.transitions().map(|transition| Count {
            name: "pods_without_times",
            transition: Some(transition.name),
            pods: self.latencies(transition, set).missing,
        });
        let lacking = lacking.filter(|count| count.pods > 0);
        std::iter::once(all).chain(lacking).collect()
    }

    pub fn count(&self, set: PodSet) -> usize {
        (0..self.pods.len())
            .filter(|&at| self.is_in(at, set))
            .count()
    }

    fn is_in(&self, pod: usize, set: PodSet) -> bool {
        let stateless = self.stateless.get(pod).copied().unwrap_or(true);
        match set {
            PodSet::All => true,
            PodSet::Stateless => stateless,
            PodSet::Stateful => !stateless,
        }
    }

    /// Latencies of one transition for the pods of a set.
    pub fn latencies(&self, transition: &Transition, set: PodSet) -> Latencies {
        let mut sorted = Vec::with_capacity(self.pods.len());
        let (mut missing, mut missing_at_most_ns) = (0, Vec::new());
        for (at, moments) in self.moments.iter().enumerate() {
            if !self.is_in(at, set) {
                continue;
            }
            match moments.latency_ns(transition) {
                Some(ns) => sorted.push((ns, at)),
                None => {
                    missing += 1;
                    missing_at_most_ns.extend(moments.startup_at_most_ns);
                }
            }
        }
        sorted.sort_unstable();
        Latencies {
            transition: transition.name,
            sorted,
            missing,
            missing_at_most_ns,
        }
    }
}

#[cfg(test)]
mod tests;
