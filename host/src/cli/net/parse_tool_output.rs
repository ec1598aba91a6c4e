//! `kperf-host net parse`: extracts metrics from the output of a measurement tool.

use std::{
    borrow::Cow,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_input::plugins::Plugins;
use kperf_network_benchmark::{load_tool, result_name};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_run::Invocation;
use kperf_runtime::{ParsedOutput, ToolOutput};
use kperf_text::file::{self, Kind};
use serde_json::{Map, Value, json};

pub(super) fn run(args: &ParseArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let plugin = load_tool(&mut plugins, &args.benchmark)?;
    let arguments = match &args.command {
        Some(command) => shlex::split(command)
            .ok_or_else(|| {
                anyhow!(
                    "{}: unterminated quote",
                    kperf_text::flag("--command", command)
                )
            })
            .or_exit(Exit::Usage)?
            .into_iter()
            .skip(1)
            .collect(),
        None => Vec::new(),
    };
    let output = ToolOutput {
        arguments,
        stdout: read_tool_output(&args.stdout)?,
        stderr: args
            .stderr
            .as_deref()
            .map_or_else(|| Ok(String::new()), read_tool_output)?,
        exit_code: args.exit_code,
        signal: args.signal.clone().unwrap_or_default(),
        timed_out: args.timed_out,
        clipped: false,
        labels: Vec::new(),
    };
    let config = plugin.resolve_config(None).or_exit(Exit::Failure)?;
    let tool = plugin.open_tool(&config).or_exit(Exit::Plugin)?;
    let parsed = tool.parse(output);
    let benchmark = result_name(&plugin);
    terminal::write_data(format!("{}\n", to_json(&benchmark, &parsed)))?;
    Ok(if parsed.is_ok() {
        Exit::Success
    } else {
        Exit::NoResult
    })
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
Prints one JSON object. The exit code is 0 for a result and 8 for an error:
  {\"benchmark\": …, \"metrics\": [{\"name\", \"value\", \"unit\", \"labels\": {…}}]}
  {\"benchmark\": …, \"error\": {\"class\", \"message\"}}

Examples:
  iperf3 --server --bind 127.0.0.1 --one-off --daemon && sleep 1
  iperf3 --client 127.0.0.1 --time 1 --json > iperf3.json 2> errors.txt
  kperf-host net parse --benchmark iperf3-tcp iperf3.json
  # Read standard input
  kperf-host net parse --benchmark iperf3-tcp - < iperf3.json
  # Pass the tool's exit code and standard error too
  kperf-host net parse --benchmark iperf3-tcp --exit-code 0 \\
    --stderr errors.txt iperf3.json")]
pub struct ParseArgs {
    /// Measurement tool, such as iperf3-tcp or qperf-tcp.
    ///
    /// One of iperf3-tcp, netperf-tcp-rr, netperf-tcp-stream, qperf-tcp, fortio-tcp, fortio-http, or a plugin file.
    #[arg(long, value_name = "TOOL")]
    pub benchmark: String,
    /// Command line that produced the output.
    ///
    /// Provides details that the output lacks. Uses shell quoting; it is not executed.
    #[arg(long, value_name = "COMMAND")]
    pub command: Option<String>,
    /// Exit code of the tool.
    #[arg(long, value_name = "N", conflicts_with_all = ["signal", "timed_out"], allow_negative_numbers = true)]
    pub exit_code: Option<i32>,
    /// Signal that terminated the tool, for example SIGTERM.
    #[arg(long, value_name = "NAME")]
    pub signal: Option<String>,
    /// The tool was terminated because it timed out.
    #[arg(long)]
    pub timed_out: bool,
    /// File with the tool's standard error, if it was captured separately.
    #[arg(long, value_name = "FILE")]
    pub stderr: Option<PathBuf>,
    /// File with the tool's standard output.
    ///
    /// The file may also have both streams combined; - reads standard input.
    #[arg(value_name = "STDOUT_FILE")]
    pub stdout: PathBuf,
}

/// Builds the JSON object that the command prints.
pub fn to_json(benchmark: &str, parsed: &ParsedOutput) -> Value {
    match parsed {
        Ok(readings) => {
            let metrics: Vec<Value> = readings
                .iter()
                .map(|reading| {
                    let labels: Map<String, Value> = reading
                        .labels
                        .iter()
                        .map(|label| (label.key.clone(), json!(label.value)))
                        .collect();
                    json!({
                        "name": reading.name,
                        "value": reading.value,
                        "unit": reading.unit,
                        "labels": labels,
                    })
                })
                .collect();
            json!({ "benchmark": benchmark, "metrics": metrics })
        }
        Err(error) => json!({
            "benchmark": benchmark,
            "error": { "class": error.code, "message": error.message },
        }),
    }
}

fn read_tool_output(path: &Path) -> Result<String, ExitError> {
    let bytes = if path.as_os_str() == "-" {
        file::bytes(std::io::stdin(), Kind::OUTPUT)
    } else {
        file::open(path, Kind::OUTPUT).and_then(|file| file::bytes(file, Kind::OUTPUT))
    };
    let bytes = bytes
        .with_context(|| format!("cannot read {}", path.display()))
        .or_exit(Exit::Usage)?;
    // Tools may print names in encodings other than UTF-8.
    let text = kperf_text::decode(&bytes);
    Ok(text.map_or_else(
        |_| String::from_utf8_lossy(&bytes).into_owned(),
        Cow::into_owned,
    ))
}
