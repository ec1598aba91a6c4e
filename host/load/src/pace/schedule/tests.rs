use super::*;

/// Distributes clients 0 to 9 across shards, as the engine does with ten connections.
fn shares(shards: u32) -> Vec<Share> {
    let of = |shard| (0..10).filter(|client| client % shards == shard).collect();
    (0..shards).map(|shard| Share::new(10, of(shard))).collect()
}

#[test]
fn shards_together_are_the_whole_schedule() {
    for shards in [1, 2, 3, 4, 7] {
        let mut together = Vec::new();
        for share in shares(shards) {
            let count = share.of(1_234);
            let rate = ConstantRate::new(1e9, share);
            together.extend((0..count).map(|index| rate.intended_ns(index)));
        }
        together.sort_unstable();
        assert!(together.into_iter().eq(0..1_234), "{shards}");
    }
}

#[test]
fn due_is_the_inverse_of_intended() {
    for rate in [0.37, 1.0, 3.0, 333.333, 10_000.0, 999_999.0] {
        for share in [1, 2, 7].into_iter().flat_map(shares) {
            let rate = ConstantRate::new(rate, share);
            for index in [0, 1, 2, 99, 100_000, 12_345_678] {
                let at = rate.intended_ns(index);
                assert_eq!(rate.due(at), index + 1);
                if at > 0 {
                    assert_eq!(rate.due(at - 1), index);
                }
            }
        }
    }
}

#[test]
fn nothing_accumulates() {
    let rate = ConstantRate::new(3.0, Share::new(1, vec![0]));
    assert_eq!(rate.intended_ns(3), 1_000_000_000);
    assert_eq!(rate.intended_ns(3_000_000), 1_000_000_000_000_000);
}

#[test]
fn listed_times_must_ascend_and_are_forgotten() {
    let mut replay = Replay::default();
    assert!(replay.extend(&[5, 5, 9]));
    assert!(!replay.extend(&[8]));
    let mut arrivals = Arrivals::Replay(replay);
    assert_eq!(arrivals.due(5), 2);
    arrivals.forget_before(2);
    assert_eq!(arrivals.intended_ns(1), None);
    assert_eq!(arrivals.intended_ns(2), Some(9));
    assert_eq!(arrivals.due(4), 2);
    assert_eq!(arrivals.due(9), 3);
}

#[test]
fn due_terminates_at_extreme_rates() {
    for rate in [f64::MIN_POSITIVE, 1e-18, 1e-9, 1e12, 1e18, 1e30, f64::MAX] {
        for now_ns in [0, 1, 1_000_000_007, 1 << 53, u64::MAX - 1] {
            let mut total = 0_u64;
            for share in shares(3) {
                let arrivals = ConstantRate::new(rate, share);
                let due = arrivals.due(now_ns);
                assert!(arrivals.intended_ns(due) > now_ns, "{rate} {now_ns}");
                assert!(due == 0 || arrivals.intended_ns(due - 1) <= now_ns);
                total += due;
            }
            assert!((1..=MAX_ARRIVALS).contains(&total), "{rate} {now_ns}");
        }
    }
}
