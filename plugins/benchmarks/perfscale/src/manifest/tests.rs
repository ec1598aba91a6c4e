use super::*;

#[test]
fn workload_object_identifier_is_a_valid_label_value() {
    assert_eq!(
        entry_name("kubevirt-density-100", 0, 0, 1),
        "kubevirt-density-100-w0-o0-i1"
    );
    assert_eq!(entry_name("", 0, 2, 3), "w0-o2-i3");
    assert_eq!(entry_name("ä b/c", 0, 0, 1), "b-c-w0-o0-i1");
    assert!(entry_name(&"x".repeat(200), 1000, 1000, u64::MAX).len() <= 63);
}

#[test]
fn object_identifiers_differ_for_workloads_with_same_name() {
    for name in ["", "a", "a b"] {
        assert_ne!(entry_name(name, 0, 0, 1), entry_name(name, 1, 0, 1));
    }
    assert_ne!(entry_name("a b", 0, 0, 1), entry_name("a-b", 1, 0, 1));
}
