//! The parameters that a user can set, and the commands derived from them.

use net_tool::{Host, Mesh, ParamError, Plan, Port, Purpose, Ready};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::command;

/// Measures the TCP bandwidth between two hosts with iperf3.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Params {
    /// Test duration. If `bytes` is set, the maximum time that the transfer may take.
    #[schemars(range(min = 1, max = 86_400))]
    pub duration_seconds: u32,
    /// Warm-up time that is excluded from the measurement, to skip TCP slow start. Ignored if `bytes` is set.
    #[schemars(range(min = 0, max = 60))]
    pub omit_seconds: u32,
    /// Number of parallel connections.
    #[schemars(range(min = 1, max = 128))]
    pub streams: u32,
    /// Which side sends.
    pub direction: Direction,
    /// Stop after this many bytes instead of after a fixed duration.
    #[schemars(range(min = 1))]
    pub bytes: Option<u64>,
    /// Maximum rate of each connection, in bits per second.
    #[schemars(range(min = 1))]
    pub bitrate_bits_per_second: Option<u64>,
    /// Size of each write, in bytes.
    #[schemars(range(min = 1, max = 1_048_576))]
    pub write_size_bytes: Option<u32>,
    /// Socket buffer size on both sides, in bytes.
    #[schemars(range(min = 1, max = 536_870_912))]
    pub window_bytes: Option<u32>,
    /// TCP maximum segment size, in bytes.
    #[schemars(range(min = 88, max = 9_216))]
    pub mss_bytes: Option<u32>,
    /// TCP congestion control algorithm, such as `cubic`.
    #[schemars(regex(pattern = "^[a-z][a-z0-9_]{0,15}$"))]
    pub congestion_control: Option<String>,
    /// Send without waiting for full segments (`TCP_NODELAY`).
    pub no_delay: bool,
    /// Connection timeout.
    #[schemars(range(min = 1, max = 600))]
    pub connect_timeout_seconds: u32,
    /// The server's port, for control and data.
    #[schemars(range(min = 1))]
    pub port: u16,
}

/// Which side sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// The client sends.
    #[default]
    Forward,
    /// The server sends.
    Reverse,
    /// Both sides send concurrently. Each stream then has two connections.
    Bidirectional,
}

impl Default for Params {
    fn default() -> Self {
        Self {
            duration_seconds: 10,
            omit_seconds: 1,
            streams: 1,
            direction: Direction::Forward,
            bytes: None,
            bitrate_bits_per_second: None,
            write_size_bytes: None,
            window_bytes: None,
            mss_bytes: None,
            congestion_control: None,
            no_delay: false,
            connect_timeout_seconds: 5,
            port: 5201,
        }
    }
}

/// Additional time for the tool to start and exit, in seconds.
const MARGIN_SECONDS: u32 = 5;

impl Params {
    pub(crate) fn plan(&self, server: &Host) -> Result<Plan, ParamError> {
        self.validate()?;
        let port = self.port.to_string();
        // Without --forceflush, the line "Server listening" would stay in a buffer.
        let server_command = command(["-s", "-p", &port, "--forceflush"]);
        let mut client = command(["-c", server.as_str(), "-p", &port, "-J"]);
        let mut option = |name: &str, value: String| client.args([name.to_owned(), value]);
        match self.bytes {
            Some(bytes) => option("-n", bytes.to_string()),
            None => {
                option("-t", self.duration_seconds.to_string());
                if self.omit_seconds > 0 {
                    option("-O", self.omit_seconds.to_string());
                }
            }
        }
        option(
            "--connect-timeout",
            (u64::from(self.connect_timeout_seconds) * 1_000).to_string(),
        );
        if self.streams > 1 {
            option("-P", self.streams.to_string());
        }
        let numeric_options = [
            ("-b", self.bitrate_bits_per_second),
            ("-l", self.write_size_bytes.map(u64::from)),
            ("-w", self.window_bytes.map(u64::from)),
            ("-M", self.mss_bytes.map(u64::from)),
        ];
        for (name, value) in numeric_options {
            if let Some(value) = value {
                option(name, value.to_string());
            }
        }
        if let Some(algorithm) = &self.congestion_control {
            option("-C", algorithm.clone());
        }
        match self.direction {
            Direction::Forward => {}
            Direction::Reverse => client.args(["-R"]),
            Direction::Bidirectional => client.args(["--bidir"]),
        }
        if self.no_delay {
            client.args(["-N"]);
        }
        let omitted = if self.bytes.is_some() {
            0
        } else {
            self.omit_seconds
        };
        Ok(Plan {
            server: server_command,
            client,
            ports: vec![Port {
                number: self.port,
                purpose: Purpose::ControlAndData,
            }],
            // The server treats every connection as a client, and reports an error if the connection closes
            // immediately.
            ready: Ready::Line {
                text: format!("Server listening on {}", self.port),
            },
            time_limit_seconds: omitted
                + self.duration_seconds
                + self.connect_timeout_seconds
                + MARGIN_SECONDS,
            one_client_at_a_time: true,
            mesh: Mesh::Allowed,
        })
    }

    fn validate(&self) -> Result<(), ParamError> {
        ParamError::check_range("durationSeconds", self.duration_seconds, 1, 86_400)?;
        ParamError::check_range("omitSeconds", self.omit_seconds, 0, 60)?;
        ParamError::check_range("streams", self.streams, 1, 128)?;
        ParamError::check_range(
            "connectTimeoutSeconds",
            self.connect_timeout_seconds,
            1,
            600,
        )?;
        ParamError::check_range("port", self.port, 1, u16::MAX)?;
        let ranges = [
            ("bytes", self.bytes, 1, u64::MAX),
            (
                "bitrateBitsPerSecond",
                self.bitrate_bits_per_second,
                1,
                u64::MAX,
            ),
            (
                "writeSizeBytes",
                self.write_size_bytes.map(u64::from),
                1,
                1_048_576,
            ),
            (
                "windowBytes",
                self.window_bytes.map(u64::from),
                1,
                536_870_912,
            ),
            ("mssBytes", self.mss_bytes.map(u64::from), 88, 9_216),
        ];
        for (key, value, min, max) in ranges {
            if let Some(value) = value {
                ParamError::check_range(key, value, min, max)?;
            }
        }
        if let Some(name) = &self.congestion_control {
            let mut bytes = name.bytes();
            let is_valid = name.len() <= 16
                && bytes.next().is_some_and(|byte| byte.is_ascii_lowercase())
                && bytes
                    .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
            if !is_valid {
                let message =
                    format!("congestionControl is `{name}`; it must be a name such as `cubic`");
                return Err(ParamError::new("congestionControl", message));
            }
        }
        Ok(())
    }
}
