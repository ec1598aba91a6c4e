//! Experiments that fail or are interrupted, and `--resume`.

use super::*;

#[test]
fn failed_runs_are_marked_and_resume_retries_them() {
    let kperf = kperf!();
    write_hook(
        &kperf,
        r#"echo "$1" >>calls; [ -e fixed ] || case $1 in fail) exit 9;; hang) sleep 600;; esac"#,
    );
    write_profile(
        &kperf,
        "experiment: {vary: {mode: [ok, fail, hang]}, before: [./hook, $mode], after: [./hook, after], commandTimeout: 5s}",
    );
    run(&kperf, &[SIM])
        .assert_exit_code(1)
        .assert_stderr_contains(&["exit status: 9", "did not end within 5s", "--resume"]);
    assert_eq!(read(&kperf, "calls").matches("after").count(), 3);
    assert_eq!(table(&kperf)["rows"][1]["runs"][0]["status"], "error");
    run(&kperf, &[SIM])
        .assert_exit_code(2)
        .assert_stderr_contains(&["already has an experiment"]);
    kperf.write("fixed", "");
    let _ = run(&kperf, &[SIM, "--resume"]).assert_exit_code(0);
    assert_eq!(
        (
            reports(&kperf, "out").len(),
            read(&kperf, "calls").matches("ok").count()
        ),
        (3, 1)
    );
}

#[test]
fn resume_with_a_higher_repeat_adds_repetitions() {
    let kperf = kperf!();
    write_profile(&kperf, "experiment: {vary: {client: [1, 2]}}");
    let _ = run(&kperf, &[SIM]).assert_exit_code(0);
    let first = reports(&kperf, "out");
    // The second command finds the added runs in the journal.
    for _ in 0..2 {
        let _ = run(&kperf, &[SIM, "--resume", "--repeat=2"]).assert_exit_code(0);
    }
    let all = reports(&kperf, "out");
    assert_eq!(all.len(), 4);
    assert!(first.iter().all(|(name, report)| all[name] == *report));
    assert_eq!(table(&kperf)["rows"][1]["runs"][1]["repetition"], 2);
    run(&kperf, &[SIM, "--resume"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["resume it with --repeat 2 or more"]);
}

#[test]
fn interrupted_and_killed_runs_are_cleaned_up() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    write_hook(&kperf, "echo after >>calls");
    write_profile(&kperf, &format!("{SETUP}\nexperiment: {{after: [./hook]}}"));
    let command = arguments(&[
        "--kubeconfig",
        server.kubeconfig(),
        "--rate=1",
        "--total=600",
        "--resume",
    ]);
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    kperf
        .run(&command)
        .assert_exit_code(2)
        .assert_stderr_contains(&["still running"]);
    process.kill();
    let _ = process.wait();
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    process.interrupt();
    process
        .wait()
        .assert_exit_code(130)
        .assert_stderr_contains(&["cleaning up the unfinished run"]);
    kperf.assert_no_leftovers(server.kubeconfig(), None);
    assert_eq!(read(&kperf, "calls"), "after\nafter\n");
    assert_eq!(kperf.json("table.json")["answer"]["outcome"], "interrupted");
    assert!(kperf.json("out/001.json")["overall"]["sent"].as_u64() > Some(0));
}

#[test]
fn failed_cleanup_ends_the_experiment() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS, "--faults=respond=403:delete:namespaces"]);
    write_profile(&kperf, SETUP);
    let _ = run(
        &kperf,
        &[
            "--kubeconfig",
            server.kubeconfig(),
            "--repeat=3",
            "--cleanup-timeout=1s",
        ],
    )
    .assert_exit_code(7);
    assert_eq!(reports(&kperf, "out").len(), 1);
}

#[test]
fn changed_inputs_are_detected() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    );
    write_profile(&kperf, "setup: [{file: map.yaml}]");
    let _ = run(&kperf, &[SIM]).assert_exit_code(0);
    let _ = run(&kperf, &[SIM, "--resume", "--column=response p90"]).assert_exit_code(0);
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: b}}",
    );
    run(&kperf, &[SIM, "--resume", "--rate=5"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["have changed: --rate, map.yaml;"]);

    fs::remove_dir_all(kperf.path("out")).unwrap();
    write_hook(&kperf, "echo '# edited' >>load.yaml");
    run(&kperf, &[SIM, "--repeat=2", "--after=./hook"])
        .assert_exit_code(1)
        .assert_stderr_contains(&["load.yaml has changed during the experiment"]);
}

