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

use super::fit::{Constraints, NodeFacts};
use crate::json::items_of;

/// Resources requested by a pod or offered by a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Amount {
    pub(super) pods: u64,
    pub(super) cpu_milli: u64,
    pub(super) memory_bytes: u64,
}

/// Treats missing and negative quantities as 0.
fn at_least_none(quantity: Option<i64>) -> u64 {
    quantity.map_or(0, |quantity| quantity.max(0).unsigned_abs())
}

impl Amount {
    /// A pod's effective request: the sum over its containers, or the request of an init container if that is larger.
    pub(super) fn requested(spec: &Value) -> Self {
        let of = |list: &'static str| {
            items_of(&spec[list]).map(|container| {
                let resources = &container["resources"];
                let asked = |key: &str| {
                    let request = &resources["requests"][key];
                    if request.is_null() {
                        resources["limits"][key].clone()
                    } else {
                        request.clone()
                    }
                };
                (
                    at_least_none(quantity::milli(&asked("cpu"))),
                    at_least_none(quantity::whole(&asked("memory"))),
                )
            })
        };
        let mut amount = Self {
            pods: 1,
            ..Self::default()
        };
        for (cpu, memory) in of("containers") {
            amount.cpu_milli = amount.cpu_milli.saturating_add(cpu);
            amount.memory_bytes = amount.memory_bytes.saturating_add(memory);
        }
        for (cpu, memory) in of("initContainers") {
            amount.cpu_milli = amount.cpu_milli.max(cpu);
            amount.memory_bytes = amount.memory_bytes.max(memory);
        }
        amount
    }

    fn allocatable(node: &Value) -> Self {
        let resources = &node["status"]["allocatable"];
        Self {
            pods: at_least_none(quantity::whole(&resources["pods"])),
            cpu_milli: at_least_none(quantity::milli(&resources["cpu"])),
            memory_bytes: at_least_none(quantity::whole(&resources["memory"])),
        }
    }

    fn combine(self, other: Self, by: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            pods: by(self.pods, other.pods),
            cpu_milli: by(self.cpu_milli, other.cpu_milli),
            memory_bytes: by(self.memory_bytes, other.memory_bytes),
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
    facts: NodeFacts,
    ready: bool,
    capacity: Amount,
}

