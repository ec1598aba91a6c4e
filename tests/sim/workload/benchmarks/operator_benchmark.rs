//! Operator benchmarks against a controller with known delays and metrics.

use std::fs;

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, ProcessOutput, SimServer, kperf, repo_root,
    report_assertions::{assert_matches_schema, distribution, finding, metric},
    service_proxy::ServiceProxy,
    widget_controller::{self as planted, Behaviour, WidgetController},
};
use serde_json::{Value, json};

const COUNT: u64 = 6;
const DISTRIBUTIONS: [&str; 3] = ["create_to_ready", "update_to_reconciled", "delete_to_gone"];

fn example() -> Value {
    let text = fs::read_to_string(repo_root().join("examples/operators/custom-resource.yaml"));
    let mut file = yaml::documents(&text.unwrap()).unwrap().remove(0);
    (file["count"], file["rate"]) = (json!(COUNT), json!(50));
    // Thresholds on latencies would assert speed.
    file["thresholds"] = json!([]);
    file
}

/// A simulator with the Widget CRD, and the example file without its setup and metrics.
pub(super) struct Testbed {
    pub(super) kperf: Kperf,
    pub(super) sim: SimServer,
    pub(super) file: Value,
}

impl Testbed {
    pub(super) fn new() -> Self {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
        let mut file = example();
        let setup = file.as_object_mut().unwrap().remove("setup").unwrap();
        file.as_object_mut().unwrap().remove("metrics");
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        let created = client.post(path, &setup[0]["manifest"]).unwrap();
        created.error_for_status().unwrap();
        Self { kperf, sim, file }
    }

    pub(super) fn start_controller(&self, behaviour: Behaviour) -> WidgetController {
        WidgetController::start(&self.sim.kubeconfig, behaviour)
    }

    #[track_caller]
    pub(super) fn run(
        &self,
        command: &str,
        flags: &[&str],
        exit_code: i32,
    ) -> (ProcessOutput, Value) {
        self.kperf.write("operator.yaml", &self.file.to_string());
        let args = [
            command,
            "operator.yaml",
            "--kubeconfig",
            self.sim.kubeconfig(),
            "--output",
            "json=r.json",
        ];
        let output = self.kperf.run(&[&args[..], flags].concat());
        (
            output.assert_exit_code(exit_code),
            self.kperf.json("r.json"),
        )
    }
}

#[track_caller]
pub(super) fn assert_all_delayed(report: &Value, count: u64) {
    for name in DISTRIBUTIONS {
        let distribution = distribution(report, name);
        assert_eq!(distribution["times"]["count"], count, "{distribution}");
        let min_ns = distribution["times"]["min_ns"].as_u64().unwrap();
        assert!(
            u128::from(min_ns) >= planted::DELAY.as_nanos(),
            "{distribution}"
        );
    }
}

#[track_caller]
fn assert_all_missing(report: &Value, name: &str, reasons: &[&str]) {
    let distribution = distribution(report, name);
    assert_eq!(distribution["missing"], COUNT, "{distribution}");
    assert_eq!(distribution["times"]["count"], 0, "{distribution}");
    let findings = report["findings"].as_array().unwrap().iter();
    let problems = findings.filter(|finding| finding["code"] == "objects-missing");
    let messages: Vec<&str> = problems
        .filter_map(|finding| finding["message"].as_str())
        .collect();
    let has_reasons = |message: &&str| reasons.iter().all(|reason| message.contains(reason));
    assert!(messages.iter().any(has_reasons), "{messages:?}");
}

