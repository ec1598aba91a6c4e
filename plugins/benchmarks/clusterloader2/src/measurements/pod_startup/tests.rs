use super::*;

fn latencies(measured: usize) -> Latencies {
    Latencies {
        transition: "pod_startup",
        sorted: vec![(1_000_000_000, 0); measured],
        missing: Vec::new(),
    }
}

#[test]
fn summary_counts_the_pods_without_a_latency() {
    assert_eq!(
        [(3, 0), (3, 2), (0, 2), (0, 0)]
            .map(|(measured, missing)| summarise(&latencies(measured), missing)),
        [
            "3 pods, startup latency p50 1.00s, p99 1.00s",
            "3 pods, startup latency p50 1.00s, p99 1.00s, 2 more not measured",
            "2 pods, startup latency not measured",
            "no pods",
        ]
    );
}

#[test]
fn list_of_slowest_pods_may_be_empty() {
    assert_eq!(
        format_slowest_pods(&PodStartups::default(), &latencies(0)),
        "0 worst pod_startup latencies: []"
    );
}
