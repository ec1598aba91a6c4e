use serde_json::Value;

use super::*;

#[test]
fn distribution_quantiles_are_exact_nearest_rank() {
    let recorder = Recorder::default();
    let values = (1..=10).rev().map(|n| n * 1_000_000_007).collect();
    recorder.add_distribution("d".to_owned(), Vec::new(), values, 2);
    let distribution = recorder.state.lock().results.distributions.remove(0);
    let quantile = |q: f64| distribution.times.quantile_ns(q).unwrap() / 1_000_000_007;
    assert_eq!(
        (
            quantile(0.0),
            quantile(0.5),
            quantile(0.9),
            quantile(0.99),
            quantile(1.0)
        ),
        (1, 5, 9, 10, 10)
    );
    assert_eq!(distribution.times.max_ns, 10_000_000_070);
    assert_eq!((distribution.times.count, distribution.missing), (10, 2));
}

#[test]
fn reads_missing_sample_count_from_matching_metric() {
    let recorder = Recorder::default();
    let pair = |key: &str, text: &str| (key.to_owned(), text.to_owned());
    let (all_pods, stateful) = ([pair("set", "")], [pair("set", "Stateful")]);
    let labels = all_pods
        .iter()
        .cloned()
        .chain([pair("transition", "start")]);
    let (name, unit) = ("pods_without_times".to_owned(), "objects".to_owned());
    recorder.add_metric(name, 3.0, unit, labels);
    assert_eq!(recorder.missing_samples("start", &all_pods), 3);
    assert_eq!(recorder.missing_samples("start", &stateful), 0);
    assert_eq!(recorder.missing_samples("end", &all_pods), 0);
}

#[test]
fn drops_excess_findings_but_keeps_benchmark_failure_finding() {
    let recorder = Recorder::default();
    for _ in 0..=MAX_ENTRIES {
        recorder.add_finding(Severity::Info, "c", "m".to_owned());
    }
    recorder.add_final_finding(Severity::Error, "benchmark/failed", "m".to_owned());
    let (_, results, _) = recorder.take(Duration::ZERO, EndReason::Completed);
    assert_eq!(results.findings.len(), MAX_ENTRIES + 2);
    assert_eq!(results.findings[0].severity, "info");
    assert_eq!(results.findings[MAX_ENTRIES].code, "benchmark/failed");
    assert_eq!(results.findings[MAX_ENTRIES + 1].code, "report/left-out");
}

#[test]
fn only_a_dropped_measurement_affects_the_result() {
    for drops_metric in [false, true] {
        let recorder = Recorder::default();
        for _ in 0..=MAX_ENTRIES {
            if drops_metric {
                recorder.add_metric("m".to_owned(), 1.0, "count".to_owned(), []);
            } else {
                recorder.add_finding(Severity::Info, "c", "m".to_owned());
            }
        }
        let (_, results, _) = recorder.take(Duration::ZERO, EndReason::Completed);
        assert_eq!(
            results.facts.has(ConditionKind::MeasurementsOmitted),
            drops_metric
        );
    }
}

#[test]
fn unreported_threshold_outlasts_the_limit_on_findings() {
    let recorder = Recorder::default();
    recorder.announce_threshold("startup".to_owned());
    for _ in 0..MAX_ENTRIES {
        recorder.add_finding(Severity::Info, "c", "m".to_owned());
    }
    assert_eq!(recorder.unevaluated_threshold(), None);
    recorder.report_pending_thresholds();
    assert!(
        recorder
            .unevaluated_threshold()
            .unwrap()
            .contains("`startup`")
    );
}

#[test]
fn plugin_cannot_write_a_document_of_the_host() {
    let recorder = Recorder::default();
    for name in ["kperf-host.io/metrics", "metrics"] {
        recorder.add_document(name.to_owned(), [], "{}".to_owned());
    }
    let (_, results, _) = recorder.take(Duration::ZERO, EndReason::Completed);
    assert_eq!(
        Vec::from_iter(results.documents.iter().map(|document| &document.name)),
        ["metrics"]
    );
}

#[test]
fn benchmark_metadata_parses_as_json_and_never_overwrites_host_metadata() {
    let recorder = Recorder::default();
    for (name, value) in [
        ("podSizeInBytes", "7"),
        ("interval", "10s"),
        ("podSizeInBytes", "1024"),
    ] {
        recorder.set_fact(name.to_owned(), value.to_owned());
    }
    let (_, _, run_info) = recorder.take(Duration::ZERO, EndReason::Completed);
    assert_eq!(
        run_info.facts,
        [
            ("podSizeInBytes".to_owned(), Value::from(1024)),
            ("interval".to_owned(), Value::from("10s")),
        ]
    );
    let pair = |key: &str, text: &str| (key.to_owned(), text.to_owned());
    let mut environment = vec![pair("interval", "the host's")];
    run_info.add_to(&mut environment);
    assert_eq!(
        environment,
        [
            pair("interval", "the host's"),
            pair("podSizeInBytes", "1024"),
            pair("benchmark/interval", "10s"),
        ]
    );
}
