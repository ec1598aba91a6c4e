//! Runs with default flags against three simulators behind a load balancer that assigns connections.

use std::time::Duration;

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf,
    fault_injection::{TcpProxy, tcp_server::TcpServer},
    kperf,
    report_assertions::{finding, metric, metrics},
};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{Action, serve};

const UNEVEN_LOAD: &str = "server/uneven-load";

struct Cluster {
    kperf: Kperf,
    servers: Vec<Sim>,
    balancer: TcpProxy,
}

impl Cluster {
    /// Starts one server for each specification of faults, behind the load balancer.
    fn start(faults: [&str; 3]) -> Self {
        let cluster = Self::start_servers(faults, true);
        cluster.use_url(&format!("https://127.0.0.1:{}", cluster.balancer.port()));
        cluster
    }

    /// Without TLS, a mock can route the requests.
    fn start_servers(faults: [&str; 3], tls: bool) -> Self {
        let servers = faults.map(|faults| {
            // The start time identifies a server.
            std::thread::sleep(Duration::from_millis(5));
            let config = SimConfig {
                tls,
                open: true,
                faults: faults.parse().unwrap(),
                seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
                ..SimConfig::default()
            };
            Sim::start(config).unwrap()
        });
        let ports = servers.iter().map(|server| server.address().port());
        Self {
            kperf: kperf!(),
            balancer: TcpProxy::start(ports.collect()).unwrap(),
            servers: servers.into(),
        }
    }

    fn use_url(&self, url: &str) {
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "replicas",
            "clusters": [{"name": "replicas", "cluster": {"server": url, "insecure-skip-tls-verify": true}}],
            "users": [{"name": "anonymous", "user": {}}],
            "contexts": [{"name": "replicas", "context": {"cluster": "replicas", "user": "anonymous"}}],
        });
        self.kperf.write("config", &config.to_string());
    }

    /// Returns the summary and the report.
    fn run(&self, loads: &[Value], flags: &[&str], exit_code: i32) -> (String, Value) {
        let profile = json!({"version": 1, "loads": loads});
        self.kperf.write("load.yaml", &profile.to_string());
        let run = [
            "run",
            "load.yaml",
            "--kubeconfig=config",
            "--output=json=r.json",
        ];
        let output = self
            .kperf
            .run(&[&run, flags].concat())
            .assert_exit_code(exit_code);
        (output.stdout, self.kperf.json("r.json"))
    }
}

fn lists(resource: &str, connections: u32) -> Value {
    let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": resource}});
    json!({"name": resource, "total": 60, "rate": 60, "conns": connections, "client": connections, "requests": [list]})
}

fn values(report: &Value, name: &str) -> Vec<f64> {
    let rows = metrics(report, name).into_iter();
    let mut values: Vec<_> = rows.map(|row| row["value"].as_f64().unwrap()).collect();
    values.sort_by(f64::total_cmp);
    values
}

#[test]
fn reports_that_one_connection_loads_one_server() {
    let cluster = Cluster::start([""; 3]);
    let (summary, report) = cluster.run(&[lists("pods", 1)], &[], 0);
    assert_eq!(values(&report, "server_load_share"), [0.0, 0.0, 1.0]);
    assert_eq!(
        metric(&report, "server_requests", &[("resource", "pods")]),
        Some(60.0)
    );
    let cpu: f64 = values(&report, "server_cpu").iter().sum();
    assert!((metric(&report, "server_total_cpu", &[]).unwrap() - cpu).abs() < 1e-9);
    assert!(summary.contains("3 API servers, load "), "{summary}");
    let warning = finding(&report, UNEVEN_LOAD).unwrap();
    assert!(warning.contains("including other clients'"), "{warning}");
    assert!(warning.contains("--conns auto"), "{warning}");
}

#[test]
fn even_load_has_no_warning() {
    let cluster = Cluster::start([""; 3]);
    let (_, report) = cluster.run(
        &[lists("pods", 3)],
        &["--threshold=server_total_cpu < 1m"],
        0,
    );
    assert!(values(&report, "server_load_share")[0] > 0.15, "{report}");
    assert_eq!(finding(&report, UNEVEN_LOAD), None);
    assert_eq!(metric(&report, "server_unscraped_share", &[]), Some(0.0));
}

#[test]
fn load_starts_although_the_balancer_still_routes_to_a_dead_server() {
    let cluster = Cluster::start([""; 3]);
    let dead = TcpServer::start(|_, _| Ok(())).unwrap();
    let ports = cluster.servers.iter().map(|server| server.address().port());
    let balancer = TcpProxy::start(ports.chain([dead.port()]).collect()).unwrap();
    cluster.use_url(&format!("https://127.0.0.1:{}", balancer.port()));
    let (_, report) = cluster.run(&[lists("pods", 12)], &[], 0);
    assert_eq!(report["overall"]["failed"], 0);
}

#[test]
fn single_connection_is_dialled_again_after_a_dead_server() {
    let cluster = Cluster::start([""; 3]);
    let dead = TcpServer::start(|_, _| Ok(())).unwrap();
    let healthy = cluster.servers[0].address().port();
    // Each rotation makes another of the run's connections fail.
    for position in 0..3 {
        let mut ports = vec![healthy; 3];
        ports[position] = dead.port();
        let balancer = TcpProxy::start(ports).unwrap();
        cluster.use_url(&format!("https://127.0.0.1:{}", balancer.port()));
        let (_, report) = cluster.run(&[lists("pods", 1)], &[], 0);
        assert_eq!(report["overall"]["failed"], 0);
    }
}

