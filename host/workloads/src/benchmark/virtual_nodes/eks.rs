//! Virtual nodes on Amazon EKS. EKS deletes nodes that are unknown to EC2, unless they have the provider ID of an
//! existing EC2 instance.

use kperf_cluster::{
    api::{ApiFailure, Cluster, Code, ListLimits, PatchType, Scope, retry_idempotent},
    run_preview::Intents,
};
use kperf_engine::StopSignal;
use kperf_process::terminal;
use kperf_run::{cleanup::CleanupOutcome, output::live_progress::LiveView};
use parking_lot::Mutex;
use serde_json::{Value, json};

/// Selects the real nodes from which kperf takes the provider ID.
const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type=m4.large";

/// The provider ID of a real node, if there is one.
pub(super) async fn provider_id(cluster: &Cluster) -> Result<Option<String>, ApiFailure> {
    let nodes = cluster.resolve_kind("v1", "Node").await?;
    let scope = Scope::default().labels(INSTANCE_TYPE);
    let real_nodes = cluster.list(&nodes, &scope, ListLimits::default()).await?;
    Ok(real_nodes
        .iter()
        .find_map(|node| node["spec"]["providerID"].as_str())
        .map(str::to_owned))
}

pub(super) fn missing_provider_id_message() -> String {
    format!(
        "--eks: no node has both the label {INSTANCE_TYPE} and a provider ID; add such a node, because virtual nodes reuse its provider ID"
    )
}

/// The DaemonSets of EKS tolerate every taint, and their pods would never become ready on virtual nodes.
const DAEMON_SETS: [&str; 2] = ["aws-node", "kube-proxy"];
const NAMESPACE: &str = "kube-system";

/// Adds the requests of [`RemovedTolerations`] to a preview.
pub(in crate::benchmark) fn add_intents(intents: &mut Intents) {
    for name in DAEMON_SETS {
        let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets/{name}");
        intents.add_http("GET", &path, None);
        intents.add_http("PATCH", &path, None);
    }
}

/// The original tolerations of the DaemonSets, by name. Without them, tainted real nodes get no pod network.
#[derive(Default)]
pub(super) struct RemovedTolerations(Mutex<Vec<(&'static str, Value)>>);

impl RemovedTolerations {
    /// Removes the tolerations from those DaemonSets that exist in the cluster.
    pub(super) async fn remove(
        &self,
        cluster: &Cluster,
        stop: &StopSignal,
    ) -> Result<(), ApiFailure> {
        let kind = retry_idempotent(stop, || cluster.resolve_kind("apps/v1", "DaemonSet")).await?;
        for name in DAEMON_SETS {
            let daemon_set =
                match retry_idempotent(stop, || cluster.get(&kind, NAMESPACE, name)).await {
                    Err(failure) if failure.code == Code::NotFound => continue,
                    found => found?,
                };
            let tolerations = &daemon_set["spec"]["template"]["spec"]["tolerations"];
            if tolerations.is_null() {
                continue;
            }
            // The patch may take effect even if its response is lost.
            self.0.lock().push((name, tolerations.clone()));
            terminal::print_message(format_args!(
                "removing the tolerations of DaemonSet {name}; if this process is killed, restore them with {}",
                restore_command(name, tolerations)
            ));
            set_tolerations(cluster, name, &Value::Null, stop).await?;
        }
        Ok(())
    }

    pub(super) async fn restore(&self, cluster: &Cluster, live: &LiveView) -> CleanupOutcome {
        let mut outcome = CleanupOutcome::default();
        let removed = std::mem::take(&mut *self.0.lock());
        for (name, tolerations) in removed {
            // The cleanup must also work after the run was stopped.
            match set_tolerations(cluster, name, &tolerations, &StopSignal::new()).await {
                Ok(()) => {
                    live.print_message(&format!("restored the tolerations of DaemonSet {name}"))
                }
                Err(failure) => outcome.add(CleanupOutcome::leftovers(format!(
                    "cannot restore the tolerations of DaemonSet {name}: {failure}; run {}",
                    restore_command(name, &tolerations)
                ))),
            }
        }
        outcome
    }
}

fn to_patch(tolerations: &Value) -> String {
    json!({"spec": {"template": {"spec": {"tolerations": tolerations}}}}).to_string()
}

fn restore_command(name: &str, tolerations: &Value) -> String {
    let patch = kperf_text::shell_quote(to_patch(tolerations));
    format!("`kubectl -n {NAMESPACE} patch daemonset {name} --type merge -p {patch}`")
}

async fn set_tolerations(
    cluster: &Cluster,
    name: &str,
    tolerations: &Value,
    stop: &StopSignal,
) -> Result<(), ApiFailure> {
    let kind = retry_idempotent(stop, || cluster.resolve_kind("apps/v1", "DaemonSet")).await?;
    let patch = || {
        cluster.patch(
            &kind,
            NAMESPACE,
            name,
            "",
            PatchType::Merge,
            to_patch(tolerations),
        )
    };
    retry_idempotent(stop, patch).await.map(drop)
}
