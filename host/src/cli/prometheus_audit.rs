//! `kperf-host audit`: evaluates thresholds on Prometheus queries over a time window.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use clap::Args;
use kperf_input::plugins::Plugins;
use kperf_monitoring::server_metrics::prometheus::{
    ClientError, PrometheusSource, QueryResults, Window,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_report::Report;
use kperf_results::{
    overall_result::ConclusionInputs,
    report_builder::{self, ExtraResults, RunMetadata},
};
use kperf_run::{
    Invocation,
    earlier_reports::{self, InputLoading},
    output::run_exporters::Exporters,
    run_id,
};

use super::{
    common_flags::LabelArgs,
    output_flags::{self, OutputArgs},
    prometheus_flags::PrometheusArgs,
};

pub fn run(args: &AuditArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let loading = InputLoading::begin(invocation);
    let labels = args.labels.parse()?;
    let inputs = args.prometheus.queries.as_slice();
    loading.set_labels(&labels);
    loading.track_selection(&args.output.to_selection(), inputs.to_vec());
    loading.confirm_single_run();
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let source = args
        .prometheus
        .access()
        .map(|config| {
            PrometheusSource::new(config, args.prometheus.queries.as_deref(), &mut plugins)
        })
        .transpose()
        .or_exit(Exit::Usage)?
        .filter(|source| !source.queries.queries.is_empty())
        .context("audit requires --prometheus and --queries")
        .or_exit(Exit::Usage)?;
    let window = args.window().or_exit(Exit::Usage)?;
    let facts = RunMetadata {
        run_id: run_id::new(window.start, run_id::random_seed()),
        description: "Prometheus audit of a time window".to_owned(),
        labels,
        server: source.client_config.url.clone(),
        environment: kperf_run::environment(&format!("Prometheus at {}", source.client_config.url)),
        plugins: Vec::new(),
        start: window.start,
    };
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    output_flags::protect_inputs(&outputs, inputs)?;
    let tracked = earlier_reports::track(invocation, None, &outputs);

    let query_results = source
        .query_window(&window, &invocation.shutdown)
        .map_err(ClientError::into_failed)?;
    tracked.replace();
    let exports = Exporters::start(outputs, &facts.run_id, invocation)?;
    let on_stderr = exports.uses_stdout();
    let (report, inputs) = evaluate(&facts, &window, query_results);
    Ok(kperf_run::conclude_and_export(
        report, &inputs, exports, on_stderr, invocation,
    ))
}

fn evaluate(
    facts: &RunMetadata,
    window: &Window,
    query_results: QueryResults,
) -> (Report, ConclusionInputs) {
    let is_unreachable = query_results
        .failures
        .iter()
        .any(ClientError::is_unreachable);
    let is_incomplete = !query_results.failures.is_empty();
    let results = ExtraResults {
        length: Some(window.length()),
        ..ExtraResults::default()
    };
    let mut report = report_builder::build(facts, &[], results);
    let query_thresholds = query_results.add_to_report(&mut report);
    kperf_run::evaluate_thresholds(&mut report, &[], query_thresholds);
    // In the report, a threshold on a failed query counts as failed. The exit code must reflect why the query failed.
    let inputs = ConclusionInputs {
        unreachable: is_unreachable.then(|| "Prometheus is unreachable".to_owned()),
        missing: is_incomplete.then(|| "some Prometheus queries failed".to_owned()),
        ..ConclusionInputs::default()
    };
    (report, inputs)
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
The exit code is 3 if a threshold fails or its query returns no samples, 2 if Prometheus rejects a query, and 4 if \
Prometheus is or becomes unreachable.

Examples:
  printf '%s\\n' 'queries:' '- name: rejected' \\
    '  expr: sum(increase(apiserver_request_terminations_total[$window]))' \\
    '  empty: zero' '  thresholds: [<= 0]' > queries.yaml
  # Evaluate the last hour, with Prometheus on a local port
  kperf-host audit --prometheus http://127.0.0.1:9090 --queries queries.yaml \\
    --last 1h
  # Evaluate a fixed time window, and write a JUnit report
  kperf-host audit --prometheus http://127.0.0.1:9090 --queries queries.yaml \\
    --start 2026-11-28T19:00:00Z --end 2026-11-28T19:10:00Z \\
    --output junit=audit.xml")]
// These flags are optional extras for other commands, but the main input of `audit`.
#[command(mut_args(|arg| {
    let is_main_input = ["prometheus", "queries"].contains(&arg.get_id().as_str());
    if is_main_input { arg.hide_short_help(false) } else { arg }
}))]
pub struct AuditArgs {
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    /// Length of the time window, counted back from --end, for example 1h.
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, help_heading = "Time window")]
    pub last: Option<Duration>,
    /// Start of the time window (RFC 3339 or Unix seconds).
    #[arg(
        long,
        value_name = "TIME",
        required_unless_present = "last",
        conflicts_with = "last",
        value_parser = parse_timestamp,
        help_heading = "Time window"
    )]
    pub start: Option<SystemTime>,
    /// End of the time window (RFC 3339 or Unix seconds) [default: now].
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp, help_heading = "Time window")]
    pub end: Option<SystemTime>,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub labels: LabelArgs,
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
            .with_context(|| format!("{flag}: the time window must not start before 1970"))?;
        ensure!(start < end, "the time window must start before it ends");
        Ok(Window::new(start, end))
    }
}

/// Parses an RFC 3339 timestamp, or Unix seconds as in kube-burner.
fn parse_timestamp(text: &str) -> Result<SystemTime, String> {
    // Eight digits are more likely a date.
    let seconds = text.parse().ok().filter(|_| text.len() > 8);
    seconds
        .map_or_else(|| text.parse(), jiff::Timestamp::from_second)
        .map(SystemTime::from)
        .map_err(|error| {
            format!("{error}; expected an RFC 3339 timestamp such as 2026-11-28T19:00:00Z")
        })
}