/// The utilisation of a node's most utilised resource, in billionths.
fn fullness(used: Amount, capacity: Amount) -> u64 {
    let share = |used: u64, capacity: u64| match (used, capacity) {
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
    share(used.pods, capacity.pods)
        .max(share(used.cpu_milli, capacity.cpu_milli))
        .max(share(used.memory_bytes, capacity.memory_bytes))
}

const FULL: u64 = 1_000_000_000;
/// Maximum number of cached classes. Each class must be updated when the capacity of a node changes.
const MAX_CLASSES: usize = 64;

#[derive(Debug)]
struct Class {
    constraints: Constraints,
    /// The nodes on which pods of this class may run, least utilised first.
    order: BTreeSet<(u64, Arc<str>)>,
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    nodes: HashMap<Arc<str>, Node>,
    /// Resources in use, by node. May contain nodes that do not exist yet, or no longer exist.
    used: HashMap<Arc<str>, Amount>,
    classes: HashMap<String, Class>,
}

impl Nodes {
    /// Updates a node, or removes it if `value` is `None`. Returns true if the change may affect pods.
    pub(super) fn set(&mut self, name: &str, value: Option<&Value>) -> bool {
        let next = value.map(|value| Node {
            facts: NodeFacts::read(value),
            ready: items_of(&value["status"]["conditions"])
                .any(|c| c["type"] == "Ready" && c["status"] == "True"),
            capacity: Amount::allocatable(value),
        });
        let same = match (self.nodes.get(name), &next) {
            (Some(old), Some(new)) => {
                old.facts == new.facts && old.ready == new.ready && old.capacity == new.capacity
            }
            (None, None) => true,
            _ => false,
        };
        if same {
            return false;
        }
        let key: Arc<str> = name.into();
        let used = self.used.get(name).copied().unwrap_or_default();
        if let Some(old) = self.nodes.remove(name) {
            let at = (fullness(used, old.capacity), Arc::clone(&key));
            for class in self.classes.values_mut() {
                class.order.remove(&at);
            }
        }
        if let Some(node) = next {
            for class in self.classes.values_mut() {
                if node.ready && class.constraints.refusal(&node.facts).is_none() {
                    let at = (fullness(used, node.capacity), Arc::clone(&key));
                    class.order.insert(at);
                }
            }
            self.nodes.insert(key, node);
        }
        true
    }

    pub(super) fn occupy(&mut self, name: &str, amount: Amount) {
        self.change(name, |used| used.combine(amount, u64::saturating_add));
    }

    pub(super) fn vacate(&mut self, name: &str, amount: Amount) {
        self.change(name, |used| used.combine(amount, u64::saturating_sub));
    }

    fn change(&mut self, name: &str, change: impl Fn(Amount) -> Amount) {
        let before = self.used.get(name).copied().unwrap_or_default();
        let after = change(before);
        let key: Arc<str> = name.into();
        if after == Amount::default() {
            self.used.remove(name);
        } else {
            self.used.insert(Arc::clone(&key), after);
        }
        let Some(node) = self.nodes.get(name) else {
            return;
        };
        let from = (fullness(before, node.capacity), Arc::clone(&key));
        let to = (fullness(after, node.capacity), key);
        if from == to {
            return;
        }
        for class in self.classes.values_mut() {
            if class.order.remove(&from) {
                class.order.insert(to.clone());
            }
        }
    }

    /// Selects the least utilised node with enough capacity for a pod. If there is none, returns the scheduler's
    /// message.
    pub(super) fn place(
        &mut self,
        constraints: &Constraints,
        pinned: Option<&str>,
        amount: Amount,
    ) -> Result<Arc<str>, String> {
        if let Some(name) = pinned {
            let found = self.nodes.get_key_value(name).filter(|(_, node)| {
                node.ready
                    && constraints.refusal(&node.facts).is_none()
                    && self.has_room(name, amount)
            });
            return match found {
                Some((name, _)) => Ok(Arc::clone(name)),
                None => Err(self.why_not(constraints, amount)),
            };
        }
        let signature = constraints.signature();
        if !self.classes.contains_key(&signature) && self.classes.len() >= MAX_CLASSES {
            self.classes.clear();
        }
        let (nodes, used) = (&self.nodes, &self.used);
        let class = self.classes.entry(signature).or_insert_with(|| Class {
            order: nodes
                .iter()
                .filter(|(_, node)| node.ready && constraints.refusal(&node.facts).is_none())
                .map(|(name, node)| {
                    let used = used.get(name).copied().unwrap_or_default();
                    (fullness(used, node.capacity), Arc::clone(name))
                })
                .collect(),
            constraints: constraints.clone(),
        });
        // Nodes are sorted by utilisation, so all nodes after the first full one are full too.
        let chosen = class
            .order
            .iter()
            .take_while(|(fullness, _)| *fullness < FULL)
            .map(|(_, name)| name)
            .find(|name| room(nodes, used, name, amount))
            .cloned();
        chosen.ok_or_else(|| self.why_not(constraints, amount))
    }

    fn has_room(&self, name: &str, amount: Amount) -> bool {
        room(&self.nodes, &self.used, name, amount)
    }

    fn why_not(&self, constraints: &Constraints, amount: Amount) -> String {
        let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, node) in &self.nodes {
            let reason = match constraints.refusal(&node.facts) {
                Some(reason) => reason,
                None if !node.ready => "node(s) were not ready",
                None if !self.has_room(name, amount) => "node(s) had insufficient resources",
                None => "node(s) didn't satisfy plugin(s) [NodeAffinity]",
            };
            *reasons.entry(reason).or_default() += 1;
        }
        let reasons: Vec<String> = reasons
            .iter()
            .map(|(reason, count)| format!("{count} {reason}"))
            .collect();
        let all = self.nodes.len();
        if reasons.is_empty() {
            return "no nodes available to schedule pods".to_owned();
        }
        format!("0/{all} nodes are available: {}.", reasons.join(", "))
    }

    /// All nodes, whether ready or not.
    pub(super) fn facts(&self) -> impl Iterator<Item = &NodeFacts> {
        self.nodes.values().map(|node| &node.facts)
    }

    pub(super) fn get(&self, name: &str) -> Option<&NodeFacts> {
        self.nodes.get(name).map(|node| &node.facts)
    }
}

fn room(
    nodes: &HashMap<Arc<str>, Node>,
    used: &HashMap<Arc<str>, Amount>,
    name: &str,
    amount: Amount,
) -> bool {
    let used = used.get(name).copied().unwrap_or_default();
    nodes.get(name).is_some_and(|node| {
        used.combine(amount, u64::saturating_add)
            .fits(node.capacity)
    })
}

#[cfg(test)]
mod tests;
