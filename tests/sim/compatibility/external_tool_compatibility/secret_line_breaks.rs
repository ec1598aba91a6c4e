//! Like kube-apiserver, the simulator skips the line breaks with which `base64` wraps its output.

use kperf_control_plane::Client;
use kperf_tests::kperf;
use serde_json::json;

#[test]
fn secret_may_have_line_breaks_in_base64() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=nodes=0,pods=0"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let create = |name: &str, encoded: &str| {
        let secret = json!({"metadata": {"name": name}, "data": {"key": encoded}});
        client
            .post("/api/v1/namespaces/default/secrets", &secret)
            .unwrap()
    };
    let wrapped = create("wrapped", "aGVs\r\nbG8=\n")
        .error_for_status()
        .unwrap();
    assert_eq!(wrapped.json()["data"]["key"], "aGVsbG8=");
    let invalid = create("invalid", "aGVs\nb G8");
    assert_eq!(invalid.status, 400);
    assert!(
        invalid.text.contains("illegal base64 data at input byte 6"),
        "{invalid:?}"
    );
}
