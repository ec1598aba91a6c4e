//! The `data` command, which creates and deletes sets of objects.

use kperf_tests::{User, kperf, sets::every_kind_by_its_defaults};

#[test]
fn sets_on_the_simulator() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    every_kind_by_its_defaults(&User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    });
}

/// kperf's `put` requests replace whole objects, including their labels.
#[test]
fn a_set_is_deleted_after_puts() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    user.types("data cm add x").expect(0);
    kperf.write(
        "put.yaml",
        "version: 1\nspecs:\n- total: 200\n  conns: 1\n  client: 2\n  requests:\n  - shares: 1\n    put: \
         {version: v1, resource: configmaps, namespace: default, name: runkperf-cm-x, keySpaceSize: 10, payloadSize: 64}\n",
    );
    user.types("run --profile put.yaml").expect(0);
    assert_eq!(user.reads("data cm list")[0]["total"], 10);
    user.types("data cm delete x")
        .expect(0)
        .says(&["10 deleted"]);
}

#[test]
fn what_cannot_be_is_said() {
    let kperf = kperf!();
    for (words, said) in [
        (&["cm", "add", "x", "--total", "0"][..], "total"),
        (&["cm", "add", "x", "--size", "2000000"], "too large"),
        (&["cm", "add", "X"], "invalid set name"),
        (&["event", "add", "x", "--type", "Odd"], "Warning"),
        (
            &["event", "add", "x", "--involved-object", "Pod"],
            "KIND/NAME",
        ),
    ] {
        let mut all = vec!["data"];
        all.extend(words);
        all.extend(["--server", "https://127.0.0.1:1"]);
        kperf.run(&all).expect(2).says(&[said]);
    }
}
