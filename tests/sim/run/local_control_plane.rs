//! `--control-plane` without real programs: rejected input, the search for programs, and failures during the start.
//! Shell scripts stand in for the components, and never become ready.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    process::Command,
};

use kperf_control_plane::Component;
use kperf_tests::{
    ChildProcess, Kperf, ProcessOutput, eventually, kperf, local_processes::TemporaryDirectory,
    send_signal,
};
use nix::{
    sys::signal::{Signal, killpg},
    unistd::{Pid, getpgid},
};

const LOAD: &str = "version: 1\nspecs: [{total: 1, requests: [request: {path: /version}]}]\n";
const CRASHES: &str = "echo \"$0 $*\"; exit 9";
/// The grandchild must end too.
const HANGS: &str =
    "[ \"$1\" = --version ] && exit; sleep 600 & echo started >\"$0.started\"; wait";

fn install(kperf: &Kperf, directory: &str, script: &str) {
    for program in ["etcd", "kube-apiserver"] {
        let path = kperf.write(
            &format!("{directory}/{program}"),
            &format!("#!/bin/sh\n{script}\n"),
        );
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
}

fn command(kperf: &Kperf, arguments: &str) -> Command {
    let mut command = kperf.command(&Vec::from_iter(arguments.split(' ')));
    command
        .env_remove("KUBEBUILDER_ASSETS")
        .env_remove("XDG_DATA_HOME")
        .env("PATH", kperf.path("path"));
    command
}

fn run(kperf: &Kperf, arguments: &str) -> ProcessOutput {
    ChildProcess::start(command(kperf, arguments)).wait()
}

#[test]
fn rejects_invalid_keys() {
    let kperf = kperf!();
    for (key, expected) in [
        ("{apiServer: {}}", "did you mean `apiserver`"),
        (
            "{apiserver: false}",
            "controlPlane.apiserver: must be a mapping",
        ),
        (
            "{scheduler: 3}",
            "controlPlane.scheduler: must be true or false",
        ),
        ("{nodes: -1}", "controlPlane.nodes: must be between 0 and"),
        (
            "{etcd: {featureGates: {A: true}}}",
            "etcd.featureGates: unknown key",
        ),
        (
            "{apiserver: {featureGates: {'A=true,B': true}}}",
            "name of a feature gate",
        ),
        (
            "{apiserver: {flags: {--v: 2}}}",
            "without its leading dashes",
        ),
        (
            "{apiserver: {flags: {'secure-port=1 x': 2}}}",
            "name of a flag",
        ),
        (
            "{apiserver: {flags: {v: {a: b}}}}",
            "flags.v: must be a string",
        ),
        (
            "{apiserver: {flags: {bind-address: '::1'}}}",
            "cannot be changed",
        ),
        (
            "{apiserver: {flags: {tls_cert_file: a}}}",
            "cannot be changed",
        ),
        (
            "{etcd: {flags: {client-cert-auth: false}}}",
            "cannot be changed",
        ),
        (
            "{scheduler: {flags: {config: a.yaml}}}",
            "cannot be changed",
        ),
    ] {
        kperf.write("load.yaml", &format!("{LOAD}controlPlane: {key}\n"));
        run(&kperf, "validate load.yaml")
            .assert_exit_code(2)
            .assert_stderr_contains(&["load.yaml:3:", expected]);
    }
    let valid =
        "{apiserver: {flags: {v: 2}, featureGates: {WatchList: true}}, scheduler: false, nodes: 3}";
    kperf.write("load.yaml", &format!("{LOAD}controlPlane: {valid}\n"));
    run(&kperf, "validate load.yaml").assert_exit_code(0);
}

#[test]
fn rejects_commands_before_any_program_starts() {
    let kperf = kperf!();
    install(&kperf, "bin", "echo >\"$0.started\"");
    let sim = kperf.start_sim(&[]);
    kperf.write(
        ".kube/config",
        &fs::read_to_string(&sim.kubeconfig).unwrap(),
    );
    kperf.write("load.yaml", LOAD);
    kperf.write(
        "pod.yaml",
        "{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, image: a}]}}",
    );
    kperf.write(
        "key.yaml",
        &format!("{LOAD}controlPlane: {{apiserver: {{flags: {{v: 2}}}}}}\n"),
    );
    kperf.write(
        "vary.yaml",
        &format!("{LOAD}experiment: {{vary: {{control-plane: [bin]}}}}\n"),
    );
    kperf.write(
        "start.yaml",
        &format!("{LOAD}setup: [{{name: a, start: [etcd]}}]\n"),
    );
    kperf.write(
        "before.yaml",
        &format!("{LOAD}experiment: {{before: [[etcd]]}}\n"),
    );
    for (arguments, expected) in [
        ("run key.yaml", "add --control-plane"),
        ("run key.yaml --sim", "add --control-plane"),
        ("run key.yaml --dry-run", "add --control-plane"),
        (
            "run --plugin=stale_get --set=controlPlane.nodes=1",
            "add --control-plane",
        ),
        (
            "run key.yaml --control-plane=bin",
            "add --allow kube-apiserver",
        ),
        (
            "run key.yaml --control-plane=bin --allow=etcd",
            "add --allow kube-apiserver",
        ),
        (
            "run vary.yaml --control-plane=bin",
            "a file cannot select the control-plane",
        ),
        (
            "run load.yaml --control-plane=bin --sim",
            "cannot be used with",
        ),
        (
            "run load.yaml --control-plane=bin --context=a",
            "cannot be used with",
        ),
        (
            "run load.yaml --sim --vary=control-plane=bin,./bin",
            "conflicts with the target",
        ),
        (
            "run load.yaml --control-plane=bin --keep",
            "--keep has no effect",
        ),
        (
            "run load.yaml --control-plane=bin --runner-image=a",
            "use --local",
        ),
        (
            "search pod.yaml --control-plane=bin --set=controlPlane.nodes=1",
            "kwok/releases",
        ),
        (
            "search --plugin=stale_get --set=controlPlane.nodes=1",
            "add --control-plane",
        ),
        ("search key.yaml", "add --control-plane"),
        (
            "run start.yaml --control-plane=bin --allow=etcd",
            "permits only the flags",
        ),
        (
            "run before.yaml --control-plane=bin --allow=etcd",
            "permits only the flags",
        ),
        ("run load.yaml --envtest", "--control-plane"),
        ("run load.yaml --control-plane", "setup-envtest@latest use"),
        (
            "run load.yaml --control-plane=none",
            "no executable etcd or kube-apiserver in none",
        ),
        (
            "run load.yaml --vary=control-plane=bin,none",
            "variant control-plane=none",
        ),
        (
            "run load.yaml --control-plane=bin --set=controlPlane.nodes=1",
            "kwok/releases",
        ),
        (
            "run load.yaml --control-plane=bin --set=controlPlane.scheduler=true",
            "no executable kube-scheduler",
        ),
        (
            "cleanup --list --control-plane=bin",
            "only for the duration of a run",
        ),
        ("rg status --control-plane=bin", "--local"),
        ("warmup --control-plane=bin", "does not scale"),
    ] {
        run(&kperf, arguments)
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
    fs::create_dir(kperf.path("all")).unwrap();
    for component in Component::ALL {
        fs::copy(
            kperf.path("bin/etcd"),
            kperf.path("all").join(component.program()),
        )
        .unwrap();
    }
    for arguments in [
        "run key.yaml --control-plane bin --allow=kube-apiserver --dry-run",
        "run --plugin=pod_startup_latency --control-plane=all --set=controlPlane.nodes=2 --dry-run",
        "check --control-plane=bin --dry-run",
        "run key.yaml --sim --set=controlPlane=null",
    ] {
        run(&kperf, arguments).assert_exit_code(0);
    }
    assert!(!kperf.path("bin/etcd.started").exists() && !kperf.path("all/etcd.started").exists());
}

#[test]
fn searches_for_programs_in_order() {
    let kperf = kperf!();
    kperf.write("load.yaml", LOAD);
    let arch = if cfg!(target_arch = "aarch64") {
        "arm64"
    } else {
        "amd64"
    };
    let store = |version| format!(".local/share/kubebuilder-envtest/k8s/{version}-linux-{arch}");
    let places = ["path", &store("1.9.0"), &store("1.34.1"), "assets", "flag"];
    for (index, place) in places.into_iter().enumerate() {
        install(&kperf, place, CRASHES);
        let flag = if place == "flag" { "=flag" } else { "" };
        let mut command = command(&kperf, &format!("run load.yaml --control-plane{flag}"));
        if index >= 3 {
            command.env("KUBEBUILDER_ASSETS", "assets");
        }
        let started = format!("{} --name", kperf.path(place).join("etcd").display());
        ChildProcess::start(command)
            .wait()
            .assert_exit_code(4)
            .assert_stderr_contains(&[&started]);
    }
}

#[test]
fn failed_start_quotes_and_keeps_the_log() {
    let kperf = kperf!();
    install(&kperf, "bin", CRASHES);
    let flags = "{unsafe-no-fsync: false, log-level: [a, b], metrics: null}";
    kperf.write(
        "load.yaml",
        &format!("{LOAD}controlPlane: {{etcd: {{flags: {flags}}}}}\n"),
    );
    let output = run(&kperf, "run load.yaml --control-plane=bin --allow=etcd").assert_exit_code(4);
    let flags = "--unsafe-no-fsync=false --log-level=a --log-level=b\n";
    output.assert_stderr_contains(&["etcd exited (exit status: 9)", flags]);

    let mut lines = output.stderr.lines();
    let directory = lines.find_map(|line| line.strip_prefix("the logs are in "));
    let log = fs::read_to_string(kperf.path(directory.unwrap()).join("etcd.log")).unwrap();
    assert!(log.ends_with(flags) && !log.contains("fsync=true"), "{log}");
}

#[test]
fn journal_stores_no_log_lines() {
    let kperf = kperf!();
    install(&kperf, "bin", "echo planted-output; exit 9");
    kperf.write("load.yaml", LOAD);
    let output = run(
        &kperf,
        "run load.yaml --control-plane=bin --repeat=1 --results-dir=results",
    );
    output.assert_stderr_contains(&["planted-output", "the logs are in results/logs/001"]);
    let files = fs::read_dir(kperf.path("results")).unwrap();
    let stored: String = files
        .flat_map(|file| fs::read_to_string(file.unwrap().path()))
        .collect();
    assert!(
        stored.contains("etcd exited") && !stored.contains("planted-output"),
        "{stored}"
    );
}

fn start_hanging(kperf: &Kperf, temporary: &TemporaryDirectory) -> ChildProcess {
    kperf.write("load.yaml", LOAD);
    install(kperf, "bin", HANGS);
    let mut command = command(kperf, "run load.yaml --control-plane=bin --local");
    temporary.assign_to(&mut command);
    let program = ChildProcess::start(command);
    eventually("the start of etcd", || {
        fs::metadata(kperf.path("bin/etcd.started")).map_err(|error| error.to_string())
    });
    program
}

#[test]
fn nothing_outlives_a_signal_during_the_start() {
    for (signal, code) in [("INT", Some(130)), ("TERM", Some(130)), ("KILL", None)] {
        let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
        let mut program = start_hanging(&kperf, &temporary);
        // The second directory is that of the runners.
        assert_eq!(temporary.entries().len(), 2);
        // `pkill -f kperf-host` must spare the watchdogs.
        let watchdog = temporary.find_process("watchdog").command_line;
        assert!(!watchdog.contains("kperf"), "{watchdog}");
        send_signal(program.id(), signal);
        assert_eq!(program.wait().code, code);
        temporary.wait_until_unused();
        assert_eq!(
            temporary.entries(),
            Vec::<std::path::PathBuf>::new(),
            "{signal}"
        );
    }
}

#[test]
fn next_command_removes_only_stale_data() {
    let (kperf, temporary) = (kperf!(), TemporaryDirectory::new());
    let mut program = start_hanging(&kperf, &temporary);
    install(&kperf, "crashing", CRASHES);
    let run_next = || {
        let mut next = command(&kperf, "run load.yaml --control-plane=crashing");
        temporary.assign_to(&mut next);
        ChildProcess::start(next).wait().assert_exit_code(4);
    };
    run_next();
    assert_eq!(temporary.entries().len(), 2, "the directories are in use");

    // As after a power failure, the watchdog ends too.
    let etcd = Pid::from_raw(temporary.find_process("bin/etcd --name").id.cast_signed());
    send_signal(program.id(), "STOP");
    killpg(getpgid(Some(etcd)).unwrap(), Signal::SIGKILL).unwrap();
    program.kill();
    temporary.wait_until_unused();
    assert_eq!(temporary.entries().len(), 1, "the directory is stale");
    run_next();
    assert_eq!(temporary.entries().len(), 0);
}
