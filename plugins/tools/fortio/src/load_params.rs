//! The parameters that TCP and HTTP loads share, and the commands derived from them.

use net_tool::{Command, Mesh, ParamError, Plan, Port, Purpose, Ready};

/// Defines the parameters of a load: the shared parameters plus the protocol-specific fields passed to the macro.
macro_rules! params {
    (
        $(#[$about:meta])* $name:ident, port: $port:literal,
        $($(#[$meta:meta])* $own:ident: $type:ty = $default:expr,)*
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields, default)]
        pub struct $name {
            /// Test duration. If `requests` is set, the maximum time that the requests may take.
            #[schemars(range(min = 1, max = 86_400))]
            pub duration_seconds: u32,
            /// Stop after exactly this many requests instead of after a fixed duration.
            #[schemars(range(min = 1, max = 1_000_000_000_000_u64))]
            pub requests: Option<u64>,
            /// Total request rate (req/s) across all connections; 0 = as fast as possible.
            #[schemars(range(min = 0, max = 1_000_000_000))]
            pub requests_per_second: f64,
            /// Number of connections, each with one request in flight at a time.
            #[schemars(range(min = 1, max = 10_000))]
            pub connections: u32,
            /// Latency percentiles to report, each above 0 and below 100.
            #[schemars(length(min = 1, max = 100))]
            pub percentiles: Vec<f64>,
            /// Width of the smallest bucket of the latency histogram. Lower latencies cannot be distinguished.
            #[schemars(range(min = 0.000_000_001, max = 1))]
            pub resolution_seconds: f64,
            /// Timeout for connecting and for each response.
            #[schemars(range(min = 1, max = 3_600))]
            pub timeout_seconds: u32,
            /// Size of the payload that is sent and echoed.
            #[schemars(range(min = 1, max = 268_435_456))]
            pub payload_bytes: Option<u32>,
            /// Spread the requests of different connections evenly.
            pub uniform: bool,
            /// Add 10% jitter to the interval between requests.
            pub jitter: bool,
            /// After a delay, send faster to catch up with the target rate.
            pub catch_up: bool,
            $($(#[$meta])* pub $own: $type,)*
            /// The server's port.
            #[schemars(range(min = 1))]
            pub port: u16,
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    duration_seconds: 10,
                    requests: None,
                    requests_per_second: 1_000.0,
                    connections: 4,
                    percentiles: vec![50.0, 75.0, 90.0, 99.0, 99.9],
                    resolution_seconds: 0.000_01,
                    timeout_seconds: 3,
                    payload_bytes: None,
                    uniform: false,
                    jitter: false,
                    catch_up: true,
                    $($own: $default,)*
                    port: $port,
                }
            }
        }

        impl $name {
            fn load(&self, response_bytes: u32) -> crate::load_params::Load<'_> {
                crate::load_params::Load {
                    duration_seconds: self.duration_seconds,
                    requests: self.requests,
                    requests_per_second: self.requests_per_second,
                    connections: self.connections,
                    percentiles: &self.percentiles,
                    resolution_seconds: self.resolution_seconds,
                    timeout_seconds: self.timeout_seconds,
                    payload_bytes: self.payload_bytes,
                    response_bytes,
                    uniform: self.uniform,
                    jitter: self.jitter,
                    catch_up: self.catch_up,
                    port: self.port,
                }
            }
        }
    };
}
pub(crate) use params;

/// The parameters that TCP and HTTP loads share, independent of their configuration types.
#[derive(Debug)]
pub(crate) struct Load<'a> {
    pub(crate) duration_seconds: u32,
    pub(crate) requests: Option<u64>,
    pub(crate) requests_per_second: f64,
    pub(crate) connections: u32,
    pub(crate) percentiles: &'a [f64],
    pub(crate) resolution_seconds: f64,
    pub(crate) timeout_seconds: u32,
    pub(crate) payload_bytes: Option<u32>,
    /// The largest response size that the URL requests; 0 if it specifies no size.
    pub(crate) response_bytes: u32,
    pub(crate) uniform: bool,
    pub(crate) jitter: bool,
    pub(crate) catch_up: bool,
    pub(crate) port: u16,
}

/// Additional time for the tool to start and exit, in seconds.
const MARGIN_SECONDS: u32 = 5;
/// Maximum payload size that a user may configure.
pub(crate) const MAX_PAYLOAD_BYTES: u32 = 1 << 28;
/// fortio truncates larger payloads to this size unless `-maxpayloadsizekb` allows more, and reports that only in its
/// log.
const DEFAULT_MAX_PAYLOAD_BYTES: u32 = 256 << 10;

