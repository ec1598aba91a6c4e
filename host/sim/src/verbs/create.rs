//! `create`: creates objects, bindings and evictions.

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use crate::{
    handler::ApiCall,
    json_accessors::{ensure_object, object_field_mut, str_or_empty},
    name_generation::{Uids, hash, random_name},
    object_defaults, pod_security,
    resource_registry::Resource,
    response::ApiResponse,
    status_errors::{FieldError, Status},
    store::{Change, Store},
    timestamps::now_rfc3339,
};

pub(super) fn run(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let mut value = super::decode(call, body)?;
    super::check_identity(call, &mut value)?;
    if call.resource.is("", "bindings") {
        return bind(call, str_or_empty(&value["metadata"]["name"]), &value);
    }
    create(call, value)
}

/// Stores a new object. Also used when an apply finds no object.
pub(super) fn create(call: &ApiCall<'_>, mut value: Value) -> Result<ApiResponse, Status> {
    let (resource, store) = (&call.resource, &call.shared.store);
    if !str_or_empty(&value["metadata"]["resourceVersion"]).is_empty() {
        return Err(Status::unclassified(
            "resourceVersion should not be set on objects to be created",
        ));
    }
    let (name, prefix) = (
        &value["metadata"]["name"],
        &value["metadata"]["generateName"],
    );
    let name = match (str_or_empty(name), str_or_empty(prefix)) {
        ("", prefix) if !prefix.is_empty() => random_name(prefix, hash(&store.uids.generate(), 0)),
        (name, _) => name.to_owned(),
    };
    value["metadata"]["name"] = json!(name);
    if resource.namespaced {
        check_namespace(store, resource, call.namespace, &name)?;
    }
    prepare(resource, &mut value, &store.uids);
    crate::object_validation::object(resource, &value)?;
    pod_security::admit(store, resource, call.namespace, &value)?;
    let exists = || Status::already_exists(resource, &name);
    if call.params.dry_run {
        if resource.collection.get(call.namespace, &name).is_some() {
            return Err(exists());
        }
        let revision = store.revision();
        return Ok(super::dry_run_response(
            StatusCode::CREATED,
            call,
            value,
            revision,
        ));
    }
    let object = store
        .create(resource, call.namespace, &name, value)
        .map_err(|_| exists())?;
    Ok(super::object_response(StatusCode::CREATED, call, &object))
}

/// Replaces the metadata that only the server may set, clears the status, and fills in default values.
pub(crate) fn prepare(resource: &Resource, value: &mut Value, uids: &Uids) {
    let metadata = object_field_mut(value, "metadata");
    for field in [
        "selfLink",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
        "generation",
        "resourceVersion",
    ] {
        metadata.remove(field);
    }
    metadata.insert("uid".to_owned(), json!(uids.generate()));
    metadata.insert("creationTimestamp".to_owned(), json!(now_rfc3339()));
    if has_generation(resource) {
        metadata.insert("generation".to_owned(), json!(1));
    }
    // Nodes are an exception: the kubelet creates them with a status.
    if resource.has_subresource("status") && !resource.is("", "nodes") {
        let map = ensure_object(value);
        map.remove("status");
        if !resource.custom {
            map.insert("status".to_owned(), json!({}));
        }
    }
    object_defaults::apply(resource, value);
}

/// True for kinds whose `metadata.generation` counts changes of the spec.
pub(super) fn has_generation(resource: &Resource) -> bool {
    resource.custom
        || !matches!(
            (resource.group.as_str(), resource.plural.as_str()),
            (
                "",
                "configmaps"
                    | "endpoints"
                    | "events"
                    | "limitranges"
                    | "namespaces"
                    | "nodes"
                    | "persistentvolumeclaims"
                    | "persistentvolumes"
                    | "resourcequotas"
                    | "secrets"
                    | "serviceaccounts"
                    | "services"
            ) | (
                "rbac.authorization.k8s.io" | "coordination.k8s.io" | "storage.k8s.io",
                _
            )
        )
}

/// Fails if the namespace does not exist or is being deleted.
fn check_namespace(
    store: &Store,
    resource: &Resource,
    namespace: &str,
    name: &str,
) -> Result<(), Status> {
    let Some(namespaces) = store.resource("", "v1", "namespaces") else {
        return Ok(());
    };
    let Some(existing) = namespaces.collection.get("", namespace) else {
        return Err(Status::not_found(&namespaces, namespace));
    };
    if !existing.is_terminating() {
        return Ok(());
    }
    let reason = format!(
        "unable to create new content in namespace {namespace} because it is being terminated"
    );
    let cause = format!("namespace {namespace} is being terminated");
    let status = Status::forbidden(resource, name, &reason);
    Err(status.with_cause("NamespaceTerminating", &cause, "metadata.namespace"))
}

/// `pods/binding`: a scheduler assigns a pod to a node.
pub(super) fn binding(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let value = super::decode_kind(call, body, "Binding")?;
    bind(call, call.name, &value)
}

fn bind(call: &ApiCall<'_>, name: &str, binding: &Value) -> Result<ApiResponse, Status> {
    let store = &call.shared.store;
    let pods = store
        .resource("", "v1", "pods")
        .ok_or_else(Status::method_not_allowed)?;
    let node = str_or_empty(&binding["target"]["name"]);
    if node.is_empty() {
        let error = FieldError::required("target.name", "");
        return Err(Status::invalid("", "Binding", name, &[error]));
    }
    let outcome = store.update(&pods, call.namespace, name, |pod| {
        let assigned = str_or_empty(&pod.value["spec"]["nodeName"]);
        if !assigned.is_empty() {
            let reason = format!("pod {name} is already assigned to node {assigned:?}");
            return Err(Status::conflict_on("", "pods/binding", name, &reason));
        }
        if call.params.dry_run {
            return Ok(Change::Keep);
        }
        let mut value = pod.value.clone();
        crate::controllers::bind(&mut value, node, &now_rfc3339());
        Ok(Change::Replace(value))
    })?;
    outcome
        .map(|_| created())
        .ok_or_else(|| Status::not_found(&pods, name))
}

/// `pods/eviction`: deletes a pod. There are no PodDisruptionBudgets that could prevent it.
pub(super) fn eviction(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let value = super::decode_kind(call, body, "Eviction")?;
    if call.params.dry_run || value["deleteOptions"]["dryRun"][0] == "All" {
        return super::get::find(call).map(|_| created());
    }
    let options = super::delete::DeleteOptions::from_value(&value["deleteOptions"]);
    super::delete::delete(call, call.namespace, call.name, &options)?;
    Ok(created())
}

fn created() -> ApiResponse {
    let mut response = ApiResponse::json(
        &json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}),
    );
    response.code = StatusCode::CREATED;
    response
}
