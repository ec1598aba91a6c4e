//! Runs each query of the Grafana dashboard on a real Prometheus, with data from the `pushgateway` and `otlp`
//! exporters.

use std::{env, fs, process::Command};

use kperf_tests::{
    ChildProcess, Kperf, Port, Pushgateway, kperf, plugin_build, repo_root, require_programs,
};
use serde_json::Value;

/// The environment variable with the path of a Prometheus 3 binary. Debian builds its Prometheus without the OTLP
/// receiver.
const OTLP_PROMETHEUS_ENV: &str = "KPERF_TEST_PROMETHEUS";

struct Prometheus {
    program: ChildProcess,
    url: String,
    _port: Port,
}

impl Prometheus {
    fn start(kperf: &Kperf, gateway: &Pushgateway) -> Self {
        let config = format!(
            "global: {{scrape_interval: 1s}}\nscrape_configs:\n- {{job_name: gateway, honor_labels: true, static_configs: [{{targets: ['{}']}}]}}\n",
            gateway.address()
        );
        kperf.write("prometheus.yml", &config);
        let port = Port::reserve().unwrap();
        let mut command =
            Command::new(env::var(OTLP_PROMETHEUS_ENV).unwrap_or("prometheus".to_owned()));
        command
            .current_dir(kperf.dir())
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"])
            .args(env::var(OTLP_PROMETHEUS_ENV).map(|_| "--web.enable-otlp-receiver"))
            .arg(format!("--web.listen-address=127.0.0.1:{}", port.number()));
        let mut program = ChildProcess::start(command);
        program.wait_for_stderr("Server is ready");
        Self {
            program,
            url: format!("http://127.0.0.1:{}", port.number()),
            _port: port,
        }
    }

    /// Waits until a query returns a value that satisfies `predicate`. Variables are substituted as Grafana does for
    /// all runs of the job.
    fn wait_for_value(&mut self, job: &str, query: &str, predicate: impl Fn(f64) -> bool) {
        let query = query.replace("$job", job).replace("$run", ".*");
        let query = query
            .replace("$__range", "30m")
            .replace("$__rate_interval", "5m");
        self.program.wait_until(&query, || {
            let mut curl = Command::new("curl");
            curl.args([
                "--silent",
                "--noproxy",
                "*",
                "--data-urlencode",
                &format!("query={query}"),
            ]);
            let output = curl.arg(format!("{}/api/v1/query", self.url)).output();
            let response: Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
            assert_eq!(response["status"], "success", "{query}: {response}");
            let has_match = response["data"]["result"]
                .as_array()
                .unwrap()
                .iter()
                .any(|sample| predicate(sample["value"][1].as_str().unwrap().parse().unwrap()));
            has_match.then_some(()).ok_or_else(|| response.to_string())
        });
    }
}

/// Returns the dashboard's queries, each with the title of its panel or the label of its variable.
fn queries() -> Vec<(String, String)> {
    let text = fs::read(repo_root().join("examples/dashboard/kperf-host.json")).unwrap();
    let dashboard: Value = serde_json::from_slice(&text).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().unwrap() {
            queries.push((text(&panel["title"]), text(&target["expr"])));
        }
    }
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        if let Some(arguments) = text(&variable["query"]).strip_prefix("label_values(") {
            let (series, _) = arguments.rsplit_once(',').unwrap();
            queries.push((text(&variable["label"]), series.to_owned()));
        }
    }
    queries
}

