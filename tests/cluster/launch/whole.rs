//! Successful launches.

use std::{fs, sync::PoisonError};

use kperf_control_plane::Client;
use kperf_tests::{Ran, eventually, kperf, plugin, skip_without};
use serde_json::{Value, json};

use super::{Launch, ORCHESTRATOR, count, keys};
use crate::{
    admin,
    network::tools::NUTTCP,
    processes::{World, with_others},
};

/// Checks all traffic paths, the objects during the run, the results and the cleanup. Also checks that no log contains
/// secrets.
#[test]
fn from_the_first_object_to_the_last() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-whole";
    let launch = Launch::iperf3(&world, kperf, space).with(&[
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
    world.until_said(&mut launcher, space, "[2/6]");
    objects(&world, space);
    accounts(&world, space);
    let Ran { stdout, stderr, .. } = launcher.end().expect(0);
    world.assert_gone(&launch.kperf, space);

    let results = launch.results();
    assert_eq!(count(&results, 4), 6, "{results:#}");
    let pair = |kind: &str, path: &str| {
        [(0, 1), (1, 0)].map(|(client, server)| {
            let name = |index| format!("kperf-{kind}-{index}");
            (name(client), name(server), path.to_owned())
        })
    };
    let mut expected: Vec<_> = pair("worker", "pod")
        .into_iter()
        .chain(pair("worker", "service"))
        .chain(pair("host-worker", "host"))
        .collect();
    expected.sort();
    assert_eq!(keys(&results), expected);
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
    for table in ["by pod", "by service", "by host", "tolerance PASS"] {
        assert!(stdout.contains(table), "{table}: {stdout}");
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
        ("orchestrator", world.log(space, ORCHESTRATOR)),
        ("worker", world.log(space, "kperf-worker-0")),
    ];
    for (whose, log) in logs {
        // A PEM key, base64-encoded PEM, and the prefix of a JWT.
        for secret in ["PRIVATE KEY", "LS0tLS1CRUdJTi", "eyJhbGciOi"] {
            assert!(
                !log.contains(secret),
                "{secret} found in the log of the {whose}"
            );
        }
    }
}

/// Checks the objects of a running benchmark through the API.
fn objects(world: &World, space: &str) {
    let namespace = world.get(&format!("/api/v1/namespaces/{space}"));
    let run = &namespace["metadata"]["labels"]["kperf-host.io/run"];
    assert!(run.is_string(), "{namespace}");
    let list = |resource: &str| {
        let path = format!("/api/v1/namespaces/{space}/{resource}");
        world.get(&path)["items"].as_array().unwrap().clone()
    };
    let named = |items: Vec<Value>| {
        let name = |item: &Value| item["metadata"]["name"].as_str().unwrap().to_owned();
        let mut names: Vec<String> = items
            .iter()
            // Skip the default objects that every namespace has.
            .filter(|item| item["metadata"]["labels"]["kperf-host.io/run"] == *run)
            .map(name)
            .collect();
        names.sort();
        names
    };
    let workers = ["kperf-worker-0", "kperf-worker-1"];
    let hosts = ["kperf-host-worker-0", "kperf-host-worker-1"];
    assert_eq!(
        named(list("pods")),
        [hosts[0], hosts[1], ORCHESTRATOR, workers[0], workers[1]]
    );
    assert_eq!(
        named(list("services")),
        [ORCHESTRATOR, workers[0], workers[1]]
    );
    assert_eq!(named(list("secrets")), [ORCHESTRATOR, "kperf-worker"]);
    assert_eq!(
        named(list("serviceaccounts")),
        [ORCHESTRATOR, "kperf-worker"]
    );
    assert_eq!(named(list("configmaps")).len(), 33);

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
        assert_eq!(in_host_network, hosts.contains(&name), "{name}");
        let node = pod["spec"]["nodeName"].as_str().unwrap();
        assert!(["node-0", "node-1"].contains(&node), "{name} on {node}");
        if name != ORCHESTRATOR {
            assert_eq!(node.rsplit('-').next(), name.rsplit('-').next(), "{name}");
        }
    }
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{space}");
    let role = world.get(&format!("{rbac}/roles/{ORCHESTRATOR}"));
    let rules = role["rules"].as_array().unwrap();
    assert_eq!(rules.len(), 1);
    assert_eq!(rules[0]["verbs"], json!(["patch"]));
    assert_eq!(rules[0]["resources"], json!(["configmaps"]));
    assert_eq!(rules[0]["resourceNames"].as_array().unwrap().len(), 32);
    let bindings = world.get(&format!("{rbac}/rolebindings"));
    let bindings = bindings["items"].as_array().unwrap();
    assert_eq!(bindings.len(), 1);
    let subjects = json!([
        {"kind": "ServiceAccount", "name": ORCHESTRATOR, "namespace": space},
    ]);
    assert_eq!(bindings[0]["subjects"], subjects);
}

