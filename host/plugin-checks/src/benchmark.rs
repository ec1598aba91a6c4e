//! Runs a benchmark against a host that denies every call. The plugin must terminate and propagate the error.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use kperf_runtime::{
    Failure, Plugin, async_trait,
    benchmark::{
        ClusterHost, Evaluation, LoadHost, NodesHost, Part, PrometheusHost, RunContext, RunHost,
        ServersHost, ThresholdStatus, TrackingHost, UnsupportedCalls,
    },
    failure,
};
use serde_json::Value;

use super::{Checks, Outcome, new_runtime};

/// Sleeps return immediately in this test, so the timeout limits only computation.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn check_denied_calls(checks: &mut Checks, plugin: &Arc<Plugin>, config: &Value) {
    checks.add("refused", || {
        let runtime = match new_runtime() {
            Ok(runtime) => runtime,
            Err(reason) => return Outcome::Skipped(reason),
        };
        let context = RunContext {
            run_id: "test".to_owned(),
            seed: 1,
            start_unix_us: 1_767_225_600_000_000,
            dry_run: false,
            labels: Vec::new(),
        };
        let host = Arc::new(DenyingHost::default());
        let run = plugin.run_benchmark(context, config, host.clone());
        let result = runtime.block_on(async { tokio::time::timeout(TIMEOUT, run).await });
        let denied_calls = host.denied_calls.load(Ordering::Relaxed);
        match result {
            Err(_) => Outcome::Failed(format!(
                "the plugin is still running after {} s although every cluster call is denied",
                TIMEOUT.as_secs()
            )),
            Ok(Err(error)) if error.to_string().contains(DENIAL_MESSAGE) => Outcome::Passed(
                "terminates and propagates the error when a cluster call is denied".to_owned(),
            ),
            // A plugin may reject a configuration that its schema allows.
            Ok(Err(error)) if denied_calls == 0 => {
                Outcome::Skipped(format!("the plugin rejected the configuration: {error}"))
            }
            Ok(Err(error)) => Outcome::Failed(format!(
                "a cluster call was denied, but the plugin reports a different error: {error}"
            )),
            Ok(Ok(_)) if denied_calls == 0 => Outcome::Passed("makes no cluster calls".to_owned()),
            Ok(Ok(verdict)) if verdict.passed => Outcome::Failed(
                "the benchmark passes although its cluster calls were denied".to_owned(),
            ),
            Ok(Ok(verdict)) => Outcome::Passed(format!("reports a failure: {}", verdict.message)),
        }
    });
}

const DENIAL_MESSAGE: &str = "denied by `plugin test`";

#[derive(Default)]
struct DenyingHost {
    now_ns: AtomicU64,
    denied_calls: AtomicU64,
}

impl UnsupportedCalls for DenyingHost {
    fn unsupported(&self, _: &str) -> Failure {
        self.denied_calls.fetch_add(1, Ordering::Relaxed);
        failure("denied", DENIAL_MESSAGE)
    }
}

impl ClusterHost for DenyingHost {}
impl TrackingHost for DenyingHost {}
impl LoadHost for DenyingHost {}
impl NodesHost for DenyingHost {}
impl ServersHost for DenyingHost {}
impl PrometheusHost for DenyingHost {}

#[async_trait]
impl RunHost for DenyingHost {
    async fn now_ns(&self) -> u64 {
        self.now_ns.load(Ordering::Relaxed)
    }

    async fn sleep(&self, ms: u64) -> Result<(), Failure> {
        let ns = ms.saturating_mul(1_000_000);
        self.now_ns.fetch_add(ns, Ordering::Relaxed);
        // Yield, so that the timeout can interrupt a plugin that only sleeps.
        tokio::task::yield_now().await;
        Ok(())
    }

    async fn sleep_unless_stalled(&self, ms: u64) -> Result<(), Failure> {
        self.sleep(ms).await
    }

    async fn evaluate(&self, _: Part, thresholds: Vec<String>) -> Result<Vec<Evaluation>, Failure> {
        let unmeasured = Evaluation {
            status: ThresholdStatus::NoSamples,
            measured: None,
            unit: String::new(),
            explanation: None,
        };
        Ok(vec![unmeasured; thresholds.len()])
    }
}
