//! A search step that creates pods at a fixed rate and checks their startup latency.

use std::cell::Cell;

use causes::{
    MEASURED, Numbers,
    judge::{judge, measures},
};
use kperf_formats::quantity;
use kperf_sdk::benchmark::prelude::*;

use crate::{Config, Step, requests::Backlog};

/// With fewer pods, percentiles are mostly noise.
const LEAST_PODS: f64 = 20.0;
/// The number of pods passed to the host in one call.
const CHUNK: usize = 100;
/// The concurrency limit for creates is this value, or the pods of [`IN_FLIGHT_SECONDS`] if that is more.
const IN_FLIGHT: f64 = 200.0;
const IN_FLIGHT_SECONDS: f64 = 0.5;
/// A step fails if more than this fraction of the pods is created late.
const LATE_SHARE: f64 = 0.05;
/// A step also fails if creating the pods overruns the planned duration by more than this fraction, plus an allowance
/// for the last pod. The allowance is a multiple of the baseline create latency plus a fixed margin.
const LONGER_SHARE: f64 = 0.02;
const LAST_TIMES: f64 = 1.5;
const LAST_SECONDS: f64 = 0.05;
/// Metric expressions for the creates: the median latency, and the mean latencies from the scheduled and the actual
/// send time.
const CREATION: [&str; 3] = ["response p50", "response mean", "service mean"];
/// The fraction of the cluster's free pod capacity that is used, because unschedulable pods would distort the result.
const ROOM_SHARE: f64 = 0.8;
/// The timeout for pods to start, and for deleted pods to disappear.
const LONGEST_WAIT_MS: u64 = 120_000;
/// The default threshold is the Kubernetes SLO for pods without volumes whose images are already on the node.
const LIMITS: [&str; 1] = ["pod_startup p99 < 5s"];

/// Creates pods at the rate of each step.
pub(crate) struct Pods {
    pod: Value,
    namespace: String,
    limits: Vec<String>,
    seconds: f64,
    /// The maximum number of pods per step.
    room: f64,
    /// The lowest median create latency of any step so far.
    creation_seconds: Cell<f64>,
}

impl Pods {
    pub(crate) fn new(context: &RunContext, pod: &Value, config: &Config) -> Result<Self, Failure> {
        let text = |key: &str| pod.get(key).and_then(Value::as_str);
        if text("kind") != Some("Pod") || text("apiVersion") != Some("v1") {
            let message = "must be a Pod manifest, with `apiVersion: v1` and `kind: Pod`";
            return Err(Failure::invalid_config("pod", message));
        }
        Ok(Self {
            pod: pod.clone(),
            namespace: context.name("search"),
            limits: if config.limits.is_empty() {
                LIMITS.map(str::to_owned).to_vec()
            } else {
                config.limits.clone()
            },
            seconds: config.step_seconds as f64,
            room: f64::INFINITY,
            creation_seconds: Cell::new(f64::INFINITY),
        })
    }

    /// Describes the search for a dry run.
    pub(crate) fn plan(&self) -> String {
        format!(
            "creates pods in namespace {} for at least {} s at each rate, until one of these thresholds fails: {}",
            self.namespace,
            self.seconds,
            self.limits.join(", ")
        )
    }

    pub(crate) fn limits(&self) -> &[String] {
        &self.limits
    }

    /// Creates the namespace. Returns the highest rate that the cluster has capacity for, because a shortened step
    /// would not reveal a backlog of pods.
    pub(crate) fn prepare(&mut self) -> Result<f64, Failure> {
        cluster::create_namespace(&self.namespace, &[])?;
        self.room = match room() {
            Ok(room) => room * ROOM_SHARE,
            Err(failure) if matches!(&*failure.code, "denied" | "forbidden" | "too-large") => {
                f64::INFINITY
            }
            Err(failure) => return Err(failure),
        };
        if self.room < LEAST_PODS {
            let message = format!(
                "not enough free pod capacity in the cluster for a search (usable: {:.0}); add nodes",
                self.room
            );
            return Err(Failure::new("no-room", message));
        }
        Ok(self.room / self.seconds)
    }

    /// Returns the duration of a step at `rate`, in seconds.
    pub(crate) fn seconds(&self, rate: f64) -> f64 {
        self.pods(rate) as f64 / rate
    }

    fn pods(&self, rate: f64) -> u64 {
        let pods = (rate * self.seconds).max(LEAST_PODS).min(self.room);
        pods.ceil() as u64
    }

