//! Selects the nodes for workers.

use kperf_cluster::api::{
    Cluster, Scope,
    json_accessors::{array_items, is_node_ready, string_or_empty},
};
use serde_json::Value;

use crate::{create_and_list::list, error::LaunchError};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// Maximum number of nodes listed in an error message.
const MAX_LISTED_NODES: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedNode {
    pub name: String,
    /// Zone of the node; empty if the cluster has no zones.
    pub zone: String,
}

/// A node that matches the selector but cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExcludedNode {
    pub name: String,
    /// The reason, such as `not ready`, `cordoned` or `tainted KEY=VALUE:NoSchedule`.
    pub reason: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSelection {
    pub nodes: Vec<SelectedNode>,
    /// Sorted by name.
    pub excluded: Vec<ExcludedNode>,
}

/// Selects nodes by a label selector; an empty selector matches all nodes. Call [`NodeSelection::require_at_least`]
/// afterwards.
pub async fn find_nodes(
    cluster: &Cluster,
    selector: &str,
    tolerations: &[Value],
) -> Result<NodeSelection, LaunchError> {
    let scope = Scope::default().labels(selector);
    let nodes = list(cluster, ("v1", "Node"), &scope, "cannot list nodes").await?;
    Ok(select_nodes(&nodes, tolerations))
}

/// Splits Node objects into usable and excluded nodes. `tolerations` are the tolerations of the pods.
pub fn select_nodes(nodes: &[Value], tolerations: &[Value]) -> NodeSelection {
    let mut selection = NodeSelection::default();
    for node in nodes {
        let name = string_or_empty(&node["metadata"]["name"]);
        match exclusion_reason(node, tolerations) {
            Some(reason) => selection.excluded.push(ExcludedNode { name, reason }),
            None => selection.nodes.push(SelectedNode {
                name,
                zone: string_or_empty(&node["metadata"]["labels"][ZONE_LABEL]),
            }),
        }
    }
    selection.nodes.sort_by(|a, b| a.name.cmp(&b.name));
    selection.excluded.sort_by(|a, b| a.name.cmp(&b.name));
    selection
}

impl NodeSelection {
    /// Fails if there are fewer than `min_nodes` nodes. `selector` is the selector passed to [`find_nodes`], for the
    /// message.
    pub fn require_at_least(&self, min_nodes: usize, selector: &str) -> Result<(), LaunchError> {
        if self.nodes.len() >= min_nodes {
            return Ok(());
        }
        let qualifier = if selector.is_empty() {
            "in the cluster".to_owned()
        } else {
            format!("with the labels {selector:?}")
        };
        let mut message = format!(
            "a network benchmark needs at least {}, but {} {qualifier} can be used",
            kperf_text::count(min_nodes, "node"),
            match self.nodes.first() {
                None => "none".to_owned(),
                Some(node) => format!("only {}", node.name),
            }
        );
        for node in self.excluded.iter().take(MAX_LISTED_NODES) {
            message.push_str(&format!("; {} is {}", node.name, node.reason));
        }
        if self.excluded.len() > MAX_LISTED_NODES {
            message.push_str(&format!(
                "; other unusable nodes: {}",
                self.excluded.len() - MAX_LISTED_NODES
            ));
        }
        message.push_str(if selector.is_empty() {
            "; add nodes or tolerations"
        } else {
            "; add these labels to nodes, or select other nodes with --node-labels (empty selects all nodes)"
        });
        Err(LaunchError::Nodes(message))
    }
}

fn exclusion_reason(node: &Value, tolerations: &[Value]) -> Option<String> {
    if !is_node_ready(node) {
        return Some("not ready".to_owned());
    }
    if node["spec"]["unschedulable"] == true {
        return Some("cordoned".to_owned());
    }
    array_items(&node["spec"]["taints"])
        .filter(|taint| taint["effect"] != "PreferNoSchedule")
        .find(|taint| {
            !tolerations
                .iter()
                .any(|toleration| tolerates(toleration, taint))
        })
        .map(|taint| {
            let text = |key: &str| taint[key].as_str().unwrap_or_default();
            format!(
                "tainted {}={}:{}",
                text("key"),
                text("value"),
                text("effect")
            )
        })
}

/// Returns whether a toleration matches a taint, by the scheduler's rules.
fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let (key, effect) = (
        string_or_empty(&toleration["key"]),
        string_or_empty(&toleration["effect"]),
    );
    let exists = toleration["operator"] == "Exists";
    (effect.is_empty() || taint["effect"] == effect.as_str())
        && (taint["key"] == key.as_str() || (key.is_empty() && exists))
        && (exists || string_or_empty(&toleration["value"]) == string_or_empty(&taint["value"]))
}

#[cfg(test)]
mod tests;