impl Load<'_> {
    /// The largest payload in either direction.
    pub(crate) fn largest_payload_bytes(&self) -> u32 {
        self.response_bytes.max(self.payload_bytes.unwrap_or(0))
    }

    /// Builds the plan for a load. `extra` holds the protocol-specific options. All options must come before the URL.
    /// `port_option` is the server's option for the port of this protocol, and `disabled_port_option` that of the other.
    pub(crate) fn plan(
        &self,
        [port_option, disabled_port_option]: [&str; 2],
        extra: &[String],
        url: String,
    ) -> Result<Plan, ParamError> {
        self.validate()?;
        let percentiles: Vec<_> = self.percentiles.iter().map(f64::to_string).collect();
        let mut client = Command::new("fortio", ["load", "-loglevel", "error", "-json", "-"]);
        let mut option = |name: &str, value: String| client.args([name.to_owned(), value]);
        option("-qps", self.requests_per_second.to_string());
        option("-c", self.connections.to_string());
        match self.requests {
            Some(requests) => option("-n", requests.to_string()),
            None => option("-t", format!("{}s", self.duration_seconds)),
        }
        option("-r", self.resolution_seconds.to_string());
        option("-p", percentiles.join(","));
        option("-timeout", format!("{}s", self.timeout_seconds));
        if let Some(bytes) = self.payload_bytes {
            option("-payload-size", bytes.to_string());
        }
        let largest_bytes = self.largest_payload_bytes();
        let max_payload_args = (largest_bytes > DEFAULT_MAX_PAYLOAD_BYTES).then(|| {
            let kib = largest_bytes.div_ceil(1024).to_string();
            ["-maxpayloadsizekb".to_owned(), kib]
        });
        client.args(max_payload_args.clone().into_iter().flatten());
        for (flag, enabled) in [
            ("-uniform", self.uniform),
            ("-jitter", self.jitter),
            ("-nocatchup", !self.catch_up),
        ] {
            if enabled {
                client.args([flag]);
            }
        }
        client.args(extra.iter().cloned());
        client.args([url]);
        let port = self.port.to_string();
        let mut server = Command::new(
            "fortio",
            [
                "server",
                port_option,
                &port,
                disabled_port_option,
                "disabled",
                "-grpc-port",
                "disabled",
                "-udp-port",
                "disabled",
                "-redirect-port",
                "disabled",
                // With its web UI and REST API disabled, the server cannot be made to send requests to other hosts.
                "-ui-path",
                "",
            ],
        );
        server.args(max_payload_args.into_iter().flatten());
        Ok(Plan {
            server,
            client,
            ports: vec![Port {
                number: self.port,
                purpose: Purpose::ControlAndData,
            }],
            ready: Ready::Connect { port: self.port },
            // A call that is sent at the very end may still have to wait for its response.
            time_limit_seconds: self.duration_seconds + 2 * self.timeout_seconds + MARGIN_SECONDS,
            one_client_at_a_time: false,
            mesh: Mesh::Allowed,
        })
    }

    fn validate(&self) -> Result<(), ParamError> {
        ParamError::check_range("durationSeconds", self.duration_seconds, 1, 86_400)?;
        if let Some(requests) = self.requests {
            ParamError::check_range("requests", requests, 1, 1_000_000_000_000)?;
        }
        let rate = self.requests_per_second;
        ParamError::check_range("requestsPerSecond", rate, 0.0, 1e9)?;
        ParamError::check_range("connections", self.connections, 1, 10_000)?;
        ParamError::check_range("resolutionSeconds", self.resolution_seconds, 1e-9, 1.0)?;
        ParamError::check_range("timeoutSeconds", self.timeout_seconds, 1, 3_600)?;
        ParamError::check_range("port", self.port, 1, u16::MAX)?;
        if let Some(bytes) = self.payload_bytes {
            ParamError::check_range("payloadBytes", bytes, 1, MAX_PAYLOAD_BYTES)?;
        }
        if self.percentiles.is_empty() || self.percentiles.len() > 100 {
            let message = format!(
                "percentiles has {} entries; it must have 1 to 100 entries",
                self.percentiles.len()
            );
            return Err(ParamError::new("percentiles", message));
        }
        for (index, percentile) in self.percentiles.iter().enumerate() {
            if !(*percentile > 0.0 && *percentile < 100.0) {
                let key = format!("percentiles[{index}]");
                let message = format!("{key} is {percentile}; it must be above 0 and below 100");
                return Err(ParamError::new(key, message));
            }
        }
        Ok(())
    }
}
