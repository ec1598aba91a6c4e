//! Builds load profiles with every key that kperf writes, so that the `loadSpec` in results matches kperf's.

use kperf_sdk::benchmark::prelude::*;

use crate::{LoadConfig, node_pool::KWOK_NAMESPACE};

/// The rate, connections and clients per runner.
#[derive(Clone, Copy, Debug)]
pub struct RunnerSize {
    /// Requests per second.
    pub rate: u32,
    pub conns: u32,
    pub clients: u32,
}

/// API group, version and plural name of a resource, such as `("", "v1", "pods")`.
pub type Resource = (&'static str, &'static str, &'static str);

pub const PODS: Resource = ("", "v1", "pods");
pub const CONFIG_MAPS: Resource = ("", "v1", "configmaps");

/// The namespace, page size and selectors of a LIST request.
#[derive(Clone, Copy, Debug, Default)]
pub struct ListOptions<'a> {
    /// Empty means all namespaces.
    pub namespace: &'a str,
    /// The page size. 0 disables pagination.
    pub limit: u32,
    pub selector: &'a str,
    pub field_selector: &'a str,
}

/// A LIST that is served from the watch cache.
pub fn stale_list(shares: u32, resource: Resource, options: ListOptions<'_>) -> Value {
    json!({"shares": shares, "staleList": list_params(resource, options)})
}

/// A LIST of one page that is served from etcd.
pub fn quorum_list(shares: u32, resource: Resource, options: ListOptions<'_>) -> Value {
    json!({"shares": shares, "quorumList": list_params(resource, options)})
}

fn list_params((group, version, resource): Resource, options: ListOptions<'_>) -> Value {
    json!({
        "group": group, "version": version, "resource": resource, "namespace": options.namespace,
        "limit": options.limit, "selector": options.selector, "fieldSelector": options.field_selector,
    })
}

/// A GET that is served from the watch cache.
pub fn stale_get(shares: u32, resource: Resource, namespace: &str, name: &str) -> Value {
    let (group, version, resource) = resource;
    json!({"shares": shares, "staleGet": {
        "group": group, "version": version, "resource": resource,
        "namespace": namespace, "name": name,
    }})
}

/// The request mix of the single-Job scenarios: cluster-wide LISTs of pods and events.
pub fn cluster_wide_list_mix() -> Vec<Value> {
    let paginated = ListOptions {
        limit: 1000,
        ..ListOptions::default()
    };
    vec![
        stale_list(1000, PODS, ListOptions::default()),
        quorum_list(100, PODS, paginated),
        quorum_list(100, ("", "v1", "events"), paginated),
    ]
}

/// The request mix of the read scenarios: GETs and LISTs of a Job, its namespace and its node pool.
pub fn read_mix(namespace: &str, pool: &str, nodes: u32, job: &str) -> Vec<Value> {
    const JOBS: Resource = ("batch", "v1", "jobs");
    const NODES: Resource = ("", "v1", "nodes");
    const NAMESPACES: Resource = ("", "v1", "namespaces");
    let pods = ListOptions {
        namespace,
        ..ListOptions::default()
    };
    // Read the fourth node as kperf does, or the last node if there are fewer.
    let node = format!("{pool}-{}", nodes.saturating_sub(1).min(3));
    vec![
        stale_list(10, PODS, pods),
        stale_get(300, PODS, KWOK_NAMESPACE, &format!("{pool}-0")),
        stale_list(10, JOBS, ListOptions::default()),
        stale_get(300, JOBS, namespace, job),
        stale_list(10, NODES, ListOptions::default()),
        stale_list(10, NAMESPACES, ListOptions::default()),
        stale_get(300, NODES, "", &node),
        stale_get(300, NAMESPACES, "", namespace),
    ]
}

/// The grants for [`read_mix`] and for virtual nodes.
pub const READ_MIX_GRANTS: &[&str] = &[
    "create:nodes",
    "get:pods@virtualnodes-kperf-io",
    "list:jobs.batch",
    "get,list:nodes",
    "list:namespaces",
];

/// Builds a spec that ends after the total or the duration in `load`. If neither is set, it ends after `default_total`
/// requests.
pub fn spec(
    load: &LoadConfig,
    size: RunnerSize,
    default_total: u64,
    requests: Vec<Value>,
) -> Value {
    // As in kperf, 0 means unset.
    let non_zero = |number: Option<u64>| number.filter(|number| *number > 0);
    let (total, duration) = match (non_zero(load.total), non_zero(load.duration)) {
        (None, Some(duration)) => (0, duration),
        (configured, _) => (configured.unwrap_or(default_total), 0),
    };
    spec_with_length(load, size, total, duration, requests)
}

/// Builds a spec that ends after `total` requests or `duration` seconds.
pub fn spec_with_length(
    load: &LoadConfig,
    size: RunnerSize,
    total: u64,
    duration: u64,
    requests: Vec<Value>,
) -> Value {
    let rate = load.rate.map_or_else(|| size.rate.into(), Value::from);
    json!({
        "rate": rate, "total": total, "duration": duration,
        "conns": size.conns, "client": size.clients,
        "contentType": load.content_type.as_str(), "disableHTTP2": false, "maxRetries": 0,
        "requests": requests,
    })
}

pub fn profile(description: &str, specs: Vec<Value>) -> Value {
    json!({"version": 1, "description": description, "specs": specs})
}

#[cfg(test)]
mod tests;
