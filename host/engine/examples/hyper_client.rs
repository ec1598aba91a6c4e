//! A minimal closed-loop HTTP/2 client on hyper and rustls. `compare cost` measures it next to kperf-host, to show what
//! the load path would cost on hyper.
//!
//! The client uses the same TLS provider, allocator, HTTP/2 settings and request headers as kperf-host, and runs on one
//! thread. It reads every body. It loads no plugin, sets no timeouts and records no latencies, which favours hyper.
//!
//! The release profile optimises the engine more than hyper, so use one level for both:
//!
//! ```text
//! cargo build --release --workspace --features kperf-engine/hyper-client --example hyper_client \
//!     --config profile.release.opt-level=3
//! target/release/compare cost --hyper target/release/examples/hyper_client
//! ```

use std::{
    env,
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Uri, header};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use tokio::{net::TcpStream, task::JoinSet};
use tokio_rustls::TlsConnector;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The engine's stream and connection window, which is the maximum that HTTP/2 allows.
const WINDOW_BYTES: u32 = (1 << 31) - 1;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;
type Sender = SendRequest<Empty<Bytes>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [url, ca_file, requests, connections, streams] = args.as_slice() else {
        return Err("usage: hyper_client URL CA_FILE REQUESTS CONNECTIONS STREAMS".into());
    };
    // A static URI is cloned without reference counting.
    let uri = Uri::from_maybe_shared(Bytes::from_static(url.clone().leak().as_bytes()))?;
    let remaining = Arc::new(AtomicU64::new(requests.parse()?));
    let (connections, streams): (u32, u32) = (connections.parse()?, streams.parse()?);

    let tls = tls_connector(ca_file)?;
    let mut senders = Vec::new();
    for _ in 0..connections {
        senders.push(connect(&tls, &uri).await?);
    }
    let mut clients = JoinSet::new();
    for sender in &senders {
        for _ in 0..streams {
            clients.spawn(run_client(
                sender.clone(),
                uri.clone(),
                Arc::clone(&remaining),
            ));
        }
    }
    while let Some(result) = clients.join_next().await {
        result??;
    }
    Ok(())
}

fn tls_connector(ca_file: &str) -> Result<TlsConnector> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca_file)?)?;
    let provider = Arc::new(kperf_engine::config::crypto_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

async fn connect(tls: &TlsConnector, uri: &Uri) -> Result<Sender> {
    let host = uri.host().ok_or("the URL has no host")?;
    let tcp = TcpStream::connect((host, uri.port_u16().unwrap_or(443))).await?;
    tcp.set_nodelay(true)?;
    let stream = tls
        .connect(ServerName::try_from(host.to_owned())?, tcp)
        .await?;
    let (sender, connection) = Builder::new(TokioExecutor::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .header_table_size(0)
        .handshake(TokioIo::new(stream))
        .await?;
    // A connection error also fails the requests, which report it.
    tokio::spawn(connection);
    Ok(sender)
}

/// Sends one request at a time until `remaining` is zero. Fails on the first unsuccessful response.
async fn run_client(mut sender: Sender, uri: Uri, remaining: Arc<AtomicU64>) -> Result<()> {
    let headers: HeaderMap = [
        (header::ACCEPT, "application/json, */*"),
        (header::USER_AGENT, "kperf-host/0.1.0 (linux/x86_64)"),
        (header::ACCEPT_ENCODING, "gzip"),
    ]
    .into_iter()
    .map(|(name, value)| (name, HeaderValue::from_static(value)))
    .collect();
    while remaining
        .try_update(Ordering::Relaxed, Ordering::Relaxed, |count| {
            count.checked_sub(1)
        })
        .is_ok()
    {
        let mut request = Request::new(Empty::new());
        *request.uri_mut() = uri.clone();
        *request.headers_mut() = headers.clone();
        let response = sender.send_request(request).await?;
        if !response.status().is_success() {
            return Err(format!("GET {uri} failed with HTTP {}", response.status()).into());
        }
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            frame?;
        }
    }
    Ok(())
}
