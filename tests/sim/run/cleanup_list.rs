//! `cleanup --list` finds every run for which `cleanup --run` would delete something.

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

fn create(client: &Client, path: &str, kind: &str, name: &str, run: &str, mut object: Value) {
    let version = match path.split('/').collect::<Vec<_>>()[..] {
        ["", "apis", group, version, ..] => format!("{group}/{version}"),
        _ => "v1".to_owned(),
    };
    object["apiVersion"] = json!(version);
    object["kind"] = json!(kind);
    object["metadata"] = json!({"name": name});
    if !run.is_empty() {
        object["metadata"]["labels"] = json!({"kperf-host.io/run": run});
    }
    client
        .post(path, &object)
        .unwrap()
        .error_for_status()
        .unwrap();
}

/// Returns the run ID and the leftover objects from each line of `cleanup --list`.
fn list(user: ClusterCli<'_>) -> Vec<(String, String)> {
    let stdout = user.run("cleanup --list").assert_exit_code(0).stdout;
    let lines = stdout.lines().map(|line| {
        let [run, _age, leftovers] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{stdout}");
        };
        (run.to_owned(), leftovers.to_owned())
    });
    lines.collect()
}

fn list_json(user: ClusterCli<'_>) -> Value {
    let output = user.run("cleanup --list --output json").assert_exit_code(0);
    serde_json::from_str(&output.stdout).unwrap()
}

#[test]
fn lists_leftover_objects_of_runs_that_created_no_namespace() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    let definition = json!({"spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    }});
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    create(
        &client,
        definitions,
        "CustomResourceDefinition",
        "widgets.example.com",
        "",
        definition,
    );
    let cases = [
        ("/api/v1/nodes", "Node", "nodes"),
        (
            "/api/v1/namespaces/default/configmaps",
            "ConfigMap",
            "configmaps",
        ),
        (
            "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
            "Lease",
            "leases.coordination.k8s.io",
        ),
        (
            "/apis/rbac.authorization.k8s.io/v1/clusterroles",
            "ClusterRole",
            "clusterroles.rbac.authorization.k8s.io",
        ),
        (
            "/apis/example.com/v1/namespaces/default/widgets",
            "Widget",
            "widgets.example.com",
        ),
    ];
    for (path, kind, resource) in cases {
        let run = kind.to_lowercase();
        for name in ["first", "second"] {
            create(&client, path, kind, name, &run, json!({}));
        }
        assert_eq!(list(user), [(run.clone(), format!("objects/{resource}=2"))]);
        let mut runs = list_json(user);
        assert!(runs[0]["ageSeconds"].take().is_u64(), "{runs}");
        let expected = json!([{
            "run": run, "ageSeconds": null, "namespaces": [], "objects": {resource: 2},
            "runnerGroups": [], "nodePools": [],
        }]);
        assert_eq!(runs, expected);
        let cleaned = user
            .run(&format!("cleanup --run {run}"))
            .assert_exit_code(0);
        cleaned.assert_stderr_contains(&[&format!("deleted 2 {resource}")]);
    }
    assert_eq!(list(user), []);
    assert_eq!(list_json(user), json!([]));
}

#[test]
fn omits_objects_inside_listed_namespaces() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    for (path, kind, name) in [
        ("/api/v1/namespaces", "Namespace", "own"),
        ("/api/v1/namespaces/own/configmaps", "ConfigMap", "inside"),
        (
            "/api/v1/namespaces/default/configmaps",
            "ConfigMap",
            "outside",
        ),
    ] {
        create(&client, path, kind, name, "r1", json!({}));
    }
    let expected = ("r1".to_owned(), "own,objects/configmaps=1".to_owned());
    assert_eq!(list(user), [expected]);
    let listed = user
        .run("cleanup --list --namespace default")
        .assert_exit_code(0);
    assert!(
        listed.stdout.ends_with("\tobjects/configmaps=1\n"),
        "{}",
        listed.stdout
    );
}

#[test]
fn finds_and_deletes_the_pods_of_post_del() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let load = "run --plugin post_del --set namespace=default --set deleteRatio=0 --total 1 --keep";
    let report = user.run_json(load);
    let run = report["run_id"].as_str().unwrap();
    assert_eq!(list(user), [(run.to_owned(), "objects/pods=1".to_owned())]);
    user.run(&format!("cleanup --run {run}"))
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted 1 pod\n"]);
    assert_eq!(list(user), []);
}
