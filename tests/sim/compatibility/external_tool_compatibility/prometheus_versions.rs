//! Prometheus 2 stores `le="1"` and Prometheus 3 `le="1.0"`. A window that spans an upgrade has both.

use kperf_tests::{
    kperf,
    report_assertions::{finding, metric},
};
use serde_json::{Value, json};

use super::http_mock::{Action, serve};

/// Each bound of a bucket, with its count.
type Buckets = &'static [(&'static str, u32)];

/// A Prometheus with one histogram of 150 GET requests. It supports `le` matchers that list their values.
fn prometheus(buckets: Buckets) -> String {
    serve(move |request| {
        let (_, query) = form_urlencoded::parse(request.body.as_bytes())
            .next()
            .unwrap();
        let call = json!({"resource": "configmaps", "verb": "GET", "scope": "resource"});
        let sample =
            |labels: &Value, value: f64| json!({"metric": labels, "value": [1, value.to_string()]});
        let matcher = query
            .split_once("le=")
            .and_then(|(_, rest)| rest.split('"').nth(1));
        let result = if query.contains("watch_list") || query.contains(r#"verb="LIST""#) {
            Vec::new()
        } else if let Some(matcher) = matcher {
            let matcher = matcher.replace("[.]", ".");
            let matched = buckets
                .iter()
                .filter(|(le, _)| matcher.split('|').any(|value| value == *le));
            let sum = matched
                .map(|(_, count)| *count)
                .reduce(|sum, count| sum + count);
            sum.map(|sum| sample(&call, sum.into()))
                .into_iter()
                .collect()
        } else if query.contains("neg_controller") {
            let all_buckets = buckets.iter().chain(&[("+Inf", 150)]);
            all_buckets
                .map(|(le, count)| sample(&json!({"le": le}), (*count).into()))
                .collect()
        } else if query.contains("histogram_quantile") {
            vec![sample(&call, 0.02)]
        } else {
            vec![sample(&call, 150.0)]
        };
        let response =
            json!({"status": "success", "data": {"resultType": "vector", "result": result}});
        Action::Respond(200, response.to_string())
    })
}

const VERSION_2: Buckets = &[("1", 148)];
const VERSION_3: Buckets = &[("1.0", 148)];
const UPGRADED: Buckets = &[("1", 100), ("1.0", 48)];

/// Runs a ClusterLoader2 measurement, which must pass. Returns the report.
fn measure(buckets: Buckets, method: &str, params: &Value) -> Value {
    let kperf = kperf!();
    let steps = ["start", "gather"].map(|action| {
        let mut params = params.clone();
        params["action"] = json!(action);
        json!({"measurements": [{"method": method, "identifier": "m", "params": params}]})
    });
    kperf.write(
        "config.yaml",
        &json!({"name": "t", "steps": steps}).to_string(),
    );
    let url = prometheus(buckets);
    kperf
        .run(&[
            "run",
            "config.yaml",
            "--sim",
            "--prometheus",
            &url,
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    kperf.json("r.json")
}

#[test]
fn counts_slow_api_calls_with_prometheus_2_and_3_bucket_labels() {
    for buckets in [VERSION_2, VERSION_3, UPGRADED] {
        let report = measure(
            buckets,
            "APIResponsivenessPrometheus",
            &json!({"useSimpleLatencyQuery": true}),
        );
        assert_eq!(
            metric(&report, "api_calls_slow", &[("verb", "GET")]),
            Some(2.0)
        );
        assert_eq!(finding(&report, "prometheus/warning"), None);
    }
}

#[test]
fn neg_latency_measurement_sums_prometheus_2_and_3_buckets() {
    let params = json!({"enableViolations": true, "negInitBucketSLO": 1, "negAttachBucketSLO": 1, "negDetachBucketSLO": 1});
    let report = measure(UPGRADED, "NegLatency", &params);
    let documents = report["documents"].as_array().unwrap();
    let summary = documents
        .iter()
        .find(|document| document["name"].as_str().unwrap().contains("NegLatency"));
    let summary: Value = serde_json::from_str(summary.unwrap()["text"].as_str().unwrap()).unwrap();
    assert_eq!(
        summary["neg_initialization"],
        json!({"1": 148, "+Inf": 150})
    );
}

#[test]
fn warns_if_le_matcher_misses_series() {
    let query = r#"sum(a_bucket{le="1"})"#;
    for (buckets, warns) in [(VERSION_2, false), (VERSION_3, true), (UPGRADED, true)] {
        let params = json!({"metricName": "m", "metricVersion": "v1", "unit": "s", "queries": [{"name": "fast", "query": query}]});
        let benchmark_report = measure(buckets, "GenericPrometheusQuery", &params);

        let kperf = kperf!();
        kperf.write(
            "metrics.yml",
            &format!("- {{metricName: fast, instant: true, query: '{query}'}}\n"),
        );
        let url = prometheus(buckets);
        kperf
            .run(&[
                "audit",
                "--last",
                "5m",
                "--prometheus",
                &url,
                "--queries",
                "metrics.yml",
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(0);

        for report in [benchmark_report, kperf.json("r.json")] {
            let warning = finding(&report, "prometheus/warning");
            assert_eq!(
                warning.map(|text| text.contains(r#"le=~"1|1[.]0""#)),
                warns.then_some(true)
            );
        }
    }
}
