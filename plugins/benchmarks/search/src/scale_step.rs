//! A search step that scales the number of nodes, watchers or objects instead of the rate.
//!
//! If the search has a load, each step scales first, and the thresholds apply to the load at that size. Without a load, they
//! apply to the scaling itself.

use std::cell::{Cell, RefCell};

use kperf_sdk::benchmark::prelude::*;
use operator_workload::MeanLatency;
use thresholds::{Period, has_options, is_on, is_on_components, is_on_servers};

use crate::{
    Config,
    bottleneck::{Evidence, Symptom, checkpoint},
    condition_wait::Wait,
    names::metric,
    replicas::ConnectionCheck,
    request_rate_step::{RequestWorkload, max_latency_seconds},
    steps::{NextStep, StepResult, Steps},
    watchers::{MAX_WATCH_SECONDS, start_watches, validate_watcher, watch_failures},
};

/// The concurrency of creates and deletes.
const MAX_IN_FLIGHT: u32 = 100;
/// Label of the search's objects.
pub(crate) const LABEL: &str = "search";
/// Each step times the creation of this many objects. A larger batch at a larger size would measure its own burst.
const TIMED_OBJECTS: usize = 20;
/// A controller may process all untimed objects once before the first of them reaches its condition.
const MIN_STALL_MS: u64 = 15_000;
/// The timeout for objects to reach their condition if no threshold implies one, and for deleted objects to disappear.
const WAIT_TIMEOUT_MS: u64 = 120_000;

/// What to increase instead of the rate.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) enum Grow {
    /// Virtual nodes.
    Nodes {},
    /// Clients that each keep one watch open. The value is the configuration of the `watch` generator.
    Watchers(Value),
    /// Copies of an object.
    Objects {
        /// The manifest of the object. Each copy gets a unique name and the namespace of the search.
        manifest: Value,
        /// The type of the condition that each copy must reach, such as `Ready`.
        condition: Option<String>,
    },
}

/// Scales nodes, watchers or objects to the size of each step, and measures at that size.
pub(crate) struct GrowthWorkload<'c> {
    grow: &'c Grow,
    /// The load whose thresholds must pass at every size.
    load: Option<RequestWorkload>,
    thresholds: &'c [String],
    /// Prefix of the names of the copies, and value of [`LABEL`].
    name: String,
    /// The namespace of the objects. Empty if their kind is cluster-scoped.
    namespace: String,
    min_step_seconds: u64,
    /// The names of the existing objects, oldest first.
    objects: RefCell<Vec<String>>,
    /// The total number of objects created so far.
    created: Cell<u64>,
    /// The existing node pools, oldest first.
    pools: RefCell<Vec<NodePool>>,
}

struct NodePool {
    name: String,
    node_count: u64,
}

impl<'c> GrowthWorkload<'c> {
    pub(crate) fn new(
        context: &RunContext,
        grow: &'c Grow,
        config: &'c Config,
    ) -> Result<Self, Failure> {
        let load = config
            .profile
            .as_ref()
            .map(|profile| RequestWorkload::new(profile, config))
            .transpose()?;
        if load.as_ref().is_some_and(|load| load.profile_rate() <= 0.0) {
            let message =
                "must have a `rate`: a search with `grow` keeps the request rate constant";
            return Err(Failure::invalid_config("profile", message));
        }
        if load.is_none()
            && config
                .limits
                .iter()
                .any(|threshold| has_options(threshold) && !is_on_components(threshold))
        {
            let message = "with `grow`, a window or an abort requires a load; add a load profile, or remove the option";
            return Err(Failure::invalid_config("limits", message));
        }
        Ok(Self {
            grow,
            load,
            thresholds: &config.limits,
            name: context.name("search"),
            namespace: crate::namespace_for_copies(context),
            min_step_seconds: config.step_seconds,
            objects: RefCell::default(),
            created: Cell::new(0),
            pools: RefCell::default(),
        })
    }

