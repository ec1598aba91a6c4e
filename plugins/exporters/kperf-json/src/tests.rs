//! Tests complete output files against kperf's format.

use kperf_sdk::{report, report::labels, testing};

use super::*;

fn histogram(count: u64, ms: u64) -> report::Histogram {
    let ns = ms * 1_000_000;
    let quantiles = [0.0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0];
    report::Histogram {
        count,
        min_ns: ns,
        max_ns: ns * 10,
        mean_ns: ns as f64,
        percentiles_ns: report::Quantiles::new(&quantiles.map(|q| (q, ns + (q * 1e6) as u64))),
        ..report::Histogram::default()
    }
}

fn series(name: &str, succeeded: u64, failed: u64) -> report::Series {
    report::Series {
        name: name.to_owned(),
        response_time: histogram(succeeded, 2),
        // Service times must appear only under `serviceTimes`.
        service_time: histogram(succeeded, 1),
        sent: succeeded + failed,
        succeeded,
        failed,
        received_bytes: 1234,
        errors: report::counts((failed > 0).then_some(("http/429", failed))),
        ..report::Series::default()
    }
}

const LIST: &str = "LIST /api/v1/pods?limit=500&timeout=1m0s";

fn phase(settings: &[(&str, &str)]) -> report::Phase {
    report::Phase {
        name: "spec-0".to_owned(),
        start_unix_us: 1_700_000_000_000_000,
        length_ns: 50_036_448_722,
        settings: labels(settings.iter().copied()),
        overall: series("", 3, 1),
        series: vec![
            series(LIST, 3, 1),
            series("GET /api/v1/nodes/n1?timeout=1m0s", 0, 0),
        ],
        ended: "completed".to_owned(),
        ..report::Phase::default()
    }
}

fn build_report(phases: Vec<report::Phase>) -> Report {
    Report {
        run_id: "run-1".to_owned(),
        host_version: "0.1.0".to_owned(),
        server: "https://10.0.0.1:443/".to_owned(),
        phases,
        overall: series("", 6, 2),
        series: vec![series(LIST, 6, 2)],
        verdict: "certified".to_owned(),
        ended: "completed".to_owned(),
        ..Report::default()
    }
}

fn with_raw(mut phase: report::Phase) -> report::Phase {
    phase.raw = Some(report::Exchanges {
        series: vec![0, 0, 0, 0],
        intended_unix_us: vec![1_700_000_000_000_000; 4],
        response_ns: vec![4_000_000, 9_000_001, 5_000_000, 6_000_000],
        service_ns: vec![3_000_000, 1_500_000, 120, 2_000_000],
        failure: vec![0, 2, 0, 0],
        failures: vec![
            report::FailedExchange {
                class: "connection".to_owned(),
                status: 0,
                message: "EOF".to_owned(),
            },
            report::FailedExchange {
                class: "http".to_owned(),
                status: 429,
                message: "hidden".to_owned(),
            },
        ],
    });
    phase
}

fn export(config: Value, run: Report) -> String {
    testing::reset();
    let context = BeginContext {
        run_id: String::new(),
        sink: "r".to_owned(),
        sink_kind: "stdout".to_owned(),
        labels: Vec::new(),
    };
    let config = kperf_sdk::config::parse(&config.to_string()).unwrap();
    KperfJson::begin(context, config)
        .unwrap()
        .finish(run)
        .unwrap();
    String::from_utf8(testing::sink("r").unwrap()).unwrap()
}

#[test]
fn merged_runner_report_has_total_requests_sent_and_longest_duration() {
    let longest_runner_metric = |seconds| report::Metric {
        name: "longest_runner".to_owned(),
        value: seconds,
        unit: "seconds".to_owned(),
        ..report::Metric::default()
    };
    let mut merged_phase = phase(&[("total", "4000"), ("runners", "2")]);
    merged_phase
        .metrics
        .push(longest_runner_metric(50.000000001));
    let mut run = build_report(vec![merged_phase.clone(), merged_phase]);
    run.metrics.push(longest_runner_metric(90.25));
    let report: Value = serde_json::from_str(&export(json!({}), run.clone())).unwrap();
    assert_eq!(report["perSpecResults"][0]["total"], 4);
    assert_eq!(report["perSpecResults"][0]["duration"], "50.000000001s");
    assert_eq!(report["aggregated"]["total"], 8);
    assert_eq!(report["aggregated"]["duration"], "1m30.25s");
    let flat: Value = serde_json::from_str(&export(json!({"format": "flat"}), run)).unwrap();
    assert_eq!(flat, report["aggregated"]);
}

