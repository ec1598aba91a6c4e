//! Merges, prints and exports the runners' reports, for `rg result`, `rg run --wait` and `rg run --local N`.

use std::time::{Duration, Instant, SystemTime};

use anyhow::anyhow;
use kperf_engine::StopSignal;
use kperf_pods::LaunchError;
use kperf_report as report;
use kperf_results::overall_result::ConclusionInputs;
use tokio::task::JoinSet;

use super::{
    ResultArgs,
    lookup::{connect, find_groups, join_ordered},
    outputs_for_group,
};
use crate::{
    cli::output_flags::{self, OutputArgs},
    output::{live_progress::LiveView, run_exporters::Exporters},
    plugins::Plugins,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    },
    run::{conclude_and_export, signals},
    runner_group::{GroupResult, RunningGroup},
    server_metrics::{
        self, ClientRequests, Observations, Observer, ServerResults, request_labels::SeriesClasses,
    },
    terminal,
};

/// Interval between polls of the observer for new server metrics.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn run(args: &ResultArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let connection = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    let groups = find_groups(&connection, namespace, &args.groups)?;
    if groups.is_empty() {
        bail_usage!(
            "no runner groups found in namespace {namespace}; create one with `kperf-host rg run`"
        );
    }
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    check_outputs(&args.output, &names, &mut plugins)?;
    let stop = signals::new_stop();
    let timeout = match (args.wait, args.timeout.is_zero()) {
        (false, _) => Some(Duration::ZERO),
        (true, true) => None,
        (true, false) => Some(args.timeout),
    };
    let running = groups
        .into_iter()
        .map(|group| {
            let cluster = connection.cluster.clone();
            (group.name.clone(), RunningGroup::Cluster { cluster, group })
        })
        .collect();
    let pending = PendingGroups {
        running,
        timeout,
        observer: None,
    };
    let runtime = &connection.runtime;
    wait(pending, runtime, &stop, live).report(&args.output, plugins, &stop, live)
}

/// Validates the outputs, and rejects destinations that several groups would share.
pub(super) fn check_outputs(
    args: &OutputArgs,
    groups: &[&str],
    plugins: &mut Plugins,
) -> Result<(), ExitError> {
    for group in groups {
        let outputs = output_flags::prepare(&outputs_for_group(args, group), plugins)?;
        // Open the exporters briefly, so that a failing exporter is detected before the runners start.
        drop(Exporters::start(outputs, group)?);
    }
    let groups = groups.len();
    let shared = args.outputs.iter().find(|text| !text.contains("{group}"));
    match shared {
        Some(text) if groups > 1 => Err(anyhow!(
                "{}: {groups} runner groups would write to the same destination; add {{group}} to the destination, as in --output json=result-{{group}}.json",
                kperf_text::flag("--output", crate::cli::usage_errors::redact_urls(text))
            )).or_exit(Exit::Usage),
        _ => Ok(()),
    }
}

/// Runner groups to wait for.
pub(super) struct PendingGroups {
    /// The groups, with their names.
    pub(super) running: Vec<(String, RunningGroup)>,
    /// Maximum time to wait. `None` means no limit.
    pub(super) timeout: Option<Duration>,
    /// Scrapes the metrics of the API server under load.
    pub(super) observer: Option<Observer>,
}

/// The merged results of runner groups, in the order of [`PendingGroups::running`].
pub(super) struct MergedGroups {
    names: Vec<String>,
    outcomes: Vec<Result<GroupResult, ExitError>>,
    server: Option<ServerResults>,
    /// The groups that cannot start, or that finished without any report.
    pub(super) failed: Vec<String>,
}

/// Waits for all groups concurrently, and merges the reports of each.
pub(super) fn wait(
    pending: PendingGroups,
    runtime: &BlockingRuntime,
    stop: &StopSignal,
    live: &LiveView,
) -> MergedGroups {
    let names: Vec<String> = pending
        .running
        .iter()
        .map(|(name, _)| name.clone())
        .collect();
    let (observer, timeout) = (pending.observer, pending.timeout);
    let completion = wait_for_groups(pending.running, timeout, observer.as_ref(), stop, live);
    let finished = runtime.block_on(completion);
    // Fetch the reports after the final scrape, so that these requests are not counted as load.
    let observed = observer.map(|observer| observer.finish(stop));
    let merging = finished.into_iter().map(|(mut group, status)| {
        let stop = stop.clone();
        async move {
            match status {
                Ok(is_finished) => {
                    let merged = group.merge_reports(is_finished, &stop).await;
                    let is_empty = merged.as_ref().is_ok_and(|merged| merged.report.is_none());
                    (merged, is_finished && is_empty)
                }
                Err(error) => {
                    let cause = error.error.downcast_ref::<LaunchError>();
                    let cannot_start = matches!(cause, Some(LaunchError::CannotStart { .. }));
                    (Err(error), cannot_start)
                }
            }
        }
    });
    let (mut outcomes, mut failed) = (Vec::new(), Vec::new());
    let merged = runtime.block_on(join_ordered(merging));
    for (name, (outcome, has_failed)) in names.iter().zip(merged) {
        outcomes.push(outcome);
        failed.extend(has_failed.then(|| name.clone()));
    }
    MergedGroups {
        server: observed.map(|observed| combined_server_results(&observed, &outcomes)),
        names,
        outcomes,
        failed,
    }
}