    /// Rejects an invalid load before anything is created.
    pub(crate) fn validate(&self) -> Result<(), Failure> {
        let load = self.load.as_ref();
        load.map_or(Ok(()), |load| load.validate(load.profile_rate()))
    }

    /// Returns the plural noun for the growing quantity.
    pub(crate) fn noun(&self) -> &'static str {
        match self.grow {
            Grow::Nodes {} => "nodes",
            Grow::Watchers(_) => "watchers",
            Grow::Objects { .. } => "objects",
        }
    }

    /// Describes the search for a dry run.
    pub(crate) fn describe_plan(&self) -> String {
        let until = match self.thresholds() {
            [] => "new objects cannot be created or do not reach the expected condition".to_owned(),
            thresholds => format!("one of these thresholds fails: {}", thresholds.join(", ")),
        };
        format!("increases the number of {} until {until}", self.noun())
    }

    pub(crate) fn thresholds(&self) -> &[String] {
        self.load
            .as_ref()
            .map_or(self.thresholds, RequestWorkload::thresholds)
    }

    /// Has the host compile the watchers' generator, or creates the namespace for the objects and detects whether their
    /// kind is namespaced.
    pub(crate) fn prepare(&mut self) -> Result<(), Failure> {
        // Without a load or a bulk, nothing would end the set-up of a search for nodes.
        if self.load.is_some() || !matches!(self.grow, Grow::Nodes {}) {
            run::start_setup();
        }
        if let Grow::Watchers(config) = self.grow {
            return validate_watcher(config);
        }
        let Grow::Objects { manifest, .. } = self.grow else {
            return Ok(());
        };
        cluster::create_namespace(&self.namespace, &[])?;
        if !cluster::discover(&kind(manifest))?.namespaced {
            self.namespace.clear();
        }
        Ok(())
    }

    /// Scales to `size`, and evaluates the thresholds at that size.
    fn run_step(&self, size: f64, name: &str) -> Result<StepResult, Failure> {
        let size = size as u64;
        checkpoint()?;
        // A load has its own period, and its thresholds do not apply if it is not sent.
        let thresholds = self.load.as_ref().map_or(self.thresholds, |_| &[]);
        let part = self.create_phase_name(name);
        let period = Period::start(&part, thresholds)?;
        let mut failures = match self.grow {
            Grow::Nodes {} => self.scale_nodes(size)?,
            Grow::Watchers(config) => match &self.load {
                Some(load) => {
                    return run_load_with_watchers(load, config, size, name);
                }
                None => {
                    let seconds = self.min_step_seconds;
                    watch_failures(
                        &start_watches(config, size, seconds, name)?.wait()?,
                        seconds,
                    )
                }
            },
            Grow::Objects {
                manifest,
                condition,
            } => self.scale_objects(manifest, condition.as_deref(), size as usize, name)?,
        };
        if let Some(load) = &self.load
            && failures.is_empty()
        {
            return load.run(NextStep::usual(load.profile_rate()), name);
        }
        period.stop();
        checkpoint()?;
        let evaluation = period.evaluate(&["reached mean"])?;
        evaluation.ensure_measured(failures.is_empty())?;
        let is_incomplete = !failures.is_empty() && !matches!(self.grow, Grow::Watchers(_));
        let mut evidence = Evidence {
            part,
            symptom: Symptom::Other,
            has_inconclusive_thresholds: evaluation.is_inconclusive(),
            object_latencies: Vec::new(),
        };
        if failures.is_empty() {
            let is_on_readiness = |threshold: &String| is_on(threshold, metric::REACHED.as_str());
            if !evaluation.failed_thresholds.iter().any(is_on_readiness)
                && !evaluation.is_component_failure()
            {
                evidence.symptom = Symptom::SlowRequests;
            }
            let mean_seconds = evaluation.values.first().copied().flatten();
            evidence
                .object_latencies
                .extend(mean_seconds.map(|seconds| MeanLatency {
                    name: metric::REACHED.to_string(),
                    class: String::new(),
                    seconds,
                    is_segment: true,
                    ..MeanLatency::default()
                }));
            failures = evaluation.failures;
        }
        Ok(StepResult {
            failures,
            inconclusive: evaluation.inconclusive,
            is_incomplete,
            is_extended: false,
            throughput: None,
            added_seconds: 0.0,
            evidence,
        })
    }

    /// Adds or deletes pools until there are `size` nodes, and waits for new nodes to be ready. Returns the failures.
    fn scale_nodes(&self, size: u64) -> Result<Vec<String>, Failure> {
        let mut pools = self.pools.borrow_mut();
        let count = |pools: &[NodePool]| pools.iter().map(|pool| pool.node_count).sum::<u64>();
        // Without a load, the creation of nodes is the measured work, so a repeated step must add some again.
        let max_retained = if self.load.is_none() {
            size.saturating_sub(1)
        } else {
            size
        };
        while count(&pools) > max_retained
            && let Some(pool) = pools.pop()
        {
            nodes::delete_pool(&pool.name)?;
        }
        let existing = count(&pools);
        if existing == size {
            return Ok(Vec::new());
        }
        let name = format!("search-{existing}-{size}");
        match add_pool(&name, size - existing) {
            Ok(()) => {
                pools.push(NodePool {
                    name,
                    node_count: size - existing,
                });
                Ok(Vec::new())
            }
            Err(failure) if failure.code == "timeout" => {
                nodes::delete_pool(&name)?;
                Ok(vec![format!(
                    "not all nodes became ready: {}. The search has already deleted this nodepool, so no cleanup is needed",
                    failure.message
                )])
            }
            Err(failure) => Err(failure),
        }
    }

    /// Creates or deletes objects until there are `size`, and waits for their condition. Returns the failures.
    fn scale_objects(
        &self,
        manifest: &Value,
        condition: Option<&str>,
        size: usize,
        name: &str,
    ) -> Result<Vec<String>, Failure> {
        let end_ns = run::now_ns() + self.min_step_seconds * 1_000_000_000;
        let kind = kind(manifest);
        let scope = Scope {
            namespace: self.namespace.clone(),
            ..Scope::everywhere().labels(format!("{LABEL}={}", self.name))
        };
        let untimed = size.saturating_sub(TIMED_OBJECTS);
        // Delete enough objects that even a smaller or repeated step has objects to time.
        let existing = self.shrink(untimed, &kind, &scope)?;
        let reached = Milestone::new("reached");
        let reached = match condition {
            Some(condition) => reached.when(Check::condition(condition)),
            None => reached,
        };
        let options = TrackerOptions::new(name, kind.clone(), scope.clone());
        let tracker = Tracker::start(&options.milestone(reached))?;
        // An abort ends only the wait of a monitored tracker.
        tracker.monitor_latency(
            metric::REACHED,
            Some(name),
            "create",
            "reached",
            size as u64,
        )?;
        let wait_ms = self.max_wait_ms();
        let mut failure = None;
        // Create the untimed objects first, and then the timed objects.
        for (count, phase, wait) in [
            (
                untimed,
                format!("growth for {name}"),
                Wait::UntilStalled(wait_ms.max(MIN_STALL_MS)),
            ),
            (size, self.create_phase_name(name), Wait::AtMost(wait_ms)),
        ] {
            if failure.is_none() && self.objects.borrow().len() < count {
                failure = match self.create_objects(manifest, count, &phase)? {
                    None => wait.for_objects(&tracker, count as u64, condition)?,
                    failed => failed,
                };
            }
        }
        if failure.is_none()
            && self.load.is_none()
            && self.thresholds.iter().any(|text| is_scraped(text))
        {
            // A controller may still be working on the new objects, and a kubelet refreshes its values slowly.
            let remaining_ms = end_ns.saturating_sub(run::now_ns()) / 1_000_000;
            // This count is never reached, so the wait is a sleep that an aborting threshold can end.
            let unreachable_count = size as u64 + 1;
            Wait::AtMost(remaining_ms).for_objects(&tracker, unreachable_count, condition)?;
        }
        report_latencies(&tracker, untimed, name);
        tracker.stop();
        if failure.is_some() {
            // A new object that is absent or stuck would fail the next steps too.
            self.shrink(existing, &kind, &scope)?;
        }
        Ok(Vec::from_iter(failure))
    }

    /// Creates objects until there are `count`. Returns a failure if any of them is absent.
    fn create_objects(
        &self,
        manifest: &Value,
        count: usize,
        phase: &str,
    ) -> Result<Option<String>, Failure> {
        let existing = self.objects.borrow().len();
        let names: Vec<String> = (existing..count).map(|_| self.new_name()).collect();
        let create = |object: &String| Operation::create(&self.build_copy(manifest, object));
        let outcome = run_bulk(Bulk::new, phase, &names, create)?;
        let absent = (names.len() as u64).saturating_sub(outcome.succeeded);
        self.objects.borrow_mut().extend(names);
        let first_error = outcome.messages.first().map_or("", String::as_str);
        Ok((absent > 0)
            .then(|| format!("{absent} of the new objects could not be created: {first_error}")))
    }

    /// Returns how long the timed objects have to reach their condition: without a load, twice the time that the thresholds allow.
    fn max_wait_ms(&self) -> u64 {
        let thresholds = self.thresholds.iter();
        let on_condition =
            thresholds.filter(|threshold| is_on(threshold, metric::REACHED.as_str()));
        match max_latency_seconds(&Vec::from_iter(on_condition.cloned())) {
            seconds if seconds > 0.0 && self.load.is_none() => (seconds * 2000.0) as u64,
            _ => WAIT_TIMEOUT_MS,
        }
    }

    /// Returns the name of the phase in which a step creates objects. The thresholds of a load do not apply to that
    /// phase.
    fn create_phase_name(&self, step: &str) -> String {
        match &self.load {
            Some(_) => format!("creations for {step}"),
            None => step.to_owned(),
        }
    }

    /// Deletes the newest objects until at most `max_objects` remain. Returns the number that remain.
    fn shrink(&self, max_objects: usize, kind: &Kind, scope: &Scope) -> Result<usize, Failure> {
        let mut objects = self.objects.borrow_mut();
        let remaining = objects.len().min(max_objects);
        let surplus = objects.split_off(remaining);
        if !surplus.is_empty() {
            let options = TrackerOptions::new("objects that go", kind.clone(), scope.clone());
            let tracker = Tracker::start(&options.milestone(Milestone::new("seen")))?;
            let delete =
                |object: &String| Operation::delete(kind.clone(), &self.namespace, object.as_str());
            let deleted = run_bulk(Bulk::unmeasured, "delete objects", &surplus, delete)?;
            if deleted.errors.iter().any(|error| error.key == "http/403") {
                return Err(Failure::new(
                    "forbidden",
                    deleted.messages.into_iter().next().unwrap_or_default(),
                ));
            }
            tracker.wait("present", remaining as u64, WAIT_TIMEOUT_MS)?;
        }
        Ok(remaining)
    }

    /// Returns an unused name. Names are never reused, because a deleted object may still be terminating.
    fn new_name(&self) -> String {
        self.created.set(self.created.get() + 1);
        format!("{}-{}", self.name, self.created.get())
    }

    /// Builds a copy of the manifest, with a label that selects all copies.
    fn build_copy(&self, manifest: &Value, name: &str) -> Value {
        let mut object = manifest.clone();
        object["metadata"]["name"] = json!(name);
        object["metadata"]["labels"][LABEL] = json!(self.name);
        if !self.namespace.is_empty() {
            object["metadata"]["namespace"] = json!(self.namespace);
        }
        object
    }
}

