//! A search step that scales the number of nodes, watchers or objects instead of the rate.

use std::cell::{Cell, RefCell};

use causes::{
    MEASURED, Numbers, STREAM_WAIT,
    judge::{judge, measures},
};
use kperf_sdk::benchmark::prelude::*;

use crate::{
    Config, Step,
    requests::{Load, longest_seconds},
};

/// The concurrency of creates and deletes.
const IN_FLIGHT: u32 = 100;
/// The number of objects passed to the host in one call.
const CHUNK: usize = 100;
/// Label of the search's objects.
const LABEL: &str = "search";
/// Each step creates at least one in this many of its objects.
const NEW_PART: usize = 10;
/// The timeout for objects to reach their condition if no threshold implies one, and for deleted objects to disappear.
const LONGEST_WAIT_MS: u64 = 120_000;
/// A step fails if more than this fraction of its watches fails.
const FAILED_SHARE: f64 = 0.001;
/// The maximum duration of the watches that run concurrently with a step, in seconds.
const LONGEST_SECONDS: u64 = 600;
const WATCHES_OF_CONNECTION: u64 = 100;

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
pub(crate) struct Sizes<'c> {
    grow: &'c Grow,
    /// The load whose thresholds must pass at every size.
    load: Option<Load>,
    limits: &'c [String],
    /// Name of the search's namespace, and value of [`LABEL`].
    name: String,
    /// The namespace of the objects. Empty if their kind is cluster-scoped.
    namespace: String,
    step_seconds: u64,
    /// The names of the existing objects, oldest first.
    objects: RefCell<Vec<String>>,
    /// The total number of objects created so far.
    created: Cell<u64>,
    /// The existing node pools with their node counts.
    pools: RefCell<Vec<(String, u64)>>,
}

impl<'c> Sizes<'c> {
    pub(crate) fn new(
        context: &RunContext,
        grow: &'c Grow,
        config: &'c Config,
    ) -> Result<Self, Failure> {
        let load = config.profile.as_ref();
        let load = load.map(|profile| Load::new(profile, config)).transpose()?;
        if load.as_ref().is_some_and(|load| load.own_rate() <= 0.0) {
            let message = "must have a `rate`, which stays constant in a search with `grow`";
            return Err(Failure::invalid_config("profile", message));
        }
        Ok(Self {
            grow,
            load,
            limits: &config.limits,
            name: context.name("search"),
            namespace: String::new(),
            step_seconds: config.step_seconds,
            objects: RefCell::default(),
            created: Cell::new(0),
            pools: RefCell::default(),
        })
    }

    /// Rejects an invalid load before anything is created.
    pub(crate) fn validate(&self) -> Result<(), Failure> {
        let load = self.load.as_ref();
        load.map_or(Ok(()), |load| load.validate(load.own_rate()))
    }

