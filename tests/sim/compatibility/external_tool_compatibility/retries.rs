//! Benchmarks retry transient errors, as kube-burner's `createRequest` and ClusterLoader2's `RetryFunction` do.

use std::{
    io::{self, Write as _},
    net::TcpStream,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf, eventually, kperf,
    openshift::{DEFINITIONS, security_group_definition},
    report_assertions::metric,
    send_signal,
};
use serde_json::{Value, json};

use super::http_mock::{Action, serve};

const RUN: [&str; 7] = [
    "run",
    "config.yml",
    "--kubeconfig",
    "proxy.kubeconfig",
    "--keep",
    "--output",
    "json=r.json",
];
const MISSING_SERVICE_ACCOUNT: &str = r#"{"reason": "Forbidden", "message": "pods \"p\" is forbidden: error looking up service account n-0/default: serviceaccount \"default\" not found"}"#;
const QUOTA_CONFLICT: &str =
    r#"{"reason": "Conflict", "details": {"name": "team", "kind": "resourcequotas"}}"#;
/// A marker used in place of a response body: the server applies the request, but the client receives an error.
const APPLIED: &str = "applied";

/// A simulator behind a proxy that fails some requests.
struct Case {
    kperf: Kperf,
    sim: Sim,
    matched: Arc<AtomicU32>,
    request_bodies: Arc<Mutex<Vec<String>>>,
}

impl Case {
    /// Fails the first `count` requests with this method whose path contains `part`.
    fn new(
        (method, part): (&'static str, &'static str),
        count: u32,
        status: u16,
        body: &'static str,
    ) -> Self {
        let kperf = kperf!();
        let config = SimConfig {
            tls: false,
            open: true,
            seed_objects: "pods=0".parse().unwrap(),
            ..SimConfig::default()
        };
        let sim = Sim::start(config).unwrap();
        let address = sim.address().to_string();
        let matched = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&matched);
        let request_bodies = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&request_bodies);
        let proxy = serve(move |request| {
            recorded.lock().unwrap().push(request.body.clone());
            let matches = request.line.starts_with(method) && request.line.contains(part);
            if !matches || counter.fetch_add(1, Ordering::SeqCst) >= count {
                Action::Forward(address.clone())
            } else if body == APPLIED {
                Action::ForwardAndFail(address.clone(), status)
            } else {
                Action::Respond(status, body.to_owned())
            }
        });
        kperf.write(
            "proxy.kubeconfig",
            &sim.kubeconfig().replace(&sim.url(), &proxy),
        );
        let case = Self {
            kperf,
            sim,
            matched,
            request_bodies,
        };
        case.write_pod("name: 'p-{{.Replica}}'");
        case.write_jobs(&[]);
        case
    }

    fn write_pod(&self, name: &str) {
        let pod = format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{{name}}}\nspec: {{containers: [{{name: c, image: i}}]}}\n"
        );
        self.kperf.write("pod.yml", &pod);
    }

    /// Writes a kube-burner job that creates three pods, followed by `extra_jobs`.
    fn write_jobs(&self, extra_jobs: &[Value]) {
        let create = json!({"name": "fill", "namespace": "n", "qps": 50, "burst": 50, "preLoadImages": false,
            "maxWaitTimeout": "1m", "objects": [{"objectTemplate": "pod.yml", "replicas": 3}]});
        let jobs = [&[create], extra_jobs].concat();
        self.kperf
            .write("config.yml", &json!({"jobs": jobs}).to_string());
    }

    /// Creates an object without going through the proxy.
    fn create(&self, path: &str, object: &Value) {
        let body = object.to_string();
        let mut stream = TcpStream::connect(self.sim.address()).unwrap();
        write!(
            stream,
            "POST {path} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        let response = io::read_to_string(stream).unwrap();
        assert!(response.starts_with("HTTP/1.0 201"), "{response}");
    }

    /// Number of pods that the run has created and not deleted.
    fn pods(&self) -> usize {
        let mut stream = TcpStream::connect(self.sim.address()).unwrap();
        stream
            .write_all(b"GET /api/v1/pods?labelSelector=kperf-host.io/run HTTP/1.0\r\n\r\n")
            .unwrap();
        let response = io::read_to_string(stream).unwrap();
        let list: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
        list["items"].as_array().unwrap().len()
    }

    fn retries(&self, class: &str) -> Option<f64> {
        metric(
            &self.kperf.json("r.json"),
            "api_retries",
            &[("class", class)],
        )
    }
}

