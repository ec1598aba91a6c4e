//! How groups of pods end: their cleanup, and what `rg result` finds afterwards. The test acts as the kubelet.

use kperf_control_plane::Client;
use kperf_tests::{
    ChildProcess, Kperf, SimServer, eventually, kperf,
    report_assertions::{finding, metrics},
    send_signal,
};
use serde_json::{Value, json};

use super::api_coordination::{NAMESPACE, get, mount_projected_volume, rg, start_runner};

const NODES: &str = "requests: [{request: {path: /api/v1/nodes}}]";
const PODS: &str = "/api/v1/namespaces/runnergroups-kperf-io/pods";
const JOB: &str = "/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs/g";

struct Testbed {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Testbed {
    fn new() -> Self {
        let kperf = kperf!();
        let server = kperf.start_sim(&["--objects=nodes=1,pods=0", "--audit-log=audit.log"]);
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        Self {
            kperf,
            server,
            client,
        }
    }

    /// No node matches the affinity, so the simulator leaves the pods pending.
    fn start_group(&self, profile: &str, flags: &[&str]) -> ChildProcess {
        self.kperf.write(
            "g.yaml",
            &format!("{{name: g, count: 1, loadProfile: {{version: 1, {profile}}}}}"),
        );
        let command = [
            "rg",
            "run",
            "--runnergroup=g.yaml",
            "--runner-image=x",
            "--affinity=no=node",
            "--wait",
        ];
        self.start(&[&command, flags].concat())
    }

    fn start_split_load(&self, file: &str, flags: &[&str]) -> ChildProcess {
        self.kperf.write("p.yaml", file);
        self.start(
            &[
                &["run", "p.yaml", "--runner-image=x", "--rg-affinity=no=node"],
                flags,
            ]
            .concat(),
        )
    }

    fn start(&self, arguments: &[&str]) -> ChildProcess {
        self.kperf
            .start(&[arguments, &["--kubeconfig", self.server.kubeconfig()]].concat())
    }

    /// Returns the name of the group whose name starts with `prefix`.
    fn wait_for_pod(&self, launcher: &mut ChildProcess, prefix: &str) -> String {
        launcher.wait_until("the group has a pod", || {
            let pods = get(&self.client, "/api/v1/pods");
            let mut groups = pods["items"]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(|pod| pod["metadata"]["labels"]["job-name"].as_str());
            groups
                .find(|name| name.starts_with(prefix))
                .map(str::to_owned)
                .ok_or_else(|| pods.to_string())
        })
    }

    /// The pod may exist before the launcher has finished creating the group, and a signal at that time deletes the group.
    fn interrupt_wait(&self, launcher: &mut ChildProcess) {
        self.wait_for_pod(launcher, "g");
        launcher.wait_for_stderr("created runner group g");
        launcher.interrupt();
    }

    fn start_runner(&self, group: &str) -> ChildProcess {
        let plan = mount_projected_volume(&self.kperf, &self.client, group);
        start_runner(&self.kperf, &self.server, &plan, group, 0)
    }

    fn set_status(&self, path: &str, status: &Value) {
        let response = self
            .client
            .merge_patch(&format!("{path}/status"), &json!({"status": status}));
        response.unwrap().error_for_status().unwrap();
    }

    fn exists(&self, path: &str) -> bool {
        self.client.get(path).unwrap().error_for_status().is_ok()
    }

    /// The resources of the deletions that the server has received, in order.
    fn deleted_resources(&self) -> Vec<String> {
        let log = std::fs::read_to_string(self.kperf.path("audit.log")).unwrap();
        log.lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|event| event["verb"].as_str().unwrap().starts_with("delete"))
            .map(|event| event["objectRef"]["resource"].as_str().unwrap().to_owned())
            .collect()
    }
}

#[test]
fn dry_run_names_existing_objects_and_creates_nothing() {
    let testbed = Testbed::new();
    let patch = "{request: {method: PATCH, path: /api/v1/nodes/node-0, body: {metadata: {labels: {a: b}}}}}";
    let output = testbed
        .start_group(
            &format!("specs: [{{total: 1, requests: [{patch}]}}]"),
            &["--dry-run"],
        )
        .wait();
    output
        .assert_exit_code(0)
        .assert_stderr_contains(&["runner group g: 1 runner", "modify nodes node-0"]);
    assert!(!testbed.exists(NAMESPACE));
    assert!(get(&testbed.client, "/api/v1/nodes/node-0")["metadata"]["labels"]["a"].is_null());
}

