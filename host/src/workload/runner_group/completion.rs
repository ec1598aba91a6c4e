//! Waits for runner groups, merges the reports of each, and finishes its run.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_engine::StopSignal;
use kperf_pods::{
    LaunchError,
    runner_group::{GroupRef, Plan},
};
use kperf_report::{Finding, Report};
use kperf_results::{names::code, overall_result::ConclusionInputs};
use tokio::task::JoinSet;

use super::{
    Coordinator, GroupResult, LOST_INTERVALS, PhaseEvent, RunningGroup, StreamSummary,
    lookup::join_ordered,
};
use crate::{
    monitoring::server_metrics::{
        self, ClientRequests, Observations, Observer, ServerResults, request_labels::SeriesClasses,
    },
    output::live_progress::LiveView,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError},
    },
    run::{
        LiveThresholds, Observation, Run, job::Job, signals, target::ClusterConnection,
        timeout_finding,
    },
    terminal,
};

/// Interval between polls of the observer for new server metrics.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time for the baseline of the observed components.
const BASELINE_LEAD: Duration = Duration::from_millis(250);

/// How a command is tied to its runner groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supervision {
    /// The command only creates the groups.
    Detached,
    /// The command waits for the result. Pods keep running after a signal or the job's timeout, and remain afterwards.
    Attached,
    /// A signal or the job's timeout stops the runners, and the command deletes them.
    Owned,
}

/// A started group with its run.
pub(super) struct PendingGroup {
    pub(super) running: RunningGroup,
    pub(super) run: Run,
    /// `None` if another process has started the group.
    pub(super) plan: Option<Plan>,
    /// The thresholds that were evaluated during the wait.
    pub(super) live_results: Option<(LiveThresholds, StreamSummary)>,
}

/// A group whose reports have been merged.
pub(super) struct MergedGroup {
    pub(super) running: RunningGroup,
    pub(super) run: Run,
    pub(super) report: Result<Report, ExitError>,
    pub(super) inputs: ConclusionInputs,
    /// True if the group cannot start, or finished without any report.
    pub(super) has_failed: bool,
}

/// Prints and exports the results of existing groups.
pub fn report_results(
    connection: &ClusterConnection,
    groups: Vec<(GroupRef, Job)>,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut pending = Vec::with_capacity(groups.len());
    for (group, job) in groups {
        let run = Run::start(
            job,
            connection.resolved.clone(),
            Some(group.run.to_string()),
            live,
        )?;
        let running = RunningGroup::Cluster {
            cluster: connection.cluster.clone(),
            group,
        };
        pending.push(PendingGroup {
            running,
            run,
            plan: None,
            live_results: None,
        });
    }
    let stop = signals::new_stop();
    let merged = wait(
        pending,
        Supervision::Attached,
        None,
        &connection.runtime,
        &stop,
        live,
    );
    finish(merged, &stop, live)
}

