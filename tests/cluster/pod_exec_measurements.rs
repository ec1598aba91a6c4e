//! Measurements that run commands in pods. kwok serves exec requests with Kubernetes' own code and runs the commands
//! locally.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    sync::{Arc, Mutex, PoisonError, Weak, mpsc},
    thread,
    time::{Duration, SystemTime},
};

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{
    kperf,
    report_assertions::{distribution, finding},
};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

/// Concurrent tests share a control plane. It stops after the last of them, because it uses CPU time even when idle.
fn shared_plane() -> Arc<ControlPlane> {
    static PLANE: Mutex<Weak<ControlPlane>> = Mutex::new(Weak::new());
    let mut running = PLANE.lock().unwrap_or_else(PoisonError::into_inner);
    running.upgrade().unwrap_or_else(|| {
        let options = Options::full().nodes(2).local_exec();
        let plane = Arc::new(ControlPlane::start(options).unwrap());
        *running = Arc::downgrade(&plane);
        plane
    })
}

/// A fake pprof profile: binary data that is longer than one frame.
fn profile() -> Vec<u8> {
    (0..=u8::MAX).cycle().take(200_000).collect()
}

/// Starts an HTTP server that returns the profile for every path except `/none`. Returns its port.
fn serve_profiles() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let status = if head.contains("/none") { 404 } else { 200 };
            let head = format!("HTTP/1.0 {status} x\r\n\r\n");
            stream
                .write_all(&[head.as_bytes(), &profile()].concat())
                .ok();
        }
    });
    port
}

/// Waits for a LoadBalancer Service to exist, and sets its ingress address to the loopback address.
fn assign_ingress_ip(
    plane: &ControlPlane,
    program: &mut kperf_tests::ChildProcess,
    namespace: &str,
    name: &str,
) {
    let path = format!("/api/v1/namespaces/{namespace}/services/{name}/status");
    let client = plane.client().unwrap();
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}});
    program.wait_until("the Service has its address", || {
        let patched = client
            .merge_patch(&path, &status)
            .unwrap()
            .error_for_status();
        patched.map(drop).map_err(|error| error.to_string())
    });
}

fn service(name: &str, port: u16) -> String {
    let spec =
        json!({"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": port}]});
    let metadata = json!({"name": name, "labels": {"called": "yes"}});
    json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}).to_string()
}

#[test]
#[ignore = "needs a control plane"]
fn kube_burner_collects_pprof_and_measures_service_latency() {
    let plane = shared_plane();
    let (kperf, port) = (kperf!(), serve_profiles());
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: c, image: i}]}}";
    kperf.write("pod.yml", pod);
    kperf.write("open.yml", &service("open", port));
    let target = |name: &str| {
        json!({"name": name, "namespace": "kube-burner-pprof-collector", "bearerToken": "not-for-logs",
            "labelSelector": {"app": "kube-burner-pprof-collector"}, "url": format!("http://127.0.0.1:{port}/{name}")})
    };
    let threshold = json!({"conditionType": "Ready", "metric": "Max", "threshold": "1m"});
    let measurements = json!([
        {"name": "pprof", "pprofInterval": "1s", "nodeAffinity": {"kubernetes.io/hostname": "node-1"},
         "pprofTargets": [target("heap"), target("none")]},
        {"name": "serviceLatency", "svcTimeout": "1m", "thresholds": [threshold]},
    ]);
    let objects =
        ["pod.yml", "open.yml"].map(|file| json!({"objectTemplate": file, "replicas": 1}));
    let job = json!({"name": "j", "namespace": "called", "namespacedIterations": false, "jobIterations": 1,
        "preLoadImages": false, "jobPause": "8s", "objects": objects, "measurements": measurements});
    kperf.write("jobs.yml", &json!({"jobs": [job]}).to_string());
    let outputs = [
        "--output",
        "json=r.json",
        "--output",
        "kube_burner_json=out/",
    ];
    let run = ["run", "jobs.yml", "--kubeconfig", &admin_kubeconfig(&plane)];
    let mut running = kperf.start(&[&run[..], &outputs].concat());
    assign_ingress_ip(&plane, &mut running, "called", "open");
    let output = running.wait().assert_exit_code(0);

    let files: Vec<_> = fs::read_dir(kperf.path("out"))
        .unwrap()
        .flatten()
        .filter(|file| file.path().extension().unwrap() == "pprof")
        .map(|file| file.path())
        .collect();
    assert!(
        files
            .iter()
            .all(|file| fs::read(file).unwrap() == profile())
    );
    for suffix in ["-j-start.pprof", "-j-end.pprof", "Z.pprof"] {
        let mut names = files.iter().map(|file| file.to_str().unwrap());
        assert!(
            names.any(|name| name.ends_with(suffix)),
            "{suffix}: {files:?}"
        );
    }
    let report = kperf.json("r.json");
    let not_measured = finding(&report, "not-measured").unwrap();
    assert!(not_measured.contains("curl: (22)"), "{not_measured}");
    assert!(!format!("{output:?}{report}").contains("not-for-logs"));
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .find(|entry| entry["name"] == "svc_latency" && entry["labels"]["condition"] == "Ready");
    assert_eq!(ready.unwrap()["times"]["count"], 1);
}

