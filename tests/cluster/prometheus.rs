//! Queries against a real Prometheus that scrapes either the simulator or a real API server.

use std::{fs, path::Path, process::Command};

use kperf_tests::{
    Kperf, Port, Program, Ran, kperf,
    report::{finding, metric, validate},
    repository, skip_without,
};

use crate::played;

/// A running Prometheus, which is stopped on drop.
struct Prometheus {
    program: Program,
    url: String,
    _port: Port,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes the API server every second.
    fn start(folder: &Path, url: &str, token_text: &str, ca_file: Option<&Path>) -> Self {
        let token = folder.join("token");
        fs::write(&token, token_text).unwrap();
        let target = url.trim_start_matches("https://");
        let config = folder.join("prometheus.yml");
        let tls = ca_file.map_or("insecure_skip_verify: true".to_owned(), |file| {
            format!("ca_file: {}", file.display())
        });
        let text = format!(
            "global: {{scrape_interval: 1s, scrape_timeout: 1s}}\nscrape_configs:\n  - job_name: apiserver\n    scheme: https\n    \
             authorization: {{credentials_file: {}}}\n    tls_config: {{{tls}}}\n    static_configs: [{{targets: ['{target}']}}]\n",
            token.display(),
        );
        fs::write(&config, text).unwrap();
        let port = Port::take().unwrap();
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", config.display()))
            .arg(format!(
                "--storage.tsdb.path={}",
                folder.join("tsdb").display()
            ))
            .arg(format!("--web.listen-address=127.0.0.1:{}", port.number()));
        Self {
            program: Program::start(command),
            url: format!("http://127.0.0.1:{}", port.number()),
            _port: port,
        }
    }
}

fn file(name: &str, kperf: &Kperf, queries: &str) -> String {
    let whole = format!("scrapeInterval: 1s\nsettle: 2s\nqueries:\n{queries}");
    text(&kperf.write(name, &whole))
}

fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

#[test]
fn a_profile_of_queries_decides_about_the_exit_code() {
    if skip_without(&["prometheus"]) {
        return;
    }
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let kubeconfig = fs::read_to_string(&sim.kubeconfig).unwrap();
    let token = kubeconfig
        .lines()
        .find_map(|line| line.trim().strip_prefix("token: "))
        .unwrap();
    let prometheus = Prometheus::start(kperf.dir(), &sim.url, token, None);
    decides(&kperf, prometheus, &sim.kubeconfig, "nodes");
}

#[test]
fn a_profile_of_queries_about_a_real_api_server() {
    if skip_without(&["prometheus"]) {
        return;
    }
    let Some(plane) = played::with_others() else {
        return;
    };
    let kperf = kperf!();
    let (url, token, ca) = (plane.url(), plane.token().unwrap(), plane.ca_file());
    let prometheus = Prometheus::start(kperf.dir(), url, token, ca.as_deref());
    // No other client lists this resource.
    decides(&kperf, prometheus, &plane.kubeconfig(), "podtemplates");
}

/// Runs a ClusterLoader2 test with Prometheus measurements. It needs exclusive access, because the measurements see the
/// Jobs of all namespaces.
#[test]
fn a_test_of_clusterloader2_asks_prometheus() {
    if skip_without(&["prometheus"]) {
        return;
    }
    let Some(plane) = played::alone() else {
        return;
    };
    let kperf = kperf!();
    let (url, token, ca) = (plane.url(), plane.token().unwrap(), plane.ca_file());
    let mut prometheus = Prometheus::start(kperf.dir(), url, token, ca.as_deref());
    let up = file(
        "up.yaml",
        &kperf,
        "  - {name: up, expr: 'up{job=\"apiserver\"}', thresholds: ['== 1']}\n",
    );
    let address = prometheus.url.clone();
    let audit = ["audit", "--prometheus", &address, "--queries", &up];
    prometheus
        .program
        .until("the first scrape of the API server", || {
            let ran = kperf.run(&[&audit[..], &["--last", "5s"]].concat());
            (ran.code == Some(0)).then_some(()).ok_or(ran.stdout)
        });
    let config = repository().join("tests/data/measurements/config.yaml");
    kperf.write(
        "overrides.yaml",
        "HAS_BALANCERS: false\nSLEEP: 5s\nLIMIT: 0.000001\n",
    );
    let kubeconfig = text(&plane.kubeconfig());
    let words = [
        "run",
        config.to_str().unwrap(),
        "--testoverrides",
        "overrides.yaml",
    ];
    let target = ["--kubeconfig", &kubeconfig, "--prometheus", &address];
    let output = ["--output", "json=r.json"];
    // No server meets a latency threshold of one microsecond.
    let ran = kperf
        .run(&[&words[..], &target, &output].concat())
        .expect(3);
    assert!(ran.stdout.contains("Latency: Perc99 is"), "{}", ran.stdout);
    let report = kperf.json("r.json");
    validate(&report);
    // The verbs that occur between two scrapes vary, but there is always at least one.
    let metrics = report["metrics"].as_array().unwrap();
    let medians = metrics
        .iter()
        .filter(|one| one["name"] == "prometheus_query" && one["labels"]["query"] == "Perc50");
    let medians: Vec<f64> = medians.map(|one| one["value"].as_f64().unwrap()).collect();
    assert!(!medians.is_empty(), "{metrics:#?}");
    assert!(
        medians.iter().all(|one| (0.0..=60.0).contains(one)),
        "{medians:?}"
    );
    assert_eq!(metric(&report, "api_availability", &[]), Some(1.0));
    let documents = report["documents"].as_array().unwrap();
    let names: Vec<_> = documents.iter().map(|one| &one["name"]).collect();
    assert!(
        names.contains(&&"GenericPrometheusQuery API latency".into()),
        "{names:?}"
    );
}

