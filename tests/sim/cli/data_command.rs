//! The `data` command, which creates and deletes sets of objects.

use kperf_tests::{ClusterCli, data_command_checks::assert_add_list_delete_for_all_kinds, kperf};

#[test]
fn adds_lists_and_deletes_object_sets_of_every_resource_kind() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    assert_add_list_delete_for_all_kinds(&ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    });
}

/// kperf's `put` requests replace whole objects, including their labels.
#[test]
fn deletes_set_whose_labels_were_overwritten_by_put() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    user.run("data cm add x").assert_exit_code(0);
    kperf.write(
        "put.yaml",
        "version: 1\nspecs:\n- total: 200\n  conns: 1\n  client: 2\n  requests:\n  - shares: 1\n    put: \
         {version: v1, resource: configmaps, namespace: default, name: runkperf-cm-x, keySpaceSize: 10, payloadSize: 64}\n",
    );
    user.run("run --profile put.yaml").assert_exit_code(0);
    assert_eq!(user.run_json("data cm list")[0]["total"], 10);
    user.run("data cm delete x")
        .assert_exit_code(0)
        .assert_stderr_contains(&["10 deleted"]);
}

#[test]
fn data_add_rejects_invalid_arguments() {
    let kperf = kperf!();
    for (flags, expected) in [
        (&["cm", "add", "x", "--total", "0"][..], "total"),
        (&["cm", "add", "x", "--size", "2000000"], "too large"),
        (&["cm", "add", "X"], "invalid data set name"),
        (&["event", "add", "x", "--type", "Odd"], "Warning"),
        (
            &["event", "add", "x", "--involved-object", "Pod"],
            "KIND/NAME",
        ),
    ] {
        let mut args = vec!["data"];
        args.extend(flags);
        args.extend(["--server", "https://127.0.0.1:1"]);
        kperf
            .run(&args)
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}