#[test]
#[ignore = "needs a control plane"]
fn clusterloader2_measures_service_creation_latency_and_saves_server_metrics() {
    let plane = shared_plane();
    let kperf = kperf!();
    kperf.write("service.yaml", &service("{{.Name}}", serve_profiles()));
    let measurement = |method: &str, action: &str| {
        let params =
            json!({"action": action, "labelSelector": "called=yes", "namespace": "reachable-1"});
        json!({"measurements": [{"method": method, "identifier": "m", "params": params}]})
    };
    let bundle = json!([{"basename": "web", "objectTemplatePath": "service.yaml"}]);
    let steps = json!([
        measurement("TestMetrics", "start"),
        measurement("ServiceCreationLatency", "start"),
        {"phases": [{"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 1, "tuningSet": "q", "objectBundle": bundle}]},
        {"measurements": [{"method": "Sleep", "identifier": "s", "params": {"duration": "2s"}}]},
        measurement("ServiceCreationLatency", "waitForReady"),
        measurement("ServiceCreationLatency", "gather"),
        measurement("TestMetrics", "gather"),
    ]);
    let config = json!({"name": "t", "namespace": {"number": 1, "prefix": "reachable"}, "steps": steps,
        "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}]});
    kperf.write("config.yaml", &format!("{config:#}"));
    let outputs = ["--output", "json=r.json", "--output", "perf_data=out/"];
    let run = [
        "run",
        "config.yaml",
        "--kubeconfig",
        &admin_kubeconfig(&plane),
    ];
    let mut running = kperf.start(&[&run[..], &outputs].concat());
    assign_ingress_ip(&plane, &mut running, "reachable-1", "web-0");
    let _ = running.wait().assert_exit_code(0);

    let report = kperf.json("r.json");
    let latency = &distribution(&report, "create_to_available_loadbalancer")["times"];
    assert_eq!(latency["count"], 1, "{latency}");
    let mut files = fs::read_dir(kperf.path("out")).unwrap().flatten();
    let file = files.find(|file| {
        file.file_name()
            .to_str()
            .unwrap()
            .starts_with("MetricsForE2E_t_")
    });
    let metrics: Value = serde_json::from_slice(&fs::read(file.unwrap().path()).unwrap()).unwrap();
    let samples = metrics["APIServerMetrics"]["apiserver_request_total"].as_array();
    let mut samples = samples.unwrap().iter();
    assert!(samples.any(|sample| sample["metric"]["subresource"] == "exec"));
}

/// A stub for kube-burner's `netpolproxy`. It reports every planned connection as open at `opened_at`, except the
/// connections of the policy `stuck`.
fn serve_proxy(opened_at: Arc<Mutex<SystemTime>>) -> mpsc::Receiver<Value> {
    let listener = TcpListener::bind("127.0.0.1:9002").unwrap();
    let (sender, plans) = mpsc::channel();
    thread::spawn(move || {
        let mut results = json!({});
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let lines = (&mut reader).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            if head.starts_with("POST /initiate") {
                let mut values = serde_json::Deserializer::from_reader(reader).into_iter();
                let plan: Value = values.next().unwrap().unwrap();
                let timestamp = humantime::format_rfc3339(*opened_at.lock().unwrap()).to_string();
                results = json!({});
                for (client, entries) in plan.as_object().unwrap() {
                    let open = entries
                        .as_array()
                        .unwrap()
                        .iter()
                        .filter(|entry| entry["netpol"] != "stuck");
                    let servers = open.flat_map(|entry| entry["addresses"].as_array().unwrap());
                    let result = |server| json!({"address": server, "timestamp": timestamp});
                    results[client] = servers.map(result).collect();
                }
                sender.send(plan).unwrap();
            }
            let done = json!({"result": true});
            let is_results = head.starts_with("GET /results");
            let body = if is_results { &results } else { &done };
            write!(stream, "HTTP/1.0 200 x\r\n\r\n{body}").ok();
        }
    });
    plans
}

#[test]
#[ignore = "needs a control plane"]
fn kube_burner_measures_network_policy_latency() {
    let plane = shared_plane();
    let kperf = kperf!();
    let opened_at = Arc::new(Mutex::new(SystemTime::now() + Duration::from_secs(3600)));
    let plans = serve_proxy(Arc::clone(&opened_at));
    kperf.write(
        "pod.yml",
        "{apiVersion: v1, kind: Pod, metadata: {name: 'p-{{.Replica}}', labels: {num: '{{.Replica}}'}}, \
         spec: {containers: [{name: c, image: i}]}}",
    );
    // A long name makes the plan too large for a single command.
    let long_name = "x".repeat(240);
    let policy = |name: &str, num: &str, port: u16| {
        let names = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["policed-0", "policed-1"]});
        let from = json!({"namespaceSelector": {"matchExpressions": [names]},
            "podSelector": {"matchExpressions": [{"key": "num", "operator": "NotIn", "values": ["9"]}]}});
        let spec = json!({"podSelector": {"matchLabels": {"num": num}}, "ingress": [{"from": [from], "ports": [{"port": port}]}]});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec})
    };
    let policies = [
        policy(&long_name, "1", 8080),
        policy("same-pods", "1", 8080),
        policy("stuck", "2", 8080),
        policy("other-port", "3", 80),
    ];
    let policies = policies.map(|policy| format!("{policy:#}\n"));
    kperf.write("policies.yml", &policies.join("---\n"));
    let job = |name: &str, replicas: u32| {
        json!({"name": name, "namespace": "policed", "jobIterations": 2, "qps": 50, "burst": 50, "preLoadImages": false,
            "objects": [{"objectTemplate": format!("{name}.yml"), "replicas": replicas}]})
    };
    let threshold =
        |metric: &str| json!({"conditionType": "Ready", "metric": metric, "threshold": "2h"});
    let measurement =
        json!({"name": "netpolLatency", "thresholds": [threshold("P50"), threshold("Max")]});
    let file = json!({"global": {"measurements": [measurement]}, "jobs": [job("pod", 9), job("policies", 1)]});
    kperf.write("jobs.yml", &file.to_string());
    let outputs = ["--output=json=r.json", "--output=kube_burner_json=out/"];
    let run = ["run", "jobs.yml", "--kubeconfig", &admin_kubeconfig(&plane)];
    let output = kperf.run(&[&run[..], &outputs, &["--set=reportObjects=true"]].concat());
    let _ = output.assert_exit_code(3);

    // Sixteen clients connect to pods 1 and 2 of both namespaces, but not to themselves. `same-pods` adds no
    // connections.
    let plan = plans.try_recv().unwrap();
    assert!(plan.to_string().len() > 8 << 10);
    let entries: Vec<_> = plan
        .as_object()
        .unwrap()
        .values()
        .flat_map(|client_entries| client_entries.as_array().unwrap())
        .collect();
    assert_eq!(entries.len(), 16 * 4 - 4);
    assert!(entries.iter().all(|entry| entry["ports"] == json!([8080])));

    let report = kperf.json("r.json");
    let not_measured = finding(&report, "not-measured").unwrap();
    assert!(not_measured.contains("2 of 6 policies"), "{not_measured}");
    let violation = finding(&report, "threshold-exceeded").unwrap();
    assert!(
        violation.contains("2 of 6 objects did not finish"),
        "{violation}"
    );
    assert_eq!(distribution(&report, "netpol_latency")["missing"], 2);
    let quantiles = kperf.json("out/netpolLatencyQuantilesMeasurement-policies.json");
    let median_ms = quantiles[0]["P50"].as_u64().unwrap();
    assert!((3_000_000..3_610_000).contains(&median_ms), "{quantiles}");
    let documents = kperf.json("out/netpolLatencyMeasurement-policies.json");
    assert_eq!(documents.as_array().unwrap().len(), 4);

    // If the network does not enforce policies, all connections are open before the policies exist.
    *opened_at.lock().unwrap() = SystemTime::now() - Duration::from_secs(60);
    let jobs = file.to_string().replace("policed", "open");
    kperf.write("jobs.yml", &jobs);
    let policies = policies.join("---\n").replace("policed", "open");
    kperf.write("policies.yml", &policies);
    let _ = kperf
        .run(&[&run[..], &outputs].concat())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    let not_measured = finding(&report, "not-measured").unwrap();
    assert!(
        not_measured.contains("30 of 30 connections were open before"),
        "{not_measured}"
    );
}

