use super::*;

#[test]
fn parses_quantities_with_unit_suffixes() {
    assert_eq!(quantity_in_units(&"1k".into(), 1), 1000);
    for memory in ["16Gi", "16384Mi", "17179869184"] {
        assert_eq!(quantity_in_units(&memory.into(), 1 << 30), 16, "{memory}");
    }
}

#[test]
fn pool_is_ready_when_all_desired_nodes_are_ready() {
    let mut spec = PoolSpec::new("a");
    spec.nodes = 2;
    let mut stats = NodeStats {
        names: ["a-0", "a-1"].map(str::to_owned).into(),
        ready: 1,
        ..NodeStats::default()
    };
    let pool_with = |spec, stats: &NodeStats| build_pool("a".into(), spec, stats, 1);
    assert_eq!(pool_with(Some(&spec), &stats).status, PoolStatus::NotReady);
    stats.ready = 2;
    assert_eq!(pool_with(Some(&spec), &stats).status, PoolStatus::Ready);
    assert_eq!(pool_with(None, &stats).status, PoolStatus::NotManaged);
    assert_eq!(pool_with(None, &stats).nodes, 2);
}
