//! Runner groups on a real control plane, whose pods run as local processes of the binary under test.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, ProcessOutput, eventually, kperf,
    runner_group_fixtures::{assert_start_offsets, find_runner_processes, write_mixed_example},
    send_signal,
};
use serde_json::{Value, json};

use crate::{
    admin_kubeconfig,
    local_pod_cluster::{NODE_COUNT, TestCluster, lock_exclusive},
};

const NAMESPACE: &str = "runnergroups-kperf-io";

impl TestCluster {
    /// Asserts through the API that no object has a runner group label and that the namespace is deleted.
    #[track_caller]
    fn assert_no_runner_groups(&self) {
        for resource in [
            "/api/v1/configmaps",
            "/api/v1/pods",
            "/api/v1/serviceaccounts",
            "/apis/batch/v1/jobs",
            "/apis/rbac.authorization.k8s.io/v1/roles",
            "/apis/rbac.authorization.k8s.io/v1/rolebindings",
            "/apis/rbac.authorization.k8s.io/v1/clusterroles",
            "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
        ] {
            let path = format!("{resource}?labelSelector=kperf-host.io%2Frunner-group");
            assert_eq!(self.items(&path), Vec::<Value>::new(), "{resource}");
        }
        let namespace = self
            .client()
            .get(&format!("/api/v1/namespaces/{NAMESPACE}"))
            .unwrap();
        assert_eq!(namespace.status, 404, "{}", namespace.text);
    }

    /// Returns the logs of all runners of a group, for failure messages.
    fn group_logs(&self, group: &str) -> String {
        let selector = format!("labelSelector=kperf-host.io%2Frunner-group%3D{group}");
        self.logs(&format!("/api/v1/namespaces/{NAMESPACE}/pods?{selector}"))
    }

    /// Returns a client that authenticates as the service account.
    fn service_account_client(&self, account: &str, directory: &Path) -> Client {
        Client::from_kubeconfig(&self.service_account_kubeconfig(NAMESPACE, account, directory))
            .unwrap()
    }

