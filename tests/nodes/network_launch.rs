//! Successful launches.

use std::{fs, sync::PoisonError};

use kperf_control_plane::Client;
use kperf_tests::{ProcessOutput, eventually, kperf, plugin_build, skip_without};
use serde_json::{Value, json};

use super::{Launch, ORCHESTRATOR, count_with_status, result_keys};
use crate::{
    admin_kubeconfig,
    local_pod_cluster::{TestCluster, lock_shared},
    network_benchmarks::benchmark_tools::NUTTCP_LOCK,
};

/// Checks all traffic paths, the objects during the run, the results and the cleanup. Also checks that no log contains
/// secrets.
#[test]
fn measures_pod_service_and_host_traffic_and_cleans_up() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-whole";
    let launch = Launch::iperf3(&cluster, kperf, namespace).with_args(&[
        "--node-labels",
        "kubernetes.io/hostname in (node-0,node-1)",
        "--path",
        "pod,service,host",
        "--tolerance",
        "pod within 95% of host",
        "--output",
        "json=r.json",
        "--threshold",
        "network_bandwidth_bits_per_second >= 1",
        "-vvv",
    ]);
    let mut launcher = launch.start();
    cluster.wait_for_orchestrator_log(&mut launcher, namespace, "[2/6]");
    assert_objects(&cluster, namespace);
    assert_service_accounts_restricted(&cluster, namespace);
    let ProcessOutput { stdout, stderr, .. } = launcher.wait().assert_exit_code(0);
    cluster.assert_cleaned_up(&launch.kperf, namespace);

    let results = launch.results();
    assert_eq!(count_with_status(&results, 4), 6, "{results:#}");
    let expected_pairs = |kind: &str, path: &str| {
        [(0, 1), (1, 0)].map(|(client, server)| {
            let name = |index| format!("kperf-{kind}-{index}");
            (name(client), name(server), path.to_owned())
        })
    };
    let mut expected: Vec<_> = expected_pairs("worker", "pod")
        .into_iter()
        .chain(expected_pairs("worker", "service"))
        .chain(expected_pairs("host-worker", "host"))
        .collect();
    expected.sort();
    assert_eq!(result_keys(&results), expected);
    for result in results["results"].as_array().unwrap() {
        let task = &result["task"];
        assert_eq!(task["command"], "iperf3");
        assert_eq!(result["exit_code"], 0);
        assert!(
            result["output"]
                .as_str()
                .unwrap()
                .contains("bits_per_second")
        );
        let node = &task["client"]["vm"];
        let zones = [("node-0", "zone-a"), ("node-1", "zone-b")];
        assert!(
            zones
                .iter()
                .any(|(host, zone)| node["hostname"] == *host && node["availability_zone"] == *zone),
            "{node}"
        );
    }
    for fragment in ["by pod", "by service", "by host", "\n  PASS  "] {
        assert!(stdout.contains(fragment), "{fragment}: {stdout}");
    }
    let report = launch.kperf.json("r.json");
    let metrics = report["metrics"].as_array().unwrap();
    let bandwidths = metrics
        .iter()
        .filter(|metric| metric["name"] == "network_bandwidth_bits_per_second")
        .count();
    assert_eq!(bandwidths, 6);

    let logs = [
        ("launcher", stderr),
        ("orchestrator", cluster.log(namespace, ORCHESTRATOR)),
        ("worker", cluster.log(namespace, "kperf-worker-0")),
    ];
    for (component, log) in logs {
        // A PEM key, base64-encoded PEM, and the prefix of a JWT.
        for secret in ["PRIVATE KEY", "LS0tLS1CRUdJTi", "eyJhbGciOi"] {
            assert!(
                !log.contains(secret),
                "{secret} found in the log of the {component}"
            );
        }
    }
}

