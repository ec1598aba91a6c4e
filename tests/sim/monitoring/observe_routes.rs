//! `observe` on clusters that block the usual route to a component, and `--observe control-plane`.

use std::{
    sync::{Arc, Mutex},
    thread,
    time::{Duration, UNIX_EPOCH},
};

use kperf_formats::rfc3339;
use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    metrics_endpoint::{MetricsEndpoint, Response, planted_metrics},
    plugin_build::scripted,
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{self, Action, Request};

const MEMORY: u64 = 64 << 20;
const MAX: (&str, &str) = ("statistic", "max");
const TOKEN: &str = "planted-token-of-the-reader";

/// The simulator behind a mock.
struct Cluster {
    kperf: Kperf,
    /// The method and the path of each request.
    requests: Arc<Mutex<Vec<String>>>,
    _sim: Sim,
}

impl Cluster {
    /// The simulator serves the requests for which `respond` returns `None`.
    fn new(respond: impl Fn(&Request) -> Option<Action> + Send + Sync + 'static) -> Self {
        let config = SimConfig {
            tls: false,
            open: true,
            seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
            ..SimConfig::default()
        };
        let sim = Sim::start(config).unwrap();
        let (address, requests) = (sim.address().to_string(), Arc::new(Mutex::new(Vec::new())));
        let log = Arc::clone(&requests);
        let url = http_mock::serve(move |request| {
            log.lock().unwrap().push(request.line.clone());
            respond(request).unwrap_or_else(|| Action::Forward(address.clone()))
        });
        let kperf = kperf!();
        kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
        Self {
            kperf,
            requests,
            _sim: sim,
        }
    }

    fn run(&self, seconds: u32, observe: &Value, flags: &[&str]) -> ProcessOutput {
        let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": "namespaces"}});
        let spec =
            json!({"rate": 5, "total": 5 * seconds, "disableHTTP2": true, "requests": [list]});
        let profile = json!({"version": 1, "spec": spec, "observe": observe});
        self.kperf.write("load.yaml", &profile.to_string());
        let command = [
            "run",
            "load.yaml",
            "--kubeconfig=config",
            "--output=json=r.json",
        ];
        let output = self.kperf.run(&[&command[..], flags].concat());
        output.assert_exit_code(0)
    }

    fn value(&self, component: &str, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let labels = [labels, &[("component", component)]].concat();
        metric(&self.kperf.json("r.json"), name, &labels)
    }

    fn findings(&self) -> String {
        self.kperf.json("r.json")["findings"].to_string()
    }

    fn count_requests(&self, text: &str) -> usize {
        let requests = self.requests.lock().unwrap();
        requests.iter().filter(|line| line.contains(text)).count()
    }
}

fn ok(body: impl ToString) -> Action {
    Action::Respond(200, body.to_string())
}

fn status(code: u16) -> Action {
    Action::Respond(code, String::new())
}

fn pod(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "uid": name, "labels": {"component": name}},
        "spec": {"nodeName": "node-1", "containers": [{"ports": [{"name": "pprof", "containerPort": 8082}]}]},
        "status": {"phase": "Running"},
    })
}

/// Lists the pods whose names occur in the request's selectors, or else all pods.
fn pod_list(request: &Request, names: &[&str]) -> Action {
    let selects = |name: &&&str| request.head.contains(&format!("%3D{name}"));
    let has_selector = request.head.contains("name%3D") || request.head.contains("component%3D");
    let pods = names.iter().filter(|name| !has_selector || selects(name));
    ok(
        json!({"metadata": {"resourceVersion": "1"}, "items": Vec::from_iter(pods.map(|name| pod(name)))}),
    )
}

/// Responds to a SelfSubjectAccessReview.
fn review(request: &Request, denied_subresource: &str) -> Option<Action> {
    let is_allowed = !request.body.contains(&format!("\"{denied_subresource}\""));
    let is_review = request.line.ends_with("/selfsubjectaccessreviews");
    is_review.then(|| ok(json!({"status": {"allowed": is_allowed}})))
}

