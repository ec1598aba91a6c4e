//! The API verbs: how each verb changes the store, and its response.

mod create;
mod delete;
mod get;
pub(crate) mod kubevirt;
mod list;
mod patch;
mod pod_log;
pub(crate) mod scale;
mod update;
mod watch;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use http::{StatusCode, header::CONTENT_TYPE};
use serde_json::{Value, json};

use crate::{
    cbor,
    go_types::{GoType, TypeMismatch, json_kind},
    handler::ApiCall,
    json_accessors::{object_field_mut, str_or_empty},
    kubectl_table, protobuf,
    resource_registry::Resource,
    response::{ApiResponse, Format, JSON, OBJECT_TYPES, Shape, YAML},
    response_body::Body,
    status_errors::{FieldError, Status},
    store::Object,
    url_parsing::ResourcePath,
};

pub(crate) use create::prepare;
pub(crate) use delete::{delete_immediately, delete_with_defaults};
pub(crate) use list::list_metadata;

pub(crate) fn run(verb: &str, call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    check_params(verb, call)?;
    if call.resource.group == kubevirt::GROUP {
        return kubevirt::run(call, verb, body);
    }
    if !call.subresource.is_empty() {
        if !call.resource.has_subresource(call.subresource) {
            return Err(Status::path_not_found());
        }
        match (call.subresource, verb) {
            ("log", "get") => return pod_log::run(call),
            ("scale", "get") => return scale::get(call),
            ("scale", "update" | "patch") => return scale::update(call, verb, body),
            ("binding", "create") => return create::binding(call, body),
            ("eviction", "create") => return create::eviction(call, body),
            ("finalize", "update") => return update::finalize(call, body),
            ("status", "get" | "update" | "patch") => {}
            _ => return Err(Status::method_not_allowed()),
        }
    }
    if (call.resource.is("", "bindings") && verb != "create")
        || (call.resource.is("", "namespaces") && verb == "deletecollection")
    {
        return Err(Status::method_not_allowed());
    }
    match verb {
        "get" => get::run(call),
        "list" => list::run(call),
        "watch" => watch::run(call),
        "create" => create::run(call, body),
        "update" => update::run(call, body),
        "patch" => patch::run(call, body),
        "delete" => delete::run(call, body),
        "deletecollection" => delete::delete_collection(call, body),
        _ => Err(Status::method_not_allowed()),
    }
}

/// Rejects invalid query parameters that are common to all verbs.
fn check_params(verb: &str, call: &ApiCall<'_>) -> Result<(), Status> {
    let include = call.params.include_object.as_str();
    if call.accept.shape == Shape::Table && !matches!(include, "" | "None" | "Metadata" | "Object")
    {
        return Err(Status::bad_request(format!(
            "unrecognized includeObject value: {include:?}"
        )));
    }
    let options = match verb {
        "create" => "CreateOptions",
        "update" => "UpdateOptions",
        "patch" => "PatchOptions",
        _ => return Ok(()),
    };
    match &call.params.invalid_dry_run {
        Some(value) => {
            let error = FieldError::unsupported("dryRun", value, &["All"]);
            Err(Status::invalid_options(options, error))
        }
        None => Ok(()),
    }
}

/// The 403 status for a request that `system:anonymous` has no permission for.
pub(crate) fn forbidden_anonymous(
    verb: &str,
    resource: &Resource,
    resource_path: &ResourcePath<'_>,
) -> Status {
    let scope = match &resource_path.namespace {
        Some(namespace) => format!("in the namespace {namespace:?}"),
        None => "at the cluster scope".to_owned(),
    };
    let (plural, group) = (&resource.plural, &resource.group);
    let resource_name = match &resource_path.subresource {
        Some(subresource) => format!("{plural}/{subresource}"),
        None => plural.clone(),
    };
    let reason = format!(
        "User \"system:anonymous\" cannot {verb} resource \"{resource_name}\" in API group {group:?} {scope}"
    );
    Status::forbidden(
        resource,
        resource_path.name.as_deref().unwrap_or_default(),
        &reason,
    )
}

/// Responds with an object, in the negotiated format.
fn object_response(code: StatusCode, call: &ApiCall<'_>, object: &Object) -> ApiResponse {
    let accept = &call.accept;
    match accept.shape {
        Shape::Object if accept.format == Format::Json => {
            let text = [object.json(), &b"\n"[..]].concat();
            ApiResponse::new(code, JSON, Body::Whole(text.into()))
        }
        Shape::Object => ApiResponse::value(code, &object.value, accept),
        Shape::Table => {
            let objects = std::iter::once(object);
            let table =
                kubectl_table::render(&call.resource, objects, true, &call.params.include_object);
            let table = kubectl_table::with_metadata(table, object.revision, None, None);
            ApiResponse::value(code, &table, accept)
        }
        Shape::Metadata => ApiResponse::value(code, &partial_metadata(object), accept),
    }
}

/// `meta.k8s.io/v1` PartialObjectMetadata.
fn partial_metadata(object: &Object) -> Value {
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object.value["metadata"]})
}

/// Responds with an object that was not stored because of a dry run, in the negotiated format.
fn dry_run_response(
    code: StatusCode,
    call: &ApiCall<'_>,
    value: Value,
    revision: u64,
) -> ApiResponse {
    let object = Object::unstored(&call.resource, revision, value);
    object_response(code, call, &object)
}

