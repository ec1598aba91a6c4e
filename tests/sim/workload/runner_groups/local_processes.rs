//! `rg run --local N`: end-to-end tests with runners as local processes.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use kperf_tests::{
    eventually, kperf, repo_root,
    report_assertions::{metric, metrics},
    runner_group_fixtures::{
        RunnerProcess, assert_start_offsets, find_runner_processes, write_mixed_example,
    },
    send_signal,
};
use serde_json::Value;

#[test]
fn merges_reports_of_local_runners() {
    let kperf = kperf!();
    let example = repo_root().join("examples/runner-groups/lists.yaml");
    let text = std::fs::read_to_string(example).unwrap();
    assert!(text.contains("duration: 10"));
    let group = kperf.write("lists.yaml", &text.replace("duration: 10", "total: 100"));
    let output = kperf
        .run(&[
            "rg",
            "run",
            "--local",
            "3",
            "--sim",
            "--seed",
            "7",
            "--runnergroup",
            &format!("file://{}", group.display()),
            "--output",
            "json=merged.json",
            "--output",
            "kperf-json={group}-kperf.json",
        ])
        .assert_exit_code(0);
    output.assert_stderr_contains(&["lists: 3 of 3 runners ready"]);
    assert!(
        output.stdout.contains("3 runners, start skew"),
        "{}",
        output.stdout
    );
    for runner in ["lists-0", "lists-1", "lists-2"] {
        assert!(output.stdout.contains(runner), "{}", output.stdout);
    }
    let merged = kperf.json("merged.json");
    assert_eq!(merged["overall"]["sent"], 300);
    assert_eq!(merged["overall"]["succeeded"], 300);
    assert_eq!(merged["phases"][0]["overall"]["sent"], 300);
    assert_eq!(merged["series"].as_array().unwrap().len(), 3);
    assert_eq!(metric(&merged, "runners", &[]), Some(3.0));
    assert_start_offsets(&merged, 3);
    // The server metrics cover the whole run, from before the start to the end.
    assert_eq!(server_list_count(&merged), 300.0);
    assert!(
        !merged["findings"]
            .to_string()
            .contains("server/fewer-requests")
    );
    let kperf_result = kperf.json("lists-kperf.json");
    assert_eq!(kperf_result["total"], 300);
    assert!(
        kperf_result["percentileLatencies"].is_array(),
        "{kperf_result:#}"
    );
    // Each runner has its own random sequence, which is reproducible with the same seed.
    let first_series_sent = |report: &Value| report["series"][0]["sent"].as_u64().unwrap();
    let rerun = kperf
        .run(&[
            "runnergroup",
            "run",
            "--local=3",
            "--sim",
            "--seed=7",
            "--runnergroup",
            "lists.yaml",
            "--output=json=again.json",
        ])
        .assert_exit_code(0);
    drop(rerun);
    assert_eq!(
        first_series_sent(&kperf.json("again.json")),
        first_series_sent(&merged)
    );
}

/// The number of LIST and WATCH requests that the server counted.
fn server_list_count(report: &Value) -> f64 {
    let metrics = report["metrics"].as_array().unwrap().iter();
    let is_load_verb = |verb: &Value| verb == "LIST" || verb == "WATCH";
    metrics
        .filter(|metric| {
            metric["name"] == "server_requests" && is_load_verb(&metric["labels"]["verb"])
        })
        .map(|metric| metric["value"].as_f64().unwrap())
        .sum()
}

#[test]
fn evaluates_thresholds_on_server_metrics() {
    let kperf = kperf!();
    let run = |threshold: &str, flags: &[&str], code| {
        kperf.write(
            "group.yaml",
            &format!(
                "count: 2
loadProfile:
  version: 1
  thresholds: ['{threshold}']
  specs:
    - {{total: 20, conns: 1, client: 1, requests: [{{shares: 1, staleList: {{version: v1, resource: pods}}}}]}}
"
            ),
        );
        let args = "rg run --local 2 --sim --runnergroup group.yaml --output json=r.json";
        let args: Vec<&str> = args
            .split_whitespace()
            .chain(flags.iter().copied())
            .collect();
        kperf.run(&args).assert_exit_code(code);
        kperf.json("r.json")
    };
    let requests = "server-requests{verb=\"LIST\"} <= ";
    run(&format!("{requests}40"), &[], 0);
    let report = run(&format!("{requests}39"), &[], 3);
    assert_eq!(report["thresholds"][0]["measured"], 40.0, "{report:#}");
    // Without server metrics, the threshold is not evaluated.
    let report = run(&format!("{requests}39"), &["--server-metrics=off"], 3);
    assert_eq!(server_list_count(&report), 0.0);
    assert_eq!(report["answer"]["outcome"], "no-answer", "{report:#}");
}

