//! Measurements that query other cluster components: kubelets, schedulers and worker pods.

use std::{
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
};

use flate2::{Compression, write::GzEncoder};
use kperf_control_plane::Client;
use kperf_sim::{Sim, SimConfig};
use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

fn write_test(kperf: &Kperf, method: &str, params: &Value) {
    let steps = ["start", "gather"].map(|action| {
        let mut params = params.clone();
        params["action"] = action.into();
        json!({"measurements": [{"method": method, "identifier": "m", "params": params}]})
    });
    kperf.write(
        "config.yaml",
        &format!("{:#}", json!({"name": "t", "steps": steps})),
    );
}

fn document(kperf: &Kperf, name: &str) -> Value {
    let report = kperf.json("r.json");
    let document = report["documents"]
        .as_array()
        .unwrap()
        .iter()
        .find(|document| document["name"] == name)
        .unwrap();
    serde_json::from_str(document["text"].as_str().unwrap()).unwrap()
}

/// Returns a mock response for a kubelet or scheduler request. The simulator has neither component, and real API
/// servers do not proxy requests to this machine.
fn mock_response(request: &str, scrapes: &AtomicU64) -> Option<String> {
    if request.starts_with("GET /api/v1/nodes/a/proxy/stats/summary ") {
        let containers = json!([{"name": "etcd", "cpu": {"usageNanoCores": 250_000_000}, "memory": {"workingSetBytes": 7}}]);
        let pod = |namespace| json!({"podRef": {"namespace": namespace, "name": namespace}, "containers": containers});
        return Some(json!({"pods": [pod("kube-system"), pod("default")]}).to_string());
    }
    let scheduler =
        "GET /api/v1/namespaces/kube-system/pods/https:kube-scheduler-a:10259/proxy/metrics ";
    request.starts_with(scheduler).then(|| {
        // All pods of the test take between one and two seconds. Earlier pods were faster.
        let total = 500 + 100 * scrapes.fetch_add(1, Relaxed);
        let name = "scheduler_pod_scheduling_sli_duration_seconds_bucket";
        let buckets = [("1", 500), ("2", total), ("+Inf", total)];
        let line = |(le, count)| format!("{name}{{attempts=\"1\",le=\"{le}\"}} {count}\n");
        buckets.map(line).concat()
    })
}

/// Starts a proxy that forwards all requests to `server`, except those that [`mock_response`] handles. Returns its URL.
fn start_proxy(server: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let scrapes = Arc::new(AtomicU64::new(0));
    let serve = move |mut client: TcpStream, scrapes: &AtomicU64| -> io::Result<()> {
        let mut server = TcpStream::connect(server)?;
        let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to));
        let mut buffer = [0; 8192];
        while let length @ 1.. = client.read(&mut buffer)? {
            let request = String::from_utf8_lossy(&buffer[..length]);
            match mock_response(&request, scrapes) {
                Some(body) if request.contains("/metrics ") => {
                    assert!(request.contains("accept-encoding: gzip"), "{request}");
                    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                    encoder.write_all(body.as_bytes())?;
                    let body = encoder.finish()?;
                    let head = "HTTP/1.1 200 OK\r\ncontent-encoding: gzip";
                    write!(client, "{head}\r\ncontent-length: {}\r\n\r\n", body.len())?;
                    client.write_all(&body)?;
                }
                Some(body) => write!(
                    client,
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                )?,
                None => server.write_all(&buffer[..length])?,
            }
        }
        Ok(())
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let scrapes = Arc::clone(&scrapes);
            thread::spawn(move || serve(client, &scrapes));
        }
    });
    url
}

