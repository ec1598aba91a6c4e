//! The rows of the relations that need runner pods. [`sim/relations`](../sim/relations.rs) has the others.

use std::sync::{Mutex, PoisonError};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf};
use serde_json::{Value, json};

use crate::{
    cluster::{self, Cluster, images},
    kperf_scenarios::NAMESPACE as RUNNER_NAMESPACE,
    polling::{eventually, with_backoff},
};

const TOTAL: u64 = 20;
const ENDLESS: u64 = 36_000;
/// Fails, whatever the speed of the machine.
const FEW_REQUESTS: &str = "--threshold=sent<10";
/// Includes the time that the pods need to start.
const TIMEOUT: &str = "--timeout=40s";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Profile,
    RunnerPods,
    RunnerGroup,
}

/// A load that creates ConfigMaps in the namespace of its set-up.
struct Test<'a> {
    cluster: &'a Cluster,
    kperf: Kperf,
    kind: Kind,
    /// The namespace that the set-up creates.
    namespace: String,
    /// The namespace of the group of `rg run`.
    group_namespace: String,
}

impl<'a> Test<'a> {
    fn new(cluster: &'a Cluster, kind: Kind, total: u64) -> Self {
        let (kperf, namespace) = (kperf!(), cluster.unique_name("load"));
        let config_map = |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}});
        // Each runner of a group file sends the whole load.
        let shares = if kind == Kind::RunnerGroup { 2 } else { 1 };
        let create = json!({"request": {"verb": "create", "manifest": config_map("load-$unique")}});
        let mut file = json!({
            "version": 1,
            "setup": [
                {"manifest": {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}},
                {"manifest": config_map("settings")},
            ],
            "specs": [{"rate": 10 / shares, "total": total / shares, "requests": [create]}],
        });
        if kind == Kind::RunnerGroup {
            file = json!({"count": 2, "loadProfile": file});
        }
        kperf.write("test.yaml", &file.to_string());
        Self {
            cluster,
            kperf,
            kind,
            namespace,
            group_namespace: cluster.unique_name("runners"),
        }
    }

    fn start(&self, flags: &[&str]) -> ChildProcess {
        let image = images::KPERF_HOST;
        let command = match self.kind {
            Kind::Profile => "run test.yaml".to_owned(),
            Kind::RunnerPods => format!("run test.yaml --runners=2 --runner-image={image}"),
            Kind::RunnerGroup => format!(
                "rg run --wait --runnergroup=test.yaml --runner-image={image} --namespace={}",
                self.group_namespace
            ),
        };
        let mut arguments: Vec<_> = command.split(' ').collect();
        arguments.extend(["--output=json=live.json", "--kubeconfig"]);
        arguments.push(self.cluster.kubeconfig());
        self.kperf.start(&[&arguments, flags].concat())
    }

    fn rg(&self, arguments: &[&str]) -> ProcessOutput {
        let target = [
            "--namespace",
            &self.group_namespace,
            "--kubeconfig",
            self.cluster.kubeconfig(),
        ];
        self.kperf.run(&[&["rg"], arguments, &target].concat())
    }

    fn wait_for_load(&self, process: &mut ChildProcess) {
        let path = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        process.wait_until(
            "the load has started",
            with_backoff(|| {
                let count = self.cluster.items(&path).len();
                (count > 10)
                    .then_some(())
                    .ok_or(format!("{count} ConfigMaps"))
            }),
        );
    }

    /// The server's responses to the requests of the load.
    fn audited_statuses(&self) -> Vec<u64> {
        let log = std::fs::read_to_string(self.cluster.audit_log()).unwrap();
        let path = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        let statuses = log
            .lines()
            .filter(|line| line.contains(&path))
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|event| event["stage"] == "ResponseComplete" && event["verb"] == "create")
            // A request that is rejected during the cleanup may have no name.
            .filter(|event| {
                !matches!(
                    event["objectRef"]["name"].as_str(),
                    Some("settings" | "kube-root-ca.crt")
                )
            })
            .map(|event| event["responseStatus"]["code"].as_u64().unwrap());
        statuses.collect()
    }

    /// Checks the report against the audit log, and that nothing remains. Returns the report.
    fn check(&self, output: &ProcessOutput, code: i32) -> Value {
        let context = format!("{:?}\n{}", self.kind, output.text());
        let report = self.kperf.json("live.json");
        // A runner that a busy machine has saturated leaves the threshold inconclusive, unless it was only late.
        let is_inconclusive =
            report["verdict"] == "invalid" && report["answer"]["outcome"] == "no-answer";
        let code = if code == 0 && is_inconclusive {
            3
        } else {
            code
        };
        assert_eq!(output.code, Some(code), "{context}");
        let path = format!("/api/v1/namespaces/{}", self.namespace);
        assert_eq!(
            self.cluster.client().get(&path).unwrap().status,
            404,
            "{context}"
        );

        // A runner that outlasts the set-up gets errors, and sends requests that the report lacks.
        let sent = report["overall"]["sent"].as_u64().unwrap() as usize;
        let statuses = eventually("the audit log has the load", || {
            let statuses = self.audited_statuses();
            (statuses.len() >= sent)
                .then_some(statuses)
                .ok_or(context.clone())
        });
        assert_eq!(statuses, vec![201; sent], "{context}");

        if self.kind == Kind::RunnerGroup {
            self.check_stored_result(&report, code);
        } else {
            let run = report["run_id"].as_str().unwrap();
            let jobs = format!("/apis/batch/v1/jobs?labelSelector=kperf-host.io%2Frun%3D{run}");
            assert_eq!(self.cluster.items(&jobs), [Value::Null; 0], "{context}");
        }
        report
    }

    /// The group and its reports outlast the set-up.
    fn check_stored_result(&self, live: &Value, code: i32) {
        let result = self.rg(&["result", "--timeout=1m", "--output=json=stored.json"]);
        let _ = result.assert_exit_code(code);
        assert_eq!(
            conclusion(&self.kperf.json("stored.json")),
            conclusion(live)
        );
        let _ = self.rg(&["delete"]).assert_exit_code(0);
    }
}

