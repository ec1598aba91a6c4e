//! A benchmark that cannot run in the namespace of `--namespace` is rejected before its first write.

use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

const SECRET: &str = "{apiVersion: v1, kind: Secret, metadata: {name: s-$index}}";

/// Returns the exit code of the dry run. Both the dry run and the run must print `message`.
#[track_caller]
fn assert_rejected(file: &str, message: &str) -> Option<i32> {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    let cli = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    kperf.write("input.yaml", file);
    kperf.write(
        "map.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: map}\n",
    );
    let preview = cli.run("run input.yaml --namespace=default --dry-run");
    let run = cli
        .run("run input.yaml --namespace=default")
        .assert_exit_code(2);
    for output in [&preview, &run] {
        // The summary wraps its lines.
        let text = Vec::from_iter(output.text().split_whitespace()).join(" ");
        assert!(text.contains(message), "{text}");
    }
    let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap();
    for event in log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
    {
        let is_review = event["objectRef"]["resource"] == "selfsubjectaccessreviews";
        assert!(is_review || event["verb"] != "create", "{event}");
    }
    preview.code
}

#[test]
fn kube_burner_job_needs_another_namespace() {
    let job = |namespace: &str| {
        json!({
            "name": namespace, "namespace": namespace, "namespacedIterations": false, "jobIterations": 1,
            "objects": [{"objectTemplate": "map.yaml", "replicas": 1}],
        })
    };
    let file = json!({"jobs": [job("default"), job("other")]}).to_string();
    assert_eq!(
        assert_rejected(&file, "needs its own namespace \"other\""),
        Some(2)
    );
}

#[test]
fn incident_lacks_a_grant() {
    let file = format!(
        "incident: test
loads: [{{name: reads, rate: 1, requests: [{{request: {{path: /version}}}}]}}]
disruptions: [{{name: secrets, count: 2, manifest: {SECRET}}}]"
    );
    // A missing grant is only a warning in a dry run.
    assert_eq!(
        assert_rejected(&file, "--grant 'create,delete:secrets@default'"),
        Some(0)
    );
}

#[test]
fn operator_file_lacks_a_grant() {
    let file =
        format!("operator: test\nmanifest: {SECRET}\nready: {{field: /type, equals: Opaque}}");
    assert_eq!(assert_rejected(&file, "delete:secrets@default'"), Some(0));
}
