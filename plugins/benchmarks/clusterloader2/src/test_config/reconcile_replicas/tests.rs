use super::*;

fn deployment_key(basename: &str) -> ObjectSetKey {
    ObjectSetKey {
        basename: basename.to_owned(),
        kind: "Deployment".to_owned(),
        group: "apps".to_owned(),
    }
}

fn to_tuples(actions: &[BundleAction]) -> Vec<(u32, u32, &'static str)> {
    actions
        .iter()
        .map(|action| (action.namespace, action.index, action.verb.name()))
        .collect()
}

#[test]
fn plans_create_patch_or_delete_from_replica_counts() {
    let mut reconciler = Reconciler::default();
    let namespaces = ["t-1".to_owned(), "t-2".to_owned()];
    let bundle = [deployment_key("a")];
    let actions = reconciler.plan(&namespaces, &bundle, 2).unwrap();
    assert_eq!(
        to_tuples(&actions),
        [
            (0, 0, "create"),
            (0, 1, "create"),
            (1, 0, "create"),
            (1, 1, "create")
        ]
    );
    let actions = reconciler.plan(&namespaces[..1], &bundle, 3).unwrap();
    assert_eq!(to_tuples(&actions), [(0, 2, "create")]);
    // The first namespace has three bundles now, the second two.
    let actions = reconciler.plan(&namespaces, &bundle, 2).unwrap();
    assert_eq!(
        to_tuples(&actions),
        [(0, 2, "delete"), (1, 0, "patch"), (1, 1, "patch")]
    );
    let actions = reconciler.plan(&namespaces, &bundle, 0).unwrap();
    assert_eq!(
        to_tuples(&actions),
        [
            (0, 0, "delete"),
            (0, 1, "delete"),
            (1, 0, "delete"),
            (1, 1, "delete")
        ]
    );
    assert!(reconciler.plan(&namespaces, &bundle, 0).unwrap().is_empty());
}

#[test]
fn rejects_bundle_with_unequal_object_counts() {
    let mut reconciler = Reconciler::default();
    let namespaces = ["t-1".to_owned()];
    reconciler
        .plan(&namespaces, &[deployment_key("a")], 1)
        .unwrap();
    let error = reconciler
        .plan(&namespaces, &[deployment_key("a"), deployment_key("b")], 2)
        .unwrap_err();
    assert!(error.contains("`b`"), "{error}");
    assert!(reconciler.plan(&namespaces, &[], 5).unwrap().is_empty());
}

#[test]
fn plan_accounts_for_existing_objects() {
    let mut reconciler = Reconciler::default();
    assert_eq!(reconciler.count("t-1", &deployment_key("a")), None);
    reconciler.set_count("t-1", &deployment_key("a"), 4);
    let actions = reconciler
        .plan(&["t-1".to_owned()], &[deployment_key("a")], 5)
        .unwrap();
    assert_eq!(to_tuples(&actions), [(0, 4, "create")]);
}

#[test]
fn rejects_phase_exceeding_max_actions() {
    let mut reconciler = Reconciler::default();
    let error = reconciler
        .plan(&["t-1".to_owned()], &[deployment_key("a")], u32::MAX)
        .unwrap_err();
    assert!(error.contains("2000000"), "{error}");
}
