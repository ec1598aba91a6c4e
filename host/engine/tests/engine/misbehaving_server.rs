//! A small server on loopback. The path of a request selects how the server misbehaves.

use std::{
    io::Write as _,
    net::SocketAddr,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use h2::{Reason, server::SendResponse};
use http::{Request, Response};
use kperf_engine::config::{Target, TlsConfig};
use rustls_pki_types::{PrivateKeyDer, ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::oneshot,
};

#[derive(Clone, Copy, Default)]
pub(crate) struct Options {
    pub(crate) tls: bool,
    pub(crate) http1: bool,
    pub(crate) max_streams: Option<u32>,
    /// The server sends a GOAWAY after this many requests on a connection.
    pub(crate) goaway_every: Option<u32>,
    /// Applies to the first HTTP/2 connection, as if a load balancer had passed it to an unhealthy server.
    pub(crate) first_connection: Health,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Healthy,
    /// Each response is delayed.
    Slow(Duration),
    /// The connection stays open, but reads nothing after its first request.
    Hung,
}

#[derive(Default)]
pub(crate) struct ServerStats {
    pub(crate) requests: AtomicU64,
    pub(crate) connections: AtomicU64,
    pub(crate) open_streams: AtomicU32,
    pub(crate) peak_streams: AtomicU32,
    pub(crate) resets: AtomicU64,
    pub(crate) unhealthy_requests: AtomicU64,
}

pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) stats: Arc<ServerStats>,
    tls: Option<TlsConfig>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Server {
    pub(crate) fn start(options: Options) -> Self {
        Self::start_at(options, "127.0.0.1:0".parse().unwrap())
    }

    pub(crate) fn start_at(options: Options, bind_address: SocketAddr) -> Self {
        let stats = Arc::new(ServerStats::default());
        let (tls, acceptor) = if options.tls {
            let (client, acceptor) = tls(options.http1);
            (Some(client), Some(acceptor))
        } else {
            (None, None)
        };
        let (stop, stopped) = oneshot::channel::<()>();
        let (ready, address) = std::sync::mpsc::channel();
        let shared = Arc::clone(&stats);
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                let socket = tokio::net::TcpSocket::new_v4().unwrap();
                socket.set_reuseaddr(true).unwrap();
                socket.bind(bind_address).unwrap();
                let listener = socket.listen(1024).unwrap();
                ready.send(listener.local_addr().unwrap()).unwrap();
                tokio::select! {
                    () = accept(listener, options, acceptor, shared) => {}
                    _ = stopped => {}
                }
            });
        });
        Self {
            address: address.recv().unwrap(),
            stats,
            tls,
            stop: Some(stop),
            thread: Some(thread),
        }
    }

    pub(crate) fn target(&self) -> Target {
        Target {
            host: "localhost".into(),
            port: self.address.port(),
            addresses: vec![self.address],
            path_prefix: String::new(),
            tls: self.tls.clone(),
            headers: Arc::new(http::HeaderMap::new()),
            proxy: None,
            warnings: Default::default(),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.take();
        self.thread.take().unwrap().join().unwrap();
    }
}

fn tls(http1: bool) -> (TlsConfig, tokio_rustls::TlsAcceptor) {
    let key = rcgen::generate_simple_self_signed(vec!["localhost".into()]).unwrap();
    let certificate = key.cert.der().clone();
    let secret = PrivateKeyDer::try_from(key.signing_key.serialize_der()).unwrap();
    let mut server =
        rustls::ServerConfig::builder_with_provider(kperf_engine::config::crypto_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.clone()], secret)
            .unwrap();
    server.alpn_protocols = if http1 {
        vec![b"http/1.1".to_vec()]
    } else {
        vec![b"h2".to_vec()]
    };
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate).unwrap();
    let client =
        rustls::ClientConfig::builder_with_provider(kperf_engine::config::crypto_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
    let tls = TlsConfig {
        config: Arc::new(client),
        server_name: ServerName::try_from("localhost").unwrap(),
        is_verified: true,
    };
    (tls, Arc::new(server).into())
}