#[test]
fn result_agrees_with_the_launcher() {
    // The runners' reports suffice for none of these thresholds.
    let passing = [
        "--threshold=response max < 1m over 1s",
        "--threshold=server_requests > 0",
    ];
    for (total, flags, code) in [
        (5, &passing[..], 0),
        (36_000, &["--threshold=sent < 3 abort"], 3),
    ] {
        let testbed = Testbed::new();
        let profile = format!("specs: [{{rate: 10, total: {total}, {NODES}}}]");
        let mut launcher =
            testbed.start_group(&profile, &[flags, &["--output=json=live.json"]].concat());
        testbed.wait_for_pod(&mut launcher, "g");
        let _runner = testbed.start_runner("g");
        let live_output = launcher.wait();
        let (live, kperf) = (testbed.kperf.json("live.json"), &testbed.kperf);
        // A busy machine may saturate the runner, which can make a threshold inconclusive.
        let is_inconclusive =
            live["verdict"] == "invalid" && live["answer"]["outcome"] == "no-answer";
        let code = if is_inconclusive { 3 } else { code };
        let _ = live_output.assert_exit_code(code);
        let _ = rg(
            kperf,
            &testbed.server,
            &["result", "--output=json=stored.json"],
        )
        .assert_exit_code(code);
        let stored = kperf.json("stored.json");
        for key in ["answer", "thresholds", "overall"] {
            assert_eq!(live[key], stored[key], "{key}");
        }
        assert!(!metrics(&stored, "server_requests").is_empty());
    }
}

#[test]
fn runner_that_a_threshold_stops_does_not_count_as_failed() {
    let testbed = Testbed::new();
    let profile = format!("specs: [{{rate: 10, duration: 1h, {NODES}}}]");
    let mut launcher = testbed.start_group(&profile, &["--threshold=sent < 3 abort"]);
    testbed.wait_for_pod(&mut launcher, "g");
    let _ = testbed.start_runner("g").wait().assert_exit_code(0);
    let _ = launcher.wait().assert_exit_code(3);
    let pods = get(&testbed.client, PODS);
    let pod = pods["items"][0]["metadata"]["name"].as_str().unwrap();
    testbed.set_status(&format!("{PODS}/{pod}"), &json!({"phase": "Succeeded"}));
    let status = eventually("the group has finished", || {
        let output =
            rg(&testbed.kperf, &testbed.server, &["status", "-o", "json"]).assert_exit_code(0);
        let status = serde_json::from_str::<Value>(&output.stdout).unwrap()[0].take();
        (status["state"] == "finished")
            .then_some(status)
            .ok_or(output.stdout)
    });
    let counts = ["reported", "succeeded", "failed"].map(|key| status[key].as_u64());
    assert_eq!(counts, [1, 1, 0].map(Some));
}

#[test]
fn cleanup_of_the_load_deletes_the_group() {
    let testbed = Testbed::new();
    let mut launcher = testbed.start_group(
        &format!("cleanup: true, specs: [{{total: 1, {NODES}}}]"),
        &[],
    );
    testbed.wait_for_pod(&mut launcher, "g");
    let _runner = testbed.start_runner("g");
    let _ = launcher.wait().assert_exit_code(0);
    assert!(!testbed.exists(JOB) && !testbed.exists(NAMESPACE));
}

#[test]
fn runners_stop_before_their_setup_is_deleted() {
    for ending in ["--timeout=1s", "signal"] {
        let testbed = Testbed::new();
        let profile = format!(
            "setup: [{{manifest: {{apiVersion: v1, kind: Secret, metadata: {{name: a}}}}}}], specs: [{{rate: 1, duration: 1h, {NODES}}}]"
        );
        let mut launcher = testbed.start_group(
            &profile,
            &[if ending == "signal" {
                "--timeout=0"
            } else {
                ending
            }],
        );
        if ending == "signal" {
            testbed.interrupt_wait(&mut launcher);
        }
        // The Job controller counts a deleted pod as failed. The simulator replaces the pod instead, so that the launcher
        // would wait for a report until its timeout.
        eventually("the set-up is deleted", || {
            let deleted = testbed.deleted_resources();
            if !deleted.is_empty() {
                let failed =
                    json!({"failed": 1, "conditions": [{"type": "Failed", "status": "True"}]});
                testbed.set_status(JOB, &failed);
            }
            let is_deleted = deleted.iter().any(|resource| resource == "namespaces");
            is_deleted.then_some(()).ok_or_else(|| deleted.join(", "))
        });
        // Runners that never start deliver no report.
        let _ = launcher
            .wait()
            .assert_exit_code(if ending == "signal" { 130 } else { 3 });
        let deleted = testbed.deleted_resources();
        assert_eq!(deleted[0], "pods", "{ending}: {deleted:?}");
        assert!(
            testbed.exists(&format!("{NAMESPACE}/configmaps/g")),
            "{ending}"
        );
    }
}

