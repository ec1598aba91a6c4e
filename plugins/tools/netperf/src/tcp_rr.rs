//! `TCP_RR`: sequential request/response transactions.

use net_tool::{
    Host, Metric, MetricName, Metrics, Output, ParamError, Plan, Tool, ToolError, names::metric,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::args_parser::Args;
use crate::base_command_plan::base_plan;
use crate::result_fields::{Fields, TestKind, check_duration, check_exit_status, parse_fields};

/// Measures the transaction rate and latency between two hosts over one TCP connection with netperf.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RrParams {
    /// Test duration.
    #[schemars(range(min = 1, max = 86_400))]
    pub duration_seconds: u32,
    /// Size of a request.
    #[schemars(range(min = 1, max = 16_777_216))]
    pub request_bytes: u32,
    /// Size of a response.
    #[schemars(range(min = 1, max = 16_777_216))]
    pub response_bytes: u32,
    /// Also measure the CPU utilisation of both hosts.
    pub cpu: bool,
    /// The server's control port.
    #[schemars(range(min = 1))]
    pub port: u16,
    /// The server's data port, for the test traffic.
    #[schemars(range(min = 1))]
    pub data_port: u16,
}

impl Default for RrParams {
    fn default() -> Self {
        Self {
            duration_seconds: 10,
            request_bytes: 1,
            response_bytes: 1,
            cpu: false,
            port: 12_865,
            data_port: 12_866,
        }
    }
}

/// netperf's `TCP_RR`. Results of `TCP_CRR`, which opens a new connection for each transaction, are parsed as well.
#[derive(Clone, Copy, Debug)]
pub struct TcpRr;

/// Latency selectors (in microseconds), each with its metric.
const LATENCIES: [(&str, &MetricName); 7] = [
    ("MIN_LATENCY", metric::LATENCY_MIN_SECONDS),
    ("MEAN_LATENCY", metric::LATENCY_MEAN_SECONDS),
    ("P50_LATENCY", metric::LATENCY_P50_SECONDS),
    ("P90_LATENCY", metric::LATENCY_P90_SECONDS),
    ("P99_LATENCY", metric::LATENCY_P99_SECONDS),
    ("MAX_LATENCY", metric::LATENCY_MAX_SECONDS),
    ("STDDEV_LATENCY", metric::LATENCY_STDDEV_SECONDS),
];

impl Tool for TcpRr {
    type Params = RrParams;

    const NAME: &'static str = "netperf_tcp_rr";
    const MAIN_METRIC: &'static str = metric::TRANSACTION_RATE_PER_SECOND.as_str();

    fn plan(params: &RrParams, server: &Host) -> Result<Plan, ParamError> {
        ParamError::check_range("requestBytes", params.request_bytes, 1, 16_777_216)?;
        ParamError::check_range("responseBytes", params.response_bytes, 1, 16_777_216)?;
        let ports = [params.port, params.data_port];
        let mut plan = base_plan(server, "TCP_RR", params.duration_seconds, params.cpu, ports)?;
        let mut selectors = vec!["THROUGHPUT", "THROUGHPUT_UNITS"];
        selectors.extend(LATENCIES.map(|(selector, _)| selector));
        selectors.extend([
            "TRANSACTION_RATE",
            "ELAPSED_TIME",
            "LOCAL_TRANSPORT_RETRANS",
            "REMOTE_TRANSPORT_RETRANS",
        ]);
        if params.cpu {
            selectors.extend(["LOCAL_CPU_UTIL", "REMOTE_CPU_UTIL"]);
        }
        // This value comes last, so that it is missing if the output is truncated.
        selectors.push("PROTOCOL");
        plan.client.args([
            "--".to_owned(),
            "-r".to_owned(),
            format!("{},{}", params.request_bytes, params.response_bytes),
            "-P".to_owned(),
            format!(",{}", params.data_port),
            "-k".to_owned(),
            selectors.join(","),
        ]);
        Ok(plan)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        let args = Args::new(&output.args);
        let fields = parse_fields(output, TestKind::RequestResponse, &args)?;
        let mut metrics = Metrics::default();
        let rate = transaction_rate(&fields)?;
        check_duration(&fields, &args)?;
        metrics.add(metric::TRANSACTION_RATE_PER_SECOND, rate)?;
        // A classic table has no latency. Without bursts, one transaction is in flight at a time, so the rate determines it.
        if fields.is_classic && fields.text("BURST_SIZE") == Some("0") {
            metrics.add(metric::LATENCY_MEAN_SECONDS, 1.0 / rate)?;
        }
        for (selector, name) in LATENCIES {
            let seconds = fields.number(selector)?.map(|us| us / 1e6);
            metrics.add_optional(name, seconds)?;
        }
        let retransmits = [
            fields.number("LOCAL_TRANSPORT_RETRANS")?,
            fields.number("REMOTE_TRANSPORT_RETRANS")?,
        ];
        if retransmits.iter().any(Option::is_some) {
            metrics.add(metric::RETRANSMITS, retransmits.iter().flatten().sum())?;
        }
        for (selector, name) in [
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

/// Transactions per second. THROUGHPUT has a different meaning if another unit was requested.
fn transaction_rate(fields: &Fields) -> Result<f64, ToolError> {
    let rate = match fields.text("THROUGHPUT_UNITS") {
        Some("Trans/s") => fields.number("THROUGHPUT")?,
        _ => None,
    };
    let rate = match rate {
        Some(rate) => Some(rate),
        None => fields.number("TRANSACTION_RATE")?,
    };
    match rate {
        Some(rate) if rate > 0.0 => Ok(rate),
        Some(_) => Err(ToolError::no_data("netperf completed 0 transactions")),
        None => Err(ToolError::malformed(
            "the output contains no transaction rate",
        )),
    }
}
