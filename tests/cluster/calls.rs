//! Measurements that run commands in pods. kwok serves these with Kubernetes' own code, and runs them on this machine.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    sync::LazyLock,
    thread,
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

/// No text, and longer than a frame.
fn profile() -> Vec<u8> {
    (0..=u8::MAX).cycle().take(200_000).collect()
}

/// A web server that has the profile at every path but `/none`. Returns its port.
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

/// Gives a load balancer the address of this machine, as soon as it is there.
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
            json!({"action": action, "labelSelector": "called=yes", "namespace": "answers-1"});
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
    let config = json!({"name": "t", "namespace": {"number": 1, "prefix": "answers"}, "steps": steps,
        "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}]});
    kperf.write("config.yaml", &format!("{config:#}"));
    let outputs = ["--output", "json=r.json", "--output", "perf_data=out/"];
    let run = ["run", "config.yaml", "--kubeconfig", &admin(&PLANE)];
    let mut running = kperf.start(&[&run[..], &outputs].concat());
    balance(&mut running, "answers-1", "web-0");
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
