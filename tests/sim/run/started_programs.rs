//! The set-up entry `start`, with shell scripts as programs. `tests/cluster/started_programs.rs` runs a real operator.

use std::{
    fs::{self, Permissions},
    net::TcpListener,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use kperf_tests::{
    ChildProcess, Kperf, binary_under_test, eventually, kperf, local_processes::TemporaryDirectory,
    report_assertions::distribution,
};
use serde_json::{Value, json};

/// Logs the text of `ready`, and runs until it is terminated.
const SERVE: &str = "echo up; sleep 600 & wait";
const ALLOW: &str = "--allow=./manager";

fn write_program(kperf: &Kperf, name: &str, script: &str) {
    let path = kperf.write(name, &format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(path, Permissions::from_mode(0o700)).unwrap();
}

fn manager() -> Value {
    json!({"start": ["./manager"], "ready": {"log": "up"}})
}

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
}

fn profile(setup: &[Value]) -> Value {
    json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}]})
}

fn read(kperf: &Kperf, name: &str) -> String {
    fs::read_to_string(kperf.path(name)).unwrap_or_default()
}

/// Concatenates the files below a directory, either its logs or the other files.
fn read_tree(directory: &Path, are_logs: bool) -> String {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let read = |path: &Path| match path.extension().is_some_and(|extension| extension == "log") {
        _ if path.is_dir() => read_tree(path, are_logs),
        is_log if is_log == are_logs => {
            String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
        }
        _ => String::new(),
    };
    paths.map(|path| read(&path)).collect()
}

/// A zombie has ended; its new parent decides when to reap it.
fn assert_ends(pid: &str) {
    let path = format!("/proc/{}/stat", pid.trim().parse::<u32>().unwrap());
    eventually("the process to end", || match fs::read_to_string(&path) {
        Ok(stat) if !stat.contains(") Z ") => Err(stat),
        _ => Ok(()),
    });
}

#[test]
fn program_runs_between_its_entry_and_the_end_of_the_cleanup() {
    let kperf = kperf!();
    // Each probe requests an object with the program's own kubeconfig.
    let script = format!(
        r#"exists() {{
  '{}' run --plugin request --set path=/api/v1/namespaces/$NAMESPACE/configmaps/$1 --total 1 >/dev/null 2>&1
  [ $? = 0 ] && echo "$1 exists" || echo "$1 is missing"
}}
exists before >seen; exists after >>seen
echo "$@" "$PORT" >arguments; ls "$TMPDIR/k8s-webhook-server/serving-certs" >certificates; echo "$TMPDIR" >temporary
trap 'echo terminated >>seen; exit' TERM
sleep 600 & echo $! >child
echo up; wait"#,
        binary_under_test().display()
    );
    write_program(&kperf, "test/manager", &script);
    let mut entry = manager();
    entry["start"] = json!(["./manager", "$port(a)", "$port(b)", "$version"]);
    entry["env"] = json!({"NAMESPACE": "$namespace", "PORT": "$port(a)"});
    let [before, after] = ["before", "after"].map(|name| json!({"manifest": config_map(name)}));
    let mut file = profile(&[before, entry, after]);
    file["variables"] = json!({"version": 1});
    kperf.write("test/test.yaml", &file.to_string());

    let command = [
        "run",
        "test/test.yaml",
        "--sim",
        ALLOW,
        "--set=version=1.10",
    ];
    // The permission is for a program in the working directory.
    let denied = kperf.run(&command).assert_exit_code(2);
    denied.assert_stderr_contains(&["add --allow ./test/manager"]);
    let command = [&command[..], &["--allow=test/manager"]].concat();
    kperf.run(&command).assert_exit_code(0);

    assert_eq!(
        read(&kperf, "test/seen"),
        "before exists\nafter is missing\nterminated\n"
    );
    let arguments = read(&kperf, "test/arguments");
    let [a, b, "1.10", again] = Vec::from_iter(arguments.split_whitespace())[..] else {
        panic!("{arguments}");
    };
    assert!(
        a == again && a != b && a.parse::<u16>().is_ok(),
        "{arguments}"
    );
    assert_eq!(
        read(&kperf, "test/certificates"),
        "ca.crt\ntls.crt\ntls.key\n"
    );
    assert!(!Path::new(read(&kperf, "test/temporary").trim()).exists());
    assert_ends(&read(&kperf, "test/child"));
    assert!(!kperf.path("kperf-results").exists());
}

