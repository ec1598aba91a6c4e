//! Table-driven tests of denied requests, and tests of the client against a loopback server.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU32, Ordering},
};

use ::http::{HeaderMap, Response, header::RETRY_AFTER};
use base64::{Engine, engine::general_purpose::STANDARD};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use kperf_runtime::Sinks;
use tokio::{net::TcpListener, task::JoinHandle};

use super::*;
use crate::output::sink::{Destination, ExporterSink};

fn http(text: &str) -> HttpDestination {
    HttpDestination::parse(text).unwrap()
}

fn delivery(method: &str, path: &str) -> Delivery {
    Delivery {
        method: method.to_owned(),
        path: path.to_owned(),
        headers: Vec::new(),
        body: b"a 1\n".to_vec(),
        retry: false,
    }
}

#[test]
fn appends_paths_to_base_url() {
    for (url, path, expected) in [
        (
            "http://h:9091",
            "/metrics/job/a",
            "http://h:9091/metrics/job/a",
        ),
        (
            "http://h:9091/",
            "metrics/job/a",
            "http://h:9091/metrics/job/a",
        ),
        ("http://h/p/q/", "/a", "http://h/p/q/a"),
        ("https://h/p", "", "https://h/p"),
        ("http://h", "", "http://h/"),
        ("http://h", "/", "http://h/"),
        ("http://h/p?token=t", "/a", "http://h/p/a?token=t"),
        (
            "http://h/p?token=t",
            "/a?b=c%20d",
            "http://h/p/a?token=t&b=c%20d",
        ),
        (
            "http://h",
            "/metrics/job@base64/Lz8_Pg/zone@base64/=",
            "http://h/metrics/job@base64/Lz8_Pg/zone@base64/=",
        ),
        ("http://h", "/a%20b/...", "http://h/a%20b/..."),
        ("http://h", "/a/b:c/", "http://h/a/b:c/"),
        ("http://u:p@[::1]:9091/x", "/y", "http://[::1]:9091/x/y"),
    ] {
        assert_eq!(
            http(url).uri(path).unwrap().to_string(),
            expected,
            "{url} + {path}"
        );
    }
}

#[test]
fn denies_path_traversal_and_malformed_paths() {
    for path in [
        "..",
        "/..",
        "../admin",
        "/a/../../admin",
        "/./a",
        "/.",
        "/%2e%2e/admin",
        "/%2E%2e/admin",
        "/.%2e",
        "/%2e",
        "/a%2f..%2fb",
        "/..%2fadmin",
        "/..%5cadmin",
        "\\..\\admin",
        "//evil.example/a",
        "/a//b",
        "http://evil.example/",
        "https:evil",
        "javascript:1",
        "/a b",
        "/ü",
        "/a\r\nHost: evil",
        "/a\0",
        "/a%00b",
        "/a#b",
        "/%zz",
        "/%2",
        "/a?b c",
        "/a?b\n",
        "/@evil/..",
    ] {
        let error = http("http://h/base").uri(path).unwrap_err();
        assert!(matches!(error, SendError::Denied(_)), "{path:?}");
    }
}

#[test]
fn rejects_invalid_urls_without_leaking_secrets() {
    for url in [
        "http://",
        "http:///a",
        "http://user:secret@",
        "http://h/#secret",
        "http://h/a/../b",
        "http://h/a b",
        "http://h:port/",
        "http://h:99999/",
        "http://u:p@[::1]x/",
    ] {
        let error = HttpDestination::parse(url).unwrap_err().to_string();
        assert!(!error.contains("secret"), "{error}");
    }
}

#[test]
fn url_credentials_become_basic_auth_and_are_not_printed() {
    let destination = http("https://us%40er:pa%3Ass@h:1/p?token=query");
    assert_eq!(destination.to_string(), "https://h:1");
    assert_eq!(format!("{destination:?}"), "HttpDestination(https://h:1)");
    let request = build_request(&destination, delivery("PUT", "/a")).unwrap();
    let authorization = request.headers().get(AUTHORIZATION).unwrap();
    assert_eq!(
        authorization,
        &format!("Basic {}", STANDARD.encode("us@er:pa:ss"))
    );
    assert!(!format!("{request:?}").contains(&STANDARD.encode("us@er:pa:ss")));
    assert_eq!(request.uri().authority().unwrap(), "h:1");
}

