use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_runtime::{
    Failure, Label, Limits, PluginError, async_trait,
    benchmark::{
        Action, BenchmarkHost, BulkHandle, BulkOptions, BulkOutcome, ClusterHost, LoadHost,
        NodesHost, PrometheusHost, RunContext, RunHost, ServersHost, TrackingHost,
        UnsupportedCalls, Verdict,
    },
};
use serde_json::json;

use crate::plugin_fixtures::{limits, load};

/// A host that implements no function.
struct EmptyHost;

impl UnsupportedCalls for EmptyHost {}
impl ClusterHost for EmptyHost {}
impl TrackingHost for EmptyHost {}
impl LoadHost for EmptyHost {}
impl NodesHost for EmptyHost {}
impl ServersHost for EmptyHost {}
impl PrometheusHost for EmptyHost {}
impl RunHost for EmptyHost {}

/// A host that accepts the objects that every test benchmark creates first.
struct StubHost;

impl UnsupportedCalls for StubHost {}
impl TrackingHost for StubHost {}
impl LoadHost for StubHost {}
impl NodesHost for StubHost {}
impl ServersHost for StubHost {}
impl PrometheusHost for StubHost {}
impl RunHost for StubHost {}

#[async_trait]
impl ClusterHost for StubHost {
    async fn create_namespace(&self, _: String, _: Vec<Label>) -> Result<(), Failure> {
        Ok(())
    }

    async fn create(&self, manifest: String) -> Result<String, Failure> {
        Ok(manifest)
    }

    async fn bulk(&self, _: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure> {
        Ok(Box::new(StubBulk))
    }
}

struct StubBulk;

#[async_trait]
impl BulkHandle for StubBulk {
    async fn push(&mut self, _: Vec<Action>) -> Result<(), Failure> {
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        Ok(BulkOutcome {
            actions: 0,
            succeeded: 0,
            failed: 0,
            errors: Vec::new(),
            messages: Vec::new(),
            length_ns: 0,
            achieved_rate: 0.0,
            late: 0,
        })
    }
}

async fn run(
    host: impl BenchmarkHost + 'static,
    misbehave: &str,
    limits: Limits,
) -> Result<Verdict, PluginError> {
    let context = RunContext {
        run_id: "r1".to_owned(),
        seed: 1,
        start_unix_us: 0,
        dry_run: false,
        labels: Vec::new(),
    };
    let config = json!({"misbehave": misbehave, "ms": 100});
    let plugin = load("benchmark", limits);
    plugin.run_benchmark(context, &config, Arc::new(host)).await
}

#[tokio::test]
async fn unimplemented_host_function_returns_failure() {
    let error = run(EmptyHost, "no", limits()).await.unwrap_err();
    let expected = "function `create_namespace` is not supported by this version of kperf-host";
    assert!(error.to_string().contains(expected), "{error}");
}

/// The benchmark's own clock must advance while it sleeps.
#[tokio::test]
async fn benchmark_clock_advances_during_sleep() {
    let start = Instant::now();
    let verdict = run(StubHost, "sleep-by-clock", limits()).await.unwrap();
    assert!(verdict.passed);
    assert!(start.elapsed() >= Duration::from_millis(100));
}

#[tokio::test]
async fn busy_looping_benchmark_exceeds_compute_time_limit() {
    let limits = Limits {
        benchmark_compute: Duration::from_millis(100),
        ..limits()
    };
    // Reading the host's clock in a loop must also count as computing.
    for misbehave in ["loop", "clock"] {
        let error = run(StubHost, misbehave, limits.clone()).await.unwrap_err();
        assert_eq!(error.code(), "deadline", "{error}");
    }
}