#[test]
fn default_output_format_matches_kperf_byte_for_byte() {
    let text = export(
        json!({}),
        build_report(vec![
            phase(&[("total", "4000")]),
            phase(&[("duration_ns", "5")]),
        ]),
    );
    // Service times are 1 ms and response times are 2 ms.
    let times = |ms: u64, indent: &str| {
        let percentiles = |indent: &str| {
            [
                ("0", format!("0.00{ms}")),
                ("0.5", format!("0.00{ms}5")),
                ("0.9", format!("0.00{ms}9")),
                ("0.95", format!("0.00{ms}95")),
                ("0.99", format!("0.00{ms}99")),
                ("1", format!("0.0{ms}")),
            ]
            .map(|(p, seconds)| {
                format!("{indent}  [\n{indent}    {p},\n{indent}    {seconds}\n{indent}  ]")
            })
            .join(",\n")
        };
        format!(
            "{indent}\"percentileLatencies\": [\n{all}\n{indent}],\n\
             {indent}\"percentileLatenciesByURL\": {{\n\
             {indent}  \"LIST https://10.0.0.1:443/api/v1/pods?limit=500\\u0026timeout=1m0s\": [\n{by_url}\n{indent}  ]\n\
             {indent}}}",
            all = percentiles(indent),
            by_url = percentiles(&format!("{indent}  ")),
        )
    };
    let report = |total: u64, duration: &str, indent: &str, errors: u64| {
        format!(
            "{{\n{indent}  \"total\": {total},\n{indent}  \"duration\": \"{duration}\",\n\
             {indent}  \"errorStats\": {{\n{indent}    \"http/429\": {errors}\n{indent}  }},\n\
             {indent}  \"totalReceivedBytes\": 1234,\n\
             {kperf},\n\
             {indent}  \"serviceTimes\": {{\n{service}\n{indent}  }}\n{indent}}}",
            kperf = times(2, &format!("{indent}  ")),
            service = times(1, &format!("{indent}    ")),
        )
    };
    let expected = format!(
        "{{\n  \"perSpecResults\": [\n    {},\n    {}\n  ],\n  \"aggregated\": {}\n}}\n",
        report(4000, "50.036448722s", "    ", 1),
        // A run limited by duration reports the number of requests sent, where kperf writes 0.
        report(4, "50.036448722s", "    ", 1),
        report(4004, "1m40.072897444s", "  ", 2),
    );
    assert_eq!(text, expected);
}

#[test]
fn raw_data_makes_percentiles_exact_and_lists_errors() {
    let text = export(
        json!({}),
        build_report(vec![with_raw(phase(&[("total", "4")]))]),
    );
    let json: Value = serde_json::from_str(&text).unwrap();
    let report = &json["perSpecResults"][0];
    let key = "LIST https://10.0.0.1:443/api/v1/pods?limit=500&timeout=1m0s";
    assert_eq!(
        report["latenciesByURL"],
        json!({ key: [0.004, 0.005, 0.006] }),
        "successes only, ascending"
    );
    let service_times = &report["serviceTimes"];
    assert_eq!(
        service_times["latenciesByURL"],
        json!({ key: [1.2e-7, 0.002, 0.003] })
    );
    assert_eq!(
        report["percentileLatencies"][1],
        json!([0.5, 0.005]),
        "{report:#}"
    );
    assert_eq!(
        service_times["percentileLatenciesByURL"][key],
        json!([
            [0, 1.2e-7],
            [0.5, 0.002],
            [0.9, 0.003],
            [0.95, 0.003],
            [0.99, 0.003],
            [1, 0.003]
        ])
        .as_array()
        .map(|pairs| {
            let pair = |pair: &Value| json!([pair[0].as_f64().unwrap(), pair[1].as_f64().unwrap()]);
            let mut pairs: Vec<Value> = pairs.iter().map(pair).collect();
            // The first and last percentile are written without a decimal point.
            pairs[0][0] = json!(0);
            pairs[5][0] = json!(1);
            Value::Array(pairs)
        })
        .unwrap()
    );
    assert!(text.contains("1.2e-7"));
    assert_eq!(
        report["errors"],
        json!([{
            "method": "LIST",
            "url": "https://10.0.0.1:443/api/v1/pods?limit=500&timeout=1m0s",
            "timestamp": "2023-11-14T22:13:20.009000001Z",
            "duration": 0.009000001,
            "type": "http",
            "code": 429,
            "message": "",
        }])
    );
    let order: Vec<&str> = [
        "total",
        "duration",
        "errors",
        "errorStats",
        "totalReceivedBytes",
        "latenciesByURL",
    ]
    .into_iter()
    .chain(["percentileLatencies", "percentileLatenciesByURL"])
    .chain(["serviceTimes"])
    .collect();
    let part = &text[text.find("perSpecResults").unwrap()..text.find("aggregated").unwrap()];
    let offsets: Vec<usize> = order
        .iter()
        .map(|name| part.find(&format!("\"{name}\":")).unwrap())
        .collect();
    assert!(offsets.is_sorted(), "{offsets:?}");
}

