//! Detects that a benchmark waits without progress, reports why its pods do not start, and fails the wait if they never
//! will. It also checks that the watches of the wait have missed nothing.
//!
//! The host infers a wait from the plugin's calls:
//!
//! | the plugin | waits for | the call that fails |
//! | --- | --- | --- |
//! | calls `tracker.wait` | the tracker's objects | `tracker.wait` |
//! | repeats `run.progress` with `done < total` | the pods and workloads that it reads meanwhile | the next `run.sleep` |
//!
//! The WIT promises that `run.sleep` fails only after an interruption, so a third-party plugin that polls gets only the
//! warning. The host sends no request until a wait has stalled.
//!
//! A wait does not fail while another pod may become ready. A wait for a custom resource gets only the warning, because its
//! dependence on pods is unknown.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    Session,
    pod_problems::{Persistence, PodProblem, ProblemHistory},
    session::stall_diagnosis::{Selection, StallDiagnosis},
};
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_runtime::{Failure, failure};
use parking_lot::Mutex;

use super::{
    object_tracking::recover_stalled_watches, progress::ProgressDisplay, result_recorder::Recorder,
    shared::Shared,
};

/// The failure code of a wait that cannot succeed.
pub(super) const PODS_CANNOT_START: &str = "pods-cannot-start";
/// The interval at which a blocked `tracker.wait` and the monitor poll the state.
pub(super) const TICK: Duration = Duration::from_millis(250);

/// A wait without progress for this long has stalled. Also the initial interval between diagnoses.
const STALL_THRESHOLD: Duration = Duration::from_secs(5);
const MAX_DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(60);
/// A call that is not repeated within this time no longer belongs to the wait. Must be below [`STALL_THRESHOLD`], so
/// that a stall never includes the calls of an earlier wait.
const CALL_EXPIRY: Duration = Duration::from_secs(3);
/// Bounds the memory for a plugin's calls, and the requests of one diagnosis.
const MAX_CALLS: usize = 32;
/// Calls that start a wait have extra capacity, so that many reads cannot hide the wait.
const MAX_CALLS_WITH_WAITS: usize = 2 * MAX_CALLS;

/// A call that a waiting plugin repeats.
#[derive(Debug, PartialEq, Eq)]
enum Call {
    TrackerWait(Arc<Selection>),
    Progress(String),
    Read(Arc<Selection>),
}

#[derive(Debug)]
struct RecentCall {
    call: Call,
    /// Changes whenever the wait makes progress.
    progress: u64,
    last_called: Instant,
}

#[derive(Debug, Default)]
struct State {
    calls: Vec<RecentCall>,
    last_progress: Option<Instant>,
    /// The latest problem of the current stall.
    reason: Option<String>,
    /// Whether a pod can never start, and no other pod may become ready.
    is_permanent: bool,
    /// The number of pods and workloads whose problem is not transient.
    blocked: u64,
    fails_next_sleep: bool,
}

impl State {
    /// A new wait, or a change of a call's `progress`, ends the current stall.
    fn record(&mut self, call: Call, progress: u64, now: Instant) {
        self.calls
            .retain(|recent| now.duration_since(recent.last_called) < CALL_EXPIRY);
        let has_capacity = self.calls.len() < MAX_CALLS;
        let has_progressed = match self.calls.iter_mut().find(|recent| recent.call == call) {
            Some(recent) => {
                recent.last_called = now;
                std::mem::replace(&mut recent.progress, progress) != progress
            }
            None => {
                let starts_wait = !matches!(call, Call::Read(_));
                if has_capacity || (starts_wait && self.calls.len() < MAX_CALLS_WITH_WAITS) {
                    self.calls.push(RecentCall {
                        call,
                        progress,
                        last_called: now,
                    });
                }
                starts_wait
            }
        };
        if has_progressed {
            self.last_progress = Some(now);
            (self.reason, self.is_permanent, self.fails_next_sleep) = (None, false, false);
        }
    }

    /// Returns when the stall began, and the objects that the plugin waits for.
    fn stall(&self, now: Instant) -> Option<(Instant, Vec<Arc<Selection>>)> {
        let since = self.last_progress?;
        let is_current = |recent: &&RecentCall| {
            let has_stalled = recent.last_called.duration_since(since) >= STALL_THRESHOLD;
            now.duration_since(recent.last_called) < CALL_EXPIRY
                && (has_stalled || matches!(recent.call, Call::Read(_)))
        };
        let calls = self
            .calls
            .iter()
            .filter(is_current)
            .map(|recent| &recent.call);
        let is_polling = calls.clone().any(|call| matches!(call, Call::Progress(_)));
        let mut selections = Vec::new();
        for call in calls {
            let selection = match call {
                Call::TrackerWait(selection) => selection,
                Call::Read(selection) if is_polling => selection,
                _ => continue,
            };
            if !selections.contains(selection) {
                selections.push(Arc::clone(selection));
            }
        }
        (!selections.is_empty()).then_some((since, selections))
    }

    /// Fails the wait once. A plugin that keeps waiting starts a new wait.
    fn take_failure(&mut self) -> Option<Failure> {
        let reason = self.reason.as_ref().filter(|_| self.is_permanent)?;
        let message = format!(
            "pods cannot start: {reason}; correct the pod's manifest or image, or the namespace's policy"
        );
        *self = Self::default();
        Some(failure(PODS_CANNOT_START, message))
    }
}

#[derive(Debug, Default)]
pub(super) struct StalledWaits(Mutex<State>);

