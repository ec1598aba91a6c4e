//! State of a plugin instance: its limits, WASI, log, sinks (for an exporter) and host (for a benchmark).

use std::sync::Arc;

use wasmtime::{
    ResourceLimiter, Store,
    component::{Component, HasSelf, Instance, Linker, ResourceTable},
};
use wasmtime_wasi::WasiCtx;

use crate::{
    benchmark,
    bindings_v0_1::{
        exports::kperf::{
            self as exports,
            report::exporter,
            tool::tool,
            workload::{arrivals, feedback, generator, workflows},
        },
        kperf::{core::logging, report, workload},
    },
    data_files::DataState,
    denied_imports,
    discovery::Discovery,
    exporter_data::Reports,
    exporter_sink::Sinks,
    generator_counters::GeneratorCounters,
    inspect::{Inspection, World},
    limits::Limits,
    plugin_log::Log,
    wasi::{self, CapturedStream, Clock, Seed, Tail},
    wasmtime_errors::PluginIdentity,
};

/// The data that wasmtime stores with an instance.
pub(crate) struct Guest {
    pub(crate) wasi: WasiCtx,
    pub(crate) clock: Clock,
    pub(crate) table: ResourceTable,
    pub(crate) log: Log,
    pub(crate) stderr: Tail,
    pub(crate) limiter: MemoryLimiter,
    pub(crate) sinks: Option<Arc<dyn Sinks>>,
    pub(crate) outputs_open: usize,
    pub(crate) outputs_finished: usize,
    /// Number of outputs that were written to but not finished, including dropped outputs.
    pub(crate) outputs_unfinished: usize,
    /// The reports that an exporter can read when it finishes.
    pub(crate) reports: Option<Arc<Reports>>,
    pub(crate) benchmark: Option<benchmark::BenchmarkState>,
    pub(crate) data: DataState,
    pub(crate) discovery: Option<Arc<dyn Discovery>>,
    /// Zero outside of a generator's `open`.
    pub(crate) discovery_calls_left: u32,
    pub(crate) counters: GeneratorCounters,
    /// Counts the calls that have a CPU time limit, so that the epoch callback can detect a new call.
    pub(crate) calls: u64,
    pub(crate) limits: Arc<Limits>,
}

impl Guest {
    /// `seed` is `None` for exporters; see [`wasi::context`].
    pub(crate) fn new(plugin: &PluginIdentity, limits: &Arc<Limits>, seed: Option<Seed>) -> Self {
        // A component with several plugins selects one by its program name, as BusyBox does.
        let manifest = plugin.inspection.manifest.as_ref();
        let program_name = manifest.map(|manifest| manifest.name.as_str());
        Self::with_names(&plugin.name, program_name, limits, seed)
    }

    pub(crate) fn with_names(
        plugin: &str,
        program_name: Option<&str>,
        limits: &Arc<Limits>,
        seed: Option<Seed>,
    ) -> Self {
        let log = Log::new(plugin, limits);
        let stderr = Tail::new(limits.stderr_bytes);
        let printed = |tail| CapturedStream {
            log: log.clone(),
            tail,
        };
        Self {
            wasi: wasi::context(
                program_name,
                seed,
                printed(None),
                printed(Some(stderr.clone())),
            ),
            clock: Clock::Virtual(0),
            table: ResourceTable::new(),
            log,
            stderr,
            limiter: MemoryLimiter::new(limits),
            sinks: None,
            outputs_open: 0,
            outputs_finished: 0,
            outputs_unfinished: 0,
            reports: None,
            benchmark: None,
            calls: 0,
            data: DataState::default(),
            discovery: None,
            discovery_calls_left: 0,
            counters: GeneratorCounters::default(),
            limits: Arc::clone(limits),
        }
    }

    /// Creates a wasmtime store with this state and applies the limits to it.
    pub(crate) fn into_store(self, engine: &wasmtime::Engine, call_bytes: usize) -> Store<Self> {
        let mut store = Store::new(engine, self);
        store.limiter(|guest| &mut guest.limiter);
        store.set_hostcall_fuel(call_bytes);
        // Outputs, trackers, streams and sources are handles. Only a faulty plugin needs more than a thousand.
        store.set_max_component_handles(1000);
        store
    }
}

/// Denies memory growth above the limits. A denial does not end the call: garbage collectors grow the heap up to the
/// limit and collect when growth fails. If the call traps later, the recorded denial explains the trap.
pub(crate) struct MemoryLimiter {
    memory_bytes: Budget,
    table_elements: Budget,
    core_instances: usize,
    /// The size that memory would have reached in this call if growth had not been denied.
    pub(crate) denied_bytes: Option<u64>,
}

struct Budget {
    used: u64,
    limit: u64,
}

