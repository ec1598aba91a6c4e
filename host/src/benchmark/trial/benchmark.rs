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
        ClusterHost, Judged, LoadHost, NodesHost, PrometheusHost, Refuse, RunContext, RunHost,
        ServersHost, TrackingHost,
    },
    failure,
};
use serde_json::Value;

use super::{Checks, Outcome, waiter};

/// Sleeps return immediately in this test, so the timeout limits only computation.
const LONGEST: Duration = Duration::from_secs(60);

pub(super) fn check(checks: &mut Checks, plugin: &Arc<Plugin>, config: &Value) {
    checks.add("refused", || {
        let waiter = match waiter() {
            Ok(waiter) => waiter,
            Err(why) => return Outcome::Skipped(why),
        };
        let context = RunContext {
            run_id: "test".to_owned(),
            seed: 1,
            start_unix_us: 1_767_225_600_000_000,
            dry_run: false,
            labels: Vec::new(),
        };
        let host = Arc::new(Refusing::default());
        let run = plugin.run_benchmark(context, config, host.clone());
        let ended = waiter.wait(async { tokio::time::timeout(LONGEST, run).await });
        let asked = host.asked.load(Ordering::Relaxed);
        match ended {
            Err(_) => Outcome::Failed(format!(
                "the plugin is still running after {} s although every cluster call is denied",
                LONGEST.as_secs()
            )),
            Ok(Err(error)) if error.to_string().contains(REFUSAL) => {
                Outcome::Passed("terminates and propagates the error".to_owned())
            }
            // A plugin may reject a configuration that its schema allows.
            Ok(Err(error)) if asked == 0 => {
                Outcome::Skipped(format!("the plugin rejected the configuration: {error}"))
            }
            Ok(Err(error)) => Outcome::Failed(format!(
                "a cluster call was denied, but the plugin reports a different error: {error}"
            )),
            Ok(Ok(_)) if asked == 0 => Outcome::Passed("makes no cluster calls".to_owned()),
            Ok(Ok(verdict)) if verdict.passed => Outcome::Failed(
                "the benchmark passes although its cluster calls were denied".to_owned(),
            ),
            Ok(Ok(verdict)) => Outcome::Passed(format!("reports a failure: {}", verdict.message)),
        }
    });
    checks.skip(
        "a whole run",
        "try it with `kperf-host run --sim --plugin FILE`",
    );
}

const REFUSAL: &str = "denied by `plugin test`";

#[derive(Default)]
struct Refusing {
    now_ns: AtomicU64,
    asked: AtomicU64,
}

impl Refuse for Refusing {
    fn refuse(&self, _: &str) -> Failure {
        self.asked.fetch_add(1, Ordering::Relaxed);
        failure("denied", REFUSAL)
    }
}

impl ClusterHost for Refusing {}
impl TrackingHost for Refusing {}
impl LoadHost for Refusing {}
impl NodesHost for Refusing {}
impl ServersHost for Refusing {}
impl PrometheusHost for Refusing {}

#[async_trait]
impl RunHost for Refusing {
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

    async fn judge(&self, _: String, limits: Vec<String>) -> Result<Vec<Judged>, Failure> {
        let unmeasured = Judged {
            measured: None,
            unit: String::new(),
            passed: false,
        };
        Ok(vec![unmeasured; limits.len()])
    }
}