async fn accept(
    listener: TcpListener,
    options: Options,
    acceptor: Option<tokio_rustls::TlsAcceptor>,
    stats: Arc<ServerStats>,
) {
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        let mut options = options;
        if stats.connections.fetch_add(1, Ordering::Relaxed) > 0 {
            options.first_connection = Health::Healthy;
        }
        let (stats, acceptor) = (Arc::clone(&stats), acceptor.clone());
        tokio::spawn(async move {
            let socket = Arc::new(stream.into_std().unwrap());
            let raw_socket = Arc::clone(&socket);
            let stream = TcpStream::from_std(socket.try_clone().unwrap()).unwrap();
            match acceptor {
                None => serve(stream, options, stats, raw_socket).await,
                Some(acceptor) => {
                    if let Ok(stream) = acceptor.accept(stream).await {
                        serve(stream, options, stats, raw_socket).await;
                    }
                }
            }
        });
    }
}

async fn serve<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: S,
    options: Options,
    stats: Arc<ServerStats>,
    raw_socket: Arc<std::net::TcpStream>,
) {
    if options.http1 {
        return http1(stream, stats, raw_socket).await;
    }
    let mut builder = h2::server::Builder::new();
    if let Some(max) = options.max_streams {
        builder.max_concurrent_streams(max);
    }
    let Ok(mut connection) = builder.handshake::<_, Bytes>(stream).await else {
        return;
    };
    let mut count = 0;
    while let Some(Ok((request, respond))) = connection.accept().await {
        count += 1;
        if options.first_connection != Health::Healthy {
            stats.unhealthy_requests.fetch_add(1, Ordering::Relaxed);
        }
        if options.first_connection == Health::Hung {
            std::future::pending::<()>().await;
        }
        stats.requests.fetch_add(1, Ordering::Relaxed);
        let open = stats.open_streams.fetch_add(1, Ordering::Relaxed) + 1;
        stats.peak_streams.fetch_max(open, Ordering::Relaxed);
        let (stats, raw_socket) = (Arc::clone(&stats), Arc::clone(&raw_socket));
        tokio::spawn(async move {
            if let Health::Slow(delay) = options.first_connection {
                tokio::time::sleep(delay).await;
            }
            match scripted_head(request.headers()) {
                // The client may reset the stream at any time.
                Some(head) => drop(send_scripted(head, request, respond).await),
                None => handle_request(request, respond, &raw_socket, &stats).await,
            }
            stats.open_streams.fetch_sub(1, Ordering::Relaxed);
        });
        if options.goaway_every.is_some_and(|every| count % every == 0) {
            connection.graceful_shutdown();
        }
    }
}

pub(crate) const BOOKMARK: &str = r#"{"type":"BOOKMARK","object":{"metadata":{"annotations":{"k8s.io/initial-events-end":"true"}}}}"#;

