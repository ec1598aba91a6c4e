//! The latency breakdown and the impact of an incident in every output, and in merged reports.
//!
//! The tests add the metrics to the stored reports in `tests/data/summary`. Set `KPERF_BLESS=1` to regenerate the
//! snapshots.

use std::fs;

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::{Value, json};

use crate::output::golden_output::assert_golden;

const LONG_NAME: &str =
    "updates of the leases of all kubelets in the availability zone <eu-west-1a>, with retries";

fn stored_report(name: &str) -> Value {
    let path = repo_root().join(format!("tests/data/summary/{name}.json"));
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

pub(super) fn add_metric(report: &mut Value, name: &str, value: f64, unit: &str, labels: &Value) {
    let metric = json!({"name": name, "value": value, "unit": unit, "labels": labels});
    report["metrics"].as_array_mut().unwrap().push(metric);
}

pub(super) fn add_components(report: &mut Value, name: &str, load: &str, values: &[(&str, f64)]) {
    let unit = if name == "latency_cause" {
        "ratio"
    } else {
        "seconds"
    };
    for (component, value) in values {
        let labels = json!({"load": load, "component": component});
        add_metric(report, name, *value, unit, &labels);
    }
}

/// An incident with two degraded loads and one unaffected load.
pub(super) fn incident() -> Value {
    let mut report = stored_report("incident");
    report["answer"]["message"] = "incident: reads degraded".into();
    report["findings"][0]["message"] = "incident: reads degraded".into();
    let baseline = [
        ("client", 0.0002),
        ("apf_queue", 0.0),
        ("etcd", 0.004),
        ("apiserver", 0.2),
    ];
    let added = [
        ("client", 0.1),
        ("apf_queue", 2.9),
        ("etcd", 0.0),
        ("apiserver", -0.15),
    ];
    for (load, scale, degraded) in [
        ("reads", 1.0, 1.0),
        (LONG_NAME, 0.1, 1.0),
        ("unaffected", 0.001, 0.0),
    ] {
        let added = added.map(|(component, seconds)| (component, seconds * scale));
        add_components(&mut report, "baseline_latency", load, &baseline);
        add_components(&mut report, "added_latency", load, &added);
        add_metric(
            &mut report,
            "incident_degraded",
            degraded,
            "count",
            &json!({"load": load}),
        );
    }
    add_components(
        &mut report,
        "latency_cause",
        "reads",
        &[("apf_queue", 0.967)],
    );
    for (phase, p50, p99, never_sent, gap) in [
        ("reads before", 0.0116, 0.0399, 0.0, 0.12),
        ("reads during", 1.05, 5.91, 20.0, 6.01),
    ] {
        for (quantile, seconds) in [("0.5", p50), ("0.99", p99)] {
            let labels = json!({"load": "reads", "phase": phase, "quantile": quantile});
            add_metric(&mut report, "impact_latency", seconds, "seconds", &labels);
        }
        let labels = json!({"load": "reads", "phase": phase});
        add_metric(
            &mut report,
            "impact_error_ratio",
            never_sent / 100.0,
            "ratio",
            &labels,
        );
        add_metric(
            &mut report,
            "impact_never_sent",
            never_sent,
            "requests",
            &labels,
        );
        add_metric(&mut report, "impact_longest_gap", gap, "seconds", &labels);
    }
    report
}

fn plain_load(components: &[(&str, f64)]) -> Value {
    let mut report = stored_report("load");
    add_components(&mut report, "added_latency", "overall", components);
    report
}

/// Returns the standard output of `report`, with non-breaking spaces replaced.
pub(super) fn render(kperf: &Kperf, report: &Value, args: &[&str]) -> String {
    kperf.write("r.json", &report.to_string());
    let output = kperf.run(&[&["report", "r.json"], args].concat());
    output.stdout.replace('\u{a0}', " ")
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        let (_, after) = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("{part}: {text}"));
        rest = after;
    }
}

#[test]
fn incident_summary_matches_snapshot() {
    let summary = render(&kperf!(), &incident(), &[]);
    assert!(
        summary.lines().all(|line| line.chars().count() <= 80),
        "{summary}"
    );
    assert_golden("summary/incident-breakdown.txt", &summary);
}

