//! A step in which so many things exist at once: nodes, watchers, or objects of any kind.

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

/// Changes under way at once.
const IN_FLIGHT: u32 = 100;
/// Objects handed to the host in one call.
const CHUNK: usize = 100;
/// Label of the search's objects.
const LABEL: &str = "search";
/// At least one in so many objects is created anew for each step.
const NEW_PART: usize = 10;
/// How long to wait for objects to reach their condition if no limit says so, and for deleted ones to go.
const LONGEST_WAIT_MS: u64 = 120_000;
/// If more than this share of the watches fails, there are too many.
const FAILED_SHARE: f64 = 0.001;
/// Longest time that watchers go on beside a step, in seconds.
const LONGEST_SECONDS: u64 = 600;
/// Watches on one connection.
const WATCHES_OF_CONNECTION: u64 = 100;

/// What grows instead of the rate.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) enum Grow {
    /// Virtual nodes.
    Nodes {},
    /// Clients that hold a watch each. Contains the configuration of the generator `watch`.
    Watchers(Value),
    /// Copies of an object.
    Objects {
        /// The object. Each copy gets a name of its own, and the namespace of the search.
        manifest: Value,
        /// Type of the condition that each copy has to reach, such as `Ready`.
        condition: Option<String>,
    },
}

/// Makes any number of things exist, and measures then.
pub(crate) struct Sizes<'c> {
    grow: &'c Grow,
    /// The load whose limits have to hold at every size.
    load: Option<Load>,
    limits: &'c [String],
    /// Name of the search's namespace, and value of [`LABEL`].
    name: String,
    /// Where the objects are; empty if their kind has no namespaces.
    namespace: String,
    step_seconds: u64,
    /// Names of the objects that exist, the oldest first.
    objects: RefCell<Vec<String>>,
    /// Number of objects that were ever created.
    created: Cell<u64>,
    /// Pools of nodes that exist, with their numbers of nodes.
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
            let message = "needs a `rate`, which stays the same while something else grows";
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

    /// What grows, in the plural.
    pub(crate) fn what(&self) -> &'static str {
        match self.grow {
            Grow::Nodes {} => "nodes",
            Grow::Watchers(_) => "watchers",
            Grow::Objects { .. } => "objects",
        }
    }

    /// Description for a dry run.
    pub(crate) fn plan(&self) -> String {
        let until = match self.limits() {
            [] => "they cannot be created or do not reach their condition".to_owned(),
            limits => format!("one of these does not hold: {}", limits.join(", ")),
        };
        format!("more and more {}, until {until}", self.what())
    }

    pub(crate) fn limits(&self) -> &[String] {
        self.load.as_ref().map_or(self.limits, Load::limits)
    }

    /// How long to measure at each size.
    pub(crate) fn seconds(&self) -> u64 {
        let load = self.load.as_ref();
        load.map_or(self.step_seconds, |load| load.seconds(load.own_rate()))
    }

    /// Makes a place for objects.
    pub(crate) fn prepare(&mut self) -> Result<(), Failure> {
        let Grow::Objects { manifest, .. } = self.grow else {
            return Ok(());
        };
        cluster::create_namespace(&self.name, &[])?;
        match cluster::list(&kind(manifest), &Scope::namespace(&self.name)) {
            // The kind has no namespaces.
            Err(failure) if failure.code == "invalid" => {}
            Err(failure) if !matches!(&*failure.code, "denied" | "forbidden") => {
                return Err(failure);
            }
            _ => self.namespace.clone_from(&self.name),
        }
        Ok(())
    }

    /// Reaches a size and judges whether all limits hold there.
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
        // Limits of a load say nothing if it was not sent.
        let limits = if self.load.is_some() {
            &[]
        } else {
            self.limits
        };
        let more = [&MEASURED[..], &[STREAM_WAIT]].concat();
        let judged = judge(&self.creations(name), limits, &more, &reading)?;
        judged.check(missed.is_empty())?;
        // What could not be created now can be created no better a moment later.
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

    /// Adds or deletes pools until there are so many nodes. A pool is there when its nodes are ready.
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

    /// Creates or deletes objects until there are so many, and waits for their condition.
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
        // Some objects have to be new at each size, as only those show how long they take.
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
            missed.push(format!("{failed} objects were not created: {first}"));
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
                    let condition = condition.unwrap_or("their watchers");
                    let seconds = wait_ms / 1000;
                    missed.push(format!(
                        "only {reached} reached {condition} within {seconds} s"
                    ));
                }
                waited => waited?,
            }
        }
        report_times(&tracker, old, name);
        tracker.stop();
        if outcome.failed > 0 {
            // Some of the new objects do not exist, and the next size must not count them.
            self.shrink(old, &kind, &scope)?;
        }
        Ok(missed)
    }

    /// Name of the phase in which a step creates objects. The limits of a load are not about that phase.
    fn creations(&self, step: &str) -> String {
        match &self.load {
            Some(_) => format!("creations for {step}"),
            None => step.to_owned(),
        }
    }

    /// Deletes the newest objects until there are at most so many, and returns how many there are.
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

    /// Never the name of a deleted object, which may take a while to go.
    fn new_name(&self) -> String {
        self.created.set(self.created.get() + 1);
        format!("{}-{}", self.name, self.created.get())
    }

    /// A copy of the object, with a label to find all copies by.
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

/// Reports how long objects took from their creation to their condition. The first `old` objects reached it before the
/// tracker began, and have no time.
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

/// Does the same with many objects.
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

/// Begins to hold so many watches.
fn watch(config: &Value, size: u64, seconds: u64, name: &str) -> Result<load::Phase, Failure> {
    let mut config = config.clone();
    config["holdSeconds"] = json!(seconds);
    let profile = json!({"version": 1, "specs": [{
        "duration": seconds, "client": size, "conns": size.div_ceil(WATCHES_OF_CONNECTION),
        "requests": [{"shares": 1, "plugin": "watch", "config": config}],
    }]});
    load::Phase::start(name, &profile.to_string(), 1)
}

/// Why a step of so many seconds had too few watches.
fn failed(watches: &load::Outcome, seconds: u64) -> Vec<String> {
    // A watch that opened after the step was not there together with the others.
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
