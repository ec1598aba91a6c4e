//! `patch`: the content type determines the kind of patch.

use bytes::Bytes;
use serde_json::Value;

use crate::{
    handler::ApiCall,
    patch::{self, Patch},
    response::ApiResponse,
    status_errors::{FieldError, Status},
};

const CUSTOM_RESOURCE_PATCH_TYPES: &str =
    "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml";

pub(super) fn run(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let resource = &call.resource;
    let media_type = super::media_type(call);
    if media_type == "application/apply-patch+yaml" {
        return apply(call, body);
    }
    if call.params.force.is_some() {
        let error = FieldError::forbidden("force", "may not be specified for non-apply patch");
        return Err(Status::invalid_options("PatchOptions", error));
    }
    let patch = match Patch::from_media_type(&media_type) {
        Some(patch) if !resource.custom || patch != Patch::Strategic => patch,
        _ if resource.custom => {
            return Err(Status::unsupported_media_type(CUSTOM_RESOURCE_PATCH_TYPES));
        }
        _ => return Err(Status::unsupported_patch_type()),
    };
    let response = super::update::update_with(call, |object| {
        patch.apply(&object.value, body, |patched| resource.check_types(patched))
    })?;
    response.ok_or_else(|| Status::not_found(resource, call.name))
}

fn apply(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let resource = &call.resource;
    let manager = call.params.field_manager.as_str();
    if manager.is_empty() {
        let error = FieldError::required("fieldManager", "is required for apply patch");
        return Err(Status::invalid_options("PatchOptions", error));
    }
    let mut config = super::decode_as(call, body, super::parse_yaml)?;
    if config["apiVersion"].is_null() || config["kind"].is_null() {
        return Err(Status::bad_request(
            "error decoding YAML: Object 'Kind' and 'apiVersion' must be set",
        ));
    }
    if let Err(mismatch) = resource.check_types(&config) {
        let part = |field: &str| crate::json_accessors::str_or_empty(&config["metadata"][field]);
        let (namespace, name) = (part("namespace"), part("name"));
        let version = match resource.group.as_str() {
            "" => format!("/{}", resource.version),
            _ => resource.api_version(),
        };
        let kind = format!("{version}, Kind={}", resource.kind);
        let root = if resource.custom { ".metadata" } else { "" };
        let message = mismatch.apply_message(&format!("{namespace}/{name}; {kind}"), root);
        return Err(Status::unclassified(message));
    }
    super::check_identity(call, &mut config)?;
    if !config["metadata"]["managedFields"].is_null() {
        return Err(Status::bad_request("metadata.managedFields must be nil"));
    }
    let force = call.params.force.unwrap_or(false);
    let version = resource.api_version();
    let updated = super::update::update_with(call, |object| {
        patch::server_side_apply::apply(&object.value, &config, manager, force, &version)
    })?;
    if let Some(response) = updated {
        return Ok(response);
    }
    if !call.subresource.is_empty() {
        return Err(Status::not_found(resource, call.name));
    }
    let new_object =
        patch::server_side_apply::apply(&Value::Null, &config, manager, force, &version)?;
    super::create::create(call, new_object)
}
