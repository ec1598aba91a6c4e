//! Checks of the `data` commands, which must behave the same against the simulator and a real API server.

use serde_json::json;

use crate::User;

/// Creates, lists and deletes an object set of every kind, and asserts the output of each command.
pub fn every_kind_by_its_defaults(user: &User<'_>) {
    user.types("data configmap add x")
        .expect(0)
        .says(&["configmaps x: 10 present in namespace default"]);
    assert_eq!(
        user.types("data configmap list").expect(0).stdout,
        "NAME   SIZE   GROUP_SIZE   TOTAL\nx      100    10           10\n"
    );
    // `add` is idempotent, and a smaller total does not delete existing objects.
    user.types("data cm add x").expect(0);
    user.types("data cm add x --total 3")
        .expect(0)
        .says(&["10 present", "7 more than requested"]);
    for words in ["add x", "delete x", "list"] {
        user.types(&format!("data cm {words} --namespace a/b"))
            .expect(2)
            .says(&["invalid namespace"]);
    }
    user.types("data cm add y --namespace fill --size 2000 --total 25 --group-size 10 --qps 500 --burst 100")
        .expect(0);
    assert_eq!(
        user.reads("data cm --namespace fill list y"),
        json!([{"name": "y", "namespace": "fill", "size": 2000, "groupSize": 10, "total": 25}])
    );
    user.types("data cm delete x")
        .expect(0)
        .says(&["configmaps x: 10 deleted"]);
    user.types("data cm del y -n fill")
        .expect(0)
        .says(&["configmaps y: 25 deleted"]);
    assert_eq!(user.reads("data cm list"), json!([]));
    user.types("data cm delete x")
        .expect(0)
        .says(&["not found in namespace default"]);

    // The namespace has no service account yet, and the pods' nodes do not exist.
    user.types("data pod add x --namespace pods --total 40 --size 2000")
        .expect(0)
        .says(&["pods x: 40 present in namespace pods"]);
    assert_eq!(
        user.reads("data pod list -n pods"),
        json!([{"name": "x", "namespace": "pods", "size": 2000, "groupSize": 30, "total": 40}])
    );
    user.types("data pod del x -n pods")
        .expect(0)
        .says(&["pods x: 40 deleted"]);

    user.types("data secret add x").expect(0);
    user.types("data pod add x --unscheduled").expect(0);
    user.types(
        "data event add x --reason Why --type Warning --involved-object Node/n-1 --size 500",
    )
    .expect(0);
    user.types("data ds add x --count 3").expect(0);
    assert_eq!(user.reads("data secret list")[0]["size"], 100);
    assert_eq!(user.reads("data event list")[0]["size"], 500);
    assert_eq!(
        user.types("data daemonset list").expect(0).stdout,
        "NAME   NAMESPACE   COUNT\nx      default     3\n"
    );
    let kinds = [("secret", 10), ("pod", 10), ("event", 10), ("daemonset", 3)];
    for (kind, count) in kinds {
        user.types(&format!("data {kind} delete x"))
            .expect(0)
            .says(&[&format!("x: {count} deleted")]);
        assert_eq!(user.reads(&format!("data {kind} list")), json!([]));
    }
}