#[test]
fn journal_with_parsed_levels_is_resumed_with_a_warning() {
    let kperf = kperf!();
    write_profile(
        &kperf,
        "variables: {flag: a, tag: 1.30, size: 2}\nexperiment: {vary: {flag: [True, False]}, baseline: flag=false}",
    );
    let _ = run(&kperf, &[SIM, "--lenient"]).assert_exit_code(0);
    let warning = "had another value or spelling";
    let text = run(&kperf, &[SIM, "--lenient", "--resume"])
        .assert_exit_code(0)
        .text();
    assert!(!text.contains(warning), "{text}");
    // Earlier releases stored the parsed values.
    for entry in fs::read_dir(kperf.path("out")).unwrap() {
        let path = entry.unwrap().path();
        let mut stored = fs::read_to_string(&path).unwrap();
        for (written, parsed) in [("True", "true"), ("False", "false"), ("1.30", "1.3")] {
            stored = stored.replace(&format!("\"{written}\""), &format!("\"{parsed}\""));
        }
        fs::write(path, stored).unwrap();
    }
    let text = run(&kperf, &[SIM, "--lenient", "--resume", "--repeat=2"])
        .assert_exit_code(0)
        .text();
    assert!(text.contains(&format!("`tag` {warning}")), "{text}");
    assert!(!text.contains(&format!("`size` {warning}")), "{text}");
    let findings = kperf.json("table.json")["findings"].to_string();
    assert!(findings.contains(warning), "{findings}");
    assert_eq!(table(&kperf)["rows"].as_array().unwrap().len(), 2);
    let reports = reports(&kperf, "out");
    let is_enabled = |report: &&Value| report["labels"]["flag"] == "true";
    assert_eq!(reports.values().filter(is_enabled).count(), 2);
}

