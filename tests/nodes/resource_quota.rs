//! Runner groups in namespaces with a ResourceQuota and a LimitRange.

use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

use crate::{
    cluster::{self, Cluster, images},
    polling::eventually,
};

const GROUP: &str = "\
name: quota
count: 2
loadProfile:
  version: 1
  spec:
    rate: 20
    total: 10
    conns: 1
    client: 1
    requests:
      - shares: 1
        staleList: {version: v1, resource: configmaps, namespace: default}
";

/// Creates a namespace whose quota rejects containers without requests for CPU and memory. `limits` is the rule of its
/// LimitRange.
fn namespace_with_quota(cluster: &Cluster, limits: &Value) -> String {
    let namespace = cluster.create_namespace("quota");
    let path = format!("/api/v1/namespaces/{namespace}");
    let metadata = json!({"name": "tenant"});
    cluster.create(
        &format!("{path}/limitranges"),
        &json!({"metadata": metadata, "spec": {"limits": [limits]}}),
    );
    let hard = json!({"requests.cpu": "250m", "requests.memory": "512Mi"});
    cluster.create(
        &format!("{path}/resourcequotas"),
        &json!({"metadata": metadata, "spec": {"hard": hard}}),
    );
    eventually("the quota is enforced", || {
        let status = &cluster.get(&format!("{path}/resourcequotas/tenant"))["status"];
        (status["hard"] == hard && status["used"].is_object())
            .then_some(())
            .ok_or(status.to_string())
    });
    namespace
}

/// Runs the group to its end, deletes it with its namespace, and returns the `resources` of its two pods.
fn run_group(cluster: &Cluster, namespace: &str, flags: &str) -> Vec<Value> {
    let kperf = kperf!();
    std::fs::write(kperf.path("group.yaml"), GROUP).unwrap();
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: cluster.kubeconfig(),
    };
    user.run(&format!(
        "rg run --wait --runnergroup group.yaml --runner-image {} --namespace {namespace} --output json=report.json {flags}",
        images::KPERF_HOST
    ))
    .assert_exit_code(0);
    assert_eq!(kperf.json("report.json")["overall"]["sent"], 20);
    let path = format!("/api/v1/namespaces/{namespace}");
    let pods = cluster.items(&format!("{path}/pods"));
    user.run(&format!("rg delete --namespace {namespace}"))
        .assert_exit_code(0);
    cluster.client().delete(&path).unwrap();
    pods.iter()
        .map(|pod| pod["spec"]["containers"][0]["resources"].clone())
        .collect()
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runners_are_admitted_with_default_requests() {
    let cluster = cluster::restricted();
    // The range supplies a memory limit, but nothing for CPU: only the runners' own request satisfies the quota.
    let limits =
        json!({"type": "Container", "min": {"memory": "32Mi"}, "max": {"memory": "512Mi"}});
    let namespace = namespace_with_quota(&cluster, &limits);
    let expected =
        json!({"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}});
    assert_eq!(run_group(&cluster, &namespace, ""), vec![expected; 2]);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runners_without_requests_get_the_defaults_of_the_limit_range() {
    let cluster = cluster::restricted();
    // The minimum is above the default requests, and is also the range's default request.
    let min = json!({"cpu": "120m", "memory": "200Mi"});
    let namespace = namespace_with_quota(&cluster, &json!({"type": "Container", "min": min}));
    let resources = run_group(&cluster, &namespace, "--runner-requests none");
    assert_eq!(resources, vec![json!({"requests": min}); 2]);
}
