//! Compares runs against a real API server before and after its lists grow.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::kperf;

use crate::admin_kubeconfig;

#[test]
#[ignore = "needs a control plane"]
fn detects_latency_regression_from_larger_list() {
    let plane = ControlPlane::start(Options::api_server()).unwrap();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let run_on_server = |command: &str| {
        let args = command
            .split_whitespace()
            .chain(["--kubeconfig", &kubeconfig]);
        let _ = kperf.run(&args.collect::<Vec<_>>()).assert_exit_code(0);
    };
    let list = "run --plugin quorum_list --set version=v1 --set resource=configmaps --total 15 --server-metrics off";
    for side in ["before", "after"] {
        if side == "after" {
            run_on_server("data cm add long --total 300 --size 4096");
        }
        // On a busy machine, the variance of fewer runs can leave even this regression inconclusive.
        for run in 0..8 {
            run_on_server(&format!("{list} --output json={side}/{run}.json"));
        }
    }
    let output = kperf
        .run(&["compare", "before", "--", "after"])
        .assert_exit_code(3);
    let reports_regression = output.text().contains("regression: overall latency ");
    assert!(reports_regression, "{}", output.stdout);
}
