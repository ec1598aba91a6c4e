use super::*;

const SEC: u64 = 1_000_000_000;

#[test]
fn evaluates_each_percentile_against_its_threshold() {
    let latencies = Latencies {
        transition: "pod_startup",
        sorted: (1..=10).map(|second| (second * SEC, 0)).collect(),
        missing: 0,
        missing_upper_bounds_ns: Vec::new(),
    };
    let thresholds = |perc50_ns, perc90_ns, perc99_ns| ResolvedThresholds {
        perc50_ns,
        perc90_ns,
        perc99_ns,
    };
    assert!(
        thresholds(5 * SEC, 9 * SEC, 10 * SEC)
            .violations(&latencies)
            .is_empty()
    );
    assert_eq!(
        thresholds(5 * SEC, 9 * SEC, 8 * SEC).violations(&latencies),
        ["p99 of pod_startup is 10.0s, which exceeds the threshold of 8s"]
    );
    assert_eq!(thresholds(1, 1, 1).violations(&latencies).len(), 3);
}

#[test]
fn threshold_fails_if_too_many_latencies_are_unknown() {
    let latencies = |measured: u64, missing| Latencies {
        transition: "pod_startup",
        sorted: (0..measured).map(|_| (SEC, 0)).collect(),
        missing,
        missing_upper_bounds_ns: Vec::new(),
    };
    let thresholds = ResolvedThresholds {
        perc50_ns: SEC,
        perc90_ns: SEC,
        perc99_ns: SEC,
    };
    assert!(thresholds.violations(&latencies(99, 1)).is_empty());
    assert_eq!(
        thresholds.violations(&latencies(98, 2)),
        [
            "cannot confirm that p99 of pod_startup meets the threshold of 1s: the latency is unknown for 2 of 100 objects"
        ]
    );
    assert_eq!(thresholds.violations(&latencies(0, 3)).len(), 3);
    // The API timestamps show that the missing pods met the threshold too.
    let bounded = Latencies {
        missing_upper_bounds_ns: vec![SEC; 2],
        ..latencies(98, 2)
    };
    assert!(thresholds.violations(&bounded).is_empty());
    assert_eq!(
        [latencies(3, 0), latencies(3, 2), latencies(0, 2)].map(|sample| summarise(&sample)),
        [
            "3 pods, startup latency p50 1.00s, p99 1.00s",
            "3 pods, startup latency p50 1.00s, p99 1.00s, 2 more not measured",
            "2 pods, startup latency not measured",
        ]
    );
    assert_eq!(summarise(&latencies(0, 0)), "no pods");
}

#[test]
fn empty_pod_set_passes_all_thresholds() {
    let empty = Latencies {
        transition: "pod_startup",
        sorted: Vec::new(),
        missing: 0,
        missing_upper_bounds_ns: Vec::new(),
    };
    let thresholds = ResolvedThresholds {
        perc50_ns: 0,
        perc90_ns: 0,
        perc99_ns: 0,
    };
    assert!(thresholds.violations(&empty).is_empty());
    assert_eq!(
        format_slowest_pods(&PodStartups::default(), &empty),
        "0 worst pod_startup latencies: []"
    );
}
