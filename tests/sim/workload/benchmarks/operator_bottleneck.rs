//! The cause of a slow controller in runs, searches and comparisons. Unit tests of the plugin cover the rules for each cause.

use std::{
    fs,
    time::{Duration, Instant},
};

use kperf_tests::{
    queue_controller::{QueueController, Settings},
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

use super::operator_benchmark::Testbed;

/// The controller sustains 5 objects per second.
const THROTTLED: Settings = Settings {
    limiter_wait: Duration::from_millis(200),
    has_limiter_metric: true,
    throttled_reconciles: None,
    spare_workers: 0,
    grace_period: Duration::ZERO,
    prefix: "",
};
const CONCLUSION: &str = "a client-side rate limit (queue `widget`)";

fn start(settings: Settings) -> (Testbed, QueueController) {
    let mut testbed = Testbed::new();
    let controller = QueueController::start(&testbed.sim.kubeconfig, settings);
    testbed.file.as_object_mut().unwrap().remove("update");
    (testbed.file["count"], testbed.file["rate"]) = (json!(12), json!(20));
    testbed.file["metrics"] = json!({"url": controller.endpoint.url()});
    (testbed, controller)
}

fn causes<'a>(report: &'a Value, name: &str) -> Vec<&'a str> {
    let metrics = metrics(report, name).into_iter();
    metrics
        .filter_map(|metric| metric["labels"]["cause"].as_str())
        .collect()
}

fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn growing_backlog_names_a_rate_limit_from_prefixed_metrics() {
    let (testbed, _controller) = start(Settings {
        prefix: "kubevirt_",
        ..THROTTLED
    });
    let flags = [
        "--set=count=80",
        "--set=rate=10",
        "--output=html=r.html",
        "--output=markdown=r.md",
    ];
    let (output, report) = testbed.run("run", &flags, 0);
    let labels = [("cause", "rate_limit"), ("queue", "widget")];
    assert_eq!(
        metric(&report, "controller_bottleneck", &labels),
        Some(1.0),
        "{}",
        output.stdout
    );
    assert!(metric(&report, "queue_work", &[("queue", "widget")]) >= Some(0.2));
    assert_eq!(
        metrics(&report, "queue_work").len(),
        1,
        "an inactive queue is omitted"
    );
    assert_eq!(
        metric(&report, "controller_queue_wait", &[]).map(|wait| wait > 0.0),
        Some(true)
    );
    let read = |name| fs::read_to_string(testbed.kperf.path(name)).unwrap();
    for text in [unwrapped(&output.stdout), read("r.html"), read("r.md")] {
        for expected in [
            "Queues",
            "workers busy",
            "a client-side rate limit (queue",
            "more workers will not help",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }
}

#[test]
fn one_run_without_the_limiters_metric_names_only_candidates() {
    let (mut testbed, _controller) = start(Settings {
        has_limiter_metric: false,
        ..THROTTLED
    });
    // Without a rate, only the threshold shows that the controller is too slow.
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 200ms"]);
    let (output, report) = testbed.run("run", &["--set=rate=0", "--set=count=30"], 3);
    assert_eq!(causes(&report, "controller_bottleneck"), [""; 0]);
    let candidates = causes(&report, "controller_bottleneck_candidate");
    assert!(
        candidates.starts_with(&["workers", "rate_limit"]),
        "{}",
        output.stdout
    );
    // On a saturated machine, the advice is to use idle cores.
    let summary = unwrapped(&output.stdout);
    assert!(
        summary.contains("use `kperf-host search`") || summary.contains("CPU was saturated"),
        "{summary}"
    );

    testbed.file["thresholds"] = json!(["create_to_ready p50 < 1h"]);
    let (output, _) = testbed.run("run", &["--set=rate=0"], 0);
    assert!(!output.stdout.contains("Bottleneck"), "{}", output.stdout);
}

#[test]
fn summary_names_unfinished_objects_once() {
    let (testbed, _controller) = start(THROTTLED);
    let (output, _) = testbed.run("run", &["--set=count=30", "--set=timeout=1s"], 3);
    let summary = unwrapped(&output.stdout);
    assert!(summary.contains("Bottleneck: "), "{summary}");
    let mentions = summary.matches("objects were not ready").count();
    assert_eq!(mentions, 1, "{summary}");
}

#[test]
fn healthy_controller_has_queues_but_no_bottleneck() {
    let (testbed, _controller) = start(Settings::default());
    let (output, report) = testbed.run("run", &[], 0);
    assert!(output.stdout.contains("Queues"), "{}", output.stdout);
    assert_eq!(causes(&report, "controller_bottleneck"), [""; 0]);
}

/// The backlog grows until the first object is ready, but no item waits for a worker.
#[test]
fn slow_reconciles_with_spare_workers_are_no_bottleneck() {
    let (testbed, _controller) = start(Settings {
        limiter_wait: Duration::from_secs(2),
        spare_workers: 20,
        ..THROTTLED
    });
    let (output, report) = testbed.run("run", &["--set=count=20", "--set=rate=10"], 0);
    assert!(metric(&report, "queue_work", &[]) >= Some(2.0));
    assert!(!output.stdout.contains("Bottleneck"), "{}", output.stdout);
}

#[test]
fn failed_window_names_the_cause() {
    // The median of the whole run is fast, and no item waits for a worker.
    let (mut testbed, _controller) = start(Settings {
        limiter_wait: Duration::from_secs(3),
        throttled_reconciles: Some(5),
        spare_workers: 11,
        ..THROTTLED
    });
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 2s over 1s"]);
    let (output, report) = testbed.run("run", &["--set=rate=4"], 3);
    let causes = causes(&report, "controller_bottleneck");
    assert_eq!(causes, ["rate_limit"], "{}", output.stdout);
}

#[test]
fn slow_deletes_do_not_hide_the_cause_of_slow_creates() {
    let (mut testbed, _controller) = start(Settings {
        limiter_wait: Duration::from_millis(1500),
        grace_period: Duration::from_secs(6),
        ..THROTTLED
    });
    testbed.file["manifest"]["metadata"]["finalizers"] = json!(["example.com/widget"]);
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 500ms"]);
    let (output, report) = testbed.run("run", &["--set=count=4"], 3);
    let causes = causes(&report, "controller_bottleneck");
    assert_eq!(causes, ["rate_limit"], "{}", output.stdout);
}

#[test]
fn idle_period_does_not_lower_the_utilisation() {
    let (testbed, _controller) = start(THROTTLED);
    let started = Instant::now();
    let (_, report) = testbed.run("run", &["--set=count=2", "--set=idle=3s"], 0);
    let max_seconds_with_load = started.elapsed().as_secs_f64() - 3.0;
    let [work, busy_workers] =
        ["queue_work", "queue_busy_workers"].map(|name| metric(&report, name, &[]).unwrap());
    assert!(
        busy_workers >= 2.0 * work / max_seconds_with_load,
        "{busy_workers} workers, two reconciles of {work} s in {max_seconds_with_load} s"
    );
}

#[test]
fn search_names_the_cause() {
    let (mut testbed, _controller) = start(THROTTLED);
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 200ms"]);
    // The first step runs whatever the timeout.
    let (output, report) = testbed.run("search", &["--from=20", "--step=1s", "--timeout=1s"], 3);
    assert_eq!(
        causes(&report, "controller_bottleneck"),
        ["rate_limit"],
        "{}",
        output.stdout
    );
    let summary = unwrapped(&output.stdout);
    assert!(
        summary.contains(&format!("Bottleneck: {CONCLUSION}")),
        "{summary}"
    );
    assert!(summary.contains("workers busy 20/s widget"), "{summary}");
}

#[test]
fn comparisons_repeat_the_cause() {
    let (mut testbed, _controller) = start(THROTTLED);
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 200ms"]);
    for name in ["before.json", "after.json"] {
        testbed.run("run", &["--set=count=30"], 3);
        fs::rename(testbed.kperf.path("r.json"), testbed.kperf.path(name)).unwrap();
    }
    let flags = [
        "--vary=count=29,30",
        "--repeat=1",
        "--output=html=r.html",
        "--output=markdown=r.md",
    ];
    let (table, _) = testbed.run("run", &flags, 3);
    let read = |name| fs::read_to_string(testbed.kperf.path(name)).unwrap();
    for (text, start, end) in [
        (unwrapped(&table.stdout), "Conclusion", "RESULT"),
        (read("r.md"), "**Conclusion:**", "\n"),
        (read("r.html"), r#"<p class="headline">"#, "</p>"),
    ] {
        let (_, rest) = text.split_once(start).unwrap();
        let (conclusion, _) = rest.split_once(end).unwrap();
        for expected in [
            "variant passed: 2 of 2 runs failed",
            "a client-side rate limit",
        ] {
            assert!(conclusion.contains(expected), "{expected}: {conclusion}");
        }
    }
    let comparison = testbed.kperf.run(&["compare", "before.json", "after.json"]);
    for (output, scope) in [(table, "in all variants"), (comparison, "after the change")] {
        let text = unwrapped(&output.text());
        assert!(
            text.contains(&format!("bottleneck {scope}: {CONCLUSION}")),
            "{text}"
        );
    }
}
