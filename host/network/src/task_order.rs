//! Lists the tasks of a run in execution order. The orchestrator runs them sequentially, so that pairs do not interfere
//! with each other.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{task::TaskKey, worker_pairs::Selection};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerInfo {
    /// Unique in the run, such as the name of the pod.
    pub name: String,
    /// Addresses of the worker, at least one. The first is its own address.
    pub addresses: Vec<Address>,
    /// Name of the worker's node.
    pub hostname: String,
    /// Zone of the node; empty if unknown.
    pub zone: String,
    /// Equal for workers that share ports; empty if unknown.
    pub network_namespace: String,
}

/// An address of a worker on one network path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The network path, such as `pod`, `service` or `loopback`.
    pub path: String,
    /// IP address or DNS name.
    pub host: String,
}

impl WorkerInfo {
    /// The worker's address on a network path.
    pub fn host(&self, path: &str) -> Option<&str> {
        self.addresses
            .iter()
            .find(|address| address.path == path)
            .map(|address| &*address.host)
    }
}

/// Lists the tasks for all selected pairs: `samples` tasks for each variant and each path that both workers have.
///
/// Samples are interleaved: all pairs get their first sample before any pair gets its second. A run that ends early has
/// thus measured all pairs equally, and drift over time does not look like a difference between pairs. For the same
/// reason, the paths of a pair are measured consecutively.
pub fn schedule_tasks(
    workers: &[WorkerInfo],
    selection: &Selection,
    variants: &[String],
    samples: u32,
) -> Vec<TaskKey> {
    let mut tasks = Vec::new();
    for sample in 1..=samples {
        for variant in variants {
            for server in workers {
                for client in workers {
                    if !selection.includes_pair(client, server) {
                        continue;
                    }
                    tasks.extend(selection.paths(client, server).map(|path| TaskKey {
                        client: client.name.clone(),
                        server: server.name.clone(),
                        path: path.to_owned(),
                        variant: variant.clone(),
                        sample,
                    }));
                }
            }
        }
    }
    tasks
}

/// A combination of parameters, as name-value pairs.
pub type Combination = Vec<(String, Value)>;

/// Returns the Cartesian product of the parameter values, such as 1 and 4 streams with message sizes of 64 and 1024.
/// The last parameter varies fastest. Without parameters, there is a single empty combination.
pub fn matrix(axes: &[(String, Vec<Value>)]) -> Vec<Combination> {
    let mut combinations = vec![Vec::new()];
    for (name, values) in axes {
        combinations = combinations
            .iter()
            .flat_map(|combination| {
                values.iter().map(|value| {
                    let mut extended = combination.clone();
                    extended.push((name.clone(), value.clone()));
                    extended
                })
            })
            .collect();
    }
    combinations
}

/// Name of a combination, such as `streams=4 writeSizeBytes=1024`; empty if there are no parameters.
pub fn variant_name(combination: &[(String, Value)]) -> String {
    let assignments: Vec<_> = combination
        .iter()
        .map(|(name, value)| match value {
            Value::String(text) => format!("{name}={text}"),
            other => format!("{name}={other}"),
        })
        .collect();
    assignments.join(" ")
}

#[cfg(test)]
pub(crate) mod tests;
