//! Runners that are rejected, cannot start or are killed. The timeouts are long, so a command that waits fails its test.

use std::time::{Duration, SystemTime};

use kperf_tests::{kperf, report_assertions::finding};
use serde_json::{Value, json};

use super::Groups;
use crate::{
    cluster::{self, containers::Container},
    polling::eventually,
};

/// Creates a ResourceQuota, and waits until the admission plugin can enforce it.
fn create_quota(groups: &Groups<'_>, hard: &Value) {
    let quota = json!({"metadata": {"name": "quota"}, "spec": {"hard": hard}});
    groups
        .cluster
        .create(&groups.path("resourcequotas"), &quota);
    eventually("the quota has a status", || {
        let quota = groups.cluster.get(&groups.path("resourcequotas/quota"));
        let has_status = quota["status"]["used"].is_object();
        has_status.then_some(()).ok_or_else(|| quota.to_string())
    });
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn rejected_pods_are_reported_and_fail_early() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.create_namespace("rejected"));
    create_quota(&groups, &json!({"pods": "0"}));
    groups.write_group("rejected", &json!({"count": 2}));
    let reason = "exceeded quota: quota";

    groups
        .rg("run --wait --runnergroup=rejected.yaml")
        .assert_exit_code(1)
        .assert_stderr_contains(&["runner group rejected cannot start", reason]);
    assert!(groups.names().is_empty());
    // The namespace existed before the command.
    cluster.get(&groups.path("resourcequotas/quota"));

    let _ = groups
        .rg("run --runnergroup=rejected.yaml")
        .assert_exit_code(0);
    groups
        .rg("result")
        .assert_exit_code(1)
        .assert_stderr_contains(&["cannot start", reason]);
    let status = &groups.statuses()[0];
    assert_eq!(status["state"], "running");
    assert_eq!(status["problems"][0]["reason"], "FailedCreate");
    assert_eq!(status["problems"][0]["permanent"], true);
    let table = groups.rg("status").assert_exit_code(0).stdout;
    assert!(
        table.contains("pending") && table.contains(reason),
        "{table}"
    );

    let rules = [json!({
        "apiGroups": ["", "batch"], "resources": ["configmaps", "pods", "jobs"], "verbs": ["get", "list"],
    })];
    let without_events =
        cluster.kubeconfig_with_rules("reader", &[], &[(&groups.namespace, &rules)]);
    let status = groups.rg_as(&without_events, "status").assert_exit_code(0);
    assert!(
        status.stdout.contains("0 of 2 pods exist"),
        "{}",
        status.stdout
    );
    groups
        .rg_as(&without_events, "result --timeout=1s")
        .assert_exit_code(1)
        .assert_stderr_contains(&["permission to list events", "before the timeout"]);
    let _ = groups.rg("delete").assert_exit_code(0);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn missing_image_fails_early_and_leaves_no_namespace() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.unique_name("no-image"));
    groups.write_group("missing", &json!({"image": "localhost/missing:1"}));
    groups
        .rg("run --wait --runnergroup=missing.yaml")
        .assert_exit_code(1)
        .assert_stderr_contains(&[
            "warning: runner group missing: ",
            "runner group missing cannot start",
            "localhost/missing:1",
        ]);
    groups.assert_nothing_left();
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn benchmark_fails_early_if_its_runners_cannot_start() {
    // Benchmarks share the default namespace of runner groups, and delete it when it is empty.
    let cluster = cluster::restricted_exclusive();
    let output = kperf!().run(&[
        "search",
        "--plugin=stale_get",
        "--from=1",
        "--grant=get:nodes",
        "--threshold=response p50 < 1s",
        "--runner-image=INVALID",
        "--kubeconfig",
        cluster.kubeconfig(),
    ]);
    let text = output.text();
    assert_ne!(output.code, Some(0), "{text}");
    assert!(text.contains("cannot start"), "{text}");
    assert!(text.contains("InvalidImageName"), "{text}");
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn out_of_memory_group_is_reported_once_and_other_group_is_kept() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.unique_name("killed"));
    groups.write_group("healthy", &json!({}));
    groups.write_group(
        "killed",
        &json!({"resources": {"limits": {"memory": "8Mi"}}}),
    );
    let output = groups
        .rg("run --wait --runnergroup=healthy.yaml --runnergroup=killed.yaml")
        .assert_exit_code(1);
    let text = output.text();
    // If runc's init process already exceeds the limit, the container does not start.
    let [killed, not_started] = ["exit code 137, signal 9", "never became ready: StartError"]
        .map(|reason| text.matches(reason).count());
    assert_eq!(killed + not_started, 1, "{text}");

    assert_eq!(groups.names(), ["healthy"]);
    let _ = groups.rg("result").assert_exit_code(0);
    let _ = groups.rg("delete").assert_exit_code(0);
}

