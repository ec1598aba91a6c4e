//! An instance of a generator plugin: instantiation, opening sources, and the time limits of calls.

use std::time::Duration;

use kperf_request::Template;
use nix::time::{ClockId, clock_gettime};
use wasmtime::{Store, Trap, UpdateDeadline, component::ResourceAny};

use super::OpenContext;
use crate::{
    Label,
    bindings_v0_1::{
        exports::kperf::workload::{arrivals, feedback, generator, workflows},
        kperf::workload::requests as wit,
    },
    discovery,
    error::{Phase, PluginError},
    host_call_failure::Failure,
    instance_state::Guest,
    plugin::Plugin,
    template_validation,
    wasi::Seed,
    wasmtime_engine::to_epochs,
};

/// The largest integer that is exact in languages that store all numbers as doubles.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// Maximum number of sources per instance: each source is a handle, and wasmtime limits the handles of an instance.
const MAX_SOURCES_PER_INSTANCE: u32 = 500;

pub(super) struct OpenSource {
    pub(super) source: ResourceAny,
    pub(super) templates: Vec<Template>,
    /// The hints of each template.
    pub(super) hints: Vec<Vec<Label>>,
    pub(super) last_arrival_ns: Option<u64>,
}

pub(super) struct Instance {
    pub(super) store: Store<Guest>,
    pub(super) generator: generator::Guest,
    pub(super) feedback: Option<feedback::Guest>,
    pub(super) arrivals: Option<arrivals::Guest>,
    pub(super) workflows: Option<workflows::Guest>,
    /// Number of sources opened so far, including those that were dropped.
    sources: u32,
}

impl Instance {
    /// True if another source fits. Most of the memory must still be free, because open sources may need more later.
    pub(super) fn has_capacity(&self) -> bool {
        let (used, limit) = self.store.data().limiter.memory();
        self.sources < MAX_SOURCES_PER_INSTANCE && used < limit / 8
    }

    pub(super) fn new(plugin: &Plugin, context: &OpenContext) -> Result<Self, PluginError> {
        let identity = &plugin.identity;
        let limits = &plugin.limits;
        if !identity.world.is_generator() {
            return Err(identity.wrong_world(Phase::Open, "a generator"));
        }
        let seed = Seed {
            run: context.seed,
            phase: u64::from(context.phase) + 1,
            shard: context.shard.into(),
        };
        let mut guest = Guest::new(identity, limits, Some(seed));
        guest.data.files.clone_from(&context.files);
        let mut store = guest.into_store(&plugin.engine, limits.generator_call_bytes);
        store.set_epoch_deadline(to_epochs(limits.open_timeout));
        let prepared = &plugin.sync_component;
        let mut instantiate = || {
            let instance = prepared.instantiate(&mut store)?;
            let generator = generator::GuestIndices::new(prepared)?.load(&mut store, &instance)?;
            let feedback = identity
                .inspection
                .feedback
                .then(|| feedback::GuestIndices::new(prepared)?.load(&mut store, &instance))
                .transpose()?;
            let arrivals = identity
                .inspection
                .arrivals
                .then(|| arrivals::GuestIndices::new(prepared)?.load(&mut store, &instance))
                .transpose()?;
            let workflows = identity
                .inspection
                .workflows
                .then(|| workflows::GuestIndices::new(prepared)?.load(&mut store, &instance))
                .transpose()?;
            Ok((generator, feedback, arrivals, workflows))
        };
        let (generator, feedback, arrivals, workflows) =
            instantiate().map_err(|error: wasmtime::Error| {
                identity.trap(Phase::Open, &error, store.data(), limits.open_timeout)
            })?;
        Ok(Self {
            store,
            generator,
            feedback,
            arrivals,
            workflows,
            sources: 0,
        })
    }

    pub(super) fn open(
        &mut self,
        plugin: &Plugin,
        context: &OpenContext,
        config: &str,
    ) -> Result<OpenSource, PluginError> {
        let (identity, limits) = (&plugin.identity, &plugin.limits);
        let Self {
            store,
            generator,
            sources,
            ..
        } = self;
        *sources += 1;
        extend_deadline_while_reading(store, identity.name.clone(), to_epochs(limits.open_timeout));
        let wit_context = wit::OpenContext {
            seed: context.seed & MAX_SAFE_INTEGER,
            shard: context.shard,
            shards: context.shards,
            deadline_ms: u64::try_from(context.deadline.as_millis())
                .unwrap_or(MAX_SAFE_INTEGER)
                .min(MAX_SAFE_INTEGER),
            labels: context.labels.clone(),
        };
        store.data_mut().discovery.clone_from(&context.discovery);
        store.data_mut().discovery_calls_left = discovery::MAX_CALLS;
        let opened = generator.call_open(&mut *store, &wit_context, config);
        store.data_mut().discovery_calls_left = 0;
        limit_cpu_time(store, limits.next_timeout);
        let opened =
            identity.map_call_result(Phase::Open, opened, store.data(), limits.open_timeout)?;
        let hints = Vec::from_iter(
            opened
                .templates
                .iter()
                .map(|template| template.hints.clone()),
        );
        let templates = template_validation::validate_all(opened.templates, limits)
            .map_err(|reason| identity.error(Phase::Open, "malformed-template", reason))?;
        let has_steps = templates.iter().any(|template| template.workflow.is_some());
        if has_steps && !identity.inspection.workflows {
            let reason = "a template has the hint `workflow`, but the plugin does not export kperf:workload/workflows; \
                          build it for the world `workflow-generator`";
            return Err(identity.error(Phase::Open, "malformed-template", reason.to_owned()));
        }
        Ok(OpenSource {
            source: opened.requests,
            templates,
            hints,
            last_arrival_ns: None,
        })
    }

    pub(super) fn map_call_result<T>(
        &self,
        plugin: &Plugin,
        phase: Phase,
        result: wasmtime::Result<Result<T, Failure>>,
    ) -> Result<T, PluginError> {
        let deadline = plugin.limits.next_timeout;
        plugin
            .identity
            .map_call_result(phase, result, self.store.data(), deadline)
    }
}

/// Limits a call to `epochs`, and renews the limit whenever the plugin has made progress reading a file, because data
/// files can be arbitrarily large.
fn extend_deadline_while_reading(store: &mut Store<Guest>, plugin: String, epochs: u64) {
    let mut previous_bytes = 0;
    store.set_epoch_deadline(epochs);
    store.epoch_deadline_callback(move |store| {
        let read_bytes = store.data().data.progress();
        if read_bytes <= previous_bytes {
            return Err(Trap::Interrupt.into());
        }
        previous_bytes = read_bytes;
        tracing::warn!(
            "plugin {plugin} is still initialising: it has read {} MiB of a large data file so far",
            read_bytes >> 20
        );
        Ok(UpdateDeadline::Continue(epochs))
    });
}

/// Limits the CPU time of each later call. Wall-clock time is not enough: on a busy machine a thread waits for a CPU
/// even though the plugin is well-behaved. CPU time is first sampled once `limit` has elapsed.
fn limit_cpu_time(store: &mut Store<Guest>, limit: Duration) {
    let mut baseline = (0, Duration::ZERO);
    store.epoch_deadline_callback(move |store| {
        let call = store.data().calls;
        let used = thread_cpu_time();
        if baseline.0 != call {
            baseline = (call, used);
        } else if used.saturating_sub(baseline.1) >= limit {
            return Err(Trap::Interrupt.into());
        }
        Ok(UpdateDeadline::Continue(to_epochs(limit)))
    });
}

fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
    time.map_or(Duration::ZERO, Duration::from)
}
