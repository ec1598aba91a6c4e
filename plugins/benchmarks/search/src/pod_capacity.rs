//! Counts the pods for which a cluster has capacity, so that full nodes are not taken for a rate limit.

use std::collections::BTreeSet;

use kperf_formats::quantity;
use kperf_sdk::benchmark::prelude::*;

/// Returns the number of additional copies of a pod that the nodes allow. Ignores resource requests and affinities.
pub(crate) fn free_pod_capacity(pod: &Value) -> Result<f64, Failure> {
    let (mut allocatable, mut excluded) = (0, BTreeSet::new());
    for node in cluster::list(&Kind::new("v1", "Node"), &Scope::everywhere())? {
        let node: Value = serde_json::from_str(&node)?;
        if accepts(&node, &pod["spec"]) {
            allocatable +=
                quantity::parse_units(&node["status"]["allocatable"]["pods"]).unwrap_or(0);
        } else {
            excluded.insert(node["metadata"]["name"].to_string());
        }
    }
    let existing = cluster::list(&Kind::new("v1", "Pod"), &Scope::everywhere())?;
    let competing = existing.iter().filter(|existing| {
        let existing: Value = serde_json::from_str(existing).unwrap_or_default();
        !excluded.contains(&existing["spec"]["nodeName"].to_string())
    });
    Ok(allocatable as f64 - competing.count() as f64)
}

fn accepts(node: &Value, spec: &Value) -> bool {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let tolerations = items(&spec["tolerations"]);
    let is_tolerated = |taint: &Value| {
        taint["effect"] == "PreferNoSchedule"
            || tolerations
                .iter()
                .any(|toleration| tolerates(toleration, taint))
    };
    let mut selector = spec["nodeSelector"].as_object().into_iter().flatten();
    node["spec"]["unschedulable"] != true
        && items(&node["spec"]["taints"]).iter().all(is_tolerated)
        && selector.all(|(key, value)| node["metadata"]["labels"][key] == *value)
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let text = |object: &Value, key: &str| object[key].as_str().unwrap_or_default().to_owned();
    let is_equal = |key| text(toleration, key) == text(taint, key);
    let matches = |key| text(toleration, key).is_empty() || is_equal(key);
    matches("key") && matches("effect") && (toleration["operator"] == "Exists" || is_equal("value"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_must_be_schedulable_selected_and_tolerated() {
        let taint = json!({"key": "kwok", "value": "fake", "effect": "NoSchedule"});
        let tainted =
            json!({"metadata": {"labels": {"type": "kwok"}}, "spec": {"taints": [taint]}});
        let tolerant =
            json!({"tolerations": [{"operator": "Exists"}], "nodeSelector": {"type": "kwok"}});
        for (node, spec, expected) in [
            (&json!({}), &json!({}), true),
            (&json!({"spec": {"unschedulable": true}}), &json!({}), false),
            (&tainted, &json!({}), false),
            (&tainted, &json!({"tolerations": [taint]}), true),
            (
                &tainted,
                &json!({"tolerations": [{"key": "other", "operator": "Exists"}]}),
                false,
            ),
            (&tainted, &tolerant, true),
            (&json!({}), &tolerant, false),
        ] {
            assert_eq!(accepts(node, spec), expected, "{node}, {spec}");
        }
    }
}