#[test]
fn program_outlives_the_deletion_of_objects_but_not_a_killed_run() {
    let kperf = kperf!();
    write_program(&kperf, "manager", &format!("echo $$ >pid; {SERVE}"));
    let mut held = config_map("held");
    held["metadata"]["finalizers"] = json!(["example.com/never"]);
    kperf.write(
        "test.yaml",
        &profile(&[manager(), json!({"manifest": held})]).to_string(),
    );

    let mut run = kperf.start(&["run", "test.yaml", "--sim", ALLOW]);
    run.wait_for_stderr("cleanup (up to");
    let pid = read(&kperf, "pid");
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap();
    assert!(!stat.contains(") Z "), "{stat}");
    run.kill();
    assert_ends(&pid);
}

#[test]
fn early_exit_fails_every_kind_of_run_with_the_end_of_the_log() {
    let kperf = kperf!();
    // The result is the same whether the exit comes during the set-up or the measurement.
    let script = "echo up; sleep 2; echo \"panic: planted, with $1 $2 and $DSN\"; exit 9";
    write_program(&kperf, "manager", script);
    let mut entry = manager();
    entry["start"] = json!(["./manager", "--key=hunter-one", "--config=nope.yaml"]);
    entry["env"] = json!({"DSN": "db://user:hunter-two@db"});
    let mut held = config_map("held");
    held["metadata"]["finalizers"] = json!(["example.com/never"]);
    let setup = json!([entry, {"manifest": held}]);
    let requests = json!([{"request": {"path": "/version"}}]);
    let load = json!({"version": 1, "setup": setup, "specs": [{"rate": 5, "duration": "1h", "requests": requests}]});
    let operator = json!({"operator": "test", "setup": setup, "manifest": config_map("c-$index"), "ready": {"field": "/never"}, "count": 1, "timeout": "1h"});
    let incident = json!({"incident": "test", "setup": setup, "loads": [{"name": "load", "rate": 5, "requests": requests}], "disruptions": [{"name": "more", "rate": 5, "requests": requests}]});
    for (command, file) in [
        ("run", &load),
        ("run --local --runners=2", &load),
        ("run", &operator),
        ("run", &incident),
        ("search", &operator),
        (
            "rg run --local --runnergroup",
            &json!({"count": 1, "loadProfile": load}),
        ),
    ] {
        kperf.write("test.yaml", &file.to_string());
        let mut arguments = Vec::from_iter(command.split(' '));
        arguments.extend(["test.yaml", "--sim", ALLOW, "--output=json=r.json"]);
        let output = kperf.run(&arguments).assert_exit_code(1);

        output.assert_stderr_contains(&[
            "panic: planted, with --key=[redacted] --config=nope.yaml and [redacted]",
            "the logs are in",
        ]);
        let report = read(&kperf, "r.json");
        assert!(
            report.contains("program manager exited early (exit status: 9)"),
            "{command}: {report}"
        );
        assert!(!report.contains("nope.yaml"), "{command}: {report}");
        assert!(
            !format!("{report}{}", output.text()).contains("hunter"),
            "{command}"
        );
    }
    assert!(read_tree(&kperf.path("kperf-results"), true).contains("panic: planted"));
}

#[test]
fn early_exit_keeps_the_measured_requests() {
    let kperf = kperf!();
    write_program(
        &kperf,
        "manager",
        "echo up; until [ -e crash ]; do sleep 0.05; done",
    );
    let mut file = profile(&[manager()]);
    file["specs"][0]["total"] = json!(100_000);
    file["specs"][0]["rate"] = json!(20);
    kperf.write("test.yaml", &file.to_string());

    let mut run = kperf.start_load(&["run", "test.yaml", "--sim", ALLOW, "--output=json=r.json"]);
    kperf.write("crash", "");
    let output = run.wait().assert_exit_code(1);

    assert!(
        output.stdout.contains("program manager exited early"),
        "{output:?}"
    );
    let result = "RESULT: ERROR (a started program exited early, exit code 1)\n";
    assert!(output.stdout.ends_with(result), "{output:?}");
    assert_eq!(kperf.json("r.json")["ended"], "failed");
    assert!(
        kperf
            .run(&["report", "r.json"])
            .stdout
            .contains("a started program exited early")
    );
    assert!(kperf.json("r.json")["overall"]["sent"].as_u64() > Some(0));
}

