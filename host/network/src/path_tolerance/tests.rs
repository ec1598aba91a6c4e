use super::*;
use crate::{
    benchmark_tool::{Reading, ToolError},
    finished_run::RunEnd,
    task::{TaskKey, TaskState},
    task_order::{WorkerInfo, tests},
};

fn worker(name: &str, node: &str, paths: &[&str]) -> WorkerInfo {
    tests::worker(name, node, "", paths)
}

fn task(client: &str, server: &str, path: &str, sample: u32, value: Option<f64>) -> TaskRecord {
    let mut record = TaskRecord::pending(TaskKey {
        client: client.to_owned(),
        server: server.to_owned(),
        path: path.to_owned(),
        variant: String::new(),
        sample,
    });
    match value {
        Some(value) => {
            for (name, unit) in [("bandwidth", "bits-per-second"), ("latency", "seconds")] {
                record.readings.push(Reading {
                    name: name.to_owned(),
                    value,
                    unit: unit.to_owned(),
                    labels: Default::default(),
                });
            }
            record.finish(TaskState::Done, None);
        }
        None => record.finish(
            TaskState::Failed,
            Some(ToolError::new("connection_refused", "no listener")),
        ),
    }
    record
}

fn run(workers: Vec<WorkerInfo>, tasks: Vec<TaskRecord>) -> NetworkRun {
    NetworkRun {
        restored_tasks: 0,
        criteria: crate::StoredCriteria::default(),
        benchmark: "b".to_owned(),
        main_metric: "bandwidth".to_owned(),
        workers,
        lost: Vec::new(),
        tasks,
        end: RunEnd::Complete,
    }
}

fn both_paths(pod: &[f64], host: &[f64]) -> NetworkRun {
    let paths = ["pod", "host"];
    let mut tasks = Vec::new();
    for (path, values) in [("pod", pod), ("host", host)] {
        for (sample, value) in (1..).zip(values) {
            tasks.push(task("a", "b", path, sample, Some(*value)));
        }
    }
    run(
        vec![worker("a", "m", &paths), worker("b", "n", &paths)],
        tasks,
    )
}

fn tolerance(text: &str) -> Tolerance {
    text.parse().unwrap()
}

#[test]
fn tolerance_round_trips_through_text_and_json() {
    for text in [
        "pod within 10% of host",
        "pod latency_p99_seconds within 12.5% of service",
        "a within 0% of b",
    ] {
        assert_eq!(tolerance(text).to_string(), text);
        let json = serde_json::to_string(&tolerance(text)).unwrap();
        assert_eq!(json, format!("{text:?}"));
        assert_eq!(
            serde_json::from_str::<Tolerance>(&json).unwrap(),
            tolerance(text)
        );
    }
    assert_eq!(tolerance("pod  within 10% of host").ratio, 0.1);
}

#[test]
fn parse_errors_explain_invalid_tolerances() {
    for (text, expected) in [
        ("", "`within` is missing"),
        ("pod < host", "`within` is missing"),
        ("pod within 10% host", "`of` is missing"),
        ("pod within 10 of host", "`10` is not a percentage"),
        ("pod within x% of host", "`x` is not a non-negative number"),
        (
            "pod within -5% of host",
            "`-5` is not a non-negative number",
        ),
        (
            "pod within nan% of host",
            "`nan` is not a non-negative number",
        ),
        (
            "pod within inf% of host",
            "`inf` is not a non-negative number",
        ),
        ("pod within 10% of pod", "compared with itself"),
        ("pod within 10% of host please", "unexpected syntax"),
        ("a b c within 10% of host", "unexpected syntax"),
    ] {
        let error = text.parse::<Tolerance>().unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
        assert!(error.contains("pod within 10% of host"), "{error}");
    }
}

#[test]
fn fails_if_network_path_trails_baseline_by_more_than_tolerance() {
    for (pod, passed) in [(120.0, true), (100.0, true), (90.0, true), (89.0, false)] {
        let checks = tolerance("pod within 10% of host").evaluate(&both_paths(&[pod], &[100.0]));
        assert_eq!(checks.len(), 1);
        assert_eq!(checks[0].passed(), passed, "{pod}");
        assert_eq!(checks[0].threshold, 0.9);
        assert_eq!(checks[0].measured_ratio(), Some(pod / 100.0));
        assert_eq!((&*checks[0].client, &*checks[0].server), ("a", "b"));
    }
    // For latencies, lower is better.
    for (pod, passed) in [(50.0, true), (110.0, true), (111.0, false)] {
        let run = both_paths(&[pod], &[100.0]);
        let checks = tolerance("pod latency within 10% of host").evaluate(&run);
        assert_eq!(checks[0].passed(), passed, "{pod}");
    }
}

