//! The figures of a run on a local control plane: the usage of its components, and the effects of missing components.

use std::{fs, os::unix::fs::symlink};

use kperf_control_plane::Component;
use kperf_tests::{
    Kperf, kperf,
    process_memory::resident_kib,
    report_assertions::{finding, metric},
};
use serde_json::json;

use crate::{
    local_control_plane::{ENVTEST, install},
    started_programs::{BASELINE_DELAY, operator_build},
};

const TICK_SECONDS: f64 = 0.01;

/// The program pauses the run before the measured period, and reads the CPU times after it.
const LOAD: &str = r#"
version: 1
controlPlane: {apiserver: {featureGates: {APIResponseCompression: false}}}
setup:
  - {count: 20, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}
  - {name: probe, start: [sh, probe.sh], ready: {log: up}}
observe: [{name: kube-apiserver, pprof: [heap]}]
specs:
  - rate: 100
    duration: 10m
    requests: [request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: new-$unique}}}]
thresholds:
  - component_metric{component="etcd",metric="etcd_mvcc_put_total"} count > 0
"#;
const PROBE: &str = r#"
touch waiting
until [ -s pids ]; do sleep 0.1; done
trap 'for pid in $(cat pids); do cat /proc/$pid/stat >$pid.stat; done; exit' TERM
echo up
sleep 600 & wait
"#;

/// Returns the name of a process, and the fields of its `stat` that follow the name.
fn parse_stat(text: &str) -> Option<(&str, Vec<&str>)> {
    let (name, fields) = text.split_once(" (")?.1.rsplit_once(") ")?;
    Some((name, fields.split(' ').collect()))
}

fn cpu_seconds(stat: &str) -> f64 {
    let (_, fields) = parse_stat(stat).unwrap();
    let ticks = fields[11..=12]
        .iter()
        .map(|ticks| ticks.parse::<f64>().unwrap());
    ticks.sum::<f64>() * TICK_SECONDS
}

fn read_stat(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default()
}

fn find_child(parent: u32, program: &str) -> u32 {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let is_child = |stat: &str| {
        parse_stat(stat)
            .is_some_and(|(name, fields)| name == program && fields[1] == parent.to_string())
    };
    pids.find(|pid| is_child(&read_stat(*pid))).unwrap()
}

#[test]
#[ignore = "needs a control plane"]
fn usage_of_components_agrees_with_proc() {
    let kperf = kperf!();
    install(&kperf, "bin", &ENVTEST);
    kperf.write("test.yaml", LOAD);
    kperf.write("probe.sh", PROBE);
    let arguments = [
        "run",
        "test.yaml",
        "--control-plane=bin",
        "--allow=sh",
        "--output=json=r.json",
    ];
    let mut run = kperf.start(&arguments);
    run.wait_until("the set-up", || {
        kperf
            .path("waiting")
            .exists()
            .then_some(())
            .ok_or_else(String::new)
    });
    let pids = ENVTEST.map(|component| find_child(run.id(), component.program()));
    let read_cpu = || pids.map(|pid| cpu_seconds(&read_stat(pid)));

    let before_period = read_cpu();
    kperf.write("pids", &format!("{} {}", pids[0], pids[1]));
    run.wait_for_stderr_line("the first interval", |line| line.starts_with("load "));
    let early = read_cpu();
    run.wait_until("CPU time of the API server", || {
        (read_cpu()[1] - early[1] >= 1.0)
            .then_some(())
            .ok_or_else(String::new)
    });
    let (late, resident) = (
        read_cpu(),
        pids.map(|pid| resident_kib(pid).unwrap() as f64 * 1024.0),
    );
    run.interrupt();
    let text = run.wait().assert_exit_code(130).text();

    let report = kperf.json("r.json");
    for (index, name) in ENVTEST.map(Component::program).into_iter().enumerate() {
        let after_period =
            fs::read_to_string(kperf.path(&format!("{}.stat", pids[index]))).unwrap();
        let inner = late[index] - early[index] - 2.0 * TICK_SECONDS;
        let outer = cpu_seconds(&after_period) - before_period[index] + 2.0 * TICK_SECONDS;
        let cpu = metric(&report, "component_cpu_time", &[("component", name)]).unwrap();
        assert!(
            (inner..=outer).contains(&cpu),
            "{name}: {cpu} s is not in {inner}..{outer}"
        );
        let peak = metric(
            &report,
            "component_memory",
            &[("component", name), ("statistic", "max")],
        )
        .unwrap();
        let ratio = peak / resident[index];
        assert!(
            (0.98..1.5).contains(&ratio),
            "{name}: the peak is {ratio} times the resident memory"
        );
        assert!(report["environment"][format!("controlPlane/{name}")].is_string());
    }
    let puts = metric(
        &report,
        "component_metric",
        &[("component", "etcd"), ("statistic", "count")],
    );
    assert!(
        puts >= report["overall"]["succeeded"].as_f64(),
        "{puts:?}\n{text}"
    );
    assert!(finding(&report, "observe/profile").is_some(), "{text}");
    let environment = &report["environment"];
    assert_eq!(
        environment["controlPlane/kube-apiserver/--feature-gates"],
        "APIResponseCompression=false"
    );
    assert!(
        !environment.to_string().contains("127.0.0.1"),
        "{environment}"
    );
    assert!(text.contains("without fsync"), "{text}");
}