#[test]
fn aggregates_raw_data_only_if_every_phase_has_it() {
    let key = "LIST https://10.0.0.1:443/api/v1/pods?limit=500&timeout=1m0s";
    let complete = build_report(vec![with_raw(phase(&[])), with_raw(phase(&[]))]);
    let json: Value = serde_json::from_str(&export(json!({}), complete)).unwrap();
    assert_eq!(
        json["aggregated"]["latenciesByURL"][key],
        json!([0.004, 0.004, 0.005, 0.005, 0.006, 0.006])
    );
    assert_eq!(json["aggregated"]["errors"].as_array().unwrap().len(), 2);

    let partial = build_report(vec![with_raw(phase(&[])), phase(&[])]);
    let json: Value = serde_json::from_str(&export(json!({}), partial)).unwrap();
    assert!(json["aggregated"].get("latenciesByURL").is_none());
    assert_eq!(
        json["aggregated"]["percentileLatencies"][5][1], 0.02,
        "from the histogram"
    );
}

#[test]
fn received_bytes_use_uncompressed_size() {
    let mut run = build_report(vec![phase(&[])]);
    let counters = &mut run.phases[0].overall.counters;
    counters.insert("uncompressed_bytes".to_owned(), 98_765);
    let report: Value = serde_json::from_str(&export(json!({}), run)).unwrap();
    assert_eq!(report["perSpecResults"][0]["totalReceivedBytes"], 98_765);
    assert_eq!(report["aggregated"]["totalReceivedBytes"], 1234);
}

#[test]
fn omits_empty_fields() {
    let mut empty = phase(&[]);
    empty.overall = series("", 0, 0);
    empty.series = vec![series(LIST, 0, 0)];
    empty.length_ns = 0;
    let text = export(json!({ "format": "flat" }), build_report(vec![empty]));
    assert_eq!(
        text,
        "{\n  \"total\": 0,\n  \"duration\": \"0s\",\n  \"totalReceivedBytes\": 1234\n}\n"
    );
}

#[test]
fn flat_format_writes_single_phase_or_aggregate() {
    let single: Value = serde_json::from_str(&export(
        json!({ "format": "flat" }),
        build_report(vec![phase(&[("total", "7")])]),
    ))
    .unwrap();
    assert_eq!(
        (&single["total"], &single["errorStats"]["http/429"]),
        (&json!(7), &json!(1))
    );
    let config = json!({ "format": "flat", "errorStats": "classic" });
    let aggregated: Value =
        serde_json::from_str(&export(config, build_report(vec![phase(&[]), phase(&[])]))).unwrap();
    assert_eq!(aggregated["total"], 8);
    assert_eq!(
        aggregated["errorStats"]["responseCodes"],
        json!({ "429": 2 })
    );
    assert_eq!(aggregated["errorStats"]["netErrors"], json!({}));
}

#[test]
fn runner_group_format_counts_successes_and_omits_raw_latencies() {
    let failing = || {
        let mut failing = with_raw(phase(&[("total", "10")]));
        failing.overall = series("overall", 7, 3);
        failing
    };
    let mut run = build_report(vec![failing()]);
    run.overall = series("overall", 7, 3);
    let text = export(json!({ "format": "group" }), run);
    let report: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(report["total"], 7);
    assert!(report.get("latenciesByURL").is_none(), "{text}");
    assert!(report["percentileLatencies"].is_array(), "{text}");
    assert!(!report["errors"].as_array().unwrap().is_empty(), "{text}");
}

#[test]
fn skips_raw_data_with_out_of_range_indices() {
    let mut malformed = with_raw(phase(&[]));
    if let Some(raw) = &mut malformed.raw {
        raw.series = vec![9, 9, 0];
        raw.failure = vec![0, 77, 0, 0];
        raw.response_ns.truncate(3);
    }
    let json: Value =
        serde_json::from_str(&export(json!({}), build_report(vec![malformed]))).unwrap();
    let report = &json["perSpecResults"][0];
    assert_eq!(report["latenciesByURL"].as_object().unwrap().len(), 1);
    assert!(report.get("errors").is_none());
}

#[test]
fn rejects_invalid_config() {
    for invalid in [
        r#"{"format": "Flat"}"#,
        r#"{"errorStats": "old"}"#,
        r#"{"errorstats": "map"}"#,
    ] {
        assert_eq!(
            kperf_sdk::config::parse::<Config>(invalid)
                .err()
                .unwrap()
                .code,
            "invalid-config"
        );
    }
}
