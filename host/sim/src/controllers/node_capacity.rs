//! Tracks the free capacity of nodes and selects a node for a pod.
//!
//! Pods with the same constraints form a class, and each class keeps its nodes sorted by utilisation, so that
//! scheduling starts at the least utilised node instead of scanning all nodes. There is one class per distinct set of
//! constraints in use, usually few; if there are too many, all are discarded.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use kperf_formats::quantity;
use serde_json::Value;

use super::scheduling_constraints::{Constraints, NodeInfo};
use crate::json_accessors::array_items;

/// Resources requested by a pod or offered by a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ResourceAmounts {
    pub(super) pods: u64,
    pub(super) cpu_milli: u64,
    pub(super) memory_bytes: u64,
}

/// Treats missing and negative quantities as 0.
fn non_negative(quantity: Option<i64>) -> u64 {
    quantity.map_or(0, |quantity| quantity.max(0).unsigned_abs())
}

impl ResourceAmounts {
    /// A pod's effective request: the sum over its containers, or the request of an init container if that is larger.
    pub(super) fn requested(spec: &Value) -> Self {
        let container_requests = |list: &'static str| {
            array_items(&spec[list]).map(|container| {
                let resources = &container["resources"];
                let request_or_limit = |key: &str| {
                    let request = &resources["requests"][key];
                    if request.is_null() {
                        resources["limits"][key].clone()
                    } else {
                        request.clone()
                    }
                };
                (
                    non_negative(quantity::parse_milli(&request_or_limit("cpu"))),
                    non_negative(quantity::parse_units(&request_or_limit("memory"))),
                )
            })
        };
        let mut amount = Self {
            pods: 1,
            ..Self::default()
        };
        for (cpu, memory) in container_requests("containers") {
            amount.cpu_milli = amount.cpu_milli.saturating_add(cpu);
            amount.memory_bytes = amount.memory_bytes.saturating_add(memory);
        }
        for (cpu, memory) in container_requests("initContainers") {
            amount.cpu_milli = amount.cpu_milli.max(cpu);
            amount.memory_bytes = amount.memory_bytes.max(memory);
        }
        amount
    }

    fn allocatable(node: &Value) -> Self {
        let resources = &node["status"]["allocatable"];
        Self {
            pods: non_negative(quantity::parse_units(&resources["pods"])),
            cpu_milli: non_negative(quantity::parse_milli(&resources["cpu"])),
            memory_bytes: non_negative(quantity::parse_units(&resources["memory"])),
        }
    }

    fn combine(self, other: Self, op: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            pods: op(self.pods, other.pods),
            cpu_milli: op(self.cpu_milli, other.cpu_milli),
            memory_bytes: op(self.memory_bytes, other.memory_bytes),
        }
    }

    fn fits(self, capacity: Self) -> bool {
        self.pods <= capacity.pods
            && self.cpu_milli <= capacity.cpu_milli
            && self.memory_bytes <= capacity.memory_bytes
    }
}

#[derive(Debug)]
struct Node {
    info: NodeInfo,
    ready: bool,
    capacity: ResourceAmounts,
}

/// The utilisation of a node's most utilised resource, in billionths.
fn utilisation(used: ResourceAmounts, capacity: ResourceAmounts) -> u64 {
    let ratio = |used: u64, capacity: u64| match (used, capacity) {
        (0, _) => 0,
        (_, 0) => FULL,
        (used, capacity) => {
            u64::try_from(u128::from(used) * u128::from(FULL) / u128::from(capacity))
                .unwrap_or(u64::MAX)
        }
    };
    if capacity.pods == 0 {
        return FULL;
    }
    ratio(used.pods, capacity.pods)
        .max(ratio(used.cpu_milli, capacity.cpu_milli))
        .max(ratio(used.memory_bytes, capacity.memory_bytes))
}

const FULL: u64 = 1_000_000_000;
/// Maximum number of cached classes. Each class must be updated when the capacity of a node changes.
const MAX_CLASSES: usize = 64;

#[derive(Debug)]
struct PodClass {
    constraints: Constraints,
    /// The nodes on which pods of this class may run, least utilised first.
    candidates: BTreeSet<(u64, Arc<str>)>,
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    nodes: HashMap<Arc<str>, Node>,
    /// Resources in use, by node. May contain nodes that do not exist yet, or no longer exist.
    used: HashMap<Arc<str>, ResourceAmounts>,
    classes: HashMap<String, PodClass>,
}

impl Nodes {
    /// Updates a node, or removes it if `value` is `None`. Returns true if the change may affect pods.
    pub(super) fn set(&mut self, name: &str, value: Option<&Value>) -> bool {
        let next = value.map(|value| Node {
            info: NodeInfo::from_node(value),
            ready: array_items(&value["status"]["conditions"])
                .any(|c| c["type"] == "Ready" && c["status"] == "True"),
            capacity: ResourceAmounts::allocatable(value),
        });
        let unchanged = match (self.nodes.get(name), &next) {
            (Some(old), Some(new)) => {
                old.info == new.info && old.ready == new.ready && old.capacity == new.capacity
            }
            (None, None) => true,
            _ => false,
        };
        if unchanged {
            return false;
        }
        let key: Arc<str> = name.into();
        let used = self.used.get(name).copied().unwrap_or_default();
        if let Some(old) = self.nodes.remove(name) {
            let entry = (utilisation(used, old.capacity), Arc::clone(&key));
            for class in self.classes.values_mut() {
                class.candidates.remove(&entry);
            }
        }
        if let Some(node) = next {
            for class in self.classes.values_mut() {
                if node.ready && class.constraints.unschedulable_reason(&node.info).is_none() {
                    let entry = (utilisation(used, node.capacity), Arc::clone(&key));
                    class.candidates.insert(entry);
                }
            }
            self.nodes.insert(key, node);
        }
        true
    }