/// Waits for all groups concurrently, and merges the reports of each.
pub(super) fn wait(
    pending: Vec<PendingGroup>,
    supervision: Supervision,
    observer: Option<Observer>,
    runtime: &BlockingRuntime,
    stop: &StopSignal,
    live: &LiveView,
) -> Vec<MergedGroup> {
    let classes = Arc::new(SeriesClasses::default());
    let finished = runtime.block_on(async {
        let observed = pending.iter().filter(|_| observer.is_some());
        let starts = observed.map(|group| group.running.start_time()).collect();
        let waiting = pending
            .into_iter()
            .map(|group| group.wait(supervision, stop.clone(), Arc::clone(&classes)));
        tokio::select! {
            finished = join_ordered(waiting) => finished,
            () = show_server_metrics(observer.as_ref(), starts, live) => Vec::new(),
        }
    });
    // Fetch the reports after the final scrape, so that these requests are not counted as load.
    let observed = observer.map(|observer| observer.finish(stop));
    let merging = finished.into_iter().map(|(mut group, status)| {
        // An owned group is deleted next, so a signal must not cancel the retries for its reports.
        let stop = match supervision {
            Supervision::Owned => StopSignal::new(),
            _ => stop.clone(),
        };
        async move {
            let (outcome, has_failed) = merge(&mut group.running, status, &stop).await;
            ((group, has_failed), outcome)
        }
    });
    let (groups, outcomes): (Vec<_>, Vec<_>) =
        runtime.block_on(join_ordered(merging)).into_iter().unzip();
    let server = observed.map(|observed| combined_server_results(&observed, &outcomes, &classes));
    let merged = groups
        .into_iter()
        .zip(outcomes)
        .map(|((mut group, has_failed), outcome)| {
            let missing = outcome
                .as_ref()
                .ok()
                .and_then(GroupResult::describe_missing);
            MergedGroup {
                report: outcome.and_then(|outcome| {
                    let mut report =
                        group.build_report(outcome, server.as_ref(), supervision, live)?;
                    group.run.add_observation(&mut report, &classes);
                    Ok(report)
                }),
                inputs: ConclusionInputs {
                    missing,
                    ..ConclusionInputs::default()
                },
                running: group.running,
                run: group.run,
                has_failed,
            }
        });
    merged.collect()
}

impl PendingGroup {
    /// The status is `Ok(true)` if all runners have finished. Adds the classes that the runners stream to `all_classes`.
    async fn wait(
        mut self,
        supervision: Supervision,
        stop: StopSignal,
        all_classes: Arc<SeriesClasses>,
    ) -> (Self, Result<bool, ExitError>) {
        let print = |text: &str| terminal::print_message(text);
        let (running, job) = (&mut self.running, &self.run.job);
        let (store, start_time) = (running.store(), running.start_time());
        // Runners must not outlive the process that would abort them.
        let stops_runners = supervision == Supervision::Owned
            || self.plan.as_ref().is_some_and(Plan::accepts_commands);
        let timeout = job.timeout;
        let (classes, abort) = (Arc::default(), StopSignal::new());
        let thresholds = LiveThresholds::new(
            &job.thresholds,
            job.load.interval,
            Arc::clone(&classes),
            &abort,
        );
        let observing = observe_from(
            running.start_time(),
            self.run.observation.clone(),
            thresholds.clone(),
        );
        let observing = tokio::spawn(observing);
        let finished = async {
            if stops_runners {
                running.supervise(timeout, &stop, &mut || {}, &print).await
            } else {
                running.wait(timeout, &stop, &print).await
            }
        };
        let Some(plan) = self.plan.as_ref().filter(|plan| plan.streams_intervals) else {
            let status = finished.await;
            observing.abort();
            self.run.end_observation();
            return (self, status);
        };
        let mut feed = thresholds.feed(&abort);
        let exporters = self.run.exporters.interval_sender();
        let mut on_event = |phase: &str, event: PhaseEvent| {
            if let PhaseEvent::Interval(interval) = &event {
                exporters.send(interval);
            }
            // A failure after a signal is not the reason for the end.
            if stop.is_stopped() {
                abort.stop();
            }
            if event.apply_to(&mut feed, phase) {
                print(&format!(
                    "a threshold failed: aborting runner group {}",
                    plan.name
                ));
            }
        };
        let coordinator = Coordinator {
            store,
            plan,
            classes: &classes,
            stop: &abort,
        };
        let (status, stream) = coordinator.run(start_time, finished, &mut on_event).await;
        observing.abort();
        self.run.end_observation();
        all_classes.import(classes.export());
        self.live_results = Some((thresholds, stream));
        (self, status)
    }