    fn service_account_kubeconfig(
        &self,
        namespace: &str,
        account: &str,
        directory: &Path,
    ) -> PathBuf {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}});
        let response = self.client().post(&path, &request).unwrap();
        let response = response.error_for_status().unwrap().json();
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": {
                "server": self.plane.url(), "certificate-authority": self.plane.ca_file(),
            }}],
            "users": [{"name": "c", "user": {"token": response["status"]["token"]}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        let file = directory.join(account);
        fs::write(&file, kubeconfig.to_string()).unwrap();
        file
    }

    /// Creates a service account that may only delete groups whose load stays in one namespace, and returns its
    /// kubeconfig.
    fn create_remover_account(&self, directory: &Path) -> PathBuf {
        let create_object = |path: &str, object: Value| {
            self.client()
                .post(path, &object)
                .unwrap()
                .error_for_status()
                .unwrap();
        };
        let rbac = "/apis/rbac.authorization.k8s.io/v1";
        let delete_verbs = json!(["get", "list", "deletecollection"]);
        let subject =
            json!([{"kind": "ServiceAccount", "name": "remover", "namespace": "default"}]);
        let metadata = json!({"name": "remover"});
        create_object(
            "/api/v1/namespaces/default/serviceaccounts",
            json!({"metadata": metadata}),
        );
        let group = "rbac.authorization.k8s.io";
        let rbac_rule = json!({
            "apiGroups": [group], "resources": ["roles", "rolebindings"], "verbs": delete_verbs,
        });
        let group_namespace_rules = json!([
            {"apiGroups": [""], "resources": ["configmaps", "pods", "serviceaccounts"], "verbs": delete_verbs},
            {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": delete_verbs},
            rbac_rule,
        ]);
        for (namespace, rules) in [
            (NAMESPACE, group_namespace_rules),
            ("ns-0", json!([rbac_rule])),
        ] {
            let rbac_path = format!("{rbac}/namespaces/{namespace}");
            create_object(
                &format!("{rbac_path}/roles"),
                json!({"metadata": metadata, "rules": rules}),
            );
            let role = json!({"apiGroup": group, "kind": "Role", "name": "remover"});
            create_object(
                &format!("{rbac_path}/rolebindings"),
                json!({"metadata": metadata, "roleRef": role, "subjects": subject}),
            );
        }
        let rules = json!([{
            "apiGroups": ["flowcontrol.apiserver.k8s.io"], "resources": ["flowschemas"],
            "verbs": delete_verbs,
        }]);
        create_object(
            &format!("{rbac}/clusterroles"),
            json!({"metadata": metadata, "rules": rules}),
        );
        let role = json!({"apiGroup": group, "kind": "ClusterRole", "name": "remover"});
        create_object(
            &format!("{rbac}/clusterrolebindings"),
            json!({"metadata": metadata, "roleRef": role, "subjects": subject}),
        );
        self.service_account_kubeconfig("default", "remover", directory)
    }
}

/// Runs `rg` with `--kubeconfig` before the subcommand, as kperf accepts it.
fn run_rg(kperf: &Kperf, cluster: &TestCluster, args: &[&str]) -> ProcessOutput {
    let prefix = ["rg", "--kubeconfig", &admin_kubeconfig(&cluster.plane)];
    let args: Vec<&str> = prefix.iter().chain(args).copied().collect();
    kperf.run(&args)
}

fn group_status(kperf: &Kperf, cluster: &TestCluster, group: &str) -> Value {
    let output = run_rg(kperf, cluster, &["status", group, "--output", "json"]).assert_exit_code(0);
    let statuses: Value = serde_json::from_str(&output.stdout).unwrap();
    statuses[0].clone()
}

#[test]
fn runs_two_groups_and_reports_killed_runner() {
    let Some(cluster) = lock_exclusive() else {
        return;
    };
    let cluster = &*cluster;
    let kperf = kperf!();
    // Run for six seconds, which leaves time to poll the status and kill a runner.
    write_mixed_example(&kperf, |text| {
        text.replace("rate: 40", "rate: 20")
            .replace("total: 200", "total: 120")
    });
    kperf.write(
        "nodes.yaml",
        "count: 2\nnodeAffinity: {pool: [load]}\nloadProfile:\n  version: 1\n  specs:\n    - rate: 20\n      total: 60\n      conns: 1\n      client: 4\n      requests:\n        - {shares: 1, staleList: {version: v1, resource: nodes}}\n",
    );
    let created = run_rg(
        &kperf,
        cluster,
        &[
            "run",
            "--runner-image",
            "kperf-host:test",
            "--runnergroup",
            "mixed.yaml",
            "--runnergroup",
            "nodes.yaml",
            "--runner-flowcontrol",
            "workload-low:500",
        ],
    )
    .assert_exit_code(0);
    created.assert_stderr_contains(&[
        "created runner group mixed in",
        "created runner group nodes in",
    ]);

    // A second group with the same name is rejected, and the first group is unaffected.
    run_rg(
        &kperf,
        cluster,
        &["run", "--runner-image=x", "--runnergroup=mixed.yaml"],
    )
    .assert_exit_code(2)
    .assert_stderr_contains(&[
        "runner group mixed already exists in namespace runnergroups-kperf-io",
    ]);

    // Kill one runner after all runners have started.
    eventually("five runners are ready", || {
        let status = group_status(&kperf, cluster, "mixed");
        if status["ready"] == 5 {
            assert_eq!(status["state"], "running", "{status:#}");
            return Ok(());
        }
        Err(format!("{status:#}\n{}", cluster.group_logs("mixed")))
    });
    eventually("the runners start", || {
        let path = format!("/api/v1/namespaces/{NAMESPACE}/configmaps/mixed.start");
        let start = cluster.get(&path)["data"]["start"].clone();
        let start: Value = serde_json::from_str(start.as_str().unwrap_or_default())
            .map_err(|error| format!("{error}\n{}", cluster.group_logs("mixed")))?;
        assert_eq!(start["ready"], 5, "{start}");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let has_started = u128::from(start["start_unix_us"].as_u64().unwrap()) < now.as_micros();
        has_started.then_some(()).ok_or(start.to_string())
    });
    let killed = find_runner_processes("mixed-3-");
    let [killed] = killed.as_slice() else {
        panic!("{killed:?}\n{}", cluster.group_logs("mixed"));
    };
    send_signal(killed.pid, "KILL");

    let table = run_rg(&kperf, cluster, &["status"])
        .assert_exit_code(0)
        .stdout;
    let lines: Vec<Vec<&str>> = table
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(
        lines[0],
        [
            "NAME",
            "COUNT",
            "SUCCEEDED",
            "FAILED",
            "STATE",
            "START",
            "READY"
        ]
    );
    assert_eq!((lines[2][0], lines[2][1]), ("nodes", "2"));
    assert_eq!((lines[1][0], lines[1][1]), ("mixed", "5"));

    // The result merges four reports and names the missing runner.
    let result = run_rg(
        &kperf,
        cluster,
        &["result", "mixed", "--wait", "--output", "json=merged.json"],
    );
    let result = result.assert_exit_code(1);
    result.assert_stderr_contains(&[
        &format!("runner {}", killed.name),
        "is missing: exited without a report",
        "runner group mixed is incomplete: no report from 1 of 5 runners",
    ]);
    assert!(
        result.stdout.contains("4 runners, start skew"),
        "{}",
        result.stdout
    );
    let merged = kperf.json("merged.json");
    assert_eq!(
        merged["overall"]["sent"],
        480,
        "{}",
        cluster.group_logs("mixed")
    );
    assert_eq!(merged["overall"]["failed"], 0, "{merged:#}");
    assert_start_offsets(&merged, 4);
    assert_eq!(
        merge_stored_reports(&kperf, cluster, "mixed"),
        measurements(&merged)
    );

    let status = group_status(&kperf, cluster, "mixed");
    assert_eq!(status["state"], "finished", "{status:#}");
    assert_eq!(
        (&status["succeeded"], &status["failed"]),
        (&json!(4), &json!(1))
    );

    // The result of the other group, in kperf's format.
    let kperf_output = run_rg(
        &kperf,
        cluster,
        &["result", "nodes", "--timeout=1m", "--output=kperf-json"],
    )
    .assert_exit_code(0);
    let kperf_report: Value = serde_json::from_str(&kperf_output.stdout).unwrap();
    assert_eq!(
        kperf_report["total"],
        120,
        "{kperf_report:#}\n{}",
        cluster.group_logs("nodes")
    );
    assert!(
        kperf_report["percentileLatenciesByURL"].is_object(),
        "{kperf_report:#}"
    );

    assert_service_account_permissions(&kperf, cluster);
    assert_runner_pods(cluster);
    assert_wait_scrapes_server_metrics(&kperf, cluster);

    // Groups are deleted independently. The namespace is deleted with the last group.
    run_rg(&kperf, cluster, &["delete", "nodes"]).assert_exit_code(0);
    assert_eq!(group_names(&kperf, cluster), ["mixed"]);
    // Deleting a group whose load stays in one namespace needs no cluster-wide access to roles. The group's roles in
    // that namespace are deleted too.
    let remover = cluster.create_remover_account(kperf.dir());
    kperf
        .run(&[
            "rg",
            "delete",
            "mixed",
            "--kubeconfig",
            remover.to_str().unwrap(),
        ])
        .assert_exit_code(0);
    let selector = "labelSelector=kperf-host.io%2Frunner-group";
    for resource in ["roles", "rolebindings"] {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/ns-0/{resource}");
        let leftovers = cluster.items(&format!("{path}?{selector}"));
        assert_eq!(leftovers, Vec::<Value>::new(), "{resource}");
    }
    run_rg(&kperf, cluster, &["del"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted namespace runnergroups-kperf-io"]);
    cluster.assert_no_runner_groups();
    assert!(
        find_runner_processes("mixed-").is_empty() && find_runner_processes("nodes-").is_empty()
    );
    let seeded = cluster.items("/api/v1/namespaces/ns-0/configmaps?labelSelector=app%3Dsim");
    assert_eq!(seeded.len(), 20, "objects outside the group must remain");
}

/// Checks that `rg run --wait` also scrapes the server metrics.
fn assert_wait_scrapes_server_metrics(kperf: &Kperf, cluster: &TestCluster) {
    kperf.write(
        "waited.yaml",
        "count: 2\nloadProfile:\n  version: 1\n  specs:\n    - {rate: 20, total: 60, conns: 1, client: 4, requests: [{shares: 1, staleList: {version: v1, resource: serviceaccounts}}]}\n",
    );
    run_rg(
        kperf,
        cluster,
        &[
            "run",
            "--wait",
            "--runner-image=kperf-host:test",
            "--runnergroup=waited.yaml",
            "--server-metrics=intervals",
            "--output=json=waited.json",
        ],
    )
    .assert_exit_code(0);
    let report = kperf.json("waited.json");
    assert_eq!(report["overall"]["sent"], 120, "{report:#}");
    let metrics = report["metrics"].as_array().unwrap().iter();
    let list_requests: f64 = metrics
        .filter(|metric| {
            metric["name"] == "server_requests"
                && metric["labels"]["verb"] == "LIST"
                && metric["labels"]["resource"] == "serviceaccounts"
        })
        .map(|metric| metric["value"].as_f64().unwrap())
        .sum();
    // No other client lists service accounts: the controllers listed them at startup and only watch them afterwards.
    assert_eq!(list_requests, 120.0, "{:#}", report["metrics"]);
    // The requests that create the group are outside the measurement window, unless a finding reports otherwise.
    let includes_job_creation = report["metrics"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|metric| {
            metric["name"] == "server_requests" && metric["labels"]["resource"] == "jobs"
        })
        .any(|metric| metric["labels"]["verb"] == "POST");
    let findings = report["findings"].to_string();
    assert_eq!(
        includes_job_creation,
        findings.contains("server/window-begins-early"),
        "{report:#}"
    );
    run_rg(kperf, cluster, &["delete", "waited"]).assert_exit_code(0);
}

fn group_names(kperf: &Kperf, cluster: &TestCluster) -> Vec<String> {
    let output = run_rg(kperf, cluster, &["status", "-o", "json"]).assert_exit_code(0);
    let statuses: Value = serde_json::from_str(&output.stdout).unwrap();
    statuses
        .as_array()
        .unwrap()
        .iter()
        .map(|status| status["name"].as_str().unwrap().to_owned())
        .collect()
}

/// Reads the runners' reports from their ConfigMaps and merges them with the `merge` command.
fn merge_stored_reports(kperf: &Kperf, cluster: &TestCluster, group: &str) -> Value {
    let selector = format!(
        "labelSelector=kperf-host.io%2Frunner-group%3D{group},kperf-host.io%2Fpart%3Dreport"
    );
    let config_maps = cluster.items(&format!(
        "/api/v1/namespaces/{NAMESPACE}/configmaps?{selector}"
    ));
    assert_eq!(config_maps.len(), 5);
    let mut args = vec!["merge".to_owned()];
    for config_map in &config_maps {
        let Some(report) = config_map["binaryData"]["gz"].as_str() else {
            continue;
        };
        let name = config_map["metadata"]["name"].as_str().unwrap();
        let file = kperf.path(&format!("{name}.json.gz"));
        fs::write(&file, STANDARD.decode(report).unwrap()).unwrap();
        args.push(file.to_str().unwrap().to_owned());
    }
    assert_eq!(args.len(), 5, "expected the subcommand and four reports");
    args.push("--output=json=merged-files.json".to_owned());
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    kperf.run(&args).assert_exit_code(0);
    measurements(&kperf.json("merged-files.json"))
}

/// Extracts the measurements of a report, including the histograms.
fn measurements(report: &Value) -> Value {
    let phases: Vec<Value> = report["phases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|phase| {
            json!([
                phase["name"],
                phase["overall"],
                phase["series"],
                phase["counters"]
            ])
        })
        .collect();
    json!([report["overall"], report["series"], phases])
}

/// Checks the allowed and the denied requests of a group's service account, using its token.
fn assert_service_account_permissions(kperf: &Kperf, cluster: &TestCluster) {
    let client = cluster.service_account_client("mixed", kperf.dir());
    let namespace_path = format!("/api/v1/namespaces/{NAMESPACE}");
    for (path, expected) in [
        (format!("{namespace_path}/configmaps/mixed.report-0"), 200),
        (format!("{namespace_path}/configmaps/mixed.start"), 200),
        ("/api/v1/namespaces/ns-0/configmaps".to_owned(), 200),
        ("/api/v1/namespaces/ns-0/configmaps/cm-1".to_owned(), 200),
        (format!("{namespace_path}/secrets"), 403),
        ("/api/v1/secrets".to_owned(), 403),
        ("/api/v1/namespaces/kube-system/secrets".to_owned(), 403),
        ("/api/v1/namespaces/ns-0/secrets".to_owned(), 403),
        (format!("{namespace_path}/configmaps"), 403),
        (format!("{namespace_path}/configmaps/mixed"), 403),
        (format!("{namespace_path}/configmaps/nodes.report-0"), 403),
        (format!("{namespace_path}/pods"), 403),
        ("/api/v1/configmaps".to_owned(), 403),
        ("/api/v1/nodes".to_owned(), 403),
    ] {
        let response = client.get(&path).unwrap();
        assert_eq!(response.status, expected, "GET {path}: {}", response.text);
    }
    let object = json!({"metadata": {"name": "x"}});
    for path in [
        format!("{namespace_path}/configmaps"),
        format!("{namespace_path}/pods"),
        "/api/v1/namespaces/ns-0/configmaps".to_owned(),
        "/api/v1/namespaces".to_owned(),
    ] {
        let response = client.post(&path, &object).unwrap();
        assert_eq!(response.status, 403, "POST {path}: {}", response.text);
    }
    let report_path = format!("{namespace_path}/configmaps/mixed.report-0");
    let response = client.delete(&report_path).unwrap();
    assert_eq!(
        response.status, 403,
        "DELETE {report_path}: {}",
        response.text
    );
}

/// Checks that the Job's pods are spread over all nodes, run as non-root, and have the settings from the group's file.
fn assert_runner_pods(cluster: &TestCluster) {
    let selector = "labelSelector=kperf-host.io%2Frunner-group%3Dmixed";
    let pods = cluster.items(&format!("/api/v1/namespaces/{NAMESPACE}/pods?{selector}"));
    assert_eq!(pods.len(), 5);
    let mut nodes: Vec<&str> = pods
        .iter()
        .map(|pod| pod["spec"]["nodeName"].as_str().unwrap())
        .collect();
    nodes.sort_unstable();
    nodes.dedup();
    assert_eq!(
        nodes.len(),
        NODE_COUNT,
        "pods must be spread over all nodes"
    );
    for pod in &pods {
        assert_eq!(pod["metadata"]["labels"]["team"], "load");
        assert_eq!(pod["spec"]["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["spec"]["serviceAccountName"], "mixed");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["resources"]["requests"]["cpu"], "100m");
    }
    let schema = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/kperf-runners.runnergroups-kperf-io.mixed";
    let schema = cluster.get(schema);
    assert_eq!(schema["spec"]["matchingPrecedence"], 500);
    assert_eq!(
        schema["spec"]["priorityLevelConfiguration"]["name"],
        "workload-low"
    );
}
