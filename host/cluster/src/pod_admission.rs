//! Predicts whether a namespace admits the pods of a workload.

use kperf_formats::quantity::parse_milli;
use serde_json::{Value, json};

use crate::{
    access::rbac_preflight::{Permission, find_missing},
    api::{
        ApiFailure, Cluster, Code, ListLimits, PreparedRequest, Scope, json_accessors::array_items,
    },
};

const CREATE_PODS: Permission = Permission::new(&["create"], "", "pods", true);
const LIST_QUOTAS: Permission = Permission::new(&["list"], "", "resourcequotas", true);

/// Returns whether `count` pods from `template` would be admitted, or `None` if the user may not create a pod as a dry
/// run. Nothing is stored.
pub async fn admits(
    cluster: &Cluster,
    namespace: &str,
    template: &Value,
    count: u32,
) -> Result<Option<bool>, ApiFailure> {
    if !is_permitted(cluster, CREATE_PODS, namespace).await? {
        return Ok(None);
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"generateName": "kperf-", "labels": template["metadata"]["labels"]},
        "spec": template["spec"],
    });
    let pods = cluster.resolve_kind("v1", "Pod").await?;
    let request = PreparedRequest::create(&pods, namespace, pod.to_string())?.dry_run();
    match cluster.send(&request).await {
        Err(failure) if matches!(failure.code, Code::Forbidden | Code::Invalid) => {
            return Ok(Some(false));
        }
        response => response?,
    };
    // The dry run shows only that one pod fits the quotas.
    if count == 1 || !is_permitted(cluster, LIST_QUOTAS, namespace).await? {
        return Ok(Some(true));
    }
    let resource = cluster.resolve_kind("v1", "ResourceQuota").await?;
    let scope = Scope::namespace(namespace);
    let quotas = cluster
        .list(&resource, &scope, ListLimits::default())
        .await?;
    Ok(Some(quotas.iter().all(|quota| fits(quota, &pod, count))))
}

async fn is_permitted(
    cluster: &Cluster,
    permission: Permission,
    namespace: &str,
) -> Result<bool, ApiFailure> {
    Ok(find_missing(cluster, &[permission], namespace)
        .await?
        .is_empty())
}

/// Returns whether the CPU and memory that `count` such pods request fit the unused part of a quota.
fn fits(quota: &Value, pod: &Value, count: u32) -> bool {
    ["cpu", "memory", "requests.cpu", "requests.memory"]
        .into_iter()
        .all(|key| {
            let name = key.trim_start_matches("requests.");
            let total = array_items(&pod["spec"]["containers"])
                .filter_map(|container| parse_milli(&container["resources"]["requests"][name]))
                .map(|request| request.saturating_mul(count.into()))
                .chain(parse_milli(&quota["status"]["used"][key]))
                .fold(0, i64::saturating_add);
            parse_milli(&quota["status"]["hard"][key]).is_none_or(|hard| total <= hard)
        })
}
