//! Runs a test step by step.

mod follow;
mod kept;
mod phases;
mod together;
mod wait;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;

use kperf_formats::go_json;
use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label};

use crate::cl2::test::{StepWork, Test};
use crate::config::Config;
use crate::measurements::{Call, Started};
use crate::plan::PlanState;
use together::{Task, Turns};

pub(crate) use follow::{Followed, Namespaces};
pub(crate) use kept::Kept;
pub(crate) use phases::look_up_unknown;
pub(crate) use wait::Left;

pub(crate) enum Trouble {
    /// The test continues but its result is a failure, as in ClusterLoader2.
    Step(String),
    /// The test fails and skips the remaining steps.
    Fatal(String),
    /// The whole run aborts with an error.
    Run(Failure),
}

impl From<Failure> for Trouble {
    fn from(failure: Failure) -> Self {
        let of_run = matches!(
            failure.code.as_str(),
            "interrupted" | "denied" | "unauthorized" | "unreachable" | "invalid-config"
        );
        if of_run {
            Self::Run(failure)
        } else {
            Self::Step(format!("{}: {}", failure.code, failure.message))
        }
    }
}

/// State shared by all measurements of a test.
pub(crate) struct Shared<'a> {
    pub(crate) context: &'a RunContext,
    pub(crate) config: &'a Config,
    pub(crate) test: &'a Test,
    /// The namespaces for measurements whose selector has no namespace.
    pub(crate) namespaces: Namespaces,
    /// True once objects may have been changed or deleted, so that some pods may be terminating.
    pub(crate) may_terminate: Cell<bool>,
    /// Whether the user configured a Prometheus server. Initialised on first use.
    pub(crate) has_prometheus: OnceCell<bool>,
    /// When the most recent wait for objects finished.
    pub(crate) waited_ns: Cell<u64>,
    /// Deadlines of the running `Exec` programs.
    pub(crate) program_deadlines_ns: RefCell<Vec<u64>>,
    turns: Turns,
}

/// The execution context of one measurement call.
pub(crate) struct Execution<'a> {
    pub(crate) shared: &'a Shared<'a>,
    pub(crate) started: Started,
    /// True if the measurement was skipped.
    pub(crate) is_left_out: bool,
    /// Prefix for messages, such as `[step: 02] Wait [00] - Jobs`.
    place: String,
    problems: Problems,
    /// One summary line for each result.
    pub(crate) results: Vec<String>,
}

/// The outcome of a measurement call.
struct Ended<'a> {
    call: &'a Call,
    at_ns: u64,
    is_left_out: bool,
    problems: Vec<String>,
    results: Vec<String>,
    /// True if the test must stop.
    is_over: Result<bool, Failure>,
}

/// Identifies a measurement instance by method and identifier. Its `start` and `gather` calls share state.
type Instance<'a> = (&'a str, &'a str);

struct Steps<'a> {
    shared: &'a Shared<'a>,
    started: BTreeMap<Instance<'a>, Started>,
    plan: PlanState,
    problems: Problems,
    results: Vec<String>,
}

