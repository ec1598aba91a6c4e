//! The parameters that a user can set, and the commands derived from them.

use net_tool::{Command, Host, Mesh, ParamError, Plan, Port, Ready};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Measures TCP bandwidth and one-way latency between two hosts with qperf.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Params {
    /// The tests to run, in order.
    #[schemars(length(min = 1, max = 2))]
    pub tests: Vec<Test>,
    /// Duration of each test.
    #[schemars(range(min = 1, max = 86_400))]
    pub duration_seconds: u32,
    /// Message size for the bandwidth test.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    pub bandwidth_message_bytes: u32,
    /// Message size for the latency test.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    pub latency_message_bytes: u32,
    /// How long to retry connecting.
    #[schemars(range(min = 1, max = 600))]
    pub connect_timeout_seconds: u32,
    /// Timeout for a response from the peer.
    #[schemars(range(min = 1, max = 600))]
    #[serde(rename = "answerTimeoutSeconds")]
    pub response_timeout_seconds: u32,
    /// The server's control port.
    #[schemars(range(min = 1))]
    pub port: u16,
    /// The server's data port, for the test traffic.
    #[schemars(range(min = 1))]
    pub data_port: u16,
}

/// One of qperf's tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Test {
    /// `tcp_bw`: bandwidth from client to server.
    Bandwidth,
    /// `tcp_lat`: one-way latency (half of a round trip).
    Latency,
}

impl Default for Params {
    fn default() -> Self {
        Self {
            tests: vec![Test::Bandwidth, Test::Latency],
            duration_seconds: 10,
            bandwidth_message_bytes: 65_536,
            latency_message_bytes: 1,
            connect_timeout_seconds: 5,
            response_timeout_seconds: 5,
            port: 19_765,
            data_port: 19_766,
        }
    }
}

const PROGRAM: &str = "qperf";

/// Additional time for the tool to start and exit, in seconds.
const MARGIN_SECONDS: u32 = 5;

impl Params {
    pub(crate) fn plan(&self, server: &Host) -> Result<Plan, ParamError> {
        self.validate()?;
        let port = self.port.to_string();
        let mut client = Command::new(PROGRAM, ["-lp", &port, server.as_str()]);
        client.args([
            "-ip".to_owned(),
            self.data_port.to_string(),
            "-t".to_owned(),
            self.duration_seconds.to_string(),
            "-to".to_owned(),
            self.response_timeout_seconds.to_string(),
            "-ws".to_owned(),
            self.connect_timeout_seconds.to_string(),
        ]);
        // These options print integers in the smallest units, and rows with CPU usage, bytes and messages.
        client.args(["-uu", "-v", "-vvs"]);
        let mut time_limit_seconds = self.connect_timeout_seconds + MARGIN_SECONDS;
        for test in &self.tests {
            let (name, message_bytes) = match test {
                Test::Bandwidth => ("tcp_bw", self.bandwidth_message_bytes),
                Test::Latency => ("tcp_lat", self.latency_message_bytes),
            };
            // An option applies to the tests that come after it.
            client.args(["-m", &message_bytes.to_string(), name]);
            time_limit_seconds += self.duration_seconds + self.response_timeout_seconds;
        }
        Ok(Plan {
            server: Command::new(PROGRAM, ["-lp", &port]),
            client,
            ports: Port::control_and_data(self.port, self.data_port)?,
            // For a bare connection the server starts a child process, which exits when the connection closes.
            ready: Ready::Connect { port: self.port },
            time_limit_seconds,
            one_client_at_a_time: true,
            mesh: Mesh::Unsupported(
                "qperf opens data connections in addition to its control connection",
            ),
        })
    }

    fn validate(&self) -> Result<(), ParamError> {
        ParamError::check_range("durationSeconds", self.duration_seconds, 1, 86_400)?;
        for (key, value) in [
            ("connectTimeoutSeconds", self.connect_timeout_seconds),
            ("answerTimeoutSeconds", self.response_timeout_seconds),
        ] {
            ParamError::check_range(key, value, 1, 600)?;
        }
        for (key, value) in [
            ("bandwidthMessageBytes", self.bandwidth_message_bytes),
            ("latencyMessageBytes", self.latency_message_bytes),
        ] {
            ParamError::check_range(key, value, 1, 1 << 30)?;
        }
        let has_duplicate = matches!(self.tests.as_slice(), [first, second] if first == second);
        if self.tests.is_empty() || self.tests.len() > 2 || has_duplicate {
            let message =
                "the `tests` list must contain `bandwidth`, `latency` or both, without duplicates";
            return Err(ParamError::new("tests", message));
        }
        Ok(())
    }
}
