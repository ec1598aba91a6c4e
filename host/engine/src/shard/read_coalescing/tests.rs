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

fn allowed_pause(traffic: Traffic, service: Duration) -> Option<Duration> {
    let mut coalescer = Coalescer::new(us(200), 10);
    coalescer.traffic = traffic;
    coalescer.on_response(service.as_nanos() as u64);
    coalescer.allowed_pause(1000, None)
}

#[test]
fn pause_is_limited_by_the_window_and_by_the_latency() {
    let traffic = Traffic {
        in_flight: 100,
        connections_in_use: 10,
        ..Traffic::default()
    };
    assert_eq!(allowed_pause(traffic, us(20_000)), Some(us(200)));
    assert_eq!(allowed_pause(traffic, us(800)), Some(us(100)));
    assert_eq!(allowed_pause(traffic, us(70)), None);
}

#[test]
fn watch_events_are_delayed_only_if_they_need_no_timestamps() {
    let mut traffic = Traffic::default();
    assert_eq!(allowed_pause(traffic, us(800)), None);
    traffic.only_counts_events = true;
    assert_eq!(allowed_pause(traffic, us(800)), Some(us(100)));
}
