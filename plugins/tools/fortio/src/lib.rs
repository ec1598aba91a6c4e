//! Load tests of TCP and HTTP echo servers with fortio: command lines and output parsing.
//!
//! The result is the JSON object of `-json -` or, without that flag, the human-readable text. Both are mixed with log
//! lines, which are JSON objects themselves in newer versions. Versions 1.38 and 1.60 are supported, as is the JSON of
//! versions without `RunType`. fortio exits with 0 even if every call failed, so the return codes of the calls are
//! checked.

mod http;
mod json_output;
mod load_params;
mod log_parser;
mod run_result;
mod tcp;
mod text_output;

pub use http::{FortioHttp, HttpParams};
pub use tcp::{FortioTcp, TcpParams};

use multi_plugin::tool::{Tool, Tools};
use net_tool::{Component, Metric, Output, ToolError, json_extraction::scan};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Tcp,
    Http,
}

/// Parses the metrics of a run that is expected to use the given protocol.
fn parse(output: &Output, kind: Protocol) -> Result<Vec<Metric>, ToolError> {
    output.check()?;
    if let Some(error) =
        log_parser::usage_error(output).or_else(|| log_parser::truncated_payload_error(output))
    {
        return Err(error);
    }
    let scanned = scan(&output.stdout);
    let run = match json_output::parse_result(&scanned)? {
        Some(run) => run,
        // If its first calls fail, fortio exits with a message instead of a result.
        None => match log_parser::abort_error(output) {
            Some(error) => return Err(error),
            None => text_result(output)?,
        },
    };
    if run.kind != kind {
        let message = format!(
            "fortio reported results for protocol {:?}, expected {kind:?}",
            run.kind
        );
        return Err(ToolError::malformed(message.to_lowercase()));
    }
    let metrics = run.metrics(output)?;
    output.check_exit_code()?;
    Ok(metrics)
}

/// Parses the human-readable text, but only if JSON was not requested: otherwise the JSON was lost.
fn text_result(output: &Output) -> Result<run_result::Run, ToolError> {
    let json_requested = output
        .args
        .iter()
        .any(|arg| matches!(arg.trim_start_matches('-').split('=').next(), Some("json")));
    if json_requested {
        let first = output.lines().find(|line| !line.trim().is_empty());
        let message = format!(
            "expected JSON output, but found: {}",
            first.unwrap_or_default()
        );
        return Err(ToolError::malformed(message));
    }
    text_output::parse_result(output)
}

struct Fortio;

impl Tools for Fortio {
    const ALL: &'static [Tool] = &[
        Tool::new::<Component<FortioHttp>>(
            "fortio_http",
            "Measures HTTP requests between two hosts with fortio.",
        ),
        Tool::new::<Component<FortioTcp>>(
            "fortio_tcp",
            "Measures TCP round trips between two hosts with fortio.",
        ),
    ];
}

multi_plugin::export_tools!(Fortio);