impl Steps for GrowthWorkload<'_> {
    fn expected_seconds(&self, _step: NextStep) -> f64 {
        let load = self.load.as_ref();
        load.map_or(self.min_step_seconds as f64, |load| {
            load.expected_seconds(NextStep::usual(load.profile_rate()))
        })
    }

    fn run(&self, step: NextStep, name: &str) -> Result<StepResult, Failure> {
        Ok(StepResult {
            // The throughput of the load does not limit a count.
            throughput: None,
            ..self.run_step(step.rate, name)?
        })
    }

    fn short_step_warning(&self, _count: f64) -> Option<String> {
        let load = self.load.as_ref()?;
        load.short_step_warning(load.profile_rate())
    }

    fn connection_check(&self) -> Option<&ConnectionCheck> {
        self.load.as_ref()?.connection_check()
    }
}

/// Runs the load of a step while `size` watchers are open. Failed watches fail the step too.
fn run_load_with_watchers(
    load: &RequestWorkload,
    config: &Value,
    size: u64,
    name: &str,
) -> Result<StepResult, Failure> {
    let phase = start_watches(config, size, MAX_WATCH_SECONDS, &format!("beside {name}"))?;
    let step = load.run(NextStep::usual(load.profile_rate()), name);
    let seconds = load.step_seconds(load.profile_rate());
    let mut watch_errors = watch_failures(&phase.stop()?, seconds);
    let mut step = step?;
    step.failures.append(&mut watch_errors);
    Ok(step)
}

