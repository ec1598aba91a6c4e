//! Generator plugins as request sources. Sources are opened per shard and mixed; untrusted plugins are checked by the
//! [`Gate`], which denies the requests that no grant allows.

use std::{sync::Arc, time::Duration};

use http::HeaderValue;
use kperf_cluster::access::{
    authorization_gate::{Gate, LoadRequest, LoadRequestDenied},
    policy::Caller,
};
use kperf_engine::{
    request::{
        Batch, ExpectedStatuses, NextStep, Outcomes, ShardContext, Source, SourceError,
        SourceFactory, StepOutcome, Template,
    },
    weighted_mix::Mix,
};
use kperf_generator::{Generator, SharedInstances};
use kperf_input::profile::RunScope;
use kperf_runtime::{DataFiles, OpenContext, Plugin, PluginError};

use crate::load::{
    kind_discovery::EntryDiscovery, owner_references::OwnObjects, prepare_phases::EntryOrigin,
    run_labelling,
};

/// Marks an instance that stands for all shards, and whose requests are examined but not sent.
pub(super) const SAMPLE_LABEL: (&str, &str) = ("sample", "true");

/// One entry of a request mix: a plugin, its configuration and its weight.
#[derive(Clone, Debug)]
pub struct WeightedGenerator {
    /// Relative weight, greater than 0.
    pub shares: u32,
    pub plugin: Arc<Plugin>,
    /// Validated configuration.
    pub config: serde_json::Value,
    /// The files that the plugin may read.
    pub files: Arc<dyn DataFiles>,
    /// The location of the entry in the profile, for messages.
    pub location: String,
    /// Whether the entry comes from a profile rather than from flags.
    pub is_from_file: bool,
    /// Whether the generator impersonates other users.
    pub impersonates: bool,
    /// Whether all requests are watches that last until the end of the phase.
    pub only_holds_watches: bool,
    /// Whether 403 is an expected status of a request.
    pub expects_denial: bool,
    pub object_hints: super::object_hints::ObjectHints,
    /// The user to impersonate in all requests.
    pub user: Option<HeaderValue>,
    /// Replaces the name that the generator gives its series.
    pub name: Option<String>,
    /// The statuses that count as successes. `None` leaves them to the generator.
    pub expect: Option<ExpectedStatuses>,
    pub discovery: Arc<EntryDiscovery>,
    /// Set if the generator uses discovery, so that its configuration must be validated again on the target.
    pub origin: Option<Arc<EntryOrigin>>,
    /// The index of this runner and the number of runners. `None` outside of runner groups.
    pub runner: Option<(u32, u32)>,
    /// Whether the runners share one load, instead of each sending the whole load.
    pub is_split: bool,
    /// The values of `$run` and `$namespace`, which the generator receives as labels.
    pub scope: RunScope,
}

impl WeightedGenerator {
    /// Replaces the provisional run ID with which the generator was validated. The ID is random, so it occurs only where
    /// a variable was substituted.
    pub fn set_run_id(&mut self, id: &str) {
        if let Some(provisional) = &self.scope.run
            && let Ok(config) =
                serde_json::from_str(&self.config.to_string().replace(provisional, id))
        {
            self.config = config;
        }
        self.scope.set_run(id);
    }

    /// Opens a source. Only built-in plugins share an instance, because other plugins may keep state outside of their
    /// sources.
    pub fn open(
        &self,
        mut context: OpenContext,
        instances: &mut SharedInstances,
    ) -> Result<Generator, PluginError> {
        let RunScope { run, namespace } = self.scope.clone();
        for (key, value) in [("owner-run", run), ("namespace", namespace)] {
            context
                .labels
                .extend(value.map(|value| (key, value).into()));
        }
        context.discovery = Some(Arc::clone(&self.discovery) as _);
        if let Some((index, count)) = self.runner {
            context.labels.push(("runner", index.to_string()).into());
            context.labels.push(("runners", count.to_string()).into());
        }
        if self.is_split {
            context.labels.push(("split", "true".to_owned()).into());
        }
        let mut generator = if self.plugin.is_trusted() {
            instances.open(&self.plugin, context, &self.config)?
        } else {
            Generator::open(&self.plugin, context, &self.config)?
        };
        // A series must have the same name in every run, for thresholds and comparisons.
        generator.replace_in_series(&self.scope.default_namespace(), "$namespace");
        if let Some(run) = &self.scope.run {
            generator.replace_in_series(run, "$run");
        }
        if let Some(name) = &self.name {
            generator.rename(name);
        }
        if let Some(statuses) = &self.expect {
            generator.expect(statuses);
        }
        Ok(generator)
    }
}

