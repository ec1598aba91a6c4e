//! Loads sent by runner groups: pods in the cluster, or local processes.
//!
//! Each load has its own group. The runners' measurements are added to the run's report as if this process had recorded
//! them. The group is deleted when the load or the run ends.
//!
//! Runners' requests bypass this process, so its gate cannot deny them. A group therefore starts only if the
//! benchmark's grants cover every permission that the profile needs, and pods get a service account with exactly those
//! permissions.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{OUTER_RUN_LABEL, RunId, Session, session::cleanup::CleanupReport};
use kperf_engine::{StopSignal, histogram::TimeHistogram};
use kperf_pods::runner_group::delete_namespace;
use kperf_report::{self as report, EndState, LoadGeneratorStatus, Severity};
use kperf_results::{
    overall_result::RUNNERS_FAILED,
    report_builder::{MeasuredPhase, PLUGIN_FAILURE_PREFIX},
    workflow_results,
};
use kperf_runtime::{
    Failure,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use run_result::SERVER_WARNING;
use run_result::workflow;
use serde_json::json;
use tokio::sync::oneshot;

use super::{
    LoadRequest,
    handle::{RunningLoad, load_outcome},
    invalid_load,
    limits::{LoadPermit, Senders},
    phase_name,
};
use crate::{
    benchmark::{
        host_state::{Host, to_plugin_failure},
        progress::ProgressDisplay,
        result_recorder::{LoadInfo, Recorder, RunnerGroupInfo},
    },
    input::{
        overrides::Overrides,
        profile::{self, ResolvedProfile},
    },
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
    run::cleanup::print_cleanup_report,
    runner_group::{
        Group, GroupOptions, GroupResult, KindSource, Placement, prepare, to_name_prefix,
    },
};

/// Maximum number of raw exchanges to record, as (all runners, one runner). The kperf result needs them to list errors.
/// Longer loads only count errors by class, unless the user requests raw data.
const MAX_RAW_EXCHANGES: (u64, u64) = (1_000_000, 100_000);
/// This many exchanges always fit into one part of a runner's report.
const EXCHANGES_PER_PART: u64 = 20_000;
/// A group name has at most 40 bytes. The remaining bytes identify the run and the load.
const MAX_NAME_PREFIX_BYTES: usize = 26;

/// The result of cleaning up a group after its load.
pub(super) struct GroupCleanup {
    run: RunId,
    report: CleanupReport,
    /// The group's name, if the user chose to keep the group.
    retained_group: Option<String>,
}

impl Host {
    /// Starts a load in a runner group. Returns once the runners are sending.
    pub(super) async fn start_group(
        &self,
        placement: &Placement,
        request: LoadRequest,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let senders = Senders::for_placement(placement);
        let limits = &self.loads.limits;
        let permit = limits.acquire(&request.name, request.runners, senders)?;
        let group = self.prepare(placement, &request).await?;
        self.check_load_grants(&request.name, &request.profile, group.phases())?;
        for grant in &group.grants {
            self.session
                .authorize_grant(grant)
                .map_err(to_plugin_failure)?;
        }
        self.recorder
            .add_load(LoadInfo::new(&request.text, request.runners));
        let stop = StopSignal::new();
        let (started_tx, started_rx) = oneshot::channel();
        let (outcome_tx, outcome_rx) = oneshot::channel();
        let load = GroupLoad {
            name: request.name,
            group,
            placement: placement.clone(),
            session: Arc::clone(&self.session),
            recorder: Arc::clone(&self.recorder),
            progress: Arc::clone(&self.progress),
            keep: self.benchmark.keep,
            cleanup_timeout: self.benchmark.cleanup_timeout,
            stop: stop.clone(),
            permit: Some(permit),
        };
        let task = tokio::spawn(load.run(started_tx, outcome_tx));
        self.loads.groups.lock().push((stop.clone(), task));
        RunningLoad::wait_for_start(stop, started_rx, outcome_rx, &self.session, |load, _| {
            load.stop()
        })
        .await
    }

    async fn prepare(
        &self,
        placement: &Placement,
        request: &LoadRequest,
    ) -> Result<Group, Failure> {
        let LoadRequest { name, runners, .. } = request;
        let invalid = |reason: &dyn std::fmt::Display| invalid_load(name, reason);
        let (index, seed) = self.loads.next_seed();
        let parts = report_parts(&request.resolved, *runners);
        let wants_raw = self.loads.engine.config.raw;
        let options = GroupOptions {
            seed: Some(seed),
            access: Some(self.session.gate().access()),
            raw_data: wants_raw || parts.is_some(),
            kinds: KindSource::Benchmark(self.loads.engine.target.clone()),
            ..placement.options()
        };
        let run = self.session.run().as_str();
        let profile = profile::yaml_to_json(&request.text).map_err(|error| invalid(&error))?;
        let mut file = json!({
            "count": runners,
            "loadProfile": profile,
            // If this process is killed, the run's cleanup finds the group's objects by this label.
            "labels": {OUTER_RUN_LABEL: run},
        });
        if let Some(parts) = parts.filter(|_| !wants_raw) {
            file["reportParts"] = parts.into();
        }
        let file = profile::parse_group(
            &file.to_string(),
            &request.base_path,
            false,
            &Overrides::default(),
        );
        let mut file = file.map_err(|error| invalid(&error))?;
        file.profile.files.clone_from(&request.profile.files);
        file.profile.scope = request.profile.resolved_scope();
        let group_name = group_name(name, run, index);
        let plugins = Arc::clone(&self.loads.plugins);
        // Blocking: this compiles plugins and may run them.
        let prepared = tokio::task::spawn_blocking(move || {
            prepare(file, &group_name, options, &mut plugins.lock())
        });
        let group = match prepared.await {
            Ok(group) => group.map_err(|failed| invalid(&failed))?,
            Err(error) => return Err(failure("failed", format!("load `{name}`: {error}"))),
        };
        self.session
            .gate()
            .load_objects()
            .runner_grants
            .extend(group.grants.clone());
        for warning in &group.warnings {
            let message = format!("{name}: {warning}");
            self.recorder
                .add_finding(Severity::Warning, "load/profile", message);
        }
        Ok(group)
    }

    /// Stops the groups that are still running and prints what was deleted. Returns whether there are unintended
    /// leftovers.
    pub(super) async fn finish_groups(&self, placement: &Placement, live: &LiveView) -> bool {
        let started = std::mem::take(&mut *self.loads.groups.lock());
        for (stop, _) in &started {
            stop.stop();
        }
        let mut has_leftovers = false;
        let mut any_retained = false;
        for (_, task) in started {
            let cleanup = match task.await {
                Ok(cleanup) => cleanup,
                Err(error) => {
                    live.print_message(&format!(
                        "internal error while managing a runner group: {error}"
                    ));
                    has_leftovers = true;
                    continue;
                }
            };
            print_cleanup_report(&cleanup.report, &cleanup.run, live);
            has_leftovers |= !cleanup.report.is_complete();
            if let Some(group) = cleanup.retained_group {
                any_retained = true;
                let message = format!(
                    "cleanup of runner group {group} skipped; run `kperf-host rg delete {}` to delete it",
                    kperf_text::shell_quote(&group)
                );
                self.recorder
                    .add_final_finding(Severity::Info, "cleanup/kept", message);
            }
        }
        if let Placement::Cluster { namespace, .. } = placement
            && !any_retained
        {
            let cluster = self.session.cluster();
            let timeout = self.benchmark.cleanup_timeout;
            match delete_namespace(cluster, namespace, timeout).await {
                Ok(true) => live.print_message(&format!("deleted namespace {namespace}")),
                Ok(false) => {}
                Err(error) => {
                    live.print_message(&error.to_string());
                    has_leftovers = true;
                }
            }
        }
        if has_leftovers {
            let message =
                "a runner group has leftover objects; run `kperf-host rg delete` to retry";
            let recorder = &self.recorder;
            recorder.add_final_finding(Severity::Error, "cleanup/left", message.to_owned());
        }
        has_leftovers
    }
}

/// Returns the number of report parts that a runner needs for all raw exchanges, or `None` if there may be too many
/// exchanges.
fn report_parts(resolved: &ResolvedProfile, runners: u32) -> Option<u64> {
    let totals: Option<Vec<u64>> = resolved.phases.iter().map(|phase| phase.total).collect();
    let per_runner = totals?
        .iter()
        .fold(0_u64, |sum, total| sum.saturating_add(*total));
    let overall = per_runner.saturating_mul(runners.into());
    let fits = overall <= MAX_RAW_EXCHANGES.0 && per_runner <= MAX_RAW_EXCHANGES.1;
    fits.then_some(1 + per_runner / EXCHANGES_PER_PART)
}

/// Returns a group name that is unique across loads and runs.
fn group_name(load: &str, run: &str, index: u32) -> String {
    let run_suffix = run.rsplit('-').next().unwrap_or_default();
    let run_suffix: String = run_suffix.chars().take(6).collect();
    let name = format!(
        "{}-{run_suffix}",
        to_name_prefix(load, MAX_NAME_PREFIX_BYTES, "load")
    );
    match index {
        0 => name,
        index => format!("{name}-{index}"),
    }
}

fn exit_to_failure(failed: &ExitError) -> Failure {
    let code = match failed.exit {
        Exit::Usage => "invalid",
        Exit::Target => "unreachable",
        Exit::Interrupted => "interrupted",
        _ => "failed",
    };
    failure(code, failed.to_string())
}

/// A load that a runner group sends.
struct GroupLoad {
    name: String,
    group: Group,
    placement: Placement,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    keep: bool,
    cleanup_timeout: Duration,
    stop: StopSignal,
    /// `None` once the runners have been released for other loads.
    permit: Option<LoadPermit>,
}

impl GroupLoad {
    async fn run(
        mut self,
        started_tx: oneshot::Sender<()>,
        outcome_tx: oneshot::Sender<Result<LoadOutcome, Failure>>,
    ) -> GroupCleanup {
        let mut cleanup = GroupCleanup {
            run: self.group.run().clone(),
            report: CleanupReport::default(),
            retained_group: None,
        };
        let cluster = self.session.cluster();
        let started = self.placement.start(&self.group, cluster, &self.stop).await;
        let mut running = match started {
            Ok(running) => running,
            Err(failed) => {
                if failed.exit == Exit::Leftovers {
                    cleanup.report.errors.push(failed.to_string());
                }
                // The receiver may have been dropped.
                outcome_tx.send(Err(exit_to_failure(&failed))).ok();
                return cleanup;
            }
        };
        let mut started_tx = Some(started_tx);
        let mut on_started = || {
            if let Some(started_tx) = started_tx.take() {
                started_tx.send(()).ok();
            }
        };
        let on_status = |text: &str| self.progress.set_step(text, 0, 0);
        let ended = running
            .run_to_completion(&self.stop, &mut on_started, &on_status)
            .await;
        let result = ended.and_then(|outcome| self.record_outcome(outcome));
        if let Err(failed) = &result {
            let message = format!("{}: {failed}", self.name);
            self.recorder
                .add_finding(Severity::Error, RUNNERS_FAILED, message);
        }
        if result.is_ok() {
            // All runners have exited, so the plugin may start as many new runners as soon as it has the outcome. After
            // a failure, some runners may remain until they are deleted.
            self.permit = None;
        }
        outcome_tx
            .send(result.map_err(|failed| exit_to_failure(&failed)))
            .ok();
        if self.keep && matches!(self.placement, Placement::Cluster { .. }) {
            cleanup.retained_group = Some(self.group.name.clone());
        } else {
            cleanup.report = running.delete(self.cleanup_timeout).await;
        }
        cleanup
    }

    /// Adds the runners' measurements to the report of the run.
    fn record_outcome(&self, group_outcome: GroupResult) -> Result<LoadOutcome, ExitError> {
        let count = group_outcome.plan.count;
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
        let report = group_outcome.into_report()?;
        let mut merged = report.report;
        // The report derives the results of workflows from the phases of the whole run.
        merged
            .metrics
            .retain(|metric| !workflow_results::is_derived_from_phases(&metric.name));
        merged
            .findings
            .retain(|finding| !workflow_results::is_workflow_finding(finding));
        // The server's warnings belong to the run, so that several loads do not repeat them.
        for warning in merged
            .findings
            .extract_if(.., |finding| finding.code == SERVER_WARNING)
        {
            self.recorder
                .add_finding(Severity::Warning, SERVER_WARNING, warning.message);
        }
        let phases = to_run_phases(&self.name, &merged);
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
                .add_final_finding(Severity::Error, RUNNERS_FAILED, message);
        }
        self.recorder.add_runner_group(RunnerGroupInfo {
            load: self.name.clone(),
            placement: self.placement.as_str(),
            count,
            reported: count as usize - missing.len(),
            start_skew_seconds: merged.metric("start_skew"),
        });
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
                metric.name.as_str(),
                "achieved_rate" | "received_rate" | "request_throughput"
            ) {
                continue;
            }
            let mut labels = metric.labels;
            labels.insert("load".to_owned(), self.name.clone());
            self.recorder
                .add_metric(metric.name, metric.value, metric.unit, labels);
        }
        Ok(outcome)
    }
}

/// Returns the phase's name, if the profile sets one.
fn explicit_name(phase: &report::Phase, index: usize) -> Option<&str> {
    let is_default = phase.name == "load" || phase.name == format!("load-{}", index + 1);
    (!is_default).then_some(&*phase.name)
}

/// Converts the phases of a merged report to phases of the run, named after their load.
fn to_run_phases(load: &str, merged: &report::Report) -> Vec<MeasuredPhase> {
    let is_multi_phase = merged.phases.len() > 1;
    let phases = merged.phases.iter().enumerate();
    phases
        .map(|(index, phase)| MeasuredPhase {
            report: report::Phase {
                name: phase_name(load, explicit_name(phase, index), index, is_multi_phase),
                ..phase.clone()
            },
            generator_status: merged
                .load_generator_status()
                .unwrap_or(LoadGeneratorStatus::Degraded),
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
            watch_delivery: TimeHistogram::default(),
            users: Vec::new(),
            // The merged distributions cover all phases, so only one phase carries them.
            workflows: merged
                .distributions
                .iter()
                .filter(|distribution| index == 0 && distribution.name == workflow::LATENCY)
                .cloned()
                .collect(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
