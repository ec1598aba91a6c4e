use super::*;

const SIZE: RunnerSize = RunnerSize {
    rate: 10,
    conns: 10,
    clients: 100,
};

#[test]
fn total_overrides_duration_and_defaults_to_kperf_total() {
    let spec = |total, duration| {
        let load = LoadConfig {
            total,
            duration,
            ..LoadConfig::default()
        };
        let spec = spec(&load, SIZE, 1000, Vec::new());
        (spec["total"].as_u64(), spec["duration"].as_u64())
    };
    assert_eq!(spec(None, None), (Some(1000), Some(0)));
    assert_eq!(spec(Some(7), None), (Some(7), Some(0)));
    assert_eq!(spec(Some(7), Some(9)), (Some(7), Some(0)));
    assert_eq!(spec(None, Some(9)), (Some(0), Some(9)));
    assert_eq!(spec(Some(0), Some(9)), (Some(0), Some(9)));
    assert_eq!(spec(Some(7), Some(0)), (Some(7), Some(0)));
    assert_eq!(spec(Some(0), Some(0)), (Some(1000), Some(0)));
}

#[test]
fn list_requests_have_all_kperf_keys() {
    let requests = cluster_wide_list_mix();
    let keys: Vec<&String> = requests[0]["staleList"]
        .as_object()
        .unwrap()
        .keys()
        .collect();
    assert_eq!(
        keys,
        [
            "fieldSelector",
            "group",
            "limit",
            "namespace",
            "resource",
            "selector",
            "version"
        ]
    );
    assert_eq!(requests[1]["quorumList"]["limit"], 1000);
}
