//! Discovery, version, health, OpenAPI.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, Response, configmap, items},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("discovery: /api", api_versions),
    Case::new("discovery: /apis", groups),
    Case::new("discovery: a single API group", group),
    Case::new("discovery: resources of the core group", core_resources),
    Case::new("discovery: resources of the apps group", apps_resources),
    Case::new("discovery: aggregated", aggregated),
    Case::new(
        "discovery: an unknown aggregated version falls back to APIGroupList",
        aggregated_unknown_version,
    ),
    Case::new("discovery: /version", version),
    Case::new("discovery: health endpoints", health),
    Case::new("discovery: OpenAPI", openapi),
    Case::new("discovery: /metrics", metrics),
    Case::new("discovery: /metrics: verbs and buckets", request_metrics),
];

fn api_versions(api: &Api) -> anyhow::Result<()> {
    api.get("/api")
        .expect_status(200)?
        .expect_field("/kind", "APIVersions")?
        .expect_field("/versions", json!(["v1"]))?
        .expect_present("/serverAddressByClientCIDRs/0/serverAddress")?;
    Ok(())
}

fn groups(api: &Api) -> anyhow::Result<()> {
    let response = api
        .get("/apis")
        .expect_status(200)?
        .expect_field("/kind", "APIGroupList")?
        .expect_field("/apiVersion", "v1")?;
    for name in [
        "apps",
        "batch",
        "coordination.k8s.io",
        "rbac.authorization.k8s.io",
        "apiextensions.k8s.io",
    ] {
        let group = items(response.at("/groups")).find(|group| group["name"] == name);
        let preferred = json!({"groupVersion": format!("{name}/v1"), "version": "v1"});
        let matches = group.is_some_and(|group| {
            group["preferredVersion"] == preferred
                && items(&group["versions"]).any(|version| *version == preferred)
        });
        if !matches {
            return Err(response.mismatch(&format!("{name} with v1"), format!("{group:?}")));
        }
    }
    Ok(())
}

fn group(api: &Api) -> anyhow::Result<()> {
    api.get("/apis/apps")
        .expect_status(200)?
        .expect_field("/kind", "APIGroup")?
        .expect_field("/apiVersion", "v1")?
        .expect_field("/name", "apps")?
        .expect_field(
            "/preferredVersion",
            json!({"groupVersion": "apps/v1", "version": "v1"}),
        )?;
    Ok(())
}

/// Finds a resource by name in an `APIResourceList`.
fn find_resource(response: &Response, name: &str) -> anyhow::Result<Value> {
    items(response.at("/resources"))
        .find(|resource| resource["name"] == name)
        .cloned()
        .ok_or_else(|| response.mismatch(&format!("the resource {name}"), "none"))
}

/// Checks the fields of a resource that clients use. Ignores `storageVersionHash`, which is internal to the server.
fn expect_resource(response: &Response, expected: Value) -> anyhow::Result<()> {
    let mut actual = find_resource(response, expected["name"].as_str().unwrap_or_default())?;
    if let Some(actual) = actual.as_object_mut() {
        actual.remove("storageVersionHash");
    }
    if actual == expected {
        Ok(())
    } else {
        Err(response.mismatch(&expected.to_string(), actual))
    }
}

fn core_resources(api: &Api) -> anyhow::Result<()> {
    let all_verbs = [
        "create",
        "delete",
        "deletecollection",
        "get",
        "list",
        "patch",
        "update",
        "watch",
    ];
    let response = api
        .get("/api/v1")
        .expect_status(200)?
        .expect_field("/kind", "APIResourceList")?
        .expect_field("/groupVersion", "v1")?
        .expect_absent("/apiVersion")?;
    for expected in [
        json!({
            "name": "pods", "singularName": "pod", "namespaced": true, "kind": "Pod", "verbs": all_verbs,
            "shortNames": ["po"], "categories": ["all"],
        }),
        json!({
            "name": "configmaps", "singularName": "configmap", "namespaced": true,
            "kind": "ConfigMap", "verbs": all_verbs, "shortNames": ["cm"],
        }),
        json!({
            "name": "nodes", "singularName": "node", "namespaced": false, "kind": "Node",
            "verbs": all_verbs, "shortNames": ["no"],
        }),
        json!({
            "name": "namespaces", "singularName": "namespace", "namespaced": false,
            "kind": "Namespace", "shortNames": ["ns"],
            "verbs": ["create", "delete", "get", "list", "patch", "update", "watch"],
        }),
        json!({
            "name": "services", "singularName": "service", "namespaced": true, "kind": "Service",
            "verbs": all_verbs, "shortNames": ["svc"], "categories": ["all"],
        }),
        json!({
            "name": "bindings", "singularName": "binding", "namespaced": true, "kind": "Binding",
            "verbs": ["create"],
        }),
        json!({
            "name": "pods/log", "singularName": "", "namespaced": true, "kind": "Pod",
            "verbs": ["get"],
        }),
        json!({
            "name": "pods/status", "singularName": "", "namespaced": true, "kind": "Pod",
            "verbs": ["get", "patch", "update"],
        }),
        json!({
            "name": "pods/binding", "singularName": "", "namespaced": true, "kind": "Binding",
            "verbs": ["create"],
        }),
        json!({
            "name": "pods/eviction", "singularName": "", "namespaced": true, "group": "policy",
            "version": "v1", "kind": "Eviction", "verbs": ["create"],
        }),
        json!({
            "name": "namespaces/finalize", "singularName": "", "namespaced": false,
            "kind": "Namespace", "verbs": ["update"],
        }),
    ] {
        expect_resource(&response, expected)?;
    }
    Ok(())
}

