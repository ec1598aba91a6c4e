//! A loaded and validated test, with modules flattened, templates parsed and references resolved.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::Failure;
use serde_json::Map;

use super::decode::{UnknownKeys, invalid, with_location};
use super::file_loader::Sources;
use super::model::{
    Namespaces, Phase, Step, StepSource, TestConfig, Work, decode_module, skip_steps,
};
use super::object_templates::ObjectTemplate;
use super::reconcile_replicas::ObjectSetKey;
use super::tuning_sets::Tuning;
use crate::measurements::{Call, Task, unsupported::CHAOS_MONKEY};

/// A loaded and validated test config.
#[derive(Clone, Debug)]
pub struct Test {
    pub name: String,
    /// Prefix of the test's own namespaces, `<prefix>-1` and so on.
    pub prefix: String,
    /// Number of the test's own namespaces.
    pub namespaces: u32,
    /// True if the test's own namespaces may exist before the test.
    pub enable_existing_namespaces: bool,
    /// True if the test config requests deletion of leftover namespaces from earlier tests.
    pub delete_stale_namespaces: bool,
    /// Registry of the images that measurements use.
    pub image_registry: String,
    /// Rate limit in req/s for the phases of a step. Infinite means unlimited.
    pub client_rate: f64,
    pub steps: Vec<TestStep>,
    /// True if the test config has node failures that the user has not skipped.
    pub has_chaos_monkey: bool,
    /// True if the test config turns the deletion of its namespaces off.
    pub keeps_namespaces: bool,
    /// Warnings for the user about skipped features.
    pub notes: Vec<String>,
    /// A message for each key that would have no effect.
    pub ignored_input: Vec<String>,
    /// Maps the message about each skipped measurement to its subject.
    pub skipped_measurements: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct TestStep {
    /// `[step: 01] <name>`.
    pub name: String,
    pub work: StepWork,
}

#[derive(Clone, Debug)]
pub enum StepWork {
    /// Phases, which run concurrently.
    Phases(Vec<TestPhase>),
    /// Measurements, which run one after another.
    Measurements(Vec<Call>),
}

#[derive(Clone, Debug)]
pub struct TestPhase {
    /// Namespaces of the objects; one empty name for cluster-scoped objects.
    pub namespaces: Vec<String>,
    /// Desired number of bundles in each namespace.
    pub replicas_per_namespace: u32,
    /// Name of the tuning set. Phases with the same tuning set may share a rate limit.
    pub tuning_set: String,
    /// Decides when actions start.
    pub tuning: Tuning,
    /// Templates of a bundle, each with the optional label selector that finds existing objects.
    pub bundle: Vec<(ObjectTemplate, Option<String>)>,
}

/// Maximum nesting depth of modules.
const MAX_MODULE_DEPTH: usize = 10;

impl Test {
    /// Loads the test config at `path`, relative to the directory of `sources`. `default_prefix` is used if the config
    /// sets no namespace prefix.
    pub fn load(sources: &Sources, path: &str, default_prefix: &str) -> Result<Self, Failure> {
        let mut notes = Vec::new();
        let mut unknown = UnknownKeys::default();
        let (documents, text) = sources.documents(path, &Map::new(), &mut notes)?;
        // The host reports a second document in this file.
        let mut document = documents.into_iter().next().unwrap_or_default();
        let mut skipped = skip_steps(&mut document, &sources.skipped_steps);
        let mut config = TestConfig::decode(&document, &mut unknown)
            .map_err(|failure| with_location(failure, path, &text))?;
        notes.append(&mut config.notes);
        let mut flattener = StepFlattener {
            sources,
            steps: Vec::new(),
            skipped: &mut skipped,
            unknown: &mut unknown,
            notes: &mut notes,
        };
        let depth = 0;
        flattener.add(std::mem::take(&mut config.steps), depth)?;
        let steps = flattener.steps;
        let missing = sources
            .skipped_steps
            .iter()
            .filter(|name| !skipped.contains(name));
        let mut ignored_input =
            Vec::from_iter(missing.map(|name| format!("skipSteps: step `{name}` not found")));

        let prefix = config
            .namespace
            .prefix
            .clone()
            .unwrap_or_else(|| default_prefix.to_owned());
        let mut validated_steps = Vec::with_capacity(steps.len());
        let (mut started, mut skipped_measurements) = (BTreeSet::new(), BTreeMap::new());
        let mut unmatched_skips = BTreeSet::from_iter(&sources.skipped_measurements);
        // Also records that these names of `skipMeasurements` have matched something.
        let mut match_skip = |names: &[&str]| {
            unmatched_skips.retain(|name| !names.contains(&name.as_str()));
            let mut skips = sources.skipped_measurements.iter();
            skips.any(|name| names.contains(&name.as_str()))
        };
        let has_chaos_monkey = config.has_chaos_monkey && !match_skip(&[CHAOS_MONKEY]);
        if config.has_chaos_monkey && !has_chaos_monkey {
            notes.push("skipMeasurements: chaosMonkey is skipped, so no node fails".to_owned());
        }
        for (index, step) in steps.into_iter().enumerate() {
            let name = format!("[step: {:02}] {}", index + 1, step.name);
            let work = match step.work {
                Work::Measurements(mut calls) => {
                    for call in &mut calls {
                        if match_skip(&[&call.method, &call.identifier]) {
                            call.task = Task::Skipped;
                        }
                        call.task.read_files(sources, &mut notes)?;
                    }
                    check_order(&calls, &mut started)?;
                    skipped_measurements.extend(calls.iter().filter_map(Call::skip_warning));
                    StepWork::Measurements(calls)
                }
                Work::Phases(phases) => StepWork::Phases(
                    phases
                        .into_iter()
                        .map(|phase| {
                            TestPhase::new(sources, &config, &prefix, phase, &mut notes)
                                .map_err(|failure| with_step_name(&name, failure))
                        })
                        .collect::<Result<_, _>>()?,
                ),
            };
            validated_steps.push(TestStep {
                name: name.trim_end().to_owned(),
                work,
            });
        }
        let unmatched_skips = unmatched_skips.into_iter();
        ignored_input.extend(
            unmatched_skips.map(|name| format!("skipMeasurements: measurement `{name}` not found")),
        );
        notes.extend(ungathered_notes(&validated_steps));
        notes.sort();
        notes.dedup();
        unknown.0.sort();
        unknown.0.dedup();
        ignored_input.extend(unknown.0.iter().map(|path| format!("unknown key {path}")));
        Ok(Self {
            name: config.name,
            prefix,
            namespaces: config.namespace.number,
            enable_existing_namespaces: config.namespace.enable_existing,
            delete_stale_namespaces: config.namespace.delete_stale,
            image_registry: sources.image_registry(),
            client_rate: sources.client_rate(),
            steps: validated_steps,
            has_chaos_monkey,
            keeps_namespaces: config.namespace.is_kept,
            notes,
            ignored_input,
            skipped_measurements,
        })
    }