/// The load lasts 15 s, and the kill needs no API request after the start time is known.
#[test]
#[ignore = "needs the real-node fixture"]
fn runner_killed_during_load_is_reported_once_and_other_reports_are_merged_on_fixture() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.unique_name("crash"));
    let request = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
    let spec = json!({"rate": 2, "total": 30, "conns": 1, "client": 4, "requests": [request]});
    let profile = json!({"version": 1, "specs": [spec]});
    groups.write_group("crash", &json!({"count": 3, "loadProfile": profile}));
    let _ = groups
        .rg("run --runnergroup=crash.yaml")
        .assert_exit_code(0);

    let selector = "labelSelector=batch.kubernetes.io%2Fjob-completion-index%3D1";
    let pod = eventually("the Job has created the pod", || {
        let mut pods = cluster.items(&groups.path(&format!("pods?{selector}")));
        pods.pop().ok_or_else(String::new)
    });
    let name = pod["metadata"]["name"].as_str().unwrap();
    let container = Container::find(&cluster, &groups.path(&format!("pods/{name}")));
    wait_for_load(&groups, "crash");
    container.kill();

    let output = groups
        .rg("result --output=json=merged.json")
        .assert_exit_code(1);
    output.assert_stderr_contains(&["no report from 1 of 3 runners"]);
    // The summary wraps long lines.
    let text = output
        .text()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let reason = "exited without a report: exit code 137, signal 9";
    for fragment in [reason, "last log lines of runner"] {
        assert_eq!(text.matches(fragment).count(), 1, "{fragment}: {text}");
    }
    let merged = groups.kperf.json("merged.json");
    assert_eq!(merged["overall"]["succeeded"], 60, "{merged:#}");
    let missing = finding(&merged, "merge/absent").unwrap();
    assert!(
        missing.contains(name) && missing.contains(reason),
        "{missing}"
    );
    let status = &groups.statuses()[0];
    assert_eq!(status["state"], "finished", "{status:#}");
    assert_eq!([&status["succeeded"], &status["failed"]], [2, 1]);
    let _ = groups.rg("delete").assert_exit_code(0);
}

/// Waits until the start time of a group has passed. The fixture's nodes share the test's clock.
fn wait_for_load(groups: &Groups<'_>, group: &str) {
    let path = groups.path(&format!("configmaps/{group}.start"));
    let start: Value = eventually("the runners agree on a start time", || {
        let signal = groups.cluster.get(&path);
        serde_json::from_str(signal["data"]["start"].as_str().unwrap_or_default())
            .map_err(|_| signal.to_string())
    });
    let start_time =
        SystemTime::UNIX_EPOCH + Duration::from_micros(start["start_unix_us"].as_u64().unwrap());
    eventually("the start time has passed", || {
        start_time.elapsed().map_err(|error| error.to_string())
    });
}

/// The quota requires limits, which only the LimitRange supplies. It admits one of the two runners.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn runs_the_runners_that_fit_into_a_quota() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.create_namespace("quota"));
    let limits = json!([{"type": "Container", "default": {"memory": "512Mi"}}]);
    let limit_range = json!({"metadata": {"name": "defaults"}, "spec": {"limits": limits}});
    cluster.create(&groups.path("limitranges"), &limit_range);
    // Unlike `pods`, `count/pods` includes finished pods.
    let hard = json!({"count/pods": "1", "requests.cpu": "1", "limits.memory": "2Gi"});
    create_quota(&groups, &hard);
    groups.write_group("partial", &json!({"count": 2, "readyTimeout": 1}));
    groups
        .rg("run --wait --runnergroup=partial.yaml --output=json=merged.json")
        .assert_exit_code(1)
        .assert_stderr_contains(&["no report from 1 of 2 runners"]);
    let merged = groups.kperf.json("merged.json");
    assert_eq!(merged["overall"]["succeeded"], 20);
    let missing = finding(&merged, "merge/absent").unwrap();
    assert!(missing.contains("exceeded quota"), "{missing}");
    assert_eq!(groups.names(), ["partial"]);
    let _ = groups.rg("delete").assert_exit_code(0);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn unschedulable_runners_are_reported_and_awaited() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.create_namespace("unschedulable"));
    groups.write_group("waiting", &json!({"nodeAffinity": {"pool": ["none"]}}));
    let _ = groups
        .rg("run --wait --timeout=1s --runnergroup=waiting.yaml")
        .assert_exit_code(1);
    eventually("the scheduler has rejected the pod", || {
        let status = groups.statuses().remove(0);
        let is_reported = status["problems"][0]["reason"] == "Unschedulable";
        is_reported.then_some(()).ok_or_else(|| status.to_string())
    });
    groups
        .rg("result --timeout=1s")
        .assert_exit_code(1)
        .assert_stderr_contains(&["before the timeout", "has no report yet: Unschedulable"]);
    let _ = groups.rg("delete").assert_exit_code(0);
}