pub(crate) fn run_test(
    context: &RunContext,
    config: &Config,
    test: &Test,
) -> Result<Verdict, Failure> {
    create_namespaces(test)?;
    let shared = Shared {
        context,
        config,
        test,
        // Concurrent runs may use the same built-in workload; their pods must not be counted.
        namespaces: match config.test_config {
            Some(_) => Namespaces::all_or(test.all_namespaces()),
            None => Namespaces::only(test.all_namespaces()),
        },
        may_terminate: Cell::default(),
        has_prometheus: OnceCell::new(),
        waited_ns: Cell::default(),
        program_deadlines_ns: RefCell::default(),
        turns: Turns::default(),
    };
    let mut steps = Steps {
        shared: &shared,
        started: BTreeMap::new(),
        plan: PlanState::new(context.seed, test.client_rate),
        problems: Problems::default(),
        results: Vec::new(),
    };
    let done = steps.run();
    // A failed test may have stopped before all pod startup latencies were gathered, so report them now.
    if done.is_err() || !steps.problems.0.is_empty() {
        for ((_, identifier), started) in std::mem::take(&mut steps.started) {
            Execution::new(&shared, started, String::new()).keep_startup(identifier);
        }
    }
    done.map(|()| steps.verdict())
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

impl<'a> Steps<'a> {
    fn run(&mut self) -> Result<(), Failure> {
        for step in &self.shared.test.steps {
            run::progress(&step.name, 0, 0);
            let is_over = match &step.work {
                StepWork::Phases(phases) => {
                    let result = self.phases(&step.name, phases);
                    note(&step.name, result, &mut self.problems)?
                }
                StepWork::Measurements(calls) => self.measure(&step.name, calls)?,
            };
            if is_over {
                break;
            }
        }
        Ok(())
    }

    /// Runs the measurements of a step concurrently. Returns true if the test must stop.
    fn measure(&mut self, step: &str, calls: &'a [Call]) -> Result<bool, Failure> {
        let start_ns = run::now_ns();
        let shared = self.shared;
        let mut instances: Vec<(Instance<'a>, Vec<&'a Call>)> = Vec::new();
        for call in calls {
            let key: Instance<'a> = (&call.method, &call.identifier);
            match instances.iter_mut().find(|(known, _)| *known == key) {
                Some((_, calls)) => calls.push(call),
                None => instances.push((key, vec![call])),
            }
        }
        let mut tasks: Vec<Task<'_, _>> = Vec::new();
        for (key, calls) in instances {
            let started = self.started.remove(&key).unwrap_or_default();
            tasks.push(Box::pin(async move {
                (key, run_calls(shared, step, calls, started).await)
            }));
        }
        let others = &mut self.started;
        let between = || others.values_mut().for_each(Started::look);
        let mut ended = Vec::new();
        for (key, (started, calls)) in shared.turns.run_all(tasks, between) {
            self.started.insert(key, started);
            ended.extend(calls);
        }
        // Restore the order of the test config.
        ended.sort_by_key(|one| calls.iter().position(|call| std::ptr::eq(call, one.call)));
        for entry in ended.chunk_by(|one, next| one.call.entry == next.call.entry) {
            let has_problems = entry.iter().any(|one| !one.problems.is_empty());
            if has_problems || !entry.iter().any(|one| one.is_left_out) {
                report_case(step, entry, start_ns, &shared.test.name);
            }
        }
        let mut is_over = false;
        for one in ended {
            self.problems.0.extend(one.problems);
            self.results.extend(one.results);
            is_over |= one.is_over?;
        }
        Ok(is_over)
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
    shared: &'a Shared<'a>,
    step: &str,
    calls: Vec<&'a Call>,
    mut started: Started,
) -> (Started, Vec<Ended<'a>>) {
    let mut ended = Vec::new();
    for call in calls {
        let mut place = format!("{step} {}", call.entry);
        if !call.entry.ends_with(&call.identifier) {
            place.push_str(&call.identifier);
        }
        let mut execution = Execution::new(shared, started, place);
        let result = call.task.run(&call.identifier, &mut execution).await;
        let is_over = note(&execution.place, result, &mut execution.problems);
        let is_stopped = is_over.is_err();
        started = execution.started;
        ended.push(Ended {
            call,
            at_ns: run::now_ns(),
            is_left_out: execution.is_left_out,
            problems: execution.problems.0,
            results: execution.results,
            is_over,
        });
        if is_stopped {
            break;
        }
    }
    (started, ended)
}

/// Reports a JUnit test case. ClusterLoader2 has one case per measurement, timed from the start of the step.
fn report_case(step: &str, calls: &[Ended<'_>], start_ns: u64, test: &str) {
    let Some(entry) = calls.first().map(|one| &one.call.entry) else {
        return;
    };
    let end_ns = calls.iter().map(|one| one.at_ns).max().unwrap_or(start_ns);
    let seconds = end_ns.saturating_sub(start_ns) as f64 / 1e9;
    let labels = [
        label("case", format!("{step} {entry}")),
        label("test", test),
    ];
    run::report_metric("case", seconds, "seconds", &labels);
}

/// Records the error in `result`, if any. Returns true if the test must stop.
fn note(
    place: &str,
    result: Result<(), Trouble>,
    problems: &mut Problems,
) -> Result<bool, Failure> {
    let (message, is_over) = match result {
        Ok(()) => return Ok(false),
        Err(Trouble::Step(message)) => (message, false),
        Err(Trouble::Fatal(message)) => (message, true),
        Err(Trouble::Run(failure)) => return Err(failure),
    };
    problems.add("step-failed", format!("{place}: {message}"));
    Ok(is_over)
}

impl<'a> Execution<'a> {
    fn new(shared: &'a Shared<'a>, started: Started, place: String) -> Self {
        Self {
            shared,
            started,
            is_left_out: false,
            place,
            problems: Problems::default(),
            results: Vec::new(),
        }
    }

    /// Sleeps while the other measurements of the step continue.
    pub(crate) async fn pause(&self, ms: u64) -> Result<(), Failure> {
        self.shared.turns.pause(ms).await
    }

    /// Reports a problem that makes the test fail.
    pub(crate) fn problem(&mut self, code: &str, message: String) {
        let message = format!("{}: {message}", self.place);
        self.problems.add(code, message);
    }

    /// Reports a failed threshold: as a problem if the threshold is enforced, otherwise as a warning.
    pub(crate) fn judged(&mut self, code: &str, message: String, is_enforced: bool) {
        if is_enforced {
            self.problem(code, message);
        } else {
            let message = format!("{}: {message}", self.place);
            findings::warning(code, &message);
        }
    }

    /// Adds a summary to the report, in the JSON format of ClusterLoader2's summary files.
    pub(crate) fn document(&self, name: &str, summary: &impl Serialize) {
        let mut text = Vec::new();
        // Writing to memory cannot fail.
        if go_json::write(&mut text, summary).is_ok() {
            let labels = [label("test", &self.shared.test.name)];
            run::report_document(name, &labels, &String::from_utf8_lossy(&text));
        }
    }

    /// Returns the labels of a distribution that ClusterLoader2 writes as `<method>_<identifier>`.
    pub(crate) fn labels_of(&self, method: &str, identifier: &str) -> [Label; 3] {
        [
            label("method", method),
            label("measurement", identifier),
            label("test", &self.shared.test.name),
        ]
    }
}
