//! Turns the merged reports of a group into the report of its run.

use std::time::{Duration, SystemTime};

use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{EndState, Finding, Report};
use kperf_results::{names::code, threshold::ThresholdSpec};
use kperf_run::{Measured, Run, StopReason, output::live_progress::LiveView};

use super::{GroupResult, LOST_INTERVALS, StreamSummary};

pub(super) fn build(
    result: Result<GroupResult, ExitError>,
    stream: Option<&StreamSummary>,
    run: &mut Run,
    live: &LiveView,
) -> Result<Measured, ExitError> {
    let stop_reason = run.stop_reason();
    let mut measured = result
        .and_then(|result| merge(result, stream, run, live))
        .map_err(|error| explain_missing_reports(error, stop_reason))?;
    if let Some(missing) = &measured.missing {
        live.print_message(missing);
    }
    // A signal or a timeout explains the missing runners, which the findings still name.
    let is_stopped = matches!(
        stop_reason,
        Some(StopReason::Signal | StopReason::Timeout(_))
    );
    if is_stopped {
        let had_missing_runners = measured.missing.take().is_some();
        if had_missing_runners && measured.report.is_completed() {
            measured.report.ended = EndState::Interrupted.to_string();
        }
    }
    Ok(measured)
}

/// Runners that are stopped before their start deliver no report, so the stop is the cause of that error.
fn explain_missing_reports(error: ExitError, stop_reason: Option<StopReason>) -> ExitError {
    let (exit, cause) = match stop_reason {
        _ if error.exit != Exit::Failure => return error,
        Some(StopReason::Signal) => (Exit::Interrupted, "interrupted".to_owned()),
        Some(StopReason::Timeout(limit)) => (
            Exit::NotPassed,
            format!("timed out after {} s (--timeout)", limit.as_secs_f64()),
        ),
        Some(StopReason::Threshold) | None => return error,
    };
    exit.with_error(
        error
            .error
            .context(format!("{cause}; nothing was measured")),
    )
}

fn merge(
    result: GroupResult,
    stream: Option<&StreamSummary>,
    run: &mut Run,
    live: &LiveView,
) -> Result<Measured, ExitError> {
    for excerpt in result.log_excerpts() {
        live.print_message(&excerpt);
    }
    if run.job.load.raw && !result.plan.raw_data {
        live.print_message(&format!(
            "runner group {} ran without --raw-data, so its reports contain no per-request data",
            result.plan.name
        ));
    }
    run.ledger.upserts().has_runner_leftovers |= result.has_leftovers;
    run.classes.import(result.classes.export());
    let missing = result.describe_missing();
    let (mut report, thresholds) = result.into_report()?.into_parts();
    let planned = std::mem::replace(&mut run.job.thresholds, thresholds);
    if let Some(stream) = stream {
        add_live_thresholds(&mut report, stream, planned, run);
    }
    let start = SystemTime::UNIX_EPOCH + Duration::from_micros(report.start_unix_us);
    run.period
        .set_bounds(start, start + Duration::from_nanos(report.length_ns));
    Ok(Measured {
        missing,
        ..report.into()
    })
}

/// Replaces the results from the reports' intervals with those from the streamed intervals, if these are complete.
fn add_live_thresholds(
    report: &mut Report,
    stream: &StreamSummary,
    planned: Vec<ThresholdSpec>,
    run: &mut Run,
) {
    report.findings.extend(stream.finding());
    if !stream.covers(report) && !run.thresholds.has_aborted() {
        let finding = Finding::warning(code::RUNNER_GROUP_LOST_INTERVALS, LOST_INTERVALS);
        return report.findings.push(finding);
    }
    report.thresholds.clear();
    report
        .findings
        .retain(|finding| finding.code != code::THRESHOLD_WINDOW);
    run.thresholds.add_results(report);
    // A threshold with options, such as a window, is a live threshold.
    run.job.thresholds.retain(|spec| spec.options().is_empty());
    let live_specs = planned
        .into_iter()
        .filter(|spec| !spec.options().is_empty());
    run.job.thresholds.extend(live_specs);
}