#[test]
fn plain_load_lists_its_largest_components() {
    let kperf = kperf!();
    let report = plain_load(&[("client", 0.000_01), ("network", 0.003), ("etcd", 0.009)]);
    let summary = render(&kperf, &report, &[]);
    let line = "\nMean latency  12.0 ms: etcd 9.00 ms, network 3.00 ms\n";
    assert_in_order(&summary, &["from actual send", line]);
    let verbose = render(&kperf, &report, &["-v"]);
    assert_in_order(&verbose, &["network 3.00 ms, client 10.0 us\n"]);
    assert!(!verbose.contains("added_latency"), "{verbose}");

    let markdown = render(&kperf, &report, &["--output", "markdown"]);
    let table = "### Mean latency by component\n\n| Component | Mean | Share |";
    assert_in_order(
        &markdown,
        &["### Latency", table, "| etcd | 9.00 ms | 75% |"],
    );
    let html = render(&kperf, &report, &["--output", "html"]);
    assert_in_order(&html, &["Response time", "<strong>Latency breakdown"]);
}

/// A plain load with 76 successes, 4 rejections, and 24 failures that the breakdown includes.
fn load_with_failures(components: &[(&str, f64)]) -> Value {
    let mut report = plain_load(components);
    for pointer in [
        "/overall",
        "/series/0",
        "/phases/0/overall",
        "/phases/0/series/0",
    ] {
        let series = report.pointer_mut(pointer).unwrap();
        for count in ["sent", "failed"] {
            series[count] = json!(series[count].as_u64().unwrap() + 24);
        }
        series["errors"]["http/404"] = json!(24);
        series["counters"]["failed_service_us"] = json!(24_000);
    }
    report
}

#[test]
fn mean_latency_states_that_it_includes_failures() {
    let kperf = kperf!();
    let mut report = load_with_failures(&[("etcd", 0.009)]);
    let line = "Mean latency  9.00 ms including failed requests: etcd 9.00 ms\n";
    assert_in_order(&render(&kperf, &report, &[]), &[line]);
    report["overall"]["succeeded"] = json!(0);
    let summary = render(&kperf, &report, &[]);
    assert!(summary.contains("RESULT"), "{summary}");
    assert!(!summary.contains("Mean latency"), "{summary}");
}

#[test]
fn search_without_baseline_breaks_down_the_whole_latency() {
    let mut report = stored_report("search");
    add_components(
        &mut report,
        "added_latency",
        "16/s",
        &[("webhook", 0.3), ("etcd", 0.1)],
    );
    add_components(&mut report, "latency_cause", "16/s", &[("webhook", 0.75)]);
    let summary = render(&kperf!(), &report, &[]);
    let words = summary.split_whitespace().collect::<Vec<_>>().join(" ");
    let table =
        "by component mean share 16/s webhook 300 ms 75% <- cause etcd 100 ms 25% total 400 ms";
    assert_in_order(&words, &[table]);
}

#[test]
fn markdown_has_impact_and_breakdown() {
    let markdown = render(&kperf!(), &incident(), &["--output", "markdown"]);
    assert_in_order(
        &markdown,
        &[
            "| `reads during` | 80 | 20 | 20% | 1.05 s | 5.91 s | 6.01 s |",
            "### Mean latency by component: `reads`",
            "| **APF queue (cause)** | 0 s | +2.90 s | 97% |",
            "| API server | 200 ms | -150 ms |  |",
            "| total | 204 ms | +2.85 s |  |",
        ],
    );
    assert_eq!(markdown.matches("`reads during`").count(), 1, "{markdown}");
    for hidden in ["unaffected", "added_latency", "impact_"] {
        assert!(!markdown.contains(hidden), "{hidden}: {markdown}");
    }
}

#[test]
fn html_has_impact_tiles_chart_and_tables() {
    let html = render(&kperf!(), &incident(), &["--output", "html"]);
    assert_in_order(
        &html,
        &[
            "p99 in incident</dt><dd><strong>5.91 s</strong><small>baseline 39.9 ms",
            "<strong>20%</strong><small>includes 20 never sent",
            "<h2>Impact by phase</h2>",
            "<td>APF queue (cause)</td>",
            "reads: +2.85 s per request · cause: APF queue (97%)",
            "aria-label=\"client 100 ms, APF queue 2.90 s, etcd 0 s, API server −150 ms\"",
            // The axis runs from -1 s to 4 s, and the decrease ends at 0.
            "segment apiserver\" style=\"left:17.00%;width:3.00%\"",
            "&lt;eu-west-1a&gt;",
        ],
    );
    for hidden in ["unaffected", "<td>added latency", "<td>impact ", "<eu-west"] {
        assert!(!html.contains(hidden), "{hidden}: {html}");
    }
}

