use super::*;

const SEC: u64 = 1_000_000_000;

fn start_times(tuning: Tuning, actions: usize) -> Vec<u64> {
    schedule(&tuning, actions, &mut Random::new(7))
}

#[test]
fn qps_load_is_evenly_spaced_without_drift() {
    assert_eq!(start_times(Tuning::Qps { qps: 1.0 }, 3), [0, SEC, 2 * SEC]);
    assert_eq!(start_times(Tuning::Qps { qps: 0.5 }, 2), [0, 2 * SEC]);
    let many = start_times(Tuning::Qps { qps: 30.0 }, 30_001);
    assert_eq!(many.last(), Some(&(1000 * SEC)));
    assert!(start_times(Tuning::Qps { qps: 1.0 }, 0).is_empty());
}

#[test]
fn stepped_load_starts_actions_in_bursts() {
    let tuning = Tuning::Stepped {
        burst_size: 2,
        step_delay_ns: 5 * SEC,
    };
    assert_eq!(start_times(tuning, 5), [0, 0, 5 * SEC, 5 * SEC, 10 * SEC]);
}

#[test]
fn time_limited_load_spaces_actions_evenly() {
    let tuning = Tuning::TimeLimited {
        time_limit_ns: 10 * SEC,
    };
    assert_eq!(
        start_times(tuning, 4),
        [0, 2_500_000_000, 5 * SEC, 7_500_000_000]
    );
}

#[test]
fn randomized_time_limited_load_is_bounded_and_seeded() {
    let tuning = Tuning::RandomizedTimeLimited {
        time_limit_ns: 10 * SEC,
    };
    let offsets = start_times(tuning.clone(), 10_000);
    assert!(offsets.iter().all(|&offset| offset < 10 * SEC));
    let mean = offsets.iter().sum::<u64>() as f64 / 10_000.0 / 1e9;
    assert!((4.8..5.2).contains(&mean), "{mean}");
    assert_eq!(
        offsets,
        start_times(tuning.clone(), 10_000),
        "the same seed must produce the same schedule"
    );
    assert_ne!(offsets, schedule(&tuning, 10_000, &mut Random::new(8)));
}

#[test]
fn zero_time_limit_starts_all_actions_immediately() {
    let time_limit_ns = 0;
    assert_eq!(
        start_times(Tuning::TimeLimited { time_limit_ns }, 3),
        [0; 3]
    );
    assert_eq!(
        start_times(Tuning::RandomizedTimeLimited { time_limit_ns }, 3),
        [0; 3]
    );
}

#[test]
fn randomized_and_poisson_intervals_have_expected_distribution() {
    let gaps = |tuning| {
        let offsets = start_times(tuning, 20_001);
        assert_eq!(offsets.first(), Some(&0));
        offsets
            .windows(2)
            .map(|pair| (pair[1] - pair[0]) as f64 / 1e9)
            .collect::<Vec<_>>()
    };
    let mean = |gaps: &[f64]| gaps.iter().sum::<f64>() / gaps.len() as f64;
    let uniform = gaps(Tuning::Randomized { average_qps: 10.0 });
    assert!((0.098..0.102).contains(&mean(&uniform)));
    assert!(uniform.iter().all(|&gap| gap <= 0.2));
    let exponential = gaps(Tuning::Poisson {
        expected_per_second: 10.0,
    });
    assert!((0.097..0.103).contains(&mean(&exponential)));
    // A fraction e^-1 of exponential intervals is longer than the mean.
    let longer = exponential.iter().filter(|&&gap| gap > 0.1).count();
    assert!((7_100..7_620).contains(&longer), "{longer}");
}

#[test]
fn token_bucket_allows_burst_and_refills_at_rate() {
    let mut bucket = TokenBucket::new(2.0, 3);
    // A burst of three tokens, then two per second.
    assert_eq!(
        [0; 5].map(|now_ns| bucket.reserve(1, now_ns)),
        [0, 0, 0, SEC / 2, SEC]
    );
    // Two tokens were reserved in advance, so none is left at 1 s.
    assert_eq!(
        [SEC; 2].map(|now_ns| bucket.reserve(1, now_ns)),
        [SEC / 2, SEC]
    );
    // After a long idle period the bucket is full, capped at the burst size.
    assert_eq!(
        [100 * SEC; 3].map(|now_ns| bucket.reserve(2, now_ns)),
        [0, 0, SEC]
    );
}

/// Matches `Execute` in ClusterLoader2's `qps_load.go`, `time_limited.go` and `stepped_load.go`.
#[test]
fn delay_after_last_action_matches_clusterloader2() {
    let stepped = Tuning::Stepped {
        burst_size: 2,
        step_delay_ns: 5 * SEC,
    };
    assert_eq!(
        [4, 5].map(|actions| stepped.trailing_delay_ns(actions)),
        [5 * SEC, 0]
    );
    let time_limit_ns = 10 * SEC;
    assert_eq!(
        Tuning::TimeLimited { time_limit_ns }.trailing_delay_ns(4),
        2_500_000_000
    );
    assert_eq!(Tuning::Qps { qps: 2.0 }.trailing_delay_ns(9), SEC / 2);
}

#[test]
fn parallelism_limited_and_global_qps_loads_have_no_precomputed_start_times() {
    assert!(start_times(Tuning::ParallelismLimited { limit: 3 }, 5).is_empty());
    assert!(start_times(Tuning::GlobalQps { qps: 1.0, burst: 1 }, 5).is_empty());
}
