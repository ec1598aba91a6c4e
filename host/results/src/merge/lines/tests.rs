use super::*;

fn line(name: &str, failed: u64, p99_ns: Option<u64>, ended: &str) -> RunnerLine {
    RunnerLine {
        name: name.to_owned(),
        run_id: format!("run-of-{name}"),
        length_ns: 1_000_000_000,
        sent: 10,
        failed,
        p99_ns,
        ended: EndState::parse(ended),
        ..RunnerLine::default()
    }
}

#[test]
fn of_too_many_runners_the_odd_ones_stay_in_their_order() {
    let runners = vec![
        line("fast", 0, Some(1), "completed"),
        line("slow", 0, Some(9), "completed"),
        line("fine", 0, Some(2), "completed"),
        line("failing", 3, Some(1), "completed"),
        line("cut", 0, Some(1), "interrupted"),
    ];
    let names = |most| -> Vec<String> {
        let kept = standing_out(runners.clone(), most);
        kept.into_iter().map(|line| line.name).collect()
    };
    assert_eq!(names(3), ["slow", "failing", "cut"]);
    assert_eq!(names(1), ["cut"]);
    assert_eq!(names(5).len(), 5);
    assert_eq!(names(0).len(), 0);
}

#[test]
fn a_line_says_whose_it_is_and_leaves_out_what_was_not_measured() {
    let line = line("pod-1", 10, None, "completed");
    let metrics: Vec<Metric> = line.metrics().collect();
    assert!(metrics.iter().all(|metric| metric.name != line::P99));
    assert!(
        metrics
            .iter()
            .all(|metric| metric.labels["runner"] == "pod-1")
    );
    assert_eq!(metrics[0].labels["run"], "run-of-pod-1");
}