#[test]
fn denies_unsupported_methods_and_reserved_headers() {
    let destination = http("http://u:p@h");
    for method in ["PATCH", "put", "CONNECT", "", "GET\r\n"] {
        assert!(
            matches!(
                build_request(&destination, delivery(method, "/a")),
                Err(SendError::Denied(_))
            ),
            "{method}"
        );
    }
    for (name, value) in [
        ("Host", "evil"),
        ("content-length", "0"),
        ("Transfer-Encoding", "chunked"),
        ("connection", "close"),
        ("authorization", "Bearer x"),
        ("a b", "x"),
        ("", "x"),
        ("x", "a\r\nb: c"),
    ] {
        let mut bad = delivery("PUT", "/a");
        bad.headers.push(kperf_runtime::Label {
            key: name.to_owned(),
            value: value.to_owned(),
        });
        assert!(
            matches!(build_request(&destination, bad), Err(SendError::Denied(_))),
            "{name}"
        );
    }
    // If the URL has no credentials, a plugin may set its own.
    let mut with_token = delivery("PUT", "/a");
    with_token.headers.push(kperf_runtime::Label {
        key: "Authorization".to_owned(),
        value: "Bearer x".to_owned(),
    });
    assert!(build_request(&http("http://h"), with_token).is_ok());
}

#[test]
fn backoff_doubles_with_bounded_jitter() {
    let client = Client::new(HttpLimits::default());
    for (attempts, full_ms) in [(1, 250), (2, 500), (3, 1_000), (4, 2_000)] {
        let backoff = client.backoff(attempts);
        let full = Duration::from_millis(full_ms);
        assert!(backoff >= full / 2 && backoff <= full, "{backoff:?}");
    }
    assert!(client.backoff(u32::MAX) < Duration::from_secs(600));
}

/// How the test server handles one request.
#[derive(Clone, Copy)]
enum Action {
    Respond(u16),
    Redirect,
    Large,
    Reset,
    Stall,
}

struct Server {
    url: String,
    requests: Arc<AtomicU32>,
    received: Arc<Mutex<Vec<String>>>,
    task: JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts a server that performs the actions in order, and repeats the last action for all later requests.
async fn start_server(actions: &'static [Action]) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Arc::new(AtomicU32::new(0));
    let received = Arc::new(Mutex::new(Vec::new()));
    let (counter, log) = (Arc::clone(&requests), Arc::clone(&received));
    let task = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let (counter, log) = (Arc::clone(&counter), Arc::clone(&log));
            tokio::spawn(async move {
                let next =
                    actions[(counter.load(Ordering::SeqCst) as usize).min(actions.len() - 1)];
                if matches!(next, Action::Reset) {
                    counter.fetch_add(1, Ordering::SeqCst);
                    stream.readable().await.ok();
                    stream.try_read(&mut [0; 16]).ok();
                    return;
                }
                let service = service_fn(move |request: ::http::Request<Incoming>| {
                    let (counter, log) = (Arc::clone(&counter), Arc::clone(&log));
                    async move {
                        let index = counter.fetch_add(1, Ordering::SeqCst) as usize;
                        let line = format!(
                            "{} {} {:?}",
                            request.method(),
                            request.uri(),
                            request.headers().get("x")
                        );
                        let body = request.into_body().collect().await.unwrap().to_bytes();
                        log.lock()
                            .unwrap()
                            .push(format!("{line} {}", String::from_utf8_lossy(&body)));
                        let respond = |status: u16, body: Bytes| {
                            Response::builder().status(status).body(Full::new(body))
                        };
                        match actions[index.min(actions.len() - 1)] {
                            Action::Respond(status) => {
                                respond(status, Bytes::from(format!("status {status}")))
                            }
                            Action::Redirect => Response::builder()
                                .status(307)
                                .header("location", "/elsewhere")
                                .body(Full::new(Bytes::new())),
                            Action::Large => respond(200, Bytes::from(vec![b'x'; 1 << 20])),
                            Action::Reset | Action::Stall => std::future::pending().await,
                        }
                    }
                });
                // With keep-alive, an action that needs a new connection would not get one.
                hyper::server::conn::http1::Builder::new()
                    .keep_alive(false)
                    .serve_connection(TokioIo::new(stream), service)
                    .await
                    .ok();
            });
        }
    });
    Server {
        url,
        requests,
        received,
        task,
    }
}