impl StalledWaits {
    /// Called at least once per [`TICK`] during a `tracker.wait`. Returns the failure with which the wait must end.
    /// `spare` is the number of pods that the wait can do without.
    pub(super) fn on_tracker_wait(
        &self,
        selection: &Arc<Selection>,
        progress: u64,
        spare: u64,
    ) -> Option<Failure> {
        let mut state = self.0.lock();
        let call = Call::TrackerWait(Arc::clone(selection));
        state.record(call, progress, Instant::now());
        if state.blocked <= spare {
            return None;
        }
        state.take_failure()
    }

    pub(super) fn on_progress(&self, step: &str, done: u64, total: u64) {
        let mut state = self.0.lock();
        if done < total {
            let step = kperf_text::one_line(step, 200);
            state.record(Call::Progress(step), done, Instant::now());
        }
        state.fails_next_sleep = done < total && state.is_permanent;
    }

    pub(super) fn on_read(&self, selection: &Arc<Selection>, progress: u64) {
        if selection.is_pods_or_workloads() {
            let call = Call::Read(Arc::clone(selection));
            self.0.lock().record(call, progress, Instant::now());
        }
    }

    pub(super) fn on_sleep(&self) -> Result<(), Failure> {
        let mut state = self.0.lock();
        if std::mem::take(&mut state.fails_next_sleep) {
            return state.take_failure().map_or(Ok(()), Err);
        }
        Ok(())
    }

    /// Returns the latest problem of the current stall, for the message of a timeout.
    pub(super) fn reason(&self) -> Option<String> {
        self.0.lock().reason.clone()
    }
}

/// The diagnoses of one stall.
struct Investigation {
    stalled_since: Instant,
    history: ProblemHistory,
    next_diagnosis: Instant,
    interval: Duration,
}

impl Investigation {
    /// Backs off, unless only the grace period of a failed image pull keeps the wait from failing.
    fn schedule_next_diagnosis(&mut self, diagnosis: &StallDiagnosis) {
        let is_pull_failure = |problem: &PodProblem| problem.persistence == Persistence::ImagePull;
        if diagnosis.may_progress || !diagnosis.problems.iter().any(is_pull_failure) {
            self.next_diagnosis = Instant::now() + self.interval;
            self.interval = (2 * self.interval).min(MAX_DIAGNOSIS_INTERVAL);
        } else {
            self.next_diagnosis = Instant::now() + STALL_THRESHOLD;
        }
    }
}

/// Diagnoses the waits that have stalled.
pub(super) struct StallMonitor {
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    stalls: Arc<StalledWaits>,
}

impl StallMonitor {
    pub(super) fn new(shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            stalls: Arc::clone(&shared.stalls),
        }
    }

    /// Never returns.
    pub(super) async fn run(&self) {
        let mut investigation: Option<Investigation> = None;
        let mut reported_reasons = BTreeSet::new();
        loop {
            tokio::time::sleep(TICK).await;
            if let Some(rejection) = self.session.first_rejection() {
                self.report_pod_problem("the server rejected", &rejection, &mut reported_reasons);
            }
            let now = Instant::now();
            let Some((stalled_since, selections)) = self.stalls.0.lock().stall(now) else {
                continue;
            };
            investigation.take_if(|previous| previous.stalled_since != stalled_since);
            let current = investigation.get_or_insert_with(|| Investigation {
                stalled_since,
                history: ProblemHistory::default(),
                next_diagnosis: now,
                interval: STALL_THRESHOLD,
            });
            if now < current.next_diagnosis {
                continue;
            }
            recover_stalled_watches(&self.progress, &selections).await;
            let mut diagnosis = StallDiagnosis::default();
            for selection in &selections {
                let partial = self.session.diagnose_stall(selection).await;
                diagnosis.problems.extend(partial.problems);
                diagnosis.may_progress |= partial.may_progress;
            }
            current.schedule_next_diagnosis(&diagnosis);
            for problem in current.history.update(diagnosis.problems, now) {
                self.report_pod_problem("pods are not starting:", &problem, &mut reported_reasons);
            }
            let permanent = current.history.permanent(now);
            let any_problem = current.history.current().next().map(|(problem, _)| problem);
            let mut state = self.stalls.0.lock();
            // Progress during the diagnosis makes its result obsolete.
            if state.last_progress == Some(stalled_since) {
                state.reason = permanent.or(any_problem).map(PodProblem::to_string);
                let problems = current.history.current();
                let blocked =
                    problems.filter(|(problem, _)| problem.persistence != Persistence::Transient);
                state.blocked = blocked.count() as u64;
                state.is_permanent = permanent.is_some() && !diagnosis.may_progress;
            }
        }
    }

    /// Warns once per run for each reason, and again if the same reason becomes permanent.
    fn report_pod_problem(
        &self,
        prefix: &str,
        problem: &PodProblem,
        reported_reasons: &mut BTreeSet<(String, Persistence)>,
    ) {
        // A tracker of pods reports unschedulable pods itself, with their number.
        let is_reported_by_tracker =
            problem.reason == "Unschedulable" && self.progress.unschedulable_reason().is_some();
        let reason = (problem.reason.clone(), problem.persistence);
        if is_reported_by_tracker || !reported_reasons.insert(reason) {
            return;
        }
        let message = format!("{prefix} {problem}");
        self.progress.warn(&message);
        self.recorder.add_finding(
            Severity::Warning,
            code::BENCHMARK_PODS_NOT_STARTING,
            message,
        );
    }
}

#[cfg(test)]
mod tests;