impl MergedGroups {
    /// Prints and exports the result of each group.
    pub(super) fn report(
        self,
        outputs: &OutputArgs,
        mut plugins: Plugins,
        stop: &StopSignal,
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let (names, server) = (self.names, self.server);
        let mut worst = Exit::Success;
        let mut failure = None;
        for (name, outcome) in names.iter().zip(self.outcomes) {
            let printed = outcome.and_then(|outcome| {
                if names.len() > 1 {
                    live.print_message(&format!("--- runner group {name}"));
                }
                report_group(name, outcome, server.as_ref(), outputs, &mut plugins, live)
            });
            match printed {
                Ok(exit) => worst = first_failure(worst, exit),
                Err(error) if failure.is_none() => failure = Some(error),
                // The caller prints only the first error.
                Err(error) => live.print_message(&format!("runner group {name}: {error}")),
            }
        }
        match failure {
            // Runners that are stopped before their start deliver no report.
            Some(error) if stop.is_stopped() && error.exit == Exit::Failure => {
                Err(Exit::Interrupted.with_error(error.error))
            }
            Some(error) => Err(error),
            None if stop.is_stopped() => Ok(Exit::Interrupted),
            None => Ok(worst),
        }
    }
}

/// Waits for all groups. A group's result is `Ok(true)` if all its runners have finished.
async fn wait_for_groups(
    running: Vec<(String, RunningGroup)>,
    timeout: Option<Duration>,
    observer: Option<&Observer>,
    stop: &StopSignal,
    live: &LiveView,
) -> Vec<(RunningGroup, Result<bool, ExitError>)> {
    let mut starts = JoinSet::new();
    let mut waiting = Vec::new();
    for (_, mut group) in running {
        if observer.is_some() {
            starts.spawn(group.start_time());
        }
        let stop = stop.clone();
        waiting.push(async move {
            let print = |text: &str| terminal::print_message(text);
            let status = group.wait(timeout, &stop, &print).await;
            (group, status)
        });
    }
    tokio::select! {
        finished = join_ordered(waiting) => finished,
        () = show_server_metrics(observer, starts, live) => Vec::new(),
    }
}

/// Restarts the observer when the first group starts, and then displays server metrics. Never returns.
async fn show_server_metrics(
    observer: Option<&Observer>,
    mut starts: JoinSet<SystemTime>,
    live: &LiveView,
) {
    let Some(observer) = observer else {
        return std::future::pending().await;
    };
    if let Some(Ok(start)) = starts.join_next().await {
        let delay = start.duration_since(SystemTime::now()).unwrap_or_default();
        observer.reset_baseline(Instant::now() + delay);
    }
    // Only the first start counts.
    drop(starts);
    loop {
        for points in observer.take_intervals() {
            live.show_server_metrics(&points);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the server metrics for all groups combined, cross-checked against the requests that the groups sent.
fn combined_server_results(
    observed: &Observations,
    outcomes: &[Result<GroupResult, ExitError>],
) -> ServerResults {
    let reports = outcomes
        .iter()
        .filter_map(|outcome| outcome.as_ref().ok()?.report.as_ref());
    let mut sent = ClientRequests::default();
    reports
        .clone()
        .for_each(|report| sent.add_report(&report.report));
    let mut server = server_metrics::results(observed, &sent);
    let has_metrics = !server.metrics.is_empty();
    let phases = reports.flat_map(|report| &report.report.phases);
    server.add_latency_breakdown(Some(observed), phases, &SeriesClasses::default());
    if outcomes.len() > 1 && has_metrics {
        server.findings.push(report::Finding::info(
            "server/of-all-groups",
            "server metrics cover all runner groups combined".to_owned(),
        ));
    }
    server
}

/// Returns the first exit code that is not a success.
fn first_failure(first: Exit, second: Exit) -> Exit {
    if first == Exit::Success {
        second
    } else {
        first
    }
}

fn report_group(
    name: &str,
    outcome: GroupResult,
    server: Option<&ServerResults>,
    outputs: &OutputArgs,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let missing = outcome.missing().count();
    for excerpt in outcome.log_excerpts() {
        live.print_message(&excerpt);
    }
    let count = outcome.plan.count;
    if outputs.raw_data && !outcome.plan.raw_data {
        live.print_message(&format!(
            "runner group {name} ran without --raw-data, so its reports contain no per-request data"
        ));
    }
    let mut report = outcome.into_report()?;
    match server {
        Some(server) => report.add_server_metrics(&server.metrics, &server.findings),
        None => report.skip_server_thresholds(),
    }
    let outputs = output_flags::prepare(&outputs_for_group(outputs, name), plugins)?;
    let report = report.report;
    let missing = (missing > 0).then(|| {
        format!("the result of runner group {name} is incomplete: no report from {missing} of {count} runners")
    });
    if let Some(missing) = &missing {
        live.print_message(missing);
    }
    let inputs = ConclusionInputs {
        missing,
        ..ConclusionInputs::default()
    };
    let exports = Exporters::start(outputs, &report.run_id)?;
    let on_stderr = exports.uses_stdout();
    Ok(conclude_and_export(report, &inputs, exports, on_stderr))
}
