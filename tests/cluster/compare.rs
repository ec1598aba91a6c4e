//! Compares runs against a real API server before and after its lists grow.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::kperf;

use crate::admin;

#[test]
fn a_longer_list_is_found() {
    let Some(plane) = ControlPlane::start_or_skip(Options::api_server()).unwrap() else {
        return;
    };
    let kperf = kperf!();
    let kubeconfig = admin(&plane);
    let on_server = |words: &str| {
        let words = words
            .split_whitespace()
            .chain(["--kubeconfig", &kubeconfig]);
        let _ = kperf.run(&words.collect::<Vec<_>>()).expect(0);
    };
    let list = "run --plugin quorum_list --set version=v1 --set resource=configmaps --total 30";
    for side in ["before", "after"] {
        if side == "after" {
            on_server("data cm add long --total 300 --size 4096");
        }
        for run in 0..3 {
            on_server(&format!("{list} --output json={side}/{run}.json"));
        }
    }
    let compared = kperf.run(&["compare", "before", "--", "after"]).expect(3);
    let says = compared.stdout.contains("regression: all times together +");
    assert!(says, "{}", compared.stdout);
}
