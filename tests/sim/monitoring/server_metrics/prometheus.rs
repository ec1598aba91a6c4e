//! Prometheus queries against a mock server with canned responses.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    report_assertions::{assert_matches_schema, finding, metric},
};

/// Starts a mock Prometheus and returns its URL. The query text selects the response; unknown queries return 1. The
/// server thread runs until the test process exits.
pub(crate) fn start_prometheus() -> String {
    start_behind_proxy(None)
}

/// Starts the mock behind a proxy that rejects POST requests with `post_status`, if it is set.
pub(crate) fn start_behind_proxy(post_status: Option<&'static str>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            serve(stream, post_status);
        }
    });
    format!("http://{address}")
}

fn serve(stream: TcpStream, post_status: Option<&str>) {
    let mut reader = BufReader::new(stream);
    let (mut line, mut length) = (String::new(), 0);
    let mut request_line = String::new();
    reader.read_line(&mut request_line).unwrap();
    while reader.read_line(&mut line).is_ok_and(|read| read > 2) {
        if let Some(value) = line.to_lowercase().strip_prefix("content-length: ") {
            length = value.trim().parse().unwrap();
        }
        line.clear();
    }
    let mut form = vec![0; length];
    reader.read_exact(&mut form).unwrap();
    let mut form = String::from_utf8(form).unwrap();
    if let Some(status) = post_status {
        let Some((_, query)) = request_line.split_once('?') else {
            let response = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n");
            reader.get_mut().write_all(response.as_bytes()).ok();
            return;
        };
        assert!(request_line.starts_with("GET "), "{request_line}");
        form = query.to_owned();
    }
    let query = form.strip_prefix("query=").unwrap().split('&').next();
    let vector = |values: &[&str]| {
        let series: Vec<_> = values
            .iter()
            .enumerate()
            .map(|(number, value)| {
                serde_json::json!({"metric": {"pod": number.to_string()}, "value": [1, value]})
            })
            .collect();
        let data = serde_json::json!({"resultType": "vector", "result": series});
        let response = serde_json::json!({"status": "success", "data": data});
        ("200 OK", response.to_string())
    };
    let error = |status, kind| {
        let response =
            serde_json::json!({"status": "error", "errorType": kind, "error": "mock error"});
        (status, response.to_string())
    };
    let (status, body) = match query.unwrap() {
        "many" => {
            let mut values = ["1"; 200];
            values[150] = "999";
            vector(&values)
        }
        // Pod `n` has the value `n` every 10 s from 2026-01-01T00:00:00Z, with one spike and one gap.
        "range" => {
            let series = (0..20).map(|pod| {
                let values = (0..300).chain(400..720).map(|index| {
                    let value = if index == 101 { 50 * pod } else { pod };
                    (1_767_225_600 + 10 * index, value.to_string())
                });
                serde_json::json!({"metric": {"pod": format!("<pod-{pod}>")}, "values": Vec::from_iter(values)})
            });
            let data =
                serde_json::json!({"resultType": "matrix", "result": Vec::from_iter(series)});
            let response = serde_json::json!({"status": "success", "data": data});
            ("200 OK", response.to_string())
        }
        "infinite" => vector(&["+Inf"]),
        query if query.contains("wrong") => error("400 Bad Request", "bad_data"),
        "slow" => error("503 Service Unavailable", "timeout"),
        // Close the connection without a response, like a process that was killed.
        "gone" => return,
        _ => vector(&["1"]),
    };
    let length = body.len();
    let response =
        format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}");
    reader.get_mut().write_all(response.as_bytes()).ok();
}

fn audit(kperf: &Kperf, url: &str, queries: &str) -> ProcessOutput {
    let queries = kperf.write("queries.yaml", &format!("queries:\n{queries}"));
    kperf.run(&[
        "audit",
        "--prometheus",
        url,
        "--queries",
        queries.to_str().unwrap(),
        "--last",
        "1h",
        "--output",
        "json=a.json",
    ])
}

