//! The waves of the cleanup, and what it shows while it waits.

use std::fs;

use serde_json::{Value, json};

use super::cleanup_ownership::with_simulator;

fn lease(name: &str) -> Value {
    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}})
}

fn core_object(kind: &str) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}})
}

#[test]
fn later_cleanup_has_the_order_of_the_run() {
    for is_kept in [false, true] {
        with_simulator(|cli, _| {
            let setup = [
                lease("a"),
                core_object("Secret"),
                core_object("ServiceAccount"),
            ];
            let setup = setup.map(|manifest| json!({"manifest": manifest}));
            let request = json!({"verb": "create", "manifest": core_object("ConfigMap")});
            let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": request}]}]});
            cli.kperf.write("p.yaml", &profile.to_string());
            let flag = if is_kept { " --keep" } else { "" };
            let run = cli
                .run(&format!("run p.yaml --namespace default{flag}"))
                .assert_exit_code(0)
                .run_id();
            cli.run(&format!("cleanup --run {run}")).assert_exit_code(0);
            let deleted: Vec<Value> = fs::read_to_string(cli.kperf.path("audit.log"))
                .unwrap()
                .lines()
                .map(|line| serde_json::from_str::<Value>(line).unwrap())
                .filter(|event| event["verb"] == "delete")
                .map(|event| event["objectRef"]["resource"].clone())
                .collect();
            assert_eq!(
                deleted,
                ["configmaps", "leases", "serviceaccounts", "secrets"]
            );
        });
    }
}

#[test]
fn only_a_long_cleanup_shows_the_figures_first() {
    const HEADING: &str = "The figures so far";
    with_simulator(|cli, client| {
        let write_profile = |manifest: Value| {
            let specs = json!([{"total": 3, "requests": [{"request": {"path": "/version"}}]}]);
            let profile = json!({"version": 1, "setup": [{"manifest": manifest}], "specs": specs});
            cli.kperf.write("p.yaml", &profile.to_string());
        };
        write_profile(lease("free"));
        let output = cli
            .run("run p.yaml --namespace default")
            .assert_exit_code(0);
        assert!(!output.stderr.contains(HEADING), "{}", output.stderr);

        let mut held = lease("held");
        held["metadata"]["finalizers"] = json!(["example.com/slow"]);
        write_profile(held);
        let mut run = cli.kperf.start(&[
            "run",
            "p.yaml",
            "--namespace=default",
            "--kubeconfig",
            cli.kubeconfig,
        ]);
        for text in [
            "waiting for finalizer example.com/slow",
            HEADING,
            "3 sent, 3 succeeded",
        ] {
            run.wait_for_stderr(text);
        }
        let path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/held";
        client
            .merge_patch(path, &json!({"metadata": {"finalizers": null}}))
            .unwrap();
        let output = run.wait().assert_exit_code(0);
        assert_eq!(
            output.text().matches("RESULT: ").count(),
            1,
            "{}",
            output.text()
        );
    });
}
