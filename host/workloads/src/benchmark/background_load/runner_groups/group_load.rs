//! Runs the group of one load, and records its results in the benchmark's report.

use std::sync::Arc;

use kperf_cluster::Session;
use kperf_engine::StopSignal;
use kperf_formats::report_names::MetricName;
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{self as report, ConditionKind, EndState, LoadGeneratorStatus, Severity};
use kperf_results::{
    names::{code, metric},
    report_builder::{MeasuredPhase, PLUGIN_FAILURE_PREFIX, is_derived_finding},
    threshold::load_distributions,
    workflow_results,
};
use kperf_run::{
    Period,
    cleanup::{CleanupOptions, CleanupOutcome},
    output::{live_progress::LiveView, run_exporters::IntervalSender},
    record_group_collections,
};
use kperf_runtime::{Failure, benchmark::LoadOutcome};
use tokio::sync::oneshot;

use super::{PHASE_DISTRIBUTIONS, exit_to_failure};
use crate::{
    benchmark::{
        background_load::{
            handle::load_outcome, limits::LoadPermit, load_request::phase_name,
            standby::StartHandshake,
        },
        progress::ProgressDisplay,
        result_recorder::{Recorder, RunnerGroupInfo},
    },
    runner_group::{
        Callbacks, Collected, Ending, Group, GroupResult, LOST_INTERVALS, OnInterrupt, PhaseEvent,
        Placement, RunningGroup, START_TIMEOUT, StreamSummary, Supervisor, dispose,
    },
};

/// A load that a runner group sends.
pub(super) struct GroupLoad {
    pub(super) name: String,
    pub(super) group: Group,
    /// Whether the benchmark has started the load. Until then, runners on standby wait.
    pub(super) is_released: bool,
    pub(super) classes: Arc<SeriesClasses>,
    pub(super) exporters: IntervalSender,
    pub(super) placement: Placement,
    pub(super) session: Arc<Session>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) progress: Arc<ProgressDisplay>,
    pub(super) cleanup: CleanupOptions,
    pub(super) stop: StopSignal,
    /// The load's share of the limits on runners. `None` once its runners have exited.
    pub(super) permit: Option<LoadPermit>,
    /// The run's measured period, if it must start when the runners start.
    pub(super) period_to_open: Option<Period>,
}

impl GroupLoad {
    /// Runs the group, sends its outcome, and deletes it. `recorded_tx` is dropped once the report has the results.
    pub(super) async fn run(
        mut self,
        mut on_event: impl FnMut(&str, PhaseEvent) + Send,
        handshake: StartHandshake,
        outcome_tx: oneshot::Sender<Result<LoadOutcome, Failure>>,
        recorded_tx: oneshot::Sender<()>,
    ) -> CleanupOutcome {
        let cluster = self.session.cluster();
        let started = self.placement.start(&self.group, cluster, &self.stop).await;
        let mut running = match started {
            Ok(running) => running,
            Err(failed) => {
                // The receiver may have been dropped.
                outcome_tx.send(Err(exit_to_failure(&failed))).ok();
                return match failed.exit {
                    Exit::Leftovers => CleanupOutcome::leftovers(failed.to_string()),
                    _ => CleanupOutcome::default(),
                };
            }
        };
        let collected = self.supervise(&mut running, &mut on_event, handshake).await;
        // Thresholds on the whole run no longer wait for this load.
        drop(on_event);
        let result = collected
            .result
            .and_then(|outcome| self.record_outcome(outcome, &collected.stream));
        // Runners on standby for a load that never started are not missing.
        let is_unused =
            self.group.bundle.plan.is_on_standby && !self.is_released && self.stop.is_stopped();
        if let Err(failed) = &result
            && !is_unused
        {
            let message = format!("{}: {failed}", self.name);
            self.recorder
                .add_finding(Severity::Error, code::LOAD_RUNNERS, message);
            self.recorder.record(ConditionKind::MissingRunners);
        }
        if result.is_ok() {
            // All runners have exited, so the plugin may start as many new runners as soon as it has the outcome. After
            // a failure, some runners may remain until they are deleted.
            self.permit = None;
        }
        outcome_tx
            .send(result.map_err(|failed| exit_to_failure(&failed)))
            .ok();
        drop(recorded_tx);
        // Dropping a local group kills its processes and removes its files.
        let RunningGroup::Cluster { cluster, group } = &running else {
            return CleanupOutcome::default();
        };
        let has_unread_reports = collected.ending == Ending::UnreadReports && !is_unused;
        let is_plain = true;
        dispose(
            cluster,
            group,
            self.cleanup,
            has_unread_reports,
            &LiveView::new(is_plain, &self.group.printer),
        )
        .await
    }