/// Returns the sum of the shares that divide the rate once the held watches have started.
pub(super) fn paced_shares(entries: &[WeightedGenerator]) -> f64 {
    let paced = entries.iter().filter(|entry| !entry.only_holds_watches);
    paced.map(|entry| f64::from(entry.shares)).sum()
}

/// The context that every generator instance of a phase receives.
#[derive(Clone, Debug)]
pub struct PhaseContext {
    /// Unique ID of the run.
    pub run_id: String,
    /// Name of the phase.
    pub phase: String,
    /// 0-based index of the phase within the run.
    pub number: u32,
    /// Seed of the run, below 2^53.
    pub seed: u64,
    /// How long the client waits for a response. `None` means no timeout.
    pub deadline: Option<Duration>,
    /// Checks the requests of untrusted plugins.
    pub gate: Arc<Gate>,
    /// False if the requests are only inspected, as in a validation or a dry run.
    pub sends_requests: bool,
}

/// Returns a factory that opens one source per shard.
#[must_use]
pub fn factory(entries: Vec<WeightedGenerator>, context: PhaseContext) -> SourceFactory {
    Arc::new(move |shard| open(&entries, &context, shard))
}

/// Opens the source of one shard.
///
/// # Errors
/// Fails if a plugin rejects its configuration or returns an error.
pub fn open(
    entries: &[WeightedGenerator],
    context: &PhaseContext,
    shard: ShardContext,
) -> Result<Box<dyn Source>, SourceError> {
    let mut sources = Vec::with_capacity(entries.len());
    let mut instances = SharedInstances::default();
    for (number, entry) in entries.iter().enumerate() {
        let source = open_entry(number, entry, context, shard, &mut instances)?;
        sources.push((entry.shares, source));
    }
    match sources.len() {
        1 => sources
            .pop()
            .map(|(_, source)| source)
            .ok_or_else(no_entries),
        0 => Err(no_entries()),
        _ => Ok(Box::new(Mix::new(sources, context.seed, shard.shard)?)),
    }
}

fn no_entries() -> SourceError {
    SourceError {
        code: "invalid-config".to_owned(),
        message: "nothing to send: every request in the profile has `shares: 0`".to_owned(),
    }
}

fn open_entry(
    number: usize,
    entry: &WeightedGenerator,
    context: &PhaseContext,
    shard: ShardContext,
    instances: &mut SharedInstances,
) -> Result<Box<dyn Source>, SourceError> {
    // Each entry of a mix and each phase of a run needs its own random sequence. The host guarantees seeds below 2^53.
    let salt = (number as u64) << 32 ^ u64::from(context.number) << 42;
    let seed = (context.seed ^ salt) & ((1 << 53) - 1);
    let mut open_context = OpenContext {
        seed,
        phase: context.number,
        shard: shard.shard,
        shards: shard.shards,
        deadline: context.deadline.unwrap_or(Duration::ZERO),
        labels: vec![
            ("run-id", context.run_id.clone()).into(),
            ("phase", context.phase.clone()).into(),
            ("entry", number.to_string()).into(),
        ],
        files: Some(Arc::clone(&entry.files)),
        discovery: None,
    };
    if !context.sends_requests {
        open_context.labels.push(SAMPLE_LABEL.into());
    }
    let mut generator = entry.open(open_context, instances)?;
    if context.sends_requests {
        generator.warn_about_slow_calls();
    }
    if generator.impersonates() {
        let caller = match entry.plugin.is_trusted() {
            true => Caller::Benchmark,
            false => Caller::Generator,
        };
        context.gate.check_impersonation(caller).map_err(denied)?;
    }
    if let Some(user) = &entry.user {
        generator.impersonate(user);
    }
    let source: Box<dyn Source> = if entry.plugin.is_trusted() && context.gate.trusts_builtin() {
        Box::new(generator)
    } else {
        Box::new(GatedSource::new(
            generator,
            Arc::clone(&context.gate),
            entry.scope.run(),
        ))
    };
    Ok(if context.sends_requests {
        run_labelling::track(source, &entry.scope, &context.gate)
    } else {
        source
    })
}

