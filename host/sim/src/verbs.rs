//! The API verbs: how each verb changes the store, and its response.

mod create;
mod delete;
mod get;
mod list;
mod log;
pub(crate) mod machine;
mod patch;
pub(crate) mod scale;
mod update;
pub(crate) mod validate;
mod watch;

use bytes::Bytes;
use http::{StatusCode, header::CONTENT_TYPE};
use serde_json::{Value, json};

use crate::{
    answer::{Answer, Format, JSON, OBJECT_TYPES, Shape, YAML},
    body::Body,
    cbor,
    handle::Call,
    json::{object, text_of},
    protobuf,
    registry::Resource,
    route::ResourcePath,
    status::{FieldError, Status},
    store::Object,
    table,
    types::{GoType, Misfit, json_kind},
};

pub(crate) use create::prepare;
pub(crate) use delete::{delete_now_or_gracefully, remove_now};
pub(crate) use list::list_metadata;

pub(crate) fn run(verb: &str, call: &Call<'_>, body: &Bytes) -> Result<Answer, Status> {
    check_params(verb, call)?;
    if call.resource.group == machine::GROUP {
        return machine::run(call, verb, body);
    }
    if !call.subresource.is_empty() {
        if !call.resource.has_subresource(call.subresource) {
            return Err(Status::nothing_there());
        }
        match (call.subresource, verb) {
            ("log", "get") => return log::run(call),
            ("scale", "get") => return scale::get(call),
            ("scale", "update" | "patch") => return scale::change(call, verb, body),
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
        "deletecollection" => delete::collection(call, body),
        _ => Err(Status::method_not_allowed()),
    }
}

/// Rejects invalid query parameters that are common to all verbs.
fn check_params(verb: &str, call: &Call<'_>) -> Result<(), Status> {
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
        "delete" | "deletecollection" => "DeleteOptions",
        _ => return Ok(()),
    };
    match &call.params.bad_dry_run {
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
    asked: &ResourcePath<'_>,
) -> Status {
    let place = match &asked.namespace {
        Some(namespace) => format!("in the namespace {namespace:?}"),
        None => "at the cluster scope".to_owned(),
    };
    let (plural, group) = (&resource.plural, &resource.group);
    let what = match &asked.subresource {
        Some(subresource) => format!("{plural}/{subresource}"),
        None => plural.clone(),
    };
    let why = format!(
        "User \"system:anonymous\" cannot {verb} resource \"{what}\" in API group {group:?} {place}"
    );
    Status::forbidden(resource, asked.name.as_deref().unwrap_or_default(), &why)
}

/// Responds with an object, in the negotiated format.
fn answer_object(code: StatusCode, call: &Call<'_>, object: &Object) -> Answer {
    let accept = &call.accept;
    match accept.shape {
        Shape::Object if accept.format == Format::Json => {
            let text = [object.json(), &b"\n"[..]].concat();
            Answer::new(code, JSON, Body::Whole(text.into()))
        }
        Shape::Object => Answer::value(code, &object.value, accept),
        Shape::Table => {
            let objects = std::iter::once(object);
            let table = table::render(&call.resource, objects, true, &call.params.include_object);
            let table = table::with_metadata(table, object.revision, None, None);
            Answer::value(code, &table, accept)
        }
        Shape::Metadata => Answer::value(code, &partial(object), accept),
    }
}

/// `meta.k8s.io/v1` PartialObjectMetadata.
fn partial(object: &Object) -> Value {
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object.value["metadata"]})
}

/// Responds with an object that was not stored because of a dry run, in the negotiated format.
fn answer_unstored(code: StatusCode, call: &Call<'_>, value: Value, revision: u64) -> Answer {
    let object = Object::unstored(&call.resource, revision, value);
    answer_object(code, call, &object)
}

/// Parses the body according to its content type. Without a content type, the body must be JSON.
fn decode(call: &Call<'_>, body: &Bytes) -> Result<Value, Status> {
    match media_type(call).as_str() {
        "" | "*/*" | JSON => decode_as(call, body, parse_json),
        YAML => decode_as(call, body, parse_yaml),
        cbor::MEDIA_TYPE => decode_as(call, body, cbor::decode),
        protobuf::MEDIA_TYPE => protobuf::decode(body).map_err(|e| match e {
            protobuf::DecodeError::Malformed => {
                let why = "provided data does not appear to be a protobuf message";
                unrecognized(call, body, why)
            }
            protobuf::DecodeError::Unsupported => Status::unsupported_media_type(OBJECT_TYPES),
        }),
        _ => Err(Status::unsupported_media_type(OBJECT_TYPES)),
    }
}