    /// Starts runners on standby when they are released, waits for the runners, and merges their reports.
    async fn supervise(
        &mut self,
        running: &mut RunningGroup,
        on_event: &mut (dyn FnMut(&str, PhaseEvent) + Send),
        handshake: StartHandshake,
    ) -> Collected {
        let supervisor = Supervisor {
            plan: &self.group.bundle.plan,
            classes: &self.classes,
            warnings: &self.group.printer,
            stop: &self.stop,
            interrupt: &self.stop,
            on_interrupt: OnInterrupt::Terminate {
                start_timeout: START_TIMEOUT,
            },
            log: &|text| self.progress.set_step(text, 0, 0),
        };
        let (mut ready_tx, mut started_tx) = (Some(handshake.ready_tx), Some(handshake.started_tx));
        let release = async {
            self.is_released = handshake.release_rx.await.is_ok();
            self.is_released
        };
        let callbacks = Callbacks {
            on_ready: &mut || notify(&mut ready_tx),
            on_start: &mut || notify(&mut started_tx),
            on_event,
        };
        let period = self.period_to_open.take();
        let opening = period.map(|period| period.open_at(running.start_time()));
        let supervised = supervisor.run(running, release, callbacks).await;
        drop(opening);
        let collected = supervised.collect(running, &StopSignal::new()).await;
        // The load may have been shorter than the poll interval.
        if collected
            .result
            .as_ref()
            .is_ok_and(|result| result.start.is_some())
        {
            notify(&mut started_tx);
        }
        collected
    }

    /// Adds the runners' measurements to the report of the run.
    fn record_outcome(
        &self,
        group_outcome: GroupResult,
        stream: &StreamSummary,
    ) -> Result<LoadOutcome, ExitError> {
        let count = group_outcome.plan.count;
        self.classes.import(group_outcome.classes.export());
        for excerpt in group_outcome.log_excerpts() {
            self.progress.print_message(excerpt);
        }
        let missing: Vec<String> = group_outcome
            .missing()
            .map(|line| {
                let reason = line.missing.as_deref().unwrap_or_default();
                format!("{}: {reason}", line.name)
            })
            .collect();
        let ledger = self.session.gate().ledger();
        ledger.upserts().has_runner_leftovers |= group_outcome.has_leftovers;
        let has_all_reports = group_outcome.has_all_reports();
        let report = group_outcome.into_report()?;
        let mut merged = report.report;
        record_group_collections(&self.session, &merged, has_all_reports);
        merged.findings.extend(stream.finding());
        if self.group.bundle.plan.streams_intervals && !stream.covers(&merged) {
            let message = format!("{}: {LOST_INTERVALS}", self.name);
            self.recorder
                .add_final_finding(Severity::Error, code::LOAD_RUNNERS, message);
            self.recorder.record(ConditionKind::MissingRunners);
        }
        self.remove_run_level_results(&mut merged);
        let phases = to_run_phases(&self.name, &merged);
        if !self.group.bundle.plan.streams_intervals {
            self.export_intervals(&merged, &phases);
        }
        let mut outcome = load_outcome(&phases);
        if !missing.is_empty() && EndState::parse(&outcome.ended) == Some(EndState::Completed) {
            outcome.ended = EndState::Failed.to_string();
            outcome.reason = format!(
                "no report from {} of {count} runners: {}",
                missing.len(),
                missing.join("; ")
            );
            let message = format!("{}: {}", self.name, outcome.reason);
            self.recorder
                .add_final_finding(Severity::Error, code::LOAD_RUNNERS, message);
            self.recorder.record(ConditionKind::MissingRunners);
        }
        self.recorder.add_runner_group(RunnerGroupInfo {
            load: self.name.clone(),
            placement: self.placement.as_str(),
            count,
            reported: count as usize - missing.len(),
            start_skew_seconds: merged.metric(metric::START_SKEW),
        });
        self.record_results(phases, merged);
        Ok(outcome)
    }

