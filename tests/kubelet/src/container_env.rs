//! A container's environment variables, and the expansion of `$(NAME)` in its command.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use kperf_control_plane::Client;
use serde_json::Value;

use crate::{kube_api, volumes};

pub(crate) type Variables = BTreeMap<String, String>;

/// Resolves the container's `env` and `envFrom` on top of `base`. The pod's IP must already be set.
pub(crate) fn variables(
    client: &Client,
    pod: &Value,
    container: &Value,
    base: Variables,
) -> anyhow::Result<Variables> {
    let namespace = kube_api::text(&pod["metadata"]["namespace"]);
    let mut variables = base;
    for source in kube_api::list(&container["envFrom"]) {
        let prefix = kube_api::text(&source["prefix"]);
        for (key, resource) in [("configMapRef", "configmaps"), ("secretRef", "secrets")] {
            let Some(name) = source[key]["name"].as_str() else {
                continue;
            };
            let optional = source[key]["optional"] == true;
            for (key, bytes) in volumes::read_data(client, namespace, resource, name, optional)? {
                variables.insert(format!("{prefix}{key}"), String::from_utf8(bytes)?);
            }
        }
    }
    for variable in kube_api::list(&container["env"]) {
        let name = kube_api::text(&variable["name"]);
        let value = if variable["valueFrom"].is_object() {
            resolve_value_from(client, pod, &variable["valueFrom"])
                .with_context(|| format!("variable {name:?}"))?
        } else {
            Some(expand(kube_api::text(&variable["value"]), &variables))
        };
        if let Some(value) = value {
            variables.insert(name.to_owned(), value);
        }
    }
    Ok(variables)
}

fn resolve_value_from(
    client: &Client,
    pod: &Value,
    source: &Value,
) -> anyhow::Result<Option<String>> {
    if let Some(path) = source["fieldRef"]["fieldPath"].as_str() {
        return downward_api_field(pod, path).map(Some);
    }
    let namespace = kube_api::text(&pod["metadata"]["namespace"]);
    for (kind, resource) in [
        ("configMapKeyRef", "configmaps"),
        ("secretKeyRef", "secrets"),
    ] {
        let source = &source[kind];
        let Some(name) = source["name"].as_str() else {
            continue;
        };
        let optional = source["optional"] == true;
        let key = kube_api::text(&source["key"]);
        let mut data = volumes::read_data(client, namespace, resource, name, optional)?;
        return match data.remove(key) {
            Some(bytes) => Ok(Some(String::from_utf8(bytes)?)),
            None if optional => Ok(None),
            None => bail!("key {key:?} not found in {resource} {name:?}"),
        };
    }
    bail!("unsupported valueFrom source: {source}");
}

/// Resolves a downward API field path.
pub(crate) fn downward_api_field(pod: &Value, path: &str) -> anyhow::Result<String> {
    let metadata = &pod["metadata"];
    for (prefix, values) in [
        ("metadata.labels", &metadata["labels"]),
        ("metadata.annotations", &metadata["annotations"]),
    ] {
        if let Some(key) = path
            .strip_prefix(prefix)
            .and_then(|rest| rest.strip_prefix("['")?.strip_suffix("']"))
        {
            return Ok(kube_api::text(&values[key]).to_owned());
        }
    }
    let value = match path {
        "metadata.name" => &metadata["name"],
        "metadata.namespace" => &metadata["namespace"],
        "metadata.uid" => &metadata["uid"],
        "spec.nodeName" => &pod["spec"]["nodeName"],
        "spec.serviceAccountName" => &pod["spec"]["serviceAccountName"],
        "status.podIP" | "status.podIPs" => &pod["status"]["podIP"],
        "status.hostIP" | "status.hostIPs" => &pod["status"]["hostIP"],
        _ => bail!("the test kubelet does not support the field path {path:?}"),
    };
    Ok(kube_api::text(value).to_owned())
}

/// Replaces `$(NAME)` if the variable is defined, and unescapes `$$` to `$`.
pub(crate) fn expand(text: &str, variables: &Variables) -> String {
    let mut expanded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(index) = rest.find('$') {
        let (before, dollar) = rest.split_at(index);
        expanded.push_str(before);
        if let Some(after) = dollar.strip_prefix("$$") {
            expanded.push('$');
            rest = after;
            continue;
        }
        let reference = dollar
            .strip_prefix("$(")
            .and_then(|rest| rest.split_once(')'));
        match reference.and_then(|(name, after)| Some((variables.get(name)?, after))) {
            Some((value, after)) => {
                expanded.push_str(value);
                rest = after;
            }
            None => {
                expanded.push('$');
                rest = &dollar[1..];
            }
        }
    }
    expanded + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn expands_variable_references_like_kubernetes() {
        let variables = Variables::from([
            ("A".to_owned(), "1".to_owned()),
            ("B".to_owned(), "$(A)".to_owned()),
        ]);
        for (text, expected) in [
            ("$(A)", "1"),
            ("x$(A)y$(A)", "x1y1"),
            ("$(B)", "$(A)"),
            ("$$(A)", "$(A)"),
            ("$$$(A)", "$1"),
            ("$(NONE) $A ${A} $", "$(NONE) $A ${A} $"),
            ("$(A", "$(A"),
            ("", ""),
        ] {
            assert_eq!(expand(text, &variables), expected, "{text}");
        }
    }

    #[test]
    fn resolves_downward_api_fields() {
        let pod = json!({
            "metadata": {"name": "p", "namespace": "n", "labels": {"a/b": "c"}},
            "spec": {"nodeName": "node-0"},
            "status": {"podIP": "127.0.1.1", "hostIP": "127.0.1.200"},
        });
        for (path, expected) in [
            ("metadata.name", "p"),
            ("metadata.namespace", "n"),
            ("metadata.labels['a/b']", "c"),
            ("metadata.labels['none']", ""),
            ("spec.nodeName", "node-0"),
            ("status.podIP", "127.0.1.1"),
            ("status.hostIP", "127.0.1.200"),
        ] {
            assert_eq!(downward_api_field(&pod, path).unwrap(), expected, "{path}");
        }
        downward_api_field(&pod, "spec.containers").expect_err("not a downward API field");
    }
}
