//! `update`: replaces an object, or only its status.

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::create::has_generation;
use crate::{
    handler::ApiCall,
    json_accessors::{ensure_object, has_items, object_field_mut, str_or_empty},
    object_defaults,
    resource_registry::Resource,
    response::ApiResponse,
    status_errors::{FieldError, Status},
    store::{Change, Object},
};

pub(super) fn run(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let mut submitted = super::decode(call, body)?;
    super::check_identity(call, &mut submitted)?;
    if call.resource.is("", "secrets") {
        object_defaults::default_secret(&mut submitted);
    }
    match update_with(call, |_| Ok(submitted.clone()))? {
        Some(response) => Ok(response),
        None if creates_on_update(&call.resource) && call.subresource.is_empty() => {
            super::create::create(call, submitted)
        }
        None => Err(Status::not_found(&call.resource, call.name)),
    }
}

/// True for kinds where an update creates a missing object.
fn creates_on_update(resource: &Resource) -> bool {
    matches!(
        (resource.group.as_str(), resource.plural.as_str()),
        ("", "endpoints" | "events" | "services" | "limitranges")
            | ("coordination.k8s.io", "leases")
            | ("rbac.authorization.k8s.io", _)
    )
}

/// Updates an object with a function of its current state; `None` if it does not exist.
pub(super) fn update_with(
    call: &ApiCall<'_>,
    mut mutate: impl FnMut(&Object) -> Result<Value, Status>,
) -> Result<Option<ApiResponse>, Status> {
    let store = &call.shared.store;
    let resource = &call.resource;
    let mut dry_run_value = None;
    let outcome = store.update(resource, call.namespace, call.name, |current| {
        let value = prepare_update(call, current, mutate(current)?)?;
        if value == current.value {
            return Ok(Change::Keep);
        }
        if call.params.dry_run {
            dry_run_value = Some(value);
            return Ok(Change::Keep);
        }
        let metadata = &value["metadata"];
        // Removing the last finalizer removes a terminating object. Namespaces and pods have further conditions.
        if !metadata["deletionTimestamp"].is_null()
            && !has_items(&metadata["finalizers"])
            && metadata["deletionGracePeriodSeconds"].as_i64().unwrap_or(0) == 0
            && !resource.is("", "namespaces")
        {
            return Ok(Change::Remove(value));
        }
        Ok(Change::Replace(value))
    })?;
    Ok(outcome.map(|outcome| {
        let object = outcome.object();
        match dry_run_value {
            Some(value) => super::dry_run_response(StatusCode::OK, call, value, object.revision),
            None => super::object_response(StatusCode::OK, call, object),
        }
    }))
}