fn denied(denial: LoadRequestDenied) -> SourceError {
    SourceError {
        code: "denied".to_owned(),
        message: denial.to_string(),
    }
}

/// A source whose requests are checked by the gate before they reach the engine. A denied request ends the phase.
struct GatedSource {
    source: Generator,
    gate: Arc<Gate>,
    gated_templates: Vec<GatedTemplate>,
    own_objects: OwnObjects,
}

/// The parts of a request template that the gate checks.
struct GatedTemplate {
    method: http::Method,
    path: String,
    content_type: String,
    body: Vec<u8>,
    /// The gate's decision for the unmodified template, cached on first use.
    decision: Option<Result<(), SourceError>>,
}

impl GatedTemplate {
    fn from_template(template: &Template) -> Self {
        let content_type = template.headers.get(http::header::CONTENT_TYPE);
        Self {
            method: template.method.clone(),
            path: template.path.as_str().to_owned(),
            content_type: content_type
                .map(|value| String::from_utf8_lossy(value.as_bytes()).to_lowercase())
                .unwrap_or_default(),
            body: template.body.to_vec(),
            decision: None,
        }
    }

    fn check(&self, gate: &Gate, path: &str, body: &[u8]) -> Result<(), SourceError> {
        let request = LoadRequest {
            method: self.method.as_str(),
            path,
            content_type: &self.content_type,
            body,
        };
        gate.check(&request).map_err(denied)
    }
}

impl GatedSource {
    fn new(source: Generator, gate: Arc<Gate>, run: &str) -> Self {
        Self {
            own_objects: OwnObjects::new(source.templates(), run),
            gated_templates: source
                .templates()
                .iter()
                .map(GatedTemplate::from_template)
                .collect(),
            source,
            gate,
        }
    }

    fn check(&mut self, batch: &mut Batch) -> Result<(), SourceError> {
        self.own_objects.on_requests(batch);
        // The gate denies bodies with owner references or the host's labels. Check a denied batch again, without those
        // that refer to the generator's own objects.
        self.check_requests(batch).or_else(|_| {
            let without_own_references = self.own_objects.exempt(batch);
            self.check_requests(&without_own_references)
        })
    }

    fn check_requests(&mut self, batch: &Batch) -> Result<(), SourceError> {
        for row in batch.rows() {
            let Some(template) = self.gated_templates.get_mut(row.template as usize) else {
                continue;
            };
            // A request without its own path or body uses the template's.
            let (path, body) = (batch.bytes(&row.path), batch.bytes(&row.body));
            if path.is_empty() && body.is_empty() {
                if template.decision.is_none() {
                    template.decision =
                        Some(template.check(&self.gate, &template.path, &template.body));
                }
                template.decision.clone().unwrap_or(Ok(()))?;
                continue;
            }
            let path = String::from_utf8_lossy(path);
            let path = if path.is_empty() {
                &template.path
            } else {
                &*path
            };
            let body = if body.is_empty() {
                &template.body
            } else {
                body
            };
            template.check(&self.gate, path, body)?;
        }
        Ok(())
    }
}

impl Source for GatedSource {
    fn templates(&self) -> &[Template] {
        self.source.templates()
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let mut batch = self.source.next(limit)?;
        self.check(&mut batch)?;
        Ok(batch)
    }

    fn wants_outcomes(&self) -> bool {
        self.source.wants_outcomes()
    }

    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        self.own_objects.on_outcomes(&outcomes);
        Ok(self.source.observe(outcomes)?)
    }

    fn owns_arrivals(&self) -> bool {
        self.source.owns_arrivals()
    }

    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        Ok(self.source.schedule(limit)?)
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        self.own_objects
            .on_outcome(outcome.template, outcome.status, outcome.captured);
        let mut next = self.source.advance(outcome)?;
        if let NextStep::Send { request, .. } = &mut next {
            self.check(request)?;
        }
        Ok(next)
    }

    fn take_counters(&mut self) -> Vec<(String, u64)> {
        self.source.take_counters()
    }
}