#[test]
fn test_metrics_measurement_scrapes_kubelets_and_schedulers() {
    let kperf = kperf!();
    let config = SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    };
    let sim = Sim::start(config).unwrap();
    let url = start_proxy(sim.address());
    kperf.write(
        "node.yml",
        "apiVersion: v1\nkind: Node\nmetadata: {name: a, labels: {node-role.kubernetes.io/control-plane: ''}}\n\
         status: {addresses: [{type: ExternalIP, address: 127.0.0.1}]}\n",
    );
    kperf.write(
        "install.yml",
        "jobs: [{name: j, objects: [{objectTemplate: node.yml}]}]\n",
    );
    write_test(
        &kperf,
        "TestMetrics",
        &json!({"resourceConstraints": "l.yaml"}),
    );
    kperf.write("l.yaml", "etcd: {cpuConstraint: 0.2}\n");
    let run = [
        "run",
        "config.yaml",
        "--server",
        &url,
        "--output",
        "json=r.json",
    ];
    let ssh_warning = "TestMetrics skips CPUProfile";
    let dry_run = kperf
        .run(&[&run[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    assert!(!dry_run.text().contains(ssh_warning), "{}", dry_run.stdout);

    let _ = kperf
        .run(&["run", "install.yml", "--keep", "--server", &url])
        .assert_exit_code(0);
    let output = kperf.run(&run).assert_exit_code(3);
    assert!(output.stderr.contains(ssh_warning), "{}", output.stderr);
    let violation = "kube-system/etcd uses 0.25 cores, which exceeds the threshold of 0.2";
    assert!(output.text().contains(violation), "{}", output.stdout);
    let usage = json!([{"Name": "kube-system/etcd", "CPU": 0.25, "Mem": 7}]);
    assert_eq!(document(&kperf, "ResourceUsageSummary")["99"], usage);
    let latencies = document(&kperf, "SchedulingMetrics")["e2eSchedulingLatency"].take();
    assert_eq!(latencies["Perc50"], 1_500_000_000, "{latencies}");
}

/// The test acts as the workers: it writes results into the status of each NetworkTestRequest.
#[test]
fn network_measurement_pairs_workers_on_different_nodes() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=4,pods=0"]);
    let client = Client::from_kubeconfig(Path::new(sim.kubeconfig())).unwrap();
    let params =
        json!({"duration": "10s", "protocol": "TCP", "numberOfClients": 2, "numberOfServers": 2});
    write_test(&kperf, "NetworkPerformanceMetrics", &params);
    let run = ["run", "config.yaml", "--output", "json=r.json"];
    let mut running = kperf.start(&[&run[..], &["--kubeconfig", sim.kubeconfig()]].concat());
    for (index, throughput) in [900, 300].into_iter().enumerate() {
        let path = format!(
            "/apis/clusterloader.io/v1alpha1/namespaces/netperf/networktestrequests/network-test-{index}"
        );
        let request = running.wait_until("a NetworkTestRequest", || {
            let response = client.get(&path).unwrap().error_for_status();
            response
                .map(|response| response.json())
                .map_err(|error| error.to_string())
        });
        let [client_pod, server_pod] = ["clientPodName", "serverPodName"].map(|role| {
            let name = request["spec"][role].as_str().unwrap();
            assert_eq!(request["metadata"]["labels"][name], role);
            let pod = client.get(&format!("/api/v1/namespaces/netperf/pods/{name}"));
            pod.unwrap().json()
        });
        assert_ne!(
            client_pod["spec"]["nodeName"],
            server_pod["spec"]["nodeName"]
        );
        assert_eq!(
            request["spec"]["serverPodIP"],
            server_pod["status"]["podIP"]
        );
        let status = json!({"status": {"metrics": [1, throughput]}});
        client
            .merge_patch(&path, &status)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let _ = running.wait().assert_exit_code(0);
    let summary = document(&kperf, "NetworkPerformanceMetrics_N:M_TCP_P2P");
    let expected = json!({"Perc05": 300, "Perc50": 300, "Perc95": 900});
    assert_eq!(summary["dataItems"][0]["data"], expected);
}

#[test]
fn windows_and_network_endpoint_group_measurements_query_prometheus() {
    let kperf = kperf!();
    let url = crate::monitoring::server_metrics::prometheus::start_prometheus();
    for (method, summary, path) in [
        (
            "WindowsResourceUsagePrometheus",
            "WindowsProcesses",
            "/dataItems/0/data/Process Handles",
        ),
        ("NegLatency", "NegLatency", "/neg_attach_endpoint/"),
    ] {
        write_test(&kperf, method, &json!({}));
        let run = ["run", "config.yaml", "--sim", "--output", "json=r.json"];
        let _ = kperf
            .run(&[&run[..], &["--prometheus", &url]].concat())
            .assert_exit_code(0);
        assert_eq!(document(&kperf, summary).pointer(path), Some(&json!(1)));
    }
}

#[test]
fn ignored_delete_stale_namespaces_setting_warns_only_if_some_exist() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    kperf.write(
        "config.yaml",
        "name: t\nnamespace: {deleteStaleNamespaces: true}\n\
         steps: [measurements: [{method: Sleep, identifier: s, params: {duration: 0s}}]]\n",
    );
    let run = [
        "run",
        "config.yaml",
        "--keep",
        "--kubeconfig",
        sim.kubeconfig(),
    ];
    let warning = "deleteStaleNamespaces is ignored";
    assert!(!kperf.run(&run).assert_exit_code(0).stderr.contains(warning));
    assert!(kperf.run(&run).assert_exit_code(0).stderr.contains(warning));
}
