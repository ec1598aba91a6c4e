//! Replaces Service DNS names with pod IPs, because there is no cluster DNS and Service IPs are unreachable.

use anyhow::bail;
use kperf_control_plane::Client;
use serde_json::Value;

use crate::kube_api;

const SUFFIX: &str = ".svc";
const LONG_SUFFIX: &str = ".svc.cluster.local";

/// Replaces every `NAME.NAMESPACE.svc` in the text. `requester` is the pod that the text belongs to.
pub(crate) fn resolve(client: &Client, requester: &Value, text: &str) -> anyhow::Result<String> {
    let mut resolved = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let length = rest.find(|c| !is_name_char(c)).unwrap_or(rest.len());
        let (word, after) = rest.split_at(length);
        match parse_service_name(word) {
            Some((name, namespace)) => {
                resolved.push_str(&resolve_service(client, requester, name, namespace)?);
            }
            None => resolved.push_str(word),
        }
        let separator_length = after.find(is_name_char).unwrap_or(after.len());
        resolved.push_str(&after[..separator_length]);
        rest = &after[separator_length..];
    }
    Ok(resolved)
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_')
}

/// Parses a Service DNS name into the name and the namespace.
fn parse_service_name(word: &str) -> Option<(&str, &str)> {
    let stem = word
        .strip_suffix(LONG_SUFFIX)
        .or_else(|| word.strip_suffix(SUFFIX))?;
    let (name, namespace) = stem.split_once('.')?;
    let is_name = |text: &str| !text.is_empty() && !text.contains(['.', '_']);
    (is_name(name) && is_name(namespace)).then_some((name, namespace))
}

fn resolve_service(
    client: &Client,
    requester: &Value,
    name: &str,
    namespace: &str,
) -> anyhow::Result<String> {
    let path = format!("/api/v1/namespaces/{namespace}/services/{name}");
    let service = client.get(&path)?.error_for_status()?.json();
    let Some(selector) = service["spec"]["selector"].as_object() else {
        bail!("cannot resolve {name}.{namespace}{SUFFIX}: the Service has no selector");
    };
    // A container may refer to its own Service. Its pod cannot be ready before the container starts, so do not wait for
    // it.
    let metadata = &requester["metadata"];
    let selects_requester = metadata["namespace"] == namespace
        && selector
            .iter()
            .all(|(key, value)| metadata["labels"][key] == *value);
    if selects_requester {
        return Ok(kube_api::text(&requester["status"]["podIP"]).to_owned());
    }
    let selector: Vec<String> = selector
        .iter()
        .map(|(key, value)| format!("{}%3D{}", key.replace('/', "%2F"), kube_api::text(value)))
        .collect();
    let selector = selector.join("%2C");
    let path = format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}");
    let pods = client.get(&path)?.error_for_status()?.json();
    let running = kube_api::list(&pods["items"])
        .iter()
        .find(|pod| pod["status"]["phase"] == "Running");
    match running {
        Some(pod) => Ok(kube_api::text(&pod["status"]["podIP"]).to_owned()),
        None => bail!("cannot resolve {name}.{namespace}{SUFFIX}: the Service has no running pod"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_service_dns_names() {
        for (word, expected) in [
            ("a.b.svc", Some(("a", "b"))),
            ("a-1.b.svc.cluster.local", Some(("a-1", "b"))),
            ("a.svc", None),
            ("a.b.c.svc", None),
            (".b.svc", None),
            ("a.b", None),
            ("lib.so.svc2", None),
        ] {
            assert_eq!(parse_service_name(word), expected, "{word}");
        }
    }
}