#[test]
fn retries_creates_after_transient_errors() {
    for (status, body) in [
        (403, MISSING_SERVICE_ACCOUNT),
        (403, "{}"),
        (409, QUOTA_CONFLICT),
        (401, "{}"),
        (500, "{}"),
        (503, "{}"),
        (500, APPLIED),
    ] {
        let case = Case::new(("POST", "/pods"), 2, status, body);
        let output = case.kperf.run(&RUN).assert_exit_code(0);
        assert_eq!(case.pods(), 3, "{status} {body}");
        assert_eq!(
            case.retries(&format!("http/{status}")),
            Some(2.0),
            "{status} {body}"
        );
        let summary = format!("2 retries of API requests: 2 x http/{status}");
        assert!(output.text().contains(&summary), "{}", output.stdout);
    }
}

/// The creation of a namespace is outside every total, so only `api_retries` counts its retries.
#[test]
fn thresholds_count_retried_responses_of_bulks() {
    for (path, in_totals) in [("/pods", 2.0), ("/namespaces", 0.0)] {
        let case = Case::new(("POST", path), 2, 503, "{}");
        let thresholds = [
            "--threshold=status_503 == 0",
            "--threshold=retries == 0",
            "--threshold=errors count == 0",
            "--threshold=api_retries == 0",
        ];
        case.kperf
            .run(&[&RUN[..], &thresholds].concat())
            .assert_exit_code(3);
        let report = case.kperf.json("r.json");
        let measured = [0, 1, 2, 3].map(|index| report["thresholds"][index]["measured"].as_f64());
        assert_eq!(measured, [in_totals, in_totals, 0.0, 2.0].map(Some));
    }
}

#[test]
fn retries_create_with_generate_name_only_if_nothing_was_created() {
    for (status, body, exit_code, retries) in [
        (403, MISSING_SERVICE_ACCOUNT, 0, Some(1.0)),
        (500, APPLIED, 3, None),
    ] {
        let case = Case::new(("POST", "/pods"), 1, status, body);
        case.write_pod("generateName: p-");
        case.kperf.run(&RUN).assert_exit_code(exit_code);
        assert_eq!(
            (case.pods(), case.retries(&format!("http/{status}"))),
            (3, retries)
        );
    }
}

#[test]
fn retries_namespace_creation_and_list_patch_and_delete_requests() {
    let selector = json!({"kube-burner.io/job": "fill"});
    let patch = json!({"name": "patch", "jobType": "patch", "qps": 50, "burst": 50, "objects": [{"kind": "Pod",
        "labelSelector": selector, "objectTemplate": "patch.yml", "patchType": "application/merge-patch+json"}]});
    let delete = json!({"name": "delete", "jobType": "delete", "qps": 50, "burst": 50,
        "objects": [{"kind": "Pod", "labelSelector": selector}]});
    for (request, body, class) in [
        (("POST", "/namespaces"), APPLIED, "http/500"),
        (("GET", "/v1/pods"), "{}", "list-watch"),
        (("PATCH", "/pods/"), "{}", "http/500"),
        (("DELETE", "/pods/"), APPLIED, "http/500"),
    ] {
        let case = Case::new(request, 1, 500, body);
        case.kperf
            .write("patch.yml", "metadata: {annotations: {a: b}}");
        case.write_jobs(&[patch.clone(), delete.clone()]);
        // Without the flag, the preview's list would receive the failure.
        let output = case
            .kperf
            .run(&[&RUN[..], &["--yes"]].concat())
            .assert_exit_code(0);
        assert!(
            !output.text().contains("already exists"),
            "{}",
            output.stdout
        );
        assert_eq!(
            (case.pods(), case.retries(class)),
            (0, Some(1.0)),
            "{request:?}"
        );
    }
}