/// A list of about 1 MB.
pub(crate) static LIST: LazyLock<Bytes> = LazyLock::new(|| {
    let item = "x".repeat(999_950);
    format!(r#"{{"metadata":{{"continue":"next"}},"items":["{item}"]}}"#).into()
});

/// Compresses a body if the client accepts gzip; also returns the name of the encoding.
fn compress(headers: &http::HeaderMap, body: Bytes) -> (&'static str, Bytes) {
    if headers
        .get("accept-encoding")
        .is_none_or(|accepted| accepted != "gzip")
    {
        return ("identity", body);
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&body).unwrap();
    ("gzip", encoder.finish().unwrap().into())
}

/// A 410 response whose body repeats the request's `x-own` header.
fn gone(headers: &http::HeaderMap) -> Response<Bytes> {
    let own = headers.get("x-own").map(|value| value.to_str().unwrap());
    let body = serde_json::json!({"metadata": {"continue": own}});
    let response = Response::builder().status(410).header("x-why", "expired");
    response.body(body.to_string().into()).unwrap()
}

/// The response that a request specifies: its own body, with the status from `x-status`, and the headers
/// `x-content-type` and `x-content-encoding` without their prefix. Returns `None` for other requests.
fn scripted_head(headers: &http::HeaderMap) -> Option<Response<()>> {
    let mut head = Response::builder().status(headers.get("x-status")?.as_bytes());
    for name in ["content-type", "content-encoding"] {
        if let Some(value) = headers.get(format!("x-{name}")) {
            head = head.header(name, value);
        }
    }
    head.body(()).ok()
}

/// Sends the request body back in frames of a few bytes. With `x-hold`, the stream then stays open.
async fn send_scripted(
    head: Response<()>,
    request: Request<h2::RecvStream>,
    mut respond: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let is_held = request.headers().contains_key("x-hold");
    let mut body = request.into_body();
    let mut stream = respond.send_response(head, false)?;
    while let Some(data) = body.data().await {
        for frame in data?.chunks(7) {
            stream.send_data(Bytes::copy_from_slice(frame), false)?;
        }
    }
    if is_held {
        std::future::poll_fn(|cx| stream.poll_reset(cx)).await?;
    }
    stream.send_data(Bytes::new(), true)
}

async fn handle_request(
    request: Request<h2::RecvStream>,
    mut respond: SendResponse<Bytes>,
    raw_socket: &std::net::TcpStream,
    stats: &ServerStats,
) {
    let status = |code: u16| Response::builder().status(code);
    let (head, mut body) = request.into_parts();
    let path = head.uri.path().to_owned();
    let reply = |respond: &mut SendResponse<Bytes>, head: Response<()>, body: String| {
        let mut stream = respond.send_response(head, false).unwrap();
        stream.send_data(body.into(), true).unwrap();
    };
    match path.as_str() {
        "/echo" => {
            let mut length = 0;
            while let Some(Ok(chunk)) = body.data().await {
                length += chunk.len();
                let _ = body.flow_control().release_capacity(chunk.len());
            }
            let text = format!("{length} {}", head.method);
            reply(&mut respond, status(201).body(()).unwrap(), text);
        }
        "/headers" => {
            let get = |name: &str| {
                let value = head.headers.get(name).map(|v| v.to_str().unwrap());
                serde_json::Value::from(value)
            };
            let text = serde_json::json!({
                "accept": get("accept"), "agent": get("user-agent"),
                "authorization": get("authorization"), "path": head.uri.path(),
                "authority": head.uri.authority().unwrap().as_str(),
            });
            reply(
                &mut respond,
                status(200).body(()).unwrap(),
                text.to_string(),
            );
        }
        "/slow" => {
            tokio::time::sleep(Duration::from_millis(5)).await;
            reply(&mut respond, status(200).body(()).unwrap(), "ok".into());
        }
        "/stall" => {
            let reset = std::future::poll_fn(|cx| respond.poll_reset(cx)).await;
            if let Ok(Reason::CANCEL) = reset {
                stats.resets.fetch_add(1, Ordering::Relaxed);
            }
        }
        "/gone" => {
            let (gone, body) = gone(&head.headers).into_parts();
            let mut stream = respond
                .send_response(Response::from_parts(gone, ()), false)
                .unwrap();
            stream.send_data(body, true).unwrap();
        }
        "/missing" => reply(&mut respond, status(404).body(()).unwrap(), "no".into()),
        "/busy-once" | "/busy-for-a-second" => {
            if stats.requests.load(Ordering::Relaxed) % 2 == 1 {
                let after = if path == "/busy-once" { "0" } else { "1" };
                let head = status(429).header("retry-after", after).body(()).unwrap();
                reply(&mut respond, head, "busy".into());
            } else {
                reply(&mut respond, status(200).body(()).unwrap(), "ok".into());
            }
        }
        "/busy" => {
            let head = status(429).header("retry-after", "0").body(()).unwrap();
            reply(&mut respond, head, "busy".into());
        }
        "/warnings" => {
            let head = status(200)
                .header("warning", r#"299 - "first""#)
                .header("warning", r#"299 - "second""#);
            reply(&mut respond, head.body(()).unwrap(), "ok".into());
        }
        "/calm" => respond.send_reset(Reason::ENHANCE_YOUR_CALM),
        "/refuse-odd" => {
            if stats.requests.load(Ordering::Relaxed) % 2 == 1 {
                respond.send_reset(Reason::REFUSED_STREAM);
            } else {
                reply(&mut respond, status(200).body(()).unwrap(), "ok".into());
            }
        }
        "/cut" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            stream.send_data("half of it".into(), false).unwrap();
            tokio::time::sleep(Duration::from_millis(20)).await;
            raw_socket.shutdown(std::net::Shutdown::Both).unwrap();
        }
        "/short" => {
            let head = status(200)
                .header("content-length", "100")
                .body(())
                .unwrap();
            reply(&mut respond, head, "too short".into());
        }
        "/reset-with-length" | "/reset-without-length" => {
            let mut head = status(200);
            if path == "/reset-with-length" {
                head = head.header("content-length", "9");
            }
            let mut stream = respond
                .send_response(head.body(()).unwrap(), false)
                .unwrap();
            stream.send_data("all of it".into(), false).unwrap();
            tokio::time::sleep(Duration::from_millis(20)).await;
            stream.send_reset(Reason::NO_ERROR);
        }
        "/list" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            stream.send_data(LIST.clone(), true).unwrap();
        }
        "/gzip" | "/watch-gzip" => {
            let text = if path == "/gzip" {
                LIST.clone()
            } else {
                format!("{{\"type\":\"ADDED\",\"object\":{{}}}}\n{BOOKMARK}\n").into()
            };
            let (encoding, body) = compress(&head.headers, text);
            let head = status(200).header("content-encoding", encoding);
            let mut stream = respond
                .send_response(head.body(()).unwrap(), false)
                .unwrap();
            stream.send_data(body, true).unwrap();
        }
        "/large" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            let chunk = Bytes::from(vec![b'x'; 16 * 1024]);
            for _ in 0..63 {
                stream.send_data(chunk.clone(), false).unwrap();
            }
            stream.send_data(chunk, true).unwrap();
        }
        "/many-events" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            let chunk = Bytes::from("{}\n".repeat(1 << 20));
            for _ in 0..5 {
                stream.send_data(chunk.clone(), false).unwrap();
            }
            stream
                .send_data(format!("{BOOKMARK}\n").into(), true)
                .unwrap();
        }
        "/watch-one-second" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
            stream
                .send_data(format!("{BOOKMARK}\n").into(), true)
                .unwrap();
        }
        "/watch" | "/watch-open" | "/watch-gone" | "/watch-none" => {
            let mut stream = respond
                .send_response(status(200).body(()).unwrap(), false)
                .unwrap();
            let added = "{\"type\":\"ADDED\",\"object\":{}}\n";
            stream.send_data(added.into(), false).unwrap();
            tokio::time::sleep(Duration::from_millis(5)).await;
            match path.as_str() {
                "/watch" => stream
                    .send_data(format!("{added}{BOOKMARK}\n").into(), false)
                    .unwrap(),
                "/watch-gone" => stream
                    .send_data(
                        "{\"type\":\"ERROR\",\"object\":{\"code\":410}}\n".into(),
                        false,
                    )
                    .unwrap(),
                "/watch-none" => return stream.send_data(added.into(), true).unwrap(),
                _ => {}
            }
            let reset = std::future::poll_fn(|cx| stream.poll_reset(cx)).await;
            if let Ok(Reason::CANCEL) = reset {
                stats.resets.fetch_add(1, Ordering::Relaxed);
            }
        }
        _ => reply(
            &mut respond,
            status(200).body(()).unwrap(),
            r#"{"metadata":{"resourceVersion":"7"}}"#.into(),
        ),
    }
}

