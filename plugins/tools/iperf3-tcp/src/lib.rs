//! Measures the bandwidth between two hosts with iperf3: command lines and output parsing.
//!
//! The result is the JSON object of `-J`, the lines of `--json-stream` or, without either flag, the human-readable
//! text, which has only three significant digits. Versions 3.7 to 3.21 are supported. UDP runs are parsed as well.

mod json_output;
mod params;
mod summary_metrics;
mod text_output;

pub use params::{Direction, Params};

use net_tool::{
    Command, ErrorClass, Host, Metric, Output, ParamError, Plan, Tool, ToolError, names::metric,
};

#[derive(Clone, Copy, Debug)]
pub struct Iperf3Tcp;

impl Tool for Iperf3Tcp {
    type Params = Params;

    const NAME: &'static str = "iperf3_tcp";
    const MAIN_METRIC: &'static str = metric::BANDWIDTH_BITS_PER_SECOND.as_str();

    fn plan(params: &Params, server: &Host) -> Result<Plan, ParamError> {
        params.plan(server)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        output.check()?;
        // Search both streams for error messages: if the streams were merged, all messages are in `stdout`.
        if let Some(error) = output
            .lines()
            .filter_map(parse_error_line)
            .min_by_key(error_class)
        {
            return Err(error);
        }
        // With `--get-server-output`, the client's text may be followed by the server's JSON.
        let client_output = output.stdout.split("\nServer JSON output:").next();
        let metrics = match json_output::parse(client_output.unwrap_or_default())? {
            Some(metrics) => metrics,
            None => text_output::parse(&output.stdout)?,
        };
        output.check_exit_code()?;
        Ok(metrics)
    }
}

fn error_class(error: &ToolError) -> ErrorClass {
    error.class
}

/// Parses a line in which iperf3 reports an error.
fn parse_error_line(line: &str) -> Option<ToolError> {
    // `--timestamps` prefixes the line with a timestamp.
    let error = line
        .split_once("iperf3: error - ")
        .map(|(_, message)| message);
    error
        .or_else(|| line.strip_prefix("iperf3: "))
        .map(classify_error)
}

/// Classifies an iperf3 error message, which is the same in text and JSON output.
fn classify_error(message: &str) -> ToolError {
    let mut error = ToolError::from_message(message);
    // Up to 3.12, a failed name lookup is reported with the wrong errno.
    if message.contains("unable to connect") && message.contains("Resource temporarily unavailable")
    {
        error.class = ErrorClass::HostUnresolved;
    } else if error.class == ErrorClass::Malformed {
        if message.contains("unable to connect") {
            error.class = ErrorClass::ConnectionRefused;
        } else if message.contains("unable to") {
            error.class = ErrorClass::ConnectionLost;
        }
    }
    error
}

const PROGRAM: &str = "iperf3";

fn command<A: Into<String>>(args: impl IntoIterator<Item = A>) -> Command {
    Command::new(PROGRAM, args)
}

kperf_sdk::export_tool!(net_tool::Component<Iperf3Tcp>, name = "iperf3_tcp");