/// Checks that the tokens of both service accounts are denied access to other objects.
fn accounts(world: &World, space: &str) {
    let folder = tempfile::tempdir().unwrap();
    for account in [ORCHESTRATOR, "kperf-worker"] {
        let path = format!("/api/v1/namespaces/{space}/serviceaccounts/{account}/token");
        let request =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}});
        let answer = world.client().post(&path, &request).unwrap();
        let token = answer.success().unwrap().json()["status"]["token"].clone();
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": {
                "server": world.plane.url(), "certificate-authority": world.plane.ca_file(),
            }}],
            "users": [{"name": "c", "user": {"token": token}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        let file = folder.path().join(account);
        fs::write(&file, kubeconfig.to_string()).unwrap();
        let client = Client::from_kubeconfig(&file).unwrap();
        let of_namespace = format!("/api/v1/namespaces/{space}");
        for refused in [
            format!("{of_namespace}/secrets"),
            format!("{of_namespace}/secrets/{ORCHESTRATOR}"),
            format!("{of_namespace}/configmaps/kperf-config"),
            format!("{of_namespace}/configmaps/kperf-net.report-0"),
            format!("{of_namespace}/pods"),
            "/api/v1/nodes".to_owned(),
            "/api/v1/namespaces".to_owned(),
        ] {
            let status = client.get(&refused).unwrap().status;
            assert_eq!(status, 403, "{account}: {refused}");
        }
        let object = json!({"metadata": {"name": "more"}});
        let made = client.post(&format!("{of_namespace}/configmaps"), &object);
        assert_eq!(made.unwrap().status, 403, "{account}");
    }
}

/// qperf needs two ports. Runs on three nodes, with the default path and node selection.
#[test]
fn a_tool_with_two_ports_on_all_labelled_nodes() {
    if skip_without(&["qperf"]) {
        return;
    }
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-qperf";
    let launch = Launch::new(&world, kperf, space, "qperf-tcp")
        .with(&["--set", r#"tests=["latency"]"#])
        .with_port("port")
        .with_port("dataPort");
    let stdout = launch.start().end().expect(0).stdout;
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    assert_eq!(count(&results, 4), 6, "{results:#}");
    assert!(stdout.contains("qperf-tcp"), "{stdout}");
}

/// Two workers run on the only selected node.
#[test]
fn pairs_of_one_node() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-one-node";
    let launch = Launch::iperf3(&world, kperf, space).with(&[
        "--node-labels",
        "kubernetes.io/hostname=node-2",
        "--pairs",
        "same-node",
    ]);
    let _ = launch.start().end().expect(0);
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    assert_eq!(count(&results, 4), 2, "{results:#}");
    for result in results["results"].as_array().unwrap() {
        assert_eq!(result["same_node"], true, "{result}");
    }
}

/// The launcher sends the third-party component to the orchestrator. `--allow` permits its program.
#[test]
fn a_third_partys_tool() {
    if skip_without(&["nuttcp"]) {
        return;
    }
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let _alone = NUTTCP.lock().unwrap_or_else(PoisonError::into_inner);
    let component = plugin::nuttcp();
    let space = "net-third";
    let launch = Launch::new(&world, kperf, space, component.to_str().unwrap()).with(&[
        "--allow",
        "nuttcp",
        "--node-labels",
        "kubernetes.io/hostname in (node-1,node-2)",
    ]);
    let _ = launch.start().end().expect(0);
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    assert_eq!(count(&results, 4), 2, "{results:#}");
}

/// `--keep` leaves all objects in place, and `cleanup` deletes them later.
#[test]
fn what_is_kept_can_be_cleaned_up() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-keep";
    let launch = Launch::iperf3(&world, kperf, space).with(&[
        "--node-labels",
        "kubernetes.io/hostname in (node-0,node-2)",
        "--keep",
    ]);
    let stderr = launch.start().end().expect(0).stderr;
    let pod = world.get(&format!("/api/v1/namespaces/{space}/pods/{ORCHESTRATOR}"));
    // The orchestrator has published its results and is not restarted.
    eventually("the orchestrator pod succeeds", || {
        let pod = world.get(&format!("/api/v1/namespaces/{space}/pods/{ORCHESTRATOR}"));
        let phase = pod["status"]["phase"].as_str().unwrap().to_owned();
        (phase == "Succeeded").then_some(()).ok_or(phase)
    });
    let run = pod["metadata"]["labels"]["kperf-host.io/run"]
        .as_str()
        .unwrap();
    assert!(stderr.contains(&format!("cleanup --run {run}")), "{stderr}");
    let admin = admin(&world.plane);
    let words = ["cleanup", "--run", run, "--kubeconfig", &admin];
    let _ = launch.kperf.run(&words).expect(0);
    world.assert_gone(&launch.kperf, space);
}
