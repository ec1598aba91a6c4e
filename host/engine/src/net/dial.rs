//! Establishes an encrypted byte stream to a target: DNS lookup, TCP connect, proxy tunnel and TLS handshake.

use std::{
    cell::Cell,
    future::Future,
    io,
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    sys::resource::{Resource, getrlimit},
};
use tokio::net::TcpStream;

use super::{
    byte_stream::ByteStream,
    error::{ConnectError, ConnectStage, ConnectionFailure},
    tcp_keepalive,
    timestamping_socket::{ReceiveTimestamp, TimestampedSocket},
};
use crate::{
    config::{EngineConfig, Protocol, Target, TlsConfig},
    non_api_response::{NON_TLS_HINT, is_non_tls_response},
    phase_result::SlowestDial,
};

pub(crate) struct DialedStream {
    pub(crate) stream: ByteStream,
    pub(crate) timestamp: Rc<ReceiveTimestamp>,
    pub(crate) address: String,
}

/// Opens connections to one target.
pub(crate) struct Dialer {
    target: Arc<Target>,
    /// The target's TLS settings, with ALPN.
    tls: Option<TlsConfig>,
    protocol: Protocol,
    timeout: Duration,
    kernel_timestamps: bool,
    pub(crate) ping_interval: Duration,
    /// Includes failed dials. The pool resets it for each phase.
    pub(crate) slowest: Cell<SlowestDial>,
}

impl Dialer {
    pub(crate) fn new(target: Arc<Target>, config: &EngineConfig) -> Self {
        let tls = target.tls.as_ref().map(|tls| {
            let mut client = (*tls.config).clone();
            client.alpn_protocols = vec![match config.protocol {
                Protocol::Http2 => b"h2".to_vec(),
                Protocol::Http1 => b"http/1.1".to_vec(),
            }];
            TlsConfig {
                config: Arc::new(client),
                ..tls.clone()
            }
        });
        Self {
            target,
            tls,
            protocol: config.protocol,
            timeout: config.connect_timeout,
            kernel_timestamps: config.kernel_timestamps,
            ping_interval: config.ping_interval,
            slowest: Cell::default(),
        }
    }

    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    pub(crate) fn protocol(&self) -> Protocol {
        self.protocol
    }

    pub(crate) fn record_time(&self, total: Duration, lookup: Duration) {
        let slowest = self.slowest.get().merged(SlowestDial { total, lookup });
        self.slowest.set(slowest);
    }

    /// Runs one step of a handshake. The connect timeout covers all steps together, counted from `started`.
    pub(crate) async fn with_timeout<T>(
        &self,
        started: Instant,
        stage: ConnectStage,
        address: &str,
        step: impl Future<Output = Result<T, ConnectError>>,
    ) -> Result<T, ConnectError> {
        let deadline = started + self.timeout;
        match tokio::time::timeout_at(deadline.into(), step).await {
            Ok(result) => result,
            Err(_) => Err(ConnectError::new(
                address,
                stage,
                format!("timed out after {:?}", self.timeout),
                ConnectionFailure::Timeout(stage),
            )),
        }
    }

    /// Resolves the host, dials, opens the proxy tunnel, and performs the TLS handshake.
    pub(crate) async fn dial(&self) -> Result<DialedStream, ConnectError> {
        let started = Instant::now();
        let url = self.target.url();
        let (stream, address) = self
            .with_timeout(
                started,
                ConnectStage::Dial,
                &url,
                self.connect(started, &url),
            )
            .await?;
        let stream = match &self.target.proxy {
            None => stream,
            Some(proxy) => {
                let tunnel = async {
                    let Target { host, port, .. } = &*self.target;
                    let tunnel = proxy.tunnel(stream, host, *port).await;
                    tunnel.map_err(|error| {
                        let failure = ConnectionFailure::Rejected(ConnectStage::Proxy);
                        ConnectError::new(&address, ConnectStage::Proxy, error, failure)
                    })
                };
                self.with_timeout(started, ConnectStage::Proxy, &address, tunnel)
                    .await?
            }
        };
        let socket = TimestampedSocket::new(stream, self.kernel_timestamps);
        let timestamp = socket.timestamp();
        let mut stream = ByteStream::new(socket);
        if let Some(tls) = &self.tls {
            let handshake = self.tls_handshake(&mut stream, tls, &address);
            self.with_timeout(started, ConnectStage::Tls, &address, handshake)
                .await?;
        }
        Ok(DialedStream {
            stream,
            timestamp,
            address,
        })
    }