async fn http1<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: S,
    stats: Arc<ServerStats>,
    raw_socket: Arc<std::net::TcpStream>,
) {
    use http_body_util::{BodyExt as _, Full};
    let service = hyper::service::service_fn(move |request: Request<hyper::body::Incoming>| {
        let (stats, raw_socket) = (Arc::clone(&stats), Arc::clone(&raw_socket));
        async move {
            let number = stats.requests.fetch_add(1, Ordering::Relaxed) + 1;
            let path = request.uri().path().to_owned();
            let headers = request.headers().clone();
            let body = request.into_body().collect().await?.to_bytes();
            if let Some(head) = scripted_head(&headers) {
                return Ok(head.map(|()| Full::new(body)));
            }
            let length = body.len();
            let mut response = Response::new(Full::new(Bytes::from(format!("{length}"))));
            match path.as_str() {
                "/close-third" if number % 3 == 0 => {
                    let close = "close".parse().unwrap();
                    response.headers_mut().insert("connection", close);
                }
                "/gzip" => {
                    let (encoding, body) = compress(&headers, LIST.clone());
                    let encoding = http::HeaderValue::from_static(encoding);
                    response.headers_mut().insert("content-encoding", encoding);
                    *response.body_mut() = Full::new(body);
                }
                "/gone" => response = gone(&headers).map(Full::new),
                "/kill" => raw_socket.shutdown(std::net::Shutdown::Both).unwrap(),
                "/stall" => std::future::pending().await,
                _ => {}
            }
            Ok::<_, hyper::Error>(response)
        }
    });
    let _ = hyper::server::conn::http1::Builder::new()
        .serve_connection(hyper_util::rt::TokioIo::new(stream), service)
        .await;
}