#[test]
fn significance_depends_on_sample_count_and_spread() {
    let significant = |pod: &[f64], host: &[f64]| {
        let checks = tolerance("pod within 10% of host").evaluate(&both_paths(pod, host));
        match &checks[0].outcome {
            ToleranceOutcome::Compared { difference, .. } => difference.is_significant(),
            ToleranceOutcome::NotMeasured { reason } => panic!("{reason}"),
        }
    };
    assert_eq!(significant(&[100.0], &[100.0]), None);
    assert_eq!(
        significant(&[100.0, 101.0, 99.0], &[100.0, 101.0, 99.0]),
        Some(true)
    );
    assert_eq!(
        significant(&[80.0, 100.0, 90.0], &[100.0, 101.0, 99.0]),
        Some(false)
    );
}

#[test]
fn compares_by_node_when_network_paths_use_different_workers() {
    let workers = vec![
        worker("pod-m", "m", &["pod"]),
        worker("pod-n", "n", &["pod"]),
        worker("host-m", "m", &["host"]),
        worker("host-n", "n", &["host"]),
    ];
    let tasks = vec![
        task("pod-m", "pod-n", "pod", 1, Some(95.0)),
        task("pod-n", "pod-m", "pod", 1, Some(50.0)),
        task("host-m", "host-n", "host", 1, Some(100.0)),
        task("host-n", "host-m", "host", 1, Some(100.0)),
    ];
    let checks = tolerance("pod within 10% of host").evaluate(&run(workers, tasks));
    let results: Vec<_> = checks
        .iter()
        .map(|check| (&*check.client, &*check.server, check.passed()))
        .collect();
    assert_eq!(results, [("m", "n", true), ("n", "m", false)]);
}

#[test]
fn unmeasured_network_path_fails_tolerance_check() {
    let paths = ["pod", "host"];
    let workers = || vec![worker("a", "m", &paths), worker("b", "n", &paths)];
    let reason = |checks: Vec<ToleranceCheck>| {
        assert_eq!(checks.len(), 1);
        assert!(!checks[0].passed());
        assert_eq!(checks[0].measured_ratio(), None);
        match &checks[0].outcome {
            ToleranceOutcome::NotMeasured { reason } => reason.clone(),
            ToleranceOutcome::Compared { .. } => panic!("{checks:?}"),
        }
    };
    let pod_only = run(workers(), vec![task("a", "b", "pod", 1, Some(1.0))]);
    let message = reason(tolerance("pod within 10% of host").evaluate(&pod_only));
    assert_eq!(message, "no samples for network path `host`");
    let message = reason(tolerance("x within 10% of y").evaluate(&pod_only));
    assert_eq!(
        message,
        "no samples for network path `x`, and no samples for network path `y`"
    );
    let failed = run(
        workers(),
        vec![
            task("a", "b", "pod", 1, None),
            task("a", "b", "host", 1, Some(1.0)),
        ],
    );
    let message = reason(tolerance("pod within 10% of host").evaluate(&failed));
    assert_eq!(message, "network path pod: connection_refused: no listener");
    let other = both_paths(&[1.0], &[1.0]);
    let message = reason(tolerance("pod jitter within 10% of host").evaluate(&other));
    assert!(message.contains("reports no jitter"), "{message}");
    // A pair that was measured on only one path fails. Other pairs are still evaluated.
    let uneven = run(
        workers(),
        vec![
            task("a", "b", "pod", 1, Some(1.0)),
            task("a", "b", "host", 1, Some(1.0)),
            task("b", "a", "host", 1, Some(1.0)),
        ],
    );
    let checks = tolerance("pod within 10% of host").evaluate(&uneven);
    let passed: Vec<_> = checks.iter().map(ToleranceCheck::passed).collect();
    assert_eq!(passed, [true, false]);
}

#[test]
fn tolerance_of_100_percent_is_not_evaluated_if_higher_is_better() {
    let workers = ["a", "b"].map(|name| worker(name, "n", &["pod", "host"]));
    let tasks = vec![
        task("a", "b", "pod", 1, Some(1.0)),
        task("a", "b", "host", 1, Some(100.0)),
    ];
    let run = run(workers.to_vec(), tasks);
    let evaluate = |text: &str| text.parse::<Tolerance>().unwrap().evaluate(&run).remove(0);
    for text in ["pod within 100% of host", "pod within 1000% of host"] {
        let check = evaluate(text);
        let ToleranceOutcome::NotMeasured { reason } = &check.outcome else {
            panic!("{check:?}");
        };
        assert!(reason.contains("higher is better"), "{reason}");
    }
    assert!(evaluate("pod within 99.5% of host").passed());
    // For latencies, lower is better and there is no upper bound, so 1000 % is a valid tolerance.
    assert!(evaluate("pod latency within 1000% of host").passed());
    assert!(!evaluate("host latency within 1000% of pod").passed());
}