#[test]
fn example_measures_the_planted_delay_and_metrics() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut testbed = Testbed {
        kperf,
        sim,
        file: example(),
    };
    let controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["metrics"]["url"] = json!(controller.metrics_url());
    testbed.file["metrics"]["interval"] = json!("100ms");
    // A pause lowers the lower bound of a latency, but not below the fastest request. The delay is checked below.
    testbed.file["thresholds"] = json!([
        "create_to_ready min >= 1us",
        "controller_peak_memory < 512MiB"
    ]);
    let (output, report) = testbed.run("run", &["--output", "html=r.html"], 0);

    assert_matches_schema(&report);
    assert_all_delayed(&report, COUNT);
    let reconciles = 3.0 * COUNT as f64;
    for (name, expected) in [
        (
            "controller_cpu",
            reconciles * planted::CPU_SECONDS_PER_RECONCILE,
        ),
        (
            "controller_cpu_per_object",
            3.0 * planted::CPU_SECONDS_PER_RECONCILE,
        ),
        ("controller_peak_memory", planted::PEAK_MEMORY_BYTES as f64),
        (
            "controller_peak_queue_depth",
            planted::PEAK_QUEUE_DEPTH as f64,
        ),
        (
            "controller_queue_wait",
            planted::QUEUE_SECONDS_PER_RECONCILE,
        ),
        ("controller_reconciles", reconciles),
        ("controller_reconcile_errors", COUNT as f64),
        (
            "controller_requests_per_object",
            3.0 * planted::REQUESTS_PER_RECONCILE as f64,
        ),
    ] {
        assert_eq!(metric(&report, name, &[]), Some(expected), "{name}");
    }
    assert_eq!(metric(&report, "controller_queue_retries", &[]), None);
    let warning = finding(&report, "controller-metrics").unwrap();
    assert!(warning.contains("workqueue_retries_total"), "{warning}");
    assert!(
        !output.stdout.contains("workqueue_retries_total"),
        "{output:?}"
    );
    for operation in ["create", "update", "delete"] {
        let throughput = metric(&report, "reconcile_throughput", &[("operation", operation)]);
        let max = COUNT as f64 / planted::DELAY.as_secs_f64();
        assert!(
            throughput > Some(0.0) && throughput <= Some(max),
            "{operation}: {throughput:?}"
        );
    }

    let headers = controller.scrapes().concat().join("\n").to_lowercase();
    assert!(
        headers.contains("user-agent") && !headers.contains("authorization"),
        "{headers}"
    );
    for name in ["update to reconciled", "6 requests"] {
        assert!(output.stdout.contains(name), "{}", output.stdout);
    }
    let html = fs::read_to_string(testbed.kperf.path("r.html")).unwrap();
    assert!(html.contains("Update to reconciled") && html.contains("Controller memory"));
    testbed
        .kperf
        .assert_no_leftovers(testbed.sim.kubeconfig(), report["run_id"].as_str());
}

#[test]
fn finds_observed_generation_in_a_condition_of_an_existing_namespace() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInCondition);
    let manifest = testbed
        .file
        .as_object_mut()
        .unwrap()
        .remove("manifest")
        .unwrap();
    testbed.kperf.write("widget.yaml", &manifest.to_string());
    testbed.file["file"] = json!("widget.yaml");
    let (_, report) = testbed.run("run", &["--namespace", "default"], 0);
    assert_all_delayed(&report, COUNT);
    let log = fs::read_to_string(testbed.kperf.path("audit.log")).unwrap();
    assert!(log.contains("/namespaces/default/widgets/widget-5"));
}

#[test]
fn pointer_to_a_condition_uses_its_observed_generation() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInCondition);
    testbed.file["ready"] =
        json!({"field": "/status/conditions/[type=Ready]/status", "equals": "True"});
    assert_all_delayed(&testbed.run("run", &[], 0).1, COUNT);
}

#[test]
fn summary_warns_about_a_missing_metric_that_the_user_needs() {
    let threshold = "--threshold=controller_queue_retries < 1";
    for (selectors, flags, code) in [
        (json!(["misspelt_total"]), &[][..], 0),
        (json!(null), &[threshold], 3),
    ] {
        let mut testbed = Testbed::new();
        let controller = testbed.start_controller(Behaviour::GenerationInStatus);
        testbed.file["metrics"] = json!({"url": controller.metrics_url(), "metrics": selectors});
        let (output, _) = testbed.run("run", flags, code);
        assert!(
            output.stdout.contains("workqueue_retries_total"),
            "{output:?}"
        );
    }
}

#[test]
fn second_replica_is_not_taken_for_a_restart() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::TwoReplicas);
    testbed.file["metrics"] = json!({"url": controller.metrics_url()});
    let (_, report) = testbed.run("run", &[], 0);
    assert_eq!(metric(&report, "controller_cpu", &[]), None);
    let warning = finding(&report, "controller-metrics").unwrap();
    assert!(warning.contains("several processes"), "{warning}");
}

