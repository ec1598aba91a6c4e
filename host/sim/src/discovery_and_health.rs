//! Serves the non-resource paths: health, version, discovery, OpenAPI and metrics.

use std::sync::Arc;

use http::{HeaderMap, StatusCode, header::ACCEPT};
use serde_json::{Value, json};

use crate::{
    handler::SharedState,
    kubernetes_version::Version,
    name_generation::hash,
    resource_registry::{Registry, Resource},
    response::{ApiResponse, OBJECT_TYPES},
    response_body::Body,
    status_errors::Status,
};

/// Serves the health checks, which need no credentials and are exempt from fault injection.
pub(crate) fn health(path: &str, query: &str) -> Option<ApiResponse> {
    let path = path.strip_suffix('/').unwrap_or(path);
    let mut segments = path.strip_prefix('/')?.split('/');
    let probe = segments.next()?;
    if !matches!(probe, "healthz" | "livez" | "readyz") {
        return None;
    }
    match (segments.next(), segments.next()) {
        (None, None)
            if form_urlencoded::parse(query.as_bytes()).any(|(key, _)| key == "verbose") =>
        {
            let text = format!("[+]ping ok\n[+]etcd ok\n{probe} check passed\n");
            Some(ApiResponse::text(StatusCode::OK, text))
        }
        (None | Some("ping" | "etcd"), None) => Some(ApiResponse::text(StatusCode::OK, &b"ok"[..])),
        _ => None,
    }
}

/// Serves a GET request for a non-resource path.
pub(crate) fn serve(
    shared: &Arc<SharedState>,
    path: &str,
    headers: &HeaderMap,
) -> Result<ApiResponse, Status> {
    let (registry, release) = (shared.store.registry(), shared.store.version);
    let segments: Vec<&str> = path.split('/').filter(|s| !s.is_empty()).collect();
    Ok(match segments.as_slice() {
        [] => ApiResponse::json(&json!({"paths": paths(&registry)})),
        ["version"] => ApiResponse::json(&version(release)),
        ["metrics"] => ApiResponse::new(
            StatusCode::OK,
            "text/plain; version=0.0.4; charset=utf-8",
            Body::Whole(shared.metrics.render(&shared.store, shared.threads).into()),
        ),
        ["api"] if wants_aggregated(headers) => aggregated(&registry, GroupSet::Core),
        ["apis"] if wants_aggregated(headers) => aggregated(&registry, GroupSet::Named),
        ["api"] => ApiResponse::json(&json!({
            "kind": "APIVersions",
            "versions": ["v1"],
            "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": shared.url.split("//").nth(1).unwrap_or_default()}],
        })),
        ["apis"] => {
            let groups = groups(&registry);
            let groups: Vec<Value> = groups.iter().map(|g| group(&registry, g)).collect();
            ApiResponse::json(
                &json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}),
            )
        }
        ["api", "v1"] => resources(&registry, "", "v1"),
        ["apis", name] if groups(&registry).contains(name) => {
            let mut value = group(&registry, name);
            value["kind"] = json!("APIGroup");
            value["apiVersion"] = json!("v1");
            ApiResponse::json(&value)
        }
        ["apis", name, version] if registry.in_group_version(name, version).next().is_some() => {
            resources(&registry, name, version)
        }
        ["openapi", "v2"] => openapi_v2(release, headers)?,
        ["openapi", "v3"] => openapi_v3_index(release, &registry),
        ["openapi", "v3", "api", version] => openapi_v3(release, &registry, "", version),
        ["openapi", "v3", "apis", group, version] => openapi_v3(release, &registry, group, version),
        _ => return not_found(shared, path),
    })
}

/// The response to an unknown path: a Status within a built-in API group, plain text elsewhere.
pub(crate) fn not_found(shared: &SharedState, path: &str) -> Result<ApiResponse, Status> {
    let mut segments = path.split('/').filter(|s| !s.is_empty());
    let is_built_in_group = match (segments.next(), segments.next()) {
        (Some("api"), Some(_)) => true,
        (Some("apis"), Some(group)) => {
            let registry = shared.store.registry();
            registry
                .resources()
                .iter()
                .any(|r| !r.custom && r.group == group)
        }
        _ => false,
    };
    if is_built_in_group {
        Err(Status::path_not_found())
    } else {
        Ok(ApiResponse::page_not_found())
    }
}

fn version(release: Version) -> Value {
    json!({
        "major": "1", "minor": release.minor.to_string(), "gitVersion": release.to_string(), "gitCommit": "", "gitTreeState": "clean",
        "buildDate": "2025-08-13T10:00:00Z", "goVersion": "", "compiler": "rustc", "platform": "linux/amd64",
    })
}