    /// Creates pods at `rate`, evaluates their startup, and deletes them.
    pub(crate) fn step(&self, rate: f64, name: &str) -> Result<Step, Failure> {
        let pods = self.pods(rate);
        let reading = servers::Reading::start();
        let kind = Kind::new("v1", "Pod");
        let scope = Scope::namespace(&self.namespace);
        let tracker = Tracker::start(
            &TrackerOptions::new(name, kind.clone(), scope.clone())
                .milestone(Milestone::new("ready").when(Check::condition("Ready"))),
        )?;
        let created = self.create(rate, name, pods)?;
        let (ready_by_then, seconds) = (ready(&tracker), created.length_ns as f64 / 1e9);
        let has_started = match tracker.wait("ready", created.succeeded, LONGEST_WAIT_MS) {
            Err(failure) if failure.code == "timeout" => false,
            waited => {
                waited?;
                true
            }
        };
        let labels = [Label::from(("part", name))];
        let startup =
            tracker.report_latency("pod_startup", &labels, "sent", "ready", clock::RECEIVED)?;
        let more = [&CREATION[..], &MEASURED].concat();
        let judged = judge(name, &self.limits, &more, &reading)?;
        judged.check(startup.count > 0)?;
        let mut problems = Vec::new();
        if created.failed > 0 {
            let first = created.messages.first().map_or("", String::as_str);
            problems.push(format!(
                "{} of {pods} pods could not be created: {first}",
                created.failed
            ));
        }
        if created.late as f64 > LATE_SHARE * pods as f64 {
            problems.push(format!("{} of {pods} pods were created late", created.late));
        }
        let ([half, since_due, since_sent], numbers) = match judged.numbers.as_slice() {
            [half, due, sent, others @ ..] => ([*half, *due, *sent], others),
            _ => ([None; 3], &[][..]),
        };
        // If creates were late because they waited for earlier creates, the load generator did not cause the lag.
        let lag = since_due.zip(since_sent).filter(|_| created.late == 0);
        let lag = lag.map(|(since_due, since_sent)| since_due - since_sent);
        let usual = self.creation_seconds.get().min(half.unwrap_or(0.0));
        self.creation_seconds.set(usual);
        let planned = pods as f64 / rate * (1.0 + LONGER_SHARE);
        if created.late == 0 && seconds > planned + usual * LAST_TIMES + LAST_SECONDS {
            problems.push(format!(
                "pod creation throughput was only {:.1} pods/s",
                pods as f64 / seconds
            ));
        }
        if !has_started {
            problems.push(format!(
                "{} of {pods} pods did not start within {} s; check that the cluster has capacity for them",
                created.succeeded.saturating_sub(ready(&tracker)),
                LONGEST_WAIT_MS / 1000
            ));
        }
        problems.extend(judged.missed.iter().cloned());
        // Even if pods start in time, the creates may be too slow.
        let is_creation = has_started
            && !problems.is_empty()
            && !judged.missed.iter().any(|one| one.contains("startup"));
        let start_p99 = (!is_creation).then_some(startup.p99_ns as f64 / 1e9);
        let backlog = Backlog {
            unanswered: created.succeeded.saturating_sub(ready_by_then) as f64,
            unsent: 0.0,
            // In a steady state, the pods created within one mean startup latency are still starting. With a steadily
            // growing backlog there would be twice as many.
            usual: 1.5 * startup.mean_ns / 1e9 * rate,
            rate,
            of_seconds: seconds,
        };
        if problems.is_empty() && backlog.piles_up() {
            problems.push(format!(
                "the backlog of starting pods is growing ({:.2} s behind after {seconds:.0} s)",
                backlog.seconds()
            ));
        }
        let measures = if problems.is_empty() {
            Vec::new()
        } else {
            measures(&reading)
        };
        tracker.stop();
        self.delete(&kind, &scope)?;
        Ok(Step {
            is_certain: !has_started,
            missed: problems,
            numbers: Numbers::new(numbers, pods as f64)
                .unread(judged.unread)
                .late(lag)
                .slow(start_p99)
                .named(&measures),
        })
    }

    fn create(&self, rate: f64, name: &str, pods: u64) -> Result<BulkOutcome, Failure> {
        let in_flight = (rate * IN_FLIGHT_SECONDS).max(IN_FLIGHT) as u32;
        let bulk = Bulk::new(&BulkOptions::rate(name, rate).in_flight(in_flight));
        let mut actions = Vec::new();
        for number in 0..pods {
            let mut pod = self.pod.clone();
            pod["metadata"]["name"] = json!(format!("pod-{number}"));
            pod["metadata"]["namespace"] = json!(self.namespace);
            actions.push(Action::of(Operation::create(&pod)));
            if actions.len() == CHUNK || number + 1 == pods {
                bulk.push(&actions)?;
                actions.clear();
            }
        }
        bulk.finish()
    }

    /// Deletes all pods, so that the next step starts with an empty namespace.
    fn delete(&self, kind: &Kind, scope: &Scope) -> Result<(), Failure> {
        let options = TrackerOptions::new("pods that go", kind.clone(), scope.clone())
            .milestone(Milestone::new("seen"));
        let tracker = Tracker::start(&options)?;
        cluster::delete_all(kind, scope)?;
        tracker.wait("present", 0, LONGEST_WAIT_MS)
    }
}

/// Returns the number of additional pods that the cluster's nodes can run.
fn room() -> Result<f64, Failure> {
    let nodes = cluster::list(&Kind::new("v1", "Node"), &Scope::everywhere())?;
    let nodes = nodes.iter().map(|node| serde_json::from_str(node));
    let most: f64 = nodes.map(|node| pods_of(&node.unwrap_or_default())).sum();
    let there = cluster::list(&Kind::new("v1", "Pod"), &Scope::everywhere())?;
    Ok(most - there.len() as f64)
}

/// Returns the number of pods that a node can run, or 0 if it is unschedulable.
fn pods_of(node: &Value) -> f64 {
    let is_closed = node.pointer("/spec/unschedulable") == Some(&Value::Bool(true));
    let most = node.pointer("/status/allocatable/pods");
    let most = most.and_then(quantity::whole).unwrap_or(0);
    if is_closed { 0.0 } else { most as f64 }
}

fn ready(tracker: &Tracker) -> u64 {
    let milestones = tracker.counts().milestones;
    milestones.first().map_or(0, |milestone| milestone.reached)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_is_read_as_kubernetes_writes_it() {
        let node = |pods: &str, is_closed: bool| json!({"spec": {"unschedulable": is_closed}, "status": {"allocatable": {"pods": pods}}});
        assert_eq!(pods_of(&node("110", false)), 110.0);
        assert_eq!(pods_of(&node("1k", false)), 1000.0);
        assert_eq!(pods_of(&node("1k", true)), 0.0);
        assert_eq!(pods_of(&json!({})), 0.0);
    }
}
