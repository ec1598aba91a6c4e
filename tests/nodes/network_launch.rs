//! `net launch` with real pods and network tools, run by a user with exactly the documented permissions.

mod interruptions;
mod outage;

use std::fs;

use kperf_tests::{
    ChildProcess, Kperf, kperf, plugin_build,
    rbac::{self, Roles},
    report_assertions::metrics,
};
use serde_json::Value;

use crate::{
    cluster::{self, Cluster, images, under_both_policies},
    polling::with_backoff,
};

/// Task states in a results file.
const DONE: i64 = 4;
const FAILED: i64 = 5;
const CANCELLED: i64 = 7;

/// The rate is limited because all nodes may share the CPUs with other tests.
pub(crate) const IPERF3: [&str; 3] = [
    "--benchmark=iperf3-tcp",
    "--set=omitSeconds=0",
    "--set=bitrateBitsPerSecond=10000000",
];

struct Launch<'a> {
    cluster: &'a Cluster,
    kperf: Kperf,
    namespace: String,
    kubeconfig: String,
    worker_image: &'static str,
    nodes: Vec<String>,
}

impl<'a> Launch<'a> {
    fn new(cluster: &'a Cluster, node_count: usize) -> Self {
        let rules = Roles::for_command(rbac::NET_LAUNCH).cluster_rules();
        Self {
            cluster,
            kperf: kperf!(),
            namespace: cluster.unique_name("net"),
            kubeconfig: cluster.kubeconfig_with_rules("net-launch", &rules, &[]),
            worker_image: images::WORKER,
            nodes: cluster.node_names()[..node_count].to_vec(),
        }
    }

    fn start(&self, tool_args: &[&str], args: &[&str]) -> ChildProcess {
        let selector = format!("kubernetes.io/hostname in ({})", self.nodes.join(","));
        let mut command = self
            .kperf
            .command(&["net", "launch", "--set=durationSeconds=1"]);
        command
            .args([
                "--kubeconfig",
                &self.kubeconfig,
                "--namespace",
                &self.namespace,
            ])
            .args([
                "--worker-image",
                self.worker_image,
                "--node-labels",
                &selector,
            ])
            .args(["--output-directory=results", "--output=json=report.json"])
            .args(tool_args)
            .args(args);
        ChildProcess::start(command)
    }

    fn path(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.namespace)
    }

    /// The log of the orchestrator's current container, or the API server's error if there is none yet.
    fn orchestrator_log(&self) -> String {
        let path = self.path("pods/kperf-orchestrator/log");
        self.cluster.client().get(&path).unwrap().text
    }

    /// Waits for a progress line of the orchestrator, and returns its log. The launcher polls, so its own output may
    /// skip the line.
    #[track_caller]
    fn wait_for_orchestrator_log(&self, launcher: &mut ChildProcess, text: &str) -> String {
        launcher.wait_until(
            text,
            with_backoff(|| {
                let log = self.orchestrator_log();
                if log.contains(text) {
                    Ok(log)
                } else {
                    Err(log)
                }
            }),
        )
    }

    /// Reads the only results file.
    fn results_file(&self) -> Value {
        let files: Vec<_> = fs::read_dir(self.kperf.path("results")).unwrap().collect();
        assert_eq!(files.len(), 1, "{files:?}");
        serde_json::from_slice(&fs::read(files[0].as_ref().unwrap().path()).unwrap()).unwrap()
    }

    #[track_caller]
    fn assert_cleaned_up(&self) {
        let path = format!("/api/v1/namespaces/{}", self.namespace);
        assert_eq!(self.cluster.client().get(&path).unwrap().status, 404);
    }
}

fn results_with_status(results_file: &Value, status: i64) -> Vec<&Value> {
    let results = results_file["results"].as_array().unwrap().iter();
    results
        .filter(|result| result["task"]["status"] == status)
        .collect()
}

#[track_caller]
fn assert_no_secrets(log: &str) {
    // A PEM key, base64-encoded PEM, and the prefix of a JWT.
    for secret in ["PRIVATE KEY", "LS0tLS1CRUdJTi", "eyJhbGciOi"] {
        assert!(!log.contains(secret), "the log contains {secret}");
    }
}

