//! Runs a test step by step.

mod cooperative_executor;
mod measurement_state;
mod object_trackers;
mod phases;
mod wait_for_objects;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;

use kperf_formats::{go_json, report_names::FindingCode};
use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label};

use crate::measurements::{Call, MeasurementState, pending_thresholds, skip_flag};
use crate::phase_plan::Planner;
use crate::test_config::resolved::{StepWork, Test};
use crate::{
    config::Config,
    names::{code, metric},
};
use cooperative_executor::{Executor, Task};

pub(crate) use measurement_state::StateSlot;
pub(crate) use object_trackers::{DefaultNamespaces, TrackerSet};
pub(crate) use phases::count_existing_objects;
pub(crate) use wait_for_objects::WaitProgress;

pub(crate) enum StepError {
    /// The test continues but its result is a failure, as in ClusterLoader2.
    Failed(String),
    /// The test fails and skips the remaining steps.
    Fatal(String),
    /// The whole run aborts with an error.
    Abort(Failure),
}

impl From<Failure> for StepError {
    fn from(failure: Failure) -> Self {
        let aborts_run = matches!(
            failure.code.as_str(),
            "interrupted" | "denied" | "unauthorized" | "unreachable" | "invalid-config"
        );
        if aborts_run {
            Self::Abort(failure)
        } else if failure.code == workload::PODS_CANNOT_START {
            Self::Failed(failure.message)
        } else {
            Self::Failed(format!("{}: {}", failure.code, failure.message))
        }
    }
}

/// State shared by all measurements of a test.
pub(crate) struct SharedState<'a> {
    pub(crate) context: &'a RunContext,
    pub(crate) config: &'a Config,
    pub(crate) test: &'a Test,
    /// The namespaces for measurements whose selector has no namespace.
    pub(crate) namespaces: DefaultNamespaces,
    /// True once objects may have been changed or deleted, so that some pods may be terminating.
    pub(crate) may_terminate: Cell<bool>,
    /// The locations of the calls that enforce thresholds.
    enforcing_calls: Vec<String>,
    /// Whether the user configured a Prometheus server. Initialised on first use.
    pub(crate) has_prometheus: OnceCell<bool>,
    /// When the most recent wait for objects finished.
    pub(crate) last_wait_end_ns: Cell<u64>,
    /// Deadlines of the running `Exec` programs.
    pub(crate) program_deadlines_ns: RefCell<Vec<u64>>,
    executor: Executor,
}

/// The execution context of one measurement call.
pub(crate) struct Execution<'a> {
    pub(crate) shared: &'a SharedState<'a>,
    pub(crate) state: MeasurementState,
    /// True if the measurement was skipped.
    pub(crate) is_skipped: bool,
    /// True if the call has reported the results of its thresholds, or has none to report.
    pub(crate) has_threshold_results: bool,
    /// Prefix for messages, such as `[step: 02] Wait [00] - Jobs`.
    pub(crate) location: String,
    identifier: &'a str,
    pub(crate) problems: Problems,
    /// One summary line for each result.
    pub(crate) results: Vec<String>,
}

/// The outcome of a measurement call.
struct CallOutcome<'a> {
    call: &'a Call,
    end_ns: u64,
    is_skipped: bool,
    problems: Vec<String>,
    results: Vec<String>,
    /// True if the test must stop.
    should_stop: Result<bool, Failure>,
}

/// Identifies a measurement instance by method and identifier. Its `start` and `gather` calls share state.
type InstanceKey<'a> = (&'a str, &'a str);

struct StepRunner<'a> {
    shared: &'a SharedState<'a>,
    states: BTreeMap<InstanceKey<'a>, MeasurementState>,
    plan: Planner,
    problems: Problems,
    results: Vec<String>,
}

pub(crate) fn run_test(
    context: &RunContext,
    config: &Config,
    test: &Test,
) -> Result<Verdict, Failure> {
    let enforcing_calls = pending_thresholds::announce(test);
    run::start_setup();
    create_namespaces(test)?;
    run::start_measurement();
    let shared = SharedState {
        context,
        config,
        test,
        // Concurrent runs may use the same built-in workload; their pods must not be counted.
        namespaces: match config.test_config {
            Some(_) => DefaultNamespaces::all_or(test.all_namespaces()),
            None => DefaultNamespaces::only(test.all_namespaces()),
        },
        may_terminate: Cell::default(),
        enforcing_calls,
        has_prometheus: OnceCell::new(),
        last_wait_end_ns: Cell::default(),
        program_deadlines_ns: RefCell::default(),
        executor: Executor::default(),
    };
    let mut runner = StepRunner {
        shared: &shared,
        states: BTreeMap::new(),
        plan: Planner::new(context.seed, test.client_rate),
        problems: Problems::default(),
        results: Vec::new(),
    };
    let result = runner.run();
    // A failed test may have stopped before all pod startup latencies were gathered, so report them now.
    if result.is_err() || !runner.problems.0.is_empty() {
        for ((_, identifier), state) in std::mem::take(&mut runner.states) {
            Execution::new(&shared, state, identifier, String::new())
                .report_ungathered_startup(identifier);
        }
    }
    result.map(|()| runner.verdict())
}

