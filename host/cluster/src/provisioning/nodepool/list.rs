//! Lists the pools and the number of ready nodes in each.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    time::Duration,
};

use kperf_engine::StopSignal;
use kperf_formats::quantity;
use serde::Serialize;
use serde_json::Value;

use super::{
    error::PoolError,
    kwok_controller::spec_from_record,
    names::{CLAIM_RUN_LABEL, NAMESPACE, OWNER, OWNER_LABEL, POOL_LABEL, TYPE_LABEL, TYPE_VALUE},
    spec::PoolSpec,
};
use crate::{
    access::run_id::RunId,
    api::{
        ApiFailure, Cluster, Scope,
        json_accessors::{is_node_ready, string_or_empty},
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
struct NodeStats {
    names: HashSet<String>,
    ready: u32,
    cpu: u32,
    memory_gib: u32,
    max_pods: u32,
}

/// Lists all pools, including kperf's, sorted by name.
pub async fn list(cluster: &Cluster, stop: &StopSignal) -> Result<Vec<Pool>, PoolError> {
    let session = Session::unmanaged(cluster.clone(), stop.clone());
    let mut specs: BTreeMap<String, PoolSpec> = BTreeMap::new();
    let owned = Scope::namespace(NAMESPACE).labels(format!("{POOL_LABEL},{OWNER_LABEL}={OWNER}"));
    for_each_object(&session, "v1", "ConfigMap", &owned, |config_map| {
        if let Some(spec) = spec_from_record(config_map) {
            specs.insert(spec.name.clone(), spec);
        }
    })
    .await?;
    let mut ready_controllers: BTreeMap<String, u32> = BTreeMap::new();
    for_each_object(&session, "apps/v1", "StatefulSet", &owned, |stateful_set| {
        ready_controllers.insert(
            pool_name(stateful_set),
            as_u32(&stateful_set["status"]["readyReplicas"]),
        );
    })
    .await?;
    let mut node_stats: BTreeMap<String, NodeStats> = BTreeMap::new();
    let virtual_nodes = Scope::default().labels(format!("{TYPE_LABEL}={TYPE_VALUE},{POOL_LABEL}"));
    for_each_object(&session, "v1", "Node", &virtual_nodes, |node| {
        let stats = node_stats.entry(pool_name(node)).or_default();
        let name = node["metadata"]["name"].as_str().unwrap_or_default();
        if stats.names.insert(name.to_owned()) {
            stats.ready += u32::from(is_node_ready(node));
        }
        let capacity = &node["status"]["capacity"];
        stats.cpu = quantity_in_units(&capacity["cpu"], 1);
        stats.memory_gib = quantity_in_units(&capacity["memory"], 1 << 30);
        stats.max_pods = quantity_in_units(&capacity["pods"], 1);
    })
    .await?;
    let names: BTreeSet<String> = specs.keys().chain(node_stats.keys()).cloned().collect();
    Ok(names
        .into_iter()
        .map(|name| {
            let controllers_ready = ready_controllers.get(&name).copied().unwrap_or_default();
            let stats = node_stats.remove(&name).unwrap_or_default();
            build_pool(name.clone(), specs.get(&name), &stats, controllers_ready)
        })
        .collect())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimedPool {
    pub run: RunId,
    pub pool: String,
    pub age: Option<Duration>,
}

/// Lists the existing pools that were claimed by `run`, or by any run if it is `None`. Such a pool is either still in
/// use or left over from a killed run.
pub async fn list_claimed(
    cluster: &Cluster,
    run: Option<&RunId>,
    stop: &StopSignal,
) -> Result<Vec<ClaimedPool>, ApiFailure> {
    let session = Session::unmanaged(cluster.clone(), stop.clone());
    let run_filter = run.map_or_else(String::new, |run| format!("={}", run.as_str()));
    let scope = Scope::namespace(NAMESPACE).labels(format!(
        "{POOL_LABEL},{OWNER_LABEL}={OWNER},{CLAIM_RUN_LABEL}{run_filter}"
    ));
    let mut pools = Vec::new();
    let resource = session.resource("v1", "ConfigMap").await?;
    session
        .for_each_metadata(&resource, &scope, |metadata| {
            let label = |key: &str| metadata["labels"][key].as_str();
            // A label that is not a valid run ID is ignored, as for namespaces.
            let run = label(CLAIM_RUN_LABEL).and_then(|text| text.parse().ok());
            if let (Some(run), Some(pool)) = (run, label(POOL_LABEL)) {
                pools.push(ClaimedPool {
                    run,
                    pool: pool.to_owned(),
                    age: age(&metadata["creationTimestamp"]),
                });
            }
        })
        .await?;
    Ok(pools)
}

fn build_pool(
    name: String,
    spec: Option<&PoolSpec>,
    stats: &NodeStats,
    controllers_ready: u32,
) -> Pool {
    let present = u32::try_from(stats.names.len()).unwrap_or(u32::MAX);
    match spec {
        Some(spec) => Pool {
            name,
            nodes: spec.nodes,
            present,
            ready: stats.ready,
            cpu: spec.cpu,
            memory_gib: spec.memory_gib,
            max_pods: spec.max_pods,
            node_labels: spec.node_labels.clone(),
            controllers_ready,
            controllers: spec.controller_count(),
            status: if stats.ready >= spec.nodes {
                PoolStatus::Ready
            } else {
                PoolStatus::NotReady
            },
        },
        None => Pool {
            name,
            nodes: present,
            present,
            ready: stats.ready,
            cpu: stats.cpu,
            memory_gib: stats.memory_gib,
            max_pods: stats.max_pods,
            node_labels: BTreeMap::new(),
            controllers_ready,
            controllers: controllers_ready,
            status: PoolStatus::NotManaged,
        },
    }
}

async fn for_each_object(
    session: &Session,
    api_version: &str,
    kind: &str,
    scope: &Scope,
    visit: impl FnMut(&Value),
) -> Result<(), PoolError> {
    let to_error = |failure: ApiFailure| PoolError::api(format!("listing {kind}s"))(failure);
    let resource = session
        .resource(api_version, kind)
        .await
        .map_err(to_error)?;
    session
        .for_each(&resource, scope, visit)
        .await
        .map_err(to_error)
}

fn pool_name(object: &Value) -> String {
    string_or_empty(&object["metadata"]["labels"][POOL_LABEL])
}

fn as_u32(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|number| u32::try_from(number).ok())
        .unwrap_or_default()
}

/// Converts a quantity to a multiple of `unit`, rounded down.
fn quantity_in_units(quantity: &Value, unit: i64) -> u32 {
    let amount = quantity::parse_units(quantity).unwrap_or_default() / unit;
    u32::try_from(amount).unwrap_or_default()
}

#[cfg(test)]
mod tests;