#[test]
fn generic_exporters_keep_the_metrics() {
    let kperf = kperf!();
    let csv = ["--output", "csv", "--output-set", "csv.table=metrics"];
    let csv = render(&kperf, &incident(), &csv);
    assert_eq!(csv.matches("added_latency").count(), 12, "{csv}");
    assert_in_order(&csv, &[",-0.15,"]);
    let exposition = render(&kperf, &incident(), &["--output", "pushgateway"]);
    let samples = |name: &str| {
        exposition
            .lines()
            .filter(|line| line.starts_with(name))
            .count()
    };
    assert_eq!(
        samples("kperf_run_added_latency_seconds{"),
        12,
        "{exposition}"
    );
    assert_eq!(
        samples("kperf_run_impact_latency_seconds{"),
        4,
        "{exposition}"
    );
    let junit = render(&kperf, &incident(), &["--output", "junit"]);
    assert_in_order(&junit, &["failures=\"0\"", "</testsuite>"]);
}

/// Merges the reports, and returns the `added_latency` metrics of the result.
fn merged_breakdown(kperf: &Kperf, reports: [Value; 2]) -> Vec<Value> {
    for (index, mut report) in reports.into_iter().enumerate() {
        report["run_id"] = format!("run-{index}").into();
        kperf.write(&format!("{index}.json"), &report.to_string());
    }
    let _ = kperf.run(&[
        "merge",
        "0.json",
        "1.json",
        "--mixed",
        "--output",
        "json=merged.json",
    ]);
    let merged = kperf.json("merged.json");
    let metrics = merged["metrics"].as_array().unwrap().iter();
    metrics
        .filter(|metric| metric["name"] == "added_latency")
        .cloned()
        .collect()
}

#[test]
fn merge_weights_the_breakdown_by_responses() {
    // The stored load has 76 responses, and the stored search 189.
    let mut other = stored_report("search");
    add_components(
        &mut other,
        "added_latency",
        "overall",
        &[("client", 2.0), ("unattributed", 1.0)],
    );
    let load = plain_load(&[("client", 1.0), ("etcd", 4.0)]);
    let merged = merged_breakdown(&kperf!(), [load.clone(), other]);
    let expected = [
        ("client", 76.0 + 378.0),
        ("etcd", 304.0),
        ("unattributed", 189.0),
    ];
    assert_eq!(merged.len(), expected.len(), "{merged:?}");
    for (metric, (component, total)) in merged.iter().zip(expected) {
        assert_eq!(
            metric["labels"],
            json!({"load": "overall", "component": component})
        );
        assert!(
            (metric["value"].as_f64().unwrap() - total / 265.0).abs() < 1e-9,
            "{metric}"
        );
    }
    let incomplete = merged_breakdown(&kperf!(), [load, stored_report("load")]);
    assert!(incomplete.is_empty(), "{incomplete:?}");
}

#[test]
fn merge_weights_include_timed_failures() {
    let reports = [
        load_with_failures(&[("etcd", 1.0)]),
        plain_load(&[("etcd", 2.0)]),
    ];
    let merged = merged_breakdown(&kperf!(), reports);
    let mean = merged[0]["value"].as_f64().unwrap();
    assert!((mean - (100.0 + 152.0) / 176.0).abs() < 1e-9, "{mean}");
}

#[test]
fn merge_keeps_the_breakdown_of_each_incident() {
    let kperf = kperf!();
    let merged = merged_breakdown(&kperf, [incident(), stored_report("incident")]);
    assert_eq!(merged.len(), 12);
    assert!(
        merged
            .iter()
            .all(|metric| metric["labels"]["runner"].is_string())
    );
    let summary = kperf.run(&["report", "merged.json"]).stdout;
    assert_in_order(&summary, &["reads during", "228 ms"]);
    assert!(!summary.contains("by component"), "{summary}");
}
