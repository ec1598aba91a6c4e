//! Checks the properties of the clusters that the other tests rely on.

use serde_json::json;

use super::{Cluster, existing::detect_level, images, restricted, under_both_policies};
use crate::polling::eventually;

under_both_policies!(cluster_enforces_its_pod_security_default);
fn cluster_enforces_its_pod_security_default(cluster: &Cluster) {
    assert_eq!(detect_level(cluster).unwrap(), cluster.pod_security());
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn images_run_with_the_default_kwok_version_and_without_a_shell() {
    let cluster = restricted();
    let namespace = cluster.create_namespace("images");
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    let commands = [
        (
            "load",
            images::KPERF_HOST,
            "kperf-host run --plugin stale_get --sim --total 1",
        ),
        ("shell", images::KPERF_HOST, "sh"),
        ("iperf3", images::WORKER, "iperf3 --version"),
        ("kwok", images::KWOK, "kwok --version"),
    ];
    let containers = commands.map(|(name, image, command)| {
        json!({
            "name": name,
            "image": image,
            "command": command.split(' ').collect::<Vec<_>>(),
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        })
    });
    let spec = json!({
        "restartPolicy": "Never",
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": containers,
    });
    cluster.create(
        &pods,
        &json!({"metadata": {"name": "images"}, "spec": spec}),
    );

    let statuses = eventually("all containers have terminated", || {
        let status = cluster.get(&format!("{pods}/images"))["status"].take();
        match status["phase"].as_str() {
            Some("Failed" | "Succeeded") => Ok(status["containerStatuses"].clone()),
            _ => Err(status.to_string()),
        }
    });
    let logs = cluster.logs(&pods);
    for status in statuses.as_array().unwrap() {
        let expected = if status["name"] == "shell" {
            "StartError"
        } else {
            "Completed"
        };
        assert_eq!(status["state"]["terminated"]["reason"], expected, "{logs}");
    }
    assert!(!logs.contains("ignoring the precompiled plugins"), "{logs}");
    let (_, tag) = images::KWOK.rsplit_once(':').unwrap();
    assert!(logs.contains(&format!("kwok version {tag}")), "{logs}");
    let deleted = cluster
        .client()
        .delete(&format!("/api/v1/namespaces/{namespace}"));
    deleted.unwrap().error_for_status().unwrap();
}
