//! Checks of the `data` commands, which must behave the same against the simulator and a real API server.

use serde_json::json;

use crate::ClusterCli;

/// Creates, lists and deletes an object set of every kind, and asserts the output of each command.
pub fn assert_add_list_delete_for_all_kinds(cli: &ClusterCli<'_>) {
    cli.run("data configmap add x")
        .assert_exit_code(0)
        .assert_stderr_contains(&["configmaps x: 10 present in namespace default"]);
    assert_eq!(
        cli.run("data configmap list").assert_exit_code(0).stdout,
        "NAME   SIZE   GROUP_SIZE   TOTAL\nx      100    10           10\n"
    );
    let client =
        kperf_control_plane::Client::from_kubeconfig(std::path::Path::new(cli.kubeconfig)).unwrap();
    let (path, name) = (
        "/api/v1/namespaces/default/configmaps",
        "runkperf-cm-clash-1",
    );
    client
        .post(
            path,
            &json!({"metadata": {"name": name, "labels": {"app": "web"}}}),
        )
        .unwrap();
    cli.run("data cm add clash")
        .assert_exit_code(2)
        .assert_stderr_contains(&[name]);
    let _ = cli.run("data cm delete clash");
    client
        .delete(&format!("{path}/{name}"))
        .unwrap()
        .error_for_status()
        .unwrap();
    // `add` is idempotent, and a smaller total does not delete existing objects.
    cli.run("data cm add x").assert_exit_code(0);
    cli.run("data cm add x --total 3")
        .assert_exit_code(0)
        .assert_stderr_contains(&["10 present", "7 more than requested"]);
    for args in ["add x", "delete x", "list"] {
        cli.run(&format!("data cm {args} --namespace a/b"))
            .assert_exit_code(2)
            .assert_stderr_contains(&["invalid namespace"]);
    }
    cli.run("data cm add y --namespace fill --size 2000 --total 25 --group-size 10 --qps 500 --burst 100")
        .assert_exit_code(0);
    assert_eq!(
        cli.run_json("data cm --namespace fill list y"),
        json!([{"name": "y", "namespace": "fill", "size": 2000, "groupSize": 10, "total": 25}])
    );
    cli.run("data cm delete x")
        .assert_exit_code(0)
        .assert_stderr_contains(&["configmaps x: 10 deleted"]);
    cli.run("data cm del y -n fill")
        .assert_exit_code(0)
        .assert_stderr_contains(&["configmaps y: 25 deleted"]);
    assert_eq!(cli.run_json("data cm list"), json!([]));
    cli.run("data cm delete x")
        .assert_exit_code(0)
        .assert_stderr_contains(&["not found in namespace default"]);

    // The namespace has no service account yet, and the pods' nodes do not exist.
    cli.run("data pod add x --namespace pods --total 40 --size 2000")
        .assert_exit_code(0)
        .assert_stderr_contains(&["pods x: 40 present in namespace pods"]);
    assert_eq!(
        cli.run_json("data pod list -n pods"),
        json!([{"name": "x", "namespace": "pods", "size": 2000, "groupSize": 30, "total": 40}])
    );
    cli.run("data pod del x -n pods")
        .assert_exit_code(0)
        .assert_stderr_contains(&["pods x: 40 deleted"]);

    cli.run("data secret add x").assert_exit_code(0);
    cli.run("data pod add x --unscheduled").assert_exit_code(0);
    cli.run("data event add x --reason Why --type Warning --involved-object Node/n-1 --size 500")
        .assert_exit_code(0);
    cli.run("data ds add x --count 3").assert_exit_code(0);
    assert_eq!(cli.run_json("data secret list")[0]["size"], 100);
    assert_eq!(cli.run_json("data event list")[0]["size"], 500);
    assert_eq!(
        cli.run("data daemonset list").assert_exit_code(0).stdout,
        "NAME   NAMESPACE   COUNT\nx      default     3\n"
    );
    let kinds = [("secret", 10), ("pod", 10), ("event", 10), ("daemonset", 3)];
    for (kind, count) in kinds {
        cli.run(&format!("data {kind} delete x"))
            .assert_exit_code(0)
            .assert_stderr_contains(&[&format!("x: {count} deleted")]);
        assert_eq!(cli.run_json(&format!("data {kind} list")), json!([]));
    }
}
