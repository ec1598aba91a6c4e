//! Thresholds on server-side metrics that lack time or requests.

use super::*;
use crate::estimate::Decision::{self, Fail, Inconclusive, Pass};

const AT_LEAST: (&str, &str) = ("bound", "at-least");

fn latency(verb: &str, quantile: &str, seconds: f64) -> Metric {
    let labels = [("verb", verb), ("quantile", quantile)];
    metric("server_latency", seconds, "seconds", &labels)
}

fn report_of(metrics: Vec<Metric>) -> Report {
    Report {
        metrics,
        ..Report::default()
    }
}

fn decide(report: &Report, expression: &str) -> Decision {
    let spec = ThresholdSpec::parse(expression).unwrap();
    spec.evaluate(report).decision
}

#[test]
fn instance_without_a_last_scrape_passes_no_upper_limit() {
    let [a, b] = [("instance", "a"), ("instance", "b")];
    for (labels, expected) in [(&[a][..], Pass), (&[a, AT_LEAST], Inconclusive)] {
        let report = report_of(vec![
            metric("server_answered", 9.0, "requests", labels),
            metric("server_requests", 9.0, "requests", &[]),
            metric("server_memory", 1.0, "bytes", &[a, ("when", "before")]),
            metric("server_memory", 1.0, "bytes", &[a, ("when", "after")]),
            metric("server_cpu", 1.0, "seconds", &[b]),
            latency("LIST", "0.99", 0.02),
        ]);
        for (expression, expected) in [
            ("server_latency <= 100ms", expected),
            ("server_restarted == 0", expected),
            ("server_requests_failed == 0", expected),
            (r#"server_memory{when="after"} < 2"#, expected),
            ("server_cpu < 2s", expected),
            (r#"server_cpu{instance="b"} < 2s"#, Pass),
            (r#"server_memory{when="before"} < 2"#, Pass),
            ("server_requests >= 9", Pass),
            ("server_latency <= 10ms", Fail),
        ] {
            assert_eq!(decide(&report, expression), expected, "{expression}");
        }
    }
}

#[test]
fn gap_hides_the_extremes_of_intervals() {
    for (labels, expected) in [(&[][..], Pass), (&[AT_LEAST], Inconclusive)] {
        let report = report_of(vec![
            metric("server_interval_cores_used", 0.8, "cores", labels),
            metric("server_interval_rate", 20.0, "requests-per-second", &[]),
            metric("server_cores_used", 0.8, "cores", &[]),
        ]);
        for (expression, expected) in [
            ("server_interval_cores_used < 1.5", expected),
            ("server_interval_rate >= 15", expected),
            ("server_interval_rate >= 25", Fail),
            ("server_cores_used < 1.5", Pass),
        ] {
            assert_eq!(decide(&report, expression), expected, "{expression}");
        }
    }
}

#[test]
fn server_latency_tolerates_only_the_timeouts_above_its_quantile() {
    for (timeouts, quantile, expected) in [
        (0, "0.99", Pass),
        (1, "0.99", Pass),
        (3, "0.99", Inconclusive),
        (72, "0.5", Pass),
    ] {
        let mut report = report_of(vec![latency("LIST", quantile, 0.02)]);
        report.overall = series("overall", &[MS; 200], 0);
        (report.overall.succeeded, report.overall.failed) = (200 - timeouts, timeouts);
        let expression = format!("server_latency{{quantile=\"{quantile}\"}} <= 100ms");
        assert_eq!(decide(&report, &expression), expected, "{timeouts}");
    }
}

#[test]
fn server_latency_skips_long_running_requests_unless_it_names_their_verb() {
    let report = report_of(vec![
        latency("LIST", "0.99", 0.02),
        latency("WATCH", "0.99", 60.0),
        latency("CONNECT", "0.99", 60.0),
    ]);
    for (expression, expected) in [
        ("server_latency <= 1s", Pass),
        ("server_latency <= 10ms", Fail),
        (r#"server_latency{verb="WATCH"} <= 1s"#, Fail),
    ] {
        assert_eq!(decide(&report, expression), expected, "{expression}");
    }
}

#[test]
fn idle_time_of_the_scrapes_bounds_cpu_times_and_means() {
    let app = ("component", "app");
    let usage = [app, ("statistic", "mean")];
    let jobs = |statistic| [app, ("metric", "jobs_total"), ("statistic", statistic)];
    // The scrapes cover 2.5 s.
    for (length_ms, above_limit, below_limit) in
        [(2000, Inconclusive, Inconclusive), (2450, Fail, Pass)]
    {
        let mut report = report_of(vec![
            metric("server_observed_time", 2.5, "seconds", &[]),
            metric("server_cpu", 2.5, "seconds", &[]),
            metric("server_cores_used", 1.0, "cores", &[]),
            metric("component_instances", 1.0, "count", &[app]),
            metric("component_cpu", 0.4, "cores", &usage),
            metric("component_cpu_time", 1.0, "seconds", &[app]),
            metric("component_cpu_per_request", 0.01, "seconds", &[app]),
            metric("component_metric", 25.0, "count", &jobs("count")),
            metric("component_metric", 10.0, "per-second", &jobs("rate")),
        ]);
        report.length_ns = length_ms * 1_000_000;
        report.overall = series("overall", &[1; 100], 0);
        for (expression, expected) in [
            ("server_cpu < 2.1s", above_limit),
            ("server_cpu < 1.9s", Fail),
            ("server_cores_used < 1.2", below_limit),
            ("server_cores_used < 1.3", Pass),
            ("server_cores_used < 1300m", Pass),
            ("server_cores_used < 500m", Fail),
            ("component_cpu_per_request < 8.5ms", above_limit),
            ("component_cpu_per_request < 11ms", Pass),
            ("component_cpu mean < 0.45", below_limit),
            ("component_cpu mean < 0.35", Fail),
            (
                r#"component_metric{metric="jobs_total"} rate < 12"#,
                below_limit,
            ),
            (r#"component_metric{metric="jobs_total"} count == 25"#, Pass),
        ] {
            let specs = [ThresholdSpec::parse(expression).unwrap()];
            let decision = crate::threshold::evaluate_run(&report, &specs, &[])[0].decision;
            assert_eq!(decision, expected, "{expression} after {length_ms} ms");
        }
    }
}
