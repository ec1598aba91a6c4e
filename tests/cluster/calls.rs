//! Measurements that run commands in pods. kwok serves exec requests with Kubernetes' own code and runs the commands
//! locally.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    sync::{Arc, LazyLock, Mutex, mpsc},
    thread,
    time::{Duration, SystemTime},
};

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{
    kperf,
    report::{distribution, finding},
    skip,
};
use serde_json::{Value, json};

use crate::admin;

static PLANE: LazyLock<ControlPlane> =
    LazyLock::new(|| ControlPlane::start(Options::full().nodes(2).commands()).unwrap());

/// A fake pprof profile: binary data that is longer than one frame.
fn profile() -> Vec<u8> {
    (0..=u8::MAX).cycle().take(200_000).collect()
}

/// Starts an HTTP server that returns the profile for every path except `/none`. Returns its port.
fn serve() -> u16 {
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
fn balance(program: &mut kperf_tests::Program, namespace: &str, name: &str) {
    let path = format!("/api/v1/namespaces/{namespace}/services/{name}/status");
    let client = PLANE.client().unwrap();
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}});
    program.until("the Service has its address", || {
        let patched = client.merge(&path, &status).unwrap().success();
        patched.map(drop).map_err(|why| why.to_string())
    });
}

fn service(name: &str, port: u16) -> String {
    let spec =
        json!({"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": port}]});
    let metadata = json!({"name": name, "labels": {"called": "yes"}});
    json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}).to_string()
}

