//! Virtual nodes on Amazon EKS. EKS deletes nodes that are unknown to EC2, unless they have the provider ID of an
//! existing EC2 instance.

use kperf_cluster::api::{ApiFailure, Cluster, Code, ListLimits, PatchType, Scope};
use serde_json::json;

/// Selects the real nodes from which kperf takes the provider ID.
pub const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type=m4.large";

/// The provider ID of a real node, if there is one.
pub async fn provider_id(cluster: &Cluster) -> Result<Option<String>, ApiFailure> {
    let nodes = cluster.resolve_kind("v1", "Node").await?;
    let scope = Scope::default().labels(INSTANCE_TYPE);
    let real_nodes = cluster.list(&nodes, &scope, ListLimits::default()).await?;
    Ok(real_nodes
        .iter()
        .find_map(|node| node["spec"]["providerID"].as_str())
        .map(str::to_owned))
}

#[must_use]
pub fn missing_provider_id_message() -> String {
    format!(
        "--eks: no node has both the label {INSTANCE_TYPE} and a provider ID; add such a node, because virtual nodes reuse its provider ID"
    )
}

/// The DaemonSets of EKS tolerate every taint, and their pods would never become ready on virtual nodes.
const DAEMON_SETS: [&str; 2] = ["aws-node", "kube-proxy"];

/// Removes the tolerations from those EKS DaemonSets that exist in the cluster.
pub async fn remove_daemon_set_tolerations(cluster: &Cluster) -> Result<(), ApiFailure> {
    let daemon_sets = cluster.resolve_kind("apps/v1", "DaemonSet").await?;
    let patch = json!({"spec": {"template": {"spec": {"tolerations": null}}}}).to_string();
    for name in DAEMON_SETS {
        let patched = cluster
            .patch(
                &daemon_sets,
                "kube-system",
                name,
                "",
                PatchType::Merge,
                patch.clone(),
            )
            .await;
        match patched {
            Err(failure) if failure.code != Code::NotFound => return Err(failure),
            _ => {}
        }
    }
    Ok(())
}