impl Budget {
    /// Grows to `desired` if the limit allows it; otherwise returns the total size that was denied.
    fn grow(&mut self, current: usize, desired: usize) -> Result<(), u64> {
        let additional = desired.saturating_sub(current) as u64;
        let total = self.used.saturating_add(additional);
        if total > self.limit {
            return Err(total);
        }
        self.used = total;
        Ok(())
    }
}

impl MemoryLimiter {
    fn new(limits: &Limits) -> Self {
        let budget = |limit| Budget { used: 0, limit };
        Self {
            memory_bytes: budget(limits.memory_bytes),
            table_elements: budget(limits.table_elements),
            core_instances: limits.core_instances,
            denied_bytes: None,
        }
    }

    /// Bytes in use, and their limit.
    pub(crate) fn memory(&self) -> (u64, u64) {
        (self.memory_bytes.used, self.memory_bytes.limit)
    }
}

impl ResourceLimiter for MemoryLimiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let grown = self.memory_bytes.grow(current, desired);
        self.denied_bytes = grown.err().or(self.denied_bytes);
        Ok(grown.is_ok())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        Ok(self.table_elements.grow(current, desired).is_ok())
    }

    fn instances(&self) -> usize {
        self.core_instances
    }

    fn tables(&self) -> usize {
        self.core_instances
    }

    fn memories(&self) -> usize {
        self.core_instances
    }
}

/// Used for generators and tools, and for every plugin when `describe` is called.
pub(crate) fn sync_linker(engine: &wasmtime::Engine) -> wasmtime::Result<Linker<Guest>> {
    let mut linker = Linker::new(engine);
    wasi::add_to_sync_linker(&mut linker)?;
    logging::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    workload::data::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    workload::counters::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    workload::discovery::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    Ok(linker)
}

pub(crate) fn exporter_linker(engine: &wasmtime::Engine) -> wasmtime::Result<Linker<Guest>> {
    let mut linker = Linker::new(engine);
    wasi::add_to_exporter_linker(&mut linker)?;
    logging::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    report::sink::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    report::samples::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    Ok(linker)
}

/// Adds the functions of some interfaces to a linker.
pub(crate) type AddToLinker = fn(&mut Linker<Guest>) -> wasmtime::Result<()>;

pub(crate) fn benchmark_linker(
    engine: &wasmtime::Engine,
    add_benchmark_interfaces: AddToLinker,
) -> wasmtime::Result<Linker<Guest>> {
    let mut linker = Linker::new(engine);
    wasi::add_to_benchmark_linker(&mut linker)?;
    logging::add_to_linker::<Guest, HasSelf<Guest>>(&mut linker, |guest| guest)?;
    add_benchmark_interfaces(&mut linker)?;
    Ok(linker)
}

/// A component with linked imports, which is cheap to instantiate.
pub(crate) type LinkedComponent = wasmtime::component::InstancePre<Guest>;

/// Adds stubs that reject calls of imports that the component must not use. `denied_prefixes` selects the imports by
/// name.
pub(crate) fn with_denied_imports(
    linker: &Linker<Guest>,
    component: &Component,
    denied_prefixes: &[&str],
) -> wasmtime::Result<Linker<Guest>> {
    let mut linker = linker.clone();
    denied_imports::add_to_linker(&mut linker, component, denied_prefixes)?;
    Ok(linker)
}

/// Fails if an exported function that the host calls does not have the type that the interface declares.
pub(crate) fn check_exports(
    inspection: &Inspection,
    prepared: &LinkedComponent,
    store: &mut Store<Guest>,
    instance: &Instance,
) -> wasmtime::Result<()> {
    match inspection.world {
        World::Exporter => {
            exporter::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
        }
        World::Benchmark => {
            exports::benchmark::benchmark::GuestIndices::new(prepared)?
                .load(&mut *store, instance)?;
        }
        World::Tool => {
            tool::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
        }
        World::Generator
        | World::ReactiveGenerator
        | World::ReplayGenerator
        | World::ReactiveReplayGenerator
        | World::WorkflowGenerator => {
            generator::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
        }
    }
    if inspection.feedback {
        feedback::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
    }
    if inspection.arrivals {
        arrivals::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
    }
    if inspection.workflows {
        workflows::GuestIndices::new(prepared)?.load(&mut *store, instance)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limit_applies_to_sum_of_wasm_memories() {
        let limits = Limits {
            memory_bytes: 100,
            ..Limits::default()
        };
        let mut limiter = MemoryLimiter::new(&limits);
        assert!(limiter.memory_growing(0, 60, None).unwrap());
        assert!(limiter.memory_growing(0, 40, None).unwrap());
        assert!(!limiter.memory_growing(40, 41, None).unwrap());
        assert_eq!(limiter.denied_bytes, Some(101));
    }
}
