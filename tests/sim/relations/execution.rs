//! Runs a scenario, causes its events, and collects the evidence.
//!
//! The test is the operator of the run's objects, so it holds the run in a stage until a signal has arrived.

use std::{
    fs,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use kperf_tests::{
    ChildProcess, Kperf, ProcessOutput, eventually, kperf,
    plugin_build::hostile,
    report_assertions::{finding, metrics},
    send_signal,
};
use serde_json::Value;

use super::{
    Violations,
    audit_log::Request,
    cluster::{Cluster, Holds, Objects},
    differences,
    input_files::{self, GATE, GRANTS},
    scenario::{Event, Kind, Scenario},
};

/// The operator reacts to the run's writes at this interval. Without writes, it saves CPU time.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(300);
const RESYNC_INTERVAL: Duration = Duration::from_secs(1);
/// More than the warm-up of a search or an incident sends.
const REQUESTS_BEFORE_SIGNAL: usize = 12;
/// The messages that acknowledge the first two signals.
const ACKNOWLEDGEMENTS: [&str; 2] = ["stopping:", "aborting in-flight requests"];

pub(super) struct Execution {
    pub(super) scenario: Scenario,
    pub(super) kperf: Kperf,
    pub(super) cluster: Cluster,
    /// The command line, without grants.
    pub(super) arguments: Vec<String>,
    pub(super) grants: Vec<String>,
    pub(super) initial_objects: Objects,
}

pub(super) struct Outcome {
    pub(super) output: ProcessOutput,
    /// Null if the run wrote no report.
    pub(super) report: Value,
    /// The requests of the run and of the operator.
    pub(super) requests: Vec<Request>,
    /// The objects that did not exist before the run.
    pub(super) leftovers: Vec<String>,
    /// The existing objects that the run has changed, as in `modify configmaps ns-0/cm-0`.
    pub(super) changes: Vec<String>,
}

impl Execution {
    pub(super) fn prepare(scenario: Scenario) -> Self {
        let kperf = kperf!();
        let mut arguments = input_files::write(&kperf, &scenario);
        let cluster = Cluster::start(&kperf);
        let mut flags = format!(
            "--kubeconfig=kubeconfig --seed=1 --output=json=report.json --observe=operator={}",
            cluster.metrics.url()
        );
        let fails_cleanup = scenario.has(Event::FailedCleanup);
        flags.push_str(if fails_cleanup && scenario.has(Event::SignalInCleanup) {
            // On a busy machine, the cleanup must still be running when the signal arrives.
            " --cleanup-timeout=15s"
        } else if fails_cleanup {
            " --cleanup-timeout=3s"
        } else {
            " --cleanup-timeout=60s"
        });
        for event in scenario.events {
            match event {
                Event::Timeout => flags.push_str(" --timeout=6s"),
                Event::Keep => flags.push_str(" --keep"),
                Event::FailedOutput => {
                    fs::copy(hostile("exporter"), kperf.path("exporter.wasm")).unwrap();
                    flags.push_str(" --output=./exporter.wasm=lost.txt");
                    flags.push_str(" --output-set=hostile-exporter.misbehave=trap");
                }
                Event::RejectedCredentials => {
                    let kubeconfig = cluster.sim.kubeconfig();
                    kperf.write(
                        "kubeconfig",
                        &kubeconfig.replace(cluster.sim.token(), "expired"),
                    );
                }
                _ => {}
            }
        }
        arguments.extend(flags.split(' ').map(str::to_owned));
        let is_third_party = scenario.kind == Kind::ThirdPartyBenchmark;
        let grants = GRANTS.split(' ').filter(|_| is_third_party);
        Self {
            grants: grants.map(str::to_owned).collect(),
            initial_objects: cluster.objects(),
            scenario,
            kperf,
            cluster,
            arguments,
        }
    }

    pub(super) fn start(&self, extra_flags: &[&str]) -> ChildProcess {
        let arguments = self.arguments.iter().chain(&self.grants);
        let mut arguments: Vec<_> = arguments.map(String::as_str).collect();
        arguments.extend(extra_flags);
        self.kperf.start(&arguments)
    }

    pub(super) fn run(&mut self, violations: &mut Violations) -> Outcome {
        let earlier_requests = self.cluster.log.read().len();
        let holds = Holds {
            setup: self
                .scenario
                .has_any(&[Event::FailedSetup, Event::SignalInSetup]),
            cleanup: self.scenario.has_any(&[
                Event::FailedCleanup,
                Event::SignalInCleanup,
                Event::ThirdSignalInCleanup,
                Event::KillInCleanup,
            ]),
        };
        self.hold_deletions(holds.cleanup);
        let output = self.supervise(self.start(&[]), holds, self.scenario.events);
        self.hold_deletions(false);
        violations.record(&output);
        let objects = self.cluster.objects();
        let changes =
            self.initial_objects
                .iter()
                .filter_map(|(name, version)| match objects.get(name) {
                    None => Some(format!("delete {name}")),
                    Some(current) => (current != version).then(|| format!("modify {name}")),
                });
        Outcome {
            output,
            report: self.read_json(&self.report_path()),
            changes: changes.collect(),
            leftovers: self.leftovers(),
            requests: self.cluster.log.read()[earlier_requests..].to_vec(),
        }
    }

    pub(super) fn leftovers(&self) -> Vec<String> {
        let names = self.cluster.objects().into_keys();
        names
            .filter(|name| !self.initial_objects.contains_key(name))
            .collect()
    }

    /// Runs `cleanup --run`, with an operator that holds nothing back.
    pub(super) fn clean_up(&mut self, run_id: &str) -> ProcessOutput {
        let arguments = ["cleanup", "--run", run_id, "--kubeconfig=kubeconfig"];
        self.supervise(self.kperf.start(&arguments), Holds::default(), &[])
    }

    /// The output of an experiment is its table. The report of its only run is in the results directory.
    pub(super) fn report_path(&self) -> String {
        let results = fs::read_dir(self.kperf.path("results"))
            .into_iter()
            .flatten();
        let mut paths = results.map(|entry| entry.unwrap().path().display().to_string());
        match self.scenario.kind {
            Kind::Experiment => paths
                .find(|path| path.ends_with(".json"))
                .unwrap_or_default(),
            _ => "report.json".to_owned(),
        }
    }

    pub(super) fn read_json(&self, path: &str) -> Value {
        let json = fs::read(self.kperf.path(path));
        json.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap())
    }

    /// `bench` creates no Gadgets, so a transient error holds its cleanup instead of a finalizer.
    fn hold_deletions(&self, is_held: bool) {
        let faults = match self.scenario.kind {
            _ if !is_held => "",
            Kind::Bench => "respond=503:delete:namespaces",
            _ if self.scenario.fails_deletions => {
                "respond=503:delete:gadgets,respond=503:deletecollection:gadgets"
            }
            _ => "",
        };
        self.cluster.sim.faults().set(faults.parse().unwrap());
    }

    /// Acts as the operator until the process exits, and sends each signal in its stage.
    fn supervise(
        &mut self,
        mut process: ChildProcess,
        mut holds: Holds,
        events: &[Event],
    ) -> ProcessOutput {
        let mut pending = events.to_vec();
        let (mut reconciled_at, mut reconciled_writes) = (Instant::now(), 0);
        let mut is_in_cleanup = false;
        eventually("the command ends", || {
            if process.has_exited() {
                return Ok(());
            }
            let requests = self.cluster.log.read().iter();
            let writes = requests
                .filter(|request| request.is_from_run && request.is_write())
                .count();
            let interval = if writes > reconciled_writes {
                RECONCILE_INTERVAL
            } else {
                RESYNC_INTERVAL
            };
            if reconciled_at.elapsed() >= interval {
                is_in_cleanup |= self.cluster.reconcile(holds);
                (reconciled_at, reconciled_writes) = (Instant::now(), writes);
            }
            let requests = self.cluster.log.read();
            is_in_cleanup |= requests
                .iter()
                .any(|request| request.is_deletion() && request.resource == "namespaces");
            let is_due = |event: &Event| match event {
                Event::SignalInSetup => requests.iter().any(|request| request.name == GATE),
                Event::SignalInMeasurement => {
                    let workload = requests.iter().filter(|request| request.is_workload());
                    workload.count() >= REQUESTS_BEFORE_SIGNAL
                }
                Event::SignalInCleanup | Event::ThirdSignalInCleanup | Event::KillInCleanup => {
                    is_in_cleanup
                }
                _ => false,
            };
            if let Some(index) = pending.iter().position(is_due) {
                let event = pending.remove(index);
                self.send_signals(&mut process, event);
                if event == Event::SignalInCleanup && !events.contains(&Event::FailedCleanup) {
                    holds.cleanup = false;
                    self.hold_deletions(false);
                }
            }
            Err(format!("{:?}\n{}", self.scenario, process.stderr()))
        });
        process.wait()
    }

    fn send_signals(&self, process: &mut ChildProcess, event: Event) {
        let signals: &[&str] = match event {
            Event::KillInCleanup => {
                self.wait_for_checkpoint();
                &["KILL"]
            }
            Event::ThirdSignalInCleanup => &["INT", "TERM", "INT"],
            Event::SignalInMeasurement => &["TERM"],
            _ => &["INT"],
        };
        for (index, signal) in signals.iter().enumerate() {
            send_signal(process.id(), signal);
            if let (Some(message), false) = (ACKNOWLEDGEMENTS.get(index), *signal == "KILL") {
                process.wait_for_stderr(message);
            }
        }
    }

    /// The exporters write the checkpoint concurrently with the cleanup. The caller reports a missing checkpoint.
    fn wait_for_checkpoint(&self) {
        let deadline = Instant::now() + Duration::from_secs(30);
        eventually("the checkpoint is written", || {
            let is_written = self.kperf.path(&self.report_path()).is_file();
            let is_over = is_written || Instant::now() >= deadline;
            is_over.then_some(()).ok_or_else(String::new)
        });
    }
}

