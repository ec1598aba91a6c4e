//! Runs a benchmark plugin: sequential code whose host calls may take arbitrarily long.
//!
//! The plugin is suspended during a host call. It is terminated if it computes for too long between two host calls
//! ([`Limits::benchmark_compute`](crate::Limits::benchmark_compute), counted in epochs), or if the caller drops the
//! future of the run.
//!
//! Each interface that a benchmark imports has a submodule, which defines the trait that a host implements for it.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use serde_json::Value;
use wasmtime::{
    Trap, UpdateDeadline,
    component::{HasSelf, Linker},
};

#[macro_use]
mod host_call_dispatch;
mod api_server_bindings;
mod cluster_bindings;
mod load_bindings;
mod node_bindings;
mod object_tracking_bindings;
mod prometheus_bindings;
mod run_context_bindings;

pub use self::{
    api_server_bindings::*, cluster_bindings::*, host_call_dispatch::UnsupportedCalls,
    load_bindings::*, node_bindings::*, object_tracking_bindings::*, prometheus_bindings::*,
    run_context_bindings::*,
};
pub use crate::bindings_v0_1::exports::kperf::benchmark::benchmark::{RunContext, Verdict};
use crate::{
    bindings_v0_1::{exports::kperf::benchmark::benchmark, kperf::benchmark as interfaces},
    error::{Phase, PluginError},
    inspect::World,
    instance_state::Guest,
    plugin::Plugin,
    wasi::{Clock, Seed},
    wasmtime_engine::to_epochs,
};

/// All interfaces that a benchmark may import. Any call may be cancelled by dropping its future.
pub trait BenchmarkHost:
    ClusterHost + TrackingHost + LoadHost + NodesHost + ServersHost + PrometheusHost + RunHost
{
}

impl<T> BenchmarkHost for T where
    T: ClusterHost + TrackingHost + LoadHost + NodesHost + ServersHost + PrometheusHost + RunHost
{
}

/// Defines the functions of all benchmark interfaces. [`Runtime::new`](crate::Runtime::new) explains why this is `#[inline]`.
#[inline]
pub(crate) fn add_to_linker(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    use interfaces::{cluster, load, nodes, prometheus, run, servers, tracking};

    cluster::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    tracking::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    load::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    nodes::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    servers::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    prometheus::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    run::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)
}

pub(crate) struct BenchmarkState {
    host: Arc<dyn BenchmarkHost>,
    /// Epochs that the plugin has spent computing since its last host call or sleep.
    pub(crate) compute_epochs: Arc<AtomicU64>,
}

impl Plugin {
    /// Runs the benchmark to completion. `config` must come from [`Plugin::resolve_config`].
    ///
    /// Must be called within a tokio runtime with time enabled. Dropping the future terminates the plugin immediately.
    pub async fn run_benchmark(
        self: &Arc<Self>,
        context: RunContext,
        config: &Value,
        host: Arc<dyn BenchmarkHost>,
    ) -> Result<Verdict, PluginError> {
        let identity = &self.identity;
        let prepared = match &self.async_component {
            Some(prepared) if identity.world == World::Benchmark => prepared,
            _ => return Err(identity.wrong_world(Phase::Run, "a benchmark")),
        };
        let limits = &self.limits;
        let seed = Seed {
            run: context.seed,
            ..Seed::default()
        };
        let mut guest = Guest::new(identity, limits, Some(seed));
        guest.clock = Clock::Real(tokio::time::Instant::now());
        guest.benchmark = Some(BenchmarkState {
            host,
            compute_epochs: Arc::default(),
        });
        let mut store = guest.into_store(&self.engine, limits.exporter_call_bytes);
        // The interface allows 20 000 open calls, and each is a handle.
        store.set_max_component_handles(21_000);
        let max_epochs = to_epochs(limits.benchmark_compute);
        store.set_epoch_deadline(1);
        store.epoch_deadline_callback(move |mut store| {
            if let Some(benchmark) = &store.data_mut().benchmark
                && benchmark.compute_epochs.fetch_add(1, Relaxed) >= max_epochs
            {
                return Err(Trap::Interrupt.into());
            }
            Ok(UpdateDeadline::Yield(1))
        });
        let run = async {
            let instance = prepared.instantiate_async(&mut store).await?;
            let benchmark = benchmark::GuestIndices::new(prepared)?.load(&mut store, &instance)?;
            benchmark
                .call_run(&mut store, &context, &config.to_string())
                .await
        };
        let result = run.await;
        identity.map_call_result(Phase::Run, result, store.data(), limits.benchmark_compute)
    }
}
