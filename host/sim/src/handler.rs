//! Handles a request: applies faults, checks credentials, selects the verb and builds the HTTP response.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use bytes::Bytes;
use http::{
    HeaderMap, HeaderValue, Method, Request, Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, VARY},
};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;

use crate::{
    audit_log::AuditLog,
    auth::{Credentials, Identity},
    container_log::ContainerLog,
    discovery_and_health,
    faults::{Fault, FaultState, ScriptedRequest},
    gzip::Gzip,
    metrics::{Metrics, RequestLabels},
    name_generation::Uids,
    resource_registry::Resource,
    response::{Accept, ApiResponse},
    response_body::{AbortMode, Body},
    server::ConnectionState,
    status_errors::Status,
    store::Store,
    url_parsing::{Params, ResourcePath, Route, route},
    verbs,
};

/// Maximum size of a request body; the same limit as in kube-apiserver.
const MAX_BODY_BYTES: usize = 3 * 1024 * 1024;

/// State shared by all requests.
#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) store: Arc<Store>,
    pub(crate) faults: Arc<FaultState>,
    pub(crate) credentials: Credentials,
    pub(crate) metrics: Metrics,
    pub(crate) gzip: Gzip,
    pub(crate) log: ContainerLog,
    pub(crate) audit_log: Option<Arc<AuditLog>>,
    /// True if requests without credentials have all permissions.
    pub(crate) open: bool,
    pub(crate) max_concurrent_streams: u32,
    pub(crate) url: String,
    pub(crate) threads: usize,
}

/// A parsed request for a resource.
pub(crate) struct ApiCall<'a> {
    pub(crate) shared: &'a Arc<SharedState>,
    pub(crate) resource: Arc<Resource>,
    /// Empty for cluster-scoped resources and lists of all namespaces.
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) subresource: &'a str,
    pub(crate) params: Params,
    pub(crate) accept: Accept,
    pub(crate) headers: &'a HeaderMap,
}

pub(crate) async fn handle(
    shared: &Arc<SharedState>,
    connection: &Arc<ConnectionState>,
    request: Request<Incoming>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    if let Some(response) = discovery_and_health::health(path, head.uri.query().unwrap_or_default())
    {
        return into_http_response(response, &shared.store.uids);
    }
    // Identifies the process behind a load balancer. Like the health checks, it is exempt from faults and from the audit log.
    if path == "/metrics/slis" {
        let body = Body::Whole(shared.metrics.render_process().into());
        return into_http_response(
            ApiResponse::new(StatusCode::OK, "text/plain", body),
            &shared.store.uids,
        );
    }
    connection.record_request(shared.faults.goaway_every());
    let injected = shared.faults.next();
    let started = Instant::now();
    let mut labels = RequestLabels::default();
    let mut request_body = Bytes::new();
    let rejection = match injected.and_then(|injected| injected.fault) {
        Some(Fault::Reset { mid_body: false }) => {
            connection.reset();
            // Wait forever: the reset closes the connection, which drops this future.
            std::future::pending().await
        }
        Some(Fault::TooManyRequests { retry_after_secs }) => {
            shared.metrics.record_rejection();
            Some(Status::too_many_requests(retry_after_secs))
        }
        Some(Fault::ServerError(code)) => Some(Status::injected(code)),
        Some(Fault::Reset { mid_body: true } | Fault::Truncate) | None => None,
    };
    let result = serve(
        shared,
        connection,
        &head,
        body,
        rejection.as_ref(),
        &mut labels,
        &mut request_body,
    )
    .await;
    // An injected rejection replaces every result, including those that `serve` returns before it checks `rejection`.
    let result = rejection.map_or(result, Err);
    let api_response =
        result.unwrap_or_else(|status| ApiResponse::from_status(&status, &head.headers));
    let mut api_response = shared.gzip.compress(&head.headers, api_response).await;
    if let Some(injected) = injected {
        if !injected.delay.is_zero() {
            tokio::time::sleep(injected.delay).await;
        }
        while let Some(until) = shared.faults.stalled_until() {
            tokio::time::sleep_until(until.into()).await;
        }
    }
    if let Some(log) = &shared.audit_log {
        log.record(
            &head,
            &request_body,
            started,
            &mut api_response,
            &shared.store.uids,
        );
    }
    shared
        .metrics
        .record_request(labels, api_response.code.as_u16(), started.elapsed());
    let mut response = into_http_response(api_response, &shared.store.uids);
    let abort_mode = match injected.and_then(|injected| injected.fault) {
        Some(Fault::Reset { mid_body: true }) => AbortMode::Reset(Arc::clone(connection)),
        Some(Fault::Truncate) => AbortMode::Truncate,
        _ => return response,
    };
    let full_body = std::mem::replace(response.body_mut(), Body::Whole(Bytes::new()));
    *response.body_mut() = full_body.abort_halfway(abort_mode);
    response
}

