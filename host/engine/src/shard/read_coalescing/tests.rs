use super::*;

const fn us(count: u64) -> Duration {
    Duration::from_micros(count)
}

#[test]
fn coalesces_reads_only_with_many_streams_in_flight() {
    assert_eq!(
        coalescing_pause(StreamConcurrency::classify(40, 10, 10), us(100), None),
        Some(us(100))
    );
    assert_eq!(
        coalescing_pause(StreamConcurrency::classify(39, 10, 10), us(100), None),
        None
    );
    assert_eq!(
        coalescing_pause(StreamConcurrency::classify(10, 10, 10), us(100), None),
        None
    );
    assert_eq!(coalescing_pause(StreamConcurrency::Many, us(9), None), None);
}

#[test]
fn coalescing_pause_never_extends_past_next_scheduled_send() {
    assert_eq!(
        coalescing_pause(StreamConcurrency::Many, us(100), Some(us(5000))),
        Some(us(100))
    );
    for concurrency in [
        StreamConcurrency::One,
        StreamConcurrency::Few,
        StreamConcurrency::Many,
    ] {
        assert_eq!(
            coalescing_pause(concurrency, us(100), Some(us(90))),
            Some(us(90))
        );
        assert_eq!(coalescing_pause(concurrency, us(100), Some(us(5))), None);
    }
    assert_eq!(
        StreamConcurrency::classify(2, 1, 10),
        StreamConcurrency::Few
    );
    // With several responses in a read, their receive timestamps would be off by the length of the sleep.
    assert_eq!(
        coalescing_pause(StreamConcurrency::One, us(20), Some(us(140))),
        Some(us(140))
    );
    assert_eq!(
        coalescing_pause(StreamConcurrency::Few, us(20), Some(us(140))),
        None
    );
}

#[test]
fn fast_latency_estimate_ignores_slow_outliers() {
    let estimate = |latencies: &[u64]| {
        let cycle = latencies.iter().cycle().take(20_000);
        cycle.fold(0, |ns, latency| update_fast_latency(ns, *latency))
    };
    assert!((900_000..=1_010_000).contains(&estimate(&[1_000_000])));
    assert_eq!(
        update_fast_latency(update_fast_latency(0, 500_000_000), 1_000_000),
        4_000_000
    );
    // A mixture with slow responses and a timeout gives nearly the same estimate.
    let mixed = estimate(&[1_000_000, 50_000_000, 1_100_000, 60_000_000_000]);
    assert!((800_000..=1_200_000).contains(&mixed), "{mixed}");
}
