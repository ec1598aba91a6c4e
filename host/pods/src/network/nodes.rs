//! Selects the nodes for workers.

use kperf_cluster::api::{
    Cluster, Scope,
    json::{is_node_ready, items_of, text_of},
};
use serde_json::Value;

use crate::{create::list, error::LaunchError};

const ZONE: &str = "topology.kubernetes.io/zone";
/// Maximum number of nodes listed in an error message.
const MAX_NAMED: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChosenNode {
    pub name: String,
    /// Zone of the node; empty if the cluster has no zones.
    pub zone: String,
}

/// A node that matches the selector but cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    pub name: String,
    /// The reason, such as `not ready`, `cordoned` or `tainted KEY=VALUE:NoSchedule`.
    pub reason: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeChoice {
    pub nodes: Vec<ChosenNode>,
    /// Sorted by name.
    pub left_out: Vec<LeftOut>,
}

/// Selects nodes by a label selector; an empty selector matches all nodes. Call [`NodeSelection::require_at_least`]
/// afterwards.
pub async fn find_nodes(
    cluster: &Cluster,
    selector: &str,
    tolerations: &[Value],
) -> Result<NodeChoice, LaunchError> {
    let scope = Scope::default().labels(selector);
    let found = list(cluster, ("v1", "Node"), &scope, "cannot list nodes").await?;
    Ok(choose(&found, tolerations))
}

/// Splits Node objects into usable and excluded nodes. `tolerations` are the tolerations of the pods.
pub fn choose(nodes: &[Value], tolerations: &[Value]) -> NodeChoice {
    let mut choice = NodeChoice::default();
    for node in nodes {
        let name = text_of(&node["metadata"]["name"]);
        match unusable(node, tolerations) {
            Some(reason) => choice.left_out.push(LeftOut { name, reason }),
            None => choice.nodes.push(ChosenNode {
                name,
                zone: text_of(&node["metadata"]["labels"][ZONE]),
            }),
        }
    }
    choice.nodes.sort_by(|a, b| a.name.cmp(&b.name));
    choice.left_out.sort_by(|a, b| a.name.cmp(&b.name));
    choice
}

impl NodeChoice {
    /// Fails if there are fewer than `min_nodes` nodes. `selector` is the selector passed to [`find_nodes`], for the
    /// message.
    pub fn enough(&self, least: usize, selector: &str) -> Result<(), LaunchError> {
        if self.nodes.len() >= least {
            return Ok(());
        }
        let which = if selector.is_empty() {
            "in the cluster".to_owned()
        } else {
            format!("with the labels {selector:?}")
        };
        let mut message = format!(
            "a network benchmark needs at least {}, and {} {which} can be used",
            kperf_text::count(least, "node"),
            match self.nodes.first() {
                None => "none".to_owned(),
                Some(node) => format!("only {}", node.name),
            }
        );
        for node in self.left_out.iter().take(MAX_NAMED) {
            message.push_str(&format!("; {} is {}", node.name, node.reason));
        }
        if self.left_out.len() > MAX_NAMED {
            message.push_str(&format!(
                "; and {} more cannot be used",
                self.left_out.len() - MAX_NAMED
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

fn unusable(node: &Value, tolerations: &[Value]) -> Option<String> {
    if !is_node_ready(node) {
        return Some("not ready".to_owned());
    }
    if node["spec"]["unschedulable"] == true {
        return Some("cordoned".to_owned());
    }
    items_of(&node["spec"]["taints"])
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
    let (key, effect) = (text_of(&toleration["key"]), text_of(&toleration["effect"]));
    let exists = toleration["operator"] == "Exists";
    (effect.is_empty() || taint["effect"] == effect.as_str())
        && (taint["key"] == key.as_str() || (key.is_empty() && exists))
        && (exists || text_of(&toleration["value"]) == text_of(&taint["value"]))
}

#[cfg(test)]
mod tests;