#[test]
fn setup_keeps_existing_objects_and_dollar_signs() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    let client = Client::from_kubeconfig(&testbed.sim.kubeconfig).unwrap();
    let namespace = |name: &str| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"team": "a"}}});
    let created = client.post("/api/v1/namespaces", &namespace("shared"));
    created.unwrap().error_for_status().unwrap();
    let mut crd = example()["setup"][0]["manifest"].take();
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] =
        json!("$(A), $B or ^c$");
    testbed.file["setup"] = json!([
        {"manifest": crd},
        {"manifest": namespace("shared")},
        {"manifest": namespace("$namespace")},
        {"count": 2, "payload": 3, "rate": 100, "manifest": {
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index", "namespace": "shared"},
            "data": {"text": "$(POD_IP) $payload"},
        }},
    ]);
    let get = |path: &str| client.get(path).unwrap().error_for_status().unwrap().json();
    let existing = || {
        [
            "/api/v1/namespaces/shared",
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com",
        ]
        .map(get)
    };
    let before = existing();

    let (_, report) = testbed.run("run", &[], 0);
    assert_all_delayed(&report, COUNT);
    assert_eq!(existing(), before);
    testbed
        .kperf
        .assert_no_leftovers(testbed.sim.kubeconfig(), report["run_id"].as_str());

    let (_, report) = testbed.run("run", &["--keep"], 0);
    let run_id = report["run_id"].as_str().unwrap();
    let map = get("/api/v1/namespaces/shared/configmaps/map-1");
    assert_eq!(map["data"]["text"], "$(POD_IP) tem");
    let own = get(&format!("/api/v1/namespaces/operator-{run_id}"));
    assert_eq!(own["metadata"]["labels"]["team"], "a");
    // The ConfigMaps exist now.
    testbed.run("run", &[], 2);
    let cleanup = [
        "cleanup",
        "--run",
        run_id,
        "--kubeconfig",
        testbed.sim.kubeconfig(),
    ];
    testbed.kperf.run(&cleanup).assert_exit_code(0);
    assert_eq!(existing(), before);
}

#[test]
fn fails_without_a_controller() {
    let testbed = Testbed::new();
    let (_, report) = testbed.run("run", &["--set", "timeout=300ms"], 3);
    assert_all_missing(
        &report,
        "create_to_ready",
        &["6 of 6 objects were not ready", "has no condition Ready"],
    );
    assert_eq!(
        distribution(&report, "update_to_reconciled")["missing"],
        COUNT
    );
    assert_eq!(
        metric(&report, "reconcile_throughput", &[("operation", "create")]),
        Some(0.0)
    );
}

#[test]
fn keep_leaves_the_objects_that_were_not_ready() {
    let testbed = Testbed::new();
    let client = Client::from_kubeconfig(&testbed.sim.kubeconfig).unwrap();
    for (flags, remaining) in [(&[][..], 0), (&["--keep"], COUNT)] {
        testbed.run("run", &[&["--set", "timeout=300ms"], flags].concat(), 3);
        let widgets = client.get("/apis/example.com/v1/widgets").unwrap().json();
        assert_eq!(
            json!(widgets["items"].as_array().unwrap().len()),
            json!(remaining)
        );
    }
}

#[test]
fn timeout_names_the_reason_of_the_condition() {
    let testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::NeverReady);
    let (_, report) = testbed.run("run", &["--set", "timeout=4s"], 3);
    assert_all_missing(&report, "create_to_ready", &["NoCapacity"]);
}

#[test]
fn timeout_names_stale_generations_and_finalizers() {
    let testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::OnlyCreates);
    let (_, report) = testbed.run("run", &["--set", "timeout=4s", "--cleanup-timeout=1s"], 7);
    assert_all_missing(
        &report,
        "update_to_reconciled",
        &["observedGeneration 1, generation 2"],
    );
    assert_all_missing(&report, "delete_to_gone", &[planted::FINALIZER]);
}

#[test]
fn update_without_a_new_generation_has_no_latency() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["ready"] = json!({"field": "/status/phase", "equals": "Running"});
    testbed.file["update"] = json!({"spec": {"size": 1}});
    let (_, report) = testbed.run("run", &[], 3);
    assert_eq!(
        distribution(&report, "create_to_ready")["times"]["count"],
        COUNT
    );
    assert_all_missing(
        &report,
        "update_to_reconciled",
        &["metadata.generation of 6 of 6"],
    );
}

#[test]
fn conclusion_starts_with_the_cause_of_a_failed_run() {
    let testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    let (output, _) = testbed.run("run", &["--threshold=create_to_ready max < 1us"], 3);
    let expected = "Conclusion\n  threshold `create_to_ready max < 1us` failed\n";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
}