    /// Tries the addresses in order. Each attempt gets an equal share of the remaining time.
    async fn connect(
        &self,
        started: Instant,
        url: &str,
    ) -> Result<(TcpStream, String), ConnectError> {
        let addresses: Vec<SocketAddr> = match &self.target.proxy {
            None if !self.target.addresses.is_empty() => self.target.addresses.clone(),
            proxy => {
                let (host, port) = proxy
                    .as_ref()
                    .map_or((self.target.host.as_str(), self.target.port), |proxy| {
                        (proxy.host.as_str(), proxy.port)
                    });
                let lookup = async {
                    let resolved = tokio::net::lookup_host((host, port)).await;
                    resolved.map_err(|error| {
                        ConnectError::new(
                            url,
                            ConnectStage::Resolve,
                            format!("{host}: {error}"),
                            ConnectionFailure::Rejected(ConnectStage::Resolve),
                        )
                    })
                };
                let lookup = self.with_timeout(started, ConnectStage::Resolve, url, lookup);
                let resolved = lookup.await;
                let elapsed = started.elapsed();
                self.record_time(elapsed, elapsed);
                resolved?.collect()
            }
        };
        let mut last_error = ConnectError::new(
            url,
            ConnectStage::Resolve,
            "the host name resolved to no addresses",
            ConnectionFailure::Rejected(ConnectStage::Resolve),
        );
        let deadline = started + self.timeout;
        for (tried, address) in addresses.iter().enumerate() {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let attempt_timeout =
                remaining / u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
            let dial = tokio::time::timeout(attempt_timeout, TcpStream::connect(address)).await;
            match dial.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(stream) => {
                    // This cannot fail on a connected TCP socket.
                    let _ = stream.set_nodelay(true);
                    tcp_keepalive::enable(&stream);
                    return Ok((stream, address.to_string()));
                }
                Err(error) => {
                    let (message, failure) = match error.kind() {
                        io::ErrorKind::TimedOut => (
                            format!("timed out after {attempt_timeout:?}"),
                            ConnectionFailure::Timeout(ConnectStage::Dial),
                        ),
                        _ if is_out_of_files(&error) => {
                            (describe_file_limit(&error), ConnectionFailure::OutOfFiles)
                        }
                        _ => (error.to_string(), ConnectionFailure::from(&error)),
                    };
                    last_error = ConnectError::new(address, ConnectStage::Dial, message, failure);
                }
            }
        }
        Err(last_error)
    }

    async fn tls_handshake(
        &self,
        stream: &mut ByteStream,
        tls: &TlsConfig,
        address: &str,
    ) -> Result<(), ConnectError> {
        let protocol = stream.start_tls(tls).await.map_err(|error| {
            if error.to_string().contains("NoApplicationProtocol") {
                let failure = ConnectionFailure::Rejected(ConnectStage::Tls);
                ConnectError::new(address, ConnectStage::Tls, &error, failure)
                    .hint("the server supports none of the HTTP versions that kperf-host offered (ALPN); try --disable-http2")
            } else if is_non_tls_response(&error) {
                let failure = ConnectionFailure::from(&error);
                ConnectError::new(address, ConnectStage::Tls, &error, failure).hint(NON_TLS_HINT)
            } else {
                ConnectError::new(
                    address,
                    ConnectStage::Tls,
                    &error,
                    ConnectionFailure::from(&error),
                )
            }
        })?;
        if self.protocol == Protocol::Http2 && protocol != Some(b"h2") {
            let message = "the server did not negotiate HTTP/2 (ALPN h2)";
            let failure = ConnectionFailure::Rejected(ConnectStage::Tls);
            return Err(
                ConnectError::new(address, ConnectStage::Tls, message, failure)
                    .hint("use --disable-http2 for this server"),
            );
        }
        Ok(())
    }
}

/// True if this process, or the whole system, cannot open another file.
fn is_out_of_files(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    [Errno::EMFILE, Errno::ENFILE]
        .iter()
        .any(|errno| code == Some(*errno as i32))
}

/// Describes the error, with the current limit and how to raise it.
fn describe_file_limit(error: &io::Error) -> String {
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, _)) => format!(
            "{error}: each connection needs a file descriptor, and this process is limited to {soft} open files; use fewer connections, \
             or raise the hard limit (`ulimit -Hn` shows it)"
        ),
        Err(_) => error.to_string(),
    }
}
