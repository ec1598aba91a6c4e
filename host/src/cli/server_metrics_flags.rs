//! Flags that control the scraping of the API server and other components.

use std::{path::Path, time::Duration};

use clap::{Args, ValueEnum};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::{ExitError, bail_usage};

/// Maximum scrape interval. A longer interval would only scrape at the start and end of a run.
const MAX_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Flags for API server metrics.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Server metrics")]
pub struct ServerArgs {
    /// When to scrape /metrics from each API server instance (cores, CPU, memory, request counts and latency,
    /// rejections, etcd). `ends` scrapes before the first phase and after the last [default: ends, without a warning if
    /// the server does not expose its metrics].
    #[arg(long, value_name = "WHEN", hide_short_help = true)]
    pub server_metrics: Option<ScrapeMode>,
    /// Also scrape at this interval during the run, at most ten times per second. Each scrape prints a line on stderr.
    #[arg(long, value_name = "TIME", value_parser = parse_interval, hide_short_help = true)]
    pub server_metrics_interval: Option<Duration>,
    /// Record the CPU, memory and metrics of a component.
    ///
    /// COMPONENT is `control-plane` (the scheduler, the controller manager and etcd), NAME=URL,
    /// NAME=pods:NAMESPACE/SELECTOR, NAME=service:NAMESPACE/NAME:PORT, an entry of the key
    /// `observe` as a YAML mapping in braces, or a file with a list of entries. Repeatable.
    #[arg(long, value_name = "COMPONENT", value_parser = parse_component, hide_short_help = true)]
    pub observe: Vec<String>,
    /// Allow `observe` in a file to send a service account's token to a host: NAMESPACE/NAME=https://HOST:PORT. Repeatable.
    #[arg(long, value_name = "ACCOUNT=URL", hide_short_help = true)]
    pub allow_token: Vec<String>,
}

/// When to scrape server metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ScrapeMode {
    /// Never scrape.
    Off,
    /// Scrape before and after the run.
    Ends,
    /// Also scrape every second during the run.
    Intervals,
}

impl ServerArgs {
    pub fn scrape_schedule(&self) -> Result<ServerMetrics, ExitError> {
        Ok(match (self.server_metrics, self.server_metrics_interval) {
            (Some(ScrapeMode::Off), Some(_)) => {
                bail_usage!(
                    "--server-metrics=off and --server-metrics-interval cannot be used together; remove one of them"
                );
            }
            (Some(ScrapeMode::Off), None) => ServerMetrics::Off,
            (_, Some(period)) if !period.is_zero() => ServerMetrics::Periodic(period),
            (Some(ScrapeMode::Intervals), _) => ServerMetrics::Periodic(Duration::from_secs(1)),
            (Some(ScrapeMode::Ends), _) => ServerMetrics::BeforeAndAfter { explicit: true },
            (None, _) => ServerMetrics::BeforeAndAfter { explicit: false },
        })
    }
}

/// Rejects the mere name of a control plane component, which would be read as a file.
fn parse_component(text: &str) -> Result<String, &'static str> {
    if text == "control-plane" || Path::new(text).exists() {
        return Ok(text.to_owned());
    }
    let name = text.to_lowercase().replace(['-', '_'], "");
    match name.trim_start_matches("kube") {
        "api" | "apiserver" | "apiservers" => Err(
            "the API server needs no --observe; to record its CPU, memory and requests every second, use `--server-metrics intervals`",
        ),
        "controlplane" | "controllermanager" | "etcd" | "scheduler" => Err(
            "to observe the scheduler, the controller manager and etcd, use `--observe control-plane`",
        ),
        word if word.chars().all(char::is_alphanumeric) => Err(
            "no such file; a component needs an address, as in NAME=URL or NAME=pods:NAMESPACE/SELECTOR",
        ),
        _ => Ok(text.to_owned()),
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = super::parse_seconds_or_duration(text)?;
    if interval > MAX_INTERVAL {
        return Err("must be at most 24h".to_owned());
    }
    Ok(interval)
}

#[cfg(test)]
mod tests;
