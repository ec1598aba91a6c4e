//! The growth of components during a flow, against endpoints with planted leaks.

use std::fs;

use kperf_tests::{
    Kperf, SimServer, kperf,
    metrics_endpoint::{MetricsEndpoint, planted_metrics},
    report_assertions::{assert_matches_schema, experiment_table, metric, metrics},
};
use serde_json::{Value, json};

const RATE: f64 = 25.0;
const KIB: f64 = 1024.0;
const BASE_HEAP: f64 = 20.0 * KIB * KIB;
/// The objects between two garbage collections.
const OBJECTS_PER_COLLECTION: f64 = 10.0;

/// A simulator whose audit log tells the endpoints how far a run is.
struct Testbed {
    kperf: Kperf,
    sim: SimServer,
}

impl Testbed {
    fn new() -> Self {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
        Self { kperf, sim }
    }

    /// Serves the gauges that `gauges` returns for the audit log so far.
    fn endpoint(&self, gauges: impl Fn(&str) -> String + Send + Sync + 'static) -> MetricsEndpoint {
        let log = self.kperf.path("audit.log");
        MetricsEndpoint::start(move |request| {
            // The first of two equal series counts.
            gauges(&fs::read_to_string(&log).unwrap()) + &planted_metrics(request, 0.1, 50 << 20)
        })
    }

    /// `gauges` takes the number of deleted objects.
    fn component(&self, gauges: fn(f64) -> String) -> MetricsEndpoint {
        self.endpoint(move |log| gauges(count_writes(log, "delete")))
    }

    #[track_caller]
    fn run(&self, file: &Value, flags: &[&str], exit_code: i32) -> (String, Value) {
        self.kperf.write("flow.yaml", &file.to_string());
        let kubeconfig = self.sim.kubeconfig();
        let arguments = [
            "run",
            "flow.yaml",
            "--kubeconfig",
            kubeconfig,
            "--output=json=r.json",
        ];
        let output = self.kperf.run(&[&arguments[..], flags].concat());
        let summary = output.assert_exit_code(exit_code).stdout;
        (summary, self.kperf.json("r.json"))
    }
}

