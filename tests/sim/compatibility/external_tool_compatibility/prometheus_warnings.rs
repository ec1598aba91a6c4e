//! Prometheus and Thanos respond with `success` and a warning if one of their stores fails.

use kperf_tests::{kperf, report_assertions::finding};
use serde_json::json;

use super::http_mock::{Action, serve};

#[test]
fn partial_response_passes_no_threshold() {
    for (warning, code, exit_code) in [
        ("remote_read: connection refused", "prometheus/failed", 1),
        (
            "PromQL info: metric might not be a counter",
            "prometheus/warning",
            0,
        ),
    ] {
        let data = json!({"resultType": "vector", "result": [{"metric": {}, "value": [1, "0"]}]});
        let url = serve(move |request| {
            // The connection check, `vector(1)`, reads no store.
            let is_check = request.body.contains("vector");
            let warnings = Vec::from_iter((!is_check).then_some(warning));
            let response = json!({"status": "success", "warnings": warnings, "data": data});
            Action::Respond(200, response.to_string())
        });
        let kperf = kperf!();
        kperf.write(
            "q.yaml",
            "queries: [{name: restarts, expr: a, thresholds: ['< 1']}]",
        );
        let audit = [
            "audit",
            "--last=5m",
            "--queries=q.yaml",
            "--output=json=r.json",
        ];
        let output = kperf.run(&[&audit[..], &["--prometheus", &url]].concat());
        let text = output.assert_exit_code(exit_code).text();
        let report = kperf.json("r.json");
        assert_eq!(report["thresholds"][0]["passed"], exit_code == 0, "{text}");
        assert!(finding(&report, code).unwrap().contains(warning), "{text}");
    }
}