#[test]
fn kube_burner_takes_profiles_and_calls_services() {
    if skip("a control plane") {
        return;
    }
    let (kperf, port) = (kperf!(), serve());
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: c, image: i}]}}";
    kperf.write("pod.yml", pod);
    kperf.write("open.yml", &service("open", port));
    let target = |name: &str| {
        json!({"name": name, "namespace": "kube-burner-pprof-collector", "bearerToken": "not-for-logs",
            "labelSelector": {"app": "kube-burner-pprof-collector"}, "url": format!("http://127.0.0.1:{port}/{name}")})
    };
    let limit = json!({"conditionType": "Ready", "metric": "Max", "threshold": "1m"});
    let measurements = json!([
        {"name": "pprof", "pprofInterval": "1s", "nodeAffinity": {"kubernetes.io/hostname": "node-1"},
         "pprofTargets": [target("heap"), target("none")]},
        {"name": "serviceLatency", "svcTimeout": "1m", "thresholds": [limit]},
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
    let run = ["run", "jobs.yml", "--kubeconfig", &admin(&PLANE)];
    let mut running = kperf.start(&[&run[..], &outputs].concat());
    balance(&mut running, "called", "open");
    let ran = running.end().expect(0);

    let files = fs::read_dir(kperf.path("out")).unwrap().flatten();
    let files = files.filter(|file| file.path().extension().unwrap() == "pprof");
    let files: Vec<_> = files.map(|file| file.path()).collect();
    assert!(
        files
            .iter()
            .all(|file| fs::read(file).unwrap() == profile())
    );
    for end in ["-j-start.pprof", "-j-end.pprof", "Z.pprof"] {
        let mut names = files.iter().map(|file| file.to_str().unwrap());
        assert!(names.any(|name| name.ends_with(end)), "{end}: {files:?}");
    }
    let report = kperf.json("r.json");
    let lacking = finding(&report, "not-measured").unwrap();
    assert!(lacking.contains("curl: (22)"), "{lacking}");
    assert!(!format!("{ran:?}{report}").contains("not-for-logs"));
    let mut all = report["distributions"].as_array().unwrap().iter();
    let ready =
        all.find(|one| one["name"] == "svc_latency" && one["labels"]["condition"] == "Ready");
    assert_eq!(ready.unwrap()["times"]["count"], 1);
}

#[test]
fn clusterloader2_waits_until_services_answer_and_keeps_the_metrics_of_the_server() {
    if skip("a control plane") {
        return;
    }
    let kperf = kperf!();
    kperf.write("service.yaml", &service("{{.Name}}", serve()));
    let call = |method: &str, action: &str| {
        let params =
            json!({"action": action, "labelSelector": "called=yes", "namespace": "reachable-1"});
        json!({"measurements": [{"method": method, "identifier": "m", "params": params}]})
    };
    let bundle = json!([{"basename": "web", "objectTemplatePath": "service.yaml"}]);
    let steps = json!([
        call("TestMetrics", "start"),
        call("ServiceCreationLatency", "start"),
        {"phases": [{"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 1, "tuningSet": "q", "objectBundle": bundle}]},
        {"measurements": [{"method": "Sleep", "identifier": "s", "params": {"duration": "2s"}}]},
        call("ServiceCreationLatency", "waitForReady"),
        call("ServiceCreationLatency", "gather"),
        call("TestMetrics", "gather"),
    ]);
    let config = json!({"name": "t", "namespace": {"number": 1, "prefix": "reachable"}, "steps": steps,
        "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}]});
    kperf.write("config.yaml", &format!("{config:#}"));
    let outputs = ["--output", "json=r.json", "--output", "perf_data=out/"];
    let run = ["run", "config.yaml", "--kubeconfig", &admin(&PLANE)];
    let mut running = kperf.start(&[&run[..], &outputs].concat());
    balance(&mut running, "reachable-1", "web-0");
    let _ = running.end().expect(0);

    let report = kperf.json("r.json");
    let times = &distribution(&report, "create_to_available_loadbalancer")["times"];
    assert_eq!(times["count"], 1, "{times}");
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
    assert!(samples.any(|one| one["metric"]["subresource"] == "exec"));
}

/// A stub for kube-burner's `netpolproxy`. It reports every planned connection as open at `opened_at`, except the
/// connections of the policy `stuck`.
fn serve_proxy(opened: Arc<Mutex<SystemTime>>) -> mpsc::Receiver<Value> {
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
                let opened = humantime::format_rfc3339(*opened.lock().unwrap()).to_string();
                results = json!({});
                for (client, entries) in plan.as_object().unwrap() {
                    let entries = entries.as_array().unwrap().iter();
                    let open = entries.filter(|entry| entry["netpol"] != "stuck");
                    let servers = open.flat_map(|entry| entry["addresses"].as_array().unwrap());
                    let result = |server| json!({"address": server, "timestamp": opened});
                    results[client] = servers.map(result).collect();
                }
                sender.send(plan).unwrap();
            }
            let done = json!({"result": true});
            let is_results = head.starts_with("GET /results");
            let answer = if is_results { &results } else { &done };
            write!(stream, "HTTP/1.0 200 x\r\n\r\n{answer}").ok();
        }
    });
    plans
}

#[test]
fn kube_burner_measures_when_policies_let_pods_connect() {
    if skip("a control plane") {
        return;
    }
    let kperf = kperf!();
    let opened = Arc::new(Mutex::new(SystemTime::now() + Duration::from_secs(3600)));
    let plans = serve_proxy(Arc::clone(&opened));
    kperf.write(
        "pod.yml",
        "{apiVersion: v1, kind: Pod, metadata: {name: 'p-{{.Replica}}', labels: {num: '{{.Replica}}'}}, \
         spec: {containers: [{name: c, image: i}]}}",
    );
    // A long name makes the plan too large for a single command.
    let long = "x".repeat(240);
    let policy = |name: &str, num: &str, port: u16| {
        let names = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["policed-0", "policed-1"]});
        let from = json!({"namespaceSelector": {"matchExpressions": [names]},
            "podSelector": {"matchExpressions": [{"key": "num", "operator": "NotIn", "values": ["9"]}]}});
        let spec = json!({"podSelector": {"matchLabels": {"num": num}}, "ingress": [{"from": [from], "ports": [{"port": port}]}]});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec})
    };
    let policies = [
        policy(&long, "1", 8080),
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
    let limit =
        |metric: &str| json!({"conditionType": "Ready", "metric": metric, "threshold": "2h"});
    let measured = json!({"name": "netpolLatency", "thresholds": [limit("P50"), limit("Max")]});
    let file = json!({"global": {"measurements": [measured]}, "jobs": [job("pod", 9), job("policies", 1)]});
    kperf.write("jobs.yml", &file.to_string());
    let outputs = ["--output=json=r.json", "--output=kube_burner_json=out/"];
    let run = ["run", "jobs.yml", "--kubeconfig", &admin(&PLANE)];
    let ran = kperf.run(&[&run[..], &outputs, &["--set=reportObjects=true"]].concat());
    let _ = ran.expect(3);

    // Sixteen clients connect to pods 1 and 2 of both namespaces, but not to themselves. `same-pods` adds no
    // connections.
    let plan = plans.try_recv().unwrap();
    assert!(plan.to_string().len() > 8 << 10);
    let entries = plan.as_object().unwrap().values();
    let entries: Vec<_> = entries.flat_map(|of| of.as_array().unwrap()).collect();
    assert_eq!(entries.len(), 16 * 4 - 4);
    assert!(entries.iter().all(|entry| entry["ports"] == json!([8080])));

    let report = kperf.json("r.json");
    let lacking = finding(&report, "not-measured").unwrap();
    assert!(lacking.contains("2 of 6 policies"), "{lacking}");
    let missed = finding(&report, "threshold-exceeded").unwrap();
    assert!(
        missed.contains("cannot confirm that Max of Ready is within its threshold"),
        "{missed}"
    );
    assert_eq!(distribution(&report, "netpol_latency")["missing"], 2);
    let quantiles = kperf.json("out/netpolLatencyQuantilesMeasurement-policies.json");
    let median_ms = quantiles[0]["P50"].as_u64().unwrap();
    assert!((3_000_000..3_610_000).contains(&median_ms), "{quantiles}");
    let documents = kperf.json("out/netpolLatencyMeasurement-policies.json");
    assert_eq!(documents.as_array().unwrap().len(), 4);

    // If the network does not enforce policies, all connections are open before the policies exist.
    *opened.lock().unwrap() = SystemTime::now() - Duration::from_secs(60);
    let jobs = file.to_string().replace("policed", "open");
    kperf.write("jobs.yml", &jobs);
    let policies = policies.join("---\n").replace("policed", "open");
    kperf.write("policies.yml", &policies);
    let _ = kperf.run(&[&run[..], &outputs].concat()).expect(3);
    let report = kperf.json("r.json");
    let lacking = finding(&report, "not-measured").unwrap();
    assert!(
        lacking.contains("30 of 30 connections were open before"),
        "{lacking}"
    );
}

