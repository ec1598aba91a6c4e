//! Pod Security admission: rejects pods that access their node, depending on the `enforce` label of their namespace.

use serde_json::Value;

use crate::{
    json_accessors::str_or_empty, resource_registry::Resource, status_errors::Status, store::Store,
};

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

/// Rejects a pod that the namespace does not allow, with the real server's message. All other objects are accepted.
pub(crate) fn admit(
    store: &Store,
    resource: &Resource,
    namespace: &str,
    pod: &Value,
) -> Result<(), Status> {
    if !resource.is("", "pods") {
        return Ok(());
    }
    let namespaces = store.resource("", "v1", "namespaces");
    let Some(namespace) =
        namespaces.and_then(|namespaces| namespaces.collection.get("", namespace))
    else {
        return Ok(());
    };
    let level = namespace.value["metadata"]["labels"][ENFORCE].as_str();
    let Some(level @ ("baseline" | "restricted")) = level else {
        return Ok(());
    };
    let violations = violations(&pod["spec"]);
    if violations.is_empty() {
        return Ok(());
    }
    let name = str_or_empty(&pod["metadata"]["name"]);
    let violations = violations.join(", ");
    let reason = format!("violates PodSecurity \"{level}:latest\": {violations}");
    Err(Status::forbidden(resource, name, &reason))
}

/// The violations of the `baseline` level that would give a pod access to its node.
fn violations(spec: &Value) -> Vec<String> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let names = |objects: &[Value]| {
        let names: Vec<String> = objects
            .iter()
            .map(|object| object["name"].to_string())
            .collect();
        names.join(", ")
    };
    let pluralise =
        |word: &str, count: usize| format!("{word}{}", if count == 1 { "" } else { "s" });
    let mut violations = Vec::new();

    let host_namespaces: Vec<String> = ["hostIPC", "hostNetwork", "hostPID"]
        .into_iter()
        .filter(|field| spec[*field] == true)
        .map(|field| format!("{field}=true"))
        .collect();
    if !host_namespaces.is_empty() {
        violations.push(format!("host namespaces ({})", host_namespaces.join(", ")));
    }
    let mut volumes = list(&spec["volumes"]);
    volumes.retain(|volume| !volume["hostPath"].is_null());
    if !volumes.is_empty() {
        let volumes = format!("{} {}", pluralise("volume", volumes.len()), names(&volumes));
        violations.push(format!("hostPath volumes ({volumes})"));
    }
    let mut containers = list(&spec["initContainers"]);
    containers.extend(list(&spec["containers"]));
    let mut ports = Vec::new();
    let mut with_ports = containers.clone();
    // Keeps the containers that have host ports, and collects those ports in `ports`.
    with_ports.retain(|container| {
        let before = ports.len();
        let host_ports = list(&container["ports"])
            .into_iter()
            .map(|port| port["hostPort"].clone());
        ports.extend(host_ports.filter(|port| port.as_u64().is_some_and(|port| port > 0)));
        ports.len() > before
    });
    if !with_ports.is_empty() {
        let ports: Vec<String> = ports.iter().map(Value::to_string).collect();
        violations.push(format!(
            "hostPort ({} {} {} {} {})",
            pluralise("container", with_ports.len()),
            names(&with_ports),
            if with_ports.len() == 1 { "uses" } else { "use" },
            pluralise("hostPort", ports.len()),
            ports.join(", ")
        ));
    }
    containers.retain(|container| container["securityContext"]["privileged"] == true);
    if !containers.is_empty() {
        violations.push(format!(
            "privileged ({} {} must not set securityContext.privileged=true)",
            pluralise("container", containers.len()),
            names(&containers)
        ));
    }
    violations
}