fn create_namespaces(test: &Test) -> Result<(), Failure> {
    for (done, name) in (0..).zip(test.own_namespaces()) {
        run::progress("create namespaces", done, u64::from(test.namespaces));
        match cluster::create_namespace(&name, &[]) {
            Err(failure) if failure.code == "already-exists" && test.enable_existing_namespaces => {
            }
            result => result?,
        }
    }
    Ok(())
}

impl<'a> StepRunner<'a> {
    fn run(&mut self) -> Result<(), Failure> {
        for step in &self.shared.test.steps {
            run::progress(&step.name, 0, 0);
            let should_stop = match &step.work {
                StepWork::Phases(phases) => {
                    let result = self.run_phases(&step.name, phases);
                    record_error(&step.name, result, &mut self.problems)?
                }
                StepWork::Measurements(calls) => self.run_measurements(&step.name, calls)?,
            };
            if should_stop {
                break;
            }
        }
        Ok(())
    }

    /// Runs the measurements of a step concurrently. Returns true if the test must stop.
    fn run_measurements(&mut self, step: &str, calls: &'a [Call]) -> Result<bool, Failure> {
        let start_ns = run::now_ns();
        let shared = self.shared;
        let mut instances: Vec<(InstanceKey<'a>, Vec<&'a Call>)> = Vec::new();
        for call in calls {
            let key: InstanceKey<'a> = (&call.method, &call.identifier);
            match instances.iter_mut().find(|(existing, _)| *existing == key) {
                Some((_, calls)) => calls.push(call),
                None => instances.push((key, vec![call])),
            }
        }
        let mut tasks: Vec<Task<'_, _>> = Vec::new();
        for (key, calls) in instances {
            let state = self.states.remove(&key).unwrap_or_default();
            tasks.push(Box::pin(async move {
                (key, run_calls(shared, step, calls, state).await)
            }));
        }
        let idle_states = &mut self.states;
        let poll_idle = || idle_states.values_mut().for_each(MeasurementState::poll);
        let mut outcomes = Vec::new();
        for (key, (state, call_outcomes)) in shared.executor.run_all(tasks, poll_idle) {
            self.states.insert(key, state);
            outcomes.extend(call_outcomes);
        }
        // Restore the order of the test config.
        outcomes.sort_by_key(|outcome| {
            calls
                .iter()
                .position(|call| std::ptr::eq(call, outcome.call))
        });
        for entry in outcomes.chunk_by(|outcome, next| outcome.call.entry == next.call.entry) {
            let has_problems = entry.iter().any(|outcome| !outcome.problems.is_empty());
            if has_problems || !entry.iter().any(|outcome| outcome.is_skipped) {
                report_case(step, entry, start_ns, &shared.test.name);
            }
        }
        let mut should_stop = false;
        for outcome in outcomes {
            self.problems.0.extend(outcome.problems);
            self.results.extend(outcome.results);
            should_stop |= outcome.should_stop?;
        }
        Ok(should_stop)
    }

    fn verdict(self) -> Verdict {
        match self.problems.0.as_slice() {
            [] => Verdict::passed(self.results.join("; ")),
            [only] => Verdict::failed(only.clone()),
            [first, rest @ ..] => Verdict::failed(format!("{first} (and {} more)", rest.len())),
        }
    }
}

/// Runs the calls of one measurement instance sequentially, because they share its state.
async fn run_calls<'a>(
    shared: &'a SharedState<'a>,
    step: &str,
    calls: Vec<&'a Call>,
    mut state: MeasurementState,
) -> (MeasurementState, Vec<CallOutcome<'a>>) {
    let mut outcomes = Vec::new();
    for call in calls {
        let mut execution = Execution::new(shared, state, &call.identifier, call.location(step));
        let result = call.task.run(&call.identifier, &mut execution).await;
        let should_stop = record_error(&execution.location, result, &mut execution.problems);
        let is_aborted = should_stop.is_err();
        if !is_aborted {
            execution.finish_thresholds();
        }
        state = execution.state;
        outcomes.push(CallOutcome {
            call,
            end_ns: run::now_ns(),
            is_skipped: execution.is_skipped,
            problems: execution.problems.0,
            results: execution.results,
            should_stop,
        });
        if is_aborted {
            break;
        }
    }
    (state, outcomes)
}