#[test]
#[ignore = "needs prometheus, prometheus-pushgateway and curl"]
fn every_dashboard_query_returns_data() {
    require_programs(&["prometheus", "prometheus-pushgateway", "curl"]);
    let (kperf, queries) = (kperf!(), queries());
    let gateway = Pushgateway::start().unwrap();
    let mut prometheus = Prometheus::start(&kperf, &gateway);
    let (mut jobs, mut outputs) = (
        vec!["kperf"],
        vec![format!("--output={}", gateway.output_arg())],
    );
    if env::var(OTLP_PROMETHEUS_ENV).is_ok() {
        let otlp = plugin_build::build(&repo_root().join("examples/exporter-third-party"), "otlp");
        outputs.push(format!(
            "--output={}={}/api/v1/otlp",
            otlp.display(),
            prometheus.url
        ));
        jobs.push("kperf-host");
    }
    let start = |command: &str| {
        let args = command.split(' ').chain(outputs.iter().map(String::as_str));
        kperf.start(&args.collect::<Vec<_>>())
    };

    let mut load = start(
        "run --plugin stale_get --set name=node-1 --sim --sim-faults 5xx=0.2 --rate 50 --duration 10m --threshold achieved_rate>=1000 \
         --output json=r.json --output-set pushgateway.perInterval=true",
    );
    for (_, query) in queries.iter().filter(|(_, query)| query.contains("rate(")) {
        for job in &jobs {
            prometheus.wait_for_value(job, query, |value| value > 0.0);
        }
    }
    load.interrupt();
    let _ = load.wait().assert_exit_code(130);
    let overall = &kperf.json("r.json")["overall"];
    let [succeeded, failed] = ["succeeded", "failed"].map(|key| overall[key].as_f64().unwrap());
    let total = succeeded + failed;
    for (title, expected) in [
        ("Requests", total),
        ("Failed", failed / total),
        ("Failed thresholds", 1.0),
    ] {
        let (_, query) = queries.iter().find(|(panel, _)| panel == title).unwrap();
        for job in &jobs {
            prometheus.wait_for_value(job, query, |value| (value - expected).abs() < 1e-9);
        }
    }

    let mut benchmark = start(
        "run --plugin pod_startup_latency --sim --output-set pushgateway.grouping.instance=pods",
    );
    let _ = benchmark.wait().assert_exit_code(0);
    for (_, query) in &queries {
        for job in &jobs {
            prometheus.wait_for_value(job, query, |value| value > 0.0);
        }
    }
}

/// Prometheus 2 stores `le="1"` and Prometheus 3 `le="1.0"`. After an upgrade, the dashboard's range has both series.
#[test]
#[ignore = "needs promtool"]
fn dashboard_quantiles_merge_equivalent_le_labels() {
    require_programs(&["promtool"]);
    let dashboard = repo_root().join("examples/dashboard/kperf-host.json");
    let dashboard: Value = serde_json::from_str(&fs::read_to_string(dashboard).unwrap()).unwrap();
    let targets = dashboard["panels"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|panel| panel["targets"].as_array())
        .flatten();
    let mut queries = targets.filter_map(|target| target["expr"].as_str());
    let median = queries
        .find(|query| query.starts_with("histogram_quantile(0.5") && query.contains("$__range"))
        .unwrap()
        .replace("$job", "j")
        .replace("$run", ".*")
        .replace("$__range", "30m");
    let tests = [&["1"][..], &["1.0"], &["1", "1.0"]].map(|spellings| {
        let buckets = spellings.iter().map(|le| (*le, "25")).chain([("2.5", "75"), ("+Inf", "100")]);
        let series = buckets.map(|(le, count)| {
            let series = format!("kperf_response_time_seconds_bucket{{job=\"j\",le=\"{le}\"}}");
            serde_json::json!({"series": series, "values": count})
        });
        serde_json::json!({"interval": "1m", "input_series": series.collect::<Vec<_>>(),
            "promql_expr_test": [{"expr": median, "eval_time": "1m", "exp_samples": [{"labels": "{}", "value": 1.75}]}]})
    });
    let kperf = kperf!();
    let file = kperf.write(
        "test.yaml",
        &serde_json::json!({"tests": tests}).to_string(),
    );
    let output = Command::new("promtool")
        .args(["test", "rules"])
        .arg(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}
