use super::*;

#[test]
fn the_defaults_can_be_made() {
    for kind in DataKind::ALL {
        DataSpec::new(kind, "x").validate().unwrap();
    }
    // Unlike kperf, a group size larger than the total is accepted.
    let spec = DataSpec::new(DataKind::ConfigMap, "x");
    assert!(spec.group_size > spec.total);
}

#[test]
fn what_cannot_be_is_said() {
    let why = |change: fn(&mut DataSpec)| {
        let mut spec = DataSpec::new(DataKind::Event, "x");
        change(&mut spec);
        spec.validate().unwrap_err().to_string()
    };
    assert!(why(|s| s.name = "A".into()).contains("invalid set name"));
    assert!(why(|s| s.total = 0).contains("total"));
    assert!(why(|s| s.size = 0).contains("size"));
    assert!(why(|s| s.size = 2 << 20).contains("too large"));
    assert!(why(|s| s.group_size = 0).contains("group-size"));
    assert!(why(|s| s.namespace = "a/b".into()).contains("namespace"));
    assert!(why(|s| s.event_type = "Odd".into()).contains("Warning"));
    assert!(why(|s| s.involved.1.clear()).contains("involved"));
}

#[test]
fn groups_are_named_by_their_first_index() {
    let mut spec = DataSpec::new(DataKind::ConfigMap, "x");
    spec.group_size = 4;
    let owner = |index| spec.labels(index)["ownerID"].clone();
    assert_eq!(
        [owner(0), owner(3), owner(4), owner(9)],
        ["0", "0", "4", "8"]
    );
    assert_eq!(spec.labels(0)["cmName"], "x");
    let sets = DataSpec::new(DataKind::DaemonSet, "d");
    assert_eq!(
        sets.labels(2),
        BTreeMap::from([
            ("app", "fake-daemonset".to_owned()),
            ("dsName", "d".to_owned()),
            ("idx", "2".to_owned()),
        ])
    );
}