/// Checks the objects of a running benchmark through the API.
fn assert_objects(cluster: &TestCluster, namespace_name: &str) {
    let namespace = cluster.get(&format!("/api/v1/namespaces/{namespace_name}"));
    let run_id = &namespace["metadata"]["labels"]["kperf-host.io/run"];
    assert!(run_id.is_string(), "{namespace}");
    let list = |resource: &str| {
        let path = format!("/api/v1/namespaces/{namespace_name}/{resource}");
        cluster.get(&path)["items"].as_array().unwrap().clone()
    };
    let sorted_names = |items: Vec<Value>| {
        let name = |item: &Value| item["metadata"]["name"].as_str().unwrap().to_owned();
        let mut names: Vec<String> = items
            .iter()
            // Skip the default objects that every namespace has.
            .filter(|item| item["metadata"]["labels"]["kperf-host.io/run"] == *run_id)
            .map(name)
            .collect();
        names.sort();
        names
    };
    let workers = ["kperf-worker-0", "kperf-worker-1"];
    let host_workers = ["kperf-host-worker-0", "kperf-host-worker-1"];
    assert_eq!(
        sorted_names(list("pods")),
        [
            host_workers[0],
            host_workers[1],
            ORCHESTRATOR,
            workers[0],
            workers[1]
        ]
    );
    assert_eq!(
        sorted_names(list("services")),
        [ORCHESTRATOR, workers[0], workers[1]]
    );
    assert_eq!(
        sorted_names(list("secrets")),
        [ORCHESTRATOR, "kperf-worker"]
    );
    assert_eq!(
        sorted_names(list("serviceaccounts")),
        [ORCHESTRATOR, "kperf-worker"]
    );
    assert_eq!(sorted_names(list("configmaps")).len(), 33);

    for pod in list("pods") {
        let name = pod["metadata"]["name"].as_str().unwrap();
        let has_token = pod["spec"]["volumes"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|volume| {
                volume["projected"]["sources"]
                    .as_array()
                    .into_iter()
                    .flatten()
            })
            .any(|source| source["serviceAccountToken"].is_object());
        assert_eq!(has_token, name == ORCHESTRATOR, "{name}");
        let in_host_network = pod["spec"]["hostNetwork"] == true;
        assert_eq!(in_host_network, host_workers.contains(&name), "{name}");
        let node = pod["spec"]["nodeName"].as_str().unwrap();
        assert!(["node-0", "node-1"].contains(&node), "{name} on {node}");
        if name != ORCHESTRATOR {
            assert_eq!(node.rsplit('-').next(), name.rsplit('-').next(), "{name}");
        }
    }
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace_name}");
    let role = cluster.get(&format!("{rbac}/roles/{ORCHESTRATOR}"));
    let rules = role["rules"].as_array().unwrap();
    assert_eq!(rules.len(), 1);
    assert_eq!(rules[0]["verbs"], json!(["patch"]));
    assert_eq!(rules[0]["resources"], json!(["configmaps"]));
    assert_eq!(rules[0]["resourceNames"].as_array().unwrap().len(), 32);
    let bindings = cluster.get(&format!("{rbac}/rolebindings"));
    let bindings = bindings["items"].as_array().unwrap();
    assert_eq!(bindings.len(), 1);
    let subjects = json!([
        {"kind": "ServiceAccount", "name": ORCHESTRATOR, "namespace": namespace_name},
    ]);
    assert_eq!(bindings[0]["subjects"], subjects);
}

/// Checks that the tokens of both service accounts are denied access to other objects.
fn assert_service_accounts_restricted(cluster: &TestCluster, namespace: &str) {
    let directory = tempfile::tempdir().unwrap();
    for account in [ORCHESTRATOR, "kperf-worker"] {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}});
        let response = cluster.client().post(&path, &request).unwrap();
        let token = response.error_for_status().unwrap().json()["status"]["token"].clone();
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": {
                "server": cluster.plane.url(), "certificate-authority": cluster.plane.ca_file(),
            }}],
            "users": [{"name": "c", "user": {"token": token}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        let file = directory.path().join(account);
        fs::write(&file, kubeconfig.to_string()).unwrap();
        let client = Client::from_kubeconfig(&file).unwrap();
        let namespace_path = format!("/api/v1/namespaces/{namespace}");
        for forbidden_path in [
            format!("{namespace_path}/secrets"),
            format!("{namespace_path}/secrets/{ORCHESTRATOR}"),
            format!("{namespace_path}/configmaps/kperf-config"),
            format!("{namespace_path}/configmaps/kperf-net.report-0"),
            format!("{namespace_path}/pods"),
            "/api/v1/nodes".to_owned(),
            "/api/v1/namespaces".to_owned(),
        ] {
            let status = client.get(&forbidden_path).unwrap().status;
            assert_eq!(status, 403, "{account}: {forbidden_path}");
        }
        let object = json!({"metadata": {"name": "more"}});
        let response = client.post(&format!("{namespace_path}/configmaps"), &object);
        assert_eq!(response.unwrap().status, 403, "{account}");
    }
}

