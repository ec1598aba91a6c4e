//! A request source backed by a generator plugin, owned by one shard and called on its thread.
//!
//! Calls never block. After a call that trapped, timed out or returned invalid data, every later call returns the same
//! error.
//!
//! This crate has the code that runs between requests, and is optimised for speed. `kperf-runtime` is not, because its bindings
//! would take more than twice as long to build.

mod request_batch;
mod template_validation;

use std::{cell::RefCell, collections::HashSet, fmt, rc::Rc, sync::Arc, time::Instant};

use http::HeaderValue;
use kperf_request::{
    Batch, ExpectedStatuses, IMPERSONATE_USER, MalformedBatch, NextStep, Outcomes, Source,
    SourceError, StepOutcome, Template,
};
use kperf_runtime::{
    GeneratorInstance, Label, OpenContext, Phase, Plugin, PluginError, SourceHandle, wit,
};
use serde_json::Value;

use crate::request_batch::check_schedule;

pub struct Generator {
    plugin: Arc<Plugin>,
    state: State,
    /// True from [`Generator::warn_about_slow_calls`] until the warning has been logged.
    warns_slow_call: bool,
    /// True once the warning about empty batches that are not marked `done` has been logged.
    warned_empty_batch: bool,
}

enum State {
    Open(Rc<RefCell<GeneratorInstance>>, OpenSource),
    Failed(PluginError),
}

struct OpenSource {
    source: SourceHandle,
    templates: Vec<Template>,
    /// The hints of each template.
    hints: Vec<Vec<Label>>,
    last_arrival_ns: Option<u64>,
}

impl OpenSource {
    fn new(
        plugin: &Plugin,
        source: SourceHandle,
        templates: Vec<wit::Template>,
    ) -> Result<Self, PluginError> {
        let hints = Vec::from_iter(templates.iter().map(|template| template.hints.clone()));
        let templates = template_validation::validate_all(templates, plugin.limits())
            .map_err(|reason| plugin.error(Phase::Open, "malformed-template", reason))?;
        let has_steps = templates.iter().any(|template| template.workflow.is_some());
        if has_steps && !plugin.inspection().workflows {
            let reason = "a template has the hint `workflow`, but the plugin does not export kperf:workload/workflows; \
                          build it for the world `workflow-generator`";
            return Err(plugin.error(Phase::Open, "malformed-template", reason.to_owned()));
        }
        Ok(Self {
            source,
            templates,
            hints,
            last_arrival_ns: None,
        })
    }
}

/// A per-thread pool of instances that each hold many sources, for plugins that keep no state outside their sources.
/// With one instance per source, thousands of sources would take minutes to create and need more memory mappings than a
/// process may have.
#[derive(Default)]
pub struct SharedInstances(Vec<(Arc<Plugin>, Rc<RefCell<GeneratorInstance>>)>);

impl fmt::Debug for Generator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Generator")
            .field("plugin", self.plugin.manifest())
            .finish_non_exhaustive()
    }
}

impl SharedInstances {
    /// Like [`Generator::open`], but reuses an existing instance that has spare capacity.
    pub fn open(
        &mut self,
        plugin: &Arc<Plugin>,
        context: OpenContext,
        config: &Value,
    ) -> Result<Generator, PluginError> {
        let config = config.to_string();
        let reusable = self.0.iter().rposition(|(owner, instance)| {
            Arc::ptr_eq(owner, plugin) && instance.borrow().has_capacity()
        });
        let instance = match reusable.and_then(|index| self.0.get(index)) {
            Some((_, instance)) => Rc::clone(instance),
            None => {
                let created = Rc::new(RefCell::new(GeneratorInstance::new(plugin, &context)?));
                self.0.push((Arc::clone(plugin), Rc::clone(&created)));
                created
            }
        };
        let opened = instance
            .borrow_mut()
            .open(plugin, &context, &config)
            .and_then(|(source, templates)| OpenSource::new(plugin, source, templates));
        if opened.is_err() {
            // The call may have trapped, which makes the instance unusable.
            self.0.retain(|(_, pooled)| !Rc::ptr_eq(pooled, &instance));
        }
        Ok(Generator {
            plugin: Arc::clone(plugin),
            state: State::Open(instance, opened?),
            warns_slow_call: false,
            warned_empty_batch: false,
        })
    }
}