fn conclusion(report: &Value) -> Value {
    let thresholds = report["thresholds"].as_array().into_iter().flatten();
    let thresholds: Vec<_> = thresholds
        .map(|threshold| {
            [
                &threshold["expression"],
                &threshold["passed"],
                &threshold["measured"],
            ]
        })
        .collect();
    let overall = &report["overall"];
    json!([
        report["answer"]["outcome"],
        overall["sent"],
        overall["succeeded"],
        thresholds
    ])
}

/// Keeps the namespace that all runs with `--runners` share, while any of these tests runs. A run deletes that namespace
/// only if a run has created it, and could then delete it just before another test's run creates its group.
struct RunnerNamespace<'a>(&'a Cluster);

static RUNNER_NAMESPACE_USERS: Mutex<usize> = Mutex::new(0);

impl<'a> RunnerNamespace<'a> {
    fn acquire(cluster: &'a Cluster) -> Self {
        let mut users = RUNNER_NAMESPACE_USERS
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if *users == 0 {
            let namespace = json!({"metadata": {"name": RUNNER_NAMESPACE}});
            // An earlier test may have left the namespace behind.
            let response = cluster
                .client()
                .post("/api/v1/namespaces", &namespace)
                .unwrap();
            assert!(matches!(response.status, 201 | 409), "{}", response.text);
        }
        *users += 1;
        Self(cluster)
    }
}

impl Drop for RunnerNamespace<'_> {
    fn drop(&mut self) {
        let mut users = RUNNER_NAMESPACE_USERS
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *users -= 1;
        if *users == 0 {
            // kubectl waits until the namespace is gone, which other tests expect.
            let _ = self.0.kubectl(&["delete", "namespace", RUNNER_NAMESPACE]);
        }
    }
}

/// Runs the kinds concurrently. The threads inherit the cluster's network namespace.
fn for_each_kind(kinds: &[Kind], total: u64, check: impl Fn(&Test<'_>) + Sync) {
    let guard = cluster::restricted();
    let (cluster, check) = (&*guard, &check);
    let _namespace = RunnerNamespace::acquire(cluster);
    std::thread::scope(|scope| {
        for kind in kinds {
            scope.spawn(move || check(&Test::new(cluster, *kind, total)));
        }
    });
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn load_is_the_same_in_runner_pods() {
    for_each_kind(
        &[Kind::Profile, Kind::RunnerPods, Kind::RunnerGroup],
        TOTAL,
        |test| {
            let report = test.check(&test.start(&[FEW_REQUESTS]).wait(), 3);
            assert_eq!(report["overall"]["succeeded"], TOTAL);
            assert_eq!(report["thresholds"][0]["measured"], TOTAL as f64);
        },
    );
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runner_pods_succeed() {
    for_each_kind(&[Kind::RunnerPods, Kind::RunnerGroup], TOTAL, |test| {
        let output = test.start(&["--threshold=errors ratio < 50% abort"]).wait();
        assert_eq!(test.check(&output, 0)["overall"]["succeeded"], TOTAL);
    });
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn signal_stops_runner_pods_before_the_cleanup() {
    for_each_kind(&[Kind::RunnerPods, Kind::RunnerGroup], ENDLESS, |test| {
        let mut process = test.start(&[]);
        test.wait_for_load(&mut process);
        process.interrupt();
        let report = test.check(&process.wait(), 130);
        assert_eq!(report["answer"]["outcome"], "interrupted");
    });
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn timeout_stops_runner_pods_before_the_cleanup() {
    for_each_kind(&[Kind::RunnerPods, Kind::RunnerGroup], ENDLESS, |test| {
        let report = test.check(&test.start(&[TIMEOUT]).wait(), 3);
        assert_eq!(report["answer"]["outcome"], "no-answer");
    });
}
