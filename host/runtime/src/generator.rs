//! An instance of a generator plugin: instantiation, opening sources, and the time limits of calls.
//!
//! The calls between requests are `#[inline]`, so that they are compiled in `kperf-generator`, which is optimised for speed.

use std::{sync::Arc, time::Duration};

use kperf_request::SourceError;
use nix::time::{ClockId, clock_gettime};
use wasmtime::{Store, Trap, UpdateDeadline, component::ResourceAny};

use crate::{
    Label,
    bindings_v0_1::{
        exports::kperf::workload::{arrivals, feedback, generator, workflows},
        kperf::workload::requests as wit,
    },
    data_files::DataFiles,
    discovery::{self, Discovery},
    error::{Phase, PluginError},
    host_call_failure::Failure,
    instance_state::Guest,
    plugin::Plugin,
    wasi::Seed,
    wasmtime_engine::to_epochs,
};

/// The largest integer that is exact in languages that store all numbers as doubles.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// Maximum number of sources per instance: each source is a handle, and wasmtime limits the handles of an instance.
const MAX_SOURCES_PER_INSTANCE: u32 = 500;

#[derive(Clone, Debug, Default)]
pub struct OpenContext {
    /// Seed of the run. Plugins receive only its low 53 bits.
    pub seed: u64,
    /// Zero-based index of the phase. WASI's random numbers depend on it; the seed does not.
    pub phase: u32,
    /// Zero-based index of the shard.
    pub shard: u32,
    pub shards: u32,
    /// Response timeout of a client; zero = no limit.
    pub deadline: Duration,
    /// Labels such as `run-id`, `phase` and `entry`.
    pub labels: Vec<Label>,
    /// Files that the plugin may read.
    pub files: Option<Arc<dyn DataFiles>>,
    /// Resolves kinds. With `None`, the plugin receives [guesses](crate::ApiResource::guess).
    pub discovery: Option<Arc<dyn Discovery>>,
}

/// A source that is open in a [`GeneratorInstance`]: the stream of requests that the plugin creates for one configuration.
#[derive(Clone, Copy)]
pub struct SourceHandle(ResourceAny);

/// A running generator plugin. The caller must validate the results of its calls.
pub struct GeneratorInstance {
    store: Store<Guest>,
    generator: generator::Guest,
    feedback: Option<feedback::Guest>,
    arrivals: Option<arrivals::Guest>,
    workflows: Option<workflows::Guest>,
    /// Number of sources opened so far, including those that were dropped.
    sources: u32,
}

impl GeneratorInstance {
    /// True if another source fits. Most of the memory must still be free, because open sources may need more later.
    pub fn has_capacity(&self) -> bool {
        let (used, limit) = self.store.data().limiter.memory();
        self.sources < MAX_SOURCES_PER_INSTANCE && used < limit / 8
    }

    pub fn new(plugin: &Plugin, context: &OpenContext) -> Result<Self, PluginError> {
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

    pub fn open(
        &mut self,
        plugin: &Plugin,
        context: &OpenContext,
        config: &str,
    ) -> Result<(SourceHandle, Vec<wit::Template>), PluginError> {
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
        Ok((SourceHandle(opened.requests), opened.templates))
    }

    #[inline]
    pub fn next(
        &mut self,
        plugin: &Plugin,
        source: SourceHandle,
        limit: u32,
    ) -> Result<wit::Batch, PluginError> {
        let store = start_call(&mut self.store, plugin);
        let batch = self.generator.source().call_next(store, source.0, limit);
        self.map_call_result(plugin, Phase::Next, batch)
    }

    #[inline]
    pub fn observe(
        &mut self,
        plugin: &Plugin,
        source: SourceHandle,
        outcomes: &wit::Outcomes,
    ) -> Result<(), PluginError> {
        let Some(feedback) = &self.feedback else {
            return Ok(());
        };
        let observed =
            feedback.call_observe(start_call(&mut self.store, plugin), source.0, outcomes);
        self.map_call_result(plugin, Phase::Observe, observed)
    }

    #[inline]
    pub fn schedule(
        &mut self,
        plugin: &Plugin,
        source: SourceHandle,
        limit: u32,
    ) -> Result<Vec<u64>, PluginError> {
        let Some(arrivals) = &self.arrivals else {
            return Ok(Vec::new());
        };
        let offsets = arrivals.call_schedule(start_call(&mut self.store, plugin), source.0, limit);
        self.map_call_result(plugin, Phase::Schedule, offsets)
    }

    #[inline]
    pub fn advance(
        &mut self,
        plugin: &Plugin,
        source: SourceHandle,
        outcome: &workflows::StepOutcome,
    ) -> Result<workflows::Action, PluginError> {
        let Some(workflows) = &self.workflows else {
            return Ok(workflows::Action::Succeed);
        };
        let action = workflows.call_advance(start_call(&mut self.store, plugin), source.0, outcome);
        self.map_call_result(plugin, Phase::Advance, action)
    }

    pub fn take_counters(&mut self) -> Vec<(String, u64)> {
        self.store.data_mut().counters.take()
    }

    fn map_call_result<T>(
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

impl From<PluginError> for SourceError {
    fn from(error: PluginError) -> Self {
        Self {
            code: error.code().to_owned(),
            message: error.to_string(),
        }
    }
}

/// Applies the time limit [`Limits::next_timeout`](crate::Limits::next_timeout) to the next call.
#[inline]
fn start_call<'a>(store: &'a mut Store<Guest>, plugin: &Plugin) -> &'a mut Store<Guest> {
    store.set_epoch_deadline(to_epochs(plugin.limits.next_timeout));
    let guest = store.data_mut();
    guest.calls += 1;
    guest.limiter.denied_bytes = None;
    store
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
    // The number of the call that was last sampled, and the thread's CPU time at its first sample.
    let mut sampled_call = 0;
    let mut used_at_first_sample = Duration::ZERO;
    store.epoch_deadline_callback(move |store| {
        let call = store.data().calls;
        let used = thread_cpu_time();
        if sampled_call != call {
            sampled_call = call;
            used_at_first_sample = used;
        } else if used.saturating_sub(used_at_first_sample) >= limit {
            return Err(Trap::Interrupt.into());
        }
        Ok(UpdateDeadline::Continue(to_epochs(limit)))
    });
}

fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
    time.map_or(Duration::ZERO, Duration::from)
}
