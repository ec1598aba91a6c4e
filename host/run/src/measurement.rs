//! The measurement stage: runs the workloads, and meanwhile monitors the API servers and the observed components.

use kperf_monitoring::{
    diagnosis::Load,
    server_metrics::{self, ClientRequests, Observations, Observer, request_labels::SeriesClasses},
};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{ConditionKind, EndState, Finding, Report};
use kperf_results::{
    estimate::idle_time_note, local_processes::PREVIEW_KEY, names::code,
    report_builder::MeasuredPhase,
};
use run_result::rates::measured;

use super::{
    Run, StopReason, control_plane_facts,
    workload::{ActiveRun, Measurement, RunState},
};
use crate::output::{live_progress::LiveView, run_exporters};

/// Stores a report, or the reason why there is none, in each run. Returns an error if no run has started to measure.
pub(super) fn measure(
    runs: &mut [ActiveRun<impl Measurement>],
    live: &mut LiveView,
) -> Result<(), ExitError> {
    let Some(invocation) = runs.first().map(|active| active.run.job.invocation.clone()) else {
        return Ok(());
    };
    for active in runs.iter_mut() {
        active.measurement.prepare(&active.run, live)?;
    }
    let observer = start_observer(runs);
    invocation.signals.disable_early_exit();
    for active in runs.iter_mut() {
        if let Err(error) = active.measurement.start(&active.run) {
            active.state = RunState::Failed(error);
        }
    }
    for active in in_progress(runs) {
        if let Err(error) = active.measurement.measure(&mut active.run, live) {
            active.state = RunState::Failed(error);
        }
        active.run.period.close();
    }
    // A timeout or an abort applies only to the workload, so only a signal shortens the last scrape. The scrape precedes
    // the requests that fetch reports or clean up.
    let observations = observer.map(|observer| observer.finish(invocation.shutdown.signal()));
    for active in in_progress(runs) {
        active.state = match active.measurement.report(&mut active.run, live) {
            Ok(Some(measured)) => RunState::Measured(Box::new(measured)),
            Ok(None) => RunState::Detached,
            Err(error) => RunState::Failed(error),
        };
    }
    add_server_metrics(observations.as_ref(), runs);
    for active in runs {
        complete_report(active, live);
    }
    Ok(())
}

fn in_progress<M>(runs: &mut [ActiveRun<M>]) -> impl Iterator<Item = &mut ActiveRun<M>> {
    runs.iter_mut()
        .filter(|active| matches!(active.state, RunState::InProgress))
}

/// Adds the findings and the metrics that do not depend on the workload, and passes the report back to the workload.
fn complete_report(active: &mut ActiveRun<impl Measurement>, live: &LiveView) {
    let (run, Some(measured)) = (&active.run, active.state.measured_mut()) else {
        return;
    };
    run.job.input_warnings.add_to(&mut measured.report);
    record_timeout(run, &mut measured.report);
    if let Some(plane) = run.target.control_plane() {
        control_plane_facts::add_to(&mut measured.report, &run.job.setup, plane);
    }
    if run.job.previews_control_plane {
        let environment = &mut measured.report.environment;
        environment.insert(PREVIEW_KEY.to_owned(), true.to_string());
    }
    run.add_observation(&mut measured.report);
    run.add_start_times(measured);
    let note = idle_time_note(&measured.report);
    measured.report.findings.extend(note);
    if let Err(error) = active.measurement.store(measured, run) {
        live.warn(format_args!("{error:#}"));
    }
    if measured.exit == Exit::Output {
        live.print_message(&run_exporters::save_fallback_report(&measured.report));
    }
}

/// Starts one observer of the API servers for all runs, and waits for its first scrape.
fn start_observer(runs: &[ActiveRun<impl Measurement>]) -> Option<Observer> {
    let first = &runs.first()?.run;
    let thresholds: Vec<_> = runs
        .iter()
        .flat_map(|active| active.run.job.thresholds.clone())
        .collect();
    let mut observer = Observer::start(
        &first.target.server,
        first.has_own_simulator(),
        first.job.server,
        &thresholds,
        &first.job.invocation.shutdown,
    )?;
    observer.wait_until_ready();
    for active in runs {
        active.run.period.set_servers(observer.handle());
    }
    Some(observer)
}

/// Adds the servers' metrics for all runs together to each report, and compares them with the requests that the runs have sent.
fn add_server_metrics(
    observations: Option<&Observations>,
    runs: &mut [ActiveRun<impl Measurement>],
) {
    let has_several = runs.len() > 1;
    let (mut results, classes) = (Vec::new(), SeriesClasses::default());
    for active in runs {
        if let Some(measured) = active.state.measured_mut() {
            classes.import(active.run.classes.export());
            results.push(measured);
        }
    }
    let complete = results.iter().filter(|measured| measured.has_all_requests);
    let mut requests = ClientRequests::default();
    for measured in complete.clone() {
        requests.add_report(&measured.report, &classes);
    }
    let phases = complete.flat_map(|measured| &measured.report.phases);
    let sent = Load::new(phases, |series| classes.key(series)).totals_by_type();
    let all_phases = results.iter().flat_map(|measured| &measured.report.phases);
    let load = Load::new(measured::phases(all_phases), |series| classes.key(series));
    let mut servers = observations
        .map(|observations| server_metrics::results(observations, &requests, &load))
        .unwrap_or_default();
    if has_several && !servers.metrics.is_empty() {
        let message = "server metrics cover all runner groups combined";
        servers
            .findings
            .push(Finding::info(code::SERVER_OF_ALL_GROUPS, message));
        servers.facts.record(ConditionKind::ScrapesCoverOtherGroups);
    }
    for measured in results {
        servers.add_to(&mut measured.report);
        if measured.has_all_requests {
            server_metrics::add_latency_breakdown(
                &mut measured.report,
                observations,
                sent.clone(),
                &classes,
            );
        }
    }
}

impl Run {
    /// Adds the results of the live thresholds, and the distributions that the other thresholds need.
    pub fn add_threshold_data(&mut self, report: &mut Report, phases: &[MeasuredPhase]) {
        // A benchmark may have added thresholds.
        self.job.thresholds = self.thresholds.run_specs();
        self.thresholds
            .add_distributions(report, phases, &self.job.thresholds_and_measured());
        self.thresholds.add_results(report);
    }
}

fn record_timeout(run: &Run, report: &mut Report) {
    // The work may have completed just as the timeout expired.
    if let Some(StopReason::Timeout(limit)) = run.stop_reason()
        && report.end_state() == Some(EndState::Interrupted)
    {
        let message = format!(
            "the run timed out after {} s (--timeout)",
            limit.as_secs_f64()
        );
        let finding = Finding::error(code::RUN_TIMEOUT, message);
        report.findings.push(finding);
        report.facts.record(ConditionKind::TimedOut);
    }
}
