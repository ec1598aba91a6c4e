use super::*;

#[test]
fn batches_add_up() {
    let shape = |nodes| ShapeArgs {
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
    let of = |nodes, size| {
        batches("p", size, &shape(nodes))
            .unwrap()
            .iter()
            .map(|spec| (spec.name.clone(), spec.nodes))
            .collect::<Vec<_>>()
    };
    let named = |pools: &[(&str, u32)]| {
        pools
            .iter()
            .map(|(name, nodes)| ((*name).to_owned(), *nodes))
            .collect::<Vec<_>>()
    };
    assert_eq!(of(5, 2), named(&[("p-0", 2), ("p-1", 2), ("p-2", 1)]));
    assert_eq!(of(4, 2), named(&[("p-0", 2), ("p-1", 2)]));
    assert_eq!(of(1, 300), named(&[("p-0", 1)]));
    // Validation of the first pool rejects zero nodes later.
    assert_eq!(of(0, 300), named(&[("p-0", 0)]));
}