/// Parses the body according to its content type. Without a content type, the body must be JSON.
fn decode(call: &ApiCall<'_>, body: &Bytes) -> Result<Value, Status> {
    match media_type(call).as_str() {
        "" | "*/*" | JSON => decode_as(call, body, parse_json),
        YAML => decode_as(call, body, parse_yaml),
        cbor::MEDIA_TYPE => decode_as(call, body, cbor::decode),
        protobuf::MEDIA_TYPE => protobuf::decode(body).map_err(|e| match e {
            protobuf::DecodeError::Malformed => {
                let reason = "provided data does not appear to be a protobuf message";
                unrecognized(call, body, reason)
            }
            protobuf::DecodeError::Unsupported => Status::unsupported_media_type(OBJECT_TYPES),
        }),
        _ => Err(Status::unsupported_media_type(OBJECT_TYPES)),
    }
}

/// Parses the body of a subresource that has its own kind.
fn decode_kind(call: &ApiCall<'_>, body: &Bytes, kind: &str) -> Result<Value, Status> {
    let value = decode(call, body)?;
    let go_type = GoType::by_name(&format!("v1.{kind}"));
    check_types(
        kind,
        "v1",
        go_type.map_or(Ok(()), |go_type| go_type.check(&value)),
    )?;
    Ok(value)
}

fn parse_json(body: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

fn parse_yaml(body: &[u8]) -> Result<Value, String> {
    let text = str::from_utf8(body).map_err(|error| error.to_string())?;
    yaml::from_str(text).map_err(|error| error.to_string())
}

fn decode_as(
    call: &ApiCall<'_>,
    body: &Bytes,
    parse: impl FnOnce(&[u8]) -> Result<Value, String>,
) -> Result<Value, Status> {
    let parse_error = |reason: String| {
        let reason = format!("couldn't get version/kind; json parse error: {reason}");
        unrecognized(call, body, &reason)
    };
    let value = parse(body).map_err(parse_error)?;
    let mismatch = |found: &Value, target: &str| {
        let found = json_kind(found);
        parse_error(format!("json: cannot unmarshal {found} into Go {target}"))
    };
    if !value.is_object() {
        let target = r#"value of type struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }"#;
        return Err(mismatch(&value, target));
    }
    for field in ["apiVersion", "kind"] {
        if !matches!(value[field], Value::Null | Value::String(_)) {
            let target = format!("struct field .{field} of type string");
            return Err(mismatch(&value[field], &target));
        }
    }
    Ok(value)
}

/// The error for a body that cannot be decoded. The message quotes the first 30 bytes.
fn unrecognized(call: &ApiCall<'_>, body: &[u8], reason: &str) -> Status {
    let kind = &call.resource.kind;
    let (start, ellipsis) = match body.split_at_checked(30) {
        Some((start, [_, ..])) => (start, " ..."),
        _ => (body, ""),
    };
    let start = match start {
        [] => "<empty>".into(),
        [b'{', ..] => String::from_utf8_lossy(start),
        // The real server shows binary data in hexadecimal.
        _ => HEXLOWER.encode(start).into(),
    };
    Status::bad_request(format!(
        "the object provided is unrecognized (must be of type {kind}): {reason} ({start}{ellipsis})"
    ))
}

/// The content type in lower case, without parameters; empty if there is none.
fn media_type(call: &ApiCall<'_>) -> String {
    let value = call.headers.get(CONTENT_TYPE);
    let text = value.and_then(|v| v.to_str().ok()).unwrap_or_default();
    let media_type = text.split(';').next().unwrap_or_default();
    media_type.trim().to_lowercase()
}

fn check_types(
    kind: &str,
    version: &str,
    checked: Result<(), Box<TypeMismatch>>,
) -> Result<(), Status> {
    checked.map_err(|mismatch| {
        let reason = mismatch.decode_message();
        Status::bad_request(format!(
            "{kind} in version {version:?} cannot be handled as a {kind}: {reason}"
        ))
    })
}

/// Rejects a body whose kind, version, name or namespace differs from the URL, and values of the wrong type. Also copies a missing
/// name or namespace from the URL, and removes the namespace of a cluster-scoped object.
fn check_identity(call: &ApiCall<'_>, value: &mut Value) -> Result<(), Status> {
    let resource = &call.resource;
    let (kind, version) = (
        str_or_empty(&value["kind"]),
        str_or_empty(&value["apiVersion"]),
    );
    let expected = resource.api_version();
    if !version.is_empty() && version != expected {
        return Err(Status::bad_request(format!(
            "the API version in the data ({version}) does not match the expected API version ({expected})"
        )));
    }
    if !kind.is_empty() && kind != resource.kind {
        return Err(Status::bad_request(format!(
            "{kind} in version {:?} cannot be handled as a {}",
            resource.version, resource.kind
        )));
    }
    check_types(
        &resource.kind,
        &resource.version,
        resource.check_types(value),
    )?;
    if !resource.namespaced {
        object_field_mut(value, "metadata").remove("namespace");
    }
    let from_url = [("namespace", call.namespace), ("name", call.name)];
    for (field, from_url) in from_url
        .into_iter()
        .filter(|(_, from_url)| !from_url.is_empty())
    {
        let from_body = &mut value["metadata"][field];
        match str_or_empty(from_body) {
            "" => *from_body = json!(from_url),
            from_body if from_body == from_url => {}
            name if field == "name" => return Err(name_mismatch(call, name)),
            _ => {
                return Err(Status::bad_request(
                    "the namespace of the provided object does not match the namespace sent on the request",
                ));
            }
        }
    }
    Ok(())
}

fn name_mismatch(call: &ApiCall<'_>, name: &str) -> Status {
    Status::bad_request(format!(
        "the name of the object ({name}) does not match the name on the URL ({})",
        call.name
    ))
}
