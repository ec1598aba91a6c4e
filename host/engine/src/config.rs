//! The engine's configuration: the target server, the settings of a run, and the settings of each phase.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use http::{HeaderMap, HeaderValue};

pub use kperf_formats::stages::{Stage, Stages};

use crate::warning_header::SharedWarnings;

#[derive(Clone, Debug)]
pub struct Target {
    /// Host name or address as written in the URL; also sent as `:authority`.
    pub host: String,
    pub port: u16,
    /// Addresses to connect to. If empty, `host` is resolved.
    pub addresses: Vec<SocketAddr>,
    /// Path prefix of the server URL without a trailing slash; may be empty.
    pub path_prefix: String,
    /// `None` means plain HTTP. The engine sets ALPN.
    pub tls: Option<TlsConfig>,
    /// Headers of every request, including `authorization`. They are read at the start of a phase, once a second, and
    /// after a 401, so that renewed credentials take effect.
    pub headers: Arc<dyn HeaderProvider>,
    pub proxy: Option<Proxy>,
    /// Collects the warnings that the server sends to any client of this target.
    pub warnings: SharedWarnings,
}

#[derive(Clone, Debug)]
pub struct TlsConfig {
    /// Trusted roots, client certificate and certificate verifier.
    pub config: Arc<rustls::ClientConfig>,
    /// The name that the server's certificate must have; differs from the host with `tls-server-name`.
    pub server_name: rustls_pki_types::ServerName<'static>,
    /// False with `insecure-skip-tls-verify`.
    pub is_verified: bool,
}

/// ring's algorithms. Like client-go, prefers AES-128 to AES-256, which needs more CPU time for each byte, and X25519 to
/// P-384, which needs more CPU time for each handshake, on the server too.
#[must_use]
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but starts faster than aws-lc"
)]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    use rustls::{CipherSuite, crypto::ring::kx_group};
    const PREFERRED: [CipherSuite; 3] = [
        CipherSuite::TLS13_AES_128_GCM_SHA256,
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ];
    let mut provider = rustls::crypto::ring::default_provider();
    let suites = &mut provider.cipher_suites;
    suites.sort_by_key(|suite| !PREFERRED.contains(&suite.suite()));
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    provider
}

/// A proxy for connections to the server. The proxy resolves the server's name.
#[derive(Clone, Debug)]
pub struct Proxy {
    pub host: String,
    pub port: u16,
    pub kind: ProxyKind,
}

/// Protocol of a proxy. `Debug` hides the credentials.
#[derive(Clone)]
pub enum ProxyKind {
    /// HTTP proxy: a tunnel is opened with `CONNECT`.
    Http {
        /// Value of `proxy-authorization`, if the proxy's URL had credentials.
        authorization: Option<HeaderValue>,
    },
    /// SOCKS5 (RFC 1928).
    Socks5 {
        /// User name and password (RFC 1929), if the proxy's URL had credentials.
        credentials: Option<(String, String)>,
    },
}

impl std::fmt::Debug for ProxyKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Http { .. } => "Http",
            Self::Socks5 { .. } => "Socks5",
        })
    }
}

/// Headers and other credentials that may change during a run.
pub trait HeaderProvider: Send + Sync + std::fmt::Debug {
    /// The current headers. Must not block: shards call it between requests.
    fn headers(&self) -> HeaderMap;

    /// Called when the server responded with 401 to a request with these headers. Must not block. Returns true if the
    /// credentials are being renewed.
    fn on_unauthorized(&self, _headers: &HeaderMap) -> bool {
        false
    }

    /// True while rejected credentials are being renewed. Requests wait for the renewal.
    fn is_renewing(&self) -> bool {
        false
    }

    /// Changes whenever the client certificate does. Connections with an earlier certificate must be replaced, because
    /// an API server checks the certificate's expiry for each request.
    fn certificate_version(&self) -> u64 {
        0
    }
}

/// A fixed set of headers.
impl HeaderProvider for HeaderMap {
    fn headers(&self) -> HeaderMap {
        self.clone()
    }
}

impl Target {
    /// Scheme, host, port and path prefix, such as `https://10.0.0.1:443`.
    #[must_use]
    pub fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let host = self.bracketed_host();
        format!("{scheme}://{host}:{}{}", self.port, self.path_prefix)
    }

    /// The host as written before a port: an IPv6 address is in brackets.
    pub(crate) fn bracketed_host(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Several clients share a connection.
    Http2,
    /// Each client has its own socket.
    Http1,
}

/// The number of concurrent HTTP/2 streams that kube-apiserver allows on a connection.
pub const DEFAULT_MAX_STREAMS: u32 = 100;