#[test]
fn clusterloader2_retries_quota_conflicts() {
    let case = Case::new(("POST", "/pods"), 1, 409, QUOTA_CONFLICT);
    case.write_pod("name: '{{.Name}}'");
    let phase = json!({"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 3, "tuningSet": "q",
        "objectBundle": [{"basename": "p", "objectTemplatePath": "pod.yml"}]});
    let config = json!({"name": "t", "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}], "steps": [{"phases": [phase]}]});
    case.kperf.write("config.yml", &config.to_string());
    case.kperf.run(&RUN).assert_exit_code(0);
    assert_eq!((case.pods(), case.retries("http/409")), (3, Some(1.0)));
}

#[test]
fn permanent_errors_fail_the_run() {
    for (status, attempts) in [(422, 3), (409, 3), (403, 21)] {
        let case = Case::new(("POST", "/pods"), u32::MAX, status, "{}");
        case.kperf.run(&RUN).assert_exit_code(3);
        let sent = case.matched.load(Ordering::SeqCst);
        assert!((3..=attempts).contains(&sent), "{status}: {sent}");
    }
}

#[test]
fn signal_interrupts_retries() {
    let case = Case::new(("POST", "/pods"), u32::MAX, 500, "{}");
    let mut program = case.kperf.start(&RUN);
    eventually("a retry", || match case.matched.load(Ordering::SeqCst) {
        sent @ 0..=3 => Err(format!("{sent} requests")),
        _ => Ok(()),
    });
    send_signal(program.id(), "TERM");
    let _ = program.wait();
    assert_eq!(case.kperf.json("r.json")["ended"], "interrupted");
    // All attempts of three pods would be 36 retries.
    assert!((1.0..36.0).contains(&case.retries("http/500").unwrap()));
}

/// OpenShift rejects a fixed user. Elsewhere, an image that would run as root needs one.
#[test]
fn retries_detection_of_openshift() {
    for (is_openshift, expected_user) in [(true, Value::Null), (false, json!(65532))] {
        let case = Case::new(("GET", "/apis/security.openshift.io"), 2, 503, "{}");
        if is_openshift {
            case.create(DEFINITIONS, &security_group_definition());
        }
        // Images are not pre-pulled on the simulator's own nodes.
        case.create("/api/v1/nodes", &json!({"metadata": {"name": "real"}}));
        let job = json!({"name": "pull", "namespace": "n", "qps": 50, "burst": 50, "preLoadImages": true,
            "objects": [{"objectTemplate": "pod.yml"}]});
        case.kperf
            .write("config.yml", &json!({"jobs": [job]}).to_string());
        case.kperf.run(&RUN).assert_exit_code(0);

        assert!(case.matched.load(Ordering::SeqCst) > 2);
        let bodies = case.request_bodies.lock().unwrap().clone();
        let body = bodies.iter().find(|body| body.contains("\"DaemonSet\""));
        let daemon_set: Value = serde_json::from_str(body.unwrap()).unwrap();
        let context = &daemon_set["spec"]["template"]["spec"]["containers"][1]["securityContext"];
        assert_eq!(context["runAsNonRoot"], true);
        assert_eq!(context["runAsUser"], expected_user);
    }
}

#[test]
fn retries_requests_outside_the_measurement() {
    let request = json!({"verb": "list", "manifest": {"apiVersion": "v1", "kind": "ConfigMap"}});
    let profile = json!({"version": 1, "spec": {"total": 3, "requests": [{"request": request}]}});
    for (request, status, command) in [
        (("GET", "/api/v1"), 429, "run load.yml"),
        (("GET", "/api/v1"), 503, "run load.yml --dry-run"),
        (("GET", "/api/v1"), 429, "run config.yml"),
        (
            ("GET", "/metrics"),
            502,
            "run load.yml --threshold server_answered>0",
        ),
        (
            ("POST", "/selfsubjectaccessreviews"),
            500,
            "run load.yml --dry-run",
        ),
        (("GET", "/configmaps"), 429, "rg delete"),
    ] {
        let case = Case::new(request, 2, status, "{}");
        case.kperf.write("load.yml", &profile.to_string());
        let mut args: Vec<&str> = command.split(' ').collect();
        args.push("--kubeconfig=proxy.kubeconfig");
        case.kperf.run(&args).assert_exit_code(0);
        assert!(case.matched.load(Ordering::SeqCst) > 2, "{command}");
    }
}
