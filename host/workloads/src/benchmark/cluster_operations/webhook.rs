//! A benchmark's webhooks: in-process HTTPS servers that API servers call, each with its own certificate.

mod body_memory_limit;
mod listen_address;

use std::{
    convert::Infallible,
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::Full;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use kperf_cluster::{
    Session,
    access::grant::{self, Verb},
    api::typed_objects::IntoJson as _,
    k8s_openapi::{ByteString, api::admissionregistration::v1::WebhookClientConfig},
};
use kperf_engine::config::Target;
use kperf_run::Run;
use kperf_runtime::{Failure, benchmark::WebhookHandle, failure};
use rustls::ServerConfig;
use rustls_pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
};
use tokio_rustls::TlsAcceptor;

use self::body_memory_limit::{BodyBudget, MAX_BODY_BYTES};
use crate::benchmark::{
    api_server_monitoring::acquire_handle_permit,
    call_failure::{to_plugin_failure, unless_stopped},
    change_guard::ChangeGuard,
    shared::Shared,
};

/// Each open webhook occupies a local port.
const MAX_WEBHOOKS: usize = 16;
/// An API server sends all calls to a webhook on the same machine over one connection.
const MAX_CONCURRENT_STREAMS: u32 = 100_000;
/// Delay after a failed `accept`, which usually means that too many files are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The request that registers a webhook with the API server.
const REGISTER_REQUEST: grant::Request<'static> = grant::Request {
    verb: Verb::Create,
    group: "admissionregistration.k8s.io",
    resource: "validatingwebhookconfigurations",
    subresource: "",
    namespace: None,
    name: None,
};

struct Webhook {
    client_config: String,
    delay_ms: AtomicU64,
    calls: AtomicU64,
    bodies: BodyBudget,
    _permit: OwnedSemaphorePermit,
}

struct Handle(Arc<Webhook>);

/// Starts webhooks within the limits that all webhooks of a run share.
pub(super) struct Webhooks {
    session: Arc<Session>,
    guard: Arc<ChangeGuard>,
    target: Target,
    targets_simulator: bool,
    permits: Arc<Semaphore>,
    bodies: BodyBudget,
}

impl Webhooks {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            guard: Arc::clone(&shared.guard),
            target: run.target.server.clone(),
            targets_simulator: run.has_own_simulator(),
            permits: Arc::new(Semaphore::new(MAX_WEBHOOKS)),
            bodies: BodyBudget::default(),
        }
    }

    /// Starts a webhook that serves requests until the run's runtime shuts down.
    pub(super) async fn start(&self, address: &str) -> Result<Box<dyn WebhookHandle>, Failure> {
        self.guard.check_can_modify()?;
        self.session
            .authorize(&REGISTER_REQUEST)
            .map_err(to_plugin_failure)?;
        let permit = acquire_handle_permit(&self.permits, MAX_WEBHOOKS, "webhooks")?;
        let bind = listen_address::bind(address, &self.target, self.targets_simulator);
        let (name, listener) = unless_stopped(self.session.stop(), bind).await?;
        let to_failure = |error: Box<dyn Error + Send + Sync>| {
            failure(
                "failed",
                format!("cannot start the webhook server: {error}"),
            )
        };
        let port = listener
            .local_addr()
            .map_err(|error| to_failure(error.into()))?
            .port();
        let (ca_pem, tls) = self_signed_tls(name.trim_matches(['[', ']'])).map_err(to_failure)?;
        let client_config = WebhookClientConfig {
            url: Some(format!("https://{name}:{port}/")),
            ca_bundle: Some(ByteString(ca_pem.into_bytes())),
            ..WebhookClientConfig::default()
        };
        let webhook = Arc::new(Webhook {
            client_config: client_config.into_json().to_string(),
            delay_ms: AtomicU64::new(0),
            calls: AtomicU64::new(0),
            bodies: self.bodies.clone(),
            _permit: permit,
        });
        tokio::spawn(accept(listener, tls, Arc::clone(&webhook)));
        Ok(Box::new(Handle(webhook)))
    }
}

