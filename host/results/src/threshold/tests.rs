mod missing_work;
mod selected_work;
mod server_bounds;
mod uncertainty;

use kperf_report::{Distribution, Metric, Phase, Quantiles, counts, labels};

use super::*;
use crate::histogram;

fn exact_histogram(values_ns: &[u64]) -> Histogram {
    let buckets = values_ns.iter().copied().collect();
    let mut sorted = values_ns.to_vec();
    sorted.sort_unstable();
    let nearest_rank = |q: f64| {
        let rank = (q * sorted.len() as f64).ceil() as usize;
        sorted[rank.saturating_sub(1)]
    };
    let empty = values_ns.is_empty();
    let quantiles: &[f64] = if empty {
        &[]
    } else {
        &[0.0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0]
    };
    Histogram {
        count: sorted.len() as u64,
        min_ns: sorted.first().copied().unwrap_or(0),
        max_ns: sorted.last().copied().unwrap_or(0),
        mean_ns: sorted.iter().sum::<u64>() as f64 / sorted.len().max(1) as f64,
        stddev_ns: 0.0,
        percentiles_ns: Quantiles::new(
            &quantiles
                .iter()
                .map(|&q| (q, nearest_rank(q)))
                .collect::<Vec<_>>(),
        ),
        hdr_v2_deflate_base64: histogram::histogram(&buckets).hdr_v2_deflate_base64,
    }
}

const MS: u64 = 1_000_000;

fn series(name: &str, response: &[u64], failed: u64) -> Series {
    let service: Vec<u64> = response.iter().map(|ns| ns / 2).collect();
    Series {
        name: name.to_owned(),
        labels: labels([("verb", name.split(' ').next().unwrap_or(""))]),
        response_time: exact_histogram(response),
        service_time: exact_histogram(&service),
        sent: response.len() as u64 + failed,
        succeeded: response.len() as u64,
        failed,
        counters: counts([("retries", 4)]),
        ..Series::default()
    }
}

fn metric(name: &str, value: f64, unit: &str, pairs: &[(&str, &str)]) -> Metric {
    Metric {
        name: name.to_owned(),
        value,
        unit: unit.to_owned(),
        labels: labels(pairs.iter().copied()),
    }
}

fn phase(counters: &[(&str, u64)], metrics: Vec<Metric>) -> Phase {
    Phase {
        name: "main".to_owned(),
        counters: counts(counters.iter().copied()),
        metrics,
        ..Phase::default()
    }
}

fn distribution(
    name: &str,
    pairs: &[(&str, &str)],
    values_ns: &[u64],
    missing: u64,
) -> Distribution {
    Distribution {
        name: name.to_owned(),
        labels: labels(pairs.iter().copied()),
        times: exact_histogram(values_ns),
        missing,
    }
}

/// A report with 999 requests that took 1 ms to 999 ms, and one failure.
fn sample_report() -> Report {
    let latencies: Vec<u64> = (1..=999).map(|ms| ms * MS).collect();
    Report {
        phases: vec![
            phase(
                &[("late", 3), ("odd", 1)],
                vec![
                    metric("shard_cpu", 0.5, "ratio", &[("shard", "0")]),
                    metric("shard_cpu", 0.8, "ratio", &[("shard", "1")]),
                ],
            ),
            phase(&[("late", 4)], Vec::new()),
        ],
        overall: series("overall", &latencies, 1),
        series: vec![
            series("LIST /pods \"a\"", &[100 * MS], 0),
            series("GET /x", &[20 * MS], 1),
        ],
        metrics: vec![
            metric("achieved_rate", 950.0, "requests-per-second", &[]),
            metric("cpu_per_request", 2e-5, "seconds", &[]),
            metric("broken", f64::NAN, "seconds", &[]),
            metric("endless", f64::INFINITY, "seconds", &[]),
            metric("endless", 1.0, "seconds", &[("some", "value")]),
            metric("half", f64::NAN, "", &[("a", "1")]),
            metric("half", f64::NEG_INFINITY, "", &[("a", "2")]),
        ],
        distributions: vec![
            distribution("pod_startup", &[("set", "")], &[5_000 * MS], 0),
            distribution("pod_startup", &[("set", "Stateless")], &[6_000 * MS], 2),
            distribution("pod_startup", &[("set", "Stateful")], &[], 0),
            distribution("empty", &[], &[], 7),
        ],
        ..Report::default()
    }
}

