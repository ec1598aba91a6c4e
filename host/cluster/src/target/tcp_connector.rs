//! A TCP connector for HTTP clients, with optional proxy support. TLS is layered on top.

use std::{
    error::Error as _,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use http::Uri;
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use kperf_engine::config::Proxy;
use kperf_text::with_causes;
use tokio::{net::TcpStream, time::timeout};
use tower::{BoxError, Service};

use crate::target::{
    environment::Environment,
    proxy::{authority, select_proxy, strip_brackets},
};

/// Idle time before the kernel sends TCP keepalive probes, as in Go's client.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// A connection fails if the peer acknowledges nothing for this long. The Linux default is about 15 minutes.
#[cfg(target_os = "linux")]
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(45);

#[derive(Clone)]
pub struct Dialer {
    direct: HttpConnector,
    proxies: ProxyMode,
    connect_timeout: Duration,
}

#[derive(Clone)]
enum ProxyMode {
    Always(Proxy),
    Never,
    FromEnvironment(Arc<Environment>),
}

impl Dialer {
    /// Creates a dialer for a single server whose proxy is known.
    pub(crate) fn with_proxy(proxy: Option<Proxy>, connect_timeout: Duration) -> Self {
        Self::new(
            proxy.map_or(ProxyMode::Never, ProxyMode::Always),
            connect_timeout,
        )
    }

    /// Creates a dialer for servers other than API servers. Only https URLs use the proxy from the environment.
    pub fn from_env(connect_timeout: Duration) -> Self {
        let environment = Environment::for_external_services();
        Self::new(
            ProxyMode::FromEnvironment(Arc::new(environment)),
            connect_timeout,
        )
    }

    fn new(proxies: ProxyMode, connect_timeout: Duration) -> Self {
        let mut direct = HttpConnector::new();
        // TLS is layered on top of the connection, so https URLs must be allowed here.
        direct.enforce_http(false);
        direct.set_nodelay(true);
        // A firewall that drops packets sends no error.
        direct.set_connect_timeout(Some(connect_timeout));
        direct.set_keepalive(Some(TCP_KEEPALIVE));
        #[cfg(target_os = "linux")]
        direct.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT));
        Self {
            direct,
            proxies,
            connect_timeout,
        }
    }

    fn proxy_for(&self, uri: &Uri) -> Result<Option<Proxy>, BoxError> {
        match &self.proxies {
            ProxyMode::Always(proxy) => Ok(Some(proxy.clone())),
            ProxyMode::FromEnvironment(environment) if uri.scheme_str() == Some("https") => {
                let chosen = select_proxy(environment, None, uri, "environment")?;
                Ok(chosen.map(|(proxy, _)| proxy))
            }
            ProxyMode::Never | ProxyMode::FromEnvironment(_) => Ok(None),
        }
    }
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (proxy, connect_timeout) = (self.proxy_for(&uri), self.connect_timeout);
        let mut direct = self.direct.clone();
        Box::pin(async move {
            let Some(proxy) = proxy? else {
                return Ok(direct.call(uri).await?);
            };
            let default_port = if uri.scheme_str() == Some("http") {
                80
            } else {
                443
            };
            let port = uri.port_u16().unwrap_or(default_port);
            let address: Uri = format!("http://{}", authority(&proxy.host, proxy.port)).parse()?;
            let connect = async {
                let stream = direct.call(address).await.map_err(|error| {
                    let cause = error
                        .source()
                        .and_then(|cause| cause.downcast_ref::<io::Error>());
                    let kind = cause.map_or(io::ErrorKind::Other, io::Error::kind);
                    io::Error::new(kind, with_causes(&error))
                })?;
                let host = strip_brackets(uri.host().unwrap_or_default());
                proxy.tunnel(stream.into_inner(), host, port).await
            };
            let tunnel = timeout(connect_timeout, connect).await;
            let tunnel = tunnel.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let tunnel = tunnel.map_err(|error| {
                let text = format!("proxy {}:{}: {error}", proxy.host, proxy.port);
                io::Error::new(error.kind(), text)
            })?;
            Ok(TokioIo::new(tunnel))
        })
    }
}