    pub fn calls(&self) -> impl Iterator<Item = &Call> {
        let calls = self.steps.iter().filter_map(|step| match &step.work {
            StepWork::Measurements(calls) => Some(calls),
            StepWork::Phases(_) => None,
        });
        calls.flatten()
    }

    /// Namespaces that the test creates.
    pub fn own_namespaces(&self) -> impl Iterator<Item = String> + '_ {
        (1..=self.namespaces).map(|number| format!("{}-{number}", self.prefix))
    }

    /// Returns the test's own namespaces and the namespaces named by its phases, without duplicates.
    pub fn all_namespaces(&self) -> Vec<String> {
        let mut namespaces: Vec<String> = self.own_namespaces().collect();
        let mut seen: BTreeSet<String> = namespaces.iter().cloned().collect();
        for step in &self.steps {
            let StepWork::Phases(phases) = &step.work else {
                continue;
            };
            for namespace in phases.iter().flat_map(|phase| &phase.namespaces) {
                if !namespace.is_empty() && seen.insert(namespace.clone()) {
                    namespaces.push(namespace.clone());
                }
            }
        }
        namespaces
    }
}

impl TestPhase {
    fn new(
        sources: &Sources,
        config: &TestConfig,
        prefix: &str,
        phase: Phase,
        notes: &mut Vec<String>,
    ) -> Result<Self, Failure> {
        let Some(tuning) = config.tuning_set(&phase.tuning_set) else {
            let defined: Vec<&str> = config
                .tuning_sets
                .iter()
                .map(|(name, _)| name.as_str())
                .collect();
            return Err(invalid(
                "tuningSet",
                format!(
                    "unknown tuning set `{}`; defined tuning sets: {}",
                    phase.tuning_set,
                    defined.join(", ")
                ),
            ));
        };
        let namespaces = match phase.namespaces {
            Namespaces::Cluster => vec![String::new()],
            Namespaces::List(names) => names,
            Namespaces::Range { min, max, basename } => {
                if max - min >= 1_000_000 {
                    return Err(invalid(
                        "namespaceRange",
                        "exceeds the limit of one million namespaces",
                    ));
                }
                let basename = basename.unwrap_or_else(|| prefix.to_owned());
                (min..=max)
                    .map(|number| format!("{basename}-{number}"))
                    .collect()
            }
        };
        let mut bundle = Vec::with_capacity(phase.bundle.len());
        for spec in phase.bundle {
            let template = ObjectTemplate::new(sources, &spec)?;
            // Render now to detect errors before anything is created. Rendering for two namespaces reveals a hard-coded
            // namespace. A phase that only deletes objects renders nothing.
            if phase.replicas_per_namespace > 0 {
                for namespace in namespaces.iter().take(2) {
                    template.manifests(namespace, 0, notes)?;
                }
            }
            bundle.push((template, spec.existing_selector));
        }
        let actions = namespaces.len() as f64 * f64::from(phase.replicas_per_namespace);
        let limit = sources.client_rate();
        // The burst is twice the rate limit.
        if sources.client_qps.is_none() && actions > 2.0 * limit && tuning.rate(actions) > limit {
            notes.push(format!(
                "tuning set `{}` is limited to {limit} req/s, as in ClusterLoader2 (100 req/s per 100 nodes); \
                 use --set clientQps=0 to remove the limit",
                phase.tuning_set
            ));
        }
        Ok(Self {
            namespaces,
            replicas_per_namespace: phase.replicas_per_namespace,
            tuning_set: phase.tuning_set,
            tuning: tuning.clone(),
            bundle,
        })
    }

