//! The idle period of an operator benchmark, against a quiet controller and one that reconciles endlessly.

use kperf_tests::{
    report_assertions::{finding, metric},
    widget_controller::{self as planted, Behaviour, WidgetController},
};
use serde_json::{Value, json};

use super::operator_benchmark::Testbed;

const METRICS: [&str; 4] = ["idle_changes", "idle_reconciles", "idle_writes", "idle_cpu"];

fn idle_testbed(behaviour: Behaviour) -> (Testbed, WidgetController) {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(behaviour);
    testbed.file["idle"] = json!("2s");
    testbed.file["metrics"] = json!({"url": controller.metrics_url()});
    testbed.file["thresholds"] = json!(["idle_changes < 1"]);
    (testbed, controller)
}

fn idle_metrics(report: &Value) -> [Option<f64>; 4] {
    METRICS.map(|name| metric(report, name, &[]))
}

#[test]
fn quiet_controller_does_no_idle_work() {
    let (testbed, _controller) = idle_testbed(Behaviour::GenerationInStatus);
    let (_, report) = testbed.run("run", &[], 0);
    assert_eq!(idle_metrics(&report), [Some(0.0); 4]);
}

#[test]
fn endless_reconcile_fails_a_threshold() {
    let (testbed, _controller) = idle_testbed(Behaviour::ReconcilesEndlessly);
    let (output, report) = testbed.run("run", &[], 3);
    assert!(
        output.stdout.contains("FAIL  idle_changes < 1"),
        "{}",
        output.stdout
    );
    let [changes, reconciles, writes, cpu] = idle_metrics(&report).map(Option::unwrap);
    // A busy machine lowers the rate, and shifts some events into the period.
    let max_per_minute = 2.0 * 60.0 / planted::DELAY.as_secs_f64();
    for per_minute in [changes, reconciles] {
        assert!((1.0..max_per_minute).contains(&per_minute), "{per_minute}");
    }
    // One of the two requests of a reconcile is a write.
    assert!(
        (writes / reconciles - 1.0).abs() < 1e-6,
        "{writes} {reconciles}"
    );
    assert!(
        (cpu / reconciles - planted::CPU_SECONDS_PER_RECONCILE).abs() < 1e-6,
        "{cpu}"
    );
}

#[test]
fn idle_work_alone_does_not_fail_a_run() {
    let (mut testbed, _controller) = idle_testbed(Behaviour::ReconcilesEndlessly);
    let (_, report) = testbed.run("run", &["--set=metrics=null", "--set=thresholds=[]"], 0);
    let [changes, others @ ..] = idle_metrics(&report);
    assert!(changes > Some(0.0) && others == [None; 3], "{report}");

    // A limit on a metric that was not measured does not pass.
    testbed.file["thresholds"] = json!(["idle_writes < 1"]);
    testbed.run("run", &["--set=metrics=null", "--lenient"], 3);
}

#[test]
fn period_is_skipped_if_objects_are_not_ready() {
    let (testbed, _controller) = idle_testbed(Behaviour::NeverReady);
    let (_, report) = testbed.run("run", &["--set=timeout=1s", "--set=idle=1h"], 3);
    assert_eq!(idle_metrics(&report), [None; 4]);
    assert!(finding(&report, "objects-missing").is_some(), "{report}");
}

#[test]
fn search_evaluates_the_period_in_each_step() {
    let (testbed, _controller) = idle_testbed(Behaviour::ReconcilesEndlessly);
    let flags = ["--from=20", "--step=1s", "--timeout=1s"];
    let (_, report) = testbed.run("search", &flags, 3);
    let conclusion = report["answer"]["message"].as_str().unwrap();
    assert!(conclusion.contains("idle_changes"), "{conclusion}");
    assert!(
        metric(&report, "idle_changes", &[("part", "20/s")]) > Some(0.0),
        "{report}"
    );
}
