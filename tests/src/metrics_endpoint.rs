//! A Prometheus endpoint on loopback with planted values.

use std::{
    io::{self, BufRead as _, BufReader, Read, Write},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};

use crate::fault_injection::tcp_server::TcpServer;

#[derive(Clone, Debug)]
pub struct Request {
    /// The number of earlier requests.
    pub index: usize,
    pub reuses_connection: bool,
    /// The time since the first request.
    pub elapsed: Duration,
    /// Includes the query.
    pub path: String,
    headers: Vec<String>,
    received_at: Instant,
}

impl Request {
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter().filter_map(|line| line.split_once(": "));
        Some(headers.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1)
    }
}

#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
}

impl Response {
    #[must_use]
    pub fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self {
            status,
            headers: Vec::new(),
            body: body.into(),
        }
    }

    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }
}

impl From<String> for Response {
    fn from(body: String) -> Self {
        Self::new(200, body)
    }
}

/// Serves until it is dropped. Only a response with the header `connection` keeps its connection open.
#[derive(Debug)]
pub struct MetricsEndpoint {
    server: TcpServer,
    scheme: &'static str,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl MetricsEndpoint {
    /// `respond` returns a `String` or a [`Response`].
    pub fn start<R: Into<Response>>(
        respond: impl Fn(&Request) -> R + Send + Sync + 'static,
    ) -> Self {
        Self::listen(None, respond)
    }

    /// Serves [`planted_metrics`].
    #[must_use]
    pub fn planted(cores: f64, memory_bytes: u64) -> Self {
        Self::start(move |request| planted_metrics(request, cores, memory_bytes))
    }

    /// Also returns the self-signed certificate for `server_name`, as PEM.
    pub fn start_tls<R: Into<Response>>(
        server_name: &str,
        respond: impl Fn(&Request) -> R + Send + Sync + 'static,
    ) -> (Self, String) {
        let identity = rcgen::generate_simple_self_signed([server_name.to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        let provider = Arc::new(kperf_engine::config::crypto_provider());
        let tls = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key.into())
            .unwrap();
        (
            Self::listen(Some(Arc::new(tls)), respond),
            identity.cert.pem(),
        )
    }

    fn listen<R: Into<Response>>(
        tls: Option<Arc<ServerConfig>>,
        respond: impl Fn(&Request) -> R + Send + Sync + 'static,
    ) -> Self {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        let server = TcpServer::start(move |stream, _| match &tls {
            Some(tls) => {
                let connection = ServerConnection::new(Arc::clone(tls)).unwrap();
                serve(StreamOwned::new(connection, stream), false, &log, &respond)
            }
            None => serve(stream, false, &log, &respond),
        });
        Self {
            server: server.unwrap(),
            scheme,
            requests,
        }
    }

    #[must_use]
    pub fn port(&self) -> u16 {
        self.server.port()
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("{}://127.0.0.1:{}/metrics", self.scheme, self.port())
    }

    #[must_use]
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

/// The metrics of an old process with a constant CPU usage and memory. It completes 100 jobs per second, each in 0.15 s, and
/// has 7 jobs in its queues.
#[must_use]
pub fn planted_metrics(request: &Request, cores: f64, memory_bytes: u64) -> String {
    let seconds = 1000.0 + request.elapsed.as_secs_f64();
    let (cpu, jobs) = (cores * seconds, (100.0 * seconds).floor());
    let job_seconds = 0.15 * jobs;
    format!(
        r#"process_start_time_seconds 1.7e+09
process_cpu_seconds_total {cpu}
process_resident_memory_bytes {memory_bytes}
# TYPE jobs_total counter
jobs_total {jobs}
# TYPE queue_depth gauge
queue_depth{{name="a"}} 3
queue_depth{{name="b"}} 4
# TYPE job_seconds histogram
job_seconds_bucket{{le="0.1"}} 0
job_seconds_bucket{{le="0.2"}} {jobs}
job_seconds_bucket{{le="+Inf"}} {jobs}
job_seconds_sum {job_seconds}
job_seconds_count {jobs}
"#
    )
}

fn serve<R: Into<Response>>(
    mut stream: impl Read + Write,
    reuses_connection: bool,
    requests: &Mutex<Vec<Request>>,
    respond: impl Fn(&Request) -> R,
) -> io::Result<()> {
    let mut lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let request_line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)?;
    let headers = lines.take_while(|line| !line.is_empty()).collect();
    let mut log = requests.lock().unwrap();
    let request = Request {
        index: log.len(),
        reuses_connection,
        elapsed: log
            .first()
            .map_or(Duration::ZERO, |first| first.received_at.elapsed()),
        path: request_line
            .split(' ')
            .nth(1)
            .unwrap_or_default()
            .to_owned(),
        headers,
        received_at: Instant::now(),
    };
    log.push(request.clone());
    drop(log);
    let Response {
        status,
        headers,
        body,
    } = respond(&request).into();
    let mut head = format!("HTTP/1.1 {status} \r\n");
    let stays_open = headers.iter().any(|(name, _)| *name == "connection");
    if !stays_open {
        head += "connection: close\r\n";
    }
    for (name, value) in headers {
        head += &format!("{name}: {value}\r\n");
    }
    head += &format!("content-length: {}\r\n\r\n", body.len());
    stream.write_all(head.as_bytes())?;
    stream.write_all(&body)?;
    stream.flush()?;
    if stays_open {
        serve(stream, true, requests, respond)?;
    }
    Ok(())
}