#[test]
fn program_that_does_not_become_ready_fails_the_setup() {
    let kperf = kperf!();
    write_program(&kperf, "manager", "sleep 600");
    let entry = json!({"start": ["./manager", "$port(m)"], "metrics": "http://127.0.0.1:$port(m)/metrics", "timeout": "200ms"});
    kperf.write("test.yaml", &profile(&[entry]).to_string());
    let output = kperf
        .run(&["run", "test.yaml", "--sim", ALLOW])
        .assert_exit_code(1);
    output.assert_stderr_contains(&[
        "program manager is not ready after",
        "`metrics` does not respond",
    ]);
}

#[test]
fn invalid_entry_is_rejected_before_the_program_starts() {
    let kperf = kperf!();
    write_program(&kperf, "manager", &format!("touch started; {SERVE}"));
    let occupied = TcpListener::bind("127.0.0.1:0").unwrap();
    let occupied = format!("http://{}/metrics", occupied.local_addr().unwrap());
    for (key, value, message) in [
        ("start", json!("./manager --flag"), "no shell is used"),
        ("start", json!(["sleep", "1"]), "add --allow sleep"),
        ("start", json!(["./missing"]), "is not an executable file"),
        ("name", json!("../manager"), "setup[0].name"),
        ("count", json!(2), "only valid with `file` or `manifest`"),
        (
            "env",
            json!({"KUBECONFIG": "other"}),
            "cannot set this variable",
        ),
        ("env", json!({"PATH": "."}), "cannot set this variable"),
        (
            "env",
            json!({"LD_PRELOAD": "a.so"}),
            "cannot set this variable",
        ),
        (
            "env",
            json!({"DYLD_INSERT_LIBRARIES": "a"}),
            "cannot set this variable",
        ),
        ("env", json!({"PATH=.:": ""}), "letters, digits and `_`"),
        ("ready", json!(true), "{url: URL} or {log: TEXT}"),
        (
            "metrics",
            json!("http://metrics.invalid:8080/"),
            "on loopback",
        ),
        (
            "metrics",
            json!("http://127.0.0.1:$port(m)/"),
            "does not receive `$port(m)`",
        ),
        ("metrics", json!(occupied), "is in use"),
        ("pprof", json!(["cpu"]), "with `metrics`"),
        ("webhooks", json!(70_000), "from 1 to 65535"),
        ("webhooks", json!(9443), "requires --control-plane"),
        ("serviceAccount", json!("a/b"), "no effect with --sim"),
    ] {
        let mut entry = manager();
        entry[key] = value;
        kperf.write("test.yaml", &profile(&[entry]).to_string());
        let output = kperf.run(&["run", "test.yaml", "--sim", ALLOW, "--allow=./missing"]);
        output
            .assert_exit_code(2)
            .assert_stderr_contains(&[message]);
    }
    kperf.write("test.yaml", &profile(&[manager(), manager()]).to_string());
    let output = kperf.run(&["run", "test.yaml", "--sim", ALLOW]);
    output
        .assert_exit_code(2)
        .assert_stderr_contains(&["another program is named `manager`"]);
    assert!(!kperf.path("started").exists());
}

#[test]
fn program_needs_consent_on_a_cluster_and_never_starts_in_a_dry_run() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    write_program(&kperf, "manager", &format!("touch started; {SERVE}"));
    let load = profile(&[manager()]);
    let operator = json!({"operator": "test", "setup": [manager()], "manifest": config_map("c-$index"), "ready": {"field": "/metadata/uid"}, "count": 1});
    for (command, file) in [
        ("run", &load),
        ("run", &operator),
        (
            "rg run --local --runnergroup",
            &json!({"count": 1, "loadProfile": load}),
        ),
    ] {
        kperf.write("test.yaml", &file.to_string());
        let run = |flags: &[&str]| {
            let mut arguments = Vec::from_iter(command.split(' '));
            arguments.extend(["test.yaml", "--kubeconfig", sim.kubeconfig()]);
            kperf.run(&[&arguments, flags].concat())
        };
        kperf.run(&["validate", "test.yaml"]).assert_exit_code(0);
        let preview = run(&["--dry-run", ALLOW, "--yes"]).assert_exit_code(0);
        preview.assert_stderr_contains(&["start the program ./manager"]);
        let unallowed = run(&["--yes"]).assert_exit_code(2);
        unallowed.assert_stderr_contains(&["add --allow ./manager"]);
        let unconfirmed = run(&[ALLOW]).assert_exit_code(2);
        unconfirmed.assert_stderr_contains(&["the set-up starts ./manager", "add --yes"]);
        assert!(!kperf.path("started").exists(), "{command}");

        run(&[ALLOW, "--yes"]).assert_exit_code(0);
        fs::remove_file(kperf.path("started")).unwrap();
    }
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
}