/// Reports a JUnit test case. ClusterLoader2 has one case per measurement, timed from the start of the step.
fn report_case(step: &str, outcomes: &[CallOutcome<'_>], start_ns: u64, test: &str) {
    let Some(entry) = outcomes.first().map(|outcome| &outcome.call.entry) else {
        return;
    };
    let end_ns = outcomes
        .iter()
        .map(|outcome| outcome.end_ns)
        .max()
        .unwrap_or(start_ns);
    let seconds = end_ns.saturating_sub(start_ns) as f64 / 1e9;
    let labels = [
        label("case", format!("{step} {entry}")),
        label("test", test),
    ];
    run::report_metric(metric::CASE, seconds, "seconds", &labels);
}

/// Records the error in `result`, if any. Returns true if the test must stop.
fn record_error(
    location: &str,
    result: Result<(), StepError>,
    problems: &mut Problems,
) -> Result<bool, Failure> {
    let (message, should_stop) = match result {
        Ok(()) => return Ok(false),
        Err(StepError::Failed(message)) => (message, false),
        Err(StepError::Fatal(message)) => (message, true),
        Err(StepError::Abort(failure)) => {
            // The test case of an unfinished step must not pass.
            if failure.code == "interrupted" {
                problems.add_with_subject(
                    location,
                    code::STEP_FAILED,
                    format!("{location}: the run ended before this step finished"),
                );
            }
            return Err(failure);
        }
    };
    problems.add_with_subject(
        location,
        code::STEP_FAILED,
        format!("{location}: {message}"),
    );
    Ok(should_stop)
}

impl<'a> Execution<'a> {
    fn new(
        shared: &'a SharedState<'a>,
        state: MeasurementState,
        identifier: &'a str,
        location: String,
    ) -> Self {
        Self {
            shared,
            state,
            is_skipped: false,
            has_threshold_results: false,
            location,
            identifier,
            problems: Problems::default(),
            results: Vec::new(),
        }
    }

    /// Sleeps while the other measurements of the step continue.
    pub(crate) async fn sleep(&self, ms: u64) -> Result<(), Failure> {
        self.shared.executor.sleep(ms).await
    }

    /// Reports a problem that makes the test fail.
    pub(crate) fn report_problem(&mut self, code: &FindingCode, message: String) {
        let message = format!("{}: {message}", self.location);
        self.problems
            .add_with_subject(&self.location, code, message);
    }

    /// Makes the run inconclusive, because the call's thresholds or its wait had nothing to evaluate.
    pub(crate) fn report_no_samples(&mut self, reason: &str) {
        self.has_threshold_results = true;
        let message = format!(
            "{reason}, or skip the measurement with {}",
            skip_flag(&[self.identifier])
        );
        self.problems
            .add_threshold(&self.location, ThresholdStatus::NoSamples, &message);
    }

    /// Reports that the call's thresholds have passed, unless it has reported another result.
    fn finish_thresholds(&self) {
        let subject = &self.location;
        run::withdraw_threshold(subject);
        let has_result =
            self.is_skipped || self.has_threshold_results || !self.problems.0.is_empty();
        if !has_result && self.shared.enforcing_calls.contains(subject) {
            let message = format!("{subject}: within its thresholds");
            run::report_threshold(subject, ThresholdStatus::Passed, &message);
        }
    }

    /// Reports a failed threshold: as a problem if the threshold is enforced, otherwise as a warning.
    pub(crate) fn report_violation(
        &mut self,
        code: &FindingCode,
        message: String,
        is_enforced: bool,
    ) {
        self.has_threshold_results = true;
        if is_enforced {
            self.report_problem(code, message);
        } else {
            let message = format!("{}: {message}", self.location);
            findings::warning(code, &message);
        }
    }

    /// Adds a summary to the report, in the JSON format of ClusterLoader2's summary files.
    pub(crate) fn report_document(&self, name: &str, summary: &impl Serialize) {
        let mut text = Vec::new();
        // Writing to memory cannot fail.
        if go_json::write(&mut text, summary).is_ok() {
            let labels = [label("test", &self.shared.test.name)];
            run::report_document(name, &labels, &String::from_utf8_lossy(&text));
        }
    }

    /// Returns the labels of a distribution that ClusterLoader2 writes as `<method>_<identifier>`.
    pub(crate) fn distribution_labels(&self, method: &str, identifier: &str) -> [Label; 3] {
        [
            label("method", method),
            label("measurement", identifier),
            label("test", &self.shared.test.name),
        ]
    }
}
