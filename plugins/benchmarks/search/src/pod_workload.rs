//! A search step that creates pods at a fixed rate and checks their startup latency.

use kperf_sdk::benchmark::prelude::*;
use thresholds::{Period, is_on};

use crate::{
    Config, StepResult,
    bottleneck::{Evidence, Symptom, checkpoint},
    creation_rate::{CreationRate, MIN_OBJECTS, ensure_permitted},
    names::metric,
    pod_capacity::free_pod_capacity,
    scale_step::LABEL,
};

/// The concurrency limit for creates is this value, or the pods of [`IN_FLIGHT_SECONDS`] if that is more.
const MIN_IN_FLIGHT_LIMIT: f64 = 200.0;
const IN_FLIGHT_SECONDS: f64 = 0.5;
/// The fraction of the cluster's free pod capacity that is used, because unschedulable pods would distort the result.
const USABLE_CAPACITY_RATIO: f64 = 0.8;
/// The timeout for pods to start, and for deleted pods to disappear.
const WAIT_TIMEOUT_MS: u64 = 120_000;
/// The default threshold is the Kubernetes SLO for pods without volumes whose images are already on the node.
const DEFAULT_THRESHOLDS: [&str; 1] = ["pod_startup p99 < 5s"];

/// Creates pods at the rate of each step.
pub(crate) struct PodWorkload {
    pod: Value,
    /// Prefix of the names of the pods, and value of [`LABEL`].
    name: String,
    namespace: String,
    thresholds: Vec<String>,
    min_step_seconds: f64,
    /// The maximum number of pods per step.
    capacity: f64,
    creation_rate: CreationRate,
}

impl PodWorkload {
    pub(crate) fn new(context: &RunContext, pod: &Value, config: &Config) -> Result<Self, Failure> {
        let text = |key: &str| pod.get(key).and_then(Value::as_str);
        if text("kind") != Some("Pod") || text("apiVersion") != Some("v1") {
            let message = "must be a Pod manifest, with `apiVersion: v1` and `kind: Pod`";
            return Err(Failure::invalid_config("pod", message));
        }
        Ok(Self {
            pod: pod.clone(),
            name: context.name("search"),
            namespace: crate::namespace_for_copies(context),
            thresholds: config.thresholds(DEFAULT_THRESHOLDS),
            min_step_seconds: config.step_seconds as f64,
            capacity: f64::INFINITY,
            creation_rate: CreationRate::new("pod"),
        })
    }

    /// Describes the search for a dry run.
    pub(crate) fn describe_plan(&self) -> String {
        format!(
            "creates pods in namespace {} for at least {} s at each rate, until one of these thresholds fails: {}",
            self.namespace,
            self.min_step_seconds,
            self.thresholds.join(", ")
        )
    }

    pub(crate) fn thresholds(&self) -> &[String] {
        &self.thresholds
    }

    /// Creates the namespace. Returns the highest rate that the cluster has capacity for, because a shortened step
    /// would not reveal a backlog of pods.
    pub(crate) fn prepare(&mut self) -> Result<f64, Failure> {
        cluster::create_namespace(&self.namespace, &[])?;
        self.capacity = match free_pod_capacity(&self.pod) {
            Ok(free_pods) => free_pods * USABLE_CAPACITY_RATIO,
            Err(failure) if matches!(&*failure.code, "denied" | "forbidden" | "too-large") => {
                f64::INFINITY
            }
            Err(failure) => return Err(failure),
        };
        if self.capacity < MIN_OBJECTS {
            let message = format!(
                "not enough free pod capacity in the cluster for a search (usable capacity: {:.0} pods, required: {MIN_OBJECTS:.0}); add nodes",
                self.capacity
            );
            return Err(Failure::new("no-room", message));
        }
        Ok(self.capacity / self.min_step_seconds)
    }

    /// Returns the duration of a step at `rate`, in seconds.
    pub(crate) fn step_seconds(&self, rate: f64) -> f64 {
        self.pod_count(rate) as f64 / rate
    }

    fn pod_count(&self, rate: f64) -> u64 {
        let pods = (rate * self.min_step_seconds)
            .max(MIN_OBJECTS)
            .min(self.capacity);
        pods.ceil() as u64
    }