/// Limits with a negligible backoff and the default timeouts.
fn fast_retries() -> HttpLimits {
    HttpLimits {
        initial_backoff: Duration::from_micros(10),
        ..HttpLimits::default()
    }
}

async fn send(server: &Server, limits: HttpLimits, delivery: Delivery) -> Result<Receipt, Failure> {
    let sink = ExporterSink::with_limits(Destination::parse(&server.url).unwrap(), limits);
    sink.send(ExporterSink::NAME, delivery).await
}

fn retryable(method: &str, path: &str) -> Delivery {
    Delivery {
        retry: true,
        ..delivery(method, path)
    }
}

#[tokio::test]
async fn sends_method_path_headers_and_body_unchanged() {
    let server = start_server(&[Action::Respond(202)]).await;
    let mut request = delivery("PUT", "/metrics/job/a%20b?x=y");
    request.headers.push(kperf_runtime::Label {
        key: "X".to_owned(),
        value: "1".to_owned(),
    });
    let receipt = send(&server, fast_retries(), request).await.unwrap();
    assert_eq!(
        (receipt.status, receipt.body.as_slice()),
        (202, b"status 202".as_slice())
    );
    assert_eq!(
        *server.received.lock().unwrap(),
        ["PUT /metrics/job/a%20b?x=y Some(\"1\") a 1\n"]
    );
}

#[tokio::test]
async fn retries_429_and_gateway_errors_only_when_allowed() {
    let actions = &[
        Action::Respond(503),
        Action::Respond(429),
        Action::Respond(502),
        Action::Respond(504),
        Action::Respond(200),
    ];
    let with_retries = start_server(actions).await;
    assert_eq!(
        send(&with_retries, fast_retries(), retryable("PUT", "/a"))
            .await
            .unwrap()
            .status,
        200
    );
    assert_eq!(with_retries.requests.load(Ordering::SeqCst), 5);
    assert!(
        with_retries
            .received
            .lock()
            .unwrap()
            .iter()
            .all(|request| request.ends_with("a 1\n")),
        "every attempt must send the body"
    );

    let without_retries = start_server(actions).await;
    let receipt = send(&without_retries, fast_retries(), delivery("PUT", "/a"))
        .await
        .unwrap();
    assert_eq!(
        (
            receipt.status,
            without_retries.requests.load(Ordering::SeqCst)
        ),
        (503, 1)
    );
}

#[tokio::test]
async fn returns_503_after_max_retries_and_never_retries_400_405_500() {
    let down = start_server(&[Action::Respond(503)]).await;
    let receipt = send(&down, fast_retries(), retryable("PUT", "/a"))
        .await
        .unwrap();
    assert_eq!(
        (receipt.status, receipt.body.as_slice()),
        (503, b"status 503".as_slice())
    );
    assert_eq!(down.requests.load(Ordering::SeqCst), 5);
    for actions in [
        &[Action::Respond(400)],
        &[Action::Respond(500)],
        &[Action::Respond(405)],
    ] {
        let server = start_server(actions).await;
        send(&server, fast_retries(), retryable("PUT", "/a"))
            .await
            .unwrap();
        assert_eq!(server.requests.load(Ordering::SeqCst), 1);
    }
}

