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

/// A coalescer with the default window and 10 x 10 streams, after many responses with the given service time.
fn coalescer(service: Duration) -> Coalescer {
    let mut coalescer = Coalescer::new(us(200), 10);
    coalescer.traffic = Traffic {
        in_flight: 100,
        connections_in_use: 10,
        can_delay_reads: false,
    };
    for _ in 0..2000 {
        coalescer.on_response(service.as_nanos() as u64);
    }
    coalescer
}

/// The pause in microseconds of a thread that has worked for `busy`.
fn pause_us(mut coalescer: Coalescer, busy: Duration) -> Option<u128> {
    let woke_at = Instant::now();
    coalescer.woke_at = Some(woke_at);
    Some(coalescer.pause(woke_at + busy)?.as_micros())
}

#[test]
fn closed_loop_reads_at_least_once_per_twentieth_of_the_service_time() {
    assert_eq!(pause_us(coalescer(us(2010)), us(0)), Some(100));
    assert_eq!(pause_us(coalescer(us(2010)), us(60)), Some(40));
    assert_eq!(pause_us(coalescer(us(20_000)), us(60)), Some(200));
}

#[test]
fn closed_loop_suspends_the_pause_for_a_fast_server_or_a_busy_thread() {
    assert_eq!(pause_us(coalescer(us(150)), us(0)), None);
    assert_eq!(pause_us(coalescer(us(2010)), us(100)), None);
}

#[test]
fn open_loop_with_idle_clients_uses_the_whole_window() {
    let mut open_loop = coalescer(us(2010));
    open_loop.next_arrival = Some(Instant::now() + Duration::from_secs(3600));
    open_loop.awaits_arrival = true;
    assert_eq!(pause_us(open_loop, us(100)), Some(200));
}

#[test]
fn throughput_limit_follows_a_server_that_becomes_faster() {
    let mut coalescer = coalescer(us(20_000));
    for _ in 0..1000 {
        coalescer.on_response(2_010_000);
    }
    assert_eq!(pause_us(coalescer, us(0)), Some(100));
}
