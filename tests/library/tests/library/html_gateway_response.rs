//! A gateway that responds with status 200 and an HTML page in place of the API server.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use kperf_cluster::api::{Cluster, DeleteOptions, Resource};
use kperf_engine::config::Target;
use kperf_tests::{
    Kperf, kperf,
    report_assertions::{assert_matches_schema, finding},
};
use serde_json::json;

/// Starts the gateway and returns its port.
fn start_gateway() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            thread::spawn(move || serve(&stream));
        }
    });
    port
}

fn serve(mut stream: &TcpStream) -> io::Result<()> {
    const RESPONSE: &[u8] =
        b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 7\r\n\r\nSign in";
    let mut reader = BufReader::new(stream);
    let (mut line, mut body_bytes) = (String::new(), 0);
    while reader.read_line(&mut line)? > 0 {
        if let Some(length) = line.to_lowercase().strip_prefix("content-length:") {
            body_bytes = length.trim().parse().unwrap();
        } else if line == "\r\n" {
            reader.read_exact(&mut vec![0; std::mem::take(&mut body_bytes)])?;
            stream.write_all(RESPONSE)?;
        }
        line.clear();
    }
    Ok(())
}

fn write_kubeconfig(kperf: &Kperf) {
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "gateway",
        "clusters": [{"name": "gateway", "cluster": {"server": format!("http://127.0.0.1:{}", start_gateway())}}],
        "users": [{"name": "user", "user": {}}],
        "contexts": [{"name": "gateway", "context": {"cluster": "gateway", "user": "user"}}],
    });
    kperf.write("gateway.yaml", &config.to_string());
}

#[test]
fn html_response_fails_with_content_type_error_class() {
    let kperf = kperf!();
    write_kubeconfig(&kperf);
    let run = "run --plugin stale_list --total 5 --kubeconfig gateway.yaml --server-metrics=off --output json=r.json \
               --output kperf-json=k.json --raw-data";
    let run: Vec<&str> = run
        .split(' ')
        .chain(["--threshold", "errors ratio < 1%"])
        .collect();
    let output = kperf.run(&run).assert_exit_code(3);
    assert!(
        output.text().contains("5 x content-type/text/html"),
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(report["overall"]["succeeded"], 0);
    assert_eq!(
        report["overall"]["errors"],
        json!({"content-type/text/html": 5})
    );
    assert_eq!(report["thresholds"][0]["measured"], 1.0);
    assert!(
        finding(&report, "target/content-type")
            .unwrap()
            .contains("text/html")
    );
    // kperf's format has a fixed set of error types.
    let result = &kperf.json("k.json")["aggregated"];
    assert_eq!(
        result["errorStats"],
        json!({"unknown/content-type/text/html": 5})
    );
    assert_eq!(result["errors"][0]["type"], "unknown");
    assert_eq!(result["errors"][0]["message"], "content-type/text/html");
}

#[test]
fn benchmark_error_names_unexpected_content_type() {
    let kperf = kperf!();
    write_kubeconfig(&kperf);
    kperf.write(
        "cm.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: cm}}",
    );
    kperf.write(
        "burner.yaml",
        "jobs:\n- {name: a, namespace: a, jobIterations: 1, objects: [{objectTemplate: cm.yaml, replicas: 1}]}\n",
    );
    let run = kperf.run(&[
        "run",
        "burner.yaml",
        "--kubeconfig=gateway.yaml",
        "--server-metrics=off",
    ]);
    let output = run.text();
    assert_ne!(run.code, Some(0), "{output}");
    assert!(output.contains("content type: text/html"), "{output}");
}

#[test]
fn api_client_treats_html_response_as_permanent_error() {
    let target = Target {
        host: "127.0.0.1".to_owned(),
        port: start_gateway(),
        addresses: Vec::new(),
        path_prefix: String::new(),
        tls: None,
        headers: std::sync::Arc::new(http::HeaderMap::new()),
        proxy: None,
        warnings: Default::default(),
    };
    let nodes = Resource {
        version: "v1".to_owned(),
        plural: "nodes".to_owned(),
        ..Resource::default()
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::new(&target).unwrap();
        for failure in [
            cluster.resolve_kind("v1", "Node").await.unwrap_err(),
            cluster.create(&nodes, "", &json!({})).await.unwrap_err(),
            cluster
                .delete(&nodes, "", "a", &DeleteOptions::default())
                .await
                .unwrap_err(),
        ] {
            assert_eq!(failure.class, "content-type/text/html");
            assert!(!kperf_cluster::api::is_retryable(&failure), "{failure}");
        }
    });
}