impl Generator {
    /// Opens a source in a new instance. `config` must come from [`Plugin::resolve_config`].
    pub fn open(
        plugin: &Arc<Plugin>,
        context: OpenContext,
        config: &Value,
    ) -> Result<Self, PluginError> {
        SharedInstances::default().open(plugin, context, config)
    }

    #[must_use]
    pub fn plugin(&self) -> &Arc<Plugin> {
        &self.plugin
    }

    /// True if any of the generator's templates impersonates another user.
    #[must_use]
    pub fn impersonates(&self) -> bool {
        self.templates().iter().any(|template| {
            template.needs_user
                || template_validation::ALLOWED_IMPERSONATION_HEADERS
                    .iter()
                    .any(|name| template.headers.contains_key(*name))
        })
    }

    /// Makes all requests impersonate `user`.
    pub fn impersonate(&mut self, user: &HeaderValue) {
        for template in self.templates_mut() {
            template.headers.insert(IMPERSONATE_USER, user.clone());
        }
    }

    /// Sets the expected statuses of all templates that have none of their own. The other templates of their series, such
    /// as those for the recorded errors of a replay, expect the statuses in addition to their own.
    pub fn expect(&mut self, statuses: &ExpectedStatuses) {
        let templates = self.templates_mut();
        let without_own = templates
            .iter()
            .filter(|template| template.expect.is_none());
        let series: HashSet<String> = without_own
            .map(|template| template.series.clone())
            .collect();
        for template in templates {
            if series.contains(&template.series) {
                let own = template.expect.iter().flat_map(ExpectedStatuses::iter);
                template.expect = ExpectedStatuses::new(statuses.iter().chain(own)).ok();
            }
        }
    }

    /// Reports the requests under `name`, or under `name/SERIES` if the generator has several series.
    pub fn rename(&mut self, name: &str) {
        let templates = self.templates_mut();
        let is_single = templates
            .windows(2)
            .all(|pair| pair[0].series == pair[1].series);
        for template in templates {
            template.series = if is_single {
                name.to_owned()
            } else {
                format!("{name}/{}", template.series)
            };
        }
    }

    /// Replaces `text` in the names of all series.
    pub fn replace_in_series(&mut self, text: &str, replacement: &str) {
        for template in self.templates_mut() {
            template.series = template.series.replace(text, replacement);
        }
    }

    fn templates_mut(&mut self) -> &mut [Template] {
        match &mut self.state {
            State::Open(_, opened) => &mut opened.templates,
            State::Failed(_) => &mut [],
        }
    }

    /// Returns each value of the hint `key`, with its template. The value is untrusted text.
    #[must_use]
    pub fn templates_with_hint(&self, key: &str) -> Vec<(&Template, &str)> {
        let State::Open(_, opened) = &self.state else {
            return Vec::new();
        };
        let templates = opened.templates.iter().zip(&opened.hints);
        templates
            .flat_map(|(template, hints)| {
                let hints = hints.iter().filter(|hint| hint.key == key);
                hints.map(move |hint| (template, hint.value.as_str()))
            })
            .collect()
    }

    /// The templates never change while requests are sent. Empty after a call has failed.
    #[must_use]
    pub fn templates(&self) -> &[Template] {
        match &self.state {
            State::Open(_, opened) => &opened.templates,
            State::Failed(_) => &[],
        }
    }

    #[must_use]
    pub fn wants_outcomes(&self) -> bool {
        self.plugin.inspection().feedback
    }

    #[must_use]
    pub fn owns_arrivals(&self) -> bool {
        self.plugin.inspection().arrivals
    }

    /// Fetches at most `limit` requests, and never more than [`Limits::batch_items`](kperf_runtime::Limits::batch_items).
    pub fn next(&mut self, limit: u32) -> Result<Batch, PluginError> {
        let limit = limit.min(self.plugin.limits().batch_items);
        let batch = self.call(Phase::Next, |plugin, instance, opened| {
            let batch = instance.next(plugin, opened.source, limit)?;
            request_batch::from_wit(batch, limit, &opened.templates, plugin.limits()).map_err(
                |MalformedBatch(reason)| plugin.error(Phase::Next, "malformed-batch", reason),
            )
        })?;
        // Only a plugin that receives outcomes has a reason to return an empty batch.
        let is_stalled = batch.count == 0 && !batch.done && !self.wants_outcomes();
        if limit > 0 && is_stalled && !self.warned_empty_batch {
            self.warned_empty_batch = true;
            tracing::warn!(
                "plugin {} returned an empty batch without setting `done`, so it is polled repeatedly; the plugin may be \
                 missing a call to `finish` (logged only once)",
                self.plugin.manifest().name
            );
        }
        Ok(batch)
    }

