//! Several benchmarks in one component.

use std::marker::PhantomData;

use kperf_sdk::{
    Failure,
    benchmark::{self, RunContext, Verdict},
    bindings::{
        exports::kperf::{benchmark::benchmark as world, core::identity},
        kperf::core::vocabulary::PluginInfo,
    },
    config,
    identity::Identity,
    serde_json::Value,
};

use crate::{info, select_plugin};

pub trait Benchmarks: 'static {
    /// All benchmarks of the component; at least one.
    const ALL: &'static [Benchmark];
}

#[derive(Clone, Copy, Debug)]
pub struct Benchmark {
    name: &'static str,
    summary: &'static str,
    schema: fn() -> Value,
    wanted_grants: fn() -> Vec<String>,
    run: fn(RunContext, String) -> Result<Verdict, Failure>,
}

impl Benchmark {
    /// Registers the benchmark `B` under one of the names in `package.metadata.kperf.plugins` of `Cargo.toml`.
    #[must_use]
    pub const fn new<B: benchmark::Benchmark>(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            summary,
            schema: || config::schema::<B::Config>(B::default_config()),
            wanted_grants: B::wanted_grants,
            run: |context, config| B::run(context, config::parse(&config)?),
        }
    }
}

/// Exports the benchmarks of a type that implements [`Benchmarks`].
#[macro_export]
macro_rules! export_benchmarks {
    ($benchmarks:ty) => {
        kperf_sdk::__export!(
            world: BENCHMARK, "component-type:kperf:benchmark",
            exports: [benchmark::benchmark => __export_kperf_benchmark_benchmark_0_1_9_cabi],
            plugin: $crate::benchmark::Component, $benchmarks
        );
    };
}

/// The component that [`export_benchmarks!`] exports.
#[derive(Debug)]
pub struct Component<B, I>(PhantomData<(B, I)>);

fn selected<B: Benchmarks>() -> &'static Benchmark {
    select_plugin(B::ALL, |benchmark| benchmark.name)
}

impl<B: Benchmarks, I: Identity> identity::Guest for Component<B, I> {
    fn describe() -> PluginInfo {
        let benchmark = selected::<B>();
        info::<I>(benchmark.name, benchmark.summary, &(benchmark.schema)())
    }
}

impl<B: Benchmarks, I: Identity> world::Guest for Component<B, I> {
    fn wanted_grants() -> Vec<String> {
        (selected::<B>().wanted_grants)()
    }

    fn run(context: RunContext, config: String) -> Result<Verdict, Failure> {
        (selected::<B>().run)(context, config)
    }
}
