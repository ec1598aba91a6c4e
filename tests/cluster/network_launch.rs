//! Network benchmarks in a cluster, from the launcher to the results. Pods run as local processes, with the real
//! network tools.

mod end_to_end;
mod interruptions;
mod outage;
mod validation;

use std::process::Command;

use kperf_tests::{ChildProcess, Kperf, Port};
use serde_json::Value;

use crate::{admin_kubeconfig, local_pod_cluster::TestCluster};

const ORCHESTRATOR: &str = "kperf-orchestrator";

impl TestCluster {
    fn namespace_exists(&self, namespace: &str) -> bool {
        let path = format!("/api/v1/namespaces/{namespace}");
        self.client().get(&path).unwrap().status == 200
    }

    fn log(&self, namespace: &str, pod: &str) -> String {
        self.kubelet
            .log(namespace, pod, "kperf-host")
            .unwrap_or_default()
    }

    /// Waits until the log of the launcher's orchestrator contains `text`.
    #[track_caller]
    fn wait_for_orchestrator_log(&self, launcher: &mut ChildProcess, namespace: &str, text: &str) {
        launcher.wait_until(&format!("{text} in {namespace}"), || {
            let log = self.log(namespace, ORCHESTRATOR);
            log.contains(text).then_some(()).ok_or(log)
        });
    }

    /// Asserts that the run's namespace is gone, according to both the API server and `cleanup --list`.
    #[track_caller]
    fn assert_cleaned_up(&self, kperf: &Kperf, namespace: &str) {
        assert!(!self.namespace_exists(namespace), "{namespace}");
        let listed = kperf
            .run(&[
                "cleanup",
                "--list",
                "--kubeconfig",
                &admin_kubeconfig(&self.plane),
            ])
            .assert_exit_code(0);
        assert!(!listed.stdout.contains(namespace), "{}", listed.stdout);
    }
}

/// A `net launch` command in a namespace, run by a user with minimal permissions. It measures briefly and reserves its
/// own ports, because the pods of all tests share the local machine's ports.
struct Launch {
    kperf: Kperf,
    args: Vec<String>,
    ports: Vec<Port>,
}

impl Launch {
    fn new(cluster: &TestCluster, kperf: Kperf, namespace: &str, benchmark: &str) -> Self {
        let port = Port::reserve().unwrap();
        let args = [
            "net",
            "launch",
            "--benchmark",
            benchmark,
            "--namespace",
            namespace,
            "--worker-image",
            "registry.example/kperf-host-worker:1",
            "--kubeconfig",
            &cluster.launcher_kubeconfig,
            "--output-directory",
            "results",
            "--orchestrator-port",
            &port.number().to_string(),
            "--set",
            "durationSeconds=1",
        ];
        Self {
            kperf,
            args: args.map(str::to_owned).into(),
            ports: vec![port],
        }
    }

    fn iperf3(cluster: &TestCluster, kperf: Kperf, namespace: &str) -> Self {
        Self::new(cluster, kperf, namespace, "iperf3-tcp")
            .with_args(&["--set", "omitSeconds=0"])
            .with_port("port")
    }

    /// Sets a parameter to a reserved port.
    fn with_port(mut self, parameter: &str) -> Self {
        let port = Port::reserve().unwrap();
        let setting = format!("{parameter}={}", port.number());
        self.ports.push(port);
        self.with_args(&["--set", &setting])
    }

    fn with_args(mut self, args: &[&str]) -> Self {
        self.args.extend(args.iter().map(|arg| (*arg).to_owned()));
        self
    }

    fn command(&self) -> Command {
        let args: Vec<&str> = self.args.iter().map(String::as_str).collect();
        self.kperf.command(&args)
    }

    fn start(&self) -> ChildProcess {
        ChildProcess::start(self.command())
    }

    /// Reads the only results file.
    fn results(&self) -> Value {
        let directory = self.kperf.path("results");
        let mut files: Vec<_> = std::fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert_eq!(files.len(), 1, "{files:?}");
        let text = std::fs::read(files.remove(0)).unwrap();
        serde_json::from_slice(&text).unwrap()
    }
}

/// Counts the results whose task has the given numeric status.
fn count_with_status(results: &Value, status: i64) -> usize {
    let results = results["results"].as_array().unwrap();
    results
        .iter()
        .filter(|result| result["task"]["status"] == status)
        .count()
}

/// Returns the client, server and path of every result, sorted.
fn result_keys(results: &Value) -> Vec<(String, String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut keys: Vec<_> = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(|result| {
            let task = &result["task"];
            (
                text(&task["client"]["worker"]),
                text(&task["server"]["worker"]),
                text(&result["path"]),
            )
        })
        .collect();
    keys.sort();
    keys
}