#[test]
#[ignore = "needs a control plane"]
fn clusterloader2_measures_load_balancer_node_sync_latency() {
    let plane = shared_plane();
    let kperf = kperf!();
    kperf.write("service.yaml", &service("{{.Name}}", 80));
    let measurement = |action: &str| {
        let params =
            json!({"action": action, "labelSelector": "called=yes", "namespace": "synced-1"});
        json!({"measurements": [{"method": "LoadBalancerNodeSyncLatency", "identifier": "m", "params": params}]})
    };
    let bundle = json!([{"basename": "web", "objectTemplatePath": "service.yaml"}]);
    let phase = json!({"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 2, "tuningSet": "q", "objectBundle": bundle});
    let config = json!({"name": "t", "namespace": {"number": 1, "prefix": "synced", "enableExistingNamespaces": true},
        "steps": [{"phases": [phase]}, measurement("measure"), measurement("gather")], "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}]});
    kperf.write("config.yaml", &format!("{config:#}"));
    // A cloud controller would write these events. The event for `web-0` exists from an earlier update, so only its
    // count increases.
    let client = plane.client().unwrap();
    let post_update_event = |name: &str| {
        let event = json!({"metadata": {"name": name}, "reason": "UpdatedLoadBalancer", "count": 1,
            "involvedObject": {"kind": "Service", "namespace": "synced-1", "name": name}});
        let response = client.post("/api/v1/namespaces/synced-1/events", &event);
        response.unwrap().error_for_status().unwrap();
    };
    let namespace = json!({"metadata": {"name": "synced-1"}});
    client.post("/api/v1/namespaces", &namespace).unwrap();
    post_update_event("web-0");
    let run = ["run", "config.yaml", "--yes", "--output=json=r.json"];
    let mut running =
        kperf.start(&[&run[..], &["--kubeconfig", &admin_kubeconfig(&plane)]].concat());
    let count_excluded = || {
        let path =
            "/api/v1/nodes?labelSelector=node.kubernetes.io/exclude-from-external-load-balancers";
        let nodes: Value = serde_json::from_str(&client.get(path).unwrap().text).unwrap();
        nodes["items"].as_array().unwrap().len()
    };
    running.wait_until("a node is excluded", || match count_excluded() {
        1 => Ok(()),
        count => Err(format!("{count} nodes are excluded")),
    });
    post_update_event("web-1");
    let response = client.merge_patch(
        "/api/v1/namespaces/synced-1/events/web-0",
        &json!({"count": 2}),
    );
    response.unwrap().error_for_status().unwrap();
    let _ = running.wait().assert_exit_code(0);
    assert_eq!(count_excluded(), 0);
    let report = kperf.json("r.json");
    let latency = &distribution(&report, "nodesync_start_to_complete")["times"];
    assert_eq!(latency["count"], 2, "{latency}");
}