#[test]
fn clusterloader2_takes_a_node_out_of_load_balancers_until_they_have_followed() {
    if skip("a control plane") {
        return;
    }
    let kperf = kperf!();
    kperf.write("service.yaml", &service("{{.Name}}", 80));
    let call = |action: &str| {
        let params =
            json!({"action": action, "labelSelector": "called=yes", "namespace": "synced-1"});
        json!({"measurements": [{"method": "LoadBalancerNodeSyncLatency", "identifier": "m", "params": params}]})
    };
    let bundle = json!([{"basename": "web", "objectTemplatePath": "service.yaml"}]);
    let phase = json!({"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 2, "tuningSet": "q", "objectBundle": bundle});
    let config = json!({"name": "t", "namespace": {"number": 1, "prefix": "synced", "enableExistingNamespaces": true},
        "steps": [{"phases": [phase]}, call("measure"), call("gather")], "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}]});
    kperf.write("config.yaml", &format!("{config:#}"));
    // A cloud controller would write these events. The event for `web-0` exists from an earlier update, so only its
    // count increases.
    let client = PLANE.client().unwrap();
    let updated = |name: &str| {
        let event = json!({"metadata": {"name": name}, "reason": "UpdatedLoadBalancer", "count": 1,
            "involvedObject": {"kind": "Service", "namespace": "synced-1", "name": name}});
        let answer = client.post("/api/v1/namespaces/synced-1/events", &event);
        answer.unwrap().success().unwrap();
    };
    let namespace = json!({"metadata": {"name": "synced-1"}});
    client.post("/api/v1/namespaces", &namespace).unwrap();
    updated("web-0");
    let run = ["run", "config.yaml", "--output=json=r.json"];
    let mut running = kperf.start(&[&run[..], &["--kubeconfig", &admin(&PLANE)]].concat());
    let excluded = || {
        let path =
            "/api/v1/nodes?labelSelector=node.kubernetes.io/exclude-from-external-load-balancers";
        let nodes: Value = serde_json::from_str(&client.get(path).unwrap().text).unwrap();
        nodes["items"].as_array().unwrap().len()
    };
    running.until("a node is excluded", || match excluded() {
        1 => Ok(()),
        count => Err(format!("{count} nodes are excluded")),
    });
    updated("web-1");
    let again = client.merge(
        "/api/v1/namespaces/synced-1/events/web-0",
        &json!({"count": 2}),
    );
    again.unwrap().success().unwrap();
    let _ = running.end().expect(0);
    assert_eq!(excluded(), 0);
    let report = kperf.json("r.json");
    let times = &distribution(&report, "nodesync_start_to_complete")["times"];
    assert_eq!(times["count"], 2, "{times}");
}