/// qperf needs two ports. Runs on three nodes, with the default path and node selection.
#[test]
fn qperf_runs_on_all_labelled_nodes() {
    if skip_without(&["qperf"]) {
        return;
    }
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-qperf";
    let launch = Launch::new(&cluster, kperf, namespace, "qperf-tcp")
        .with_args(&["--set", r#"tests=["latency"]"#])
        .with_port("port")
        .with_port("dataPort");
    let stdout = launch.start().wait().assert_exit_code(0).stdout;
    cluster.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    assert_eq!(count_with_status(&results, 4), 6, "{results:#}");
    assert!(stdout.contains("qperf-tcp"), "{stdout}");
}

/// Two workers run on the only selected node.
#[test]
fn measures_same_node_pairs_on_single_node() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-one-node";
    let launch = Launch::iperf3(&cluster, kperf, namespace).with_args(&[
        "--node-labels",
        "kubernetes.io/hostname=node-2",
        "--pairs",
        "same-node",
    ]);
    let _ = launch.start().wait().assert_exit_code(0);
    cluster.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    assert_eq!(count_with_status(&results, 4), 2, "{results:#}");
    for result in results["results"].as_array().unwrap() {
        assert_eq!(result["same_node"], true, "{result}");
    }
}

/// The launcher sends the third-party component to the orchestrator. `--allow` permits its program.
#[test]
fn launches_third_party_tool_plugin() {
    if skip_without(&["nuttcp"]) {
        return;
    }
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let _guard = NUTTCP_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    let component = plugin_build::nuttcp();
    let namespace = "net-third";
    let launch = Launch::new(&cluster, kperf, namespace, component.to_str().unwrap()).with_args(&[
        "--allow",
        "nuttcp",
        "--node-labels",
        "kubernetes.io/hostname in (node-1,node-2)",
    ]);
    let _ = launch.start().wait().assert_exit_code(0);
    cluster.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    assert_eq!(count_with_status(&results, 4), 2, "{results:#}");
}

/// `--keep` leaves all objects in place, and `cleanup` deletes them later.
#[test]
fn cleanup_deletes_objects_left_by_keep_flag() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-keep";
    let launch = Launch::iperf3(&cluster, kperf, namespace).with_args(&[
        "--node-labels",
        "kubernetes.io/hostname in (node-0,node-2)",
        "--keep",
    ]);
    let stderr = launch.start().wait().assert_exit_code(0).stderr;
    let pod = cluster.get(&format!(
        "/api/v1/namespaces/{namespace}/pods/{ORCHESTRATOR}"
    ));
    // The orchestrator has published its results and is not restarted.
    eventually("the orchestrator pod succeeds", || {
        let pod = cluster.get(&format!(
            "/api/v1/namespaces/{namespace}/pods/{ORCHESTRATOR}"
        ));
        let phase = pod["status"]["phase"].as_str().unwrap().to_owned();
        (phase == "Succeeded").then_some(()).ok_or(phase)
    });
    let run_id = pod["metadata"]["labels"]["kperf-host.io/run"]
        .as_str()
        .unwrap();
    assert!(
        stderr.contains(&format!("cleanup --run {run_id}")),
        "{stderr}"
    );
    let admin = admin_kubeconfig(&cluster.plane);
    let args = ["cleanup", "--run", run_id, "--kubeconfig", &admin];
    let _ = launch.kperf.run(&args).assert_exit_code(0);
    cluster.assert_cleaned_up(&launch.kperf, namespace);
}