#[test]
fn scrapes_a_service_through_the_api_proxy_before_creating_objects() {
    let mut testbed = Testbed::new();
    testbed.file["metrics"] = json!({"service": "system/metrics:8080"});
    // The simulator has no proxy.
    let (output, _) = testbed.run("run", &[], 5);
    assert!(output.text().contains("cannot scrape"), "{}", output.text());
    let log = fs::read_to_string(testbed.kperf.path("audit.log")).unwrap();
    assert!(log.contains("/api/v1/namespaces/system/services/metrics:8080/proxy/metrics"));
    assert!(!log.contains("widget-0"));
}

#[test]
fn reports_metrics_that_the_api_proxy_serves() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::GenerationInStatus);
    let path = "/api/v1/namespaces/system/pods/manager:8080/proxy/stats";
    let proxy = ServiceProxy::start(&testbed.sim.kubeconfig, path, controller.metrics_port());
    testbed.sim.kubeconfig = testbed.kperf.write("proxy.kubeconfig", &proxy.kubeconfig());
    testbed.file["metrics"] = json!({"pod": "system/manager:8080", "path": "/stats"});
    let (_, report) = testbed.run("run", &[], 0);
    let reconciles = metric(&report, "controller_reconciles", &[]);
    assert_eq!(reconciles, Some(3.0 * COUNT as f64));
}

#[test]
fn unfinished_objects_bound_costs_and_throughput() {
    // A finished object is reconciled three times.
    let cost = 3.0 * planted::CPU_SECONDS_PER_RECONCILE;
    let run = |behaviour, timeout: &str, limit: f64, exit_code| {
        let mut testbed = Testbed::new();
        let controller = testbed.start_controller(behaviour);
        testbed.file["metrics"] = json!({"url": controller.metrics_url(), "controller": "widget"});
        testbed.file["timeout"] = json!(timeout);
        testbed.file["thresholds"] = json!([
            format!("controller_cpu_per_object < {limit}s"),
            format!("component_cpu_per_object < {limit}s"),
            "reconcile_throughput{operation=\"create\"} > 0.001",
        ]);
        testbed.run("run", &[], exit_code)
    };
    let is_marked = |output: &ProcessOutput| {
        let mut lines = output.stdout.lines();
        lines.any(|line| line.contains("ms CPU, ") && line.contains('≥'))
    };
    let (output, _) = run(Behaviour::GenerationInStatus, "60s", 1.05 * cost, 0);
    assert!(!is_marked(&output), "{}", output.stdout);

    // The measured cost is at most five sixths of the true cost.
    let (output, report) = run(Behaviour::IgnoresFirstObject, "3s", 0.95 * cost, 3);
    assert!(is_marked(&output), "{}", output.stdout);
    for index in 0..3 {
        let threshold = &report["thresholds"][index];
        let reason = threshold["reason"].as_str().unwrap_or_default();
        assert!(
            reason.ends_with("because some objects did not finish"),
            "{threshold}"
        );
    }
}

#[test]
fn invalid_files_are_rejected_with_line_and_key_before_any_write() {
    const VALID: &str = "\
operator: test
manifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: w-$index}}
ready: {condition: Ready}
timeout: 1s
update: {spec: {size: 2}}
metrics: {service: system/metrics:8080}
setup: [{wait: 1s}]
";
    let Testbed { kperf, sim, .. } = Testbed::new();
    let run = ["run", "o.yaml", "--kubeconfig", sim.kubeconfig()];
    for (correct, mistake, line, key) in [
        ("w-$index", "w", 2, "manifest"),
        ("kind: Widget", "kind: Gadget", 2, "manifest"),
        (
            "condition: Ready",
            "field: '/status/[type]'",
            3,
            "ready.field",
        ),
        ("timeout: 1s", "timeout: soon", 4, "timeout"),
        ("size: 2", "size: $size", 5, "update"),
        (
            "service: system/metrics:8080",
            "url: 'ftp://127.0.0.1/'",
            6,
            "metrics.url",
        ),
        ("wait: 1s", "file: none.yaml", 7, "setup[0].file"),
    ] {
        kperf.write("o.yaml", &VALID.replace(correct, mistake));
        let text = kperf.run(&run).assert_exit_code(2).text();
        assert!(
            text.contains(&format!("o.yaml:{line}:")) && text.contains(&format!("{key}: ")),
            "{text}"
        );
    }
    let text = kperf
        .run(&["validate", "o.yaml"])
        .assert_exit_code(2)
        .text();
    assert!(text.contains("o.yaml:7:"), "{text}");

    kperf.write("o.yaml", VALID);
    let preview = kperf
        .run(&[&run[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    assert!(
        preview
            .text()
            .contains("creates 100 objects at 10 per second"),
        "{}",
        preview.text()
    );
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    let is_write =
        |line: &&str| line.contains(r#""verb":"create""#) && !line.contains("accessreviews");
    // The only write is the test's own CRD.
    assert!(
        log.lines()
            .filter(is_write)
            .all(|line| line.contains("customresourcedefinitions")),
        "{log}"
    );
}

#[test]
fn update_that_leaves_objects_not_ready_fails() {
    let testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::FailsUpdates);
    let (_, report) = testbed.run("run", &["--set", "timeout=4s"], 3);
    assert_all_missing(&report, "update_to_reconciled", &["UpgradeFailed"]);
    let labels = [("operation", "update")];
    assert_eq!(metric(&report, "reconcile_throughput", &labels), Some(0.0));
}

#[test]
fn string_generations_and_children_do_not_affect_the_measurement() {
    for behaviour in [Behaviour::GenerationAsString, Behaviour::CreatesChildren] {
        let testbed = Testbed::new();
        let _controller = testbed.start_controller(behaviour);
        assert_all_delayed(&testbed.run("run", &[], 0).1, COUNT);
    }
}

#[test]
fn metrics_of_a_standby_replica_are_omitted() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::Standby);
    testbed.file["metrics"] = json!({"url": controller.metrics_url()});
    let (_, report) = testbed.run("run", &["--threshold=controller_peak_memory < 1GiB"], 3);
    assert_eq!(metric(&report, "controller_peak_memory", &[]), None);
    assert!(
        finding(&report, "controller-metrics")
            .unwrap()
            .contains("standby")
    );
}