/// The operator leaves the ConfigMap of each Widget to the garbage collector.
#[test]
#[ignore = "needs a control plane and Go"]
fn children_are_collected_without_a_controller_manager() {
    let kperf = example_gate();
    let mut file: serde_json::Value =
        yaml::from_str(&fs::read_to_string(kperf.path("controller.yaml")).unwrap()).unwrap();
    let deletions = r#"apiserver_request_total{verb="DELETE",resource="configmaps"}"#;
    file["observe"] = json!([{"name": "kube-apiserver", "metrics": [deletions]}]);
    kperf.write("controller.yaml", &file.to_string());
    let flags = [
        "--set=manager=./old",
        "--allow=./old",
        "--duration=4s",
        "--output=json=r.json",
    ];
    let output = kperf.run(
        &[
            &["run", "controller.yaml", "--control-plane=bin"],
            &flags[..],
        ]
        .concat(),
    );
    let output = output.assert_exit_code(0);
    let text = output.text();

    let report = kperf.json("r.json");
    assert!(
        metric(&report, "controller_reconciles", &[]) >= Some(20.0),
        "{text}"
    );
    let target = report["environment"]["target"].as_str().unwrap();
    assert!(
        target.ends_with("the garbage collector of kperf-host"),
        "{target}"
    );
    let labels = [("resource", "configmaps"), ("statistic", "count")];
    assert!(
        metric(&report, "component_metric", &labels) >= Some(5.0),
        "{text}"
    );
    for name in ["manager", "controller"] {
        assert!(
            metric(&report, "component_cpu_time", &[("component", name)]) > Some(0.0),
            "{name}"
        );
    }
    assert_eq!(
        metric(
            &report,
            "component_cpu_per_object",
            &[("component", "manager")]
        ),
        metric(&report, "controller_cpu_per_object", &[]),
        "one process has two costs"
    );
    let objects = metric(&report, "controller_cpu", &[])
        .zip(metric(&report, "controller_cpu_per_object", &[]))
        .map(|(time, per_object)| (time / per_object).round());
    // On a busy machine, the warm-up's 10 objects may not be ready in time. Their work then counts, and so must they.
    let includes_warm_up = report["findings"]
        .to_string()
        .contains("include the warm-up and its objects");
    let expected = if includes_warm_up { 30.0 } else { 20.0 };
    assert!(
        (expected..expected + 10.0).contains(&objects.unwrap()),
        "expected {expected} objects, but the cost per object has {objects:?}"
    );
    for repetition in [
        "\n  controller  ",
        "\n  controller\n",
        "controller cpu per object",
    ] {
        assert!(
            !output.stdout.contains(repetition),
            "one process has two rows: {text}"
        );
    }
}

/// Writes the example `controller`, a build of the operator, and the programs of envtest.
fn example_gate() -> Kperf {
    let kperf = kperf!();
    install(&kperf, "bin", &ENVTEST);
    kperf.run(&["new", "controller"]).assert_exit_code(0);
    symlink(operator_build(BASELINE_DELAY), kperf.path("old")).unwrap();
    // Concurrent tests must not share the operator's default ports.
    let file = fs::read_to_string(kperf.path("controller.yaml")).unwrap();
    let flags = "- $manager\n      - --reconcile-delay=0s\n      - --webhook-port=0\n      - --pprof-bind-address=0";
    kperf.write("controller.yaml", &file.replace("- $manager", flags));
    kperf
}

#[test]
#[ignore = "needs a control plane"]
fn benchmark_that_needs_a_missing_component_is_rejected() {
    let kperf = kperf!();
    install(
        &kperf,
        "bin",
        &[
            Component::Etcd,
            Component::ApiServer,
            Component::ControllerManager,
            Component::Scheduler,
        ],
    );
    kperf.run(&["new", "operator"]).assert_exit_code(0);
    for (flags, error) in [
        (
            [
                "--set=controlPlane.controllerManager=false",
                "--set=replicas=0",
            ],
            "Deployments need kube-controller-manager",
        ),
        (
            ["--set=controlPlane.scheduler=false", "--set=replicas=1"],
            "Pods need kube-scheduler",
        ),
        (
            ["--set=controlPlane.nodes=0", "--set=replicas=1"],
            "Pods need nodes",
        ),
    ] {
        let output =
            kperf.run(&[&["run", "operator.yaml", "--control-plane=bin"], &flags[..]].concat());
        output.assert_exit_code(2).assert_stderr_contains(&[error]);
    }
}
