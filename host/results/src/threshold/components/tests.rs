use std::time::Duration;

use kperf_report::{LoadGeneratorStatus, Metric, Outcome, Report, labels};
use run_result::ThresholdStatus::{self, Failed, NotEvaluated, Passed};

use crate::{
    overall_result::{ConclusionInputs, conclude},
    threshold::{Monitor, ThresholdSpec, evaluate},
};

/// Each line has a name, a value, a unit and labels.
fn report(lines: &str) -> Report {
    let metrics = lines.lines().map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        Metric {
            labels: labels(
                words[3..]
                    .iter()
                    .map(|label| label.split_once('=').unwrap()),
            ),
            ..Metric::new(words[0], words[1].parse().unwrap(), words[2])
        }
    });
    Report {
        metrics: metrics.collect(),
        ended: "completed".to_owned(),
        ..Report::default()
    }
}

const HEALTHY: &str = "component_instances 1 count component=a
    component_restarts 0 count component=a
    component_cpu 0.4 cores component=a statistic=mean
    component_cpu 0.9 cores component=a statistic=max
    component_memory 2048 bytes component=a statistic=max
    component_instance_cpu 0.9 cores component=a statistic=max instance=a-0
    component_metric 30 per-second component=a statistic=rate metric=jobs
    component_metric 0.005 seconds component=a statistic=p50 metric=time bound=at-most
    component_metric 1 seconds component=a statistic=p90 metric=time
    component_metric 10 seconds component=a statistic=p99 metric=time bound=above";

fn assert_statuses(more_metrics: &str, cases: &[(&str, ThresholdStatus)]) {
    let report = report(&format!("{HEALTHY}\n{more_metrics}"));
    for (expression, expected) in cases {
        let result = &evaluate(&report, &[ThresholdSpec::parse(expression).unwrap()])[0];
        assert_eq!(ThresholdStatus::of(result), *expected, "{result:?}");
    }
}

