//! No mutation of a valid value makes its parser panic.

use kperf_formats::{go_duration, json_pointer, quantity, rfc3339, status_pattern::StatusPattern};
use kperf_results::threshold::ThresholdSpec;
use kperf_test_support::fuzz_text;

#[test]
fn fuzz_thresholds_and_metric_selectors() {
    let samples = [
        "response p99.9 < 1.5s",
        "errors ratio <= 1%",
        r#"response{name="pod admission"} p50 < 200ms"#,
        r#"added_latency{load="a,b", component="etcd"} >= 0.5"#,
        "process_memory < 64MiB",
    ];
    fuzz_text(&samples, |text| {
        let column = ThresholdSpec::parse_column(text).map_err(|error| error.to_string());
        ThresholdSpec::parse(text)
            .map_err(|error| error.to_string())
            .or(column)
            .is_ok()
    });
}

#[test]
fn fuzz_grants() {
    let samples = [
        "create:pods",
        "get,list:deployments.apps",
        "update:pods/status",
    ];
    fuzz_text(&samples, |text| {
        let Ok(grant) = text.parse::<kperf_cluster::access::grant::Grant>() else {
            return false;
        };
        assert_eq!(grant.to_string().parse().ok(), Some(grant));
        true
    });
}

#[test]
fn fuzz_value_formats() {
    fuzz_text(&["1h2m3.5s", "-10µs"], |text| {
        go_duration::parse(text).is_ok()
    });
    fuzz_text(&["/a/0/b~1c~0"], |text| json_pointer::parse(text).is_ok());
    fuzz_text(&["100m", "1.5Gi", "12e3"], |text| {
        quantity::parse_milli(&text.into()).is_some()
    });
    fuzz_text(
        &["2026-02-28T23:59:59.123456Z", "1999-12-31T00:00:00+01:30"],
        |text| rfc3339::parse_unix_ns(text).is_some(),
    );
    fuzz_text(&["404", "2xx"], |text| {
        text.parse::<StatusPattern>().is_ok()
    });
}