    /// Returns the plural noun for the growing quantity.
    pub(crate) fn what(&self) -> &'static str {
        match self.grow {
            Grow::Nodes {} => "nodes",
            Grow::Watchers(_) => "watchers",
            Grow::Objects { .. } => "objects",
        }
    }

    /// Describes the search for a dry run.
    pub(crate) fn plan(&self) -> String {
        let until = match self.limits() {
            [] => "they cannot be created or do not reach their condition".to_owned(),
            limits => format!("one of these thresholds fails: {}", limits.join(", ")),
        };
        format!("increases the number of {} until {until}", self.what())
    }

    pub(crate) fn limits(&self) -> &[String] {
        self.load.as_ref().map_or(self.limits, Load::limits)
    }

    /// Returns how long to measure at each size, in seconds.
    pub(crate) fn seconds(&self) -> u64 {
        let load = self.load.as_ref();
        load.map_or(self.step_seconds, |load| load.seconds(load.own_rate()))
    }

    /// Creates the namespace for the objects, and detects whether their kind is namespaced.
    pub(crate) fn prepare(&mut self) -> Result<(), Failure> {
        let Grow::Objects { manifest, .. } = self.grow else {
            return Ok(());
        };
        cluster::create_namespace(&self.name, &[])?;
        match cluster::list(&kind(manifest), &Scope::namespace(&self.name)) {
            // The kind is cluster-scoped.
            Err(failure) if failure.code == "invalid" => {}
            Err(failure) if !matches!(&*failure.code, "denied" | "forbidden") => {
                return Err(failure);
            }
            _ => self.namespace.clone_from(&self.name),
        }
        Ok(())
    }

    /// Scales to `size`, and evaluates the thresholds at that size.
    pub(crate) fn step(&self, size: f64, name: &str) -> Result<Step, Failure> {
        let size = size as u64;
        let reading = servers::Reading::start();
        let mut missed = match self.grow {
            Grow::Nodes {} => self.nodes(size)?,
            Grow::Watchers(config) => match &self.load {
                Some(load) => {
                    let phase = watch(config, size, LONGEST_SECONDS, &format!("beside {name}"))?;
                    let step = load.step(load.own_rate(), name);
                    let mut too_many = failed(&phase.stop()?, self.seconds());
                    let mut step = step?;
                    step.missed.append(&mut too_many);
                    return Ok(step);
                }
                None => {
                    let seconds = self.seconds();
                    failed(&watch(config, size, seconds, name)?.wait()?, seconds)
                }
            },
            Grow::Objects {
                manifest,
                condition,
            } => self.objects(manifest, condition.as_deref(), size, name)?,
        };
        if let Some(load) = &self.load
            && missed.is_empty()
        {
            return load.step(load.own_rate(), name);
        }
        // The thresholds of a load do not apply if the load was not sent.
        let limits = if self.load.is_some() {
            &[]
        } else {
            self.limits
        };
        let more = [&MEASURED[..], &[STREAM_WAIT]].concat();
        let judged = judge(&self.creations(name), limits, &more, &reading)?;
        judged.check(missed.is_empty())?;
        // If nodes or objects could not be created, an immediate retry would fail too.
        let is_certain = !missed.is_empty() && !matches!(self.grow, Grow::Watchers(_));
        if missed.is_empty() {
            missed = judged.missed;
        }
        let measures = if missed.is_empty() {
            Vec::new()
        } else {
            measures(&reading)
        };
        let numbers = Numbers::new(&judged.numbers, size as f64)
            .stream_wait(judged.numbers.last().copied().flatten());
        Ok(Step {
            missed,
            is_certain,
            numbers: numbers.unread(judged.unread).named(&measures),
        })
    }

    /// Adds or deletes pools until there are `size` nodes, and waits for new nodes to be ready. Returns the failures.
    fn nodes(&self, size: u64) -> Result<Vec<String>, Failure> {
        let mut pools = self.pools.borrow_mut();
        let count = |pools: &[(String, u64)]| pools.iter().map(|(_, nodes)| nodes).sum::<u64>();
        while count(&pools) > size
            && let Some((name, _)) = pools.pop()
        {
            nodes::delete_pool(&name)?;
        }
        let there = count(&pools);
        if there == size {
            return Ok(Vec::new());
        }
        let name = format!("search-{there}-{size}");
        let added = nodes::add_pool(&nodes::Pool {
            name: name.clone(),
            nodes: u32::try_from(size - there).unwrap_or(u32::MAX),
            cpu: 32,
            memory_gib: 96,
            max_pods: 110,
            labels: Vec::new(),
        });
        match added {
            Ok(()) => {
                pools.push((name, size - there));
                Ok(Vec::new())
            }
            Err(failure) if failure.code == "timeout" => {
                nodes::delete_pool(&name)?;
                Ok(vec![format!(
                    "not all nodes became ready: {}",
                    failure.message
                )])
            }
            Err(failure) => Err(failure),
        }
    }

    /// Creates or deletes objects until there are `size`, and waits for their condition. Returns the failures.
    fn objects(
        &self,
        manifest: &Value,
        condition: Option<&str>,
        size: u64,
        name: &str,
    ) -> Result<Vec<String>, Failure> {
        let kind = kind(manifest);
        let scope = Scope {
            namespace: self.namespace.clone(),
            ..Scope::everywhere().labels(format!("{LABEL}={}", self.name))
        };
        // Each step must create some new objects, because only those provide latency samples.
        let size = size as usize;
        let old = self.shrink(size - size.div_ceil(NEW_PART), &kind, &scope)?;
        let reached = Milestone::new("reached");
        let reached = match condition {
            Some(condition) => reached.when(Check::condition(condition)),
            None => reached,
        };
        let options = TrackerOptions::new(name, kind.clone(), scope.clone());
        let tracker = Tracker::start(&options.milestone(reached))?;
        let new: Vec<String> = (old..size).map(|_| self.new_name()).collect();
        let create = |object: &String| Operation::create(&self.object(manifest, object));
        let outcome = change(&self.creations(name), &new, create)?;
        self.objects.borrow_mut().extend(new);
        let mut missed = Vec::new();
        if outcome.failed > 0 {
            let first = outcome.messages.first().map_or("", String::as_str);
            let failed = outcome.failed;
            missed.push(format!(
                "{failed} of the new objects could not be created: {first}"
            ));
        } else {
            let limits = self.limits.iter();
            let limits = limits.filter(|limit| limit.trim_start().starts_with("reached"));
            let wait_ms = match longest_seconds(&limits.cloned().collect::<Vec<_>>()) {
                seconds if seconds > 0.0 && self.load.is_none() => (seconds * 2000.0) as u64,
                _ => LONGEST_WAIT_MS,
            };
            match tracker.wait("reached", size as u64, wait_ms) {
                Err(failure) if failure.code == "timeout" => {
                    let reached = tracker.counts().milestones;
                    let reached = reached.first().map_or(0, |milestone| milestone.reached);
                    let condition = condition.unwrap_or("visibility in a watch");
                    let seconds = wait_ms / 1000;
                    missed.push(format!(
                        "only {reached} of the objects reached {condition} within {seconds} s"
                    ));
                }
                waited => waited?,
            }
        }
        report_times(&tracker, old, name);
        tracker.stop();
        if outcome.failed > 0 {
            // Some of the new objects do not exist, so the next step must not count them.
            self.shrink(old, &kind, &scope)?;
        }
        Ok(missed)
    }

    /// Returns the name of the phase in which a step creates objects. The thresholds of a load do not apply to that
    /// phase.
    fn creations(&self, step: &str) -> String {
        match &self.load {
            Some(_) => format!("creations for {step}"),
            None => step.to_owned(),
        }
    }

    /// Deletes the newest objects until at most `max_objects` remain. Returns the number that remain.
    fn shrink(&self, most: usize, kind: &Kind, scope: &Scope) -> Result<usize, Failure> {
        let mut objects = self.objects.borrow_mut();
        let old = objects.len().min(most);
        let surplus = objects.split_off(old);
        if !surplus.is_empty() {
            let options = TrackerOptions::new("objects that go", kind.clone(), scope.clone());
            let tracker = Tracker::start(&options.milestone(Milestone::new("seen")))?;
            let delete =
                |object: &String| Operation::delete(kind.clone(), &self.namespace, object.as_str());
            change("delete objects", &surplus, delete)?;
            tracker.wait("present", old as u64, LONGEST_WAIT_MS)?;
        }
        Ok(old)
    }

    /// Returns an unused name. Names are never reused, because a deleted object may still be terminating.
    fn new_name(&self) -> String {
        self.created.set(self.created.get() + 1);
        format!("{}-{}", self.name, self.created.get())
    }

    /// Builds a copy of the manifest, with a label that selects all copies.
    fn object(&self, manifest: &Value, name: &str) -> Value {
        let mut object = manifest.clone();
        object["metadata"]["name"] = json!(name);
        object["metadata"]["labels"][LABEL] = json!(self.name);
        if !self.namespace.is_empty() {
            object["metadata"]["namespace"] = json!(self.namespace);
        }
        object
    }
}

