//! JSON results of fortio versions that write no `RunType`. The fields are those of `RunnerResults`, `HTTPRunnerResults`
//! and `GRPCRunnerResults` before fortio's commit e50943e.

use fortio::{FortioHttp, FortioTcp};
use net_tool::{Exit, Output, Tool};

fn output(fields: &str) -> Output {
    let stdout = format!(
        r#"{{
  "ActualQPS": 10, "ActualDuration": 1000000000, "Version": "0.3.5",
  "DurationHistogram": {{"Count": 10, "Min": 0.1, "Max": 0.3, "Sum": 2, "Avg": 0.2, "StdDev": 0.05,
    "Percentiles": [{{"Percentile": 99, "Value": 0.29}}]}},
  {fields}
}}
"#
    );
    Output {
        stdout,
        exit: Exit::Code(0),
        ..Output::default()
    }
}

#[test]
fn parses_http_results_without_run_type() {
    for fields in [
        r#""RetCodes": {"200": 8, "503": 2}, "Sizes": {"Count": 10}"#,
        r#""RetCodes": {"200": 8, "503": 2}, "RequestedDuration": "1s", "URL": "http://localhost:8080/""#,
    ] {
        let metrics = FortioHttp::parse(&output(fields)).unwrap();
        let value = |name: &str| {
            metrics
                .iter()
                .find(|metric| metric.name == name)
                .map(|metric| metric.value)
        };
        assert_eq!(value("requests_per_second"), Some(10.0));
        assert_eq!(value("errors"), Some(2.0));
        assert_eq!(value("latency_p99_seconds"), Some(0.29));
        assert!(FortioTcp::parse(&output(fields)).is_err());
    }
}

#[test]
fn rejects_grpc_results_without_run_type() {
    let grpc = output(r#""RetCodes": {"1": 10}, "Destination": "localhost:8079""#);
    let error = FortioHttp::parse(&grpc).unwrap_err();
    assert!(error.message.contains("gRPC"), "{}", error.message);
}