pub(super) fn run(scenario: Scenario, violations: &mut Violations) -> Outcome {
    Execution::prepare(scenario).run(violations)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The numbers of requests that were sent and that succeeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) sent: u64,
    pub(super) succeeded: u64,
}

impl Counts {
    /// Adds up series of a report.
    pub(super) fn sum<'a>(series: impl IntoIterator<Item = &'a Value>) -> Self {
        series
            .into_iter()
            .fold(Self::default(), |sum, series| Self {
                sent: sum.sent + series["sent"].as_u64().unwrap_or(0),
                succeeded: sum.succeeded + series["succeeded"].as_u64().unwrap_or(0),
            })
    }
}

fn start_of(phase: &Value) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(phase["start_unix_us"].as_u64().unwrap())
}

impl Outcome {
    fn workload_phases(&self) -> impl Iterator<Item = &Value> {
        items(&self.report["phases"]).filter(|phase| {
            let name = phase["name"].as_str().unwrap();
            !differences::is_setup_phase(name)
                && !differences::OTHER_MEASURED_PHASES.contains(&name)
        })
    }

    /// The workload according to the report.
    pub(super) fn reported(&self) -> Counts {
        Counts::sum(self.workload_phases().map(|phase| &phase["overall"]))
    }

    /// The requests of the workload, including those of a warm-up.
    pub(super) fn workload(&self) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(|request| request.is_workload())
    }

    /// The workload according to the server. Only its time distinguishes a request of the warm-up.
    pub(super) fn audited(&self, scenario: &Scenario) -> Counts {
        let mut measured = Vec::from_iter(self.workload());
        if scenario.has_warm_up || scenario.kind == Kind::Search {
            let start = self.workload_phases().map(start_of).min();
            measured.retain(|request| start.is_some_and(|start| request.received >= start));
        }
        if scenario.kind == Kind::Search {
            measured.sort_by_key(|request| request.received);
            // Each step has a warm-up of 1 s, which may begin before the reported end of an aborted step.
            for step in self.workload_phases().skip(1) {
                let rate: f64 = step["settings"]["rate"].as_str().unwrap().parse().unwrap();
                let end = measured.partition_point(|request| request.received < start_of(step));
                measured.drain(end.saturating_sub(rate.ceil() as usize)..end);
            }
        }
        Counts {
            sent: measured.len() as u64,
            succeeded: measured.iter().filter(|request| request.succeeded).count() as u64,
        }
    }

    pub(super) fn check_planned_requests(&self, scenario: &Scenario, violations: &mut Violations) {
        let sent = match scenario.kind {
            // On a busy machine, a step may fail, and further steps follow.
            Kind::Search => {
                Counts::sum(self.workload_phases().take(1).map(|step| &step["overall"])).sent
            }
            _ => self.audited(scenario).sent,
        };
        violations.require_in(
            "requests",
            sent,
            input_files::planned_requests(scenario.kind),
        );
    }

    pub(super) fn threshold(&self, expression: &str) -> &Value {
        items(&self.report["thresholds"])
            .find(|threshold| threshold["expression"] == expression)
            .unwrap_or(&Value::Null)
    }

    /// Whether the report itself says that a scrape has missed the start or the end, as it may on a busy machine.
    pub(super) fn has_late_scrape(&self) -> bool {
        let mut cpu_times = metrics(&self.report, "component_cpu_time").into_iter();
        cpu_times.any(|metric| metric["labels"]["bound"].is_string())
            || finding(&self.report, "server/window-begins-early").is_some()
    }

    /// A busy machine may saturate the load generator, and then no threshold on the load can pass.
    pub(super) fn is_saturated(&self) -> bool {
        self.report["verdict"] == "invalid"
    }
}