/// Parses the body of a subresource that has its own kind.
fn decode_kind(call: &Call<'_>, body: &Bytes, kind: &str) -> Result<Value, Status> {
    let value = decode(call, body)?;
    let of = GoType::named(&format!("v1.{kind}"));
    check_types(kind, "v1", of.map_or(Ok(()), |of| of.check(&value)))?;
    Ok(value)
}

fn parse_json(body: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

fn parse_yaml(body: &[u8]) -> Result<Value, String> {
    serde_yaml::from_slice(body).map_err(|error| error.to_string())
}

fn decode_as(
    call: &Call<'_>,
    body: &Bytes,
    parse: impl FnOnce(&[u8]) -> Result<Value, String>,
) -> Result<Value, Status> {
    let no_json = |why: String| {
        let why = format!("couldn't get version/kind; json parse error: {why}");
        unrecognized(call, body, &why)
    };
    let value = parse(body).map_err(no_json)?;
    let mismatch = |found: &Value, place: &str| {
        let found = json_kind(found);
        no_json(format!("json: cannot unmarshal {found} into Go {place}"))
    };
    if !value.is_object() {
        let place = r#"value of type struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }"#;
        return Err(mismatch(&value, place));
    }
    for field in ["apiVersion", "kind"] {
        if !matches!(value[field], Value::Null | Value::String(_)) {
            let place = format!("struct field .{field} of type string");
            return Err(mismatch(&value[field], &place));
        }
    }
    Ok(value)
}

fn unrecognized(call: &Call<'_>, body: &[u8], why: &str) -> Status {
    let kind = &call.resource.kind;
    let (start, more) = match body.split_at_checked(30) {
        Some((start, [_, ..])) => (start, " ..."),
        _ => (body, ""),
    };
    let start = match start {
        [] => "<empty>".into(),
        [b'{', ..] => String::from_utf8_lossy(start),
        // The real server shows binary data in hexadecimal.
        _ => start.iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    Status::bad_request(format!(
        "the object provided is unrecognized (must be of type {kind}): {why} ({start}{more})"
    ))
}

/// The content type in lower case, without parameters; empty if there is none.
fn media_type(call: &Call<'_>) -> String {
    let value = call.headers.get(CONTENT_TYPE);
    let text = value.and_then(|v| v.to_str().ok()).unwrap_or_default();
    let media_type = text.split(';').next().unwrap_or_default();
    media_type.trim().to_lowercase()
}

fn check_types(kind: &str, version: &str, checked: Result<(), Box<Misfit>>) -> Result<(), Status> {
    checked.map_err(|misfit| {
        let why = misfit.decoding();
        Status::bad_request(format!(
            "{kind} in version {version:?} cannot be handled as a {kind}: {why}"
        ))
    })
}

/// Rejects a body whose kind, version, name or namespace differs from the URL, and values of the wrong type.
fn check_identity(call: &Call<'_>, value: &mut Value) -> Result<(), Status> {
    let resource = &call.resource;
    let (kind, version) = (text_of(&value["kind"]), text_of(&value["apiVersion"]));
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
        object(value, "metadata").remove("namespace");
    }
    let asked = [("namespace", call.namespace), ("name", call.name)];
    for (field, asked) in asked.into_iter().filter(|(_, asked)| !asked.is_empty()) {
        let given = &mut value["metadata"][field];
        match text_of(given) {
            "" => *given = json!(asked),
            given if given == asked => {}
            name if field == "name" => return Err(wrong_name(call, name)),
            _ => {
                return Err(Status::bad_request(
                    "the namespace of the provided object does not match the namespace sent on the request",
                ));
            }
        }
    }
    Ok(())
}

fn wrong_name(call: &Call<'_>, name: &str) -> Status {
    Status::bad_request(format!(
        "the name of the object ({name}) does not match the name on the URL ({})",
        call.name
    ))
}
