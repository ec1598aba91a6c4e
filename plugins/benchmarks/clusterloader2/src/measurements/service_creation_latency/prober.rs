//! Probes services with `curl` from pods in the cluster, as ClusterLoader2's exec service does.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use crate::measurements::{MINUTE, SEC};

const NAMESPACE: &str = "cluster-loader";
const CONTAINER: &str = "agnhost";
const PODS: usize = 3;
const PODS_TIMEOUT_NS: u64 = 2 * MINUTE;
/// Maximum number of services that are probed concurrently.
const MAX_CONCURRENT_PROBES: usize = 10;
const RETRY_DELAY_NS: u64 = SEC;
/// Minimum time between two polls of all services.
const POLL_INTERVAL_NS: u64 = SEC / 10;
/// A service is available when each of its addresses has responded three times in a row.
const SCRIPT: &str =
    r#"for n in 1 2 3; do for address; do curl -sSg -o /dev/null "$address" || exit; done; done"#;

pub(super) struct ServiceProber {
    /// The name and node address of each exec pod.
    pods: Vec<(String, String)>,
    pod_index: usize,
    next_poll_ns: u64,
    /// Probes in flight, by object UID.
    calls: BTreeMap<String, cluster::Call>,
    retry_at_ns: BTreeMap<String, u64>,
    pub(super) available_ns: BTreeMap<String, u64>,
    /// The error of the most recent failed probe.
    pub(super) last_error: String,
}

/// Without the exec pods, the measurement only lacks the time until a service responds.
pub(in crate::measurements) fn declare_prober() {
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": NAMESPACE}});
    Need::Optional.declare_helper("apply", [deployment]);
    Need::Optional.declare_exec(NAMESPACE);
}

impl ServiceProber {
    /// Starts the exec pods, unless another measurement has started them. Fails if the pods cannot execute commands, as
    /// on virtual nodes.
    pub(super) fn start(registry: &str) -> Result<Self, Failure> {
        cluster::create_namespace(NAMESPACE, &[])?;
        let labels = json!({"feature": "exec"});
        let image = format!("{registry}/e2e-test-images/agnhost:2.32");
        let security_context = workload::pod_security::restricted_with_nonroot_user();
        let deployment = json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"namespace": NAMESPACE, "name": "exec-pod"},
            "spec": {
                "replicas": PODS,
                "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {"containers": [{"name": CONTAINER, "image": image, "securityContext": security_context}]},
                },
            },
        });
        cluster::apply(&deployment.to_string())?;
        let pods = workload::wait_for_running_pods(NAMESPACE, PODS, PODS_TIMEOUT_NS)?;
        let text = |pod: &Value, path: &str| {
            let text = pod.pointer(path).and_then(Value::as_str);
            text.unwrap_or_default().to_owned()
        };
        let pods = pods
            .iter()
            .map(|pod| (text(pod, "/metadata/name"), text(pod, "/status/hostIP")));
        let mut prober = Self {
            pods: pods.collect(),
            pod_index: 0,
            next_poll_ns: 0,
            calls: BTreeMap::new(),
            retry_at_ns: BTreeMap::new(),
            available_ns: BTreeMap::new(),
            last_error: String::new(),
        };
        workload::wait_for_reply(&prober.exec(|_| Vec::new())?)?;
        Ok(prober)
    }

    fn exec(
        &mut self,
        addresses: impl FnOnce(&str) -> Vec<String>,
    ) -> Result<cluster::Call, Failure> {
        self.pod_index = (self.pod_index + 1) % self.pods.len().max(1);
        let (pod, node) = self.pods.get(self.pod_index).cloned().unwrap_or_default();
        let shell = ["/bin/sh", "-c", SCRIPT, "sh"].map(str::to_owned);
        let urls = addresses(&node)
            .into_iter()
            .map(|address| format!("http://{address}"));
        let command: Vec<String> = shell.into_iter().chain(urls).collect();
        cluster::Call::exec(NAMESPACE, &pod, CONTAINER, &command, workload::IMMEDIATELY)
    }

    pub(super) fn start_poll_if_due(&mut self) -> bool {
        let is_due = run::now_ns() >= self.next_poll_ns;
        if is_due {
            self.next_poll_ns = run::now_ns() + POLL_INTERVAL_NS;
        }
        is_due
    }

    pub(super) fn collect_results(&mut self) {
        self.calls.retain(|uid, call| {
            match call.next(0) {
                Ok(None) => return true,
                Ok(Some(reply)) => self.available_ns.insert(uid.clone(), reply.end_ns),
                Err(failure) => {
                    self.last_error = failure.message;
                    self.retry_at_ns
                        .insert(uid.clone(), run::now_ns() + RETRY_DELAY_NS)
                }
            };
            false
        });
    }

    /// Returns when the service should be probed next, or `None` if it is available or a probe is in flight.
    pub(super) fn due_ns(&self, uid: &str) -> Option<u64> {
        let is_due = !self.available_ns.contains_key(uid) && !self.calls.contains_key(uid);
        is_due.then(|| self.retry_at_ns.get(uid).copied().unwrap_or(0))
    }

    /// Starts a probe, unless too many are in flight. `addresses` receives the address of the probing pod's node.
    pub(super) fn probe(&mut self, uid: &str, addresses: impl FnOnce(&str) -> Vec<String>) {
        if self.calls.len() < MAX_CONCURRENT_PROBES {
            match self.exec(addresses) {
                Ok(call) => drop(self.calls.insert(uid.to_owned(), call)),
                Err(failure) => self.last_error = failure.message,
            }
        }
    }
}
