//! Export of results to a real Pushgateway.

use kperf_tests::{Pushgateway, kperf};

#[test]
#[ignore = "needs prometheus-pushgateway"]
fn exports_run_metrics_to_pushgateway() {
    let gateway = Pushgateway::start().unwrap();
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    let push = gateway.output_arg();
    kperf
        .run(
            &[
                &arguments[..],
                &["--output", &push, "--output-set", "pushgateway.job=a/b"],
            ]
            .concat(),
        )
        .assert_exit_code(0);
    let metrics = gateway.get("/metrics");
    let pushed: Vec<&str> = metrics
        .lines()
        .filter(|line| line.starts_with("kperf_"))
        .collect();
    assert!(
        pushed.iter().any(|line| line.contains(r#"job="a/b""#)
            && line.contains("/api/v1/nodes/")
            && line.ends_with(" 100")),
        "{pushed:#?}"
    );
    assert!(
        pushed
            .iter()
            .any(|line| line.contains("_seconds_bucket") && line.contains(r#"le="+Inf""#)),
        "{pushed:#?}"
    );
}
