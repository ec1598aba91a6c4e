//! Observed components and time series in the terminal summary, the HTML report and the Markdown summary.

use std::fs;

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::{Value, json};

const MIB: f64 = 1_048_576.0;
const NAME: &str = "<b>hook";

/// Adds a component with twelve instances, a gap and an OOM kill to a stored benchmark.
fn report() -> Value {
    let path = repo_root().join("tests/data/released/2026-12-26/reports/benchmark.json");
    let mut report: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    report["length_ns"] = json!(60_000_000_000_u64);
    let start = report["start_unix_us"].as_f64().unwrap() / 1e6;
    let metrics = report["metrics"].as_array_mut().unwrap();
    let peak = json!({"statistic": "max", "bound": "at-least"});
    let depth = json!({"metric": "depth", "name": "a", "statistic": "max"});
    let wait = |statistic| json!({"metric": "wait", "statistic": statistic});
    for (name, value, unit, mut labels) in [
        ("cpu", 0.25, "cores", json!({"statistic": "mean"})),
        ("memory", 300.0 * MIB, "bytes", peak),
        ("cpu_per_object", 0.002, "seconds", json!({})),
        ("resolution", 15.0, "seconds", json!({})),
        ("leader", 1.0, "count", json!({"instance": "pod-12"})),
        ("leader", 0.0, "count", json!({"instance": "pod-11"})),
        ("metric", 7.0, "count", depth),
        ("metric", 9.0, "count", wait("count")),
        ("metric", 1.0, "seconds", wait("mean")),
        ("instances", 12.0, "count", json!({})),
    ] {
        labels["component"] = json!(NAME);
        let name = format!("component_{name}");
        metrics.push(json!({"name": name, "value": value, "unit": unit, "labels": labels}));
    }
    for at in ["10", "20"] {
        let labels = json!({"instance": "a", "at": at, "length": "10"});
        metrics.push(json!({"name": "server_interval_memory", "value": MIB, "unit": "bytes", "labels": labels}));
    }
    let series = (1..=12).map(|pod| {
        let point = |at: f64| [start + at, start + at + 10.0, MIB, f64::from(pod) * MIB];
        let points = [0.0, 10.0, 40.0, 50.0].map(point);
        let labels = json!({"component": NAME, "instance": format!("pod-{pod}")});
        json!({"name": "component_instance_memory", "labels": labels, "unit": "bytes", "limit": 16.0 * MIB, "points": points})
    });
    let points = [0.0, 10.0].map(|at| [start + at, start + at + 10.0, 1.0, 1.0]);
    let labels = json!({"component": NAME, "metric": "wait"});
    let series = series.chain([
        json!({"name": "component_metric", "labels": labels, "unit": "seconds", "points": points}),
    ]);
    let event =
        json!({"at": start + 30.0, "kind": "oom-kill", "component": NAME, "instance": "pod-12"});
    let timeline = json!({"series": Vec::from_iter(series), "events": [event]});
    report["documents"] = json!([{"name": "timeline", "text": timeline.to_string()}]);
    report
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

fn read(kperf: &Kperf, name: &str) -> String {
    fs::read_to_string(kperf.path(name)).unwrap()
}

#[test]
fn tables_show_each_value_once_and_mark_lower_bounds() {
    let kperf = kperf!();
    kperf.write("r.json", &report().to_string());
    let args = [
        "report",
        "r.json",
        "--output",
        "r.html",
        "--output",
        "markdown=r.md",
    ];
    let summary = kperf.run(&args).assert_exit_code(0).stdout;
    let (page, markdown) = (read(&kperf, "r.html"), read(&kperf, "r.md"));
    assert_contains(
        &summary,
        &[
            "<b>hook 0.250 - - ≥ 300 MiB 2.00 ms sum of 12",
            r#"depth{name="a"} max 7"#,
        ],
    );
    assert!(summary.lines().all(|line| line.chars().count() <= 80));
    assert_contains(
        &markdown,
        &["| `<b>hook` | 0.25 cores | ≥ 300 MiB | 2.00 ms | 12 | 15.0 s |"],
    );
    assert_contains(&page, &["<td>&lt;b&gt;hook</td>", ">≥ 300 MiB</td>"]);
    assert!(!page.contains(NAME), "{page}");
    for text in [summary, page, markdown] {
        assert!(!text.replace(' ', "_").contains("component_cpu"), "{text}");
    }
}

#[test]
fn tables_show_the_bucket_of_an_interpolated_quantile() {
    let mut report = report();
    let metrics = report["metrics"].as_array_mut().unwrap();
    for (name, value, mut labels) in [
        ("metric", 5.5, json!({"statistic": "p50"})),
        ("bucket_boundary", 1.0, json!({"le": "1"})),
        ("bucket_boundary", 10.0, json!({"le": "10"})),
    ] {
        (labels["component"], labels["metric"]) = (json!(NAME), json!("wait"));
        let name = format!("component_{name}");
        metrics.push(json!({"name": name, "value": value, "unit": "seconds", "labels": labels}));
    }
    let kperf = kperf!();
    kperf.write("r.json", &report.to_string());
    let args = ["report", "r.json", "-o", "r.html", "-o", "markdown=r.md"];
    let summary = kperf.run(&args).assert_exit_code(0).stdout;
    for text in [summary, read(&kperf, "r.html"), read(&kperf, "r.md")] {
        assert_contains(&text, &["1.00 s", "1.00–10.0 s"]);
    }
}

#[test]
fn charts_show_peaks_gaps_limits_events_and_the_leader() {
    let kperf = kperf!();
    kperf.write("r.json", &report().to_string());
    kperf
        .run(&["report", "r.json", "--output", "r.html"])
        .assert_exit_code(0);
    let page = read(&kperf, "r.html");
    assert_contains(
        &page,
        &[
            "API server memory",
            "hook: memory by instance",
            r#"d="M166.7,250 333.3,250M833.3,250 1000.0,250" data-name="pod-12 (leader)""#,
            r#"data-name="pod-11""#,
            r#"style="left:50.0%;width:0.0%" data-name="OOM kill of pod-12""#,
            r#"data-name="[step: 02] create""#,
            "limit 16.0 MiB",
            "Resolution: 15 s.",
            "Only the top 8 series",
        ],
    );
    assert_eq!(page.matches("means between two scrapes").count(), 1);
    assert!(!page.contains("pod-4"), "{page}");
}