/// Generates a self-signed certificate for a host name or IP address. Returns it as PEM, with a TLS acceptor.
fn self_signed_tls(name: &str) -> Result<(String, TlsAcceptor), Box<dyn Error + Send + Sync>> {
    let certified = rcgen::generate_simple_self_signed([name.to_owned()])?;
    let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der())?;
    let provider = Arc::new(kperf_engine::config::crypto_provider());
    let mut tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certified.cert.der().clone()], key)?;
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok((certified.cert.pem(), TlsAcceptor::from(Arc::new(tls))))
}

async fn accept(listener: TcpListener, tls: TlsAcceptor, webhook: Arc<Webhook>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(serve(stream, tls.clone(), Arc::clone(&webhook)));
            }
            Err(error) => {
                tracing::debug!(%error, "webhook cannot accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn serve(stream: TcpStream, tls: TlsAcceptor, webhook: Arc<Webhook>) {
    stream.set_nodelay(true).ok();
    let stream = match tls.accept(stream).await {
        Ok(stream) => stream,
        Err(error) => {
            tracing::debug!(%error, "webhook TLS handshake failed");
            return;
        }
    };
    let mut server = auto::Builder::new(TokioExecutor::new());
    server
        .http2()
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS);
    let service = service_fn(move |request| {
        let webhook = Arc::clone(&webhook);
        async move {
            let response = webhook.respond(request).await.unwrap_or_else(|status| {
                let mut rejection = Response::default();
                *rejection.status_mut() = status;
                rejection
            });
            Ok::<_, Infallible>(response)
        }
    });
    let served = server.serve_connection(TokioIo::new(stream), service);
    if let Err(error) = served.await {
        tracing::debug!(error, "webhook connection closed with an error");
    }
}

impl Webhook {
    async fn respond(
        &self,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, StatusCode> {
        let review = serde_json::from_slice(&self.bodies.read(request.into_body()).await?);
        let review = review
            .ok()
            .and_then(review_response)
            .ok_or(StatusCode::BAD_REQUEST)?
            .to_string();
        let body = self.bodies.track(review.into_bytes())?;
        self.calls.fetch_add(1, Relaxed);
        tokio::time::sleep(Duration::from_millis(self.delay_ms.load(Relaxed))).await;
        let mut response = Response::new(Full::new(body));
        let json = http::HeaderValue::from_static("application/json");
        response.headers_mut().insert(CONTENT_TYPE, json);
        Ok(response)
    }
}

/// Builds the response to an `AdmissionReview` or a `ConversionReview`. Returns `None` for any other input.
fn review_response(mut review: Value) -> Option<Value> {
    let mut request = review.get_mut("request")?.take();
    let mut response = json!({"uid": request.get("uid")?});
    match review.get("kind")?.as_str()? {
        "AdmissionReview" => response["allowed"] = true.into(),
        "ConversionReview" => {
            let version = request.get("desiredAPIVersion")?.clone();
            let mut objects = request.get_mut("objects")?.take();
            // The version is copied into every object, so a small request could produce a huge response.
            let count = objects.as_array()?.len();
            if count.saturating_mul(version.as_str()?.len()) > MAX_BODY_BYTES {
                return None;
            }
            for object in objects.as_array_mut()? {
                let object = object.as_object_mut()?;
                object.insert("apiVersion".to_owned(), version.clone());
            }
            response["convertedObjects"] = objects;
            response["result"] = json!({"status": "Success"});
        }
        _ => return None,
    }
    review["response"] = response;
    review.as_object_mut()?.remove("request");
    Some(review)
}

impl WebhookHandle for Handle {
    fn client_config(&self) -> String {
        self.0.client_config.clone()
    }

    fn delay(&self, ms: u64) {
        self.0.delay_ms.store(ms, Relaxed);
    }

    fn calls(&self) -> u64 {
        self.0.calls.load(Relaxed)
    }
}

#[cfg(test)]
mod tests;