#[test]
fn falls_back_from_the_pod_proxy_to_a_port_forward() {
    const PODS: [&str; 5] = ["open", "rejected", "dropped", "denied", "closed"];
    let endpoint = MetricsEndpoint::planted(0.5, MEMORY);
    let port = endpoint.port();
    let cluster = Cluster::new(move |request| {
        Some(match request.line.split_once("/namespaces/shop/")?.1 {
            "pods" => pod_list(request, &PODS),
            "pods/open:8080/proxy/metrics" => {
                ok(format!("process_resident_memory_bytes {MEMORY}\n"))
            }
            "pods/dropped:8080/proxy/metrics" => {
                thread::sleep(Duration::from_secs(60));
                status(503)
            }
            "pods/denied:8080/proxy/metrics" | "pods/closed/portforward" => status(403),
            path if path.ends_with("/portforward") => Action::ForwardPort(port),
            _ => status(503),
        })
    });
    let components = PODS.map(|name| json!({"name": name, "pod": format!("shop/{name}:8080")}));
    cluster.run(2, &json!(components), &[]);
    for name in PODS {
        let expected = (name != "closed").then_some(MEMORY as f64);
        let memory = cluster.value(name, "component_memory", &[MAX]);
        assert_eq!(memory, expected, "{name}: {}", cluster.findings());
    }
    assert!(cluster.findings().contains("a port forward failed too"));
    assert_eq!(cluster.count_requests("rejected:8080/proxy"), 1);
    assert!(cluster.count_requests("open:8080/proxy") > 1);
    for request in endpoint.requests() {
        assert_eq!(request.header("authorization"), None);
    }
}

#[test]
fn denied_proxy_of_a_service_names_the_other_route() {
    let cluster = Cluster::new(|request| {
        request
            .line
            .contains("/namespaces/shop/")
            .then(|| status(403))
    });
    cluster.run(
        1,
        &json!([{"name": "dns", "service": "shop/dns:9153"}]),
        &[],
    );
    let findings = cluster.findings();
    assert!(
        findings.contains("denies `services/proxy`, grant `list` on pods"),
        "{findings}"
    );
}

#[test]
fn third_party_plugin_gets_no_port_forward() {
    let cluster = Cluster::new(|request| {
        Some(match request.line.split_once("/namespaces/shop/")?.1 {
            "pods" => pod_list(request, &["manager"]),
            _ => status(503),
        })
    });
    let step = json!({"op": "observe", "component": {"name": "x", "pod": "shop/manager:8080"}});
    cluster
        .kperf
        .write("steps.json", &json!({"steps": [step]}).to_string());
    let plugin = format!("--plugin={}", scripted("benchmark").display());
    let command = [
        "run",
        &plugin,
        "--config=steps.json",
        "--kubeconfig=config",
        "--grant=get:pods/proxy@shop",
    ];
    let log = cluster.kperf.run(&command).text();
    assert!(cluster.count_requests("manager:8080/proxy") > 0, "{log}");
    assert_eq!(cluster.count_requests("portforward"), 0);
}

#[test]
fn profiles_come_from_the_port_named_pprof() {
    let profiles = MetricsEndpoint::start(|_| Response::new(200, [0x1f, 0x8b]));
    let port = profiles.port();
    let cluster = Cluster::new(move |request| {
        Some(match request.line.split_once("/namespaces/shop/")?.1 {
            "pods" => pod_list(request, &["manager"]),
            "pods/https:manager:8443/proxy/metrics" => ok("process_cpu_seconds_total 1\n"),
            "pods/manager/portforward" if request.head.contains("ports=8082") => {
                Action::ForwardPort(port)
            }
            _ => status(503),
        })
    });
    let component = json!({"name": "app", "pod": "shop/https:manager:8443", "pprof": ["heap"]});
    cluster.run(1, &json!([component]), &[]);
    let findings = cluster.findings();
    assert!(
        findings.contains("go tool pprof") && !findings.contains("missing-profile"),
        "{findings}"
    );
}

