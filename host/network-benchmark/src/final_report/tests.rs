use kperf_results::terminal_summary::{Style, render_report};
use net::{Address, NetworkRun, Reading, RunEnd, TaskRecord, TaskState, WorkerInfo};

use super::*;

fn run(values: &[(&str, f64)]) -> NetworkRun {
    let paths = ["pod", "host"];
    let workers: Vec<_> = [("a", "x"), ("b", "y")]
        .map(|(name, zone)| WorkerInfo {
            name: name.to_owned(),
            addresses: paths
                .map(|path| Address {
                    path: path.to_owned(),
                    host: "10.0.0.1".to_owned(),
                })
                .into(),
            hostname: format!("node-{name}"),
            zone: zone.to_owned(),
            network_namespace: String::new(),
        })
        .into();
    let task = |(sample, (path, value)): (u32, &(&str, f64))| {
        let mut record = TaskRecord::pending(net::TaskKey {
            client: "a".to_owned(),
            server: "b".to_owned(),
            path: (*path).to_owned(),
            variant: String::new(),
            sample,
        });
        record.state = TaskState::Done;
        record.started_unix_ms = Some(1_000);
        record.ended_unix_ms = Some(5_000);
        record.readings.push(Reading {
            name: "latency_mean_seconds".to_owned(),
            value: *value,
            unit: "seconds".to_owned(),
            labels: [("path".to_owned(), "one_way".to_owned())].into(),
        });
        record
    };
    NetworkRun {
        restored_tasks: 0,
        criteria: kperf_network::StoredCriteria::default(),
        benchmark: "qperf-tcp".to_owned(),
        main_metric: "latency_mean_seconds".to_owned(),
        workers,
        lost: Vec::new(),
        tasks: (1..).zip(values).map(task).collect(),
        end: RunEnd::Complete,
    }
}

fn conclude_with(run: &NetworkRun, tolerance: &str) -> Conclusion {
    let facts = RunMetadata {
        run_id: "r1".to_owned(),
        description: String::new(),
        labels: Vec::new(),
        server: String::new(),
        environment: Vec::new(),
        plugins: Vec::new(),
        start: std::time::UNIX_EPOCH + Duration::from_secs(1),
    };
    let criteria = PassCriteria {
        thresholds: Vec::new(),
        tolerances: vec![tolerance.parse().unwrap()],
        fail_on_inconclusive: true,
    };
    conclude(&facts, run, &criteria, false, &Shutdown::default())
}

fn summary_text(conclusion: &Conclusion) -> String {
    render_report(&conclusion.displayed, Style::default())
}

