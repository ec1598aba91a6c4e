//! Queries against a real Prometheus that scrapes either the simulator or a real API server.

use std::{fs, path::Path, process::Command, time::Instant};

use kperf_control_plane::Client;
use kperf_tests::{
    ChildProcess, Kperf, Port, ProcessOutput, kperf, repo_root,
    report_assertions::{assert_matches_schema, finding, metric},
    require_programs,
};
use serde_json::json;

use crate::kwok_cluster;

/// A running Prometheus, which is stopped on drop.
struct Prometheus {
    program: ChildProcess,
    url: String,
    _port: Port,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes the API server every two seconds. The interval also limits the duration of a
    /// scrape, and on a busy machine a real server may need more than one second.
    fn start(directory: &Path, url: &str, token: &str, ca_file: Option<&Path>) -> Self {
        let token_file = directory.join("token");
        fs::write(&token_file, token).unwrap();
        let target = url.trim_start_matches("https://");
        let config = directory.join("prometheus.yml");
        let tls = ca_file.map_or("insecure_skip_verify: true".to_owned(), |file| {
            format!("ca_file: {}", file.display())
        });
        let text = format!(
            "global: {{scrape_interval: 2s, scrape_timeout: 2s}}\nscrape_configs:\n  - job_name: apiserver\n    scheme: https\n    \
             authorization: {{credentials_file: {}}}\n    tls_config: {{{tls}}}\n    static_configs: [{{targets: ['{target}']}}]\n",
            token_file.display(),
        );
        fs::write(&config, text).unwrap();
        let port = Port::reserve().unwrap();
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", config.display()))
            .arg(format!(
                "--storage.tsdb.path={}",
                directory.join("tsdb").display()
            ))
            .arg(format!("--web.listen-address=127.0.0.1:{}", port.number()));
        Self {
            program: ChildProcess::start(command),
            url: format!("http://127.0.0.1:{}", port.number()),
            _port: port,
        }
    }
}

fn write_queries_file(name: &str, kperf: &Kperf, queries: &str) -> String {
    let content = format!("scrapeInterval: 2s\nsettle: 4s\nqueries:\n{queries}");
    path_to_string(&kperf.write(name, &content))
}

fn path_to_string(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

#[test]
#[ignore = "needs prometheus"]
fn kube_burner_query_selects_several_metric_names() {
    require_programs(&["prometheus"]);
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut prometheus = Prometheus::start(kperf.dir(), &sim.url, "unused", None);
    let url = prometheus.url.clone();
    let run = |line: &str| {
        kperf.run(&Vec::from_iter(
            line.split(' ').chain(["--prometheus", &url]),
        ))
    };
    // These two metrics have the same labels, even if the scrape fails.
    let query = "{__name__=~'up|scrape_duration_seconds'}";
    write_queries_file(
        "up.yaml",
        &kperf,
        "  - {name: up, expr: up offset 3s, thresholds: ['>= 0']}",
    );
    prometheus.program.wait_until("the first scrapes", || {
        let output = run("audit --queries up.yaml --last 5s");
        (output.code == Some(0)).then_some(()).ok_or(output.stdout)
    });
    let queries = json!([
        {"query": query, "metricName": "mean"},
        {"query": query, "metricName": "last", "instant": true},
        {"query": "up # a comment", "metricName": "single"},
    ]);
    kperf.write("metrics.yaml", &queries.to_string());
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    );
    let file = "metricsEndpoints: [metrics: [metrics.yaml]]
jobs: [{name: a, namespace: a, jobIterations: 1, objects: [{objectTemplate: map.yaml, replicas: 1}]}]";
    kperf.write("test.yaml", file);
    run("run test.yaml --sim -o r.json -o kube_burner_json=out/").assert_exit_code(0);
    let report = kperf.json("r.json");
    let labels = &kperf.json("out/single.json")[0]["labels"];
    assert_eq!(labels.as_object().unwrap().len(), 2, "{labels}");
    for (name, expected) in [("mean", 2), ("last", 2), ("single", 0)] {
        let metrics = report["metrics"].as_array().unwrap().iter();
        let named = metrics
            .filter(|metric| metric["name"] == name && metric["labels"]["__name__"].is_string());
        assert_eq!(named.count(), expected, "{}", report["findings"]);
        assert_eq!(
            &kperf.json(&format!("out/{name}.json"))[0]["labels"],
            labels
        );
    }
}

