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
use kperf_load::plan::Proxy;
use kperf_text::with_causes;
use tokio::{net::TcpStream, time::timeout};
use tower::{BoxError, Service};

use crate::target::{
    environment::Environment,
    proxy::{authority, bare, choose},
};

/// Idle time before the kernel sends TCP keepalive probes, as in Go's client.
const ASK_AFTER: Duration = Duration::from_secs(30);
/// A connection fails if the peer acknowledges nothing for this long. The Linux default is about 15 minutes.
#[cfg(target_os = "linux")]
const LOST_AFTER: Duration = Duration::from_secs(45);

#[derive(Clone)]
pub struct Dial {
    direct: HttpConnector,
    proxies: Proxies,
    within: Duration,
}

#[derive(Clone)]
enum Proxies {
    Always(Proxy),
    Never,
    OfEnvironment(Arc<Environment>),
}

impl Dial {
    /// Creates a dialer for a single server whose proxy is known.
    pub(crate) fn through(proxy: Option<Proxy>, within: Duration) -> Self {
        Self::new(proxy.map_or(Proxies::Never, Proxies::Always), within)
    }

    /// Creates a dialer for servers other than API servers. Only https URLs use the proxy from the environment.
    pub fn by_environment(within: Duration) -> Self {
        let environment = Environment::beside_clusters();
        Self::new(Proxies::OfEnvironment(Arc::new(environment)), within)
    }

    fn new(proxies: Proxies, within: Duration) -> Self {
        let mut direct = HttpConnector::new();
        // TLS is layered on top of the connection, so https URLs must be allowed here.
        direct.enforce_http(false);
        direct.set_nodelay(true);
        // A firewall that drops packets sends no error.
        direct.set_connect_timeout(Some(within));
        direct.set_keepalive(Some(ASK_AFTER));
        #[cfg(target_os = "linux")]
        direct.set_tcp_user_timeout(Some(LOST_AFTER));
        Self {
            direct,
            proxies,
            within,
        }
    }

    fn proxy_for(&self, to: &Uri) -> Result<Option<Proxy>, BoxError> {
        match &self.proxies {
            Proxies::Always(proxy) => Ok(Some(proxy.clone())),
            Proxies::OfEnvironment(environment) if to.scheme_str() == Some("https") => {
                let chosen = choose(environment, None, to, "environment")?;
                Ok(chosen.map(|(proxy, _)| proxy))
            }
            Proxies::Never | Proxies::OfEnvironment(_) => Ok(None),
        }
    }
}

impl Service<Uri> for Dial {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let (proxy, within) = (self.proxy_for(&to), self.within);
        let mut direct = self.direct.clone();
        Box::pin(async move {
            let Some(proxy) = proxy? else {
                return Ok(direct.call(to).await?);
            };
            let usual = if to.scheme_str() == Some("http") {
                80
            } else {
                443
            };
            let port = to.port_u16().unwrap_or(usual);
            let address: Uri = format!("http://{}", authority(&proxy.host, proxy.port)).parse()?;
            let dialled = async {
                let stream = direct.call(address).await.map_err(|error| {
                    let cause = error
                        .source()
                        .and_then(|cause| cause.downcast_ref::<io::Error>());
                    let kind = cause.map_or(io::ErrorKind::Other, io::Error::kind);
                    io::Error::new(kind, with_causes(&error))
                })?;
                let host = bare(to.host().unwrap_or_default());
                proxy.tunnel(stream.into_inner(), host, port).await
            };
            let tunnel = timeout(within, dialled).await;
            let tunnel = tunnel.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let tunnel = tunnel.map_err(|error| {
                let text = format!("proxy {}:{}: {error}", proxy.host, proxy.port);
                io::Error::new(error.kind(), text)
            })?;
            Ok(TokioIo::new(tunnel))
        })
    }
}
