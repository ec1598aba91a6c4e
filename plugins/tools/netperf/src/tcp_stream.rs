//! `TCP_STREAM`: the client sends as fast as possible. `TCP_MAERTS`: the server sends instead.

use net_tool::{Host, Metric, Metrics, Output, ParamError, Plan, Tool, ToolError, names::metric};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::args_parser::Args;
use crate::base_command_plan::base_plan;
use crate::result_fields::{Fields, TestKind, check_duration, check_exit_status, parse_fields};

/// Measures the bandwidth between two hosts over one TCP connection with netperf.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct StreamParams {
    /// Test duration.
    #[schemars(range(min = 1, max = 86_400))]
    pub duration_seconds: u32,
    /// Which side sends.
    pub direction: Direction,
    /// Size of each write, in bytes. Defaults to the size of the sender's socket buffer.
    #[schemars(range(min = 1, max = 16_777_216))]
    pub message_bytes: Option<u32>,
    /// Socket buffer size on both sides, in bytes. Defaults to the system setting.
    #[schemars(range(min = 1, max = 536_870_912))]
    pub socket_buffer_bytes: Option<u32>,
    /// Send without waiting for full segments (`TCP_NODELAY`).
    pub no_delay: bool,
    /// Also measure the CPU utilisation of both hosts.
    pub cpu: bool,
    /// The server's control port.
    #[schemars(range(min = 1))]
    pub port: u16,
    /// The server's data port, for the test traffic.
    #[schemars(range(min = 1))]
    pub data_port: u16,
}

/// Which side sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// The client sends: `TCP_STREAM`.
    #[default]
    Forward,
    /// The server sends: `TCP_MAERTS`.
    Reverse,
}

impl Default for StreamParams {
    fn default() -> Self {
        Self {
            duration_seconds: 10,
            direction: Direction::Forward,
            message_bytes: None,
            socket_buffer_bytes: None,
            no_delay: false,
            cpu: false,
            port: 12_865,
            data_port: 12_866,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct TcpStream;

impl Tool for TcpStream {
    type Params = StreamParams;

    const NAME: &'static str = "netperf_tcp_stream";
    const MAIN_METRIC: &'static str = metric::BANDWIDTH_BITS_PER_SECOND.as_str();

    fn plan(params: &StreamParams, server: &Host) -> Result<Plan, ParamError> {
        for (key, value, max) in [
            ("messageBytes", params.message_bytes, 16_777_216),
            ("socketBufferBytes", params.socket_buffer_bytes, 536_870_912),
        ] {
            if let Some(value) = value {
                ParamError::check_range(key, value, 1, max)?;
            }
        }
        let ports = [params.port, params.data_port];
        let (test, size_option) = match params.direction {
            Direction::Forward => ("TCP_STREAM", "-m"),
            Direction::Reverse => ("TCP_MAERTS", "-M"),
        };
        let mut plan = base_plan(server, test, params.duration_seconds, params.cpu, ports)?;
        let client = &mut plan.client;
        client.args(["-f", "m", "--", "-P", &format!(",{}", params.data_port)]);
        if let Some(bytes) = params.message_bytes {
            client.args([size_option, &bytes.to_string()]);
        }
        if let Some(bytes) = params.socket_buffer_bytes {
            let bytes = bytes.to_string();
            client.args(["-s", &bytes, "-S", &bytes]);
        }
        if params.no_delay {
            client.args(["-D"]);
        }
        let mut selectors = vec![
            "THROUGHPUT",
            "THROUGHPUT_UNITS",
            "ELAPSED_TIME",
            "LOCAL_TRANSPORT_RETRANS",
            "REMOTE_TRANSPORT_RETRANS",
            "LOCAL_SEND_SIZE",
        ];
        if params.cpu {
            selectors.extend(["LOCAL_CPU_UTIL", "REMOTE_CPU_UTIL"]);
        }
        // This value comes last, so that it is missing if the output is truncated.
        selectors.push("PROTOCOL");
        client.args(["-k", &selectors.join(",")]);
        Ok(plan)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        let args = Args::new(&output.args);
        let fields = parse_fields(output, TestKind::Stream, &args)?;
        let mut metrics = Metrics::default();
        let throughput = match fields.number("THROUGHPUT")? {
            Some(throughput) if throughput > 0.0 => throughput,
            Some(_) => return Err(ToolError::no_data("netperf measured a throughput of 0")),
            None => return Err(ToolError::malformed("the output contains no throughput")),
        };
        let bits = bits_per_unit(&fields, &args)?;
        check_duration(&fields, &args)?;
        metrics.add(metric::BANDWIDTH_BITS_PER_SECOND, throughput * bits)?;
        let retransmits_selector = if server_sends(&fields, &args)? {
            "REMOTE_TRANSPORT_RETRANS"
        } else {
            "LOCAL_TRANSPORT_RETRANS"
        };
        for (selector, name) in [
            (retransmits_selector, metric::RETRANSMITS),
            ("ELAPSED_TIME", metric::DURATION_SECONDS),
            ("LOCAL_CPU_UTIL", metric::CPU_LOCAL_PERCENT),
            ("REMOTE_CPU_UTIL", metric::CPU_REMOTE_PERCENT),
        ] {
            metrics.add_optional(name, fields.number(selector)?)?;
        }
        check_exit_status(output)?;
        Ok(metrics.finish())
    }
}

fn server_sends(fields: &Fields, args: &Args) -> Result<bool, ToolError> {
    if let Some(direction) = fields.text("DIRECTION") {
        return Ok(direction.starts_with("Rec"));
    }
    if let Some(bytes) = fields.number("LOCAL_SEND_SIZE")? {
        return Ok(bytes == 0.0);
    }
    Ok(args.test().is_some_and(|test| test == "TCP_MAERTS"))
}

/// Bits per unit of THROUGHPUT. Prefixes are powers of 1000 for bits, and powers of 1024 for bytes. If the output does
/// not name the unit, the requested unit applies, or 10^6 bits by default.
fn bits_per_unit(fields: &Fields, args: &Args) -> Result<f64, ToolError> {
    let Some(unit) = fields.text("THROUGHPUT_UNITS") else {
        if !fields.is_classic && !args.available {
            return Err(ToolError::malformed(
                "the output has no throughput unit; add the output selector THROUGHPUT_UNITS",
            ));
        }
        let letter = args.unit().unwrap_or("m");
        let bits = match letter {
            "b" => 1.0,
            "k" => 1e3,
            "m" => 1e6,
            "g" => 1e9,
            "B" => 8.0,
            "K" => 8.0 * 1_024.0,
            "M" => 8.0 * 1_048_576.0,
            "G" => 8.0 * 1_073_741_824.0,
            _ => {
                return Err(ToolError::malformed(format!(
                    "unknown unit `{letter}` for -f"
                )));
            }
        };
        return Ok(bits);
    };
    let size_unit = unit
        .strip_suffix("/sec")
        .or_else(|| unit.strip_suffix("/s"));
    let bits = match size_unit {
        Some("10^0bits" | "bits") => 1.0,
        Some("10^3bits") => 1e3,
        Some("10^6bits") => 1e6,
        Some("10^9bits") => 1e9,
        Some("Bytes" | "bytes") => 8.0,
        Some("KBytes") => 8.0 * 1_024.0,
        Some("MBytes") => 8.0 * 1_048_576.0,
        Some("GBytes") => 8.0 * 1_073_741_824.0,
        _ => {
            let message = format!("unknown bandwidth unit `{unit}`");
            return Err(ToolError::malformed(message));
        }
    };
    Ok(bits)
}