    /// Passes outcomes to the plugin, if it wants them.
    pub fn observe(&mut self, outcomes: Outcomes) -> Result<(), PluginError> {
        self.call(Phase::Observe, |plugin, instance, opened| {
            instance.observe(
                plugin,
                opened.source,
                &request_batch::outcomes_to_wit(outcomes),
            )
        })
    }

    /// Returns the scheduled send times of the next requests, in nanoseconds from the start of the phase, ascending
    /// across calls. Empty if the plugin does not provide arrival times.
    pub fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, PluginError> {
        let limit = limit.min(self.plugin.limits().batch_items);
        self.call(Phase::Schedule, |plugin, instance, opened| {
            let offsets = instance.schedule(plugin, opened.source, limit)?;
            check_schedule(&offsets, limit, opened.last_arrival_ns)
                .map_err(|reason| plugin.error(Phase::Schedule, "malformed-schedule", reason))?;
            opened.last_arrival_ns = offsets.last().copied().or(opened.last_arrival_ns);
            Ok(offsets)
        })
    }

    /// Passes the outcome of a workflow's step to the plugin, and returns how the iteration continues.
    pub fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, PluginError> {
        self.call(Phase::Advance, |plugin, instance, opened| {
            let outcome = wit::StepOutcome {
                tag: outcome.tag,
                template: outcome.template,
                status: outcome.status,
                error_class: outcome.failure.to_owned(),
                service_ns: outcome.service_ns,
                size: outcome.size,
                captured: outcome.captured.to_vec(),
            };
            let action = instance.advance(plugin, opened.source, &outcome)?;
            request_batch::next_step_from_wit(action, &opened.templates, plugin.limits()).map_err(
                |MalformedBatch(reason)| plugin.error(Phase::Advance, "malformed-batch", reason),
            )
        })
    }

    /// Logs a warning for the next slow call. Slow calls matter only on the thread of a running load.
    pub fn warn_about_slow_calls(&mut self) {
        self.warns_slow_call = true;
    }

    /// Makes a call, unless an earlier call has failed.
    fn call<T>(
        &mut self,
        phase: Phase,
        call: impl FnOnce(&Plugin, &mut GeneratorInstance, &mut OpenSource) -> Result<T, PluginError>,
    ) -> Result<T, PluginError> {
        let (instance, opened) = match &mut self.state {
            State::Open(instance, opened) => (instance, opened),
            State::Failed(error) => return Err(error.clone()),
        };
        let mut instance = instance.borrow_mut();
        let limits = self.plugin.limits();
        let started = Instant::now();
        let result = call(&self.plugin, &mut instance, opened);
        let elapsed = started.elapsed();
        drop(instance);
        if elapsed > limits.slow_call_warning && self.warns_slow_call && result.is_ok() {
            self.warns_slow_call = false;
            tracing::warn!(
                "plugin {} took {} ms in one `{phase}` call; calls longer than {} ms delay the load generator thread \
                 (logged only once)",
                self.plugin.manifest().name,
                elapsed.as_millis(),
                limits.slow_call_warning.as_millis()
            );
        }
        if let Err(error) = &result {
            // Dropping the instance frees the plugin's memory, unless other sources share the instance.
            self.state = State::Failed(error.clone());
        }
        result
    }
}

impl Source for Generator {
    fn templates(&self) -> &[Template] {
        self.templates()
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        Ok(self.next(limit)?)
    }

    fn wants_outcomes(&self) -> bool {
        self.wants_outcomes()
    }

    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        Ok(self.observe(outcomes)?)
    }

    fn owns_arrivals(&self) -> bool {
        self.owns_arrivals()
    }

    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        Ok(self.schedule(limit)?)
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        Ok(self.advance(outcome)?)
    }

    fn take_counters(&mut self) -> Vec<(String, u64)> {
        match &self.state {
            State::Open(instance, _) => instance.borrow_mut().take_counters(),
            State::Failed(_) => Vec::new(),
        }
    }
}
