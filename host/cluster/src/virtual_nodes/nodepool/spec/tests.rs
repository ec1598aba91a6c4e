use super::*;

fn why(change: impl FnOnce(&mut PoolSpec)) -> String {
    let mut spec = PoolSpec::new("a");
    change(&mut spec);
    spec.validate().unwrap_err().to_string()
}

#[test]
fn kperfs_words_for_what_cannot_be() {
    PoolSpec::new("a").validate().unwrap();
    assert!(why(|s| s.nodes = 0).starts_with("invalid count=0 or cpu=8 or memory=16"));
    assert_eq!(why(|s| s.max_pods = 0), "required max pods > 0, but got 0");
    assert_eq!(why(|s| s.name.clear()), "required non-empty name");
    assert_eq!(
        why(|s| s.name = "a-controller".into()),
        "name can't contain -controller as suffix"
    );
    for name in ["A", "a_b", "-a", "a.b", "../x", &"a".repeat(51)] {
        assert!(why(|s| s.name = name.to_owned()).contains("invalid nodepool name"));
    }
}

#[test]
fn labels_are_labels_and_not_ours() {
    let with = |key: &str, value: &str| {
        why(|s| {
            s.node_labels.insert(key.to_owned(), value.to_owned());
        })
    };
    assert!(with("a b", "c").contains("invalid label key"));
    assert!(with("UP.io/a", "c").contains("invalid label key"));
    assert!(with("a", "b c").contains("invalid label value"));
    assert!(with("type", "x").contains("reserved"));
    let mut spec = PoolSpec::new("a");
    spec.node_labels
        .insert("example.io/a".into(), String::new());
    spec.validate().unwrap();
}

#[test]
fn every_node_has_one_controller() {
    let mut spec = PoolSpec::new("a");
    for (nodes, controllers) in [(1, 1), (1000, 1), (1001, 2), (2500, 3)] {
        spec.nodes = nodes;
        assert_eq!(spec.controllers(), controllers);
        assert_eq!(
            spec.controller_of(nodes - 1),
            format!("a-{}", controllers - 1)
        );
    }
    assert_eq!(spec.controller_of(999), "a-0");
    assert_eq!(spec.controller_of(1000), "a-1");
}

#[test]
fn differences_are_named() {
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