#[test]
fn runs_two_groups_concurrently() {
    let kperf = kperf!();
    let profile = "
  version: 1
  specs:
    - {total: 50, conns: 1, client: 2, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}
";
    kperf.write("a.yaml", &format!("count: 9\nloadProfile:{profile}"));
    kperf.write(
        "b.yaml",
        &format!("count: 9\nname: other\nloadProfile:{profile}"),
    );
    let run_with_output = |output: &str| {
        let args = "rg run --local 2 --sim --runnergroup a.yaml --runnergroup b.yaml --output";
        let mut args: Vec<&str> = args.split_whitespace().collect();
        args.push(output);
        kperf.run(&args)
    };
    run_with_output("json={group}.json").assert_exit_code(0);
    for group in ["a", "other"] {
        let report = kperf.json(&format!("{group}.json"));
        assert_eq!(report["overall"]["sent"], 100, "{group}");
        // The latency breakdown adds up to the mean of this group, not of both.
        let components = metrics(&report, "added_latency");
        let total: f64 = components
            .iter()
            .map(|metric| metric["value"].as_f64().unwrap())
            .sum();
        let mean = report["overall"]["response_time"]["mean_ns"]
            .as_f64()
            .unwrap()
            / 1e9;
        assert!(
            (total / mean - 1.0).abs() < 0.01,
            "{group}: {total} s, {mean} s"
        );
        // Server metrics cannot be attributed to one group, and a finding reports this.
        assert_eq!(server_list_count(&report), 200.0);
        let findings = report["findings"].to_string();
        assert!(findings.contains("server/of-all-groups"), "{findings}");
    }
    run_with_output("json=one.json")
        .assert_exit_code(2)
        .assert_stderr_contains(&["same destination; add {group} to the destination"]);
}

/// The directory through which local runners coordinate.
fn store_dir(runner: &RunnerProcess) -> PathBuf {
    Path::new(runner.store.strip_prefix("dir:").unwrap()).to_owned()
}

/// One runner is killed during the load. The result includes the other runners and names the missing one.
#[test]
fn reports_killed_runner_as_missing() {
    let kperf = kperf!();
    let name = format!("killed-{}", std::process::id());
    write_mixed_example(&kperf, |text| {
        text.replace("name: mixed", &format!("name: {name}"))
            .replace("rate: 40", "rate: 20")
            .replace("total: 200", "total: 160")
    });
    let mut group = kperf.start(&[
        "rg",
        "run",
        "--local",
        "3",
        "--sim",
        "--runnergroup",
        "mixed.yaml",
        "--output",
        "json=merged.json",
    ]);
    // 160 requests take eight seconds from the agreed start time.
    let victim = group.wait_until("all runners have started the load", || {
        let victim = find_runner_processes(&format!("{name}-1"))
            .pop()
            .ok_or("no runner")?;
        let start = fs::read_to_string(store_dir(&victim).join("start.json"))
            .map_err(|error| error.to_string())?;
        let start: Value = serde_json::from_str(&start).map_err(|error| error.to_string())?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let has_started = start["start_unix_us"].as_u64().map(u128::from) < Some(now.as_micros());
        has_started.then_some(victim).ok_or(start.to_string())
    });
    send_signal(victim.pid, "KILL");
    let output = group.wait().assert_exit_code(1);
    let text = output.text();
    assert_eq!(text.matches("SIGKILL").count(), 1, "{text}");
    output.assert_stderr_contains(&[
        &format!("last log lines of runner {name}-1"),
        &format!("the result of runner group {name} is incomplete: no report from 1 of 3 runners"),
    ]);
    let merged = kperf.json("merged.json");
    assert_eq!(merged["overall"]["sent"], 320);
    assert_ne!(merged["verdict"], "certified", "a runner is missing");
    let findings = merged["findings"].to_string();
    assert!(findings.contains(&format!("{name}-1")), "{findings}");
    let reason = "is missing: exited without a report: signal: 9";
    assert!(findings.contains(reason), "{findings}");
    // The profile's threshold applies to the merged report.
    assert_eq!(merged["thresholds"][0]["expression"], "response p99 <= 5s");
    assert!(
        find_runner_processes(&name).is_empty(),
        "a runner is still running"
    );
}

