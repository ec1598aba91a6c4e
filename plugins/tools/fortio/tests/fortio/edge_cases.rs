//! Edge cases that the captured outputs do not cover.

use fortio::{FortioHttp, FortioTcp};
use net_tool::{ErrorClass, Exit, Metric, Output, Tool, ToolError};

fn document(kind: &str, requested: &str, exactly: u64, return_codes: &str) -> String {
    format!(
        r#"{{
  "RunType": "{kind}", "RequestedDuration": "{requested}", "ActualQPS": 10, "ActualDuration": 1000000000, "Exactly": {exactly},
  "DurationHistogram": {{"Count": 10, "Min": 0.1, "Max": 0.3, "Avg": 0.2, "StdDev": 0.05, "Percentiles": null}},
  "RetCodes": {return_codes}
}}
"#
    )
}

fn output(stdout: String) -> Output {
    Output {
        stdout,
        exit: Exit::Code(0),
        ..Output::default()
    }
}

fn parse_http(text: String) -> Result<Vec<Metric>, ToolError> {
    FortioHttp::parse(&output(text))
}

#[test]
fn parses_run_without_percentiles() {
    let metrics = parse_http(document("HTTP", "1s", 0, r#"{"200": 9, "418": 1}"#)).unwrap();
    let errors = metrics.iter().find(|metric| metric.name == "errors");
    assert_eq!(errors.map(|metric| metric.value), Some(0.0));
    assert!(
        !metrics
            .iter()
            .any(|metric| metric.name.starts_with("latency_p"))
    );
}

#[test]
fn classifies_interrupted_failed_and_malformed_runs() {
    for (text, expected) in [
        (
            document("HTTP", "10s", 0, r#"{"200": 10}"#),
            ErrorClass::Interrupted,
        ),
        (
            document(
                "HTTP",
                "exactly 50 calls, interrupted after 10",
                50,
                r#"{"200": 10}"#,
            ),
            ErrorClass::Interrupted,
        ),
        (
            document("HTTP", "exactly 50 calls", 50, r#"{"200": 10}"#),
            ErrorClass::Interrupted,
        ),
        (
            document("HTTP", "1s", 0, r#"{"503": 10}"#),
            ErrorClass::NoData,
        ),
        // Only the log explains a missing response, and there is no log here.
        (
            document("HTTP", "1s", 0, r#"{"-1": 10}"#),
            ErrorClass::NoData,
        ),
        (
            document("HTTP", "1s", 0, r#"{"200": 9}"#),
            ErrorClass::Malformed,
        ),
        (
            document("HTTP", "1s", 0, r#"{"OK": 10}"#),
            ErrorClass::Malformed,
        ),
        (
            document("TCP", "1s", 0, r#"{"OK": 10}"#),
            ErrorClass::Malformed,
        ),
        (
            document("GRPC", "1s", 0, r#"{"SERVING": 10}"#),
            ErrorClass::Malformed,
        ),
    ] {
        let error = parse_http(text.clone()).unwrap_err();
        assert_eq!(error.class, expected, "{text}: {error}");
    }
}

#[test]
fn tolerates_some_failures_but_not_an_unreachable_server() {
    let tcp =
        |return_codes: &str| FortioTcp::parse(&output(document("TCP", "1s", 0, return_codes)));
    assert!(tcp(r#"{"OK": 9, "short read": 1}"#).is_ok());
    let lost = tcp(r#"{"OK": 9, "dial tcp h:1: connect: connection refused": 1}"#).unwrap_err();
    assert_eq!(lost.class, ErrorClass::ConnectionLost);
    let lost = tcp(r#"{"dial tcp h:1: connect: connection refused": 10}"#).unwrap_err();
    assert_eq!(lost.class, ErrorClass::ConnectionRefused);
    let timed_out = tcp(r#"{"read tcp h:1: i/o timeout": 10}"#).unwrap_err();
    assert_eq!(timed_out.class, ErrorClass::TimedOut);
}

#[test]
fn rejects_inconsistent_values_and_duplicate_results() {
    let good = document("HTTP", "1s", 0, r#"{"200": 10}"#);
    for (from, to) in [
        ("\"ActualQPS\": 10", "\"ActualQPS\": 100"),
        ("\"ActualQPS\": 10", "\"ActualQPS\": -10"),
        ("1000000000", "0"),
        ("1000000000", "1.5"),
        ("\"Avg\": 0.2", "\"Avg\": 0.4"),
        ("\"Min\": 0.1", "\"Min\": -0.1"),
        ("\"Count\": 10", "\"Count\": 0"),
        ("null", r#"[{"Percentile": 101, "Value": 1}]"#),
        (
            "null",
            r#"[{"Percentile": 50, "Value": 1}, {"Percentile": 50, "Value": 2}]"#,
        ),
    ] {
        let bad = good.replacen(from, to, 1);
        assert_ne!(bad, good);
        assert!(parse_http(bad.clone()).is_err(), "{bad}");
    }
    assert!(parse_http(format!("{good}{good}")).is_err());
}

#[test]
fn no_text_fallback_when_json_was_requested() {
    let stderr = "Fortio 1.60.0 running at 100 queries per second, 2->2 procs, for 1s: http://h:1/\n\
        Ended after 1s : 10 calls. qps=10\n\
        Aggregated Function Time : count 10 avg 0.2 +/- 0.05 min 0.1 max 0.3 sum 2\n\
        Error cases : no data\nCode 200 : 10 (100.0 %)\nAll done 10 calls (plus 2 warmup) 200 ms avg, 10.0 qps\n";
    let mut output = Output {
        stderr: stderr.to_owned(),
        exit: Exit::Code(0),
        ..Output::default()
    };
    assert!(FortioHttp::parse(&output).is_ok());
    for flag in ["-json", "--json", "-json=-"] {
        output.args = vec!["load".to_owned(), flag.to_owned(), "-".to_owned()];
        let error = FortioHttp::parse(&output).unwrap_err();
        assert_eq!(error.class, ErrorClass::Malformed, "{flag}");
    }
}

#[test]
fn fortio_payload_truncation_warning_is_usage_error() {
    let warning = "Requested size 300000 greater than max size 262144, using max instead";
    for line in [
        format!("09:00:00 W network.go:577> {warning}"),
        format!(r#"{{"level":"warn","msg":"{warning}"}}"#),
    ] {
        let run = document("HTTP", "1s", 0, r#"{"200": 10}"#);
        let error = parse_http(format!("{line}\n{run}")).unwrap_err();
        assert_eq!(error.class, ErrorClass::Usage);
        assert!(error.message.contains("-maxpayloadsizekb"), "{error}");
    }
}

#[test]
fn derives_rate_and_duration_from_quiet_output() {
    let text = "Fortio 1.60.0 running at 5 queries per second, 2->2 procs, for 2s: http://h:1/\n\
        Aggregated Function Time : count 10 avg 0.2 +/- 0.05 min 0.1 max 0.3 sum 2\n\
        Code 200 : 10 (100.0 %)\nAll done 10 calls (plus 2 warmup) 200 ms avg, 5.0 qps\n";
    let metrics = parse_http(text.to_owned()).unwrap();
    for (name, value) in [("requests_per_second", 5.0), ("duration_seconds", 2.0)] {
        let metric = metrics.iter().find(|metric| metric.name == name);
        assert_eq!(metric.map(|metric| metric.value), Some(value));
    }
    // 10 calls in 7 s are 1.43 req/s.
    let rounded = |seconds: &str, rate: &str| {
        parse_http(text.replace("2s:", seconds).replace("5.0 qps", rate))
    };
    let metrics = rounded("7s:", "1.4 qps").unwrap();
    let duration = metrics
        .iter()
        .find(|metric| metric.name == "duration_seconds");
    assert_eq!(duration.map(|metric| metric.value), Some(7.0));
    assert_eq!(
        rounded("7s:", "5.0 qps").unwrap_err().class,
        ErrorClass::Interrupted
    );
    for (seconds, rate) in [("66s:", "0.2 qps"), ("300s:", "0.0 qps")] {
        let error = rounded(seconds, rate).unwrap_err();
        assert_eq!(error.class, ErrorClass::Usage);
        assert!(error.message.contains("-quiet"), "{error:?}");
    }
    // Output with a `Starting at` line is not quiet, so the missing `Ended after` line is an error.
    assert!(parse_http(format!("Starting at 5 qps\n{text}")).is_err());
}

#[test]
fn detects_a_lost_http_server_although_most_calls_succeeded() {
    let mut output = output(document("HTTP", "1s", 0, r#"{"200": 9, "-1": 1}"#));
    assert!(FortioHttp::parse(&output).is_ok());
    output.stderr =
        "12:00:00 E http_client.go:1> dial tcp h:1: connect: connection refused\n".to_owned();
    let lost = FortioHttp::parse(&output).unwrap_err();
    assert_eq!(lost.class, ErrorClass::ConnectionLost);
}
