//! Establishes an encrypted byte stream to a target: DNS lookup, TCP connect, proxy tunnel and TLS handshake.

use std::{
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
    keepalive,
    lost::{ConnectError, Lost, Stage},
    socket::{Stamp, StampedSocket},
    stream::ByteStream,
};
use crate::plan::{EngineConfig, Protocol, Target, Tls};

pub(crate) struct Dialed {
    pub(crate) stream: ByteStream,
    pub(crate) stamp: Rc<Stamp>,
    pub(crate) address: String,
}

/// Opens connections to one target.
pub(crate) struct Dialer {
    target: Arc<Target>,
    /// The target's TLS settings, with ALPN.
    tls: Option<Tls>,
    protocol: Protocol,
    timeout: Duration,
    kernel_timestamps: bool,
}

impl Dialer {
    pub(crate) fn new(target: Arc<Target>, config: &EngineConfig) -> Self {
        let tls = target.tls.as_ref().map(|tls| {
            let mut client = (*tls.config).clone();
            client.alpn_protocols = vec![match config.protocol {
                Protocol::Http2 => b"h2".to_vec(),
                Protocol::Http1 => b"http/1.1".to_vec(),
            }];
            Tls {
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
        }
    }

    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    pub(crate) fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Runs one step of a handshake. The connect timeout covers all steps together, counted from `started`.
    pub(crate) async fn within<T>(
        &self,
        started: Instant,
        stage: Stage,
        address: &str,
        work: impl Future<Output = Result<T, ConnectError>>,
    ) -> Result<T, ConnectError> {
        let end = started + self.timeout;
        match tokio::time::timeout_at(end.into(), work).await {
            Ok(result) => result,
            Err(_) => Err(ConnectError::new(
                address,
                stage,
                format!("timed out after {:?}", self.timeout),
                Lost::Timeout(stage),
            )),
        }
    }

    /// Resolves the host, dials, opens the proxy tunnel, and performs the TLS handshake.
    pub(crate) async fn dial(&self) -> Result<Dialed, ConnectError> {
        let started = Instant::now();
        let url = self.target.url();
        let (stream, address) = self
            .within(started, Stage::Dial, &url, self.connect(started, &url))
            .await?;
        let stream = match &self.target.proxy {
            None => stream,
            Some(proxy) => {
                let tunnel = async {
                    let Target { host, port, .. } = &*self.target;
                    let tunnel = proxy.tunnel(stream, host, *port).await;
                    tunnel.map_err(|error| {
                        let lost = Lost::Refused(Stage::Proxy);
                        ConnectError::new(&address, Stage::Proxy, error, lost)
                    })
                };
                self.within(started, Stage::Proxy, &address, tunnel).await?
            }
        };
        let socket = StampedSocket::new(stream, self.kernel_timestamps);
        let stamp = socket.stamp();
        let mut stream = ByteStream::new(socket);
        if let Some(tls) = &self.tls {
            let shake = self.shake_hands(&mut stream, tls, &address);
            self.within(started, Stage::Tls, &address, shake).await?;
        }
        Ok(Dialed {
            stream,
            stamp,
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
                    let found = tokio::net::lookup_host((host, port)).await;
                    found.map_err(|error| {
                        ConnectError::new(
                            url,
                            Stage::Resolve,
                            format!("{host}: {error}"),
                            Lost::Refused(Stage::Resolve),
                        )
                    })
                };
                self.within(started, Stage::Resolve, url, lookup)
                    .await?
                    .collect()
            }
        };
        let mut last = ConnectError::new(
            url,
            Stage::Resolve,
            "the host name resolved to no addresses",
            Lost::Refused(Stage::Resolve),
        );
        let end = started + self.timeout;
        for (tried, address) in addresses.iter().enumerate() {
            let left = end.saturating_duration_since(Instant::now());
            let share = left / u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
            let dial = tokio::time::timeout(share, TcpStream::connect(address)).await;
            match dial.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(stream) => {
                    // This cannot fail on a connected TCP socket.
                    let _ = stream.set_nodelay(true);
                    keepalive::enable(&stream);
                    return Ok((stream, address.to_string()));
                }
                Err(error) => {
                    let (message, lost) = match error.kind() {
                        io::ErrorKind::TimedOut => (
                            format!("timed out after {share:?}"),
                            Lost::Timeout(Stage::Dial),
                        ),
                        _ if is_out_of_files(&error) => {
                            (too_many_files(&error), Lost::from(&error))
                        }
                        _ => (error.to_string(), Lost::from(&error)),
                    };
                    last = ConnectError::new(address, Stage::Dial, message, lost);
                }
            }
        }
        Err(last)
    }

    async fn shake_hands(
        &self,
        stream: &mut ByteStream,
        tls: &Tls,
        address: &str,
    ) -> Result<(), ConnectError> {
        let protocol = stream.encrypt(tls).await.map_err(|error| {
            if error.to_string().contains("NoApplicationProtocol") {
                let lost = Lost::Refused(Stage::Tls);
                ConnectError::new(address, Stage::Tls, &error, lost)
                    .hint("the server supports none of the offered protocols; try --disable-http2")
            } else {
                ConnectError::new(address, Stage::Tls, &error, Lost::from(&error))
            }
        })?;
        if self.protocol == Protocol::Http2 && protocol != Some(b"h2") {
            let why = "the server did not negotiate HTTP/2 (ALPN h2)";
            let lost = Lost::Refused(Stage::Tls);
            return Err(ConnectError::new(address, Stage::Tls, why, lost)
                .hint("use --disable-http2 for this server"));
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
fn too_many_files(error: &io::Error) -> String {
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, _)) => format!(
            "{error}: each connection needs a file descriptor, and this process is limited to {soft}; use fewer connections, \
             or raise the limit (`ulimit -Hn`)"
        ),
        Err(_) => error.to_string(),
    }
}
