//! `list`: returns a consistent snapshot of objects, complete or paginated.

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use crate::{
    handler::ApiCall,
    kubectl_table, protobuf,
    response::{Accept, ApiResponse, Format, JSON, Shape},
    response_body::Body,
    selector::{FieldSelector, LabelSelector},
    status_errors::{FieldError, Status},
    store::{ContinueToken, Object, Page, Query},
};

/// The real server's message for an expired continue token. The response contains a new token, which continues the list
/// without a consistent snapshot.
const EXPIRED_CONTINUE: &str = "The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list.";

/// A smaller chunk is joined with the start or the end of its list, so that a small list is sent as a single chunk.
const SMALL_CHUNK_BYTES: usize = 16 * 1024;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Selectors {
    labels: LabelSelector,
    fields: FieldSelector,
}

impl Selectors {
    pub(crate) fn parse(call: &ApiCall<'_>) -> Result<Self, Status> {
        Ok(Self {
            labels: LabelSelector::parse(&call.params.label_selector)?,
            fields: FieldSelector::parse(&call.params.field_selector, &call.resource)?,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.fields.is_empty()
    }

    pub(crate) fn matches(&self, object: &Object) -> bool {
        self.labels.matches(&object.value) && self.fields.matches(&object.value)
    }
}

/// The namespace to list; `None` for all namespaces.
pub(super) fn namespace_filter<'a>(call: &'a ApiCall<'_>) -> Option<&'a str> {
    (call.resource.namespaced && !call.namespace.is_empty()).then_some(call.namespace)
}

/// `resourceVersion` as a number; `None` if it is not set.
pub(super) fn parse_resource_version(call: &ApiCall<'_>) -> Result<Option<u64>, Status> {
    let text = &call.params.resource_version;
    if text.is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|_| {
        Status::unclassified(format!(
            "resourceVersion: Invalid value: {text:?}: strconv.ParseUint: parsing {text:?}: invalid syntax"
        ))
    })
}

/// Rejects a resourceVersion from the future, because no response could be recent enough.
pub(super) fn check_resource_version(call: &ApiCall<'_>) -> Result<Option<u64>, Status> {
    let requested = parse_resource_version(call)?;
    let current = call.shared.store.revision();
    match requested {
        Some(requested) if requested > current => {
            Err(Status::too_large_revision(requested, current))
        }
        requested => Ok(requested),
    }
}

fn check_options(call: &ApiCall<'_>) -> Result<(), Status> {
    let params = &call.params;
    let mut errors = Vec::new();
    let mut forbid =
        |field: &str, message: &str| errors.push(FieldError::forbidden(field, message));
    let field = "resourceVersionMatch";
    let version_match = params.resource_version_match.as_str();
    if !version_match.is_empty() {
        if params.resource_version.is_empty() {
            forbid(
                field,
                "resourceVersionMatch is forbidden unless resourceVersion is provided",
            );
        }
        if !params.continue_token.is_empty() {
            forbid(field, MATCH_WITH_CONTINUE);
        }
        if version_match == "Exact" && params.resource_version == "0" {
            forbid(
                field,
                "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"",
            );
        }
    }
    if params.send_initial_events.is_some() {
        forbid(
            "sendInitialEvents",
            "sendInitialEvents is forbidden for list",
        );
    }
    let supported = ["Exact", "NotOlderThan", ""];
    if !supported.contains(&version_match) {
        errors.push(FieldError::unsupported(field, version_match, &supported));
    }
    reject_invalid_options(&errors)
}

pub(super) const MATCH_WITH_CONTINUE: &str =
    "resourceVersionMatch is forbidden when continue is provided";

pub(super) fn reject_invalid_options(errors: &[FieldError]) -> Result<(), Status> {
    if errors.is_empty() {
        Ok(())
    } else {
        Err(Status::invalid("meta.k8s.io", "ListOptions", "", errors))
    }
}

pub(super) fn run(call: &ApiCall<'_>) -> Result<ApiResponse, Status> {
    check_options(call)?;
    let selectors = Selectors::parse(call)?;
    let requested = check_resource_version(call).map_err(|mut status| {
        // A list has its own wording for this error. A watch and a get return the parser's message.
        if status.code == 500 {
            status = Status::bad_request(format!("invalid resource version: {}", status.message));
        }
        status
    })?;
    let params = &call.params;
    if params.limit == 0
        && params.continue_token.is_empty()
        && params.resource_version_match != "Exact"
        && selectors.is_empty()
        && call.accept == Accept::default()
    {
        return Ok(full_list(call));
    }
    let page = read_page(call, &selectors, requested)?;
    let continue_token = page
        .items
        .last()
        .filter(|_| page.remaining > 0)
        .map(|last| {
            let token = ContinueToken {
                revision: Some(page.revision),
                namespace: last.namespace().to_owned(),
                name: last.name().to_owned(),
            };
            token.encode()
        });
    // As on the real server, the number of remaining items is only reported without selectors.
    let remaining = (continue_token.is_some() && selectors.is_empty()).then_some(page.remaining);
    Ok(render(call, &page, continue_token, remaining))
}

/// The fast path for a complete, unfiltered list, which reuses the cached encoded chunks.
fn full_list(call: &ApiCall<'_>) -> ApiResponse {
    let store = &call.shared.store;
    let (mut parts, revision) = call
        .resource
        .collection
        .encoded_items(&|| store.revision(), namespace_filter(call));
    let head = format!(
        "{{\"kind\":\"{}\",\"apiVersion\":\"{}\",\"metadata\":{{\"resourceVersion\":\"{revision}\"}},\"items\":[",
        call.resource.list_kind,
        call.resource.api_version()
    );
    match parts.first_mut() {
        Some(first) if first.len() < SMALL_CHUNK_BYTES => {
            *first = Bytes::from([head.as_bytes(), first].concat());
        }
        _ => parts.insert(0, head.into()),
    }
    match parts.last_mut() {
        Some(last) if last.len() < SMALL_CHUNK_BYTES => {
            *last = Bytes::from([last, &b"]}\n"[..]].concat())
        }
        _ => parts.push(Bytes::from_static(b"]}\n")),
    }
    ApiResponse::new(StatusCode::OK, JSON, Body::parts(parts))
}

fn read_page(
    call: &ApiCall<'_>,
    selectors: &Selectors,
    requested: Option<u64>,
) -> Result<Page, Status> {
    let params = &call.params;
    let store = &call.shared.store;
    let token = if params.continue_token.is_empty() {
        None
    } else if requested.is_some_and(|rv| rv != 0) {
        return Err(Status::bad_request(
            "specifying resource version is not allowed when using continue",
        ));
    } else {
        Some(ContinueToken::decode(&params.continue_token)?)
    };
    // For compatibility with old clients, a limit with a revision and without `resourceVersionMatch` means exactly this
    // revision.
    let is_implicitly_exact = params.limit > 0
        && params.resource_version_match.is_empty()
        && requested.is_some_and(|rv| rv != 0);
    let exact = params.resource_version_match == "Exact" || is_implicitly_exact;
    let query = Query {
        namespace: namespace_filter(call),
        revision: token
            .as_ref()
            .map_or(requested.filter(|_| exact), |token| token.revision),
        after: token
            .as_ref()
            .map(|token| (token.namespace.as_str(), token.name.as_str())),
        // resourceVersion 0 is served from the watch cache, which ignores the limit.
        limit: if token.is_none() && requested == Some(0) {
            0
        } else {
            params.limit
        },
        matches: &|object| selectors.matches(object),
    };
    call.resource
        .collection
        .page(&|| store.revision(), &query)
        .map_err(|_| match token {
            Some(token) => {
                // A token without a revision continues from the current state.
                let revision = None;
                let token = ContinueToken { revision, ..token };
                Status {
                    continue_token: Some(token.encode()),
                    ..Status::expired(EXPIRED_CONTINUE)
                }
            }
            None => Status::expired("The resourceVersion for the provided list is too old."),
        })
}

fn render(
    call: &ApiCall<'_>,
    page: &Page,
    continue_token: Option<String>,
    remaining: Option<usize>,
) -> ApiResponse {
    let accept = call.accept;
    let objects = page.items.iter().map(AsRef::as_ref);
    if accept.shape == Shape::Table {
        let table =
            kubectl_table::render(&call.resource, objects, true, &call.params.include_object);
        let table = kubectl_table::with_metadata(table, page.revision, continue_token, remaining);
        return ApiResponse::value(StatusCode::OK, &table, &accept);
    }
    let metadata = list_metadata(page.revision, continue_token, remaining);
    if accept.shape == Shape::Metadata {
        let items: Vec<Value> = objects.map(super::partial_metadata).collect();
        let list = json!({"kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1", "metadata": metadata, "items": items});
        return ApiResponse::value(StatusCode::OK, &list, &accept);
    }
    let (kind, version) = (&call.resource.list_kind, call.resource.api_version());
    if accept.format == Format::Protobuf {
        let items = objects.map(Object::protobuf);
        let list = protobuf::encode_list(&version, kind, &metadata, items);
        return ApiResponse::new(
            StatusCode::OK,
            protobuf::MEDIA_TYPE,
            Body::Whole(list.into()),
        );
    }
    if accept.format != Format::Json {
        let items: Vec<Value> = objects.map(Object::item).collect();
        let mut list = json!({"kind": kind, "apiVersion": version, "metadata": metadata});
        // `json!` would copy all objects.
        list["items"] = Value::Array(items);
        return ApiResponse::value(StatusCode::OK, &list, &accept);
    }
    let size: usize = page
        .items
        .iter()
        .map(|object| object.json().len() + 1)
        .sum();
    let mut out = Vec::with_capacity(size + 256);
    out.extend_from_slice(
        format!(
            "{{\"kind\":\"{kind}\",\"apiVersion\":\"{version}\",\"metadata\":{metadata},\"items\":["
        )
        .as_bytes(),
    );
    for (i, object) in objects.enumerate() {
        if i > 0 {
            out.push(b',');
        }
        object.write_item(&mut out);
    }
    out.extend_from_slice(b"]}\n");
    ApiResponse::new(StatusCode::OK, JSON, Body::Whole(out.into()))
}

/// `ListMeta`.
pub(crate) fn list_metadata(
    revision: u64,
    continue_token: Option<String>,
    remaining: Option<usize>,
) -> Value {
    let mut metadata = json!({"resourceVersion": revision.to_string()});
    if let Some(token) = continue_token {
        metadata["continue"] = json!(token);
    }
    if let Some(remaining) = remaining {
        metadata["remainingItemCount"] = json!(remaining);
    }
    metadata
}