/// Combines a submitted object with the current one: server-managed metadata is preserved, and either the spec or the
/// status is replaced.
fn prepare_update(call: &ApiCall<'_>, current: &Object, mut next: Value) -> Result<Value, Status> {
    let (resource, old) = (&call.resource, &current.value);
    check_versions(call, current, &next)?;
    crate::object_validation::metadata_update(resource, old, &next)?;
    let map = ensure_object(&mut next);
    map.insert("kind".to_owned(), json!(resource.kind));
    map.insert("apiVersion".to_owned(), json!(resource.api_version()));
    let status_only = call.subresource == "status";
    if status_only {
        // Take the status and the metadata from the submitted object, and the rest, including the owners, from the old one.
        let (status, mut metadata) = (map.remove("status"), map.remove("metadata"));
        next = old.clone();
        set_or_remove(ensure_object(&mut next), "status", status);
        if let (Some(metadata), Some(owners)) =
            (&mut metadata, old["metadata"].get("ownerReferences"))
        {
            metadata["ownerReferences"] = owners.clone();
        }
        next["metadata"] = metadata.unwrap_or_default();
    } else if resource.has_subresource("status") {
        set_or_remove(map, "status", old.get("status").cloned());
    }
    let metadata = object_field_mut(&mut next, "metadata");
    for field in [
        "name",
        "namespace",
        "uid",
        "creationTimestamp",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
        "generation",
        "generateName",
        "resourceVersion",
    ] {
        set_or_remove(metadata, field, old["metadata"].get(field).cloned());
    }
    if !metadata.contains_key("managedFields") {
        let managed = old["metadata"].get("managedFields");
        set_or_remove(metadata, "managedFields", managed.cloned());
    }
    if !status_only {
        preserve_defaults(resource, old, &mut next)?;
        if has_generation(resource) && next["spec"] != old["spec"] {
            let generation = old["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
            next["metadata"]["generation"] = json!(generation);
        }
        crate::object_validation::selector_update(resource, old, &next)?;
    }
    if !status_only || resource.custom {
        crate::object_validation::object(resource, &next)?;
    }
    Ok(next)
}

fn set_or_remove(map: &mut Map<String, Value>, key: &str, value: Option<Value>) {
    match value {
        Some(value) => map.insert(key.to_owned(), value),
        None => map.remove(key),
    };
}

/// Rejects an object whose name, revision or uid differs from the current one.
fn check_versions(call: &ApiCall<'_>, current: &Object, next: &Value) -> Result<(), Status> {
    let resource = &call.resource;
    let [name, revision, uid] =
        ["name", "resourceVersion", "uid"].map(|field| str_or_empty(&next["metadata"][field]));
    if !name.is_empty() && name != call.name {
        return Err(super::name_mismatch(call, name));
    }
    let needs_revision = resource.custom || resource.group == "apiextensions.k8s.io";
    match revision {
        "" | "0" if needs_revision => {
            let message = "must be specified for an update";
            let error = FieldError::invalid("metadata.resourceVersion", 0, message);
            let (group, kind) = (&resource.group, &resource.kind);
            return Err(Status::invalid(group, kind, call.name, &[error]));
        }
        "" | "0" => {}
        revision if revision.parse() == Ok(current.revision) => {}
        _ => return Err(Status::stale_resource_version(resource, call.name)),
    }
    if !uid.is_empty() && uid != current.uid() {
        let message = format!(
            "Precondition failed: UID in precondition: {uid}, UID in object meta: {}",
            current.uid()
        );
        return Err(Status::conflict(resource, call.name, &message));
    }
    Ok(())
}

/// Preserves fields that the server has defaulted, if the client omits them. Also rejects changes to the immutable fields of
/// pods and ConfigMaps.
fn preserve_defaults(resource: &Resource, old: &Value, next: &mut Value) -> Result<(), Status> {
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => {
            preserve_spec_fields(old, next, &["nodeName"]);
            // Only the spec gets defaults: `default_pod` would also fill in the status.
            let status = next["status"].clone();
            object_defaults::default_pod(next);
            next["status"] = status;
            crate::object_validation::pod_update(resource, old, next)
        }
        ("", "services") => {
            preserve_spec_fields(
                old,
                next,
                &["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"],
            );
            object_defaults::apply(resource, next);
            Ok(())
        }
        ("apps", _) | ("", "namespaces") => {
            object_defaults::apply(resource, next);
            Ok(())
        }
        ("", "configmaps") if old["immutable"] == true && next["data"] != old["data"] => {
            let message = "field is immutable when `immutable` is set";
            let error = FieldError::forbidden("data", message);
            let name = str_or_empty(&next["metadata"]["name"]);
            Err(Status::invalid("", "ConfigMap", name, &[error]))
        }
        _ => Ok(()),
    }
}

/// Copies fields of the spec from the old object, if the new one lacks them.
fn preserve_spec_fields(old: &Value, next: &mut Value, fields: &[&str]) {
    for field in fields {
        let old_value = &old["spec"][*field];
        if next["spec"][*field].is_null() && !old_value.is_null() {
            next["spec"][*field] = old_value.clone();
        }
    }
}

/// `namespaces/finalize`: changes the finalizers in the spec.
pub(super) fn finalize(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let submitted = super::decode_kind(call, body, "Namespace")?;
    let finalizers = &submitted["spec"]["finalizers"];
    let (resource, store) = (&call.resource, &call.shared.store);
    let outcome = store.update_infallible(resource, call.namespace, call.name, |current| {
        let mut value = current.value.clone();
        value["spec"]["finalizers"] = finalizers.clone();
        if current.is_terminating() && !has_items(finalizers) {
            Change::Remove(value)
        } else {
            Change::Replace(value)
        }
    });
    let outcome = outcome.ok_or_else(|| Status::not_found(resource, call.name))?;
    Ok(super::object_response(
        StatusCode::OK,
        call,
        outcome.object(),
    ))
}