fn count_writes(log: &str, verb: &str) -> f64 {
    let verb = format!(r#""verb":"{verb}""#);
    let writes = log.lines().filter(|line| line.contains(&verb));
    writes.filter(|line| line.contains("/configmaps")).count() as f64
}

/// The live heap at the latest garbage collection, with some noise.
fn live_heap(objects: f64, retained: impl Fn(f64) -> f64) -> f64 {
    let collections = (objects / OBJECTS_PER_COLLECTION).floor();
    BASE_HEAP + retained(collections * OBJECTS_PER_COLLECTION) + collections % 3.0 * 10.0 * KIB
}

fn leaky(objects: f64) -> String {
    let (goroutines, heap) = (40.0 + objects, live_heap(objects, |n| 10.0 * KIB * n));
    format!("go_goroutines {goroutines}\ngo_gc_heap_live_bytes {heap}\nprocess_open_fds 9\n")
}

/// Retains 1.6 KiB per object, as client-go's cache of Events does.
fn healthy(objects: f64) -> String {
    let (goroutines, heap) = (40.0 + objects % 4.0, live_heap(objects, |n| 1.6 * KIB * n));
    format!("go_goroutines {goroutines}\ngo_gc_heap_live_bytes {heap}\n")
}

fn full_cache(objects: f64) -> String {
    let heap = live_heap(objects, |n| 100.0 * KIB * n.min(150.0));
    format!("go_gc_heap_live_bytes {heap}\n")
}

/// Exposes only the goal of its collector, as a program with the default collectors of client_golang does.
fn leaky_with_goal(objects: f64) -> String {
    let goal = 4.0 * live_heap(objects, |n| 10.0 * KIB * n);
    format!("go_memstats_next_gc_bytes {goal}\ngo_gc_gogc_percent 300\n")
}

fn leaky_without_go(objects: f64) -> String {
    let memory = BASE_HEAP + 100.0 * KIB * objects;
    format!("process_resident_memory_bytes {memory}\nprocess_open_fds {objects}\n")
}

fn restarting(objects: f64) -> String {
    let (goroutines, is_new) = (objects % 200.0, objects >= 200.0);
    let cpu = if is_new { 0.0 } else { 500.0 };
    format!("go_goroutines {goroutines}\nprocess_cpu_seconds_total {cpu}\n")
}

fn flow(controller: &MetricsEndpoint, duration: &str) -> Value {
    json!({
        "operator": "ConfigMaps", "rate": RATE, "duration": duration, "lifetime": "100ms", "ready": {"field": "/metadata/uid"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
        "metrics": {"url": controller.url(), "interval": "300ms"},
    })
}

fn growth(report: &Value, component: &str, of: &str) -> Option<f64> {
    let labels = [("component", component), ("of", of)];
    metric(report, "component_growth", &labels)
}

/// Returns the start of each warning about a growth, which names the component and the resource.
fn warnings(report: &Value) -> Vec<&str> {
    let findings = report["findings"].as_array().unwrap().iter();
    let warnings = findings.filter(|finding| finding["code"] == "observe/growth");
    let subjects =
        warnings.filter_map(|finding| Some(finding["message"].as_str()?.split_once(" grew")?.0));
    subjects.collect()
}

#[test]
fn flow_finds_planted_leaks_and_fails_only_if_asked() {
    let testbed = Testbed::new();
    let controller = testbed.component(leaky);
    let others = [
        ("healthy", testbed.component(healthy)),
        ("cache", testbed.component(full_cache)),
        ("goal", testbed.component(leaky_with_goal)),
        ("native", testbed.component(leaky_without_go)),
        ("restarting", testbed.component(restarting)),
    ];
    let mut file = flow(&controller, "16s");
    file["observe"] = Value::from_iter(
        (others.iter())
            .map(|(name, other)| json!({"name": name, "url": other.url(), "interval": "300ms"})),
    );
    file["thresholds"] = json!([r#"component_growth{component="healthy",of="heap"} < 4Mi"#]);
    let (summary, report) = testbed.run(&file, &["-o", "r.html", "-o", "markdown=r.md"], 0);

    assert_matches_schema(&report);
    for (component, of, per_object) in [
        ("controller", "goroutines", 1.0),
        ("controller", "heap", 10.0 * KIB),
        ("healthy", "heap", 1.6 * KIB),
        ("goal", "heap", 10.0 * KIB),
        ("native", "memory", 100.0 * KIB),
        ("native", "files", 1.0),
    ] {
        let ratio = growth(&report, component, of).map(|value| value / 1000.0 / per_object);
        let is_close = ratio.is_some_and(|ratio| (0.7..1.3).contains(&ratio));
        assert!(is_close, "{component} {of}: {ratio:?}\n{summary}");
    }
    assert_eq!(growth(&report, "controller", "files"), Some(0.0));
    assert!(growth(&report, "cache", "heap").unwrap().abs() < KIB * KIB);
    assert_eq!(growth(&report, "restarting", "goroutines"), None);
    assert_eq!(
        warnings(&report),
        [
            "component controller: the number of goroutines",
            "component controller: the live heap",
            "component goal: the live heap",
            "component native: the memory",
            "component native: the number of open files",
        ]
    );
    let read = |name| fs::read_to_string(testbed.kperf.path(name)).unwrap();
    for text in [summary, read("r.html"), read("r.md")] {
        assert!(text.contains("the live heap grew by"), "{text}");
        assert!(text.contains("healthy heap"), "{text}");
    }

    assert_thresholds_use_the_interval(&testbed.kperf, &report);
    assert_gate_needs_a_named_tolerance(&testbed.kperf, &report);
}

fn assert_thresholds_use_the_interval(kperf: &Kperf, report: &Value) {
    let heap = growth(report, "controller", "heap").unwrap().ceil();
    for (limit, exit_code, result) in [
        ("20Mi".to_owned(), 0, "RESULT: PASS"),
        (heap.to_string(), 3, "RESULT: INCONCLUSIVE"),
        ("4Mi".to_owned(), 3, "RESULT: FAIL"),
    ] {
        let threshold =
            format!(r#"component_growth{{component="controller",of="heap"}} <= {limit}"#);
        let output = kperf.run(&["merge", "r.json", "--threshold", &threshold]);
        let summary = output.assert_exit_code(exit_code).stdout;
        assert!(summary.contains(result), "{summary}");
        let has_advice = summary.contains("client-go");
        assert_eq!(has_advice, result.ends_with("INCONCLUSIVE"), "{summary}");
    }
}

/// The baseline has the same results as the candidate, except that nothing grows.
fn assert_gate_needs_a_named_tolerance(kperf: &Kperf, report: &Value) {
    for (side, factor) in [("before", 0.0), ("after", 1.0)] {
        for run in 0..3 {
            let mut report = report.clone();
            report["run_id"] = json!(format!("{side}{run}"));
            for metric in report["metrics"].as_array_mut().unwrap() {
                if metric["name"] == "component_growth" {
                    let noise = 1.0 + f64::from(run) / 100.0;
                    metric["value"] = json!(metric["value"].as_f64().unwrap() * factor * noise);
                }
            }
            kperf.write(&format!("{side}/{run}.json"), &report.to_string());
        }
    }
    for (flags, exit_code) in [(&[][..], 0), (&["--tolerance", "growth 50%"][..], 3)] {
        let arguments = [&["compare"], flags, &["before", "--", "after"]].concat();
        let summary = kperf.run(&arguments).assert_exit_code(exit_code).stdout;
        assert_eq!(
            summary.contains("RESULT: FAIL"),
            exit_code == 3,
            "{summary}"
        );
    }
}

#[test]
fn short_flow_has_no_growth_and_cannot_pass_a_threshold_on_it() {
    let testbed = Testbed::new();
    let controller = testbed.component(leaky);
    let mut file = flow(&controller, "1s");
    file["thresholds"] = json!([r#"component_growth{of="files"} < 10"#]);
    let (summary, report) = testbed.run(&file, &[], 3);
    assert!(metrics(&report, "component_growth").is_empty());
    assert!(report.to_string().contains("a longer flow"), "{summary}");
    assert!(summary.contains("RESULT: INCONCLUSIVE"), "{summary}");
}

#[test]
fn threshold_needs_a_resource_and_its_unit() {
    let testbed = Testbed::new();
    let mut file = flow(&testbed.component(leaky), "1s");
    for (threshold, problem) in [
        ("component_growth < 10", "needs the label `of`"),
        (r#"component_growth{of="stack"} < 10"#, "goroutines, heap"),
        (r#"component_growth{of="files"} < 1Mi"#, "not bytes"),
    ] {
        file["thresholds"] = json!([threshold]);
        let kperf = &testbed.kperf;
        kperf.write("flow.yaml", &file.to_string());
        let output = kperf.run(&["validate", "flow.yaml"]).assert_exit_code(2);
        assert!(output.text().contains(problem), "{}", output.text());
    }
}

#[test]
fn varied_count_gives_the_memory_per_existing_object() {
    const PER_OBJECT: f64 = 80.0 * KIB;
    let testbed = Testbed::new();
    // The memory stays at its peak until the next run creates its namespace.
    let controller = testbed.endpoint(|log| {
        let is_in_run = |line: &&str| {
            let event: Value = serde_json::from_str(line).unwrap_or_default();
            event["verb"] != "create" || event["objectRef"]["resource"] != "namespaces"
        };
        let run = Vec::from_iter(log.lines().rev().take_while(is_in_run));
        let memory = BASE_HEAP + PER_OBJECT * count_writes(&run.join("\n"), "create");
        format!("process_resident_memory_bytes {memory}\n")
    });
    let mut file = flow(&controller, "1s");
    (file["rate"], file["count"]) = (json!(0), json!(1));
    let keys = file.as_object_mut().unwrap();
    keys.retain(|key, _| key != "lifetime" && key != "duration");
    let (summary, report) = testbed.run(&file, &["--vary=count=10,40,80", "--repeat=1"], 0);
    let table = experiment_table(&report);
    let mut slopes = table["slopes"].as_array().unwrap().iter();
    let has_slope = slopes.any(|slope| (slope["slope"].as_f64().unwrap() - PER_OBJECT).abs() < 1.0);
    assert!(has_slope, "{summary}");
    assert!(summary.contains("grows by 80.0 KiB"), "{summary}");
}
