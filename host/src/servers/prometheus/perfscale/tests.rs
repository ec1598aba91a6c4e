use serde_json::json;

use super::*;

#[test]
fn expectations_become_queries_with_limits() {
    let input = json!({
        "duration": "10m",
        "prometheusURL": "http://127.0.0.1:9090",
        "prometheusScrapeInterval": 1_000_000_000_u64,
        "thresholdExpectations": {
            "vmiCreationToRunningSecondsP50": {"value": 45},
            "PATCH-virtualmachineinstances-count": {"metric": "CREATE-pods-count", "ratio": 2.5, "value": 0},
            "avgVirtHandlerMemoryUsageInMB": {"value": 150.5},
            "avgVirtControllerCPUUsage": {"value": 1},
            "Running-phase-count": {"value": 100},
        },
    });
    assert!(is_input(&input));
    let made = queries(&input).unwrap();
    assert_eq!(made.scrape_interval, Duration::from_secs(1));
    let limited = made.queries.iter().filter(|query| !query.limits.is_empty());
    assert_eq!(limited.count(), 5);
    let of = |name: &str| {
        made.queries
            .iter()
            .find(|query| query.name == name)
            .unwrap()
    };
    let creation = of("vmiCreationToRunningSecondsP50");
    assert!(
        creation.expr.starts_with("histogram_quantile(0.5, "),
        "{}",
        creation.expr
    );
    assert!(creation.limits[0].expression().ends_with("<= 45"));
    let ratio = of("PATCH-virtualmachineinstances-count/CREATE-pods-count");
    assert!(ratio.expr.contains(") / (sum"), "{}", ratio.expr);
    assert!(ratio.limits[0].expression().ends_with("<= 2.5"));
}

#[test]
fn memory_of_virt_handler_is_compared_between_nodes() {
    let memory = query("maxVirtHandlerMemoryUsageInMB").unwrap();
    assert_eq!(
        memory.expr,
        "max(avg_over_time((sum by (node) (container_memory_rss{namespace=\"kubevirt\",container=\"virt-handler\"}) \
         / sum by (node) (node:kubevirt_vmi_phase:sum or kubevirt_vmi_phase_count))[$window:])) / 1024 / 1024"
    );
}

#[test]
fn all_is_asked_once_whatever_is_expected() {
    let input = json!({"prometheusURL": "", "thresholdExpectations": {
        "avgVirtAPICPUUsage": {"value": 1}, "Running-phase-count": {"value": 1},
    }});
    assert!(is_input(&input) && is_input(&json!({"prometheusURL": ""})));
    let made = queries(&input).unwrap().queries;
    assert_eq!(made.len(), VALUES.len() + 3);
    let silent = made.iter().filter(|query| query.empty == Empty::Silent);
    assert_eq!(silent.count(), VALUES.len() + 1);
    let phases = &made.last().unwrap().expr;
    let both = "(node:kubevirt_vmi_phase:sum or kubevirt_vmi_phase_count)";
    assert!(phases.contains(both), "{phases}");
}

#[test]
fn every_ignored_key_is_named_without_its_value() {
    let made = queries(&json!({
        "startTime": "2026-11-28T19:00:00Z",
        "endTime": null,
        "duration": "10m",
        "prometheusURL": "http://s3cret:9090",
        "prometheusUserName": "",
        "prometheusPassword": "s3cret",
        "prometheusBearerToken": "s3cret",
        "prometheusVerifyTLS": false,
        "thresholdExpectations": {"Running-phase-count": {"value": 100}},
    }))
    .unwrap();
    let named: Vec<&str> = made
        .warnings
        .iter()
        .filter_map(|warning| Some(warning.split_once(": ignored; ")?.0))
        .collect();
    assert_eq!(
        named,
        [
            "duration",
            "prometheusBearerToken",
            "prometheusPassword",
            "prometheusURL",
            "prometheusVerifyTLS",
            "startTime"
        ]
    );
    assert!(!made.warnings.concat().contains("s3cret"));
}

#[test]
fn what_is_not_understood_is_refused() {
    for (input, reason) in [
        (json!({"thresholdExpectations": 1}), "expected a map"),
        (
            json!({"thresholdExpectations": {"x": {"value": 1}}}),
            "has no metric x",
        ),
        (
            json!({"thresholdExpectations": {"Running-phase-count": {}}}),
            "value: expected a number",
        ),
        (
            json!({"thresholdExpectations": {}, "typo": 1}),
            "typo: unknown key",
        ),
        (
            json!({"thresholdExpectations": {}, "prometheusScrapeInterval": "30s"}),
            "expected a number of nanoseconds",
        ),
        (
            json!({"thresholdExpectations": {}, "prometheusScrapeInterval": u64::MAX}),
            "to 86400000000000",
        ),
    ] {
        let error = queries(&input).unwrap_err();
        assert!(error.contains(reason), "{input}: {error}");
    }
    for name in [
        "GET-a\"b-count",
        "-phase-count",
        "midVirtAPIMemoryUsageInMB",
        "avgVirtXCPUUsage",
    ] {
        assert!(query(name).is_none(), "{name}");
    }
}