/// Reports the latency from the creation of each object to its condition. The first `existing` objects reached it
/// before the tracker started, so they have no latency.
fn report_times(tracker: &Tracker, old: usize, step: &str) {
    let mut times = Vec::new();
    let mut seen = old;
    loop {
        let page = tracker.objects(seen as u64);
        if page.is_empty() {
            break;
        }
        seen += page.len();
        times.extend(page.iter().filter_map(|object| {
            let reached = object.stamps.first()?;
            let is_known = reached.exact && object.sent_ns > 0;
            is_known.then(|| reached.received_ns.saturating_sub(object.sent_ns))
        }));
    }
    let part = Label::from(("part", step));
    let missing = seen - old - times.len();
    if missing > 0 {
        // The host counts these as missing in the distribution.
        let labels = [part.clone(), Label::from(("transition", "reached"))];
        run::report_metric("objects_without_times", missing as f64, "objects", &labels);
    }
    run::report_distribution("reached", &[part], &times);
}

/// Applies `operation` to each object in one bulk operation.
fn change(
    name: &str,
    objects: &[String],
    operation: impl Fn(&String) -> Operation,
) -> Result<BulkOutcome, Failure> {
    let bulk = Bulk::new(&BulkOptions::unpaced(name, IN_FLIGHT));
    for objects in objects.chunks(CHUNK) {
        let actions = objects.iter().map(|object| Action::of(operation(object)));
        bulk.push(&actions.collect::<Vec<_>>())?;
    }
    bulk.finish()
}

fn kind(manifest: &Value) -> Kind {
    let text = |key: &str| manifest.get(key).and_then(Value::as_str).unwrap_or("");
    Kind::new(text("apiVersion"), text("kind"))
}

/// Starts a load that keeps `size` watches open.
fn watch(config: &Value, size: u64, seconds: u64, name: &str) -> Result<load::Phase, Failure> {
    let mut config = config.clone();
    config["holdSeconds"] = json!(seconds);
    let profile = json!({"version": 1, "specs": [{
        "duration": seconds, "client": size, "conns": size.div_ceil(WATCHES_OF_CONNECTION),
        "requests": [{"shares": 1, "plugin": "watch", "config": config}],
    }]});
    load::Phase::start(name, &profile.to_string(), 1)
}

/// Returns the reasons why a step of `seconds` did not sustain its watches, if any.
fn failed(watches: &load::Outcome, seconds: u64) -> Vec<String> {
    // A watch that opened after the end of the step was not open concurrently with the others.
    let opened_after = watches.response_p99_ns as f64 / 1e9;
    if opened_after > seconds as f64 {
        return vec![format!(
            "the watches took {opened_after:.1} s to open, longer than the step of {seconds} s"
        )];
    }
    let is_missed = watches.failed as f64 > watches.sent as f64 * FAILED_SHARE;
    let text = format!("{} of {} watches failed", watches.failed, watches.sent);
    is_missed.then_some(text).into_iter().collect()
}
