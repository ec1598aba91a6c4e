//! `--control-plane` with real programs. Each control plane costs several CPU-seconds, so a test checks several properties.

mod endings;

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, symlink},
    path::Path,
};

use kperf_control_plane::{Client, Component, Source};
use kperf_tests::{
    ChildProcess, Kperf, kperf, local_processes::TemporaryDirectory,
    report_assertions::experiment_table,
};
use serde_json::json;

/// The components that envtest has.
pub(super) const ENVTEST: [Component; 2] = [Component::Etcd, Component::ApiServer];

/// Links these programs into a directory of the test.
pub(super) fn install(kperf: &Kperf, directory: &str, components: &[Component]) {
    let Source::Programs(programs) = Source::find(components).unwrap() else {
        panic!("the test needs the programs of a control plane, not an existing cluster");
    };
    fs::create_dir(kperf.path(directory)).unwrap();
    for component in components {
        let link = kperf.path(directory).join(component.program());
        symlink(programs.get(*component).unwrap(), link).unwrap();
    }
}

fn start(kperf: &Kperf, temporary: &TemporaryDirectory, arguments: &str) -> ChildProcess {
    let mut command = kperf.command(&Vec::from_iter(arguments.split(' ')));
    temporary.assign_to(&mut command);
    ChildProcess::start(command)
}

/// A command that ends by itself does not rely on its watchdog.
#[track_caller]
fn assert_nothing_is_left(temporary: &TemporaryDirectory) {
    let (processes, entries) = (temporary.processes(), temporary.entries());
    assert!(
        processes.is_empty() && entries.is_empty(),
        "{processes:?} {entries:?}"
    );
}

#[test]
#[ignore = "needs a control plane"]
fn check_and_example_load_pass_concurrently_with_envtest_programs() {
    let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
    install(&kperf, "bin", &ENVTEST);
    kperf.run(&["new", "load"]).assert_exit_code(0);
    // A latency threshold would assert the speed of the machine.
    let load = "run load.yaml --control-plane=bin --rate=20 --duration=3s --set=thresholds=null --output=json=load.json";
    let check = "check --control-plane=bin --duration=3s --output=json=check.json";
    let programs = [load, check].map(|arguments| start(&kperf, &temporary, arguments));
    let outputs = programs.map(|mut program| program.wait());
    let reports = ["load.json", "check.json"].map(|name| kperf.json(name));
    for (output, report) in outputs.iter().zip(&reports) {
        // `check` has its own latency thresholds, which a server without CPU time can fail.
        let is_starved = output.code == Some(3)
            && report["environment"]["machineCpuSaturated"] == "true"
            && report["overall"]["failed"] == 0;
        assert!(output.code == Some(0) || is_starved, "{}", output.text());
        assert!(!output.text().contains("cleanup"), "{}", output.text());
    }
    assert_ne!(reports[0]["server"], reports[1]["server"]);
    for report in reports {
        assert!(
            report["overall"]["succeeded"].as_u64() >= Some(50),
            "{}",
            report["overall"]
        );
    }
    assert_nothing_is_left(&temporary);
    let has_failed = outputs.iter().any(|output| output.code != Some(0));
    assert_eq!(kperf.path("kperf-results").exists(), has_failed);
}

/// Nothing deletes the ClusterRole, so the set-up would fail on a control plane that is not new.
const FLAG_STUDY: &str = "\
version: 1
variables: {profiling: true}
controlPlane:
  apiserver: {flags: {profiling: $profiling}}
setup:
  - manifest: {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: fixed}}
specs:
  - name: profiles
    total: 10
    requests: [request: {path: /debug/pprof/symbol}]
  - name: version
    total: 10
    requests: [request: {path: /version}]
experiment:
  vary: {profiling: [true, false]}
  columns: [errors count]
";

#[test]
#[ignore = "needs a control plane"]
fn experiment_varies_a_flag_of_the_api_server() {
    let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
    install(&kperf, "bin", &ENVTEST);
    kperf.write("study.yaml", FLAG_STUDY);
    let arguments = "run study.yaml --vary=control-plane=bin --allow=kube-apiserver --results-dir=results --output=json=table.json";
    let output = start(&kperf, &temporary, arguments)
        .wait()
        .assert_exit_code(0);

    let table = experiment_table(&kperf.json("table.json"));
    let errors: Vec<_> = (table["rows"].as_array().unwrap().iter())
        .map(|row| {
            (
                row["levels"][0].as_str(),
                row["cells"][0]["estimate"].as_f64(),
            )
        })
        .collect();
    let expected = [(Some("true"), Some(0.0)), (Some("false"), Some(10.0))];
    assert_eq!(errors, expected, "{}", output.text());
    let note =
        "With `profiling=false` and `control-plane=bin`: `kube-apiserver --profiling=false`.";
    assert!(
        table["notes"].as_array().unwrap().contains(&json!(note)),
        "{}",
        table["notes"]
    );
    let logs = fs::read_dir(kperf.path("results/logs")).unwrap();
    let logs = logs.filter(|run| {
        run.as_ref()
            .unwrap()
            .path()
            .join("kube-apiserver.log")
            .is_file()
    });
    assert_eq!(logs.count(), 2);
    assert_nothing_is_left(&temporary);
}