    /// Returns the key under which each object of the bundle is counted.
    pub fn object_set_keys(&self) -> Vec<ObjectSetKey> {
        let to_key = |(template, _): &(ObjectTemplate, Option<String>)| {
            let kind = template.kinds().first();
            let group = kind
                .and_then(|kind| kind.api_version.split_once('/'))
                .map_or("", |(group, _)| group);
            ObjectSetKey {
                basename: template.basename().to_owned(),
                kind: kind.map(|kind| kind.kind.clone()).unwrap_or_default(),
                group: group.to_owned(),
            }
        };
        self.bundle.iter().map(to_key).collect()
    }
}

fn with_step_name(step: &str, failure: Failure) -> Failure {
    Failure {
        message: format!("{step}: {}", failure.message),
        ..failure
    }
}

/// Collects all steps of a test, replacing each module with its steps.
struct StepFlattener<'a> {
    sources: &'a Sources,
    steps: Vec<Step>,
    skipped: &'a mut Vec<String>,
    unknown: &'a mut UnknownKeys,
    notes: &'a mut Vec<String>,
}

impl StepFlattener<'_> {
    fn add(&mut self, steps: Vec<StepSource>, depth: usize) -> Result<(), Failure> {
        for step in steps {
            let (path, params) = match step {
                StepSource::Step(step) => {
                    self.steps.push(step);
                    continue;
                }
                StepSource::Module { path, params } => (path, params),
            };
            if depth == MAX_MODULE_DEPTH {
                let message = format!(
                    "{path}: module nesting exceeds the limit of {MAX_MODULE_DEPTH} levels"
                );
                return Err(invalid("module", message));
            }
            let (mut document, text) = self.sources.document(&path, &params, self.notes)?;
            // A template may disable its module by rendering an empty document.
            if document.is_null() {
                continue;
            }
            let skipped = skip_steps(&mut document, &self.sources.skipped_steps);
            self.skipped.extend(skipped);
            let steps = decode_module(&document, self.unknown)
                .map_err(|failure| with_location(failure, &path, &text))?;
            self.add(steps, depth + 1)?;
        }
        Ok(())
    }
}

/// Warns about the measurements whose last `start` has no later `gather`.
fn ungathered_notes(steps: &[TestStep]) -> impl Iterator<Item = String> {
    let mut running = BTreeSet::new();
    for step in steps {
        let StepWork::Measurements(calls) = &step.work else {
            continue;
        };
        for call in calls.iter().filter(|call| call.task.needs_gather()) {
            let key = (&call.method, &call.identifier);
            match &*call.action {
                "start" => running.insert(key),
                "gather" => running.remove(&key),
                _ => false,
            };
        }
    }
    running.into_iter().map(|(method, identifier)| {
        format!(
            "{method} with identifier `{identifier}` is started but never gathered, so it has no results and its \
             thresholds have no effect; add a `gather` action"
        )
    })
}

/// Before anything is created, checks that each `gather` has an earlier `start`.
fn check_order(calls: &[Call], started: &mut BTreeSet<(String, String)>) -> Result<(), Failure> {
    for call in calls {
        let key = (call.method.clone(), call.identifier.clone());
        match &*call.action {
            "start" | "reset" | "setup" => {
                started.insert(key);
            }
            // Pausing a measurement that never started does nothing.
            "pause" | "unpause" => {}
            _ if call.task.requires_start() && !started.contains(&key) => {
                let message = format!(
                    "{} with identifier `{}` has not been started; add a `start` action before this one",
                    call.method, call.identifier
                );
                return Err(invalid(&call.path, message));
            }
            _ => {}
        }
    }
    Ok(())
}