fn evaluate_one(expression: &str) -> Threshold {
    let spec = ThresholdSpec::parse(expression).unwrap_or_else(|error| panic!("{error}"));
    let mut results = evaluate(&sample_report(), &[spec]);
    assert_eq!(results.len(), 1);
    let threshold = results.remove(0);
    assert_eq!(threshold.expression, expression);
    threshold
}

/// Each case: the expression, the measured value, its unit, and whether the threshold passes.
#[test]
fn evaluates_latency_error_metric_and_counter_thresholds() {
    for (expression, measured, unit, passed) in [
        ("response p99 < 100ms", 0.99, "seconds", false),
        ("response p99 <= 990ms", 0.99, "seconds", true),
        ("response p99 < 990ms", 0.99, "seconds", false),
        ("response p50<=1s", 0.5, "seconds", true),
        ("response max <= 999 ms", 0.999, "seconds", true),
        ("response min >= 1000us", 0.001, "seconds", true),
        ("response mean == 0.5s", 0.5, "seconds", true),
        ("response p100 <= 1m", 0.999, "seconds", true),
        ("response count >= 999", 999.0, "count", true),
        ("service p99.9 <= 0.4995s", 0.4995, "seconds", true),
        ("service p99 <= 1h", 0.495, "seconds", true),
        ("\"GET /x\" response p50 <= 20ms", 0.02, "seconds", true),
        (
            "\"LIST /pods \\\"a\\\"\" service max > 0ns",
            0.05,
            "seconds",
            true,
        ),
        ("response{verb=\"GET\"} max <= 19ms", 0.02, "seconds", false),
        ("errors ratio <= 0.1%", 0.001, "ratio", true),
        ("errors ratio <= 0.0009", 0.001, "ratio", false),
        ("errors count <= 1", 1.0, "count", true),
        ("\"GET /x\" errors ratio < 50%", 0.5, "ratio", false),
        ("pod_startup{set=\"\"} p99 <= 5s", 5.0, "seconds", true),
        ("pod-startup p99 <= 5s", 6.0, "seconds", false),
        // Two of the three stateless pods have no measured latency.
        ("pod_startup p99 >= 5s", 5.0, "seconds", false),
        ("pod_startup count >= 1", 0.0, "count", false),
        ("pod_startup missing == 0", 2.0, "count", false),
        (
            "pod_startup{ set = \"Stateful\" , } missing == 0",
            0.0,
            "count",
            true,
        ),
        ("empty missing <= 7", 7.0, "count", true),
        ("achieved-rate >= 950", 950.0, "requests-per-second", true),
        ("achieved_rate > 950", 950.0, "requests-per-second", false),
        ("cpu-per-request <= 20us", 2e-5, "seconds", true),
        ("cpu-per-request <= 0.00002", 2e-5, "seconds", true),
        ("shard-cpu <= 75%", 0.8, "ratio", false),
        ("shard-cpu{shard=\"0\"} <= 75%", 0.5, "ratio", true),
        ("failed <= 0", 1.0, "count", false),
        ("sent == 1000", 1000.0, "count", true),
        ("late <= 7", 7.0, "count", true),
        ("dropped <= 0", 0.0, "count", true),
        ("retries < 5", 4.0, "count", true),
        ("endless <= 5s", f64::INFINITY, "seconds", false),
        ("endless == 5s", f64::INFINITY, "seconds", false),
        ("endless{some=\"\"} >= 5s", f64::INFINITY, "seconds", true),
        ("endless >= 5s", 1.0, "seconds", false),
        ("half >= 5", f64::NEG_INFINITY, "", false),
        ("half <= 5", f64::NEG_INFINITY, "", true),
    ] {
        let threshold = evaluate_one(expression);
        assert_eq!(threshold.measured, Some(measured), "{expression}");
        assert_eq!(threshold.unit, unit, "{expression}");
        assert_eq!(threshold.passed, passed, "{expression}");
    }
}

#[test]
fn converts_compatible_units_and_reports_unit_mismatch() {
    let report = Report {
        metrics: vec![
            metric("errors", 0.2, "percent", &[]),
            metric("wait", 1500.0, "milliseconds", &[]),
            metric("memory", 3e9, "bytes", &[]),
            metric("used", 2.0, "cores", &[]),
        ],
        ..Report::default()
    };
    let evaluate_expression =
        |expression| evaluate(&report, &[ThresholdSpec::parse(expression).unwrap()]).remove(0);
    for (expression, measured, passed) in [
        ("\"errors\" <= 0.1%", 0.002, false),
        ("\"errors\" <= 0.2%", 0.002, true),
        ("wait < 2s", 1.5, true),
        ("memory < 3GiB", 3e9, true),
        ("memory <= 2800 MiB", 3e9, false),
    ] {
        let threshold = evaluate_expression(expression);
        assert_eq!(
            (threshold.measured, threshold.passed),
            (Some(measured), passed),
            "{expression}"
        );
    }
    let threshold = evaluate_expression("used <= 1s");
    assert_eq!(
        threshold.reason,
        "the metric's unit is cores, but the threshold's unit is seconds; change or remove the unit of the limit"
    );
    assert!(!threshold.passed);
}

