//! The launcher loses its connection to the API server while the benchmark continues in the cluster.

use std::{
    fs, io,
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use serde_json::{Value, json};

use super::{DONE, Launch, assert_no_secrets, results_with_status};
use crate::{cluster, polling::eventually, shell};

/// A TCP proxy between the launcher and the API server that can simulate an outage.
struct TcpProxy {
    port: u16,
    /// `None` after [`Self::disconnect`].
    connections: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl TcpProxy {
    fn new(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let connections = Arc::new(Mutex::new(Some(Vec::new())));
        let shared_connections = Arc::clone(&connections);
        thread::spawn(move || {
            for downstream in listener.incoming().map_while(Result::ok) {
                let Ok(upstream) = TcpStream::connect(&server) else {
                    continue;
                };
                match &mut *shared_connections.lock().unwrap() {
                    Some(connections) => connections
                        .extend([&downstream, &upstream].map(|stream| stream.try_clone().unwrap())),
                    None => return,
                }
                let (mut downstream_reader, mut upstream_writer) =
                    (downstream.try_clone().unwrap(), upstream);
                let (mut upstream_reader, mut downstream_writer) =
                    (upstream_writer.try_clone().unwrap(), downstream);
                thread::spawn(move || io::copy(&mut downstream_reader, &mut upstream_writer));
                thread::spawn(move || io::copy(&mut upstream_reader, &mut downstream_writer));
            }
        });
        Self { port, connections }
    }

    fn disconnect(&self) {
        for stream in self
            .connections
            .lock()
            .unwrap()
            .take()
            .into_iter()
            .flatten()
        {
            stream.shutdown(Shutdown::Both).ok();
        }
        // One more connection wakes the accept loop, which then exits.
        TcpStream::connect(("127.0.0.1", self.port)).ok();
    }
}

/// Routes the launcher's requests through a new proxy.
fn start_proxy(launch: &Launch<'_>) -> TcpProxy {
    let mut kubeconfig: Value =
        serde_json::from_slice(&fs::read(&launch.kubeconfig).unwrap()).unwrap();
    let entry = &mut kubeconfig["clusters"][0]["cluster"];
    let address = entry["server"]
        .as_str()
        .unwrap()
        .trim_start_matches("https://");
    let proxy = TcpProxy::new(address.to_owned());
    entry["server"] = json!(format!("https://127.0.0.1:{}", proxy.port));
    entry["tls-server-name"] = json!("kubernetes.default.svc");
    fs::write(&launch.kubeconfig, kubeconfig.to_string()).unwrap();
    proxy
}

/// Measures with qperf, which needs two ports, between two workers on one node.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn results_can_be_recovered_after_launcher_loses_api_server() {
    let cluster = cluster::restricted();
    let launch = Launch::new(&cluster, 1);
    let proxy = start_proxy(&launch);
    let tool = ["--benchmark=qperf-tcp", r#"--set=tests=["latency"]"#];
    let mut launcher = launch.start(&tool, &["--pairs=same-node"]);
    launcher.wait_for_stderr("objects in namespace");
    proxy.disconnect();
    launcher.interrupt();

    // The orchestrator received no stop request, so it finishes, publishes its results, and is not restarted.
    eventually("the orchestrator succeeds", || {
        let pod = cluster.get(&launch.path("pods/kperf-orchestrator"));
        (pod["status"]["phase"] == "Succeeded")
            .then_some(())
            .ok_or_else(|| pod["status"].to_string())
    });
    assert_no_secrets(&cluster.logs(&launch.path("pods")));
    assert_least_privilege(&launch);

    let output = launcher.wait().assert_exit_code(7);
    output.assert_stderr_contains(&["nothing was deleted", "cleanup --run"]);
    let mut lines = output.stderr.lines();
    let command = lines.find(|line| line.contains("gunzip")).unwrap();
    shell::run(&cluster, &launch.kperf, &format!("PARTS=1\n{command}"));
    let results = launch.kperf.json("results.json");
    let done = results_with_status(&results, DONE);
    assert_eq!(done.len(), 2, "{results:#}");
    assert!(done.iter().all(|result| result["same_node"] == true));

    let namespace = cluster.get(&format!("/api/v1/namespaces/{}", launch.namespace));
    let run_id = namespace["metadata"]["labels"]["kperf-host.io/run"]
        .as_str()
        .unwrap();
    let args = [
        "cleanup",
        "--run",
        run_id,
        "--kubeconfig",
        cluster.kubeconfig(),
    ];
    launch.kperf.run(&args).assert_exit_code(0);
    launch.assert_cleaned_up();
}

/// Only the orchestrator has a token, and it may only patch the ConfigMaps for its results.
fn assert_least_privilege(launch: &Launch<'_>) {
    let Launch {
        cluster, namespace, ..
    } = launch;
    for pod in cluster.items(&launch.path("pods")) {
        let name = &pod["metadata"]["name"];
        let has_token = pod["spec"]["volumes"]
            .to_string()
            .contains("serviceAccountToken");
        assert_eq!(has_token, name == "kperf-orchestrator", "{name}");
    }
    let requests = [
        ("patch", "configmaps", "kperf-net.report-0"),
        ("patch", "configmaps", "kperf-net.report-0.3"),
        ("patch", "configmaps", "kperf-config"),
        ("get", "configmaps", "kperf-net.report-0"),
        ("delete", "configmaps", "kperf-net.report-0"),
        ("create", "configmaps", ""),
        ("list", "configmaps", ""),
        ("get", "secrets", "kperf-orchestrator"),
        ("list", "secrets", ""),
        ("create", "pods", ""),
    ];
    for (account, allowed_count) in [("kperf-orchestrator", 2), ("kperf-worker", 0)] {
        let is_allowed = |(verb, resource, name): &(&str, &str, &str)| {
            let review = json!({"spec": {
                "user": format!("system:serviceaccount:{namespace}:{account}"),
                "resourceAttributes": {"namespace": namespace, "verb": verb, "resource": resource, "name": name},
            }});
            let review = cluster.create(
                "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                &review,
            );
            review["status"]["allowed"] == true
        };
        let allowed: Vec<_> = requests.into_iter().filter(is_allowed).collect();
        assert_eq!(allowed, requests[..allowed_count], "{account}");
    }
}
