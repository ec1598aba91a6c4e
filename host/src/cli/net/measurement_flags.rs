//! Flags that define a network measurement, shared by local and in-cluster runs.

use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser as _},
};
use kperf_network::{Placement, Selection, Tolerance};
use kperf_network_benchmark::{Axis, Measurement};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_text::flag;
use serde_json::Value;

use crate::cli::common_flags::parse_distinct_sets;
use crate::cli::common_flags::parse_each;

/// Help text for the tolerance syntax.
pub const TOLERANCES_HELP: &str = "Tolerances between paths:
  PATH [METRIC] within N% of PATH
  The mean of the first path may be at most N % worse than the mean of the second, for each pair and each set of \
parameters. Higher is better for bandwidths and rates, lower for latencies, counts and ratios. METRIC defaults to the \
tool's main metric. If no worker has both paths (pod and host), pairs on the same two nodes are compared. A missing \
measurement fails any tolerance. If higher is better, N must be below 100. The exit code is 3 unless the 95 % \
confidence interval lies within the tolerance, which needs at least two samples.
";

/// Measurement flags.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Measurement")]
pub struct MeasureArgs {
    /// Measurement tool, such as iperf3-tcp or qperf-tcp.
    ///
    /// One of iperf3-tcp, netperf-tcp-rr, netperf-tcp-stream, qperf-tcp, fortio-tcp, fortio-http, or a plugin file.
    #[arg(long, value_name = "TOOL")]
    pub benchmark: String,
    /// Set a tool parameter (see `plugin inspect`). Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Measure every pair with each of these parameter values.
    ///
    /// Several parameters form a matrix. Repeatable.
    #[arg(long = "vary", value_name = "KEY=A,B,…")]
    pub vary: Vec<String>,
    /// Number of samples per pair.
    ///
    /// With two or more, results include a 95 % confidence interval.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub samples: u32,
    /// Minimum timeout for each task; the tool may request a longer one.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "10s",
        value_parser = crate::cli::parse_seconds_or_duration,
        hide_short_help = true
    )]
    pub task_limit: Duration,
    /// Additional program that workers may run, for third-party tools: a name without a path. Repeatable.
    #[arg(long = "allow", value_name = "PROGRAM", hide_short_help = true)]
    pub allow: Vec<String>,
    #[command(flatten)]
    pub pairs: PairArgs,
    #[command(flatten)]
    pub limits: ThresholdArgs,
}

/// Flags that select the worker pairs and network paths to measure.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Pairs")]
pub struct PairArgs {
    /// Placements: same-node, other-node, same-zone, other-zone.
    ///
    /// Measures only worker pairs with this placement: same node, different nodes, different nodes in the same zone, or
    /// different zones. Several values are combined [default: all]
    /// [possible values: same-node, other-node, same-zone, other-zone].
    #[arg(
        long,
        value_name = "WHERE,…",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(Placement::ALL.map(Placement::as_str))
            .try_map(|word| word.parse::<Placement>()),
        hide_possible_values = true
    )]
    pub pairs: Vec<Placement>,
    /// Network paths to measure, such as pod, service or host.
    ///
    /// Both workers of a pair must have the path.
    #[arg(long = "path", value_name = "PATH,…", value_delimiter = ',')]
    pub paths: Vec<String>,
    /// Run clients only on this node. Repeatable.
    #[arg(long = "client-node", value_name = "NODE", hide_short_help = true)]
    pub client_nodes: Vec<String>,
    /// Run servers only on this node. Repeatable.
    #[arg(long = "server-node", value_name = "NODE", hide_short_help = true)]
    pub server_nodes: Vec<String>,
    /// Run clients only on this worker. Repeatable.
    #[arg(long = "client-worker", value_name = "WORKER", hide_short_help = true)]
    pub client_workers: Vec<String>,
    /// Run servers only on this worker. Repeatable.
    #[arg(long = "server-worker", value_name = "WORKER", hide_short_help = true)]
    pub server_workers: Vec<String>,
}

/// Pass/fail criteria.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Thresholds")]
pub struct ThresholdArgs {
    /// Pass/fail threshold: METRIC OP LIMIT.
    ///
    /// Thresholds determine the exit code, for example `network_bandwidth_bits_per_second >= 1000000000`. Repeatable.
    #[arg(long = "threshold", value_name = "EXPRESSION")]
    pub thresholds: Vec<String>,
    /// How much worse one path may perform than another.
    ///
    /// For example, `pod within 10% of host`. Repeatable.
    #[arg(long = "tolerance", value_name = "EXPRESSION")]
    pub tolerances: Vec<Tolerance>,
    /// Exit with code 3 if the samples cannot rule out a difference beyond a tolerance [default: true].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, hide_short_help = true)]
    pub fail_on_inconclusive: Option<bool>,
}

impl MeasureArgs {
    /// Converts the flags to a measurement definition.
    pub fn to_measurement(&self) -> Result<Measurement, ExitError> {
        let parameters = parse_distinct_sets(&self.sets)?
            .apply(Value::Null, &Value::Null)
            .or_exit(Exit::Usage)?;
        let parameters = parameters.as_object().cloned().unwrap_or_default();
        let vary = parse_each(&self.vary, |text| {
            parse_axis(text).with_context(|| flag("--vary", text))
        })?;
        Ok(Measurement {
            benchmark: self.benchmark.clone(),
            parameters,
            vary,
            samples: self.samples,
            task_limit_seconds: self.task_limit.as_secs()
                + u64::from(self.task_limit.subsec_nanos() > 0),
            pairs: self.pairs.to_selection(),
            tolerances: self.limits.tolerances.clone(),
            fail_on_inconclusive: self.limits.fail_on_inconclusive,
            thresholds: self.limits.thresholds.clone(),
            allow: self.allow.clone(),
        })
    }
}

impl PairArgs {
    fn to_selection(&self) -> Selection {
        Selection {
            placements: self.pairs.clone(),
            paths: self.paths.clone(),
            client_nodes: self.client_nodes.clone(),
            server_nodes: self.server_nodes.clone(),
            client_workers: self.client_workers.clone(),
            server_workers: self.server_workers.clone(),
        }
    }
}

/// Parses `KEY=A,B,…`. Each value is parsed as JSON if possible, and is a string otherwise.
fn parse_axis(text: &str) -> anyhow::Result<Axis> {
    let Some((key, values)) = text.split_once('=').filter(|(key, _)| !key.is_empty()) else {
        bail!("expected KEY=A,B,…");
    };
    let values = split_top_level(values)
        .map(|value| {
            if value.trim().is_empty() {
                bail!("empty value; expected KEY=A,B,…");
            }
            let as_json = serde_json::from_str(value);
            Ok(as_json.unwrap_or_else(|_| Value::String(value.to_owned())))
        })
        .collect::<anyhow::Result<Vec<_>>>()?;
    Ok(Axis {
        parameter: key.to_owned(),
        values,
    })
}

/// Splits at commas that are outside JSON arrays, objects and strings.
fn split_top_level(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0_i32;
    let mut quoted = false;
    text.split(move |c| {
        match c {
            '"' => quoted = !quoted,
            '[' | '{' if !quoted => depth += 1,
            ']' | '}' if !quoted => depth -= 1,
            _ => {}
        }
        c == ',' && depth <= 0 && !quoted
    })
}

#[cfg(test)]
mod tests;
