//! `rg run --local N`: end-to-end tests with runners as local processes.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use kperf_tests::{
    eventually, kperf,
    report::metric,
    repository,
    runner_group::{Runner, mixed, runners, starts},
    signal,
};
use serde_json::Value;

#[test]
fn three_processes_are_one_report() {
    let kperf = kperf!();
    let example = repository().join("examples/runner-groups/lists.yaml");
    let text = std::fs::read_to_string(example).unwrap();
    assert!(text.contains("duration: 10"));
    let group = kperf.write("lists.yaml", &text.replace("duration: 10", "total: 100"));
    let ran = kperf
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
        .expect(0);
    ran.says(&["lists: 3 of 3 runners ready"]);
    assert!(
        ran.stdout.contains("3 runners, start skew"),
        "{}",
        ran.stdout
    );
    for runner in ["lists-0", "lists-1", "lists-2"] {
        assert!(ran.stdout.contains(runner), "{}", ran.stdout);
    }
    let whole = kperf.json("merged.json");
    assert_eq!(whole["overall"]["sent"], 300);
    assert_eq!(whole["overall"]["succeeded"], 300);
    assert_eq!(whole["phases"][0]["overall"]["sent"], 300);
    assert_eq!(whole["series"].as_array().unwrap().len(), 3);
    assert_eq!(metric(&whole, "runners", &[]), Some(3.0));
    starts(&whole, 3);
    // The server metrics cover the whole run, from before the start to the end.
    assert_eq!(server_lists(&whole), 300.0);
    assert!(
        !whole["findings"]
            .to_string()
            .contains("server/fewer-requests")
    );
    let flat = kperf.json("lists-kperf.json");
    assert_eq!(flat["total"], 300);
    assert!(flat["percentileLatencies"].is_array(), "{flat:#}");
    // Each runner has its own random sequence, which is reproducible with the same seed.
    let series = |report: &Value| report["series"][0]["sent"].as_u64().unwrap();
    let again = kperf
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
        .expect(0);
    drop(again);
    assert_eq!(series(&kperf.json("again.json")), series(&whole));
}

/// The number of LIST and WATCH requests that the server counted.
fn server_lists(report: &Value) -> f64 {
    let all = report["metrics"].as_array().unwrap().iter();
    let is_of_load = |verb: &Value| verb == "LIST" || verb == "WATCH";
    all.filter(|one| one["name"] == "server_requests" && is_of_load(&one["labels"]["verb"]))
        .map(|one| one["value"].as_f64().unwrap())
        .sum()
}

#[test]
fn a_limit_may_be_about_the_server() {
    let kperf = kperf!();
    let run = |limit: &str, flags: &[&str], code| {
        kperf.write(
            "group.yaml",
            &format!(
                "count: 2
loadProfile:
  version: 1
  thresholds: ['{limit}']
  specs:
    - {{total: 20, conns: 1, client: 1, requests: [{{shares: 1, staleList: {{version: v1, resource: pods}}}}]}}
"
            ),
        );
        let words = "rg run --local 2 --sim --runnergroup group.yaml --output json=r.json";
        let words: Vec<&str> = words
            .split_whitespace()
            .chain(flags.iter().copied())
            .collect();
        kperf.run(&words).expect(code);
        kperf.json("r.json")
    };
    let requests = "server-requests{verb=\"LIST\"} <= ";
    run(&format!("{requests}40"), &[], 0);
    let report = run(&format!("{requests}39"), &[], 3);
    assert_eq!(report["thresholds"][0]["measured"], 40.0, "{report:#}");
    // Without server metrics, the threshold is not evaluated.
    let report = run(&format!("{requests}39"), &["--server-metrics=off"], 0);
    assert_eq!(server_lists(&report), 0.0);
    assert_eq!(report["thresholds"].as_array().unwrap().len(), 0);
    let findings = report["findings"].to_string();
    assert!(findings.contains("server/limit-not-judged"), "{findings}");
}

#[test]
fn two_groups_run_at_the_same_time() {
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
    let with = |output: &str| {
        let words = "rg run --local 2 --sim --runnergroup a.yaml --runnergroup b.yaml --output";
        let mut words: Vec<&str> = words.split_whitespace().collect();
        words.push(output);
        kperf.run(&words)
    };
    with("json={group}.json").expect(0);
    for group in ["a", "other"] {
        let report = kperf.json(&format!("{group}.json"));
        assert_eq!(report["overall"]["sent"], 100, "{group}");
        // Server metrics cannot be attributed to one group, and a finding reports this.
        assert_eq!(server_lists(&report), 200.0);
        let findings = report["findings"].to_string();
        assert!(findings.contains("server/of-all-groups"), "{findings}");
    }
    with("json=one.json")
        .expect(2)
        .says(&["same destination; add {group} to it"]);
}

