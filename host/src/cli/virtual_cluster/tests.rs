use super::*;

#[test]
fn batch_add_splits_nodes_across_pools() {
    let pool_args = |nodes| PoolArgs {
        nodes,
        cpu: 1,
        memory: 1,
        max_pods: 1,
        affinity: Vec::new(),
        node_labels: Vec::new(),
        shared_provider_id: String::new(),
        kwok_image: KWOK_IMAGE.to_owned(),
        nodes_per_controller: 1,
        qps: 0.0,
        timeout: Duration::ZERO,
    };
    let split = |nodes, size| {
        split_into_pools("p", size, &pool_args(nodes))
            .unwrap()
            .iter()
            .map(|spec| (spec.name.clone(), spec.nodes))
            .collect::<Vec<_>>()
    };
    let expected = |pools: &[(&str, u32)]| {
        pools
            .iter()
            .map(|(name, nodes)| ((*name).to_owned(), *nodes))
            .collect::<Vec<_>>()
    };
    assert_eq!(split(5, 2), expected(&[("p-0", 2), ("p-1", 2), ("p-2", 1)]));
    assert_eq!(split(4, 2), expected(&[("p-0", 2), ("p-1", 2)]));
    assert_eq!(split(1, 300), expected(&[("p-0", 1)]));
    // Validation of the first pool rejects zero nodes later.
    assert_eq!(split(0, 300), expected(&[("p-0", 0)]));
}
