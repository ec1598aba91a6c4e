//! Subresources: status, scale, log, binding and eviction.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, deployment, unscheduled_pod},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new(
        "subresource: status and spec are updated separately",
        status,
    ),
    Case::new("subresource: status patch", status_patch),
    Case::new("subresource: scale", scale),
    Case::new(
        "subresource: scale of a missing Deployment",
        scale_not_found,
    ),
    Case::new("subresource: log of an unscheduled pod", log),
    Case::new("subresource: log of a missing pod", log_not_found),
    Case::new(
        "subresource: invalid log options are rejected",
        invalid_log_options,
    ),
    Case::new("subresource: binding", binding),
    Case::new("subresource: eviction", eviction),
];

/// An Ingress of a class that no controller handles, so that only its case writes its status.
fn unmanaged_ingress(port: u16) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "a"},
        "spec": {
            "ingressClassName": "nobody",
            "defaultBackend": {"service": {"name": "a", "port": {"number": port}}},
        },
    })
}

fn status(api: &Api) -> anyhow::Result<()> {
    const PORT: &str = "/spec/defaultBackend/service/port/number";
    const ADDRESS: &str = "/status/loadBalancer/ingress/0/ip";
    let ns = api.namespace("status")?;
    let path = |name: &str| ns.group("networking.k8s.io/v1", name);
    let with_address = |port: u16, address: &str| {
        let mut body = unmanaged_ingress(port);
        body["status"] = json!({"loadBalancer": {"ingress": [{"ip": address}]}});
        body
    };
    api.post(path("ingresses"), &unmanaged_ingress(80))
        .expect_status(201)?;
    // An update of the status subresource ignores everything but the status.
    api.put(path("ingresses/a/status"), &with_address(81, "192.0.2.1"))
        .expect_status(200)?
        .expect_field("/kind", "Ingress")?
        .expect_field(ADDRESS, "192.0.2.1")?
        .expect_field(PORT, 80)?
        .expect_field("/metadata/generation", 1)?;
    // An update of the object ignores the status.
    api.put(path("ingresses/a"), &with_address(82, "192.0.2.2"))
        .expect_status(200)?
        .expect_field(ADDRESS, "192.0.2.1")?
        .expect_field(PORT, 82)?
        .expect_field("/metadata/generation", 2)?;
    api.get(path("ingresses/a/status"))
        .expect_status(200)?
        .expect_field("/kind", "Ingress")?
        .expect_field(ADDRESS, "192.0.2.1")?;
    Ok(())
}

fn status_patch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("status-patch")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    api.patch(
        "strategic-merge",
        ns.core("pods/a/status"),
        &json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}, "metadata": {"labels": {"l": "1"}}}),
    )
    .expect_status(200)?
    .expect_field("/status/conditions/0/type", "Ready")?;
    api.patch(
        "strategic-merge",
        ns.core("pods/a/status"),
        &json!({"status": {"conditions": [{"type": "Ready", "status": "False"}, {"type": "Initialized", "status": "True"}]}}),
    )
    .expect_status(200)?
    .expect_field("/status/conditions/0/status", "False")?
    .expect_field("/status/conditions/1/type", "Initialized")?
    .expect_absent("/status/conditions/2")?;
    Ok(())
}

fn scale(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("scale")?;
    let mut body = deployment("a");
    body["spec"]["paused"] = json!(true);
    api.post(ns.apps("deployments"), &body).expect_status(201)?;
    api.get(ns.apps("deployments/a/scale"))
        .expect_status(200)?
        .expect_field("/kind", "Scale")?
        .expect_field("/apiVersion", "autoscaling/v1")?
        .expect_field("/metadata/name", "a")?
        .expect_field("/status/selector", "app=a")?
        .expect_field("/status/replicas", 0)?;
    api.patch(
        "merge",
        ns.apps("deployments/a/scale"),
        &json!({"spec": {"replicas": 2}}),
    )
    .expect_status(200)?
    .expect_field("/spec/replicas", 2)?;
    api.get(ns.apps("deployments/a"))
        .expect_status(200)?
        .expect_field("/spec/replicas", 2)?
        .expect_field("/metadata/generation", 2)?;
    Ok(())
}

fn scale_not_found(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-scale")?;
    api.get(ns.apps("deployments/a/scale"))
        .expect_error(404, "NotFound")?
        .expect_message("deployments.apps \"a\" not found")?;
    Ok(())
}

fn log(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("log")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    let response = api.get(ns.core("pods/a/log")).expect_status(204)?;
    let empty = response.body.is_empty();
    response.check("an empty log", empty)?;
    Ok(())
}

fn log_not_found(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-log")?;
    api.get(ns.core("pods/a/log"))
        .expect_error(404, "NotFound")?
        .expect_message("pods \"a\" not found")?
        .expect_details("", "pods", "a")?;
    Ok(())
}

fn invalid_log_options(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-container")?;
    let mut pod = unscheduled_pod("a");
    pod["spec"]["containers"] =
        json!([{"name": "one", "image": "one"}, {"name": "two", "image": "two"}]);
    api.post(ns.core("pods"), &pod).expect_status(201)?;
    api.get(ns.core("pods/a/log"))
        .query("container", "three")
        .expect_error(400, "BadRequest")?
        .expect_message("container three is not valid for pod a")?;
    api.get(ns.core("pods/a/log"))
        .expect_error(400, "BadRequest")?
        .expect_message("a container name must be specified for pod a, choose one of: [one two]")?;
    api.get(ns.core("pods/a/log"))
        .query("tailLines", "-1")
        .query("container", "one")
        .expect_error(422, "Invalid")?
        .expect_details("", "PodLogOptions", "a")?
        .expect_causes(&[("FieldValueInvalid", "tailLines")])?;
    Ok(())
}

fn binding(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("binding")?;
    let _guard = ns.force_delete_on_drop("pods/a");
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    let binding = json!({
        "apiVersion": "v1", "kind": "Binding", "metadata": {"name": "a"},
        "target": {"apiVersion": "v1", "kind": "Node", "name": "nowhere"},
    });
    api.post(ns.core("pods/a/binding"), &binding)
        .expect_status(201)?
        .expect_field("/kind", "Status")?
        .expect_field("/status", "Success")?
        .expect_field("/code", 201)?;
    api.get(ns.core("pods/a"))
        .expect_status(200)?
        .expect_field("/spec/nodeName", "nowhere")?;
    api.post(ns.core("pods/a/binding"), &binding)
        .expect_error(409, "Conflict")?
        .expect_details("", "pods/binding", "a")?
        .expect_message("Operation cannot be fulfilled on pods/binding \"a\": pod a is already assigned to node \"nowhere\"")?;
    Ok(())
}

fn eviction(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("eviction")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}});
    api.post(ns.core("pods/a/eviction"), &eviction)
        .expect_status(201)?
        .expect_field("/kind", "Status")?
        .expect_field("/status", "Success")?;
    api.get(ns.core("pods/a")).expect_error(404, "NotFound")?;
    api.post(ns.core("pods/a/eviction"), &eviction)
        .expect_error(404, "NotFound")?;
    Ok(())
}