    /// Creates pods at `rate`, evaluates their startup, and deletes them.
    pub(crate) fn run_step(&self, rate: f64, name: &str) -> Result<StepResult, Failure> {
        let pods = self.pod_count(rate);
        checkpoint()?;
        let period = Period::start(name, &self.thresholds)?;
        let kind = Kind::new("v1", "Pod");
        let scope = Scope::namespace(&self.namespace).labels(format!("{LABEL}={}", self.name));
        let tracker = Tracker::start(
            &TrackerOptions::new(name, kind.clone(), scope.clone())
                .milestone(Milestone::new("ready").when(Check::condition("Ready"))),
        )?;
        tracker.monitor_latency(metric::POD_STARTUP, Some(name), "create", "ready", pods)?;
        let created = self.create(rate, name, pods)?;
        ensure_permitted(&created)?;
        let pending = created.succeeded.saturating_sub(ready_count(&tracker));
        let (has_timed_out, is_aborted) =
            match tracker.wait("ready", created.succeeded, WAIT_TIMEOUT_MS) {
                Err(failure) if failure.code == "timeout" => (true, false),
                Err(failure) if failure.code == "aborted" => (false, true),
                result => {
                    result?;
                    (false, false)
                }
            };
        let labels = [Label::from(("part", name))];
        let startup = tracker.report_latency(
            metric::POD_STARTUP,
            &labels,
            "sent",
            "ready",
            clock::RECEIVED,
        )?;
        period.stop();
        checkpoint()?;
        let evaluation = period.evaluate(&["response p50"])?;
        evaluation.ensure_measured(startup.count > 0 && !is_aborted)?;
        let mut failures = Vec::new();
        if created.failed > 0 {
            let first_error = created.messages.first().map_or("", String::as_str);
            failures.push(format!(
                "{} of {pods} pods could not be created: {first_error}",
                created.failed
            ));
        }
        let median = evaluation.values.first().copied().flatten();
        failures.extend(self.creation_rate.check(&created, rate, median));
        if has_timed_out {
            failures.push(format!(
                "{} of {pods} pods did not start within {} s; check that the cluster has capacity for them",
                created.succeeded.saturating_sub(ready_count(&tracker)),
                WAIT_TIMEOUT_MS / 1000
            ));
        }
        failures.extend(evaluation.failures.iter().cloned());
        // Even if pods start in time, the creates may be too slow.
        let is_create_failure = !has_timed_out
            && !evaluation.is_component_failure()
            && !failures.is_empty()
            && !evaluation
                .failed_thresholds
                .iter()
                .any(|threshold| is_on(threshold, metric::POD_STARTUP.as_str()));
        if failures.is_empty() {
            failures.extend(check_rising_startup(&tracker, rate));
        }
        if failures.is_empty() {
            failures.extend(self.creation_rate.check_backlog(
                &created,
                rate,
                pending,
                startup.mean_ns / 1e9,
            ));
        }
        tracker.stop();
        self.delete(&kind, &scope)?;
        Ok(StepResult {
            is_incomplete: has_timed_out,
            failures,
            inconclusive: evaluation.inconclusive,
            evidence: Evidence {
                part: name.to_owned(),
                symptom: match (is_create_failure, created.failed) {
                    (false, _) => Symptom::Other,
                    (true, 0) => Symptom::SlowRequests,
                    (true, _) => Symptom::FailedRequests,
                },
                mean_time_to_ready: (!has_timed_out && !is_aborted)
                    .then_some(startup.mean_ns / 1e9),
            },
        })
    }

    fn create(&self, rate: f64, name: &str, pods: u64) -> Result<BulkOutcome, Failure> {
        let in_flight = (rate * IN_FLIGHT_SECONDS).max(MIN_IN_FLIGHT_LIMIT) as u32;
        let bulk = Bulk::new(&BulkOptions::rate(name, rate).in_flight(in_flight));
        let creations = (0..pods).map(|index| {
            let mut pod = self.pod.clone();
            pod["metadata"]["name"] = json!(format!("{}-{index}", self.name));
            workload::manifest::add_labels(&mut pod, [(LABEL, self.name.as_str())]);
            pod["metadata"]["namespace"] = json!(self.namespace);
            Ok(Operation::create(&pod))
        });
        workload::bulk_operations::run_all(&bulk, name, pods, creations)
    }

    /// Deletes the step's pods, so that the next step starts without them.
    fn delete(&self, kind: &Kind, scope: &Scope) -> Result<(), Failure> {
        let options = TrackerOptions::new("pods that go", kind.clone(), scope.clone())
            .milestone(Milestone::new("seen"));
        let tracker = Tracker::start(&options)?;
        cluster::delete_all(kind, scope)?;
        tracker.wait("present", 0, WAIT_TIMEOUT_MS)
    }
}

/// Returns a failure if the startup latency rose steadily. A long startup hides such a backlog in the number of pending pods.
fn check_rising_startup(tracker: &Tracker, rate: f64) -> Option<String> {
    let times_ns = tracker
        .all_records()
        .filter_map(|pod| Some((pod.sent_ns, pod.timestamps.first()?.received_ns)));
    let seconds = operator_workload::added_delay_seconds(times_ns.collect(), rate)?;
    Some(format!(
        "the backlog of starting pods is growing ({seconds:.2} s of added delay)"
    ))
}

fn ready_count(tracker: &Tracker) -> u64 {
    let milestones = tracker.counts().milestones;
    milestones.first().map_or(0, |milestone| milestone.reached)
}