#[test]
fn unlisted_percentile_is_computed_from_histogram_buckets() {
    let threshold = evaluate_one("response p80 <= 1s");
    let measured = threshold.measured.unwrap();
    assert!((measured - 0.8).abs() < 0.001, "{measured}");
    assert!(threshold.passed);
    let mut corrupt = sample_report();
    corrupt.overall.response_time.hdr_v2_deflate_base64 = "AQID".to_owned();
    let spec = ThresholdSpec::parse("response p80 <= 1s").unwrap();
    assert_eq!(evaluate(&corrupt, &[spec])[0].measured, None);
}

#[test]
fn threshold_without_samples_does_not_pass() {
    for expression in [
        "nowhere p99 <= 5s",
        "nowhere <= 5",
        "empty p99 <= 5s",
        "empty max >= 0s",
        "pod_startup{set=\"Stateful\"} p99 <= 5s",
        "pod_startup{set=\"none\"} count >= 0",
        "\"DELETE /x\" response p99 <= 5s",
        "broken <= 5s",
        // Units that do not fit the metric.
        "achieved-rate >= 950s",
        "cpu-per-request <= 5%",
        "pod_startup >= 0",
        "late{a=\"b\"} <= 100",
    ] {
        let threshold = evaluate_one(expression);
        assert_eq!(
            (threshold.measured, threshold.passed),
            (None, false),
            "{expression}"
        );
    }
    let mut empty = sample_report();
    empty.phases.clear();
    empty.overall = series("overall", &[], 0);
    for expression in ["errors ratio <= 100%", "dropped <= 0", "failed <= 0"] {
        let spec = ThresholdSpec::parse(expression).unwrap();
        let threshold = &evaluate(&empty, &[spec])[0];
        assert_eq!(
            (threshold.measured, threshold.passed),
            (None, false),
            "{expression}"
        );
    }
}

#[test]
fn parse_errors_report_column_and_expected_input() {
    for (expression, column, message) in [
        ("", 1, "unexpected end of input; expected a metric"),
        ("  <= 5s", 3, "unexpected `<=`; expected a metric"),
        ("response <= 5s", 10, "unexpected `<=`; expected p50"),
        ("response missing <= 5", 10, "min, max, mean or count"),
        ("response p101 <= 5s", 10, "`p101`"),
        ("response p-1 <= 5s", 10, "`p-1`"),
        ("response pNaN <= 5s", 10, "`pNaN`"),
        ("response 99 <= 5s", 10, "`99`"),
        ("errors <= 5", 8, "ratio or count"),
        ("errors p99 <= 5s", 8, "ratio or count"),
        ("pod_startup p99 => 5s", 17, "<=, <, >=, > or =="),
        ("pod_startup p99 5s", 17, "<=, <, >=, > or =="),
        (
            "pod_startup p99 <= ",
            20,
            "unexpected end of input; expected a number",
        ),
        ("pod_startup p99 <= -5s", 20, "a number, for example"),
        ("pod_startup p99 <= 5", 21, "requires a time unit"),
        ("pod_startup p99 <= 5%", 21, "requires a time unit"),
        ("pod_startup p99 <= 5 sec", 22, "ns, us, ms, s, m, h, %"),
        ("pod_startup p99 <= 1m30", 21, "unknown unit `m30`"),
        ("pod_startup p99 <= 5s!", 21, "unknown unit `s!`"),
        (
            "pod_startup p99 <= 5s or so",
            23,
            "unexpected `or`; expected the end",
        ),
        ("pod_startup missing <= 5s", 25, "without a unit"),
        ("errors ratio <= 5s", 18, "a ratio must be a percentage"),
        ("pod_startup ratio <= 5%", 13, "p50"),
        ("a.b p99 <= 1.2.3s", 12, "`1.2.3s`"),
        ("\"LIST pods p99 <= 5s", 1, "unterminated string"),
        ("\"\" response p99 <= 5s", 1, "expected a metric"),
        ("a{b} p99 <= 5s", 3, "{key=\"value\", …}"),
        ("a{b=c} p99 <= 5s", 5, "a quoted value for `b`"),
        ("a{b=\"c\" d=\"e\"} p99 <= 5s", 9, "`,` or `}`"),
        ("ü{b=\"c", 5, "unterminated string"),
        ("a{b=\"c\",", 9, "unexpected end of input; expected a label"),
    ] {
        let error = ThresholdSpec::parse(expression).unwrap_err();
        assert_eq!(error.column, column, "{error}");
        assert!(error.message.contains(message), "{error}");
        assert!(error.to_string().contains(&format!("`{expression}`")));
    }
    let long = "a".repeat(5_000);
    assert!(ThresholdSpec::parse(&long).unwrap_err().to_string().len() < 400);
}

