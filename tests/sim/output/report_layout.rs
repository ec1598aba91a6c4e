//! The rows, titles and caveats that the summary, Markdown and HTML show for stored reports.

use std::{collections::BTreeSet, fs};

use kperf_tests::{kperf, repo_root};
use serde_json::{Value, json};

use super::breakdown_outputs::{add_components, add_metric, incident, render};

const OPERATOR: &str = "released/2026-12-29/reports/operator";

fn stored(name: &str) -> Value {
    let path = repo_root().join(format!("tests/data/{name}.json"));
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Returns the summary, the Markdown and the HTML, each with its whitespace collapsed.
fn render_all(report: &Value) -> [String; 3] {
    let kperf = kperf!();
    [&[][..], &["--output=markdown"], &["--output=html"]].map(|flags| {
        let text = render(&kperf, report, flags);
        Vec::from_iter(text.split_whitespace()).join(" ")
    })
}

fn html_titles(html: &str) -> Vec<&str> {
    let starts = ["<h2>", "<figcaption><strong>"];
    let rests = starts
        .into_iter()
        .flat_map(|start| html.split(start).skip(1));
    rests
        .map(|rest| rest.split('<').next().unwrap().trim())
        .collect()
}

#[test]
fn no_title_occurs_twice() {
    let kperf = kperf!();
    let mut reports = Vec::from(
        [
            "summary/benchmark",
            "summary/runner-group",
            "summary/search",
            "released/2026-12-26/reports/network",
            "released/2026-12-27/reports/ramp",
            "released/2026-12-27/reports/workflow",
            "released/2026-12-29/reports/incident",
            "released/2026-12-29/reports/loads",
            "released/2026-12-29/reports/observed",
            "released/2026-12-29/experiment/table",
            OPERATOR,
        ]
        .map(stored),
    );
    let mut load = stored("summary/load");
    add_components(&mut load, "added_latency", "overall", &[("etcd", 0.009)]);
    let _ = kperf.run(&["check", "--sim=pods=0", "--duration=2s", "-o", "check.json"]);
    kperf.write("before.json", &load.to_string());
    load["run_id"] = json!("after");
    kperf.write("after.json", &load.to_string());
    let _ = kperf.run(&[
        "compare",
        "before.json",
        "after.json",
        "--output=json=comparison.json",
    ]);
    reports.extend([
        load,
        incident(),
        kperf.json("check.json"),
        kperf.json("comparison.json"),
    ]);
    for report in &reports {
        let [markdown, html] =
            ["--output=markdown", "--output=html"].map(|flag| render(&kperf, report, &[flag]));
        let headings = Vec::from_iter(markdown.lines().filter(|line| line.starts_with("##")));
        for titles in [headings, html_titles(&html)] {
            assert!(titles.len() > 1, "{titles:?}");
            assert_eq!(
                BTreeSet::from_iter(&titles).len(),
                titles.len(),
                "{titles:?}"
            );
        }
    }
}

#[test]
fn setup_is_one_row_and_a_benchmark_lists_it_only_with_failures() {
    let mut report = stored(OPERATOR);
    let phases = report["phases"].as_array_mut().unwrap();
    phases.retain(|phase| phase["settings"]["setup"].is_null());
    let mut setup = phases[0].clone();
    setup["settings"]["setup"] = json!("true");
    setup["overall"]["sent"] = json!(7);
    for entry in 1..=14 {
        setup["name"] = json!(format!("objects {entry}"));
        phases.insert(0, setup.clone());
    }
    for (text, row) in render_all(&report)
        .iter()
        .zip([" setup 98", "`setup`", "<td>setup"])
    {
        assert!(!text.contains(row), "{text}");
    }
    report["phases"][0]["overall"]["failed"] = json!(1);
    let rows = [" setup 98 1 ", "| `setup` | 98 | 1 |", "<td>setup</td>"];
    for (text, row) in render_all(&report).iter().zip(rows) {
        assert_eq!(text.matches(row).count(), 1, "{text}");
        assert!(!text.contains("objects 14"), "{text}");
    }
}

#[test]
fn operator_report_shows_each_figure_once() {
    let mut report = stored(OPERATOR);
    let instance = json!({"instance": "a"});
    add_metric(&mut report, "server_answered", 9.0, "requests", &instance);
    add_metric(
        &mut report,
        "server_cores_used",
        0.009_21,
        "cores",
        &instance,
    );
    let [_, markdown, html] = render_all(&report);
    assert!(
        markdown.contains("by phase") && !markdown.contains("by request"),
        "{markdown}"
    );
    for shown in ["<h2>Phases", "<dt>Create to ready p99</dt>", ">0.01</td>"] {
        assert!(html.contains(shown), "{shown}: {html}");
    }
    for hidden in [
        "by request type",
        "<td>request throughput",
        "<td>achieved rate",
        "p99; ",
    ] {
        assert!(!html.contains(hidden), "{hidden}: {html}");
    }
}

#[test]
fn search_step_shows_its_dropped_requests() {
    let mut report = stored("summary/search");
    assert!(!render_all(&report)[0].contains("dropped"));
    report["phases"][1]["counters"]["dropped"] = json!(417);
    let [summary, markdown, html] = render_all(&report);
    assert!(summary.contains("sent failed dropped req/s"), "{summary}");
    assert!(summary.contains("fail 16/s 32 0 417 16.0"), "{summary}");
    assert!(markdown.contains("| `16/s` | 32 | 0 | 417 |"), "{markdown}");
    assert!(
        html.contains(">dropped<") && html.contains(">417</td>"),
        "{html}"
    );
}

#[test]
fn search_shows_the_components_of_its_bounds_in_order() {
    let mut report = stored("summary/search");
    report["environment"]["controlPlane/etcd"] = json!("3.6.8");
    let add_cpu = |report: &mut Value, mut labels: Value| {
        labels["statistic"] = json!("mean");
        add_metric(report, "component_cpu", 0.777, "cores", &labels);
    };
    add_cpu(&mut report, json!({"component": "etcd"}));
    assert!(render_all(&report)[0].contains("etcd 0.777"));
    for step in ["8/s", "16/s, try 3", "11.3/s, try 3"] {
        add_cpu(&mut report, json!({"component": "manager", "part": step}));
    }
    let views = render_all(&report);
    assert!(!views[0].contains("etcd 0.777"), "{}", views[0]);
    for text in &views {
        let position = |row| text.find(row).expect(text);
        assert!(
            position("manager (11.3/s, try 3)") < position("manager (16/s, try 3)"),
            "{text}"
        );
        assert!(!text.contains("manager (8/s)"), "{text}");
    }
}

#[test]
fn harmless_incident_states_that_apf_seats_stayed_free() {
    let level = json!({"priority_level": "global-default"});
    for (used, queue_length, degraded, is_stated) in [
        (0.14, 0.0, 0.0, true),
        // The incident takes a third of the run, so it may have used all seats.
        (0.3, 0.0, 0.0, false),
        (0.14, 5.0, 0.0, false),
        (0.14, 0.0, 1.0, false),
    ] {
        let mut report = stored("summary/incident");
        report["metrics"] = json!([]);
        for (name, value, labels) in [
            ("incident_begin", 10.0, &json!({})),
            ("incident_end", 20.0, &json!({})),
            ("incident_slowdown", 1.0, &json!({"load": "reads"})),
            ("incident_degraded", degraded, &json!({"load": "reads"})),
            ("server_observed_time", 30.0, &json!({"instance": "a"})),
            ("server_seats_used", used, &level),
            ("server_queue_length", queue_length, &level),
        ] {
            add_metric(&mut report, name, value, "", labels);
        }
        for text in render_all(&report) {
            assert_eq!(text.contains("APF seats stayed free"), is_stated, "{text}");
            assert_eq!(
                text.contains("at most 42% of its seats"),
                is_stated,
                "{text}"
            );
        }
    }
}

#[test]
fn check_shows_the_latencies_of_its_requests_in_one_table() {
    let kperf = kperf!();
    let _ = kperf.run(&["check", "--sim=pods=0", "--duration=2s", "-o", "check.json"]);
    let [_, markdown, html] = render_all(&kperf.json("check.json"));
    assert!(markdown.contains("Response time by request"), "{markdown}");
    assert!(!markdown.contains("| `api_call_latency` "), "{markdown}");
    assert!(html.contains("Latency by request type"), "{html}");
    assert!(
        !html.to_lowercase().contains("<td>api call latency"),
        "{html}"
    );
}

#[test]
fn passed_incident_states_that_it_degraded_a_load() {
    let mut report = stored("summary/incident");
    report["metrics"] = json!([]);
    add_metric(
        &mut report,
        "incident_degraded",
        1.0,
        "",
        &json!({"load": "reads"}),
    );
    let [summary, ..] = render_all(&report);
    assert!(
        summary.contains("RESULT: PASS (1 load degraded, but"),
        "{summary}"
    );
}

#[test]
fn benchmark_that_failed_without_samples_starts_with_the_cause() {
    let kperf = kperf!();
    let manifest = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web-$index"}, "spec": {
        "replicas": -1,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "pause"}]}},
    }});
    let file = json!({"operator": "web", "count": 20, "rate": 10, "manifest": manifest, "ready": {"condition": "Available"}});
    kperf.write("operator.yaml", &format!("{file:#}"));
    let output = kperf.run(&["run", "operator.yaml", "--sim=pods=0"]);
    let summary = &output.stdout;
    let position = |text| summary.find(text).expect(summary);
    assert!(
        position("Conclusion") < position("Bulk operations"),
        "{summary}"
    );
    assert_eq!(summary.matches("20 of 20 failed").count(), 1, "{summary}");
    for hidden in ["create to ready", "objects without times", "not starting"] {
        assert!(!output.text().contains(hidden), "{hidden}: {summary}");
    }
}
