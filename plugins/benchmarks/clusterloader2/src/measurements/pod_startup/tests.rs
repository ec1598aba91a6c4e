use super::*;

const SEC: u64 = 1_000_000_000;

#[test]
fn each_percentile_has_its_limit() {
    let latencies = Latencies {
        transition: POD_STARTUP,
        sorted: (1..=10).map(|second| (second * SEC, 0)).collect(),
        missing: 0,
        missing_at_most_ns: Vec::new(),
    };
    let limits = |perc50_ns, perc90_ns, perc99_ns| Limits {
        perc50_ns,
        perc90_ns,
        perc99_ns,
    };
    assert!(
        limits(5 * SEC, 9 * SEC, 10 * SEC)
            .violations(&latencies)
            .is_empty()
    );
    assert_eq!(
        limits(5 * SEC, 9 * SEC, 8 * SEC).violations(&latencies),
        ["p99 of pod_startup is 10s, which exceeds the threshold of 8s"]
    );
    assert_eq!(limits(1, 1, 1).violations(&latencies).len(), 3);
}

#[test]
fn pods_without_a_time_may_have_taken_long() {
    let latencies = |known: u64, missing| Latencies {
        transition: POD_STARTUP,
        sorted: (0..known).map(|_| (SEC, 0)).collect(),
        missing,
        missing_at_most_ns: Vec::new(),
    };
    let limits = Limits {
        perc50_ns: SEC,
        perc90_ns: SEC,
        perc99_ns: SEC,
    };
    assert!(limits.violations(&latencies(99, 1)).is_empty());
    assert_eq!(
        limits.violations(&latencies(98, 2)),
        [
            "cannot confirm that p99 of pod_startup meets the threshold of 1s: the latency is unknown for 2 of 100 objects"
        ]
    );
    assert_eq!(limits.violations(&latencies(0, 3)).len(), 3);
    // The API timestamps show that the missing pods met the threshold too.
    let bounded = Latencies {
        missing_at_most_ns: vec![SEC; 2],
        ..latencies(98, 2)
    };
    assert!(limits.violations(&bounded).is_empty());
    assert_eq!(
        [latencies(3, 0), latencies(3, 2), latencies(0, 2)].map(|one| in_words(&one)),
        [
            "3 pods, startup latency p50 1.00s, p99 1.00s",
            "3 pods, startup latency p50 1.00s, p99 1.00s, 2 more not measured",
            "2 pods, startup latency not measured",
        ]
    );
    assert_eq!(in_words(&latencies(0, 0)), "no pods");
}

#[test]
fn nothing_measured_exceeds_nothing() {
    let none = Latencies {
        transition: POD_STARTUP,
        sorted: Vec::new(),
        missing: 0,
        missing_at_most_ns: Vec::new(),
    };
    let limits = Limits {
        perc50_ns: 0,
        perc90_ns: 0,
        perc99_ns: 0,
    };
    assert!(limits.violations(&none).is_empty());
    assert_eq!(
        worst(&Startup::default(), &none),
        "0 worst pod_startup latencies: []"
    );
}