#[test]
#[ignore = "needs prometheus"]
fn query_thresholds_set_exit_code_on_simulator() {
    require_programs(&["prometheus"]);
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let kubeconfig = fs::read_to_string(&sim.kubeconfig).unwrap();
    let token = kubeconfig
        .lines()
        .find_map(|line| line.trim().strip_prefix("token: "))
        .unwrap();
    let prometheus = Prometheus::start(kperf.dir(), &sim.url, token, None);
    assert_query_thresholds(&kperf, prometheus, &sim.kubeconfig, "nodes");
}

#[test]
#[ignore = "needs a control plane and prometheus"]
fn query_thresholds_set_exit_code_on_real_api_server() {
    require_programs(&["prometheus"]);
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    let (url, token, ca) = (plane.url(), plane.token().unwrap(), plane.ca_file());
    let prometheus = Prometheus::start(kperf.dir(), url, token, ca.as_deref());
    // No other client lists this resource.
    assert_query_thresholds(&kperf, prometheus, &plane.kubeconfig(), "podtemplates");
}

/// Runs a ClusterLoader2 test with Prometheus measurements. It needs exclusive access, because the measurements see the
/// Jobs of all namespaces.
#[test]
#[ignore = "needs a control plane and prometheus"]
fn clusterloader2_measurements_query_prometheus() {
    require_programs(&["prometheus"]);
    let plane = kwok_cluster::lock_exclusive();
    let kperf = kperf!();
    let (url, token, ca) = (plane.url(), plane.token().unwrap(), plane.ca_file());
    let mut prometheus = Prometheus::start(kperf.dir(), url, token, ca.as_deref());
    let up = write_queries_file(
        "up.yaml",
        &kperf,
        "  - {name: up, expr: 'up{job=\"apiserver\"}', thresholds: ['== 1']}\n",
    );
    let address = prometheus.url.clone();
    let audit = ["audit", "--prometheus", &address, "--queries", &up];
    prometheus
        .program
        .wait_until("the first scrape of the API server", || {
            let output = kperf.run(&[&audit[..], &["--last", "5s"]].concat());
            (output.code == Some(0)).then_some(()).ok_or(output.stdout)
        });
    let config = repo_root().join("tests/data/measurements/config.yaml");
    kperf.write(
        "overrides.yaml",
        "HAS_BALANCERS: false\nJOBS: 4\nLIMIT: 0.000001\n",
    );
    let kubeconfig = path_to_string(&plane.kubeconfig());
    let run_args = [
        "run",
        config.to_str().unwrap(),
        "--testoverrides",
        "overrides.yaml",
    ];
    let target_args = ["--kubeconfig", &kubeconfig, "--prometheus", &address];
    let output_args = ["--output", "json=r.json"];
    let mut running = kperf.start(&[&run_args[..], &target_args, &output_args].concat());
    create_last_job_after_scrapes(&kperf, &mut running, plane.client().unwrap(), &address);
    // No server meets a latency threshold of one microsecond.
    let output = running.wait().assert_exit_code(3);
    assert!(
        output.text().contains("Latency: Perc99 is"),
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    // The verbs that occur between two scrapes vary, but there is always at least one.
    let metrics = report["metrics"].as_array().unwrap();
    let medians: Vec<f64> = metrics
        .iter()
        .filter(|metric| {
            metric["name"] == "prometheus_query" && metric["labels"]["query"] == "Perc50"
        })
        .map(|metric| metric["value"].as_f64().unwrap())
        .collect();
    assert!(!medians.is_empty(), "{metrics:#?}");
    assert!(
        medians.iter().all(|median| (0.0..=60.0).contains(median)),
        "{medians:?}"
    );
    assert_eq!(metric(&report, "api_availability", &[]), Some(1.0));
    let documents = report["documents"].as_array().unwrap();
    let names: Vec<_> = documents.iter().map(|document| &document["name"]).collect();
    assert!(
        names.contains(&&"GenericPrometheusQuery API latency".into()),
        "{names:?}"
    );
}

/// On a busy machine, many scrapes time out. The run waits for one more Job than it creates, so that its measurements last
/// until Prometheus has enough samples. Their window is rounded down, and may exclude the first of three samples.
fn create_last_job_after_scrapes(
    kperf: &Kperf,
    running: &mut ChildProcess,
    client: &Client,
    prometheus_url: &str,
) {
    let namespace = running.wait_until("the run has created a Job", || {
        let jobs = client
            .get("/apis/batch/v1/jobs?fieldSelector=metadata.name%3Djob-0")
            .unwrap()
            .json();
        let namespace = jobs["items"][0]["metadata"]["namespace"].as_str();
        namespace.map(str::to_owned).ok_or_else(|| jobs.to_string())
    });
    let started = Instant::now();
    running.wait_until("three scrapes during the run", || {
        let seconds = started.elapsed().as_secs().max(1);
        let query = format!(
            "  - {{name: scrapes, expr: 'count_over_time(process_start_time_seconds[{seconds}s])', thresholds: ['>= 3']}}\n"
        );
        let queries = write_queries_file("scrapes.yaml", kperf, &query);
        let audit = ["audit", "--prometheus", prometheus_url, "--queries", &queries];
        let output = kperf.run(&[&audit[..], &["--last", "5s"]].concat());
        (output.code == Some(0)).then_some(()).ok_or(output.stdout)
    });
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]});
    let job = json!({"metadata": {"name": "last"}, "spec": {"template": {"spec": pod}}});
    let response = client.post(&format!("/apis/batch/v1/namespaces/{namespace}/jobs"), &job);
    response.unwrap().error_for_status().unwrap();
}