    pub(super) fn reserve(&mut self, name: &str, amount: ResourceAmounts) {
        self.update_used(name, |used| used.combine(amount, u64::saturating_add));
    }

    pub(super) fn release(&mut self, name: &str, amount: ResourceAmounts) {
        self.update_used(name, |used| used.combine(amount, u64::saturating_sub));
    }

    fn update_used(&mut self, name: &str, update: impl Fn(ResourceAmounts) -> ResourceAmounts) {
        let before = self.used.get(name).copied().unwrap_or_default();
        let after = update(before);
        let key: Arc<str> = name.into();
        if after == ResourceAmounts::default() {
            self.used.remove(name);
        } else {
            self.used.insert(Arc::clone(&key), after);
        }
        let Some(node) = self.nodes.get(name) else {
            return;
        };
        let old_entry = (utilisation(before, node.capacity), Arc::clone(&key));
        let new_entry = (utilisation(after, node.capacity), key);
        if old_entry == new_entry {
            return;
        }
        for class in self.classes.values_mut() {
            if class.candidates.remove(&old_entry) {
                class.candidates.insert(new_entry.clone());
            }
        }
    }

    /// Selects the least utilised node with enough capacity for a pod. If there is none, returns the scheduler's
    /// message.
    pub(super) fn select(
        &mut self,
        constraints: &Constraints,
        pinned: Option<&str>,
        amount: ResourceAmounts,
    ) -> Result<Arc<str>, String> {
        if let Some(name) = pinned {
            let found = self.nodes.get_key_value(name).filter(|(_, node)| {
                node.ready
                    && constraints.unschedulable_reason(&node.info).is_none()
                    && self.has_capacity(name, amount)
            });
            return match found {
                Some((name, _)) => Ok(Arc::clone(name)),
                None => Err(self.unschedulable_message(constraints, amount)),
            };
        }
        let signature = constraints.signature();
        if !self.classes.contains_key(&signature) && self.classes.len() >= MAX_CLASSES {
            self.classes.clear();
        }
        let (nodes, used) = (&self.nodes, &self.used);
        let class = self.classes.entry(signature).or_insert_with(|| PodClass {
            candidates: nodes
                .iter()
                .filter(|(_, node)| {
                    node.ready && constraints.unschedulable_reason(&node.info).is_none()
                })
                .map(|(name, node)| {
                    let used = used.get(name).copied().unwrap_or_default();
                    (utilisation(used, node.capacity), Arc::clone(name))
                })
                .collect(),
            constraints: constraints.clone(),
        });
        // Nodes are sorted by utilisation, so all nodes after the first full one are full too.
        let chosen = class
            .candidates
            .iter()
            .take_while(|(utilisation, _)| *utilisation < FULL)
            .map(|(_, name)| name)
            .find(|name| fits_on_node(nodes, used, name, amount))
            .cloned();
        chosen.ok_or_else(|| self.unschedulable_message(constraints, amount))
    }

    fn has_capacity(&self, name: &str, amount: ResourceAmounts) -> bool {
        fits_on_node(&self.nodes, &self.used, name, amount)
    }

    fn unschedulable_message(&self, constraints: &Constraints, amount: ResourceAmounts) -> String {
        let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, node) in &self.nodes {
            let reason = match constraints.unschedulable_reason(&node.info) {
                Some(reason) => reason,
                None if !node.ready => "node(s) were not ready",
                None if !self.has_capacity(name, amount) => "node(s) had insufficient resources",
                None => "node(s) didn't satisfy plugin(s) [NodeAffinity]",
            };
            *reasons.entry(reason).or_default() += 1;
        }
        let reasons: Vec<String> = reasons
            .iter()
            .map(|(reason, count)| format!("{count} {reason}"))
            .collect();
        let total = self.nodes.len();
        if reasons.is_empty() {
            return "no nodes available to schedule pods".to_owned();
        }
        format!("0/{total} nodes are available: {}.", reasons.join(", "))
    }

    /// All nodes, whether ready or not.
    pub(super) fn iter(&self) -> impl Iterator<Item = &NodeInfo> {
        self.nodes.values().map(|node| &node.info)
    }

    pub(super) fn get(&self, name: &str) -> Option<&NodeInfo> {
        self.nodes.get(name).map(|node| &node.info)
    }
}

fn fits_on_node(
    nodes: &HashMap<Arc<str>, Node>,
    used: &HashMap<Arc<str>, ResourceAmounts>,
    name: &str,
    amount: ResourceAmounts,
) -> bool {
    let used = used.get(name).copied().unwrap_or_default();
    nodes.get(name).is_some_and(|node| {
        used.combine(amount, u64::saturating_add)
            .fits(node.capacity)
    })
}

#[cfg(test)]
mod tests;
