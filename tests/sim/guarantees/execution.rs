//! Runs a scenario against a simulator of its own, and collects the evidence.

use std::{
    collections::BTreeSet,
    fs,
    time::{Duration, SystemTime},
};

use kperf_control_plane::Client;
use kperf_sim::{Faults, Sim, SimConfig};
use kperf_tests::{
    Kperf, ProcessOutput, eventually,
    gadget_operator::{self, GadgetOperator, cluster_state},
    send_signal,
};
use serde_json::Value;

use super::{
    audit_log::AuditLog,
    component::Component,
    experiment::{self, Interruption},
    pause_detector::PauseDetector,
    scenario::{Ending, Fault, MAX_LATENCY, Scenario},
};

pub(super) struct Observed {
    pub(super) output: ProcessOutput,
    /// Null if the run wrote no report.
    pub(super) report: Value,
    pub(super) log: AuditLog,
    pub(super) before: BTreeSet<String>,
    pub(super) after: BTreeSet<String>,
    pub(super) signalled_at: Option<SystemTime>,
    /// The longest time for which the machine did not run a thread of the test.
    pub(super) max_pause: Duration,
    pub(super) bearer_token: String,
    /// Whether the run received the behaviour of the component before its last request.
    pub(super) has_seen_component: bool,
    /// The first process of a resumed experiment.
    pub(super) interruption: Option<Interruption>,
}

pub(super) fn run(kperf: &Kperf, scenario: &Scenario) -> Observed {
    let component = Component::start(scenario.component);
    let command = format!(
        "{} {} --kubeconfig kubeconfig --output json=report.json",
        scenario.prepare(kperf),
        component.flag()
    );
    let mut arguments: Vec<_> = command.split(' ').collect();
    if scenario.is_experiment {
        arguments.extend(experiment::prepare(kperf));
    }
    let sim = Sim::start(SimConfig {
        seed_objects: "nodes=1,namespaces=1,pods=0,configmaps=1".parse().unwrap(),
        audit_log: Some(kperf.path("audit.log")),
        ..SimConfig::default()
    })
    .unwrap();
    let kubeconfig = kperf.write("kubeconfig", &sim.kubeconfig());
    let client = Client::from_kubeconfig(&kubeconfig).unwrap();
    gadget_operator::install(&client);
    let before = cluster_state(&client);
    let mut log = AuditLog::follow(&kperf.path("audit.log"));
    let _operator = GadgetOperator::start(&kubeconfig, scenario.copies_labels);
    if let Fault::Injected(faults) = scenario.fault {
        sim.faults()
            .set(format!("{faults},seed={}", scenario.seed).parse().unwrap());
    }

    let pause_detector = PauseDetector::start();
    let (mut output, signalled_at) =
        disturb(kperf, &arguments, scenario, &sim, &component, &mut log);
    let mut interruption = None;
    if scenario.is_experiment && signalled_at.is_some() {
        log.read_new_requests();
        interruption = Some(Interruption::record(kperf, &output, &log));
        arguments.push("--resume");
        let earlier_text = output.text();
        output = kperf.run(&arguments);
        output.stderr.insert_str(0, &earlier_text);
    } else if let (Ending::Kill(_), Some(run), false) =
        (scenario.ending, log.run_ids.first(), scenario.is_experiment)
    {
        let cleanup = kperf.run(&[
            "cleanup",
            "--run",
            run,
            "--timeout",
            "40s",
            "--kubeconfig",
            "kubeconfig",
        ]);
        output.stderr.push_str(&cleanup.stderr);
    }
    sim.faults().set(Faults::default());
    let after = cluster_state(&client);
    log.read_new_requests();
    let has_seen_component = component.received_at().is_some_and(|time| {
        log.requests("create", "gadgets")
            .any(|request| request.received > time)
    });
    Observed {
        has_seen_component,
        output,
        interruption,
        report: read_report(kperf),
        log,
        before,
        after,
        signalled_at,
        max_pause: pause_detector.finish(),
        bearer_token: sim.token().to_owned(),
    }
}

pub(super) fn read_report(kperf: &Kperf) -> Value {
    fs::read(kperf.path("report.json"))
        .map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap())
}

/// Runs the command, and stalls the server and sends the signal when the audit log reaches their triggers.
fn disturb(
    kperf: &Kperf,
    arguments: &[&str],
    scenario: &Scenario,
    sim: &Sim,
    component: &Component,
    log: &mut AuditLog,
) -> (ProcessOutput, Option<SystemTime>) {
    let mut stall = match scenario.fault {
        Fault::Stall(trigger) => Some(trigger),
        _ => None,
    };
    let mut signal = match scenario.ending {
        Ending::Complete => None,
        Ending::Signal(name, trigger) => Some((name, trigger)),
        Ending::Kill(trigger) => Some(("KILL", trigger)),
    };
    let mut signalled_at = None;
    let mut process = kperf.start(arguments);
    eventually("the run ends", || {
        log.read_new_requests();
        if process.has_exited() {
            return Ok(());
        }
        if log.has_reached(scenario.first_measured_request()) {
            component.start_load();
        }
        if stall.take_if(|trigger| log.has_reached(*trigger)).is_some() {
            sim.faults().stall(MAX_LATENCY * 3 / 2);
        }
        if let Some((name, _)) = signal.take_if(|(_, trigger)| log.has_reached(*trigger)) {
            signalled_at = Some(SystemTime::now());
            send_signal(process.id(), name);
        }
        Err(format!("{scenario:?}\n{}", process.stderr()))
    });
    (process.wait(), signalled_at)
}