/// Local runners exit with their parent process, even if it is killed.
#[test]
fn local_runners_exit_when_parent_is_killed() {
    let kperf = kperf!();
    let name = format!("orphans-{}", std::process::id());
    write_mixed_example(&kperf, |text| {
        text.replace("name: mixed", &format!("name: {name}"))
            .replace("rate: 40", "rate: 1")
            .replace("total: 200", "total: 600")
    });
    let mut parent = kperf.start(&[
        "rg",
        "run",
        "--local=3",
        "--sim",
        "--runnergroup=mixed.yaml",
    ]);
    let store = parent.wait_until("three runners have agreed on a start time", || {
        let running = find_runner_processes(&name);
        let store = running.first().map(store_dir).ok_or("no runner")?;
        let has_started = running.len() == 3 && store.join("start.json").exists();
        has_started.then_some(store).ok_or(format!("{running:?}"))
    });
    parent.kill();
    eventually("all runners have exited", || {
        let remaining = find_runner_processes(&name);
        remaining
            .is_empty()
            .then_some(())
            .ok_or(format!("{remaining:?}"))
    });
    let directory = store.parent().unwrap();
    eventually("the store directory is removed", || {
        let is_gone = !directory.exists();
        is_gone.then_some(()).ok_or(directory.display().to_string())
    });
}

#[test]
fn rejects_invalid_groups_and_flags_before_starting() {
    let kperf = kperf!();
    let run = |text: &str| {
        kperf.write("group.yaml", text);
        kperf
            .run(&[
                "rg",
                "run",
                "--local=2",
                "--sim",
                "--runnergroup",
                "group.yaml",
            ])
            .assert_exit_code(2)
    };
    run("cuont: 2\nloadProfile: {version: 1}").assert_stderr_contains(&[
        "group.yaml:1:1: cuont: unknown key; did you mean `count`?",
        "specs must be provided",
    ]);
    run("count: 2\nloadProfile:\n  version: 1\n  specs:\n    - requests:\n        - {shares: 1, staleList: {version: v1, resource: pods, limit: 5}}")
        .assert_stderr_contains(&["group.yaml:6:"]);
    kperf
        .run(&[
            "rg",
            "run",
            "--local=2",
            "--sim",
            "--runnergroup",
            "http://x",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["unsupported RunnerGroupSpec's URI scheme: http"]);

    // In a cluster, every request of a third-party component needs a grant.
    let server = kperf.start_sim(&[]);
    write_mixed_example(&kperf, |text| {
        text.replace("grants: ['get:configmaps@ns-0']\n", "")
    });
    let args = "rg run --runner-image x --runnergroup mixed.yaml --kubeconfig";
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.push(server.kubeconfig());
    kperf
        .run(&args)
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --grant 'get:configmaps@ns-0'"]);
    kperf
        .run(&["rg", "run", "--runnergroup=x", "--server-metrics=ends"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--server-metrics requires --wait or --local"]);
    kperf
        .run(&[
            "rg",
            "run",
            "--runnergroup=x",
            "--runner-flowcontrol=exempt",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&[
            "expected PriorityLevel:MatchingPrecedence format, but got exempt",
        ]);
}

#[test]
fn warns_once_about_a_paused_runner() {
    let kperf = kperf!();
    let name = format!("paused-{}", std::process::id());
    write_mixed_example(&kperf, |text| {
        text.replace("name: mixed", &format!("name: {name}"))
    });
    let mut group = kperf.start(&[
        "rg",
        "run",
        "--local",
        "1",
        "--sim",
        "--runnergroup=mixed.yaml",
    ]);
    let runner = group.wait_until("the runner has started", || {
        Ok(find_runner_processes(&name).pop().ok_or("no runner")?)
    });
    send_signal(runner.pid, "STOP");
    let warning = format!("runner {name}-0 is paused");
    group.wait_for_stderr(&warning);
    send_signal(runner.pid, "CONT");
    assert_eq!(group.wait().stderr.matches(&warning).count(), 1);
}
