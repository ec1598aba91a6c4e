//! `kperf-host audit`: evaluates thresholds on Prometheus queries over a time window.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use clap::Args;
use kperf_report::Report;
use kperf_results::{
    answer::Circumstances,
    measured::{self, Results, RunFacts},
};

use super::{
    config::labels,
    output::{self, OutputArgs},
    prometheus::PrometheusArgs,
};
use crate::{
    load::run_id,
    output::export::Exports,
    plugins::Plugins,
    process::exit::{Exit, Failed, OrExit as _},
    run,
    servers::prometheus::{Answers, ClientError, Window},
};

pub fn run(args: &AuditArgs) -> Result<Exit, Failed> {
    let source = args.prometheus.source()?;
    let source = source
        .filter(|source| !source.queries.queries.is_empty())
        .context("give --prometheus and --queries")
        .or_exit(Exit::Usage)?;
    let window = args.window().or_exit(Exit::Usage)?;
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let facts = RunFacts {
        run_id: run_id::new(window.start, run_id::drawn_seed()),
        description: "audit of a window of time by Prometheus".to_owned(),
        labels: labels(&args.labels)?,
        server: source.access.url.clone(),
        environment: run::environment(&format!("Prometheus at {}", source.access.url)),
        plugins: Vec::new(),
        start: window.start,
    };
    let outputs = output::prepare(&args.output, &mut plugins)?;
    let answers = source.about(&window).map_err(ClientError::into_failed)?;
    let exports = Exports::begin(outputs, &facts.run_id)?;
    let on_stderr = exports.are_on_stdout();
    let (report, circumstances) = judge(&facts, &window, answers);
    Ok(run::deliver(report, &circumstances, exports, on_stderr))
}

fn judge(facts: &RunFacts, window: &Window, answers: Answers) -> (Report, Circumstances) {
    let is_away = answers.failures.iter().any(ClientError::is_unreachable);
    let is_incomplete = !answers.failures.is_empty();
    let results = Results {
        length: Some(window.length()),
        ..Results::default()
    };
    let mut report = measured::report(facts, &[], results);
    let query_thresholds = answers.add_to_report(&mut report);
    run::evaluate_thresholds(&mut report, &[], query_thresholds);
    // In the report, a threshold on a failed query counts as failed. The exit code must reflect why the query failed.
    let circumstances = Circumstances {
        unreachable: is_away.then(|| "Prometheus could not be reached".to_owned()),
        missing: is_incomplete.then(|| "Prometheus did not answer all queries".to_owned()),
        ..Circumstances::default()
    };
    (report, circumstances)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host audit --prometheus http://127.0.0.1:9090 --queries examples/queries/api-server.yaml --last 1h
  kperf-host audit --prometheus https://prometheus --prometheus-token-file token --queries perf-audit-input.json \\
      --start 2026-11-28T19:00:00Z --end 2026-11-28T19:10:00Z --output junit=audit.xml

A missed limit, or a limit on a query without values, ends with exit code 3; a query that Prometheus does not
understand with 2, a Prometheus that is away, or goes away, with 4.")]
pub struct AuditArgs {
    /// Start of the time window (RFC 3339).
    #[arg(long, value_name = "TIME", required_unless_present = "last", conflicts_with = "last", value_parser = time)]
    pub start: Option<SystemTime>,
    /// End of the time window (RFC 3339) [default: now].
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub end: Option<SystemTime>,
    /// Length of the time window, counted back from --end, for example 1h.
    #[arg(long, value_name = "TIME", value_parser = super::seconds_or_duration)]
    pub last: Option<Duration>,
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl AuditArgs {
    fn window(&self) -> anyhow::Result<Window> {
        let end = self.end.unwrap_or_else(SystemTime::now);
        let (flag, start) = match (self.start, self.last) {
            (Some(start), _) => ("--start", Some(start)),
            (None, last) => ("--last", end.checked_sub(last.unwrap_or_default())),
        };
        let start = start
            .filter(|start| *start >= SystemTime::UNIX_EPOCH)
            .with_context(|| format!("{flag}: the window would begin before 1970"))?;
        ensure!(start < end, "the window ends before it begins");
        Ok(Window::new(start, end))
    }
}

/// Parses an RFC 3339 timestamp.
fn time(text: &str) -> Result<SystemTime, String> {
    text.parse::<jiff::Timestamp>()
        .map(SystemTime::from)
        .map_err(|error| format!("{error}; write for example 2026-11-28T19:00:00Z"))
}