/// Settings for all phases of a run.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// Number of threads; `None` means one. Each thread has its own connection pool, so at most `conns` threads are
    /// used.
    pub shards: Option<u32>,
    /// Total number of connections in the connection pools, opened before the first phase. Connection `c` belongs to
    /// shard `c % shards`.
    pub conns: u32,
    pub protocol: Protocol,
    /// Timeout for connecting, including the TLS and HTTP/2 handshakes.
    pub connect_timeout: Duration,
    /// An HTTP/2 connection that has received nothing for this long sends a ping. The connection is replaced if it then
    /// receives nothing for half as long.
    pub ping_interval: Duration,
    /// Timeout from the actual send of a request to the last byte of its response; `None` means no timeout.
    pub deadline: Option<Duration>,
    /// Maximum wait for in-flight requests after the last send. With `None`, each request has until its deadline.
    pub drain: Option<Duration>,
    /// A phase without a duration ends once the server has been unreachable for this long; `None` means never.
    pub max_outage: Option<Duration>,
    /// Maximum number of arrivals that wait for an idle client; further arrivals are dropped. `None` means ten seconds
    /// of arrivals at the peak rate, but at least 10,000.
    pub max_backlog: Option<u64>,
    /// Arrivals within one tick are sent together; zero sends each at its own time.
    pub tick: Duration,
    /// Maximum pause before sockets are read, so that one read returns several responses. The pause is at most an
    /// eighth of the latency of fast responses, and never delays an arrival. A response that is alone on its connection
    /// keeps its exact timestamp, so its read may be delayed for longer. Zero disables both kinds of pause, as does the
    /// lack of kernel timestamps.
    pub coalescing_window: Duration,
    /// Use kernel receive timestamps where they are available.
    pub kernel_timestamps: bool,
    pub user_agent: HeaderValue,
    /// `accept` header for templates without one.
    pub accept: HeaderValue,
    /// Let the server compress response bodies, as client-go does.
    pub gzip: bool,
    pub interval: Duration,
    /// Store a raw sample for every exchange.
    pub raw: bool,
    /// Store raw samples for failed exchanges, at most 100,000, even if `raw` is off.
    pub failures: bool,
}

impl EngineConfig {
    /// The coalescing window, or zero without kernel timestamps: delayed reads would then inflate the latencies.
    pub(crate) fn effective_coalescing_window(&self) -> Duration {
        if crate::net::SUPPORTS_KERNEL_TIMESTAMPS && self.kernel_timestamps {
            self.coalescing_window
        } else {
            Duration::ZERO
        }
    }

    /// Maximum number of arrivals that wait for an idle client in `phase`.
    #[must_use]
    pub fn max_backlog_for(&self, phase: &PhaseConfig) -> u64 {
        let ten_seconds = (phase.pacing.peak_rate() * 10.0) as u64;
        self.max_backlog.unwrap_or(ten_seconds.max(10_000))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Pacing {
    /// Each client sends its next request as soon as it has received the previous response.
    ClosedLoop,
    /// The rate limiter schedules arrival `i` at `start + i / rate`, regardless of the server's speed.
    OpenLoop {
        /// Arrivals per second over all shards; finite and above 0.
        rate_per_sec: f64,
    },
    /// An open loop whose rate changes over time.
    Staged(Stages),
}

impl Pacing {
    /// Creates the pacing for a rate in requests per second; 0 means closed loop.
    #[must_use]
    pub fn new(rate_per_sec: f64) -> Self {
        if rate_per_sec == 0.0 {
            Self::ClosedLoop
        } else {
            Self::OpenLoop { rate_per_sec }
        }
    }

    #[must_use]
    pub fn is_open_loop(&self) -> bool {
        !matches!(self, Self::ClosedLoop)
    }

    /// The highest rate in requests per second; 0 for a closed loop.
    #[must_use]
    pub fn peak_rate(&self) -> f64 {
        match self {
            Self::ClosedLoop => 0.0,
            Self::OpenLoop { rate_per_sec } => *rate_per_sec,
            Self::Staged(stages) => stages.peak_rate(),
        }
    }

    /// The integral of the rate over the first `elapsed` of the phase, which is the expected number of arrivals.
    #[must_use]
    pub fn count_by(&self, elapsed: Duration) -> f64 {
        match self {
            Self::Staged(stages) => stages.count_by(elapsed),
            _ => self.peak_rate() * elapsed.as_secs_f64(),
        }
    }

    /// The inverse of [`Self::count_by`], in nanoseconds. `None` in a closed loop, and after the last stage.
    #[must_use]
    pub fn time_of_ns(&self, count: f64) -> Option<u64> {
        match self {
            Self::ClosedLoop => None,
            Self::OpenLoop { rate_per_sec } => Some((count * 1e9 / rate_per_sec) as u64),
            Self::Staged(stages) => stages.time_of_ns(count),
        }
    }

    /// Multiplies all rates by `factor`.
    #[must_use]
    pub fn scaled(&self, factor: f64) -> Self {
        match self {
            Self::Staged(stages) => Self::Staged(Stages::new(stages.iter().map(|stage| Stage {
                rate_per_sec: stage.rate_per_sec * factor,
                ..stage
            }))),
            _ => Self::new(self.peak_rate() * factor),
        }
    }
}

/// How the arrivals of an open loop are spaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ArrivalProcess {
    /// Evenly, at the current rate.
    #[default]
    Uniform,
    /// Evenly, and in turn with those of other engines at the same rate. This engine is number `index` of `count`.
    Interleaved { index: u32, count: u32 },
    /// With independent, exponentially distributed gaps. The times depend on the seed, but not on the number of shards.
    Poisson { seed: u64 },
}

/// What the engine adds during a phase when all clients are busy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Growth {
    /// Nothing: all clients exist from the start.
    #[default]
    Fixed,
    /// Clients, which share the connection pool. With HTTP/1.1, each client opens its own socket.
    Clients,
    /// Clients, and connections so that every client has an HTTP/2 stream. The connections are closed after the phase.
    ClientsAndConnections,
}

/// The configuration of one phase: a profile's `spec` with all defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct PhaseConfig {
    /// Name in reports.
    pub name: String,
    pub pacing: Pacing,
    /// Ignored in a closed loop.
    pub arrivals: ArrivalProcess,
    /// Number of requests over all shards. If there is also a duration, the phase ends with whichever is reached first.
    pub total: Option<u64>,
    /// How long requests are sent.
    pub duration: Option<Duration>,
    /// Number of clients, or their limit if they are added on demand.
    pub clients: u32,
    pub growth: Growth,
    /// Maximum number of retries after a 429 or 5xx with `Retry-After`.
    pub max_retries: u32,
}