#[test]
fn thresholds_evaluate_all_time_series_even_if_report_truncates_them() {
    let (kperf, url) = (kperf!(), start_prometheus());
    let query = "  - {name: many, expr: many, thresholds: ['<= 10']}\n";
    audit(&kperf, &url, query).assert_exit_code(3);
    let report = kperf.json("a.json");
    assert_matches_schema(&report);
    assert_eq!(report["thresholds"][0]["measured"], 999.0);
    assert_eq!(report["metrics"].as_array().unwrap().len(), 100);
    assert_eq!(metric(&report, "many", &[("pod", "150")]), Some(999.0));
    assert!(finding(&report, "prometheus/series-cut").is_some());

    let query = "  - {name: many, expr: many, severity: warning, thresholds: ['<= 10']}\n";
    audit(&kperf, &url, query).assert_exit_code(0);
    let report = kperf.json("a.json");
    let warning = finding(&report, "prometheus/limit");
    assert!(warning.is_some_and(|message| message.contains("was 999")));
    assert_eq!(report["metrics"].as_array().unwrap().len(), 100);
}

#[test]
fn charts_the_top_series_of_range_queries_with_their_peaks_and_gaps() {
    let (kperf, url) = (kperf!(), start_prometheus());
    let queries = "queries:\n  - {name: depth, expr: range, aggregate: avg, step: 10s}\n  - {name: instant, expr: up}\n";
    kperf.write("queries.yaml", queries);
    let command = format!(
        "audit --prometheus {url} --queries queries.yaml --start 2026-01-01T00:00:00Z --end 2026-01-01T02:00:00Z \
         --output json=a.json --output html=a.html"
    );
    kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0);
    let report = kperf.json("a.json");
    assert_eq!(
        metric(&report, "depth", &[("pod", "<pod-1>")]),
        Some(669.0 / 620.0)
    );
    let timeline = report["documents"][0]["text"].as_str().unwrap();
    let timeline: serde_json::Value = serde_json::from_str(timeline).unwrap();
    assert_eq!(timeline["series"].as_array().unwrap().len(), 8);
    assert_eq!(
        timeline["series"][0]["points"].as_array().unwrap().len(),
        240
    );

    let page = std::fs::read_to_string(kperf.path("a.html")).unwrap();
    let mut elements = page.split('<');
    let line = elements
        .find(|element| element.contains(r#"data-name="&lt;pod-19&gt;""#))
        .unwrap();
    assert!(line.contains("\n950\n"), "{line}");
    assert_eq!(line.matches('M').count(), 2, "{line}");
    assert!(page.contains("Only the top 8 series"), "{page}");
}

#[test]
fn falls_back_to_get_when_post_is_rejected() {
    let kperf = kperf!();
    let query = "  - {name: a, expr: infinite, aggregate: max, thresholds: ['>= 1']}\n  - {name: b, expr: 'x + y'}\n";
    for status in [
        "403 Forbidden",
        "405 Method Not Allowed",
        "501 Not Implemented",
    ] {
        audit(&kperf, &start_behind_proxy(Some(status)), query).assert_exit_code(0);
        assert_eq!(metric(&kperf.json("a.json"), "b", &[]), Some(1.0));
    }
}

#[test]
fn evaluates_thresholds_on_infinite_values() {
    let (kperf, url) = (kperf!(), start_prometheus());
    for (threshold, code, status) in [("<= 1", 3, "FAIL  "), (">= 1", 0, "PASS  ")] {
        let query = format!("  - {{name: a, expr: infinite, thresholds: ['{threshold}']}}\n");
        let output = audit(&kperf, &url, &query).assert_exit_code(code);
        assert!(
            output.stdout.contains(status) && output.stdout.contains("  +Inf\n"),
            "{}",
            output.stdout
        );
        assert_matches_schema(&kperf.json("a.json"));
    }
}

#[test]
fn query_error_exit_code_overrides_threshold_failure() {
    let (kperf, url) = (kperf!(), start_prometheus());
    for (query, code) in [("gone", 4), ("slow", 1)] {
        let queries = format!(
            "  - {{name: fine, expr: up, thresholds: ['<= 0']}}\n  - {{name: b, expr: {query}, thresholds: ['<= 1']}}\n"
        );
        let output = audit(&kperf, &url, &queries).assert_exit_code(code);
        assert!(output.text().contains("query b: "), "{}", output.stdout);
        // The results of the successful queries are still reported.
        let report = kperf.json("a.json");
        assert_matches_schema(&report);
        assert_eq!(metric(&report, "fine", &[]), Some(1.0));
        assert_eq!(report["thresholds"].as_array().unwrap().len(), 2);
    }
    let queries = "  - {name: fine, expr: up}\n  - {name: b, expr: wrong, thresholds: ['<= 1']}\n";
    let output = audit(&kperf, &url, queries).assert_exit_code(2);
    output.assert_stderr_contains(&["query b: bad_data: mock error"]);
}

#[test]
fn rejects_out_of_range_times_and_durations() {
    let (kperf, url) = (kperf!(), start_prometheus());
    let file = |name: &str, setting: &str| {
        let text = format!("{setting}\nqueries:\n  - {{name: a, expr: up}}\n");
        write_file(&kperf, name, &text)
    };
    let valid = file("fine.yaml", "settle: 0s");
    let window = |queries: &str, window: &[&str]| {
        let arguments = ["audit", "--prometheus", &url, "--queries", queries];
        kperf.run(&[&arguments[..], window].concat())
    };
    for (flag, value) in [
        ("--last", "3e9"),
        ("--last", "2e9"),
        ("--start", "1969-12-31T23:00:00Z"),
    ] {
        let output = window(&valid, &[flag, value]).assert_exit_code(2);
        output.assert_stderr_contains(&[&format!(
            "{flag}: the time window must not start before 1970"
        )]);
    }
    window(&valid, &["--start", "1970-01-01T00:00:00Z"]).assert_exit_code(0);
    let long_interval = file("far.yaml", "scrapeInterval: 9000000s");
    window(&long_interval, &["--last", "1h"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["far.yaml", "scrapeInterval: must be at most 24h"]);

    let run = |extra_args: &[&str]| {
        let load = ["run", "--plugin", "quorum_list", "--sim", "--total", "20"];
        kperf.run(&[&load[..], extra_args].concat())
    };
    let settle = file("settle.yaml", "settle: 100000s");
    run(&["--prometheus", &url, "--queries", &settle])
        .assert_exit_code(2)
        .assert_stderr_contains(&["settle.yaml", "settle: must be at most 24h"]);
    run(&["--server-metrics-interval", "2e5"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--server-metrics-interval", "must be at most 24h"]);
    run(&["--server-metrics=off", "--server-metrics-interval", "1s"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--server-metrics=off", "--server-metrics-interval"]);
}

#[test]
fn runs_perfscale_audit_input_and_warns_about_ignored_keys() {
    let (kperf, url) = (kperf!(), start_prometheus());
    let input = r#"{"prometheusURL": "http://elsewhere", "prometheusBearerToken": "s3cret", "prometheusVerifyTLS": false,
        "thresholdExpectations": {"Running-phase-count": {"value": 5}}}"#;
    let input = write_file(&kperf, "input.json", input);
    let run = kperf
        .run(&[
            "audit",
            "--prometheus",
            &url,
            "--queries",
            &input,
            "--last",
            "1h",
            "--output",
            "perfscale-audit=results.json",
        ])
        .assert_exit_code(0);
    for output in [&run.stdout, &run.stderr] {
        for key in [
            "prometheusURL",
            "prometheusBearerToken",
            "prometheusVerifyTLS",
        ] {
            let line = format!("{key}: ignored; ");
            assert!(output.contains(&line), "{line}:\n{output}");
        }
        assert!(!output.contains("s3cret"), "{output}");
    }
    let results = kperf.json("results.json");
    let expected = serde_json::json!({"thresholdValue": 5, "thresholdExceeded": false});
    let running = &results["Values"]["Running-phase-count"];
    assert_eq!(running["thresholdResult"], expected, "{results:#}");
    assert_eq!(results["Values"]["avgVirtAPICPUUsage"]["value"], 1);
}

fn write_file(kperf: &Kperf, name: &str, content: &str) -> String {
    let path = kperf.write(name, content);
    path.to_str().unwrap().to_owned()
}
