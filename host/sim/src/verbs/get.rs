//! `get`: returns an object by its name.

use std::sync::Arc;

use http::StatusCode;

use crate::{handler::ApiCall, response::ApiResponse, status_errors::Status, store::Object};

pub(super) fn run(call: &ApiCall<'_>) -> Result<ApiResponse, Status> {
    super::list::check_resource_version(call)?;
    Ok(super::object_response(StatusCode::OK, call, &*find(call)?))
}

pub(super) fn find(call: &ApiCall<'_>) -> Result<Arc<Object>, Status> {
    let object = call.resource.collection.get(call.namespace, call.name);
    object.ok_or_else(|| Status::not_found(&call.resource, call.name))
}
