//! Loads sent by runner groups: pods in the cluster, or local processes.
//!
//! Each load has its own group. The runners' measurements are added to the run's report as if this process had recorded
//! them. The group is deleted when the load or the run ends.
//!
//! Runners' requests bypass this process, so its gate cannot deny them. A group therefore starts only if the
//! benchmark's grants cover every permission that the profile needs, and pods get a service account with exactly those
//! permissions.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{OUTER_RUN_LABEL, RunId, Session, session::cleanup::CleanReport};
use kperf_load::{Stop, histogram::TimeHistogram};
use kperf_pods::group::delete_namespace;
use kperf_report::{self as report, EndState, LoadGeneratorStatus, Severity};
use kperf_results::measured::{FAILED, MeasuredPhase};
use kperf_runtime::{
    Failure,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use serde_json::json;
use tokio::sync::oneshot;

use super::{
    Wanted,
    handle::{Running, outcome},
    limits::{Senders, Taken},
    phase_name, wrong,
};
use crate::{
    benchmark::{
        board::Board,
        host::{Host, of_api},
        reported::{LoadUse, Reported, RunnersUse},
        say_clean,
    },
    input::profile::{self, Resolved},
    output::live::Live,
    process::exit::{Exit, Failed},
    runner_group::{Group, GroupOptions, Outcome, Placement, as_name, prepare},
};

/// Maximum number of raw exchanges to record, as (all runners, one runner). The kperf result needs them to list errors.
/// Longer loads only count errors by class, unless the user requests raw data.
const KEPT_EXCHANGES: (u64, u64) = (1_000_000, 100_000);
/// This many exchanges always fit into one part of a runner's report.
const EXCHANGES_PER_PART: u64 = 20_000;
/// A group name has at most 40 bytes. The remaining bytes identify the run and the load.
const NAME_BYTES: usize = 26;

/// The result of cleaning up a group after its load.
pub(super) struct Removed {
    run: RunId,
    clean: CleanReport,
    /// The group's name, if the user chose to keep the group.
    kept: Option<String>,
}

impl Host {
    /// Starts a load in a runner group. Returns once the runners are sending.
    pub(super) async fn start_group(
        &self,
        placement: &Placement,
        wanted: Wanted,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let senders = Senders::in_group(placement);
        let limits = &self.loads.limits;
        let taken = limits.take(&wanted.name, wanted.runners, senders)?;
        let group = self.prepare_group(placement, &wanted).await?;
        for grant in &group.grants {
            self.session.covers(grant).map_err(of_api)?;
        }
        self.reported
            .load(LoadUse::new(&wanted.text, wanted.runners));
        let stop = Stop::new();
        let (begun, has_begun) = oneshot::channel();
        let (done, outcome) = oneshot::channel();
        let load = GroupLoad {
            name: wanted.name,
            group,
            placement: placement.clone(),
            session: Arc::clone(&self.session),
            reported: Arc::clone(&self.reported),
            board: Arc::clone(&self.board),
            keep: self.benchmark.keep,
            cleanup_timeout: self.benchmark.cleanup_timeout,
            stop: stop.clone(),
            taken: Some(taken),
        };
        let task = tokio::spawn(load.run(begun, done));
        self.loads.groups.lock().push((stop.clone(), task));
        Running::begun(stop, has_begun, outcome, &self.session, Stop::stop).await
    }

    async fn prepare_group(
        &self,
        placement: &Placement,
        wanted: &Wanted,
    ) -> Result<Group, Failure> {
        let Wanted { name, runners, .. } = wanted;
        let wrong = |why: &dyn std::fmt::Display| wrong(name, why);
        let (number, seed) = self.loads.next_seed();
        let parts = parts(&wanted.resolved, *runners);
        let wants_raw = self.loads.engine.config.raw;
        let options = GroupOptions {
            seed: Some(seed),
            access: Some(self.session.gate().access()),
            raw_data: wants_raw || parts.is_some(),
            ..placement.options()
        };
        let run = self.session.run().as_str();
        let profile = profile::yaml_value(&wanted.text).map_err(|error| wrong(&error))?;
        let mut file = json!({
            "count": runners,
            "loadProfile": profile,
            // If this process is killed, the run's cleanup finds the group's objects by this label.
            "labels": {OUTER_RUN_LABEL: run},
        });
        if let Some(parts) = parts.filter(|_| !wants_raw) {
            file["reportParts"] = parts.into();
        }
        let file = profile::group(&file.to_string(), &wanted.place, false);
        let file = file.map_err(|error| wrong(&error))?;
        let group_name = group_name(name, run, number);
        let plugins = Arc::clone(&self.loads.plugins);
        // Blocking: this compiles plugins and may run them.
        let prepared = tokio::task::spawn_blocking(move || {
            prepare(file, &group_name, options, &mut plugins.lock())
        });
        let group = match prepared.await {
            Ok(group) => group.map_err(|failed| wrong(&failed))?,
            Err(error) => return Err(failure("failed", format!("load `{name}`: {error}"))),
        };
        for warning in &group.warnings {
            let message = format!("{name}: {warning}");
            self.reported
                .finding(Severity::Warning, "load/profile", message);
        }
        Ok(group)
    }

    /// Stops the groups that are still running and prints what was deleted. Returns whether there are unintended
    /// leftovers.
    pub(super) async fn finish_groups(&self, placement: &Placement, live: &Live) -> bool {
        let started = std::mem::take(&mut *self.loads.groups.lock());
        for (stop, _) in &started {
            stop.stop();
        }
        let mut left = false;
        let mut kept = false;
        for (_, task) in started {
            let removed = match task.await {
                Ok(removed) => removed,
                Err(error) => {
                    live.say(&format!("the task of a runner group failed: {error}"));
                    left = true;
                    continue;
                }
            };
            say_clean(&removed.clean, &removed.run, live);
            left |= !removed.clean.is_complete();
            if let Some(group) = removed.kept {
                kept = true;
                let message = format!(
                    "cleanup of runner group {group} skipped; run `kperf-host rg delete {}` to delete it",
                    kperf_text::word(&group)
                );
                self.reported
                    .conclusion(Severity::Info, "cleanup/kept", message);
            }
        }
        if let Placement::Cluster { namespace, .. } = placement
            && !kept
        {
            let cluster = self.session.cluster();
            let timeout = self.benchmark.cleanup_timeout;
            match delete_namespace(cluster, namespace, timeout).await {
                Ok(true) => live.say(&format!("deleted namespace {namespace}")),
                Ok(false) => {}
                Err(error) => {
                    live.say(&error.to_string());
                    left = true;
                }
            }
        }
        if left {
            let message =
                "a runner group has leftover objects; run `kperf-host rg delete` to retry";
            let reported = &self.reported;
            reported.conclusion(Severity::Error, "cleanup/left", message.to_owned());
        }
        left
    }
}

/// Returns the number of report parts that a runner needs for all raw exchanges, or `None` if there may be too many
/// exchanges.
fn parts(resolved: &Resolved, runners: u32) -> Option<u64> {
    let totals: Option<Vec<u64>> = resolved.phases.iter().map(|phase| phase.total).collect();
    let of_one = totals?
        .iter()
        .fold(0_u64, |sum, total| sum.saturating_add(*total));
    let of_all = of_one.saturating_mul(runners.into());
    let fits = of_all <= KEPT_EXCHANGES.0 && of_one <= KEPT_EXCHANGES.1;
    fits.then_some(1 + of_one / EXCHANGES_PER_PART)
}

/// Returns a group name that is unique across loads and runs.
fn group_name(load: &str, run: &str, number: u32) -> String {
    let noise = run.rsplit('-').next().unwrap_or_default();
    let noise: String = noise.chars().take(6).collect();
    let name = format!("{}-{noise}", as_name(load, NAME_BYTES, "load"));
    match number {
        0 => name,
        number => format!("{name}-{number}"),
    }
}

fn of_failed(failed: &Failed) -> Failure {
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
    reported: Arc<Reported>,
    board: Arc<Board>,
    keep: bool,
    cleanup_timeout: Duration,
    stop: Stop,
    /// `None` once the runners have been released for other loads.
    taken: Option<Taken>,
}

impl GroupLoad {
    async fn run(
        mut self,
        begun: oneshot::Sender<()>,
        done: oneshot::Sender<Result<LoadOutcome, Failure>>,
    ) -> Removed {
        let mut removed = Removed {
            run: self.group.run().clone(),
            clean: CleanReport::default(),
            kept: None,
        };
        let cluster = self.session.cluster();
        let started = self.placement.start(&self.group, cluster, &self.stop).await;
        let mut running = match started {
            Ok(running) => running,
            Err(failed) => {
                if failed.exit == Exit::LeftBehind {
                    removed.clean.errors.push(failed.to_string());
                }
                // The receiver may have been dropped.
                done.send(Err(of_failed(&failed))).ok();
                return removed;
            }
        };
        let mut begun = Some(begun);
        let mut has_begun = || {
            if let Some(begun) = begun.take() {
                begun.send(()).ok();
            }
        };
        let say = |text: &str| self.board.step(text, 0, 0);
        let ended = running.to_the_end(&self.stop, &mut has_begun, &say).await;
        let result = ended.and_then(|outcome| self.take(outcome));
        if let Err(failed) = &result {
            let message = format!("{}: {failed}", self.name);
            self.reported
                .finding(Severity::Error, "load/runners", message);
        }
        if result.is_ok() {
            // All runners have exited, so the plugin may start as many new runners as soon as it has the outcome. After
            // a failure, some runners may remain until they are deleted.
            self.taken = None;
        }
        done.send(result.map_err(|failed| of_failed(&failed))).ok();
        if self.keep && matches!(self.placement, Placement::Cluster { .. }) {
            removed.kept = Some(self.group.name.clone());
        } else {
            removed.clean = running.delete(self.cleanup_timeout).await;
        }
        removed
    }

    /// Adds the runners' measurements to the report of the run.
    fn take(&self, ended: Outcome) -> Result<LoadOutcome, Failed> {
        let count = ended.plan.count;
        let missing: Vec<String> = ended
            .missing()
            .map(|line| {
                let why = line.missing.as_deref().unwrap_or_default();
                format!("{}: {why}", line.name)
            })
            .collect();
        let report = ended.into_report()?;
        let merged = report.report;
        let phases = phases(&self.name, &merged);
        let mut outcome = outcome(&phases);
        if !missing.is_empty() && EndState::parse(&outcome.ended) == Some(EndState::Completed) {
            outcome.ended = EndState::Failed.to_string();
            outcome.reason = format!(
                "{} of {count} runners are missing: {}",
                missing.len(),
                missing.join("; ")
            );
        }
        self.reported.runners(RunnersUse {
            load: self.name.clone(),
            place: self.placement.as_str(),
            count,
            reported: count as usize - missing.len(),
            start_skew_seconds: merged.metric("start_skew"),
        });
        let several = phases.len() > 1;
        for phase in phases {
            self.reported.phase(phase);
        }
        for finding in merged.findings {
            if several && !finding.code.starts_with(FAILED) {
                let message = format!("{}: {}", self.name, finding.message);
                let severity = finding.severity().unwrap_or(Severity::Info);
                self.reported.finding(severity, &finding.code, message);
            }
        }
        for metric in merged.metrics {
            // The report computes these two metrics for the whole run.
            if matches!(metric.name.as_str(), "achieved_rate" | "received_rate") {
                continue;
            }
            let mut labels = metric.labels;
            labels.insert("load".to_owned(), self.name.clone());
            self.reported
                .metric(metric.name, metric.value, metric.unit, labels);
        }
        Ok(outcome)
    }
}

/// Returns the phase's name, if the profile sets one.
fn written(phase: &report::Phase, number: usize) -> Option<&str> {
    let is_default = phase.name == "load" || phase.name == format!("load-{}", number + 1);
    (!is_default).then_some(&*phase.name)
}

/// Converts the phases of a merged report to phases of the run, named after their load.
fn phases(load: &str, merged: &report::Report) -> Vec<MeasuredPhase> {
    let several = merged.phases.len() > 1;
    let phases = merged.phases.iter().enumerate();
    phases
        .map(|(number, phase)| MeasuredPhase {
            report: report::Phase {
                name: phase_name(load, written(phase, number), number, several),
                ..phase.clone()
            },
            level: merged
                .load_generator_status()
                .unwrap_or(LoadGeneratorStatus::Degraded),
            findings: {
                // In a load with several phases, only failures can be attributed to a phase.
                let findings = merged.findings.iter();
                let own = findings.filter(|one| match one.code.starts_with(FAILED) {
                    true => phase.end_state() == Some(EndState::Failed),
                    false => !several,
                });
                own.cloned().collect()
            },
            watch_delivery: TimeHistogram::default(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
