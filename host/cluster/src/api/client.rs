//! Builds a kube client on top of our own connector.

use std::{sync::Arc, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector};
use hyper_util::{
    client::legacy::{Client as HttpClient, connect::Connect},
    rt::{TokioExecutor, TokioTimer},
};
use kperf_engine::config::{HeaderProvider, Target};
use kube::client::{Body, middleware::BaseUriLayer};
use rustls::{ClientConfig, RootCertStore};
use tower::{BoxError, Layer as _};

use super::server_warnings;
use crate::target::{tcp_connector::Dialer, tls};

const USER_AGENT: &str = concat!("kperf-host/", env!("CARGO_PKG_VERSION"), " (api-client)");
/// The same as in kube's default client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to poll while credentials are being refreshed.
const REFRESH_POLL_INTERVAL: Duration = Duration::from_millis(20);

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
            HttpsConnector::new(dial, config, false, Arc::new(name))
        }
        None => {
            let without_roots =
                ClientConfig::builder().with_root_certificates(RootCertStore::empty());
            HttpsConnector::from((dial, without_roots.with_no_client_auth()))
        }
    };
    let http = http.build(connector);
    let credentials = Arc::clone(&target.headers);
    let service = tower::service_fn(move |request: Request<Body>| {
        let (http, credentials) = (http.clone(), Arc::clone(&credentials));
        async move {
            let uri = request.uri().clone();
            send_authenticated(&*credentials, &http, request)
                .await
                .inspect(|response| server_warnings::record(&uri, response.headers()))
        }
    });
    let service = BaseUriLayer::new(target.url().parse()?).layer(service);
    Ok(kube::Client::new(service, "default"))
}

/// Sends a request with the current credentials. After a 401, which means that the server has not executed the request,
/// refreshes the credentials and resends the request once.
async fn send_authenticated<C>(
    credentials: &dyn HeaderProvider,
    http: &HttpClient<C, Body>,
    request: Request<Body>,
) -> Result<Response<Incoming>, hyper_util::client::legacy::Error>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let headers = credentials.headers();
    let (mut head, body) = request.into_parts();
    head.headers
        .insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
    let retry_parts = body.try_clone().map(|body| (head.clone(), body));
    head.headers.extend(headers.clone());
    let response = http.request(Request::from_parts(head, body)).await?;
    if response.status() != StatusCode::UNAUTHORIZED {
        return Ok(response);
    }
    while credentials.on_unauthorized(&headers) {
        tokio::time::sleep(REFRESH_POLL_INTERVAL).await;
    }
    let refreshed = credentials.headers();
    match retry_parts {
        Some((mut head, body)) if refreshed != headers => {
            head.headers.extend(refreshed);
            http.request(Request::from_parts(head, body)).await
        }
        _ => Ok(response),
    }
}
