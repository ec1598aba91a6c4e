use super::*;

/// Distributes clients 0 to 9 across shards, as the engine does with ten connections.
fn shares(shards: u32) -> Vec<ShardShare> {
    let shard_clients = |shard| (0..10).filter(|client| client % shards == shard).collect();
    (0..shards)
        .map(|shard| ShardShare::new(10, shard_clients(shard)))
        .collect()
}

#[test]
fn shards_partition_the_schedule() {
    for shards in [1, 2, 3, 4, 7] {
        let mut combined = Vec::new();
        for share in shares(shards) {
            let count = share.count_in(1_234);
            let rate = ConstantRate::new(1e9, share);
            combined.extend((0..count).map(|index| rate.scheduled_ns(index)));
        }
        combined.sort_unstable();
        assert!(combined.into_iter().eq(0..1_234), "{shards}");
    }
}

#[test]
fn arrival_count_is_inverse_of_scheduled_time() {
    for rate in [0.37, 1.0, 3.0, 333.333, 10_000.0, 999_999.0] {
        for share in [1, 2, 7].into_iter().flat_map(shares) {
            let rate = ConstantRate::new(rate, share);
            for index in [0, 1, 2, 99, 100_000, 12_345_678] {
                let scheduled_ns = rate.scheduled_ns(index);
                assert_eq!(rate.count_until(scheduled_ns), index + 1);
                if scheduled_ns > 0 {
                    assert_eq!(rate.count_until(scheduled_ns - 1), index);
                }
            }
        }
    }
}

#[test]
fn schedule_does_not_drift() {
    let rate = ConstantRate::new(3.0, ShardShare::new(1, vec![0]));
    assert_eq!(rate.scheduled_ns(3), 1_000_000_000);
    assert_eq!(rate.scheduled_ns(3_000_000), 1_000_000_000_000_000);
}

#[test]
fn replay_times_must_ascend_and_can_be_pruned() {
    let mut replay = Replay::default();
    assert!(replay.extend(&[5, 5, 9]));
    assert!(!replay.extend(&[8]));
    let mut arrivals = Arrivals::Replay(replay);
    assert_eq!(arrivals.count_until(5), 2);
    arrivals.prune_before(2);
    assert_eq!(arrivals.scheduled_ns(1), None);
    assert_eq!(arrivals.scheduled_ns(2), Some(9));
    assert_eq!(arrivals.count_until(4), 2);
    assert_eq!(arrivals.count_until(9), 3);
}

#[test]
fn arrival_count_terminates_at_extreme_rates() {
    for rate in [f64::MIN_POSITIVE, 1e-18, 1e-9, 1e12, 1e18, 1e30, f64::MAX] {
        for now_ns in [0, 1, 1_000_000_007, 1 << 53, u64::MAX - 1] {
            let mut total = 0_u64;
            for share in shares(3) {
                let arrivals = ConstantRate::new(rate, share);
                let count = arrivals.count_until(now_ns);
                assert!(arrivals.scheduled_ns(count) > now_ns, "{rate} {now_ns}");
                assert!(count == 0 || arrivals.scheduled_ns(count - 1) <= now_ns);
                total += count;
            }
            assert!((1..=MAX_ARRIVALS).contains(&total), "{rate} {now_ns}");
        }
    }
}
