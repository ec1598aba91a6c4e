//! Virtual nodes on Amazon EKS. EKS deletes nodes that are unknown to EC2, unless they have the provider ID of an
//! existing EC2 instance.

use kperf_cluster::api::{ApiFailure, Cluster, Code, ListBounds, PatchType, Scope};
use serde_json::json;

/// Selects the real nodes from which kperf takes the provider ID.
pub const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type=m4.large";

/// The provider ID of a real node, if there is one.
pub async fn provider_id(cluster: &Cluster) -> Result<Option<String>, ApiFailure> {
    let nodes = cluster.kind("v1", "Node").await?;
    let scope = Scope::default().labels(INSTANCE_TYPE);
    let found = cluster.list(&nodes, &scope, ListBounds::default()).await?;
    Ok(found
        .iter()
        .find_map(|node| node["spec"]["providerID"].as_str())
        .map(str::to_owned))
}

#[must_use]
pub fn no_provider_id() -> String {
    format!("--eks: no node has both the label {INSTANCE_TYPE} and a provider ID")
}

/// The DaemonSets of EKS tolerate every taint, and their pods would never become ready on virtual nodes.
const DAEMON_SETS: [&str; 2] = ["aws-node", "kube-proxy"];

/// Removes the tolerations from those EKS DaemonSets that exist in the cluster.
pub async fn keep_off_virtual_nodes(cluster: &Cluster) -> Result<(), ApiFailure> {
    let sets = cluster.kind("apps/v1", "DaemonSet").await?;
    let patch = json!({"spec": {"template": {"spec": {"tolerations": null}}}}).to_string();
    for name in DAEMON_SETS {
        let patched = cluster
            .patch(
                &sets,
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