#[test]
fn experiment_varies_the_program_and_stores_no_secret() {
    let kperf = kperf!();
    for name in ["old", "new"] {
        write_program(
            &kperf,
            name,
            &format!("echo {name} build read $(cat \"${{1#*=}}\"); {SERVE}"),
        );
    }
    kperf.write("settings", "local settings");
    let mut entry = manager();
    entry["start"] = json!([
        "$manager",
        "--config=$config",
        "--dsn=hunter-one",
        "$dsn",
        "--token=$pin"
    ]);
    entry["env"] = json!({"DSN": "hunter-two", "DB_PASSWORD": "$code"});
    let mut file = profile(&[entry]);
    file["variables"] = json!({"manager": "./manager", "config": "none", "dsn": "", "pin": 987_654_321, "code": 987_654_322});
    kperf.write("test/test.yaml", &file.to_string());
    let run = |flags: &[&str]| {
        let command = "run test/test.yaml --sim --vary manager=./old,./new --repeat 1 --results-dir runs \
                       --set config=./settings --set dsn=hunter-three --allow ./old";
        kperf.run(&[&Vec::from_iter(command.split(' ')), flags].concat())
    };

    run(&[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --allow ./new"]);
    assert!(!kperf.path("runs").exists());
    run(&["--allow=./new"]).assert_exit_code(0);

    let logs = read_tree(&kperf.path("runs"), true);
    for name in ["old", "new"] {
        assert_eq!(
            logs.matches(&format!("{name} build read local settings"))
                .count(),
            1,
            "{logs}"
        );
    }
    let stored = read_tree(&kperf.path("runs"), false);
    assert!(
        stored.contains("./new") && !stored.contains("hunter") && !stored.contains("98765432"),
        "{stored}"
    );

    let reports = fs::read_dir(kperf.path("runs")).unwrap();
    let mut reports =
        Vec::from_iter(reports.map(|entry| entry.unwrap().path().display().to_string()));
    reports.retain(|path| path.ends_with(".json"));
    let compared = kperf
        .run(&["compare", &reports[0], "--", &reports[1]])
        .text();
    assert!(compared.contains("variable manager was ./"), "{compared}");

    run(&["--allow=./new", "--resume"]).assert_exit_code(0);
    write_program(&kperf, "new", SERVE);
    let changed = run(&["--allow=./new", "--resume"]).assert_exit_code(2);
    changed.assert_stderr_contains(&["new", "changed"]);
}

fn flow(setup: &[Value]) -> Value {
    json!({"operator": "test", "setup": setup, "manifest": config_map("c-$index"), "ready": {"field": "/metadata/uid"}, "rate": 5, "duration": "10m", "lifetime": "1h"})
}

#[test]
fn three_interrupts_leave_no_kubeconfig_and_print_the_result() {
    let kperf = kperf!();
    write_program(&kperf, "manager", SERVE);
    write_program(&kperf, "after", "trap '' TERM; touch waiting; sleep 600");
    let mut held = config_map("held");
    held["metadata"]["finalizers"] = json!(["example.com/never"]);
    let mut in_cleanup = flow(&[manager(), json!({"manifest": held})]);
    in_cleanup["duration"] = json!("200ms");
    in_cleanup["lifetime"] = json!("100ms");
    let mut between_runs = profile(&[]);
    between_runs["experiment"] = json!({"after": ["./after"]});
    for (file, is_in_cleanup) in [(in_cleanup, true), (between_runs, false)] {
        kperf.write("test.yaml", &file.to_string());
        let directory = TemporaryDirectory::new();
        let mut command = kperf.command(&[
            "run",
            "test.yaml",
            "--sim",
            "--repeat=1",
            ALLOW,
            "--allow=./after",
        ]);
        directory.assign_to(&mut command);
        let mut run = ChildProcess::start(command);
        if is_in_cleanup {
            run.wait_for_stderr("cleanup (up to");
        } else {
            run.wait_until("the command", || {
                fs::metadata(kperf.path("waiting")).map_err(|error| error.to_string())
            });
        }
        let entries = format!("{:?}", directory.entries());
        assert!(entries.contains("kperf-host-kubeconfig-"), "{entries}");
        for message in ["stopping: ", "aborting in-flight"] {
            run.interrupt();
            run.wait_for_stderr(message);
        }
        run.interrupt();

        let text = run.wait().assert_exit_code(130).text();
        assert_eq!(
            text.matches("RESULT: ERROR (interrupted, exit code 130)")
                .count(),
            1,
            "{text}"
        );
        directory.wait_until_unused();
        assert!(directory.entries().is_empty(), "{:?}", directory.entries());
    }
}

#[test]
fn crash_leaves_the_rest_of_a_flow_unstarted_instead_of_missing() {
    let kperf = kperf!();
    write_program(
        &kperf,
        "manager",
        "echo up; until [ -e crash ]; do sleep 0.05; done",
    );
    kperf.write("test.yaml", &flow(&[manager()]).to_string());
    let mut run = kperf.start(&[
        "run",
        "test.yaml",
        "--sim",
        ALLOW,
        "--output=json=r.json",
        "--threshold=create_to_ready missing == 0",
    ]);
    run.wait_for_stderr("backlog");
    kperf.write("crash", "");
    let text = run.wait().assert_exit_code(1).text().replace(',', "");

    let report = kperf.json("r.json");
    let latency = distribution(&report, "create_to_ready");
    let [measured, missing] =
        [&latency["times"]["count"], &latency["missing"]].map(|count| count.as_u64().unwrap());
    let unstarted = 3000 - measured - missing;
    assert!(
        text.contains(&format!(" {unstarted} not started")),
        "{text}"
    );
    assert!(
        !text.contains(&format!(" {} missing", missing + unstarted)),
        "{text}"
    );
    assert_eq!(report["thresholds"][0]["passed"], false, "{text}");
}

#[test]
fn preview_for_a_control_plane_names_it_and_accepts_its_kinds() {
    let kperf = kperf!();
    for name in ["manager", "bin/etcd", "bin/kube-apiserver"] {
        write_program(&kperf, name, "exit 1");
    }
    let mut program = manager();
    program["webhooks"] = json!(9443);
    let object = |version, kind| json!({"manifest": {"apiVersion": version, "kind": kind, "metadata": {"name": "a"}}});
    let webhooks = object(
        "admissionregistration.k8s.io/v1",
        "MutatingWebhookConfiguration",
    );
    for (kind, is_typo) in [("ConfigMap", false), ("ConfigMop", true)] {
        let file = flow(&[webhooks.clone(), object("v1", kind), program.clone()]);
        kperf.write("test.yaml", &file.to_string());
        let dry_run = [
            "run",
            "test.yaml",
            "--control-plane=bin",
            ALLOW,
            "--dry-run",
        ];
        for command in [&["validate", "test.yaml"][..], &dry_run] {
            let text = kperf.run(command).assert_exit_code(0).text();
            // A validation has no target.
            let names_target = text.contains("Target local control plane");
            assert_eq!(names_target, command == dry_run, "{text}");
            assert!(!text.contains("admissionregistration"), "{text}");
            assert_eq!(text.contains("ConfigMop\""), is_typo, "{text}");
        }
    }
}

#[test]
fn cluster_scoped_child_needs_a_cluster_scoped_owner() {
    let kperf = kperf!();
    let mut file = flow(&[]);
    file["ready"]["child"] = json!({"apiVersion": "v1", "kind": "Namespace"});
    kperf.write("test.yaml", &file.to_string());
    for command in [
        &["validate", "test.yaml"][..],
        &["run", "test.yaml", "--sim"],
    ] {
        let text = kperf.run(command).assert_exit_code(2).text();
        assert!(text.contains("Namespace is cluster-scoped"), "{text}");
    }
    file["manifest"]["kind"] = json!("Node");
    kperf.write("test.yaml", &file.to_string());
    kperf.run(&["validate", "test.yaml"]).assert_exit_code(0);
}
