//! Predicts whether a namespace admits the pods of a workload.

use kperf_formats::quantity::parse_milli;
use serde_json::{Value, json};

use crate::{
    access::rbac_preflight::{Permission, find_missing},
    api::{
        ApiFailure, Cluster, Code, ListLimits, PreparedRequest, Scope, json_accessors::array_items,
        transport,
    },
};

const CREATE_PODS: Permission = Permission::new(&["create"], "", "pods", true);
const LIST_QUOTAS: Permission = Permission::new(&["list"], "", "resourcequotas", true);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    Rejected,
    Admitted {
        /// The CPU limit that a LimitRange or a webhook gives the first container, if the template has none.
        added_cpu_limit: Option<String>,
    },
}

/// Predicts the admission of `count` pods from `template`. Returns `None` if the user is not permitted to create a pod as a dry
/// run. Nothing is stored.
pub async fn predict(
    cluster: &Cluster,
    namespace: &str,
    template: &Value,
    count: u32,
) -> Result<Option<Admission>, ApiFailure> {
    if !is_permitted(cluster, CREATE_PODS, namespace).await? {
        return Ok(None);
    }
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": template["metadata"], "spec": template["spec"],
    });
    pod["metadata"]["generateName"] = "kperf-".into();
    let pods = cluster.resolve_kind("v1", "Pod").await?;
    let request = PreparedRequest::create(&pods, namespace, pod.to_string())?.dry_run();
    let response = match cluster.send(&request).await {
        Err(failure) if matches!(failure.code, Code::Forbidden | Code::Invalid) => {
            return Ok(Some(Admission::Rejected));
        }
        response => response?,
    };
    let admitted = Admission::Admitted {
        added_cpu_limit: added_cpu_limit(
            &pod,
            &transport::parse_json(request.series(), &response)?,
        ),
    };
    // The dry run shows only that one pod fits the quotas.
    if count == 1 || !is_permitted(cluster, LIST_QUOTAS, namespace).await? {
        return Ok(Some(admitted));
    }
    let resource = cluster.resolve_kind("v1", "ResourceQuota").await?;
    let scope = Scope::namespace(namespace);
    let quotas = cluster
        .list(&resource, &scope, ListLimits::default())
        .await?;
    let all_fit = quotas.iter().all(|quota| fits(quota, &pod, count));
    Ok(Some(if all_fit {
        admitted
    } else {
        Admission::Rejected
    }))
}

fn added_cpu_limit(sent: &Value, admitted: &Value) -> Option<String> {
    let sent = &sent["spec"]["containers"][0];
    // A webhook may insert a sidecar before the container.
    let admitted = array_items(&admitted["spec"]["containers"])
        .find(|container| container["name"] == sent["name"])?;
    let limit = admitted["resources"]["limits"]["cpu"].as_str()?;
    sent["resources"]["limits"]["cpu"]
        .is_null()
        .then(|| limit.to_owned())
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