#[test]
fn summary_shows_confidence_intervals_failures_and_nodes() {
    let mut run = run(&[("pod", 1.0), ("pod", 1.2), ("pod", 1.0), ("host", 1.0)]);
    for task in &mut run.tasks[2..] {
        task.readings.clear();
        task.state = TaskState::Failed;
        task.error = Some(net::ToolError::new("server_busy", "busy"));
    }
    let text = summary_text(&conclude_with(&run, "pod within 10% of host"));
    for part in [
        "Network   qperf-tcp latency_mean_seconds by pod\n",
        "mean of 2 samples",
        "  1.10 ±1.27 s (partial)\n",
        "  server_busy\n",
        "on node-b in y\n",
        "  NOT EVALUATED  pod within 10% of host",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn summary_lists_pairs_if_matrix_is_too_wide() {
    let mut run = run(&[("pod", 1.0); 12]);
    for (number, task) in run.tasks.iter_mut().enumerate() {
        task.key.server = format!("w{number}");
    }
    let text = summary_text(&conclude_with(&run, "pod within 10% of host"));
    assert!(
        text.contains("  a → w9            1.00 s\n  a → w10           1.00 s\n"),
        "{text}"
    );
}

#[test]
fn tolerance_is_evaluated_as_threshold_and_sets_exit_code() {
    let run = run(&[("pod", 0.000_12), ("host", 0.000_1)].repeat(2));
    let passed = conclude_with(&run, "pod within 25% of host");
    assert_eq!(passed.exit, Exit::Success);
    assert_eq!(passed.summary.length_ns, 4_000_000_000);
    let text = summary_text(&passed);
    assert!(
        text.contains("\n  PASS  pod within 25% of host: a → b   120%\n"),
        "{text}"
    );
    assert!(text.contains("120us vs 100us (+20.0 %)"), "{text}");
    let failed = conclude_with(&run, "pod within 10% of host");
    assert_eq!(failed.exit, Exit::NotPassed);
    let threshold = &failed.summary.thresholds[0];
    assert_eq!(threshold.expression, "pod within 10% of host: a → b");
    assert!((threshold.measured.unwrap() - 1.2).abs() < 1e-9);
    assert_eq!((threshold.limit, threshold.passed), (1.1, false));
    let unmeasured = conclude_with(&run, "service within 10% of host");
    assert_eq!(unmeasured.exit, Exit::NotPassed);
    assert_eq!(unmeasured.summary.thresholds[0].measured, None);
    assert_eq!(
        unmeasured.summary.findings[0].code,
        "network/tolerance-not-measured"
    );
}

#[test]
fn tolerance_inside_the_confidence_interval_is_inconclusive() {
    let run = run(&[
        ("pod", 1.0),
        ("pod", 1.2),
        ("pod", 1.4),
        ("host", 1.0),
        ("host", 1.1),
    ]);
    let conclusion = conclude_with(&run, "pod within 20% of host");
    let text = summary_text(&conclusion);
    assert_eq!(text.matches("uncertain").count(), 1, "{text}");
    assert_eq!(
        conclusion.summary.answer.outcome(),
        Some(report::Outcome::Inconclusive)
    );
    assert_eq!(
        conclude_with(&run, "pod within 200% of host").exit,
        Exit::Success
    );
}

#[test]
fn distinguishes_missing_samples_from_unmeasured_pairs() {
    let mut run = run(&[("pod", 1.0), ("pod", 1.0), ("host", 1.0)]);
    let mut fail = |index: usize| {
        run.tasks[index].state = TaskState::Failed;
        run.tasks[index].readings.clear();
        let conclusion = conclude_with(&run, "pod within 10% of host");
        assert_eq!(conclusion.summary.answer.outcome, "incomplete");
        conclusion.summary.answer.message
    };
    assert_eq!(
        fail(0),
        "some samples are missing, but each worker pair was measured"
    );
    assert_eq!(fail(1), "some worker pairs could not be measured");
}

#[test]
fn cancelled_samples_are_not_failures() {
    let mut run = run(&[("pod", 1.0), ("pod", 1.0), ("host", 1.0)]);
    run.end = RunEnd::Stopped;
    for task in &mut run.tasks[1..] {
        task.readings.clear();
        task.state = TaskState::Cancelled;
        task.error = Some(net::ToolError::new("cancelled", "the run was stopped"));
    }
    let conclusion = conclude_with(&run, "pod within 10% of host");
    assert_eq!(conclusion.exit, Exit::Interrupted);
    let values = |name: &str| -> Vec<(&str, f64)> {
        let metrics = conclusion.summary.metrics.iter();
        metrics
            .filter(|metric| metric.name == name)
            .map(|metric| (&*metric.labels["traffic_path"], metric.value))
            .collect()
    };
    assert!(values("network_error").is_empty());
    assert_eq!(values("network_success"), [("pod", 1.0)]);
    assert_eq!(
        values("network_cancelled_samples"),
        [("host", 1.0), ("pod", 1.0)]
    );
    let text = summary_text(&conclusion);
    for part in [
        "1.00 s (partial)\n",
        "  cancelled\n",
        "2 of 3 samples cancelled: the run was stopped",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert!(!text.contains("error:"), "{text}");
}

#[test]
fn names_missing_program_once() {
    let mut run = run(&[("pod", 1.0), ("host", 1.0)]);
    for task in &mut run.tasks {
        task.readings.clear();
        task.state = TaskState::Failed;
        task.error = Some(net::ToolError::new(
            "not_installed",
            "on b: qperf not found in PATH",
        ));
    }
    let conclusion = conclude_with(&run, "pod within 10% of host");
    assert_eq!(conclusion.exit, Exit::Failure);
    let text = summary_text(&conclusion);
    // A threshold has its own reason for not being evaluated.
    let findings: String = text
        .split("\n\n")
        .filter(|block| !block.starts_with("Thresholds"))
        .collect();
    assert_eq!(findings.matches("qperf not found").count(), 1, "{text}");
    assert!(text.contains("install the program"), "{text}");
}

#[test]
fn metrics_have_placement_labels_and_keep_tool_labels() {
    let conclusion = conclude_with(
        &run(&[("pod", 1.0), ("host", 1.0)]),
        "pod within 1% of host",
    );
    let labels_for = |path: &str| {
        let mut metrics = conclusion.summary.metrics.iter().filter(|metric| {
            metric.name == "network_latency_mean_seconds" && metric.labels["traffic_path"] == path
        });
        let labels = metrics.next().unwrap().labels.clone();
        assert!(metrics.next().is_none());
        labels
    };
    let labels = labels_for("pod");
    assert_eq!(labels["path"], "one_way");
    assert_eq!(labels["placement"], "other_zone");
    assert_eq!(labels["same_node"], "false");
    assert_eq!(
        (&*labels["client_host"], &*labels["server_zone"]),
        ("node-a", "y")
    );
    labels_for("host");
}

#[test]
fn omits_placement_labels_when_worker_nodes_are_unknown() {
    let mut run = run(&[("pod", 1.0), ("host", 1.0)]);
    for worker in &mut run.workers {
        worker.hostname.clear();
        worker.zone.clear();
    }
    let conclusion = conclude_with(&run, "pod within 1% of host");
    let keys: Vec<_> = conclusion
        .summary
        .metrics
        .iter()
        .flat_map(|metric| metric.labels.keys())
        .map(|name| &**name)
        .collect();
    assert!(keys.contains(&"client_worker"));
    assert!(!keys.contains(&"same_node") && !keys.contains(&"placement"));
}
