use super::*;

#[test]
fn perfscale_threshold_expectations_become_queries_with_thresholds() {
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
    let converted = from_input_file(&input).unwrap();
    assert_eq!(converted["scrapeInterval"], "1000000000ns");
    let queries = converted["queries"].as_array().unwrap();
    let with_thresholds = queries
        .iter()
        .filter(|query| query["thresholds"] != json!([]));
    assert_eq!(with_thresholds.count(), 5);
    for (name, expr, threshold) in [
        (
            "vmiCreationToRunningSecondsP50",
            "histogram_quantile(0.5, ",
            "<= 45",
        ),
        (
            "PATCH-virtualmachineinstances-count/CREATE-pods-count",
            ") / (sum",
            "<= 2.5",
        ),
    ] {
        let query = queries.iter().find(|query| query["name"] == name).unwrap();
        assert!(query["expr"].as_str().unwrap().contains(expr), "{query}");
        assert_eq!(query["thresholds"], json!([threshold]));
    }
}

#[test]
fn virt_handler_memory_is_aggregated_across_nodes() {
    let memory = query_for_result("maxVirtHandlerMemoryUsageInMB").unwrap();
    assert_eq!(
        memory.expr,
        "max(avg_over_time((sum by (node) (container_memory_rss{pod=~\"virt-handler.*\",container=\"virt-handler\"}) \
         / sum by (node) (node:kubevirt_vmi_phase:sum or kubevirt_vmi_phase_count))[$window:])) / 1024 / 1024"
    );
}

#[test]
fn includes_default_queries_without_duplicates() {
    let input = json!({"prometheusURL": "", "thresholdExpectations": {
        "avgVirtAPICPUUsage": {"value": 1}, "Running-phase-count": {"value": 1},
    }});
    let converted = from_input_file(&input).unwrap();
    let parsed = converted["queries"].as_array().unwrap();
    assert_eq!(parsed.len(), RESULT_NAMES.len() + 3);
    let silent = parsed.iter().filter(|query| query["empty"] == "silent");
    assert_eq!(silent.count(), RESULT_NAMES.len() + 1);
    let phases = parsed.last().unwrap()["expr"].as_str().unwrap();
    let both = "(node:kubevirt_vmi_phase:sum or kubevirt_vmi_phase_count)";
    assert!(phases.contains(both), "{phases}");
}

#[test]
fn warns_about_ignored_keys_without_leaking_values() {
    let parsed = from_input_file(&json!({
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
    let named: Vec<&str> = parsed["warnings"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|warning| Some(warning.as_str()?.split_once(": ignored; ")?.0))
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
    assert!(!parsed.to_string().contains("s3cret"));
}

#[test]
fn rejects_invalid_input_and_unknown_metrics() {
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
        let error = from_input_file(&input).unwrap_err();
        assert!(error.contains(reason), "{input}: {error}");
    }
    for name in [
        "GET-a\"b-count",
        "-phase-count",
        "midVirtAPIMemoryUsageInMB",
        "avgVirtXCPUUsage",
    ] {
        assert!(query_for_result(name).is_none(), "{name}");
    }
}
