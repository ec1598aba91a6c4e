use super::*;

fn validation_error(modify: impl FnOnce(&mut PoolSpec)) -> String {
    let mut spec = PoolSpec::new("a");
    modify(&mut spec);
    spec.validate().unwrap_err().to_string()
}

#[test]
fn validation_uses_kperf_messages_and_rejects_invalid_names() {
    PoolSpec::new("a").validate().unwrap();
    assert!(
        validation_error(|spec| spec.nodes = 0)
            .starts_with("invalid count=0 or cpu=8 or memory=16")
    );
    assert_eq!(
        validation_error(|spec| spec.max_pods = 0),
        "required max pods > 0, but got 0"
    );
    assert_eq!(
        validation_error(|spec| spec.name.clear()),
        "required non-empty name"
    );
    assert_eq!(
        validation_error(|spec| spec.name = "a-controller".into()),
        "name can't contain -controller as suffix"
    );
    for name in ["A", "a_b", "-a", "a.b", "../x", &"a".repeat(51)] {
        assert!(
            validation_error(|spec| spec.name = name.to_owned()).contains("invalid nodepool name")
        );
    }
}

#[test]
fn rejects_invalid_and_reserved_node_labels() {
    let label_error = |key: &str, value: &str| {
        validation_error(|spec| {
            spec.node_labels.insert(key.to_owned(), value.to_owned());
        })
    };
    assert!(label_error("a b", "c").contains("invalid label key"));
    assert!(label_error("UP.io/a", "c").contains("invalid label key"));
    assert!(label_error("a", "b c").contains("invalid label value"));
    assert!(label_error("type", "x").contains("reserved"));
    let mut spec = PoolSpec::new("a");
    spec.node_labels
        .insert("example.io/a".into(), String::new());
    spec.validate().unwrap();
}

#[test]
fn assigns_nodes_to_controllers_in_blocks() {
    let mut spec = PoolSpec::new("a");
    for (nodes, controllers) in [(1, 1), (1000, 1), (1001, 2), (2500, 3)] {
        spec.nodes = nodes;
        assert_eq!(spec.controller_count(), controllers);
        assert_eq!(
            spec.controller_name(nodes - 1),
            format!("a-{}", controllers - 1)
        );
    }
    assert_eq!(spec.controller_name(999), "a-0");
    assert_eq!(spec.controller_name(1000), "a-1");
}

#[test]
fn spec_diff_lists_only_settings_that_affect_nodes() {
    let a = PoolSpec::new("a");
    let mut b = a.clone();
    b.affinity.insert("zone".into(), vec!["x".into()]);
    b.kwok_image = "other".into();
    assert_eq!(a.difference(&b), None);
    b.nodes = 20;
    b.node_labels.insert("k".into(), "v".into());
    assert_eq!(
        a.difference(&b).unwrap(),
        "nodes=10 (not 20), node-labels=[] (not [k=v])"
    );
}