fn apps_resources(api: &Api) -> anyhow::Result<()> {
    let response = api
        .get("/apis/apps/v1")
        .expect_status(200)?
        .expect_field("/kind", "APIResourceList")?
        .expect_field("/apiVersion", "v1")?
        .expect_field("/groupVersion", "apps/v1")?;
    expect_resource(
        &response,
        json!({
            "name": "deployments", "singularName": "deployment", "namespaced": true,
            "kind": "Deployment", "shortNames": ["deploy"], "categories": ["all"],
            "verbs": ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
        }),
    )?;
    expect_resource(
        &response,
        json!({
            "name": "deployments/scale", "singularName": "", "namespaced": true,
            "group": "autoscaling", "version": "v1", "kind": "Scale",
            "verbs": ["get", "patch", "update"],
        }),
    )
}

fn aggregated(api: &Api) -> anyhow::Result<()> {
    let media_type = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
    for (path, group, name) in [
        ("/api", Value::Null, "pods"),
        ("/apis", json!("apps"), "deployments"),
    ] {
        let response = api
            .get(path)
            .accept(&format!("{media_type},application/json"))
            .expect_status(200)?
            .expect_header("content-type", media_type)?
            .expect_field("/kind", "APIGroupDiscoveryList")?
            .expect_field("/apiVersion", "apidiscovery.k8s.io/v2")?;
        let api_group = items(response.at("/items")).find(|item| item["metadata"]["name"] == group);
        let resource = api_group
            .into_iter()
            .flat_map(|group| items(&group["versions"]))
            .filter(|version| version["version"] == "v1" && version["freshness"] == "Current")
            .flat_map(|version| items(&version["resources"]))
            .find(|resource| resource["resource"] == name)
            .cloned()
            .unwrap_or_default();
        let kind = &resource["responseKind"];
        let matches = resource["scope"] == "Namespaced"
            && kind["kind"].is_string()
            && resource["verbs"]
                .as_array()
                .is_some_and(|verbs| verbs.len() == 8)
            && items(&resource["subresources"]).any(|subresource| {
                subresource["subresource"] == "status"
                    && subresource["verbs"] == json!(["get", "patch", "update"])
            });
        if !matches {
            return Err(
                response.mismatch(&format!("the resource {name} in group {group}"), resource)
            );
        }
    }
    Ok(())
}

fn aggregated_unknown_version(api: &Api) -> anyhow::Result<()> {
    api.get("/apis")
        .accept(
            "application/json;g=apidiscovery.k8s.io;v=v9;as=APIGroupDiscoveryList,application/json",
        )
        .expect_status(200)?
        .expect_field("/kind", "APIGroupList")?;
    Ok(())
}

fn version(api: &Api) -> anyhow::Result<()> {
    let response = api
        .get("/version")
        .expect_status(200)?
        .expect_field("/major", "1")?;
    let (minor, git_version) = (response.str("/minor")?, response.str("/gitVersion")?);
    let prefix = format!("v1.{}.", minor.trim_end_matches('+'));
    let matches = git_version.starts_with(&prefix) && response.at("/platform").is_string();
    response.check("a gitVersion that matches major and minor", matches)?;
    Ok(())
}

fn health(api: &Api) -> anyhow::Result<()> {
    for path in ["/healthz", "/readyz", "/livez", "/livez/ping"] {
        let response = api
            .get(path)
            .expect_status(200)?
            .expect_header("content-type", "text/plain; charset=utf-8")?;
        let text = response.text();
        response.check("ok", text == "ok")?;
    }
    let response = api.get("/readyz?verbose").expect_status(200)?;
    let text = response.text();
    response.check(
        "a line for each check, followed by the overall result",
        text.contains("[+]ping ok\n") && text.ends_with("readyz check passed\n"),
    )?;
    Ok(())
}

fn openapi(api: &Api) -> anyhow::Result<()> {
    api.get("/openapi/v2")
        .expect_status(200)?
        .expect_field("/swagger", "2.0")?;
    let index = api.get("/openapi/v3").expect_status(200)?;
    let url = index.str("/paths/apis~1apps~1v1/serverRelativeURL")?;
    api.get(url)
        .expect_status(200)?
        .expect_field("/openapi", "3.0.0")?
        .expect_present(
            "/paths/~1apis~1apps~1v1~1namespaces~1{namespace}~1deployments~1{name}/patch",
        )?;
    Ok(())
}

fn metrics(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/namespaces/default").expect_status(200)?;
    let response = api
        .get("/metrics")
        .accept("text/plain")
        .expect_status(200)?;
    let text = response.text();
    response.check(
        "apiserver_request_total",
        text.contains("# TYPE apiserver_request_total counter"),
    )?;
    Ok(())
}

fn request_metrics(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("request-metrics")?;
    let path = ns.core("configmaps/a");
    let object = configmap("a", json!({"k": "v"}));
    api.apply(path.clone(), "one", &object).expect_status(201)?;
    api.patch("merge", path, &json!({"data": {"k": "w"}}))
        .expect_status(200)?;
    // The server counts the deletion of a collection as DELETE.
    api.delete(ns.core("configmaps")).expect_status(200)?;
    let mut response = api
        .get("/metrics")
        .accept("text/plain")
        .expect_status(200)?;
    let text = response.text();
    for (verb, scope) in [
        ("APPLY", "resource"),
        ("PATCH", "resource"),
        ("DELETE", "namespace"),
    ] {
        let labels = format!(
            r#"component="apiserver",dry_run="",group="",resource="configmaps",scope="{scope}",subresource="",verb="{verb}",version="v1""#
        );
        for bound in ["30", "45", "60", "+Inf"] {
            let line =
                format!("\napiserver_request_duration_seconds_bucket{{{labels},le=\"{bound}\"}} ");
            let matches = text.contains(&line);
            response = response.check(&line, matches)?;
        }
    }
    Ok(())
}