const DEPLOYMENT: &str = "\
version: 1
controlPlane: {nodes: 2}
setup:
  - manifest:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec: {containers: [{name: app, image: registry.example/app:1}]}
    ready: {condition: Available}
specs:
  - rate: 5
    duration: 10m
    requests: [request: {path: /api/v1/nodes/node-1}]
";

#[test]
#[ignore = "needs a control plane"]
fn all_components_run_pods_in_private_until_one_crashes() {
    let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
    install(&kperf, "bin", &Component::ALL);
    kperf.write("load.yaml", DEPLOYMENT);
    let mut program = start(
        &kperf,
        &temporary,
        "run load.yaml --control-plane=bin --output=json=report.json",
    );
    program.wait_for_stderr_line("the load", |line| line.starts_with("load "));

    let directory = temporary.entries().remove(0);
    for entry in fs::read_dir(&directory).unwrap() {
        let (path, metadata) = entry
            .map(|entry| (entry.path(), entry.metadata().unwrap()))
            .unwrap();
        assert!(
            metadata.is_dir() || metadata.mode() & 0o077 == 0,
            "{path:?}"
        );
    }
    assert_eq!(fs::metadata(&directory).unwrap().mode() & 0o077, 0);
    for component in Component::ALL {
        let process = temporary.find_process(&format!("bin/{component} "));
        let addresses = listen_addresses(process.id);
        let is_loopback = |address: &String| address.starts_with("0100007F:");
        assert!(
            !addresses.is_empty() && addresses.iter().all(is_loopback),
            "{component}: {addresses:?}"
        );
    }
    assert_etcd_requires_its_own_certificate(&kperf, &temporary, &directory);

    kperf_tests::send_signal(temporary.find_process("bin/kube-scheduler ").id, "KILL");
    let output = program.wait().assert_exit_code(4);
    output.assert_stderr_contains(&["kube-scheduler exited", "last log lines", "the logs are in"]);
    let report = kperf.json("report.json");
    assert!(
        report["answer"]["message"]
            .as_str()
            .unwrap()
            .contains("kube-scheduler exited")
    );
    assert!(report["overall"]["succeeded"].as_u64() > Some(0));
    assert_nothing_is_left(&temporary);
}

/// The local addresses of a process's listening TCP sockets, as in proc_net_tcp(5).
fn listen_addresses(id: u32) -> Vec<String> {
    const LISTEN: &str = "0A";
    let descriptors: Vec<_> = fs::read_dir(format!("/proc/{id}/fd"))
        .unwrap()
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
        .collect();
    let tables = ["tcp", "tcp6"]
        .map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
    let rows = tables.iter().flat_map(|table| table.lines());
    rows.map(|row| Vec::from_iter(row.split_whitespace()))
        .filter(|fields| {
            fields[3] == LISTEN && descriptors.contains(&format!("socket:[{}]", fields[9]).into())
        })
        .map(|fields| fields[1].to_owned())
        .collect()
}

fn assert_etcd_requires_its_own_certificate(
    kperf: &Kperf,
    temporary: &TemporaryDirectory,
    directory: &Path,
) {
    let command_line = temporary.find_process("bin/etcd ").command_line;
    let mut words = command_line.split(' ');
    let url = words.find_map(|word| word.strip_prefix("--listen-client-urls="));
    let is_accepted = |user| {
        let kubeconfig = json!({
            "current-context": "etcd",
            "contexts": [{"name": "etcd", "context": {"cluster": "etcd", "user": "etcd"}}],
            "clusters": [{"name": "etcd", "cluster": {"server": url, "certificate-authority": directory.join("etcd-ca.crt")}}],
            "users": [{"name": "etcd", "user": user}],
        });
        let client =
            Client::from_kubeconfig(&kperf.write("etcd.json", &kubeconfig.to_string())).unwrap();
        client.get("/version").is_ok()
    };
    let certificate = |name: &str| {
        let path = |extension| directory.join(name).with_extension(extension);
        json!({"client-certificate": path("crt"), "client-key": path("key")})
    };
    assert!(is_accepted(certificate("etcd-client")));
    assert!(!is_accepted(certificate("server")));
    assert!(!is_accepted(json!({"token": "none"})));
}

#[test]
#[ignore = "needs a control plane"]
fn scenario_gets_virtual_nodes_and_local_runners() {
    let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
    install(&kperf, "bin", &Component::ALL);
    let arguments = "bench node10_job1_pod100 --control-plane=bin --local --runners=2 --total=20 --pods=5 --output=json=report.json";
    start(&kperf, &temporary, arguments)
        .wait()
        .assert_exit_code(0);
    let report = kperf.json("report.json");
    assert!(report["overall"]["succeeded"].as_u64() > Some(0));
    assert_eq!(report["overall"]["succeeded"], report["overall"]["sent"]);
    assert_nothing_is_left(&temporary);
}