#[test]
fn interrupted_run_keeps_its_samples_requests_and_metrics() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::GenerationInStatus);
    (testbed.file["count"], testbed.file["rate"]) = (json!(100_000), json!(10));
    testbed.file["metrics"] = json!({"url": controller.metrics_url()});
    let kperf = &testbed.kperf;
    kperf.write("operator.yaml", &testbed.file.to_string());
    let mut run = kperf.start(&[
        "run",
        "operator.yaml",
        "--output=json=r.json",
        "--kubeconfig",
        testbed.sim.kubeconfig(),
    ]);
    run.wait_until("twenty ready objects", || {
        let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
        log.contains("widget-20/status")
            .then_some(())
            .ok_or("fewer are ready".to_owned())
    });
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert!(distribution(&report, "create_to_ready")["times"]["count"].as_u64() > Some(0));
    assert!(report["overall"]["succeeded"].as_u64() >= Some(20));
    for name in ["controller_peak_memory", "controller_reconciles"] {
        assert!(
            metric(&report, name, &[("bound", "at-least")]).is_some(),
            "{name}"
        );
    }
}

#[test]
fn objects_that_were_not_due_fail_no_threshold_of_a_stopped_run() {
    const THRESHOLD: &str = "create_to_ready p99 < 10m";
    for stop in [
        "--timeout=2s",
        "--threshold=create_to_ready max < 1us abort",
    ] {
        let mut testbed = Testbed::new();
        let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
        (testbed.file["count"], testbed.file["rate"]) = (json!(10_000), json!(10));
        let kperf = &testbed.kperf;
        kperf.write("operator.yaml", &testbed.file.to_string());
        let target = testbed.sim.kubeconfig();
        let output = kperf.run(&[
            "run",
            "operator.yaml",
            stop,
            "--threshold",
            THRESHOLD,
            "--kubeconfig",
            target,
        ]);
        let text = output.text();
        let is_not_evaluated =
            |line: &str| line.contains("NOT EVALUATED") && line.contains(THRESHOLD);
        assert!(text.lines().any(is_not_evaluated), "{stop}: {text}");
        assert_eq!(
            text.contains("RESULT: FAIL"),
            stop.ends_with("abort"),
            "{text}"
        );
    }
}

#[test]
fn html_report_plots_created_ready_and_pending_objects() {
    let testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.run("run", &["--output", "html=r.html"], 0);
    let page = fs::read_to_string(testbed.kperf.path("r.html")).unwrap();
    for (line, last) in [("creates sent", COUNT), ("ready", COUNT), ("pending", 0)] {
        let start = format!(r#"data-name="{line}" data-values=""#);
        let values = page.split_once(&start).expect(line).1.split('"').next();
        let last_value = values.unwrap().lines().last().unwrap();
        assert_eq!(last_value, last.to_string(), "{line}");
    }
}