#[tokio::test]
async fn retries_connection_resets_only_when_allowed() {
    let actions = &[Action::Reset, Action::Reset, Action::Respond(200)];
    let with_retries = start_server(actions).await;
    assert_eq!(
        send(&with_retries, fast_retries(), retryable("PUT", "/a"))
            .await
            .unwrap()
            .status,
        200
    );
    let without_retries = start_server(actions).await;
    let failure = send(&without_retries, fast_retries(), delivery("PUT", "/a"))
        .await
        .unwrap_err();
    assert_eq!(failure.code, "unreachable");
    assert!(failure.message.contains("1 attempt"), "{}", failure.message);
}

#[tokio::test]
async fn redirects_are_not_followed() {
    let server = start_server(&[Action::Redirect, Action::Respond(200)]).await;
    assert_eq!(
        send(&server, fast_retries(), retryable("POST", "/a"))
            .await
            .unwrap()
            .status,
        307
    );
    assert_eq!(server.requests.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn truncates_large_response_body() {
    let server = start_server(&[Action::Large]).await;
    let receipt = send(&server, fast_retries(), delivery("GET", "/a"))
        .await
        .unwrap();
    assert_eq!(receipt.body.len(), 64 << 10);
}

#[tokio::test]
async fn stalled_server_times_out_on_every_attempt() {
    let server = start_server(&[Action::Stall]).await;
    let limits = HttpLimits {
        attempt_timeout: Duration::from_millis(20),
        max_attempts: 3,
        ..fast_retries()
    };
    let failure = send(&server, limits, retryable("PUT", "/a"))
        .await
        .unwrap_err();
    assert_eq!(failure.code, "unreachable");
    assert!(failure.message.contains("timed out"), "{}", failure.message);
    assert!(
        failure.message.contains("3 attempts"),
        "{}",
        failure.message
    );
}

#[tokio::test]
async fn skips_retry_if_backoff_exceeds_total_timeout() {
    let server = start_server(&[Action::Respond(503)]).await;
    let limits = HttpLimits {
        initial_backoff: Duration::from_secs(3600),
        ..HttpLimits::default()
    };
    assert_eq!(
        send(&server, limits, retryable("PUT", "/a"))
            .await
            .unwrap()
            .status,
        503
    );
    assert_eq!(server.requests.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn unreachable_error_has_address_and_attempts_but_no_credentials() {
    // Bind a port and close it again, so that nothing listens on it.
    let port = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let url = format!("http://user:secret@127.0.0.1:{port}/push?token=secret");
    let sink = ExporterSink::with_limits(Destination::parse(&url).unwrap(), fast_retries());
    let failure = sink
        .send(ExporterSink::NAME, retryable("PUT", "/a"))
        .await
        .unwrap_err();
    assert_eq!(failure.code, "unreachable");
    assert!(
        failure
            .message
            .contains(&format!("http://127.0.0.1:{port}:")),
        "{}",
        failure.message
    );
    assert!(
        failure.message.contains("5 attempts"),
        "{}",
        failure.message
    );
    assert!(failure.message.contains("refused"), "{}", failure.message);
    assert!(!failure.message.contains("secret"), "{}", failure.message);
}

#[tokio::test]
async fn denied_requests_are_not_sent() {
    let server = start_server(&[Action::Respond(200)]).await;
    for path in ["/../a", "//h/a", "/%2e%2e"] {
        let failure = send(&server, fast_retries(), retryable("PUT", path))
            .await
            .unwrap_err();
        assert_eq!(failure.code, "denied");
    }
    assert_eq!(server.requests.load(Ordering::SeqCst), 0);
}

#[test]
fn parses_retry_after_seconds_but_not_dates() {
    let mut headers = HeaderMap::new();
    assert_eq!(retry_after(&headers), None);
    headers.insert(RETRY_AFTER, HeaderValue::from_static(" 3 "));
    assert_eq!(retry_after(&headers), Some(Duration::from_secs(3)));
    headers.insert(
        RETRY_AFTER,
        HeaderValue::from_static("Wed, 21 Oct 2026 07:28:00 GMT"),
    );
    assert_eq!(retry_after(&headers), None);
}