    /// Removes the metrics and findings that the run derives or reports itself.
    fn remove_run_level_results(&self, merged: &mut report::Report) {
        // The report derives the results of workflows and the warnings about errors from the phases of the whole run.
        merged
            .metrics
            .retain(|metric| !workflow_results::is_derived_from_phases(&metric.name));
        // The run evaluates the user's thresholds. Those of the runners only request distributions.
        merged.findings.retain(|finding| {
            !is_derived_finding(finding) && finding.code != code::THRESHOLD_INCONCLUSIVE
        });
        // The server's warnings belong to the run, so that several loads do not repeat them.
        for warning in merged
            .findings
            .extract_if(.., |finding| finding.code == code::TARGET_SERVER_WARNING)
        {
            self.recorder.add_finding(
                Severity::Warning,
                code::TARGET_SERVER_WARNING,
                warning.message,
            );
        }
    }

    /// Records the phases, the findings that no phase has taken, and the metrics.
    fn record_results(&self, phases: Vec<MeasuredPhase>, merged: report::Report) {
        let is_multi_phase = phases.len() > 1;
        for phase in phases {
            self.recorder.add_phase(phase);
        }
        for finding in merged.findings {
            if is_multi_phase && !finding.code.starts_with(PLUGIN_FAILURE_PREFIX) {
                let message = format!("{}: {}", self.name, finding.message);
                let severity = finding.severity().unwrap_or(Severity::Info);
                self.recorder.add_finding(severity, &finding.code, message);
            }
        }
        for metric in merged.metrics {
            // The report computes these metrics for the whole run.
            if matches!(
                &MetricName(&metric.name),
                metric::ACHIEVED_RATE | metric::RECEIVED_RATE | metric::REQUEST_THROUGHPUT
            ) {
                continue;
            }
            let mut labels = metric.labels;
            labels.insert("load".to_owned(), self.name.clone());
            self.recorder
                .add_metric(metric.name, metric.value, metric.unit, labels);
        }
    }

    /// `phases` are those of `merged`, with their names in the run.
    fn export_intervals(&self, merged: &report::Report, phases: &[MeasuredPhase]) {
        for (own, renamed) in merged.phases.iter().zip(phases) {
            let intervals = merged.intervals.iter();
            for interval in intervals.filter(|interval| interval.phase == own.name) {
                self.exporters.send_stored(report::Interval {
                    phase: renamed.report.name.clone(),
                    ..interval.clone()
                });
            }
        }
    }
}

fn notify(sender: &mut Option<oneshot::Sender<()>>) {
    if let Some(sender) = sender.take() {
        // The receiver may have been dropped.
        sender.send(()).ok();
    }
}

/// Returns the phase's name, if the profile sets one.
pub(super) fn explicit_name(phase: &str, index: usize) -> Option<&str> {
    let is_default = phase == "load" || phase == format!("load-{}", index + 1);
    (!is_default).then_some(phase)
}

/// Converts the phases of a merged report to phases of the run, named after their load.
fn to_run_phases(load: &str, merged: &report::Report) -> Vec<MeasuredPhase> {
    let is_multi_phase = merged.phases.len() > 1;
    let phases = merged.phases.iter().enumerate();
    phases
        .map(|(index, phase)| MeasuredPhase {
            report: report::Phase {
                name: phase_name(
                    load,
                    explicit_name(&phase.name, index),
                    index,
                    is_multi_phase,
                ),
                ..phase.clone()
            },
            generator_status: merged
                .load_generator_status()
                .unwrap_or(LoadGeneratorStatus::Degraded),
            facts: merged.facts.for_phase(&phase.name).attributed_to(None),
            findings: {
                // In a load with several phases, only failures can be attributed to a phase.
                let phase_findings = merged.findings.iter().filter(|finding| {
                    match finding.code.starts_with(PLUGIN_FAILURE_PREFIX) {
                        true => phase.end_state() == Some(EndState::Failed),
                        false => !is_multi_phase,
                    }
                });
                phase_findings.cloned().collect()
            },
            error_messages: {
                let prefix = is_multi_phase.then(|| format!("{}: ", phase.name));
                MeasuredPhase::error_messages_from(&merged.findings, &prefix.unwrap_or_default())
            },
            users: Vec::new(),
            distributions: if is_multi_phase {
                load_distributions(merged, &phase.name)
            } else {
                let distributions = merged.distributions.iter();
                distributions
                    .filter(|distribution| {
                        PHASE_DISTRIBUTIONS.contains(&&MetricName(&distribution.name))
                    })
                    .cloned()
                    .collect()
            },
        })
        .collect()
}
