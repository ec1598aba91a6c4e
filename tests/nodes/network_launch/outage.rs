//! The launcher loses its connection to the API server while the benchmark continues in the cluster.

use std::{
    io,
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use kperf_tests::{eventually, kperf};
use serde_json::Value;

use super::{Launch, ORCHESTRATOR};
use crate::{
    admin_kubeconfig,
    local_pod_cluster::{TestCluster, lock_shared},
};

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

fn start_proxy(cluster: &TestCluster, kubeconfig: &std::path::Path) -> TcpProxy {
    let url = cluster.plane.url();
    let proxy = TcpProxy::new(url.trim_start_matches("https://").to_owned());
    let text = std::fs::read_to_string(&cluster.launcher_kubeconfig).unwrap();
    let proxy_url = format!("https://127.0.0.1:{}", proxy.port);
    assert!(text.contains(url), "{text}");
    std::fs::write(kubeconfig, text.replace(url, &proxy_url)).unwrap();
    proxy
}

#[test]
fn results_stay_in_cluster_when_launcher_loses_api_server_connection() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace_name = "net-outage";
    let kubeconfig = kperf.path("proxy.kubeconfig");
    let proxy = start_proxy(&cluster, &kubeconfig);
    let mut launch = Launch::iperf3(&cluster, kperf, namespace_name);
    for arg in &mut launch.args {
        if *arg == cluster.launcher_kubeconfig {
            *arg = kubeconfig.to_str().unwrap().to_owned();
        }
    }
    let mut launcher = launch.start();
    cluster.wait_for_orchestrator_log(&mut launcher, namespace_name, "[1/6]");
    proxy.disconnect();
    launcher.interrupt();
    let stderr = launcher.wait().assert_exit_code(7).stderr;
    let namespace = cluster.get(&format!("/api/v1/namespaces/{namespace_name}"));
    let run_id = namespace["metadata"]["labels"]["kperf-host.io/run"].as_str();
    let run_id = run_id.unwrap();
    for fragment in [
        "nothing was deleted",
        namespace_name,
        &format!("cleanup --run {run_id}"),
        "kubectl -n net-outage get configmap kperf-net.report-0$i",
    ] {
        assert!(stderr.contains(fragment), "{fragment}: {stderr}");
    }
    // The orchestrator received no stop request, so it finishes and publishes its results.
    eventually("the orchestrator publishes its results", || {
        let log = cluster.log(namespace_name, ORCHESTRATOR);
        log.contains("published the results to")
            .then_some(())
            .ok_or(log)
    });
    let path = format!("/api/v1/namespaces/{namespace_name}/configmaps/kperf-net.report-0");
    eventually("results", || {
        let index = cluster.get(&path);
        let mail = index["data"]["mail"].as_str().unwrap_or("{}");
        let mail: Value = serde_json::from_str(mail).unwrap();
        let is_published = mail["state"] == "done" && mail["parts"] == 1;
        is_published.then_some(()).ok_or(index.to_string())
    });
    assert!(
        !cluster
            .log(namespace_name, ORCHESTRATOR)
            .contains("stopped")
    );
    let admin = admin_kubeconfig(&cluster.plane);
    let args = ["cleanup", "--run", run_id, "--kubeconfig", &admin];
    let _ = launch.kperf.run(&args).assert_exit_code(0);
    cluster.assert_cleaned_up(&launch.kperf, namespace_name);
}
