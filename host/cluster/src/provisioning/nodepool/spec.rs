//! The specification of a node pool.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    error::PoolError,
    names::{
        CONTROLLER_LABEL, KWOK_IMAGE, MAX_NODES, NODES_PER_CONTROLLER, OWNER_LABEL, POOL_LABEL,
        TYPE_LABEL,
    },
};
use crate::api::{is_label_value, is_namespace_name};

/// Maximum length of a pool's name. With the suffix that a StatefulSet appends, it must still be a valid label value.
const MAX_NAME_LEN: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolSpec {
    /// Nodes are named `<name>-<i>`.
    pub name: String,
    pub nodes: u32,
    /// CPUs per node.
    pub cpu: u32,
    /// Memory per node.
    pub memory_gib: u32,
    /// Pod capacity per node.
    pub max_pods: u32,
    pub node_labels: BTreeMap<String, String>,
    /// The `spec.providerID` of every node. Not set if empty.
    pub shared_provider_id: String,
    /// Node affinity for the controllers: label keys with their allowed values.
    pub affinity: BTreeMap<String, Vec<String>>,
    pub kwok_image: String,
    pub nodes_per_controller: u32,
}

impl PoolSpec {
    /// Creates a spec with kperf's defaults.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            nodes: 10,
            cpu: 8,
            memory_gib: 16,
            max_pods: 110,
            node_labels: BTreeMap::new(),
            shared_provider_id: String::new(),
            affinity: BTreeMap::new(),
            kwok_image: KWOK_IMAGE.to_owned(),
            nodes_per_controller: NODES_PER_CONTROLLER,
        }
    }

    pub fn node_name(&self, index: u32) -> String {
        format!("{}-{index}", self.name)
    }

    pub fn controller_count(&self) -> u32 {
        self.nodes.div_ceil(self.nodes_per_controller.max(1))
    }

    /// Returns the name of the controller pod, in [`super::NAMESPACE`], that simulates the node at `index`. The
    /// assignment does not depend on the total number of nodes.
    pub fn controller_name(&self, index: u32) -> String {
        format!("{}-{}", self.name, index / self.nodes_per_controller.max(1))
    }

    /// Validates the spec. Uses kperf's messages where kperf has an equivalent check.
    pub fn validate(&self) -> Result<(), PoolError> {
        let invalid = |text: String| Err(PoolError::Invalid(text));
        check_name(&self.name)?;
        if self.nodes == 0 || self.cpu == 0 || self.memory_gib == 0 {
            return invalid(format!(
                "invalid count={} or cpu={} or memory={}; each must be at least 1",
                self.nodes, self.cpu, self.memory_gib
            ));
        }
        if self.nodes > MAX_NODES {
            return invalid(format!(
                "invalid node count {}: a pool can have at most {MAX_NODES} nodes",
                self.nodes
            ));
        }
        if self.max_pods == 0 {
            return invalid(format!("required max pods > 0, but got {}", self.max_pods));
        }
        if self.nodes_per_controller == 0 {
            return invalid(
                "the number of nodes per KWOK controller must be at least 1, but got 0".to_owned(),
            );
        }
        if self.kwok_image.is_empty() {
            return invalid("the KWOK controller image must not be empty".to_owned());
        }
        for (key, value) in &self.node_labels {
            check_label(key, value).map_err(|reason| {
                PoolError::Invalid(format!("node label {key}={value}: {reason}"))
            })?;
            if [TYPE_LABEL, POOL_LABEL, CONTROLLER_LABEL, OWNER_LABEL].contains(&key.as_str()) {
                return invalid(format!(
                    "node label {key}={value}: this label is reserved for identifying node pools"
                ));
            }
        }
        for (key, values) in &self.affinity {
            if values.is_empty() {
                return invalid(format!("affinity {key}: expected at least one value"));
            }
            for value in values {
                check_label(key, value).map_err(|reason| {
                    PoolError::Invalid(format!("affinity {key}={value}: {reason}"))
                })?;
            }
        }
        Ok(())
    }

    /// Describes the differences from `other`, such as `nodes=10 (not 20)`. The image and affinity of the controllers
    /// are ignored.
    pub(super) fn difference(&self, other: &Self) -> Option<String> {
        let labels = |labels: &BTreeMap<String, String>| {
            let pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
            format!("[{}]", pairs.join(","))
        };
        let provider = |id: &str| if id.is_empty() { "none" } else { id }.to_owned();
        let number = |n: u32| n.to_string();
        let differences: Vec<String> = [
            ("nodes", number(self.nodes), number(other.nodes)),
            ("cpu", number(self.cpu), number(other.cpu)),
            ("memory", number(self.memory_gib), number(other.memory_gib)),
            ("max-pods", number(self.max_pods), number(other.max_pods)),
            (
                "node-labels",
                labels(&self.node_labels),
                labels(&other.node_labels),
            ),
            (
                "provider-id",
                provider(&self.shared_provider_id),
                provider(&other.shared_provider_id),
            ),
            (
                "nodes-per-controller",
                number(self.nodes_per_controller),
                number(other.nodes_per_controller),
            ),
        ]
        .into_iter()
        .filter(|(_, actual, requested)| actual != requested)
        .map(|(name, actual, requested)| format!("{name}={actual} (not {requested})"))
        .collect();
        (!differences.is_empty()).then(|| differences.join(", "))
    }
}

pub(super) fn check_name(name: &str) -> Result<(), PoolError> {
    let reason = if name.is_empty() {
        "required non-empty name".to_owned()
    } else if name.ends_with("-controller") {
        "name can't contain -controller as suffix".to_owned()
    } else if name.len() > MAX_NAME_LEN || !is_namespace_name(name) {
        format!(
            "invalid nodepool name {name:?}: use at most {MAX_NAME_LEN} lower-case letters, digits and '-', and start and end with a letter or digit"
        )
    } else {
        return Ok(());
    };
    Err(PoolError::Invalid(reason))
}

fn check_label(key: &str, value: &str) -> Result<(), &'static str> {
    let (prefix, name) = key.rsplit_once('/').unwrap_or(("example.io", key));
    let is_domain = prefix.len() <= 253 && prefix.split('.').all(is_namespace_name);
    if !is_domain || !is_label_value(name) {
        Err("invalid label key")
    } else if !value.is_empty() && !is_label_value(value) {
        Err("invalid label value")
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