#[test]
fn names_only_the_slow_server() {
    let cluster = Cluster::start(["", "latency=1s", ""]);
    let mut load = lists("pods", 3);
    load["rate"] = json!(15);
    load["total"] = json!(30);
    load["client"] = json!(30);
    let (_, report) = cluster.run(&[load], &[], 0);
    let slowest = metrics(&report, "server_load_latency").into_iter();
    let slowest = slowest.max_by_key(|row| (row["value"].as_f64().unwrap() * 1e3) as u64);
    let slowest = slowest.unwrap()["labels"]["instance"].as_str().unwrap();
    let blame = finding(&report, "diagnosis/instance").unwrap();
    assert!(blame.contains(slowest), "{blame}");
    assert_eq!(blame.matches("started").count(), 1, "{blame}");
}

#[test]
fn server_threshold_does_not_pass_if_the_load_reached_an_unscraped_server() {
    let cluster = Cluster::start_servers([""; 3], false);
    let [scraped, hidden] = [0, 1].map(|index| cluster.servers[index].address().to_string());
    let load = [lists("pods", 1)];
    let threshold = ["--threshold=server_cpu < 1m"];
    cluster.use_url(&serve(move |request| match &*request.line {
        "GET /api/v1/pods" => Action::Forward(hidden.clone()),
        _ => Action::Forward(scraped.clone()),
    }));
    let (summary, report) = cluster.run(&load, &threshold, 3);
    assert_eq!(metric(&report, "server_unscraped_share", &[]), Some(1.0));
    assert!(summary.contains("100 % on unscraped servers"), "{summary}");
    let (_, conclusion) = search(&cluster, &["--timeout=4s", threshold[0]]);
    assert!(conclusion.contains("even the lowest step"), "{conclusion}");

    cluster.use_url(&cluster.servers[0].url());
    cluster.run(&load, &threshold, 0);
}

const SEARCH: &str = "search --kubeconfig=config --plugin=stale_list --from=20 --to=80 --step=1s --precision=100 --output=json=r.json";

/// Returns the log and the findings.
fn search(cluster: &Cluster, flags: &[&str]) -> (String, String) {
    let args: Vec<_> = SEARCH.split(' ').collect();
    let args = [&args, flags, &["--threshold=response p50 < 250ms"]].concat();
    let output = cluster.kperf.run(&args);
    let findings = cluster.kperf.json("r.json")["findings"].to_string();
    (output.stderr, findings)
}

#[test]
fn slow_scrape_bounds_the_server_thresholds_of_a_search() {
    let cluster = Cluster::start_servers([""; 3], false);
    let server = cluster.servers[0].address().to_string();
    cluster.use_url(&serve(move |request| {
        if request.line == "GET /metrics" {
            std::thread::sleep(Duration::from_millis(300));
        }
        Action::Forward(server.clone())
    }));
    let run = |flags: &str| {
        let args = SEARCH.replace("--to=80 --step=1s", flags);
        let thresholds = [
            "--threshold=server_cpu < 1m",
            "--threshold=response p50 < 1s",
        ];
        let args = Vec::from_iter(args.split(' ').chain(thresholds));
        let _ = cluster.kperf.run(&args);
        let report = cluster.kperf.json("r.json");
        assert!(!report.to_string().contains("not scraped"), "{report}");
        report
    };
    let report = run("--to=21 --step=5s --timeout=40s");
    assert!(
        metric(&report, "highest_rate", &[]) >= Some(20.0),
        "{report}"
    );

    // A missing third of the requests could also be the share of an unscraped server.
    let report = run("--to=21 --step=1s --timeout=4s");
    assert_eq!(metric(&report, "highest_rate", &[]), None, "{report}");
    let reason = finding(&report, "benchmark/threshold-inconclusive").unwrap();
    assert!(reason.contains("the first scrape missed"), "{reason}");
}

#[test]
fn search_warns_that_one_connection_measures_one_server() {
    let cluster = Cluster::start(["capacity=15"; 3]);
    let (log, findings) = search(&cluster, &["--conns=1"]);
    assert!(log.contains("the cluster has 3 API servers"), "{log}");
    assert!(findings.contains("--conns auto"), "{findings}");

    let (log, findings) = search(&cluster, &["--conns=auto"]);
    assert!(!log.contains("the cluster has"), "{log}");
    assert!(!findings.contains("--conns auto"), "{findings}");
}

#[test]
fn search_without_metrics_warns_about_one_connection() {
    let cluster = Cluster::start_servers([""; 3], false);
    let server = cluster.servers[0].address().to_string();
    cluster.use_url(&serve(move |request| {
        match request.line.starts_with("GET /metrics") {
            true => Action::Respond(403, "{}".to_owned()),
            false => Action::Forward(server.clone()),
        }
    }));
    let (log, findings) = search(&cluster, &["--conns=1", "--timeout=8s"]);
    for text in [log, findings] {
        assert!(
            text.contains("1 connection may measure only 1 server"),
            "{text}"
        );
    }
}