#[test]
fn parser_never_panics_on_token_combinations() {
    let pieces = [
        "p99", " ", "\"", "{", "}", "=", "<=", "5", "s", "ü", "\\", ",", "errors",
    ];
    for first in pieces {
        for second in pieces {
            for third in pieces {
                for fourth in pieces {
                    let text = format!("{first}{second}{third}{fourth}");
                    if let Err(error) = ThresholdSpec::parse(&text) {
                        assert!(error.column <= text.chars().count() + 1, "{error}");
                    }
                }
            }
        }
    }
}

#[test]
fn detects_metric_names_that_load_tests_do_not_report() {
    let unknown = |text: &str| {
        let spec = ThresholdSpec::parse(text).unwrap();
        spec.unknown_load_metric().map(str::to_owned)
    };
    for known in [
        "response p99 < 1s",
        "errors ratio < 1%",
        "achieved-rate > 5",
        "server_cpu < 5s",
    ] {
        assert_eq!(unknown(known), None, "{known}");
    }
    assert_eq!(
        unknown("pod_startup p99 < 1s").as_deref(),
        Some("pod_startup")
    );
    assert_eq!(unknown("achieved_rte > 5").as_deref(), Some("achieved_rte"));
}

#[test]
fn duration_in_threshold_needs_a_unit() {
    let parse = |time: &str| ThresholdSpec::parse(&format!("response p99 < {time}"));
    for (time, seconds) in [
        ("0.5ns", 5e-10),
        ("7us", 7e-6),
        ("7µs", 7e-6),
        ("9 ms", 0.009),
        (".5s", 0.5),
        ("2m", 120.0),
        ("1.5h", 5400.0),
        ("1m30s", 90.0),
    ] {
        assert_eq!(parse(time).unwrap().limit, seconds, "{time}");
    }
    for time in ["5", "+1s", "-1s", "1m30", "1d"] {
        assert!(parse(time).is_err(), "{time}");
    }
}

#[test]
fn omitted_counter_is_zero_only_if_the_run_counted_it() {
    let measured = |report: &Report, name: &str| {
        let spec = ThresholdSpec::parse(&format!("{name} == 0")).unwrap();
        evaluate(report, &[spec])[0].measured
    };
    let bulk = Phase {
        settings: labels([("kind", "bulk")]),
        ..Phase::default()
    };
    let uncounted = Report {
        phases: vec![bulk],
        ..Report::default()
    };
    let server_metrics = [
        "server_requests",
        "server_answered",
        "server_seats",
        "server_cores",
    ];
    let counted = Report {
        phases: vec![Phase::default()],
        plugins: vec![kperf_report::Plugin {
            world: "benchmark".to_owned(),
            ..Default::default()
        }],
        metrics: server_metrics
            .map(|name| metric(name, 1.0, "count", &[]))
            .to_vec(),
        ..Report::default()
    };
    for name in [
        "watch_events",
        "watches_ended",
        "uncompressed_bytes",
        "api_retries",
        "server_requests_failed",
        "server_restarted",
        "server_rejected",
        "server_rejected_sum",
        "server_terminated_watchers",
        "server_watch_cache_initializations",
        "server_memory_short",
    ] {
        assert_eq!(measured(&counted, name), Some(0.0), "{name}");
        assert_eq!(measured(&uncounted, name), None, "{name}");
    }
    // A misspelt label value must not pass.
    assert_eq!(measured(&counted, "server_rejected{reason=\"typo\"}"), None);
}