fn is_scraped(threshold: &str) -> bool {
    is_on_components(threshold) || is_on_servers(threshold)
}

/// Reports the latency from the creation of each object to its condition. The first `existing` objects are not timed.
fn report_latencies(tracker: &Tracker, existing: usize, step: &str) {
    tracker.report_results(&[Label::from(("part", step))], "reached");
    let objects = Vec::from_iter(tracker.all_records().skip(existing));
    let arrivals_ns = Vec::from_iter(objects.iter().map(ObjectRecord::arrival_ns));
    let samples = objects
        .iter()
        .map(|object| match object.timestamps.first() {
            Some(reached) if reached.exact && object.sent_ns > 0 => {
                LatencySample::Exact(reached.received_ns.saturating_sub(object.sent_ns))
            }
            Some(reached) if reached.is_reached() => LatencySample::Untimed(None),
            _ => LatencySample::Unfinished,
        });
    tracking::report_latencies_by_arrival(
        metric::REACHED,
        &[Label::from(("part", step))],
        &samples.collect(),
        &arrivals_ns,
    );
}

/// Applies `operation` to each object in one bulk operation.
fn run_bulk(
    new_bulk: fn(&BulkOptions) -> Bulk,
    name: &str,
    objects: &[String],
    operation: impl Fn(&String) -> Operation,
) -> Result<BulkOutcome, Failure> {
    let bulk = new_bulk(&BulkOptions::unpaced(name, MAX_IN_FLIGHT));
    let operations = objects.iter().map(operation).map(Ok);
    workload::bulk_operations::run_all(&bulk, name, objects.len() as u64, operations)
}

fn kind(manifest: &Value) -> Kind {
    let text = |key: &str| manifest.get(key).and_then(Value::as_str).unwrap_or("");
    Kind::new(text("apiVersion"), text("kind"))
}

pub(crate) fn add_pool(name: &str, size: u64) -> Result<(), Failure> {
    nodes::add_pool(&nodes::Pool {
        name: name.to_owned(),
        nodes: u32::try_from(size).unwrap_or(u32::MAX),
        cpu: 32,
        memory_gib: 96,
        max_pods: 110,
        labels: Vec::new(),
    })
}
