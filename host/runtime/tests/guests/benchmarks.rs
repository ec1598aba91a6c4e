use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_runtime::{
    Failure, Label, Limits, PluginError, async_trait,
    benchmark::{
        Action, BenchmarkHost, BulkHandle, BulkOptions, BulkOutcome, ClusterHost, LoadHost,
        NodesHost, PrometheusHost, Refuse, RunContext, RunHost, ServersHost, TrackingHost, Verdict,
    },
};
use serde_json::json;

use crate::components::{limits, load};

/// A host that implements no function.
struct Nothing;

impl Refuse for Nothing {}
impl ClusterHost for Nothing {}
impl TrackingHost for Nothing {}
impl LoadHost for Nothing {}
impl NodesHost for Nothing {}
impl ServersHost for Nothing {}
impl PrometheusHost for Nothing {}
impl RunHost for Nothing {}

/// A host that accepts the objects that every test benchmark creates first.
struct Cluster;

impl Refuse for Cluster {}
impl TrackingHost for Cluster {}
impl LoadHost for Cluster {}
impl NodesHost for Cluster {}
impl ServersHost for Cluster {}
impl PrometheusHost for Cluster {}
impl RunHost for Cluster {}

#[async_trait]
impl ClusterHost for Cluster {
    async fn create_namespace(&self, _: String, _: Vec<Label>) -> Result<(), Failure> {
        Ok(())
    }

    async fn create(&self, manifest: String) -> Result<String, Failure> {
        Ok(manifest)
    }

    async fn bulk(&self, _: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure> {
        Ok(Box::new(Bulk))
    }
}

struct Bulk;

#[async_trait]
impl BulkHandle for Bulk {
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
async fn a_host_refuses_functions_that_it_does_not_have() {
    let error = run(Nothing, "no", limits()).await.unwrap_err();
    let said = "function `create_namespace` is not supported by this host";
    assert!(error.to_string().contains(said), "{error}");
}

/// The benchmark's own clock must advance while it sleeps.
#[tokio::test]
async fn a_benchmark_sleeps_by_its_clock() {
    let begin = Instant::now();
    let verdict = run(Cluster, "sleep-by-clock", limits()).await.unwrap();
    assert!(verdict.passed);
    assert!(begin.elapsed() >= Duration::from_millis(100));
}

#[tokio::test]
async fn a_benchmark_that_only_computes_is_ended() {
    let limits = Limits {
        benchmark_compute: Duration::from_millis(100),
        ..limits()
    };
    // Reading the host's clock in a loop must also count as computing.
    for misbehave in ["loop", "clock"] {
        let error = run(Cluster, misbehave, limits.clone()).await.unwrap_err();
        assert_eq!(error.code(), "deadline", "{error}");
    }
}
