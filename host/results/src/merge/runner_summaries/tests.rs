use super::*;

fn summary(name: &str, failed: u64, p99_ns: Option<u64>, ended: &str) -> RunnerSummary {
    RunnerSummary {
        name: name.to_owned(),
        run_id: format!("run-of-{name}"),
        length_ns: 1_000_000_000,
        sent: 10,
        failed,
        p99_ns,
        ended: EndState::parse(ended),
        ..RunnerSummary::default()
    }
}

#[test]
fn selects_worst_runners_in_original_order() {
    let runners = vec![
        summary("fast", 0, Some(1), "completed"),
        summary("slow", 0, Some(9), "completed"),
        summary("fine", 0, Some(2), "completed"),
        summary("failing", 3, Some(1), "completed"),
        summary("cut", 0, Some(1), "interrupted"),
    ];
    let names = |limit| -> Vec<String> {
        let selected = select_worst(runners.clone(), limit);
        selected.into_iter().map(|runner| runner.name).collect()
    };
    assert_eq!(names(3), ["slow", "failing", "cut"]);
    assert_eq!(names(1), ["cut"]);
    assert_eq!(names(5).len(), 5);
    assert_eq!(names(0).len(), 0);
}

#[test]
fn runner_metrics_are_labelled_and_omit_missing_p99() {
    let runner = summary("pod-1", 10, None, "completed");
    let metrics: Vec<Metric> = runner.metrics().collect();
    assert!(
        metrics
            .iter()
            .all(|metric| metric.name != crate::names::metric::RUNNER_P99)
    );
    assert!(
        metrics
            .iter()
            .all(|metric| metric.labels["runner"] == "pod-1")
    );
    assert_eq!(metrics[0].labels["run"], "run-of-pod-1");
}
