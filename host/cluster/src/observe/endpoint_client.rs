//! Sends GET requests to the replicas of an endpoint. They never receive the user's credentials.
//!
//! A URL is dialled directly, and a pod through the API server's proxy or a port forward.
//!
//! A *replica* is a pod behind the endpoint's address. If the pods cannot be listed or reached, the address as the user wrote
//! it, such as a Service, is the only replica.

mod pod_route;

use std::{
    collections::HashMap,
    fmt::Display,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use data_encoding::BASE64;
use http::{HeaderValue, Request, header, request::Builder};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1::SendRequest;
use kperf_text::with_causes;
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::Mutex,
};
use tokio_rustls::TlsConnector;
use tower::Service as _;
use tracing::{Dispatch, instrument::WithSubscriber as _};

use self::pod_route::Route;
use super::{
    Address, EndpointSpec, ObjectName, PodAccess, Verification,
    replicas::{Replica, Replicas},
};
use crate::{
    api::{
        ApiFailure, Cluster, Code, core_object_path,
        streaming::{StreamedResponse, check_status},
    },
    server_metrics::http_get::handshake,
    target::{proxy::strip_brackets, tcp_connector::Dialer, tls},
};

const USER_AGENT: &str = concat!("kperf-host/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest lifetime that the API server accepts.
const TOKEN_LIFETIME: Duration = Duration::from_secs(600);
/// The first requests to a URL use new connections, which reveal several processes behind a load balancer.
const LOAD_BALANCER_PROBES: usize = 8;

type Sender = SendRequest<Empty<Bytes>>;

#[derive(Clone)]
pub struct EndpointClient {
    cluster: Cluster,
    pub(super) spec: Arc<EndpointSpec>,
    tls: Option<Result<(TlsConnector, ServerName<'static>), String>>,
    replicas: Arc<Mutex<Option<Replicas>>>,
    /// Set once requests go to the address as the user wrote it, instead of to its pods.
    skips_pods: Arc<AtomicBool>,
    /// How each pod is reached, by replica name.
    routes: Arc<parking_lot::Mutex<HashMap<String, Route>>>,
    /// The service account's token, and when it was issued.
    token: Arc<Mutex<Option<(String, Instant)>>>,
    /// Reusable connections, by replica name. A port forward and a TLS handshake cost the API server and the component CPU time.
    connections: Arc<parking_lot::Mutex<HashMap<String, Sender>>>,
    /// The number of successful requests.
    successes: Arc<AtomicUsize>,
}

impl EndpointClient {
    pub fn new(cluster: &Cluster, spec: &EndpointSpec) -> Self {
        // An endpoint may quote the request in an error.
        if let Some((_, query)) = spec.path.split_once('?') {
            kperf_engine::request::redaction::register_secret(query);
        }
        Self {
            cluster: cluster.clone(),
            spec: Arc::new(spec.clone()),
            tls: spec.tls.as_ref().map(|tls| connector(&spec.address, tls)),
            replicas: Arc::default(),
            skips_pods: Arc::new(
                matches!(
                    spec.address,
                    Address::Host(_) | Address::Process(_) | Address::ApiServer
                )
                .into(),
            ),
            routes: Arc::default(),
            token: Arc::default(),
            connections: Arc::default(),
            successes: Arc::default(),
        }
    }

    pub async fn instances(&self) -> Result<Vec<Replica>, String> {
        let address = &self.spec.address;
        let fallback = Replica::from_address(address);
        if self.skips_pods() {
            return Ok(Vec::from_iter(fallback));
        }
        let mut resolved = self.replicas.lock().await;
        if let Some(replicas) = &mut *resolved {
            let list = replicas.list().await?;
            self.forget_former_routes(&list);
            return Ok(list);
        }
        let first_list = async {
            let mut replicas = Replicas::resolve(&self.cluster, address).await?;
            let list = replicas.list().await?;
            *resolved = Some(replicas);
            Ok(list)
        };
        match (first_list.await, fallback) {
            (Err(_), Some(fallback)) if self.spec.pod_access != PodAccess::PortForward => {
                Ok(vec![fallback])
            }
            (list, _) => list,
        }
    }

    /// Returns a successful response with its body unread. The caller limits the time and the size.
    pub async fn get(&self, replica: &Replica, path: &str) -> Result<StreamedResponse, ApiFailure> {
        self.send(replica, path, Request::builder).await
    }

    pub(super) fn skips_pods(&self) -> bool {
        self.skips_pods.load(Relaxed)
    }

    pub(super) async fn send(
        &self,
        replica: &Replica,
        path: &str,
        request: fn() -> Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        let response = match (&self.spec.address, self.spec.pod_access) {
            (Address::ApiServer, _) => {
                // An aggregated API negotiates only the media types of Kubernetes objects.
                let mut request = request();
                if let Some(headers) = request.headers_mut() {
                    headers.insert(header::ACCEPT, HeaderValue::from_static("*/*"));
                }
                self.cluster.open(path, request).await?
            }
            (Address::Host(_) | Address::Process(_), _) | (_, PodAccess::PortForward) => {
                let response = self.send_directly(replica, path, request()).await?;
                self.check(path, response).await?
            }
            _ => self.send_to_pod(replica, path, request).await?,
        };
        self.successes.fetch_add(1, Relaxed);
        Ok(response)
    }

    /// Dials a URL or forwards a port. The response may have any status.
    async fn send_directly(
        &self,
        replica: &Replica,
        path: &str,
        mut request: Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        if let Some(account) = &self.spec.service_account {
            let token = self.token(account).await?;
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let (host, requests_before_reuse) = match &self.spec.address {
            Address::Host(authority) => (authority.to_string(), LOAD_BALANCER_PROBES),
            Address::Process(Some(authority)) => (authority.to_string(), 0),
            _ => (format!("localhost:{}", replica.port), 0),
        };
        let request = request.header(header::HOST, &host);
        let request = request.header(header::USER_AGENT, USER_AGENT);
        let request = request.uri(path).body(Empty::new()).map_err(failed)?;
        let may_reuse = self.successes.load(Relaxed) >= requests_before_reuse;
        let idle = self.connections.lock().remove(&replica.name);
        // The replica may have closed the idle connection.
        if let Some(sender) = idle.filter(|sender| may_reuse && sender.is_ready())
            && let Ok(response) = self.exchange(replica, sender, request.clone()).await
        {
            return Ok(response);
        }
        if self.spec.address.authority().is_some() {
            let scheme = if self.tls.is_some() { "https" } else { "http" };
            let url = format!("{scheme}://{host}").parse().map_err(failed)?;
            let stream = Dialer::from_env(CONNECT_TIMEOUT).call(url).await;
            let stream = stream.map_err(|error| failed(with_causes(&*error)))?;
            let sender = self.handshake(stream.into_inner()).await?;
            return self.exchange(replica, sender, request).await;
        }
        let pod = core_object_path("pods", &replica.namespace, &replica.name)?;
        let (stream, relay) = self.cluster.port_forward(&pod, &replica.port).await?;
        let response = match self.handshake(stream).await {
            Ok(sender) => self.exchange(replica, sender, request).await,
            Err(failure) => Err(failure),
        };
        if response.is_err()
            && let Ok(Some(reason)) = relay.await
        {
            return Err(failed(format!("port {}: {reason}", replica.port)));
        }
        response
    }

    async fn handshake(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> Result<Sender, ApiFailure> {
        let sender = match self.tls.clone().transpose().map_err(failed)? {
            Some((tls, name)) => {
                // Without verification, kube would log a warning for every connection.
                let connect = tls.connect(name, stream).with_subscriber(Dispatch::none());
                handshake(connect.await.map_err(tls_failure)?).await
            }
            None => handshake(stream).await,
        };
        sender.map_err(failed)
    }

    async fn exchange(
        &self,
        replica: &Replica,
        mut sender: Sender,
        request: Request<Empty<Bytes>>,
    ) -> Result<StreamedResponse, ApiFailure> {
        let response = sender.send_request(request).await;
        let response = response
            .map_err(|error| ApiFailure::from_connection_error("no HTTP response", &error))
            .map_err(|failure| self.with_hint(failure))?;
        self.connections.lock().retain(|_, open| !open.is_closed());
        self.connections.lock().insert(replica.name.clone(), sender);
        Ok(response.map(|body| body.map_err(io::Error::other).boxed_unsync()))
    }

    async fn check(
        &self,
        path: &str,
        response: StreamedResponse,
    ) -> Result<StreamedResponse, ApiFailure> {
        let response = check_status(path, response).await;
        response.map_err(|failure| self.with_hint(failure))
    }

    async fn token(&self, account: &ObjectName) -> Result<String, ApiFailure> {
        let mut cached = self.token.lock().await;
        if let Some((token, issued)) = &*cached
            && issued.elapsed() < TOKEN_LIFETIME / 2
        {
            return Ok(token.clone());
        }
        let ObjectName { namespace, name } = account;
        let token = self
            .cluster
            .create_token(namespace, name, TOKEN_LIFETIME)
            .await?;
        *cached = Some((token.clone(), Instant::now()));
        Ok(token)
    }

    fn with_hint(&self, mut failure: ApiFailure) -> ApiFailure {
        failure.message += match failure.status {
            300..400 => "; redirects are not followed, so use the final address",
            401 | 403 if self.spec.service_account.is_some() => {
                "; bind `serviceAccount` to a ClusterRole that may `get` this non-resource URL"
            }
            401 | 403 => {
                "; if the endpoint requires a token, set `serviceAccount` to an account whose ClusterRole may `get` the \
                 non-resource URL `/metrics`"
            }
            // Status 0 means that there was no response.
            0 | 400 if self.tls.is_none() && self.successes.load(Relaxed) == 0 => {
                "; if the port serves HTTPS, set `tls` or use https://"
            }
            _ => "",
        };
        failure
    }
}

fn connector(
    address: &Address,
    verification: &Verification,
) -> Result<(TlsConnector, ServerName<'static>), String> {
    let mut name = match address {
        Address::Host(authority) | Address::Process(Some(authority)) => {
            strip_brackets(authority.host()).to_owned()
        }
        Address::Service { name, .. } => format!("{}.{}.svc", name.name, name.namespace),
        Address::Pod { .. }
        | Address::Pods { .. }
        | Address::Process(None)
        | Address::ApiServer => "localhost".to_owned(),
    };
    let mut config = kube::Config::new(http::Uri::default());
    let parse_ca = |pem: &[u8]| {
        let certificates = CertificateDer::pem_slice_iter(pem).flatten();
        Vec::from_iter(certificates.map(|der| der.to_vec()))
    };
    match verification {
        Verification::Verify { ca, server_name } => {
            config.root_cert = ca.as_deref().map(parse_ca);
            name = server_name.clone().unwrap_or(name);
        }
        Verification::Mutual(pem) => {
            config.root_cert = Some(parse_ca(pem.ca.as_bytes()));
            config.auth_info.client_certificate_data =
                Some(BASE64.encode(pem.certificate.as_bytes()));
            config.auth_info.client_key_data = Some(BASE64.encode(pem.key.as_bytes()).into());
        }
        Verification::Skip => {
            (config.accept_invalid_certs, config.root_cert) = (true, Some(Vec::new()))
        }
    }
    let name = ServerName::try_from(name).map_err(|error| format!("`tls.serverName`: {error}"))?;
    Ok((Arc::new(tls::client_config(&config)?).into(), name))
}

fn tls_failure(error: io::Error) -> ApiFailure {
    let hint = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => {
            "set `tls.caFile` and `tls.serverName`, or `tls.insecureSkipVerify`"
        }
        _ => "check that the port serves HTTPS",
    };
    failed(format!("TLS handshake failed: {error}; {hint}"))
}

fn failed(reason: impl Display) -> ApiFailure {
    ApiFailure::new(Code::Unreachable, reason.to_string())
}