/// The directory through which local runners coordinate.
fn meeting(runner: &Runner) -> PathBuf {
    Path::new(runner.store.strip_prefix("dir:").unwrap()).to_owned()
}

/// One runner is killed during the load. The result includes the other runners and names the missing one.
#[test]
fn a_runner_that_dies_is_named() {
    let kperf = kperf!();
    let name = format!("killed-{}", std::process::id());
    mixed(&kperf, |text| {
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
    let mortal = group.until("all runners have started the load", || {
        let mortal = runners(&format!("{name}-1")).pop().ok_or("no runner")?;
        let start = fs::read_to_string(meeting(&mortal).join("start.json"))
            .map_err(|why| why.to_string())?;
        let start: Value = serde_json::from_str(&start).map_err(|why| why.to_string())?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let is_past = start["start_unix_us"].as_u64().map(u128::from) < Some(now.as_micros());
        is_past.then_some(mortal).ok_or(start.to_string())
    });
    signal(mortal.id, "KILL");
    let ran = group.end().expect(1);
    ran.says(&[
        &format!("runner {name}-1"),
        "is missing: exited without a report: signal: 9",
        &format!("the result of runner group {name} is missing 1 of 3 runners"),
    ]);
    let whole = kperf.json("merged.json");
    assert_eq!(whole["overall"]["sent"], 320);
    assert_ne!(whole["verdict"], "certified", "a runner is missing");
    let findings = whole["findings"].to_string();
    assert!(findings.contains(&format!("{name}-1")), "{findings}");
    // The profile's threshold applies to the merged report.
    assert_eq!(whole["thresholds"][0]["expression"], "response p99 <= 5s");
    assert!(runners(&name).is_empty(), "a runner is still running");
}

/// Local runners exit with their parent process, even if it is killed.
#[test]
fn nothing_outlives_the_process() {
    let kperf = kperf!();
    let name = format!("orphans-{}", std::process::id());
    mixed(&kperf, |text| {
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
    let store = parent.until("three runners have agreed on a start time", || {
        let all = runners(&name);
        let store = all.first().map(meeting).ok_or("no runner")?;
        let is_so = all.len() == 3 && store.join("start.json").exists();
        is_so.then_some(store).ok_or(format!("{all:?}"))
    });
    parent.kill();
    eventually("all runners have exited", || {
        let left = runners(&name);
        left.is_empty().then_some(()).ok_or(format!("{left:?}"))
    });
    let folder = store.parent().unwrap();
    eventually("the store directory is removed", || {
        let is_gone = !folder.exists();
        is_gone.then_some(()).ok_or(folder.display().to_string())
    });
}

#[test]
fn what_is_wrong_is_said_before_anything_runs() {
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
            .expect(2)
    };
    run("cuont: 2\nloadProfile: {version: 1}").says(&[
        "group.yaml:1:1: cuont: unknown key; did you mean `count`?",
        "specs must be provided",
    ]);
    run("count: 2\nloadProfile:\n  version: 1\n  specs:\n    - requests:\n        - {shares: 1, staleList: {version: v1, resource: pods, limit: 5}}")
        .says(&["group.yaml:6:"]);
    kperf
        .run(&[
            "rg",
            "run",
            "--local=2",
            "--sim",
            "--runnergroup",
            "http://x",
        ])
        .expect(2)
        .says(&["unsupported RunnerGroupSpec's URI scheme: http"]);

    // In a cluster, every request of a third-party component needs a grant.
    let server = kperf.sim(&[]);
    mixed(&kperf, |text| {
        text.replace("grants: ['get:configmaps@ns-0']\n", "")
    });
    let words = "rg run --runner-image x --runnergroup mixed.yaml --kubeconfig";
    let mut words: Vec<&str> = words.split_whitespace().collect();
    words.push(server.kubeconfig());
    kperf
        .run(&words)
        .expect(2)
        .says(&["add --grant 'get:configmaps@ns-0'"]);
    kperf
        .run(&["rg", "run", "--runnergroup=x", "--server-metrics=ends"])
        .expect(2)
        .says(&["--server-metrics requires --wait or --local"]);
    kperf
        .run(&[
            "rg",
            "run",
            "--runnergroup=x",
            "--runner-flowcontrol=exempt",
        ])
        .expect(2)
        .says(&["expected PriorityLevel:MatchingPrecedence format, but got exempt"]);
}