#[test]
fn resume_rejects_another_scenario_or_scenario_flag() {
    let kperf = kperf!();
    let bench = |arguments: &[&str]| {
        let flags = [SIM, "--results-dir=out", "--resume", "--before=false"];
        kperf.run(&[&["bench"], arguments, &flags].concat())
    };
    bench(&["list_configmaps"]).assert_stderr_contains(&["run 1 failed"]);
    bench(&["list_configmaps", "--size=7"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["have changed: --set size;"]);
    bench(&["node10_job1_pod100"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["have changed: the plugin;"]);
}

#[test]
fn damaged_results_are_neither_passed_nor_overwritten() {
    let kperf = kperf!();
    write_profile(&kperf, "experiment: {repeat: 3}");
    let resume = || run(&kperf, &[SIM, "--resume"]);
    let _ = resume().assert_exit_code(0);
    let first = read(&kperf, "out/001.json");
    kperf.write("out/002.json", "{");
    fs::remove_file(kperf.path("out/003.json")).unwrap();
    let _ = resume().assert_exit_code(0);
    assert_eq!(reports(&kperf, "out").len(), 3);

    kperf.write("out/002.json", &first);
    let _ = resume().assert_exit_code(3);

    let mut failed = kperf.json("out/003.json");
    failed["answer"]["outcome"] = json!("leftovers");
    kperf.write("out/003.json", &failed.to_string());
    resume().assert_stderr_contains(&["out/003.json ended in an error"]);

    kperf.write("out/experiment.jsonl", "{");
    resume()
        .assert_exit_code(2)
        .assert_stderr_contains(&["no intact experiment.jsonl"]);
    assert_eq!(read(&kperf, "out/001.json"), first);
}

#[test]
fn moved_directory_ends_the_experiment_and_can_be_resumed() {
    let kperf = kperf!();
    write_hook(&kperf, "[ -e moved ] || mv out moved");
    write_profile(&kperf, "experiment: {repeat: 2, before: [./hook]}");
    run(&kperf, &[SIM])
        .assert_exit_code(6)
        .assert_stderr_contains(&["out was moved"]);
    assert!(!kperf.path("out/002.json").exists());
    let _ = kperf
        .run(&[
            "run",
            "load.yaml",
            SIM,
            "--allow=./hook",
            "--results-dir=moved",
            "--resume",
        ])
        .assert_exit_code(0);
    assert_eq!(reports(&kperf, "moved").len(), 2);
}

#[test]
fn resume_cleans_up_the_whole_cluster_and_rejects_another_server() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    let config = fs::read_to_string(server.kubeconfig()).unwrap();
    kperf.write("config", &config);
    write_profile(
        &kperf,
        "setup: [{manifest: {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: role-$run}}}]",
    );
    let command = arguments(&[
        "--kubeconfig=config",
        "--vary=context=kperf-sim",
        "--namespace=default",
        "--rate=1",
        "--total=600",
        "--resume",
    ]);
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    process.kill();
    let _ = process.wait();

    let elsewhere = kperf!();
    let other = elsewhere.start_sim(&[OBJECTS]);
    fs::copy(other.kubeconfig(), kperf.path("config")).unwrap();
    // The rejected command must not add its repetitions to the journal.
    kperf
        .run(&[&command[..], &["--repeat=50"]].concat())
        .assert_exit_code(2)
        .assert_stderr_contains(&["the target has changed"]);

    kperf.write("config", &config);
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    process.interrupt();
    let _ = process.wait().assert_exit_code(130);
    kperf.assert_no_leftovers(server.kubeconfig(), None);
}

#[test]
fn resume_cleans_up_with_a_journal_that_has_no_cleanup_scope() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    write_profile(
        &kperf,
        "setup: [{manifest: {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: role-$run}}}]",
    );
    let command = arguments(&[
        "--kubeconfig",
        server.kubeconfig(),
        "--namespace=default",
        "--rate=1",
        "--total=600",
        "--resume",
    ]);
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    process.kill();

    let journal = read(&kperf, "out/experiment.jsonl");
    assert!(
        journal.contains(r#""cleanup_scope":["","default"]"#),
        "{journal}"
    );
    kperf.write(
        "out/experiment.jsonl",
        &journal.replace("cleanup_scope", "ignored"),
    );
    let mut process = kperf.start(&command);
    process.wait_for_stderr("in flight");
    process.interrupt();
    let _ = process.wait().assert_exit_code(130);
    kperf.assert_no_leftovers(server.kubeconfig(), None);
}

#[test]
fn running_command_does_not_survive_sigkill() {
    let kperf = kperf!();
    // The first `sleep` lets kperf-host register the command with the watchdog.
    write_hook(
        &kperf,
        "trap 'echo terminated >>calls' TERM; sleep 1; sleep 600 & echo started >>calls; wait",
    );
    write_profile(&kperf, "experiment: {before: [./hook]}");
    let mut process = kperf.start(&arguments(&[SIM]));
    wait_for_call(&kperf, "started");
    process.kill();
    let _ = process.wait();
    wait_for_call(&kperf, "terminated");
}

#[test]
fn resume_repeats_an_aborted_after_command() {
    let kperf = kperf!();
    write_hook(&kperf, "echo $1 >>calls; [ -e fixed ] || sleep 600");
    write_profile(
        &kperf,
        "experiment: {before: [./hook, before], after: [./hook, after]}",
    );
    let mut process = kperf.start(&arguments(&[SIM]));
    for stage in ["before", "after"] {
        wait_for_call(&kperf, stage);
        process.interrupt();
    }
    let _ = process.wait().assert_exit_code(130);
    kperf.write("fixed", "");
    let _ = run(&kperf, &[SIM, "--resume"]).assert_exit_code(0);
    assert_eq!(
        read(&kperf, "calls"),
        "before\nafter\nafter\nbefore\nafter\n"
    );
}

#[test]
fn failed_run_takes_precedence_over_an_interrupt() {
    let kperf = kperf!();
    write_hook(
        &kperf,
        "[ -e calls ] || { echo first >calls; exit 9; }; echo second >>calls; sleep 600",
    );
    write_profile(&kperf, "experiment: {repeat: 2, before: [./hook]}");
    let mut process = kperf.start(&arguments(&[SIM]));
    wait_for_call(&kperf, "second");
    process.interrupt();
    process
        .wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&["exit status: 9", "--resume"]);
}

fn wait_for_call(kperf: &Kperf, name: &str) {
    eventually(name, || {
        let calls = read(kperf, "calls");
        calls.contains(name).then_some(()).ok_or(calls)
    });
}

#[test]
fn input_that_a_run_rejects_gives_exit_code_2() {
    let kperf = kperf_tests::kperf!();
    let manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: missing}}";
    let spec = "{total: 1, requests: [{request: {path: /version}}]}";
    let profile = format!("{{version: 1, setup: [{{manifest: {manifest}}}], specs: [{spec}]}}");
    kperf.write("profile.yaml", &profile);
    let flags = ["--sim", "--repeat=2", "--results-dir=results"];
    let run = [["run", "profile.yaml"].as_slice(), &flags].concat();
    for command in [run.as_slice(), &["report", "results"]] {
        let output = kperf.run(command).assert_exit_code(2);
        assert_eq!(
            output.stdout.matches("\"missing\"").count(),
            1,
            "{output:?}"
        );
    }
}