fn decides(kperf: &Kperf, mut prometheus: Prometheus, kubeconfig: &Path, resource: &str) {
    let url = prometheus.url.clone();
    let audit = |queries: &str, more: &[&str]| -> Ran {
        let arguments = ["audit", "--prometheus", &url, "--queries", queries];
        kperf.run(&[&arguments[..], more].concat())
    };
    let up = file(
        "up.yaml",
        kperf,
        "  - {name: up, expr: 'up{job=\"apiserver\"}', thresholds: ['== 1']}\n  \
         - {name: scrapes, expr: 'count_over_time(process_start_time_seconds[1m])', thresholds: ['>= 3']}\n",
    );
    prometheus
        .program
        .until("three scrapes of the API server", || {
            let ran = audit(&up, &["--last", "5s"]);
            (ran.code == Some(0)).then_some(()).ok_or(ran.stdout)
        });

    let resource_setting = format!("resource={resource}");
    let run = |queries: &str| -> Ran {
        kperf.run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--set",
            "version=v1",
            "--set",
            &resource_setting,
            "--kubeconfig",
            &text(kubeconfig),
            "--rate",
            "100",
            "--duration",
            "4s",
            "--output",
            "json=r.json",
            "--prometheus",
            &url,
            "--queries",
            queries,
        ])
    };
    let count = format!(
        "increase(apiserver_request_total{{verb=\"LIST\",resource=\"{resource}\"}}[$window])"
    );
    let kept = file(
        "passing.yaml",
        kperf,
        &format!(
            "  - {{name: lists, expr: 'sum({count})', unit: requests, thresholds: ['>= 100', '<= 800']}}\n  \
             - {{name: p99, expr: 'histogram_quantile(0.99, sum by (le) (increase(apiserver_request_duration_seconds_bucket{{resource=\"{resource}\"}}[$window])))', unit: seconds, thresholds: ['<= 30s']}}\n  \
             - {{name: memory, expr: 'process_resident_memory_bytes', aggregate: max, unit: bytes, thresholds: ['> 1000000']}}\n  \
             - {{name: warned, expr: 'vector(5)', severity: warning, thresholds: ['<= 1']}}\n  \
             - {{name: absent_metric, expr: 'no_such_metric', empty: pass, thresholds: ['<= 1']}}\n"
        ),
    );
    let ran = run(&kept).expect(0);
    assert!(ran.stdout.contains("threshold      PASS"), "{}", ran.stdout);
    let report = kperf.json("r.json");
    validate(&report);
    // Prometheus extrapolates, whereas the counters scraped directly from the server are exact.
    let lists = metric(&report, "lists", &[]).unwrap();
    assert!((100.0..=800.0).contains(&lists), "{lists}");
    let exact = [("verb", "LIST"), ("resource", resource)];
    assert_eq!(
        metric(&report, "server-requests", &exact),
        report["overall"]["succeeded"].as_f64()
    );
    assert!(metric(&report, "p99", &[]).is_some() && metric(&report, "memory", &[]).is_some());
    assert!(finding(&report, "prometheus/limit").is_some_and(|message| message.contains("warned")));
    assert!(
        finding(&report, "prometheus/empty")
            .is_some_and(|message| message.contains("absent_metric"))
    );

    // One threshold fails.
    let missed = file(
        "failing.yaml",
        kperf,
        &format!("  - {{name: lists, expr: 'sum({count})', thresholds: ['<= 10']}}\n"),
    );
    let ran = run(&missed).expect(3);
    assert!(ran.stdout.contains("threshold      FAIL"), "{}", ran.stdout);
    assert_eq!(kperf.json("r.json")["thresholds"][0]["passed"], false);

    // An empty result does not pass.
    let empty = file(
        "empty.yaml",
        kperf,
        "  - {name: gone, expr: no_such_metric, thresholds: ['<= 1']}\n",
    );
    let ran = audit(&empty, &["--last", "1m", "--output", "json=a.json"]).expect(3);
    assert!(
        ran.stdout.contains("query gone: empty result"),
        "{}",
        ran.stdout
    );
    validate(&kperf.json("a.json"));

    // An invalid query is reported by name before the load starts.
    let bad = file(
        "bad.yaml",
        kperf,
        "  - {name: fine, expr: up}\n  - {name: wrong, expr: 'sum(', thresholds: ['<= 1']}\n",
    );
    run(&bad).expect(2).says(&["query wrong", "parse error"]);
    audit(&bad, &["--last", "1m"])
        .expect(2)
        .says(&["query wrong", "parse error"]);

    // A real Prometheus accepts the example queries.
    let example = repository().join("examples/queries/api-server.yaml");
    let ran = audit(&text(&example), &["--last", "1m"]);
    assert!(!ran.stdout.contains("parse error"), "{}", ran.stdout);
    assert!(ran.stdout.contains("api_latency_p99"), "{}", ran.stdout);

    // An input file of perfscale-audit. There are no KubeVirt metrics here, so its thresholds do not pass.
    let input = kperf.write(
        "perf-audit-input.json",
        r#"{"prometheusScrapeInterval": 1000000000, "thresholdExpectations": {"vmiCreationToRunningSecondsP50": {"value": 45}}}"#,
    );
    let ran = audit(&text(&input), &["--last", "1m"]).expect(3);
    assert!(
        ran.stdout.contains("vmiCreationToRunningSecondsP50"),
        "{}",
        ran.stdout
    );

    // Prometheus is unreachable.
    drop(prometheus);
    let gone = [
        "audit",
        "--prometheus",
        &url,
        "--queries",
        &up,
        "--last",
        "1m",
    ];
    kperf
        .run(&gone)
        .expect(4)
        .says(&["cannot reach Prometheus"]);
}