under_both_policies!(measures_pod_service_and_host_paths);
fn measures_pod_service_and_host_paths(cluster: &Cluster) {
    let launch = Launch::new(cluster, 2);
    let args = [
        "--path=pod,service,host",
        "--orch-image",
        images::KPERF_HOST,
        "--tolerance=pod within 95% of host",
        "--fail-on-inconclusive=false",
        "-vvv",
    ];
    let output = launch.start(&IPERF3, &args).wait().assert_exit_code(0);
    launch.assert_cleaned_up();
    assert_no_secrets(&output.stderr);
    for fragment in ["by pod", "by service", "by host", "\n  PASS  "] {
        assert!(
            output.stdout.contains(fragment),
            "{fragment}: {}",
            output.stdout
        );
    }
    let report = launch.kperf.json("report.json");
    assert_eq!(
        metrics(&report, "network_bandwidth_bits_per_second").len(),
        6
    );

    let results = launch.results_file();
    let mut measured = Vec::new();
    for result in results_with_status(&results, DONE) {
        let text = |pointer: &str| result.pointer(pointer).unwrap().as_str().unwrap();
        let (path, client, server) = (
            text("/path"),
            text("/task/client/vm/hostname"),
            text("/task/server/vm/hostname"),
        );
        measured.push(format!("{path} {client} {server}"));
        // A node's address is reached only by the host path, and a name only by the service path.
        let addresses = &cluster.get(&format!("/api/v1/nodes/{server}"))["status"]["addresses"];
        let mut addresses = addresses.as_array().unwrap().iter();
        let host = text("/server_host");
        assert_eq!(
            addresses.any(|entry| entry["address"] == host),
            path == "host",
            "{path}: {host}"
        );
        assert_eq!(host.ends_with(".svc"), path == "service", "{path}: {host}");
    }
    measured.sort();
    let (first, second) = (&launch.nodes[0], &launch.nodes[1]);
    let expected = ["host", "pod", "service"].map(|path| {
        [
            format!("{path} {first} {second}"),
            format!("{path} {second} {first}"),
        ]
    });
    assert_eq!(measured, expected.concat());

    Roles::for_command(rbac::NET_LAUNCH)
        .assert_matches_audit_log(&cluster.audit_log(), &cluster.user_name(&launch.kubeconfig));
}

/// The plugin is in neither image, so the launcher has to deliver it to the orchestrator.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn third_party_tool_plugin_measures_between_pods() {
    let plugin = plugin_build::nuttcp();
    let cluster = cluster::restricted();
    let mut launch = Launch::new(&cluster, 2);
    launch.worker_image = images::NUTTCP_WORKER;
    let tool = ["--benchmark", plugin.to_str().unwrap(), "--allow=nuttcp"];
    let _ = launch.start(&tool, &[]).wait().assert_exit_code(0);
    launch.assert_cleaned_up();
    let results = launch.results_file();
    let done = results_with_status(&results, DONE);
    let programs: Vec<_> = done
        .iter()
        .map(|result| &result["task"]["command"])
        .collect();
    assert_eq!(programs, ["nuttcp"; 2], "{results:#}");
    let report = launch.kperf.json("report.json");
    let bandwidths = metrics(&report, "network_bandwidth_bits_per_second");
    assert_eq!(bandwidths.len(), 2, "{report:#}");
}

/// The release's worker image has no nuttcp.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn missing_program_ends_run_after_first_task() {
    let plugin = plugin_build::nuttcp();
    let cluster = cluster::restricted();
    let launch = Launch::new(&cluster, 2);
    let tool = ["--benchmark", plugin.to_str().unwrap(), "--allow=nuttcp"];
    let output = launch
        .start(&tool, &["--samples=5"])
        .wait()
        .assert_exit_code(1);
    launch.assert_cleaned_up();
    // The summary wraps long lines.
    let words: Vec<&str> = [&output.stdout, &output.stderr]
        .iter()
        .flat_map(|text| text.split_whitespace())
        .collect();
    let text = words.join(" ");
    assert_eq!(text.matches("nuttcp not found").count(), 1, "{text}");
    for fragment in [images::WORKER, "--worker-image"] {
        assert!(text.contains(fragment), "{fragment}: {text}");
    }
    let results = launch.results_file();
    let counts = [FAILED, CANCELLED].map(|status| results_with_status(&results, status).len());
    assert_eq!(counts, [1, 9], "{results:#}");
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn failed_image_pull_ends_run_before_timeout() {
    let cluster = cluster::restricted();
    let mut launch = Launch::new(&cluster, 2);
    launch.worker_image = "localhost/missing:1";
    // A launcher that waited for this timeout would outlast the test's own.
    let mut launcher = launch.start(&IPERF3, &["--timeout=1h"]);
    launcher.wait_for_stderr("ImagePull");
    let output = launcher.wait().assert_exit_code(1);
    output.assert_stderr_contains(&[
        "pods are not running",
        launch.worker_image,
        "--worker-image",
    ]);
    launch.assert_cleaned_up();
}
