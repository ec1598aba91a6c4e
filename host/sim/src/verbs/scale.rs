//! The `scale` subresource: `autoscaling/v1` Scale, for all kinds with replicas.

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use crate::{
    go_types::GoType,
    handler::ApiCall,
    json_accessors::{object_entries, str_or_empty},
    patch::Patch,
    response::ApiResponse,
    status_errors::{FieldError, Status},
    store::{Change, Object},
};

pub(super) fn get(call: &ApiCall<'_>) -> Result<ApiResponse, Status> {
    let object = super::get::find(call)?;
    Ok(ApiResponse::value(
        StatusCode::OK,
        &to_scale(&object),
        &call.accept,
    ))
}

pub(super) fn update(call: &ApiCall<'_>, verb: &str, body: &Bytes) -> Result<ApiResponse, Status> {
    let (resource, store) = (&call.resource, &call.shared.store);
    let patch = Patch::from_media_type(&super::media_type(call));
    let submitted = if verb == "update" {
        Some(super::decode_kind(call, body, "Scale")?)
    } else {
        None
    };
    let outcome = store.update(resource, call.namespace, call.name, |current| {
        let next = match (&submitted, patch) {
            (Some(submitted), _) => submitted.clone(),
            (None, Some(patch)) => patch.apply(&to_scale(current), body, |patched| {
                GoType::by_name("v1.Scale").map_or(Ok(()), |go_type| go_type.check(patched))
            })?,
            (None, None) => {
                return Err(Status::unsupported_media_type(
                    "application/json-patch+json, application/merge-patch+json",
                ));
            }
        };
        let revision = str_or_empty(&next["metadata"]["resourceVersion"]);
        if !revision.is_empty() && revision.parse() != Ok(current.revision) {
            return Err(Status::stale_resource_version(resource, call.name));
        }
        let replicas = next["spec"]["replicas"].as_i64().unwrap_or(0);
        if replicas < 0 {
            let message = "must be greater than or equal to 0";
            let error = FieldError::invalid("spec.replicas", replicas, message);
            return Err(Status::invalid("autoscaling", "Scale", call.name, &[error]));
        }
        if current.value["spec"]["replicas"] == replicas || call.params.dry_run {
            return Ok(Change::Keep);
        }
        Ok(Change::Replace(with_replicas(current, replicas)))
    })?;
    let outcome = outcome.ok_or_else(|| Status::not_found(resource, call.name))?;
    let scale = to_scale(outcome.object());
    Ok(ApiResponse::value(StatusCode::OK, &scale, &call.accept))
}

/// The object with a new number of replicas.
pub(crate) fn with_replicas(object: &Object, replicas: impl Into<Value>) -> Value {
    let mut value = object.value.clone();
    crate::json_accessors::object_field_mut(&mut value, "spec")
        .insert("replicas".to_owned(), replicas.into());
    let generation = value["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
    value["metadata"]["generation"] = json!(generation);
    value
}

fn to_scale(object: &Object) -> Value {
    let value = &object.value;
    let metadata = &value["metadata"];
    json!({
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {
            "name": metadata["name"], "namespace": metadata["namespace"], "uid": metadata["uid"],
            "resourceVersion": metadata["resourceVersion"], "creationTimestamp": metadata["creationTimestamp"],
        },
        "spec": {"replicas": value["spec"]["replicas"].as_i64().unwrap_or(0)},
        "status": {
            "replicas": value["status"]["replicas"].as_i64().unwrap_or(0),
            "selector": format_selector(&value["spec"]["selector"]),
        },
    })
}

/// Formats the labels of a selector as in a query string. ReplicationControllers have the labels directly in the
/// selector.
pub(crate) fn format_selector(selector: &Value) -> String {
    let labels = match &selector["matchLabels"] {
        Value::Null => selector,
        labels => labels,
    };
    let labels: Vec<String> = object_entries(labels)
        .filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
        .collect();
    labels.join(",")
}
