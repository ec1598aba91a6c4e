use super::*;

#[test]
fn default_specs_are_valid() {
    for kind in DataKind::ALL {
        DataSpec::new(kind, "x").validate().unwrap();
    }
    // Unlike kperf, a group size larger than the total is accepted.
    let spec = DataSpec::new(DataKind::ConfigMap, "x");
    assert!(spec.group_size > spec.total);
}

#[test]
fn validation_errors_name_invalid_field() {
    let error_for = |modify: fn(&mut DataSpec)| {
        let mut spec = DataSpec::new(DataKind::Event, "x");
        modify(&mut spec);
        spec.validate().unwrap_err().to_string()
    };
    assert!(error_for(|spec| spec.name = "A".into()).contains("invalid data set name"));
    assert!(error_for(|spec| spec.total = 0).contains("total"));
    assert!(error_for(|spec| spec.size = 0).contains("size"));
    assert!(error_for(|spec| spec.size = 2 << 20).contains("too large"));
    assert!(error_for(|spec| spec.group_size = 0).contains("group-size"));
    assert!(error_for(|spec| spec.namespace = "a/b".into()).contains("namespace"));
    assert!(error_for(|spec| spec.event_type = "Odd".into()).contains("Warning"));
    assert!(error_for(|spec| spec.involved_object.1.clear()).contains("involved"));
}

#[test]
fn owner_id_label_is_index_of_first_object_in_its_group() {
    let mut spec = DataSpec::new(DataKind::ConfigMap, "x");
    spec.group_size = 4;
    let owner = |index| spec.labels(index)["ownerID"].clone();
    assert_eq!(
        [owner(0), owner(3), owner(4), owner(9)],
        ["0", "0", "4", "8"]
    );
    assert_eq!(spec.labels(0)["cmName"], "x");
    let daemon_sets = DataSpec::new(DataKind::DaemonSet, "d");
    assert_eq!(
        daemon_sets.labels(2),
        string_map(&[("app", "fake-daemonset"), ("dsName", "d"), ("idx", "2")])
    );
}