    fn build_report(
        &mut self,
        outcome: GroupResult,
        server: Option<&ServerResults>,
        supervision: Supervision,
        live: &LiveView,
    ) -> Result<Report, ExitError> {
        let job = &mut self.run.job;
        for excerpt in outcome.log_excerpts() {
            live.print_message(&excerpt);
        }
        if job.load.raw && !outcome.plan.raw_data {
            live.print_message(&format!(
                "runner group {} ran without --raw-data, so its reports contain no per-request data", outcome.plan.name
            ));
        }
        let mut evaluated = outcome.into_report()?;
        match server {
            Some(server) => evaluated.add_server_metrics(&server.metrics, &server.findings),
            None if supervision == Supervision::Owned => {}
            None => evaluated.skip_server_thresholds(),
        }
        let (mut report, thresholds) = evaluated.into_parts();
        if let Some(server) = server {
            report.environment.extend(server.environment.clone());
        }
        let planned = std::mem::replace(&mut job.thresholds, thresholds);
        if let Some((live_thresholds, stream)) = &self.live_results {
            report.findings.extend(stream.finding());
            if stream.covers(&report) || live_thresholds.has_aborted() {
                // Replace the results from the reports' intervals.
                report.thresholds.clear();
                report
                    .findings
                    .retain(|finding| finding.code != code::THRESHOLD_WINDOW);
                live_thresholds.add_results(&mut report);
                job.thresholds.extend(
                    planned
                        .into_iter()
                        .filter(|spec| !spec.options().is_empty()),
                );
            } else {
                report.findings.push(Finding::warning(
                    code::RUNNER_GROUP_LOST_INTERVALS,
                    LOST_INTERVALS,
                ));
            }
        }
        let elapsed = start_time(&report).elapsed().unwrap_or_default();
        let expired = job.timeout.filter(|timeout| {
            supervision == Supervision::Owned && !report.is_completed() && elapsed >= *timeout
        });
        report.findings.extend(expired.map(timeout_finding));
        Ok(report)
    }
}

/// Starts to observe the components just before the runners start.
async fn observe_from(
    start: impl Future<Output = SystemTime>,
    observation: Option<Arc<Observation>>,
    thresholds: LiveThresholds,
) {
    if let Some(observation) = observation {
        let start = start.await;
        let delay = start.duration_since(SystemTime::now()).unwrap_or_default();
        let scheduled = (Instant::now() + delay).checked_sub(start.elapsed().unwrap_or_default());
        tokio::time::sleep(delay.saturating_sub(BASELINE_LEAD)).await;
        observation.begin(&thresholds, scheduled).await;
    }
}

fn start_time(report: &Report) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_micros(report.start_unix_us)
}

/// Also returns the value of [`MergedGroup::has_failed`].
async fn merge(
    group: &mut RunningGroup,
    status: Result<bool, ExitError>,
    stop: &StopSignal,
) -> (Result<GroupResult, ExitError>, bool) {
    match status {
        Ok(is_finished) => {
            let merged = group.merge_reports(is_finished, stop).await;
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

/// Prints and exports the result of each group.
pub(super) fn finish(
    groups: Vec<MergedGroup>,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let has_several = groups.len() > 1;
    let (mut exit, mut failure) = (Exit::Success, None);
    for group in groups {
        let name = group.running.name();
        match group.report {
            Ok(report) => {
                if has_several {
                    live.print_message(&format!("--- runner group {name}"));
                }
                if let Some(missing) = &group.inputs.missing {
                    live.print_message(missing);
                }
                let start = start_time(&report);
                let window = (start, start + Duration::from_nanos(report.length_ns));
                let finished = group.run.finish(report, window, &group.inputs, stop, live);
                if exit == Exit::Success {
                    exit = finished.exit;
                }
            }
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
        None => Ok(exit),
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
    classes: &SeriesClasses,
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
    server.add_latency_breakdown(Some(observed), phases, classes);
    if outcomes.len() > 1 && has_metrics {
        server.findings.push(Finding::info(
            code::SERVER_OF_ALL_GROUPS,
            "server metrics cover all runner groups combined".to_owned(),
        ));
    }
    server
}