#[test]
fn statistic_selects_its_label() {
    assert_statuses(
        "",
        &[
            ("component_cpu mean < 0.5", Passed),
            ("component_cpu mean <= 400m", Passed),
            ("component_cpu max < 500m", Failed),
            (r#"component_cpu{statistic="mean"} < 0.5"#, Passed),
            (r#"component_cpu{statistic="max"} < 0.5"#, Failed),
            ("component_cpu < 5", NotEvaluated),
            ("component_memory max <= 2Ki", Passed),
            ("component_memory max < 2KiB", Failed),
            (r#"component_metric{metric="jobs"} rate > 20"#, Passed),
            (r#"component_metric{metric="time"} p90 < 1m"#, Passed),
        ],
    );
}

#[test]
fn narrower_entry_can_fail_only_an_upper_limit_of_the_exact_entry() {
    assert_statuses(
        "component_metric 0 per-second component=a statistic=rate metric=jobs result=error
        component_metric 5 seconds component=a statistic=p90 metric=time result=error",
        &[
            (r#"component_metric{metric="jobs"} rate > 20"#, Passed),
            (r#"component_metric{metric="jobs"} rate > 40"#, Failed),
            (
                r#"component_metric{metric="jobs",result="error"} rate > 20"#,
                Failed,
            ),
            (r#"component_metric{metric="time"} p90 < 2s"#, Failed),
        ],
    );
}

#[test]
fn bounds_decide_only_in_one_direction() {
    let gap = "component_instances 1 count component=b
        component_cpu 0.1 cores component=b statistic=max bound=at-least";
    assert_statuses(
        gap,
        &[
            ("component_cpu max < 1", NotEvaluated),
            ("component_cpu max < 0.5", Failed),
            (r#"component_cpu{component="b"} max < 50m"#, Failed),
        ],
    );
    assert_statuses(
        "",
        &[
            (r#"component_metric{metric="time"} p50 < 10ms"#, Passed),
            (r#"component_metric{metric="time"} p50 < 1ms"#, NotEvaluated),
            (r#"component_metric{metric="time"} p99 < 20s"#, NotEvaluated),
            (r#"component_metric{metric="time"} p99 < 5s"#, Failed),
            (r#"component_metric{metric="time"} p99 <= 10s"#, Failed),
            (r#"component_metric{metric="time"} p50 <= 5ms"#, Passed),
        ],
    );
}

#[test]
fn unmeasured_components_and_instances_do_not_pass() {
    assert_statuses(
        "component_instances 0 count component=dead bound=at-least",
        &[
            ("component_cpu max < 1", NotEvaluated),
            ("component_restarts == 0", NotEvaluated),
            (r#"component_cpu{component="a"} max < 1"#, Passed),
            (
                r#"component_instance_cpu{component="a"} max > 0.1"#,
                NotEvaluated,
            ),
            (
                r#"component_instance_cpu{component="a",instance="a-9"} max < 1"#,
                NotEvaluated,
            ),
        ],
    );
}

#[test]
fn thresholds_on_other_metrics_never_match_a_component() {
    let others = "component_cpu 0.1 cores component=a
        added_latency 0.1 seconds component=a";
    assert_statuses(
        others,
        &[
            ("component_cpu < 0.2", Passed),
            (r#""component_cpu" < 0.2"#, Passed),
            ("component_cpu max < 0.2", Failed),
            (r#""component_restarts" == 0"#, NotEvaluated),
            (r#"added_latency{component="a"} < 0.2"#, Passed),
            (r#"errors{component="a"} count == 0"#, NotEvaluated),
        ],
    );
}

#[test]
fn saturated_load_generator_prevents_only_a_pass() {
    for (limit, expected) in [(1.0, Outcome::Inconclusive), (0.5, Outcome::Failed)] {
        let mut report = report(HEALTHY);
        report.verdict = LoadGeneratorStatus::Saturated.to_string();
        let spec = ThresholdSpec::parse(&format!("component_cpu max < {limit}")).unwrap();
        report.thresholds = evaluate(&report, &[spec]);
        assert_eq!(
            conclude(&mut report, &ConclusionInputs::default()),
            expected
        );
    }
}

#[test]
fn abort_needs_a_measured_failure_after_its_delay() {
    let spec = ThresholdSpec::parse("component_cpu max < 0.5 abort after 5s").unwrap();
    let mut monitor = Monitor::new(&[spec], Duration::from_secs(1));
    let mut aborts = |lines, seconds| {
        monitor.observe_components(&report(lines).metrics, Duration::from_secs(seconds))
    };
    assert!(!aborts(HEALTHY, 4));
    assert!(!aborts("component_instances 0 count component=a", 5));
    assert!(aborts(HEALTHY, 6));
}

#[test]
fn partial_values_decide_nothing() {
    assert_statuses(
        "component_memory 5 bytes component=a statistic=mean bound=partial
        queue_wait 5 seconds bound=partial",
        &[
            ("component_memory mean < 1", NotEvaluated),
            ("component_memory mean > 1", NotEvaluated),
            ("queue_wait < 1s", NotEvaluated),
            ("queue_wait < 9s", NotEvaluated),
        ],
    );
}

#[test]
fn reason_quotes_the_bound_closest_to_the_limit() {
    let report = report(
        "component_instances 2 count component=a
        component_instance_memory 20 bytes component=a statistic=max instance=x bound=at-least
        component_instance_memory 32 bytes component=a statistic=max instance=y bound=at-least",
    );
    let spec = ThresholdSpec::parse("component_instance_memory max < 100").unwrap();
    let reason = &evaluate(&report, &[spec])[0].reason;
    assert!(reason.contains("for a is at least 32 B"), "{reason}");
}

#[test]
fn reason_names_the_bound_and_its_cause() {
    let report = report(&format!(
        "{HEALTHY}
        component_instances 1 count component=gap
        component_restarts 0 count component=gap bound=at-least
        component_instances 1 count component=crash
        component_restarts 1 count component=crash
        component_cpu 0.1 cores component=crash statistic=mean bound=at-least"
    ));
    for (expression, expected) in [
        (
            r#"component_restarts{component="gap"} == 0"#,
            "is at least 0, because the metric was not sampled",
        ),
        (
            r#"component_cpu{component="crash"} mean < 1"#,
            "because an instance restarted",
        ),
        (
            r#"component_metric{component="a",metric="time"} p99 < 5s"#,
            "is above 10",
        ),
    ] {
        let spec = ThresholdSpec::parse(expression).unwrap();
        let reason = &evaluate(&report, &[spec])[0].reason;
        assert!(reason.contains(expected), "{expression}: {reason}");
    }
}