/// Authenticates, routes and runs a request. `rejection` is an injected error. Sets `labels` for the metrics and
/// `request_body` for the audit log, which need them even if the request fails later.
async fn serve(
    shared: &Arc<SharedState>,
    connection: &ConnectionState,
    head: &http::request::Parts,
    body: Incoming,
    rejection: Option<&Status>,
    labels: &mut RequestLabels,
    request_body: &mut Bytes,
) -> Result<ApiResponse, Status> {
    let path = head.uri.path();
    let identity = shared.credentials.authenticate(
        &head.headers,
        connection.has_client_certificate.load(Ordering::Relaxed),
    );
    let allowed = shared.open || identity.ok_or_else(Status::unauthorized)? == Identity::Admin;
    let params = Params::parse(head.uri.query().unwrap_or_default())?;
    let resource_path = match route(path) {
        Route::Resource(resource_path) => resource_path,
        Route::Other(_) if !allowed && path != "/version" && path != "/version/" => {
            return Err(Status::forbidden_path(
                path,
                "system:anonymous",
                &head.method.as_str().to_lowercase(),
            ));
        }
        Route::Other(_) => {
            if head.method != Method::GET {
                return Ok(ApiResponse::page_not_found());
            }
            return discovery_and_health::serve(shared, path, &head.headers);
        }
    };
    let Some(resource) = shared.store.resource(
        &resource_path.group,
        &resource_path.version,
        &resource_path.resource,
    ) else {
        return discovery_and_health::not_found(shared, path);
    };
    let verb = request_verb(&head.method, &resource_path, &params)
        .ok_or_else(Status::method_not_allowed)?;
    // The real server counts a list of one custom resource by name as a GET.
    let selects_name = || params.field_selector.contains("metadata.name=");
    let counted_verb = match verb {
        "list" if resource.custom && selects_name() => "get",
        _ => verb,
    };
    *labels = RequestLabels::new(counted_verb, &resource, &resource_path, &head.headers);
    // The metrics count a rejected request under its verb and resource.
    if let Some(status) = rejection {
        return Err(status.clone());
    }
    if !allowed {
        return Err(verbs::forbidden_anonymous(verb, &resource, &resource_path));
    }
    if !is_valid_scope(verb, &resource, &resource_path) {
        return discovery_and_health::not_found(shared, path);
    }
    let has_protobuf = resource.has_protobuf();
    let call = ApiCall {
        shared,
        resource,
        namespace: resource_path.namespace.as_deref().unwrap_or_default(),
        name: resource_path.name.as_deref().unwrap_or_default(),
        subresource: resource_path.subresource.as_deref().unwrap_or_default(),
        params,
        accept: if resource_path.subresource.as_deref() == Some("log") {
            Accept::default()
        } else {
            Accept::from_headers(&head.headers, has_protobuf)?
        },
        headers: &head.headers,
    };
    let body = match verb {
        "get" | "list" | "watch" => Bytes::new(),
        _ => read_body(body).await?,
    };
    request_body.clone_from(&body);
    let scripted = shared.faults.scripted_response(&ScriptedRequest {
        verb,
        resource: &call.resource,
        subresource: call.subresource,
        name: call.name,
    });
    scripted.map_or_else(|| verbs::run(verb, &call, &body), Err)
}

/// A cluster-scoped resource has no namespace in its path. For a namespaced resource, only a list, watch or create without a
/// name may omit the namespace.
fn is_valid_scope(verb: &str, resource: &Resource, resource_path: &ResourcePath<'_>) -> bool {
    if resource_path.namespace.is_some() {
        return resource.namespaced;
    }
    let may_omit_namespace =
        resource_path.name.is_none() && matches!(verb, "list" | "watch" | "create");
    !resource.namespaced || may_omit_namespace
}

pub(crate) fn request_verb(
    method: &Method,
    resource_path: &ResourcePath<'_>,
    params: &Params,
) -> Option<&'static str> {
    let named = resource_path.name.is_some();
    Some(match *method {
        Method::GET | Method::HEAD if named => "get",
        Method::GET | Method::HEAD if params.watch => "watch",
        Method::GET | Method::HEAD => "list",
        Method::POST if !named || resource_path.subresource.is_some() => "create",
        Method::PUT if named => "update",
        Method::PATCH if named => "patch",
        Method::DELETE if named && resource_path.subresource.is_none() => "delete",
        Method::DELETE if !named => "deletecollection",
        _ => return None,
    })
}

async fn read_body(body: Incoming) -> Result<Bytes, Status> {
    match Limited::new(body, MAX_BODY_BYTES).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(Status::too_large(MAX_BODY_BYTES)),
        Err(error) => Err(Status::bad_request(format!(
            "unable to read the body of the request: {error}"
        ))),
    }
}

fn into_http_response(api_response: ApiResponse, uids: &Uids) -> Response<Body> {
    let length = api_response.body.len();
    let mut response = Response::new(api_response.body);
    *response.status_mut() = api_response.code;
    let headers = response.headers_mut();
    headers.reserve(8);
    if let Ok(id) = HeaderValue::from_str(&uids.generate()) {
        headers.insert("audit-id", id);
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    if !api_response.content_type.is_empty() {
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static(api_response.content_type),
        );
    }
    if api_response.code == StatusCode::NOT_FOUND
        && api_response.content_type == crate::response::TEXT
    {
        let nosniff = HeaderValue::from_static("nosniff");
        headers.insert("x-content-type-options", nosniff);
    }
    if let Some(seconds) = api_response.retry_after_secs {
        headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    if api_response.is_gzip {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    }
    if let Some(length) = length {
        headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
    response
}