#[test]
fn falls_back_from_the_kubelets_to_the_metrics_api() {
    let cluster = Cluster::new(|request| match &*request.line {
        "GET /api/v1/namespaces/shop/pods" => Some(pod_list(request, &["web"])),
        "GET /api/v1/nodes/node-1/proxy/metrics/resource" => Some(status(403)),
        "GET /apis/metrics.k8s.io/v1beta1/namespaces/shop/pods" => {
            let seconds = UNIX_EPOCH.elapsed().unwrap().as_secs() / 3 * 3;
            let containers = ["100m", "150000000n"]
                .map(|cpu| json!({"usage": {"cpu": cpu, "memory": "32768Ki"}}));
            Some(ok(json!({"items": [{
                "metadata": {"name": "web"},
                "timestamp": rfc3339::format_seconds(seconds.into()),
                "window": "3s",
                "containers": containers,
            }]})))
        }
        _ => review(request, "proxy"),
    });
    let components = json!([{"name": "web", "pods": {"namespace": "shop"}, "interval": "200ms"}]);
    cluster
        .run(7, &components, &["--dry-run"])
        .assert_stderr_contains(&[
            "falls back to `list:pods.metrics.k8s.io@shop`",
            "found no missing RBAC permission",
        ]);

    cluster.run(7, &components, &[]);
    let value = |name, labels: &[_]| cluster.value("web", name, labels).expect(name);
    let cores = value("component_cpu", &[("statistic", "mean")]);
    // A window that just misses the start or the end counts in full.
    assert!((0.24..0.29).contains(&cores), "{cores}");
    assert_eq!(
        value("component_memory", &[MAX, ("bound", "at-least")]),
        MEMORY as f64
    );
    assert!(value("component_resolution", &[]) >= 3.0);
    for mean in metrics(&cluster.kperf.json("r.json"), "component_memory") {
        assert!(
            mean["labels"]["statistic"] == "max" || mean["labels"]["bound"].is_null(),
            "{mean}"
        );
    }
    assert!(cluster.findings().contains("with a resolution of 3 s"));
    assert_eq!(cluster.count_requests("/proxy/"), 1);
}

/// A kubeadm cluster without the pod of the controller manager.
fn kubeadm(scheduler_port: u16, etcd_port: u16) -> Cluster {
    const PODS: [&str; 2] = ["kube-scheduler", "etcd"];
    Cluster::new(move |request| {
        if request
            .line
            .ends_with("/nodes/node-1/proxy/metrics/resource")
        {
            let series = PODS.map(|name| {
                let labels = format!("{{namespace=\"kube-system\",pod=\"{name}\"}}");
                format!("pod_cpu_usage_seconds_total{labels} 1\npod_memory_working_set_bytes{labels} {MEMORY}\n")
            });
            return Some(ok(series.concat()));
        }
        let has_port = |port: u16| request.head.contains(&format!("ports={port} "));
        Some(
            match request.line.split_once("/namespaces/kube-system/")?.1 {
                "pods" => pod_list(request, &PODS),
                "serviceaccounts/reader/token" => ok(json!({"status": {"token": TOKEN}})),
                "pods/kube-scheduler/portforward" if has_port(10259) => {
                    Action::ForwardPort(scheduler_port)
                }
                "pods/etcd/portforward" if has_port(2381) => Action::ForwardPort(etcd_port),
                _ => status(503),
            },
        )
    })
}

