//! Builds a kube client on top of our own connector.

use std::{sync::Arc, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector};
use hyper_util::{
    client::legacy::{Builder, Client as HttpClient, Error as HttpError, ResponseFuture},
    rt::{TokioExecutor, TokioTimer},
};
use kperf_engine::{
    config::{HeaderProvider, Target},
    warning_header::SharedWarnings,
};
use kube::client::{Body, middleware::BaseUriLayer};
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore};
use tower::{BoxError, Layer as _};

use super::server_warnings;
use crate::target::{credentials::snapshot::CredentialSnapshot, tcp_connector::Dialer, tls};

const USER_AGENT: &str = concat!("kperf-host/", env!("CARGO_PKG_VERSION"), " (api-client)");
/// The same as in kube's default client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A request fails if the server closes its idle connection just as it is reused, and a create cannot be retried then.
/// kube-apiserver closes such connections after 90 s, and many load balancers after 60 s.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(50);

/// How requests share connections.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ConnectionMode {
    /// One connection per request in flight, without a limit.
    PerRequest,
    /// A single connection, using HTTP/2 if the server supports it. After this idle time the client sends a ping, and
    /// it closes the connection if the ping is not acknowledged within half that time.
    KeepAlive(Duration),
}

/// Builds a client whose connections set `TCP_NODELAY`. kube's default connector leaves Nagle's algorithm enabled,
/// which delays the last part of a large object by up to 40 ms until the first part is acknowledged.
pub(crate) fn connect(target: &Target, mode: ConnectionMode) -> Result<kube::Client, BoxError> {
    tls::install_ring_provider();
    let dial = Dialer::with_proxy(target.proxy.clone(), CONNECT_TIMEOUT);
    let mut http = HttpClient::builder(TokioExecutor::new());
    http.pool_idle_timeout(POOL_IDLE_TIMEOUT);
    let connector = match &target.tls {
        Some(tls) => {
            let mut config = (*tls.config).clone();
            if let ConnectionMode::KeepAlive(idle) = mode {
                config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
                http.timer(TokioTimer::new())
                    .http2_keep_alive_interval(idle)
                    .http2_keep_alive_timeout(idle / 2);
            }
            let name = FixedServerNameResolver::new(tls.server_name.clone());
            let force_https = false;
            HttpsConnector::new(dial, config, force_https, Arc::new(name))
        }
        None => {
            // The connector requires a TLS configuration even for plain HTTP, which never uses it.
            let provider = kperf_engine::config::crypto_provider();
            let without_roots = ClientConfig::builder_with_provider(provider.into())
                .with_safe_default_protocol_versions()?
                .with_root_certificates(RootCertStore::empty());
            HttpsConnector::from((dial, without_roots.with_no_client_auth()))
        }
    };
    let client = Arc::new(AuthenticatedClient {
        credentials: Arc::clone(&target.headers),
        warnings: target.warnings.clone(),
        pool: Mutex::new((
            target.headers.certificate_version(),
            http.build(connector.clone()),
        )),
        builder: http,
        connector,
    });
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = Arc::clone(&client);
        async move {
            let uri = request.uri().clone();
            let response = client.send(request).await;
            response.inspect(|response| {
                server_warnings::record(&uri, response.headers(), &client.warnings)
            })
        }
    });
    let service = BaseUriLayer::new(target.url().parse()?).layer(service);
    Ok(kube::Client::new(service, "default"))
}

struct AuthenticatedClient {
    credentials: Arc<dyn HeaderProvider>,
    warnings: SharedWarnings,
    builder: Builder,
    connector: HttpsConnector<Dialer>,
    /// The connections, and the version of their client certificate.
    pool: Mutex<(u64, HttpClient<HttpsConnector<Dialer>, Body>)>,
}

impl AuthenticatedClient {
    /// Sends a request with the current credentials. After a 401, which means that the server has not executed the
    /// request, renews the credentials and resends the request once.
    async fn send(&self, request: Request<Body>) -> Result<Response<Incoming>, HttpError> {
        let (mut head, body) = request.into_parts();
        head.headers
            .insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
        let retry = body.try_clone();
        let retry = retry.map(|body| Request::from_parts(head.clone(), body));
        let credentials = CredentialSnapshot::take(&*self.credentials).await;
        let request = Request::from_parts(head, body);
        let response = self.send_with(&credentials, request).await?;
        if response.status() == StatusCode::UNAUTHORIZED
            && let Some(renewed) = credentials.renew(&*self.credentials).await
            && let Some(retry) = retry
        {
            return self.send_with(&renewed, retry).await;
        }
        Ok(response)
    }

    /// A new client certificate gets new connections. Requests in flight finish on the old connections.
    fn send_with(
        &self,
        credentials: &CredentialSnapshot,
        mut request: Request<Body>,
    ) -> ResponseFuture {
        request.headers_mut().extend(credentials.headers.clone());
        let (version, http) = &mut *self.pool.lock();
        if *version < credentials.certificate_version {
            *version = credentials.certificate_version;
            *http = self.builder.build(self.connector.clone());
        }
        http.request(request)
    }
}