#[test]
fn priority_level_without_rejections_has_a_count_of_zero() {
    let level = |name| [("priority_level", name)];
    for (name, total, expected) in [
        ("quiet", 5.0, Some(0.0)),
        ("typo", 5.0, None),
        ("quiet", 6.0, None),
    ] {
        let report = Report {
            metrics: vec![
                metric("server_seats", 3.0, "seats", &level("quiet")),
                metric("server_rejected", 5.0, "requests", &level("flood")),
                metric("server_rejected_sum", total, "requests", &[]),
            ],
            ..Report::default()
        };
        let expression = format!("server_rejected{{priority_level=\"{name}\"}} == 0");
        let spec = ThresholdSpec::parse(&expression).unwrap();
        assert_eq!(
            evaluate(&report, &[spec])[0].measured,
            expected,
            "{name}, {total}"
        );
    }
}

#[test]
fn preset_has_no_samples_of_expected_rejections() {
    let evaluate_calls = |counter: &str, count: u64| {
        let mut report = Report::default();
        let latencies = [[1_000_000; 99].as_slice(), &[2_000_000_000]].concat();
        report.series.push(Series {
            counters: counts([(counter, count)]),
            ..series("get", &latencies, 0)
        });
        add_api_calls(&mut report, &|_| {
            SeriesKind::ApiCall(ApiCall {
                verb: "GET".to_owned(),
                resource: "pods".to_owned(),
                scope: Scope::Resource,
            })
        });
        let preset = ThresholdSpec::parse(API_SLOS_PRESET).unwrap();
        evaluate(&report, &[preset]).remove(0)
    };
    assert!(evaluate_calls("status_404", 100).passed);
    let rejected = evaluate_calls("status_429", 100);
    assert_eq!((rejected.passed, rejected.measured), (false, None));
    assert!(rejected.reason.contains("all of the work failed"));
    // The slow call is more than 1 % of the served calls.
    let diluted = evaluate_calls("status_503", 40);
    assert!(
        !diluted.passed && diluted.measured > Some(1.9),
        "{diluted:?}"
    );
}

#[test]
fn threshold_on_an_unknown_phase_lists_the_phases() {
    let phase = Phase {
        name: "reads during".to_owned(),
        ..Phase::default()
    };
    let report = Report {
        phases: vec![phase],
        ..Report::default()
    };
    let spec = ThresholdSpec::parse(r#"errors count == 0 in "reads""#).unwrap();
    let result = &super::evaluate(&report, &[spec])[0];
    assert!(!result.passed && result.reason.ends_with(r#"one of "reads during""#));
}

#[test]
fn labelled_server_event_is_zero_only_if_the_scrapes_would_show_it() {
    let pods = [("verb", "GET"), ("resource", "pods")];
    let measured = |name: &str, more: &[Metric]| {
        let report = Report {
            metrics: [&[metric("server_requests", 9.0, "requests", &pods)], more].concat(),
            ..Report::default()
        };
        let spec = ThresholdSpec::parse(&format!("{name} == 0")).unwrap();
        evaluate(&report, &[spec])[0].measured
    };
    let failed_pods = r#"server_requests_failed{resource="pods"}"#;
    for (name, expected) in [
        (failed_pods, Some(0.0)),
        (
            r#"server_requests_failed{verb="GET",code="503"}"#,
            Some(0.0),
        ),
        (r#"server_terminated_watchers{resource="pods"}"#, Some(0.0)),
        (r#"server_requests_failed{resource="pod"}"#, None),
        (r#"server_requests_failed{code="5xx"}"#, None),
        (r#"server_terminated_watchers{verb="GET"}"#, None),
        ("server_memory_short", None),
    ] {
        assert_eq!(measured(name, &[]), expected, "{name}");
    }
    let rejected = r#"server_rejected{flow_schema="mine"}"#;
    let apf = [
        metric("server_seats", 9.0, "count", &[]),
        metric("server_rejected", 1.0, "requests", &[("flow_schema", "my")]),
    ];
    assert_eq!(measured(rejected, &apf[..1]), Some(0.0));
    assert_eq!(measured(rejected, &apf), None);
    let etcd = [metric(
        "server_etcd_requests",
        1.0,
        "requests",
        &[("operation", "get")],
    )];
    assert_eq!(
        measured(r#"server_etcd_requests{operation="list"}"#, &etcd),
        Some(0.0)
    );
    assert_eq!(
        measured(r#"server_etcd_requests{operation="lits"}"#, &etcd),
        None
    );
    let others = [("resource", "(others)")];
    for hiding in [
        metric("server_restarted", 1.0, "count", &[]),
        metric("server_requests_failed", 1.0, "requests", &others),
    ] {
        assert_eq!(measured(failed_pods, &[hiding]), None);
    }
}