#[test]
fn control_plane_of_kubeadm_receives_only_the_named_token() {
    let (scheduler, _) = MetricsEndpoint::start_tls("localhost", |request| {
        planted_metrics(request, 0.5, 1) + "scheduler_pending_pods{queue=\"active\"} 18\n"
    });
    let etcd = MetricsEndpoint::start(|request| {
        format!(
            "etcd_server_leader_changes_seen_total {}\n",
            1 + request.index.min(1)
        )
    });
    let cluster = kubeadm(scheduler.port(), etcd.port());
    let pending_pods = || cluster.value("kube-scheduler", "component_metric", &[MAX]);
    let assert_memory = || {
        for name in ["kube-scheduler", "etcd"] {
            assert_eq!(
                cluster.value(name, "component_memory", &[MAX]),
                Some(MEMORY as f64)
            );
        }
    };

    cluster
        .run(1, &json!([]), &["--observe=control-plane"])
        .assert_stderr_contains(&[
            "cannot observe kube-controller-manager:",
            "--verb=get --non-resource-url=/metrics",
        ]);
    assert_memory();
    assert_eq!(
        cluster.value("etcd", "component_metric", &[("statistic", "count")]),
        Some(1.0)
    );
    assert_eq!((pending_pods(), scheduler.requests().len()), (None, 0));
    assert_eq!(cluster.count_requests("POST"), 0);

    let entry = json!({"name": "control-plane", "serviceAccount": "kube-system/reader"});
    let output = cluster.run(1, &json!([entry]), &[]);
    assert!(
        !output.text().contains("kubectl create"),
        "{}",
        output.text()
    );
    assert_memory();
    assert_eq!(pending_pods(), Some(18.0), "{}", cluster.findings());
    assert_eq!(
        cluster.count_requests("POST"),
        cluster.count_requests("/reader/token")
    );
    for request in scheduler.requests() {
        assert_eq!(
            request.header("authorization"),
            Some(&*format!("Bearer {TOKEN}"))
        );
    }
    for request in etcd.requests() {
        assert_eq!(request.header("authorization"), None);
    }
}

#[test]
fn control_plane_of_eks_is_read_from_its_metrics_api() {
    let cluster = Cluster::new(|request| {
        match request
            .line
            .strip_prefix("GET /apis/metrics.eks.amazonaws.com/v1")
        {
            Some("") => Some(ok(json!({"resources": []}))),
            Some(_) if !request.head.contains("accept: */*") => Some(status(406)),
            Some("/ksh/container/metrics") => Some(ok("scheduler_pending_pods 18\n")),
            Some("/kcm/container/metrics") => Some(ok("workqueue_depth 4\n")),
            _ => review(request, "metrics"),
        }
    });
    let observe = json!(["control-plane"]);
    let preview = cluster.run(1, &observe, &["--dry-run"]);
    preview.assert_stderr_contains(&[
        "kube-scheduler: scrape /apis/metrics.eks",
        "get ksh",
        "get kcm",
    ]);
    assert!(!preview.text().contains("kubelets"), "{}", preview.text());

    cluster
        .run(1, &observe, &[])
        .assert_stderr_contains(&["etcd cannot be observed"]);
    for (name, expected) in [("kube-scheduler", 18.0), ("kube-controller-manager", 4.0)] {
        assert_eq!(
            cluster.value(name, "component_metric", &[MAX]),
            Some(expected)
        );
    }
    assert!(!cluster.findings().contains("observe/missing-metric"));
    assert_eq!(cluster.count_requests("kube-system"), 0);
}

#[test]
fn cluster_without_kubeadm_has_one_warning_for_the_control_plane() {
    let kperf = kperf!();
    let command =
        "run --plugin quorum_list --sim=pods=0 --total 2 --observe control-plane -o report.json";
    let _ = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0);
    let findings = kperf.json("report.json")["findings"].to_string();
    assert_eq!(
        findings.matches("no pod of kubeadm").count(),
        1,
        "{findings}"
    );
    assert!(findings.contains("kube-scheduler, "), "{findings}");
}