fn paths(registry: &Registry) -> Vec<String> {
    let mut paths = vec!["/api".to_owned(), "/api/v1".to_owned(), "/apis".to_owned()];
    for group in groups(registry) {
        paths.push(format!("/apis/{group}"));
        let versions = versions(registry, group).into_iter();
        paths.extend(versions.map(|version| format!("/apis/{group}/{version}")));
    }
    let others = [
        "healthz",
        "livez",
        "metrics",
        "openapi/v2",
        "openapi/v3",
        "readyz",
        "version",
    ];
    paths.extend(others.map(|path| format!("/{path}")));
    paths
}

/// Names of all API groups except the core group, in the order of the registry.
fn groups(registry: &Registry) -> Vec<&str> {
    let groups = registry.resources().iter().map(|r| r.group.as_str());
    distinct(groups.filter(|group| !group.is_empty()))
}

fn versions<'a>(registry: &'a Registry, group: &str) -> Vec<&'a str> {
    let resources = registry.resources().iter().filter(|r| r.group == group);
    distinct(resources.map(|r| r.version.as_str()))
}

fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut distinct = Vec::new();
    for text in texts {
        if !distinct.contains(&text) {
            distinct.push(text);
        }
    }
    distinct
}

fn group(registry: &Registry, name: &str) -> Value {
    let versions: Vec<Value> = versions(registry, name)
        .iter()
        .map(|v| json!({"groupVersion": format!("{name}/{v}"), "version": v}))
        .collect();
    json!({"name": name, "versions": versions, "preferredVersion": versions.first()})
}

fn verbs(resource: &Resource) -> Vec<&'static str> {
    // A resource without a kind has only subresources, as in `subresources.kubevirt.io`.
    if resource.kind.is_empty() {
        return Vec::new();
    }
    if resource.is("", "bindings") {
        return vec!["create"];
    }
    let mut verbs = vec![
        "create",
        "delete",
        "deletecollection",
        "get",
        "list",
        "patch",
        "update",
        "watch",
    ];
    if resource.is("", "namespaces") {
        verbs.retain(|verb| *verb != "deletecollection");
    }
    verbs
}

