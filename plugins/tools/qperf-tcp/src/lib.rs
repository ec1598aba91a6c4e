//! Measures bandwidth and one-way latency between two hosts with qperf: command lines and output parsing.
//!
//! qperf prints only text, and prints everything to stdout, including errors. Version 0.4.11 is supported.

mod output_blocks;
mod params;
mod units;

pub use params::{Params, Test};

use net_tool::{
    Exit, Host, Metric, Metrics, Output, ParamError, Plan, Tool, ToolError, names::metric,
};

use output_blocks::{Block, parse_blocks};

#[derive(Clone, Copy, Debug)]
pub struct QperfTcp;

impl Tool for QperfTcp {
    type Params = Params;

    const NAME: &'static str = "qperf_tcp";
    const MAIN_METRIC: &'static str = metric::BANDWIDTH_BITS_PER_SECOND.as_str();

    fn plan(params: &Params, server: &Host) -> Result<Plan, ParamError> {
        params.plan(server)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        output.check()?;
        let blocks = parse_blocks(output)?;
        let mut metrics = Metrics::default();
        let mut other_tests = Vec::new();
        for block in &blocks {
            // A loop (`-oo`) repeats the same test.
            let repeated = blocks
                .iter()
                .filter(|other| other.test == block.test)
                .count()
                > 1;
            match block.test {
                "tcp_bw" => add_bandwidth_metrics(&mut metrics, block, repeated, &output.exit)?,
                "tcp_lat" => add_latency_metrics(&mut metrics, block, repeated, &output.exit)?,
                other => other_tests.push(other),
            }
        }
        for requested in ["tcp_bw", "tcp_lat"] {
            let is_present = blocks.iter().any(|block| block.test == requested);
            if !is_present && output.args.iter().any(|arg| arg == requested) {
                let message = format!("the result of the requested test {requested} is missing");
                return Err(ToolError::truncated(message));
            }
        }
        let metrics = metrics.finish();
        if metrics.is_empty() {
            let tests = other_tests.join(", ");
            return Err(match other_tests.as_slice() {
                // `conf` prints settings and `quit` stops the server.
                ["conf" | "quit", ..] => ToolError::no_data(format!(
                    "qperf ran `{tests}`, which measures nothing; expected tcp_bw or tcp_lat"
                )),
                _ => ToolError::malformed(format!("expected tcp_bw or tcp_lat, but found {tests}")),
            });
        }
        output.check_exit_code()?;
        Ok(metrics)
    }
}

fn add_bandwidth_metrics(
    metrics: &mut Metrics,
    block: &Block<'_>,
    repeated: bool,
    exit: &Exit,
) -> Result<(), ToolError> {
    let size = loop_label(block, repeated)?;
    let label: Vec<_> = size
        .iter()
        .map(|size| ("message_bytes", size.as_str()))
        .collect();
    let rate = main_value(block, "bw", units::bits_per_second, exit)?;
    metrics.add_labelled(metric::BANDWIDTH_BITS_PER_SECOND, rate, &label)?;
    // With `-un`, rows are named after the node (`loc`, `rem`), otherwise after its role (`send`, `recv`).
    for (name, rows) in [
        (metric::SENT_BYTES, ["send_bytes", "loc_send_bytes"]),
        (metric::RECEIVED_BYTES, ["recv_bytes", "rem_recv_bytes"]),
    ] {
        if let Some(bytes) = block.first_value(&rows, units::bytes)? {
            metrics.add_labelled(name, bytes, &label)?;
        }
    }
    let cpus = [
        ["send_cpus_used", "loc_cpus_used"],
        ["recv_cpus_used", "rem_cpus_used"],
    ];
    add_common_metrics(metrics, block, size.as_deref(), cpus)
}

fn add_latency_metrics(
    metrics: &mut Metrics,
    block: &Block<'_>,
    repeated: bool,
    exit: &Exit,
) -> Result<(), ToolError> {
    let size = loop_label(block, repeated)?;
    let seconds = main_value(block, "latency", units::seconds, exit)?;
    let mut labels = vec![("path", "one_way")];
    labels.extend(size.iter().map(|size| ("message_bytes", size.as_str())));
    metrics.add_labelled(metric::LATENCY_MEAN_SECONDS, seconds, &labels)?;
    let cpus = [
        ["loc_cpus_used", "send_cpus_used"],
        ["rem_cpus_used", "recv_cpus_used"],
    ];
    add_common_metrics(metrics, block, size.as_deref(), cpus)
}

/// Adds the metrics that both tests report. The label `test` distinguishes them.
fn add_common_metrics(
    metrics: &mut Metrics,
    block: &Block<'_>,
    size: Option<&str>,
    [local, remote]: [[&str; 2]; 2],
) -> Result<(), ToolError> {
    let mut labels = vec![("test", block.test)];
    labels.extend(size.map(|size| ("message_bytes", size)));
    for (name, value) in [
        (
            metric::MESSAGE_RATE_PER_SECOND,
            block.first_value(&["msg_rate"], units::per_second)?,
        ),
        (
            metric::CPU_LOCAL_PERCENT,
            block.first_value(&local, units::percent_of_core)?,
        ),
        (
            metric::CPU_REMOTE_PERCENT,
            block.first_value(&remote, units::percent_of_core)?,
        ),
    ] {
        if let Some(value) = value {
            metrics.add_labelled(name, value, &labels)?;
        }
    }
    Ok(())
}

/// The main value of a test. Its row is present even if qperf omits other rows with the value 0.
fn main_value(
    block: &Block<'_>,
    row: &str,
    parse_value: fn(&str) -> Option<f64>,
    exit: &Exit,
) -> Result<f64, ToolError> {
    match block.first_value(&[row], parse_value)? {
        Some(value) if value > 0.0 => Ok(value),
        Some(_) => Err(ToolError::no_data(format!("{}: {row} is 0", block.test))),
        None if *exit == Exit::Code(0) && block.rows.is_empty() => Err(ToolError::no_data(
            format!("qperf printed no values for test {}", block.test),
        )),
        None => Err(ToolError::truncated(format!(
            "{}: the row `{row}` is missing",
            block.test
        ))),
    }
}

/// The message size in bytes, which distinguishes the iterations of a loop.
fn loop_label(block: &Block<'_>, repeated: bool) -> Result<Option<String>, ToolError> {
    if !repeated {
        return Ok(None);
    }
    let size = block.first_value(&["msg_size"], units::bytes)?;
    let size = size.map(|bytes| format!("{bytes:.0}"));
    size.map(Some).ok_or_else(|| {
        ToolError::malformed(format!(
            "{} appears more than once without msg_size, so its iterations cannot be distinguished; run qperf with -vu to print msg_size",
            block.test
        ))
    })
}

kperf_sdk::export_tool!(net_tool::Component<QperfTcp>, name = "qperf_tcp");
