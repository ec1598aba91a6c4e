//! Sends `GET` requests to one address of the server, on a dedicated connection.

use std::{error::Error, fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response, StatusCode, header, request::Builder, uri::Authority};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use kperf_engine::config::Target;
use kperf_text::with_causes;
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use super::{
    error::ScrapeError,
    instance_discovery::{Endpoint, Origin},
};
use crate::target::credentials::snapshot::CredentialSnapshot;
use crate::target::proxy::{authority, strip_brackets};

/// Connect timeout for an address of the server's URL.
const URL_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Connect timeout for an address from the EndpointSlice, which may be unreachable.
const CLUSTER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Large enough for an EndpointSlice, a Status or `/metrics/slis`.
const MAX_BODY_BYTES: usize = 1 << 20;

/// An HTTP/1.1 connection. A TCP load balancer sends all of its requests to the same instance.
pub(super) struct Connection<'a> {
    target: &'a Target,
    sender: http1::SendRequest<Empty<Bytes>>,
    credentials: CredentialSnapshot,
}

/// Keeps a connection open. A load balancer that prefers the server with the fewest connections then selects other servers.
pub(super) struct HeldConnection {
    _sender: http1::SendRequest<Empty<Bytes>>,
}

impl<'a> Connection<'a> {
    pub(super) async fn open(target: &'a Target, endpoint: &Endpoint) -> Result<Self, ScrapeError> {
        let credentials = CredentialSnapshot::take(&*target.headers).await;
        let tcp = match endpoint.address {
            Some(address) => dial(address, endpoint.origin).await,
            None => dial_via_proxy(target, &endpoint.name).await,
        }
        .map_err(|error| stage_error("cannot connect", &error))?;
        let sender = match &target.tls {
            None => handshake(tcp).await?,
            Some(tls) => {
                let mut config = (*tls.config).clone();
                config.alpn_protocols = vec![b"http/1.1".to_vec()];
                let stream = TlsConnector::from(Arc::new(config))
                    .connect(tls.server_name.clone(), tcp)
                    .await
                    .map_err(|error| stage_error("TLS handshake failed", &error))?;
                handshake(stream).await?
            }
        };
        Ok(Self {
            target,
            sender,
            credentials,
        })
    }

    /// Returns the response with its body unread.
    pub(super) async fn get(
        &mut self,
        path: &str,
        request: Builder,
    ) -> Result<Response<Incoming>, ScrapeError> {
        let target = self.target;
        let request = request
            .uri(format!("{}{path}", target.path_prefix))
            .header(header::HOST, host_header(target))
            .header(
                header::USER_AGENT,
                concat!(
                    "kperf-host/",
                    env!("CARGO_PKG_VERSION"),
                    " (server-metrics)"
                ),
            )
            .body(Empty::<Bytes>::new());
        let mut request =
            request.map_err(|error| stage_error("cannot build the request", &error))?;
        request
            .headers_mut()
            .extend(self.credentials.headers.clone());
        let response = self.sender.send_request(request).await;
        let response = response.map_err(|error| connection_error(&error))?;
        if response.status() == StatusCode::UNAUTHORIZED
            && self.credentials.renew(&*target.headers).await.is_some()
        {
            // The caller retries on a new connection, which has the renewed credentials.
            return Err(ScrapeError::ConnectionLost(
                "the credentials have expired".to_owned(),
            ));
        }
        Ok(response)
    }

    pub(super) fn hold(self) -> HeldConnection {
        HeldConnection {
            _sender: self.sender,
        }
    }

    /// Waits until the previous exchange has ended, and returns whether the connection is still open.
    pub(super) async fn is_reusable(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }
}

/// Sends a `GET` on a new connection. Returns the response with its body unread.
pub(super) async fn get(
    target: &Target,
    endpoint: &Endpoint,
    path: &str,
    accept: &'static str,
) -> Result<Response<Incoming>, ScrapeError> {
    let mut connection = Connection::open(target, endpoint).await?;
    let request = Request::builder().header(header::ACCEPT, accept);
    connection.get(path, request).await
}

pub(super) async fn read_body(response: Response<Incoming>) -> Option<Bytes> {
    let body = Limited::new(response.into_body(), MAX_BODY_BYTES);
    Some(body.collect().await.ok()?.to_bytes())
}

pub(super) async fn read_json(response: Response<Incoming>) -> Option<Value> {
    serde_json::from_slice(&read_body(response).await?).ok()
}

fn stage_error(stage: &str, error: &dyn fmt::Display) -> ScrapeError {
    ScrapeError::Connection(format!("{stage}: {error}"))
}

pub(super) fn connection_error(error: &(dyn Error + 'static)) -> ScrapeError {
    ScrapeError::ConnectionLost(with_causes(error))
}

pub(crate) async fn handshake<S>(stream: S) -> Result<http1::SendRequest<Empty<Bytes>>, ScrapeError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| connection_error(&error))?;
    // The connection ends when the caller has dropped the sender and the last response.
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "metrics connection closed with an error");
        }
    });
    Ok(sender)
}

/// Returns the `Host` header, which omits the scheme's default port.
fn host_header(target: &Target) -> String {
    let default_port = if target.tls.is_some() { 443 } else { 80 };
    let with_port = authority(&target.host, target.port);
    let without_port = with_port.strip_suffix(&format!(":{default_port}"));
    without_port.unwrap_or(&with_port).to_owned()
}

async fn dial_via_proxy(target: &Target, authority: &str) -> io::Result<TcpStream> {
    let Some(proxy) = &target.proxy else {
        return Err(io::Error::other(
            "the API server instance has no address and no proxy is configured",
        ));
    };
    let authority: Authority = authority.parse().map_err(io::Error::other)?;
    let port = authority.port_u16().unwrap_or(target.port);
    proxy.dial(strip_brackets(authority.host()), port).await
}

async fn dial(address: SocketAddr, origin: Origin) -> io::Result<TcpStream> {
    let timeout = match origin {
        Origin::Url => URL_CONNECT_TIMEOUT,
        Origin::Cluster => CLUSTER_CONNECT_TIMEOUT,
    };
    let stream = tokio::time::timeout(timeout, TcpStream::connect(address))
        .await
        .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    stream.set_nodelay(true)?;
    Ok(stream)
}
