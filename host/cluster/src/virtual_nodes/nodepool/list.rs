//! Lists the pools and the number of ready nodes in each.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    time::Duration,
};

use kperf_formats::quantity;
use kperf_load::Stop;
use serde::Serialize;
use serde_json::Value;

use super::{
    controller::recorded,
    error::PoolError,
    names::{CLAIM_RUN_LABEL, NAMESPACE, OWNER, OWNER_LABEL, POOL_LABEL, TYPE, TYPE_LABEL},
    spec::PoolSpec,
};
use crate::{
    access::run::RunId,
    api::{
        ApiFailure, Cluster, Scope,
        json::{is_node_ready, text_of},
    },
    session::{Session, cleanup::age},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PoolStatus {
    Ready,
    /// Some nodes are missing or not ready.
    NotReady,
    /// The pool has nodes but no record: kperf created it, or its deletion was interrupted.
    NotManaged,
}

impl PoolStatus {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::NotReady => "not-ready",
            Self::NotManaged => "not-managed",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    pub name: String,
    /// The desired number of nodes.
    pub nodes: u32,
    /// The number of nodes that exist.
    pub present: u32,
    pub ready: u32,
    /// CPUs per node.
    pub cpu: u32,
    /// Memory per node.
    pub memory_gib: u32,
    /// Pod capacity per node.
    pub max_pods: u32,
    pub node_labels: BTreeMap<String, String>,
    pub controllers_ready: u32,
    pub controllers: u32,
    pub status: PoolStatus,
}

/// Aggregated values of a pool's nodes.
#[derive(Default)]
struct Counted {
    names: HashSet<String>,
    ready: u32,
    cpu: u32,
    memory_gib: u32,
    max_pods: u32,
}

/// Lists all pools, including kperf's, sorted by name.
pub async fn list(cluster: &Cluster, stop: &Stop) -> Result<Vec<Pool>, PoolError> {
    let session = Session::upkeep(cluster.clone(), stop.clone());
    let mut specs: BTreeMap<String, PoolSpec> = BTreeMap::new();
    let ours = Scope::namespace(NAMESPACE).labels(format!("{POOL_LABEL},{OWNER_LABEL}={OWNER}"));
    each(&session, "v1", "ConfigMap", &ours, |config_map| {
        if let Some(spec) = recorded(config_map) {
            specs.insert(spec.name.clone(), spec);
        }
    })
    .await?;
    let mut running: BTreeMap<String, u32> = BTreeMap::new();
    each(&session, "apps/v1", "StatefulSet", &ours, |set| {
        running.insert(pool_of(set), number(&set["status"]["readyReplicas"]));
    })
    .await?;
    let mut counted: BTreeMap<String, Counted> = BTreeMap::new();
    let virtual_nodes = Scope::default().labels(format!("{TYPE_LABEL}={TYPE},{POOL_LABEL}"));
    each(&session, "v1", "Node", &virtual_nodes, |node| {
        let of_pool = counted.entry(pool_of(node)).or_default();
        let name = node["metadata"]["name"].as_str().unwrap_or_default();
        if of_pool.names.insert(name.to_owned()) {
            of_pool.ready += u32::from(is_node_ready(node));
        }
        let room = &node["status"]["capacity"];
        of_pool.cpu = whole(&room["cpu"], 1);
        of_pool.memory_gib = whole(&room["memory"], 1 << 30);
        of_pool.max_pods = whole(&room["pods"], 1);
    })
    .await?;
    let names: BTreeSet<String> = specs.keys().chain(counted.keys()).cloned().collect();
    Ok(names
        .into_iter()
        .map(|name| {
            let controllers_ready = running.get(&name).copied().unwrap_or_default();
            let seen = counted.remove(&name).unwrap_or_default();
            pool(name.clone(), specs.get(&name), &seen, controllers_ready)
        })
        .collect())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimed {
    pub run: RunId,
    pub pool: String,
    pub age: Option<Duration>,
}

/// Lists the existing pools that were claimed by `run`, or by any run if it is `None`. Such a pool is either still in
/// use or left over from a killed run.
pub async fn claimed(
    cluster: &Cluster,
    run: Option<&RunId>,
    stop: &Stop,
) -> Result<Vec<Claimed>, ApiFailure> {
    let session = Session::upkeep(cluster.clone(), stop.clone());
    let of_run = run.map_or_else(String::new, |run| format!("={}", run.as_str()));
    let scope = Scope::namespace(NAMESPACE).labels(format!(
        "{POOL_LABEL},{OWNER_LABEL}={OWNER},{CLAIM_RUN_LABEL}{of_run}"
    ));
    let mut found = Vec::new();
    let resource = session.resource("v1", "ConfigMap").await?;
    session
        .for_each_metadata(&resource, &scope, |metadata| {
            let label = |key: &str| metadata["labels"][key].as_str();
            // A label that is not a valid run ID is ignored, as for namespaces.
            let run = label(CLAIM_RUN_LABEL).and_then(|text| text.parse().ok());
            if let (Some(run), Some(pool)) = (run, label(POOL_LABEL)) {
                found.push(Claimed {
                    run,
                    pool: pool.to_owned(),
                    age: age(&metadata["creationTimestamp"]),
                });
            }
        })
        .await?;
    Ok(found)
}

fn pool(name: String, spec: Option<&PoolSpec>, seen: &Counted, controllers_ready: u32) -> Pool {
    let present = u32::try_from(seen.names.len()).unwrap_or(u32::MAX);
    match spec {
        Some(spec) => Pool {
            name,
            nodes: spec.nodes,
            present,
            ready: seen.ready,
            cpu: spec.cpu,
            memory_gib: spec.memory_gib,
            max_pods: spec.max_pods,
            node_labels: spec.node_labels.clone(),
            controllers_ready,
            controllers: spec.controllers(),
            status: if seen.ready >= spec.nodes {
                PoolStatus::Ready
            } else {
                PoolStatus::NotReady
            },
        },
        None => Pool {
            name,
            nodes: present,
            present,
            ready: seen.ready,
            cpu: seen.cpu,
            memory_gib: seen.memory_gib,
            max_pods: seen.max_pods,
            node_labels: BTreeMap::new(),
            controllers_ready,
            controllers: controllers_ready,
            status: PoolStatus::NotManaged,
        },
    }
}

async fn each(
    session: &Session,
    api_version: &str,
    kind: &str,
    scope: &Scope,
    look: impl FnMut(&Value),
) -> Result<(), PoolError> {
    let failed = |failure: ApiFailure| PoolError::api(format!("listing {kind}s"))(failure);
    let resource = session.resource(api_version, kind).await.map_err(failed)?;
    session
        .for_each(&resource, scope, look)
        .await
        .map_err(failed)
}

fn pool_of(object: &Value) -> String {
    text_of(&object["metadata"]["labels"][POOL_LABEL])
}

fn number(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|number| u32::try_from(number).ok())
        .unwrap_or_default()
}

/// Converts a quantity to a multiple of `unit`, rounded down.
fn whole(quantity: &Value, unit: i64) -> u32 {
    let amount = quantity::whole(quantity).unwrap_or_default() / unit;
    u32::try_from(amount).unwrap_or_default()
}

#[cfg(test)]
mod tests;