/// Group, version and kind of a subresource, with its verbs.
fn subresource<'a>(resource: &'a Resource, name: &str) -> ([&'a str; 3], &'static [&'static str]) {
    let parent_gvk = [
        resource.group.as_str(),
        resource.version.as_str(),
        resource.kind.as_str(),
    ];
    match name {
        "scale" => (["autoscaling", "v1", "Scale"], &["get", "patch", "update"]),
        "binding" => (["", "v1", "Binding"], &["create"]),
        "eviction" => (["policy", "v1", "Eviction"], &["create"]),
        "log" => (parent_gvk, &["get"]),
        "finalize" => (parent_gvk, &["update"]),
        _ => (parent_gvk, &["get", "patch", "update"]),
    }
}

fn add_names(entry: &mut Value, resource: &Resource) {
    for (field, names) in [
        ("shortNames", &resource.short_names),
        ("categories", &resource.categories),
    ] {
        if !names.is_empty() {
            entry[field] = json!(names);
        }
    }
}

fn resources(registry: &Registry, group: &str, version: &str) -> ApiResponse {
    let mut list = Vec::new();
    for resource in registry.in_group_version(group, version) {
        let mut entry = json!({
            "name": resource.plural, "singularName": resource.singular, "namespaced": resource.namespaced,
            "kind": resource.kind, "verbs": verbs(resource),
        });
        add_names(&mut entry, resource);
        // A group that has only subresources does not list their parent resources.
        list.extend((!resource.kind.is_empty()).then_some(entry));
        for name in &resource.subresources {
            let ([subresource_group, subresource_version, kind], verbs) =
                subresource(resource, name);
            let mut entry = json!({
                "name": format!("{}/{name}", resource.plural), "singularName": "", "namespaced": resource.namespaced,
                "kind": kind, "verbs": verbs,
            });
            if (subresource_group, subresource_version) != (group, version) {
                entry["group"] = json!(subresource_group);
                entry["version"] = json!(subresource_version);
            }
            list.push(entry);
        }
    }
    // As on the real server, only the list of the core group has no `apiVersion`.
    ApiResponse::json(&match group {
        "" => json!({"kind": "APIResourceList", "groupVersion": version, "resources": list}),
        group => json!({
            "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": format!("{group}/{version}"),
            "resources": list,
        }),
    })
}

const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

fn wants_aggregated(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|v| v.to_str().ok())
        .flat_map(|v| v.split(','))
        .any(|media| {
            let has = |part: &str| media.split(';').any(|p| p.trim() == part);
            has("application/json")
                && has("g=apidiscovery.k8s.io")
                && has("v=v2")
                && has("as=APIGroupDiscoveryList")
        })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum GroupSet {
    /// The core group, under `/api`.
    Core,
    /// All other groups, under `/apis`.
    Named,
}

/// Aggregated discovery: the groups with all their versions and resources, in one response.
fn aggregated(registry: &Registry, group_set: GroupSet) -> ApiResponse {
    let core = group_set == GroupSet::Core;
    let names = if core { vec![""] } else { groups(registry) };
    let items: Vec<Value> = names
        .iter()
        .map(|name| {
            let versions: Vec<Value> = versions(registry, name)
                .iter()
                .map(|version| {
                    let resources = registry.in_group_version(name, version);
                    let resources: Vec<Value> = resources.map(|r| aggregated_resource(r)).collect();
                    json!({"version": version, "freshness": "Current", "resources": resources})
                })
                .collect();
            let mut metadata = json!({"creationTimestamp": null});
            if !core {
                metadata["name"] = json!(name);
            }
            json!({"metadata": metadata, "versions": versions})
        })
        .collect();
    let mut response = ApiResponse::json(&json!({
        "kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items,
    }));
    response.content_type = AGGREGATED;
    response
}

fn aggregated_resource(resource: &Resource) -> Value {
    let kind = |[group, version, kind]: [&str; 3]| json!({"group": group, "version": version, "kind": kind});
    let subresources: Vec<Value> = resource
        .subresources
        .iter()
        .map(|name| {
            let (gvk, verbs) = subresource(resource, name);
            json!({"subresource": name, "responseKind": kind(gvk), "verbs": verbs})
        })
        .collect();
    let mut entry = json!({
        "resource": resource.plural,
        "responseKind": kind([&resource.group, &resource.version, &resource.kind]),
        "scope": if resource.namespaced { "Namespaced" } else { "Cluster" },
        "singularResource": resource.singular,
        "verbs": verbs(resource),
    });
    add_names(&mut entry, resource);
    if !subresources.is_empty() {
        entry["subresources"] = json!(subresources);
    }
    entry
}

/// An OpenAPI v2 document without schemas. Requests for protobuf are rejected.
fn openapi_v2(release: Version, headers: &HeaderMap) -> Result<ApiResponse, Status> {
    let mut accept = headers.get_all(ACCEPT).iter().peekable();
    let is_json = |value: &http::HeaderValue| {
        let text = value.to_str().unwrap_or_default();
        text.contains("json") || text.contains("*/*")
    };
    if accept.peek().is_some() && !accept.any(is_json) {
        return Err(Status::not_acceptable(OBJECT_TYPES));
    }
    Ok(ApiResponse::json(&json!({
        "swagger": "2.0", "info": {"title": "Kubernetes", "version": release.to_string()}, "paths": {}, "definitions": {},
    })))
}

fn openapi_v3_index(release: Version, registry: &Registry) -> ApiResponse {
    let mut paths = serde_json::Map::new();
    for group in [""].into_iter().chain(groups(registry)) {
        for version in versions(registry, group) {
            // Clients cache the document by this hash, so it must change with the document.
            let document = openapi_document(release, registry, group, version).to_string();
            let (path, hash) = (group_version_path(group, version), hash(&document, 0));
            let url = format!("/openapi/v3/{path}?hash={hash:016X}");
            paths.insert(path, json!({ "serverRelativeURL": url }));
        }
    }
    ApiResponse::json(&json!({ "paths": paths }))
}

fn openapi_v3(release: Version, registry: &Registry, group: &str, version: &str) -> ApiResponse {
    if registry.in_group_version(group, version).next().is_none() {
        return ApiResponse::page_not_found();
    }
    ApiResponse::json(&openapi_document(release, registry, group, version))
}

fn group_version_path(group: &str, version: &str) -> String {
    match group {
        "" => format!("api/{version}"),
        group => format!("apis/{group}/{version}"),
    }
}

/// An OpenAPI v3 document. It has the query parameters that clients check for (`fieldValidation`, `dryRun`) but no
/// schemas, so that clients leave validation to the server.
fn openapi_document(release: Version, registry: &Registry, group: &str, version: &str) -> Value {
    let mut paths = serde_json::Map::new();
    let parameters = ["dryRun", "fieldManager", "fieldValidation", "force"]
        .map(|name| json!({"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": true}}));
    for resource in registry.in_group_version(group, version) {
        let kind = json!({"group": group, "version": version, "kind": resource.kind});
        let operation = |action: &str| {
            json!({
                "x-kubernetes-action": action,
                "x-kubernetes-group-version-kind": kind,
                "parameters": parameters,
                "responses": {"200": {"description": "OK"}},
            })
        };
        let namespace = if resource.namespaced {
            "/namespaces/{namespace}"
        } else {
            ""
        };
        let collection_path = format!(
            "/{}{namespace}/{}",
            group_version_path(group, version),
            resource.plural
        );
        let object_operations = json!({"put": operation("put"), "patch": operation("patch")});
        paths.insert(format!("{collection_path}/{{name}}"), object_operations);
        paths.insert(collection_path, json!({"post": operation("post")}));
    }
    json!({
        "openapi": "3.0.0", "info": {"title": "Kubernetes", "version": release.to_string()}, "paths": paths,
        "components": {"schemas": {}},
    })
}
