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
    answer::{Accept, Answer},
    audit_log::AuditLog,
    auth::{Credentials, Identity},
    body::{Body, BrokenEnd},
    container_log::ContainerLog,
    discovery,
    faults::{Fault, FaultState},
    gzip::Gzip,
    metrics::{Metrics, Sample},
    names::new_uid,
    registry::Resource,
    route::{Params, ResourcePath, Route, route},
    server::ConnectionState,
    status::Status,
    store::Store,
    verbs,
};

/// Maximum size of a request body; the same limit as in kube-apiserver.
const MAX_BODY_BYTES: usize = 3 * 1024 * 1024;

/// State shared by all requests.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) store: Arc<Store>,
    pub(crate) faults: Arc<FaultState>,
    pub(crate) credentials: Credentials,
    pub(crate) metrics: Metrics,
    pub(crate) gzip: Gzip,
    pub(crate) log: ContainerLog,
    pub(crate) audit_log: Option<Arc<AuditLog>>,
    pub(crate) open: bool,
    pub(crate) max_concurrent_streams: u32,
    pub(crate) url: String,
    pub(crate) threads: usize,
}

/// A parsed request for a resource.
pub(crate) struct Call<'a> {
    pub(crate) shared: &'a Arc<Shared>,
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
    shared: &Arc<Shared>,
    connection: &Arc<ConnectionState>,
    request: Request<Incoming>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    if let Some(answer) = discovery::health(path, head.uri.query().unwrap_or_default()) {
        return respond(answer);
    }
    connection.count(shared.faults.goaway_every());
    let verdict = shared.faults.next();
    let started = Instant::now();
    let mut sample = Sample::default();
    let mut sent = Bytes::new();
    let served = match verdict.and_then(|v| v.fault) {
        Some(Fault::Reset { mid_body: false }) => {
            connection.reset();
            // Wait forever: the reset closes the connection, which drops this future.
            std::future::pending().await
        }
        Some(Fault::TooManyRequests { retry_after_secs }) => {
            shared.metrics.reject();
            Err(Status::too_many_requests(retry_after_secs))
        }
        Some(Fault::ServerError(code)) => Err(Status::injected(code)),
        Some(Fault::Reset { mid_body: true } | Fault::Truncate) | None => {
            serve(shared, connection, &head, body, &mut sample, &mut sent).await
        }
    };
    let answer = served.unwrap_or_else(|status| Answer::refusal(&status, &head.headers));
    let mut answer = shared.gzip.compress(&head.headers, answer).await;
    if let Some(verdict) = verdict {
        if !verdict.delay.is_zero() {
            tokio::time::sleep(verdict.delay).await;
        }
        while let Some(until) = shared.faults.stalled_until() {
            tokio::time::sleep_until(until.into()).await;
        }
    }
    if let Some(log) = &shared.audit_log {
        log.add(&head, &sent, started, &mut answer);
    }
    shared
        .metrics
        .count(sample, answer.code.as_u16(), started.elapsed());
    let mut response = respond(answer);
    let end = match verdict.and_then(|v| v.fault) {
        Some(Fault::Reset { mid_body: true }) => BrokenEnd::Reset(Arc::clone(connection)),
        Some(Fault::Truncate) => BrokenEnd::Truncate,
        _ => return response,
    };
    let whole = std::mem::replace(response.body_mut(), Body::Whole(Bytes::new()));
    *response.body_mut() = whole.broken(end);
    response
}

async fn serve(
    shared: &Arc<Shared>,
    connection: &ConnectionState,
    head: &http::request::Parts,
    body: Incoming,
    sample: &mut Sample,
    sent: &mut Bytes,
) -> Result<Answer, Status> {
    let path = head.uri.path();
    let identity = shared.credentials.identify(
        &head.headers,
        connection.client_certificate.load(Ordering::Relaxed),
    );
    let allowed = shared.open || identity.ok_or_else(Status::unauthorized)? == Identity::Admin;
    let params = Params::parse(head.uri.query().unwrap_or_default())?;
    let asked = match route(path) {
        Route::Resource(asked) => asked,
        Route::Other(_) if !allowed && path != "/version" && path != "/version/" => {
            return Err(Status::forbidden_path(
                path,
                "system:anonymous",
                &head.method.as_str().to_lowercase(),
            ));
        }
        Route::Other(_) => {
            if head.method != Method::GET {
                return Ok(Answer::page_not_found());
            }
            return discovery::serve(shared, path, &head.headers);
        }
    };
    let Some(resource) = shared
        .store
        .resource(&asked.group, &asked.version, &asked.resource)
    else {
        return discovery::nothing_at(shared, path);
    };
    let verb = verb_of(&head.method, &asked, &params).ok_or_else(Status::method_not_allowed)?;
    *sample = Sample::of(verb, &resource, &asked, &head.headers);
    if !allowed {
        return Err(verbs::forbidden_anonymous(verb, &resource, &asked));
    }
    if resource.namespaced != asked.namespace.is_some()
        && (asked.namespace.is_some()
            || asked.name.is_some()
            || !matches!(verb, "list" | "watch" | "create"))
    {
        return discovery::nothing_at(shared, path);
    }
    let has_protobuf = resource.has_protobuf();
    let call = Call {
        shared,
        resource,
        namespace: asked.namespace.as_deref().unwrap_or_default(),
        name: asked.name.as_deref().unwrap_or_default(),
        subresource: asked.subresource.as_deref().unwrap_or_default(),
        params,
        accept: if asked.subresource.as_deref() == Some("log") {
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
    sent.clone_from(&body);
    verbs::run(verb, &call, &body)
}

pub(crate) fn verb_of(
    method: &Method,
    asked: &ResourcePath<'_>,
    params: &Params,
) -> Option<&'static str> {
    let named = asked.name.is_some();
    Some(match *method {
        Method::GET | Method::HEAD if named => "get",
        Method::GET | Method::HEAD if params.watch => "watch",
        Method::GET | Method::HEAD => "list",
        Method::POST if !named || asked.subresource.is_some() => "create",
        Method::PUT if named => "update",
        Method::PATCH if named => "patch",
        Method::DELETE if named && asked.subresource.is_none() => "delete",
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

fn respond(answer: Answer) -> Response<Body> {
    let length = answer.body.len();
    let mut response = Response::new(answer.body);
    *response.status_mut() = answer.code;
    let headers = response.headers_mut();
    headers.reserve(8);
    if let Ok(id) = HeaderValue::from_str(&new_uid()) {
        headers.insert("audit-id", id);
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    if !answer.content_type.is_empty() {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(answer.content_type));
    }
    if answer.code == StatusCode::NOT_FOUND && answer.content_type == crate::answer::TEXT {
        let nosniff = HeaderValue::from_static("nosniff");
        headers.insert("x-content-type-options", nosniff);
    }
    if let Some(seconds) = answer.retry_after_secs {
        headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    if answer.is_gzip {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    }
    if let Some(length) = length {
        headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
    response
}
