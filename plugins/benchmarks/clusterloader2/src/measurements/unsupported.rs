//! ClusterLoader2's methods that kperf-host does not implement. A test whose result depends on one is rejected.

use std::collections::BTreeSet;

use kperf_sdk::Failure;

use super::{Task, skip_flag};
use crate::test_config::{decode::Fields, resolved::Test};

pub(crate) const CHAOS_MONKEY: &str = "ChaosMonkey";

/// When a call affects the result in ClusterLoader2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relevance {
    /// The call only collects data.
    Never,
    /// The call has a threshold, but ClusterLoader2 skips it without Prometheus.
    WithPrometheus,
    /// The call can fail the test, or acts on the cluster.
    Always,
}

impl Relevance {
    /// Returns `None` if ClusterLoader2 has no such method.
    pub(super) fn read(method: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let mut is_enabled = |key| Ok::<_, Failure>(fields.boolean(key)? == Some(true));
        let (relevance, applies) = match method {
            "BlockProfile"
            | "CPUProfile"
            | "EtcdMetrics"
            | "KubeStateMetricsLatency"
            | "MemoryProfile"
            | "MetricsForE2E" => (Self::Never, true),
            "CiliumEndpointPropagationDelay" => {
                (Self::WithPrometheus, is_enabled("enableViolations")?)
            }
            "DnsPropagation" | "InClusterAPIServerRequestLatency" => {
                // A negative duration is read as 1 ns.
                (
                    Self::WithPrometheus,
                    fields.duration_ns("threshold")? > Some(1),
                )
            }
            "PodPeriodicCommand" => (
                Self::Always,
                is_enabled("failOnCommandError")?
                    || is_enabled("failOnExecError")?
                    || is_enabled("failOnTimeout")?,
            ),
            CHAOS_MONKEY
            | "DNSPerformanceK8sHostnames"
            | "NetworkPolicySoakMeasurement"
            | "NodeHealthTracker"
            | "RestartApiserver"
            | "WaitForResourceClaims" => (Self::Always, true),
            _ => return Ok(None),
        };
        fields.ignore_remaining();
        Ok(Some(if applies { relevance } else { Self::Never }))
    }
}

/// Rejects a test whose result depends on unsupported methods. The message names all of them.
pub fn check(
    test: &Test,
    has_prometheus: impl Fn() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let mut methods = BTreeSet::from_iter(test.has_chaos_monkey.then_some(CHAOS_MONKEY));
    for call in test.calls() {
        let is_relevant = match call.task {
            Task::Unsupported(Relevance::Always) => true,
            Task::Unsupported(Relevance::WithPrometheus) => has_prometheus()?,
            _ => false,
        };
        methods.extend(is_relevant.then_some(&*call.method));
    }
    if methods.is_empty() {
        return Ok(());
    }
    let methods = Vec::from_iter(methods);
    let message = format!(
        "the result of the test depends on {}, which kperf-host does not support; run the rest of the test with {}",
        methods.join(", "),
        skip_flag(&methods)
    );
    Err(Failure::invalid_config("testConfig", message))
}