#[test]
fn runners_without_a_setup_outlive_the_wait() {
    let testbed = Testbed::new();
    let mut launcher =
        testbed.start_group(&format!("specs: [{{rate: 1, duration: 1h, {NODES}}}]"), &[]);
    testbed.interrupt_wait(&mut launcher);
    let _ = launcher.wait().assert_exit_code(130);
    assert_eq!(testbed.deleted_resources(), Vec::<String>::new());
    assert_eq!(
        get(&testbed.client, PODS)["items"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn blocked_cleanup_keeps_service_account_and_exit_code_despite_signal() {
    let testbed = Testbed::new();
    let file = format!(
        "version: 1\nspecs: [{{total: 1, {NODES}}}]\nsetup:\n\
         - manifest: {{apiVersion: v1, kind: ServiceAccount, metadata: {{name: operator, namespace: default}}}}\n\
         - manifest: {{apiVersion: v1, kind: Secret, metadata: {{name: held, namespace: default, finalizers: [example.com/hold]}}}}"
    );
    let mut launcher =
        testbed.start_split_load(&file, &["--cleanup-timeout=6s", "--output=json=r.json"]);
    let group = testbed.wait_for_pod(&mut launcher, "load");
    let _runner = testbed.start_runner(&group);
    launcher.wait_until("the Secret is terminating", || {
        let secret = get(&testbed.client, "/api/v1/namespaces/default/secrets/held");
        secret["metadata"]
            .get("deletionTimestamp")
            .map(drop)
            .ok_or_else(|| secret.to_string())
    });
    let deleted = testbed.deleted_resources();
    send_signal(launcher.id(), "TERM");
    let _ = launcher.wait().assert_exit_code(7);
    assert_eq!(
        testbed.kperf.json("r.json")["answer"]["outcome"],
        "left-behind"
    );
    let log = std::fs::read_to_string(testbed.kperf.path("audit.log")).unwrap();
    let first_deletion = |path: &str| {
        log.lines()
            .position(|line| line.contains(path) && line.contains(r#""verb":"delete"#))
    };
    let secret = first_deletion("/namespaces/default/secrets").unwrap();
    let account = first_deletion("/namespaces/default/serviceaccounts");
    assert!(
        account.is_none_or(|account| secret < account),
        "{deleted:?}"
    );
}

#[test]
fn group_with_unread_reports_is_kept() {
    let testbed = Testbed::new();
    let mut launcher = testbed.start_split_load(
        &format!("{{version: 1, specs: [{{total: 3, {NODES}}}]}}"),
        &["--cleanup"],
    );
    let group = testbed.wait_for_pod(&mut launcher, "load");
    let (kperf, client) = (&testbed.kperf, &testbed.client);
    let plan_dir = mount_projected_volume(kperf, client, &group);
    // The launcher cannot merge the reports without the plan.
    let path = format!("{NAMESPACE}/configmaps/{group}");
    let mut plan = get(client, &path);
    client.delete(&path).unwrap().error_for_status().unwrap();
    let _runner = start_runner(kperf, &testbed.server, &plan_dir, &group, 0);
    plan["metadata"] = json!({"name": group, "labels": plan["metadata"]["labels"]});
    launcher
        .wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&[&format!("kperf-host rg result {group}")]);

    client
        .post(&format!("{NAMESPACE}/configmaps"), &plan)
        .unwrap()
        .error_for_status()
        .unwrap();
    let _ = rg(kperf, &testbed.server, &["result", "--output=json=r.json"]).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 3);
    assert!(finding(&kperf.json("r.json"), "cleanup/left").is_none());
}

#[test]
fn standby_runner_exits_without_heartbeats() {
    let testbed = Testbed::new();
    let incident = format!(
        "incident: test\nloads: [{{name: reads, rate: 1, {NODES}}}]\ndisruptions: [{{name: storm, rate: 1, {NODES}}}]"
    );
    let mut launcher = testbed.start_split_load(&incident, &[]);
    let group = testbed.wait_for_pod(&mut launcher, "storm");
    launcher.kill();
    let plan_dir = mount_projected_volume(&testbed.kperf, &testbed.client, &group);
    let mut plan = testbed.kperf.json("mounted/group.json");
    assert_eq!(plan["standby_timeout_ms"].take(), 600_000);
    plan["standby_timeout_ms"] = json!(100);
    testbed.kperf.write("mounted/group.json", &plan.to_string());
    let mut runner = start_runner(&testbed.kperf, &testbed.server, &plan_dir, &group, 0);
    runner
        .wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&["stopped sending heartbeats"]);
}

/// A later group may use a CRD of an earlier group.
#[test]
fn groups_are_cleaned_up_in_reverse_order() {
    let testbed = Testbed::new();
    for (group, kind) in [("first", "Secret"), ("second", "ConfigMap")] {
        let manifest =
            format!("{{apiVersion: v1, kind: {kind}, metadata: {{name: a, namespace: default}}}}");
        let profile = format!(
            "{{version: 1, setup: [{{manifest: {manifest}}}], specs: [{{total: 1, {NODES}}}]}}"
        );
        testbed.kperf.write(
            &format!("{group}.yaml"),
            &format!("{{count: 1, loadProfile: {profile}}}"),
        );
    }
    let command = [
        "rg",
        "run",
        "--local",
        "--runnergroup=first.yaml",
        "--runnergroup=second.yaml",
    ];
    let _ = testbed.start(&command).wait().assert_exit_code(0);
    let mut deleted = testbed.deleted_resources();
    deleted.retain(|resource| resource == "secrets" || resource == "configmaps");
    deleted.dedup();
    assert_eq!(deleted, ["configmaps", "secrets"]);
}