fn assert_query_thresholds(
    kperf: &Kperf,
    mut prometheus: Prometheus,
    kubeconfig: &Path,
    resource: &str,
) {
    let url = prometheus.url.clone();
    let audit = |queries: &str, extra_args: &[&str]| -> ProcessOutput {
        let arguments = ["audit", "--prometheus", &url, "--queries", queries];
        kperf.run(&[&arguments[..], extra_args].concat())
    };
    let up = write_queries_file(
        "up.yaml",
        kperf,
        "  - {name: up, expr: 'up{job=\"apiserver\"}', thresholds: ['== 1']}\n  \
         - {name: scrapes, expr: 'count_over_time(process_start_time_seconds[1m])', thresholds: ['>= 3']}\n",
    );
    prometheus
        .program
        .wait_until("three scrapes of the API server", || {
            let output = audit(&up, &["--last", "5s"]);
            (output.code == Some(0)).then_some(()).ok_or(output.stdout)
        });

    let resource_setting = format!("resource={resource}");
    let run = |queries: &str| -> ProcessOutput {
        kperf.run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--set",
            "version=v1",
            "--set",
            &resource_setting,
            "--kubeconfig",
            &path_to_string(kubeconfig),
            // Few requests and a client for each, so that the load generator keeps up even on a busy machine.
            "--rate",
            "10",
            "--client",
            "80",
            // With a duration, a delay near the end would drop requests.
            "--total",
            "80",
            "--output",
            "json=r.json",
            "--prometheus",
            &url,
            "--queries",
            queries,
        ])
    };
    // On a busy machine, Prometheus' scrapes may time out for most of a run. Such a run is repeated.
    let run_until_scraped = |queries: &str, names: &[&str]| -> ProcessOutput {
        for _ in 0..5 {
            let output = run(queries);
            let report = kperf.json("r.json");
            let is_scraped = |name: &&str| metric(&report, name, &[]).is_some();
            if names.iter().all(is_scraped) && metric(&report, "lists", &[]) >= Some(20.0) {
                return output;
            }
        }
        run(queries)
    };
    let count_query = format!(
        "increase(apiserver_request_total{{verb=\"LIST\",resource=\"{resource}\"}}[$window])"
    );
    let passing = write_queries_file(
        "passing.yaml",
        kperf,
        &format!(
            "  - {{name: lists, expr: 'sum({count_query})', unit: requests, thresholds: ['>= 20', '<= 160']}}\n  \
             - {{name: p99, expr: 'histogram_quantile(0.99, sum by (le) (increase(apiserver_request_duration_seconds_bucket{{resource=\"{resource}\"}}[$window])))', unit: seconds, thresholds: ['<= 30s']}}\n  \
             - {{name: memory, expr: 'process_resident_memory_bytes', aggregate: max, unit: bytes, thresholds: ['> 1000000']}}\n  \
             - {{name: warned, expr: 'vector(5)', severity: warning, thresholds: ['<= 1']}}\n  \
             - {{name: absent_metric, expr: 'no_such_metric', empty: pass, thresholds: ['<= 1']}}\n"
        ),
    );
    let output = run_until_scraped(&passing, &["lists", "p99", "memory"]).assert_exit_code(0);
    assert!(output.stdout.contains("\n  PASS  "), "{}", output.stdout);
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    // Prometheus extrapolates, whereas the counters scraped directly from the server are exact.
    let lists = metric(&report, "lists", &[]).unwrap();
    assert!((20.0..=160.0).contains(&lists), "{lists}");
    let labels = [("verb", "LIST"), ("resource", resource)];
    assert_eq!(
        metric(&report, "server-requests", &labels),
        report["overall"]["succeeded"].as_f64()
    );
    assert!(metric(&report, "p99", &[]).is_some() && metric(&report, "memory", &[]).is_some());
    assert!(finding(&report, "prometheus/limit").is_some_and(|message| message.contains("warned")));
    assert!(
        finding(&report, "prometheus/empty")
            .is_some_and(|message| message.contains("absent_metric"))
    );

    // One threshold fails.
    let failing = write_queries_file(
        "failing.yaml",
        kperf,
        &format!("  - {{name: lists, expr: 'sum({count_query})', thresholds: ['<= 10']}}\n"),
    );
    let output = run_until_scraped(&failing, &["lists"]).assert_exit_code(3);
    assert!(output.stdout.contains("\n  FAIL  "), "{}", output.stdout);
    assert_eq!(kperf.json("r.json")["thresholds"][0]["passed"], false);

    // An empty result does not pass.
    let empty = write_queries_file(
        "empty.yaml",
        kperf,
        "  - {name: gone, expr: no_such_metric, thresholds: ['<= 1']}\n",
    );
    let output = audit(&empty, &["--last", "1m", "--output", "json=a.json"]).assert_exit_code(3);
    assert!(
        output.text().contains("query gone: empty result"),
        "{}",
        output.stdout
    );
    assert_matches_schema(&kperf.json("a.json"));

    // An invalid query is reported by name before the load starts.
    let invalid = write_queries_file(
        "bad.yaml",
        kperf,
        "  - {name: fine, expr: up}\n  - {name: wrong, expr: 'sum(', thresholds: ['<= 1']}\n",
    );
    run(&invalid)
        .assert_exit_code(2)
        .assert_stderr_contains(&["query wrong", "parse error"]);
    audit(&invalid, &["--last", "1m"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["query wrong", "parse error"]);

    // A real Prometheus accepts the example queries.
    let example = repo_root().join("examples/queries/api-server.yaml");
    let output = audit(&path_to_string(&example), &["--last", "1m"]);
    assert!(!output.text().contains("parse error"), "{}", output.stdout);
    assert!(
        output.stdout.contains("api_latency_p99"),
        "{}",
        output.stdout
    );

    // An input file of perfscale-audit. There are no KubeVirt metrics here, so its thresholds do not pass.
    let input = kperf.write(
        "perf-audit-input.json",
        r#"{"prometheusScrapeInterval": 1000000000, "thresholdExpectations": {"vmiCreationToRunningSecondsP50": {"value": 45}}}"#,
    );
    let output = audit(&path_to_string(&input), &["--last", "1m"]).assert_exit_code(3);
    assert!(
        output.stdout.contains("vmiCreationToRunningSecondsP50"),
        "{}",
        output.stdout
    );

    // Prometheus is unreachable.
    drop(prometheus);
    let audit_args = [
        "audit",
        "--prometheus",
        &url,
        "--queries",
        &up,
        "--last",
        "1m",
    ];
    kperf
        .run(&audit_args)
        .assert_exit_code(4)
        .assert_stderr_contains(&["cannot reach Prometheus"]);
}
