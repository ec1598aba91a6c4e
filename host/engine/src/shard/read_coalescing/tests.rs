use super::*;

const fn us(count: u64) -> Duration {
    Duration::from_micros(count)
}

/// Has the default window and ten connections, and has seen many responses with this latency.
fn coalescer(latency: Duration) -> Coalescer {
    let mut coalescer = Coalescer::new(us(200), 10, Box::new(Traffic::default));
    coalescer.on_response(latency.as_nanos() as u64);
    coalescer.mean_latency_ns = coalescer.fast_latency_ns;
    coalescer
}

/// Plain requests, spread over the ten connections.
fn requests(in_flight: u32) -> Traffic {
    Traffic {
        in_flight,
        connections_in_use: in_flight.min(10),
        can_delay_reads: in_flight <= 10,
        only_counts_events: false,
    }
}

#[test]
fn pause_depends_on_the_streams_in_flight_and_their_latency() {
    let pause = |in_flight, latency| coalescer(latency).short_pause(requests(in_flight), None);
    assert_eq!(pause(40, us(20_000)), Some(us(200)));
    assert_eq!(pause(40, us(800)), Some(us(100)));
    assert_eq!(pause(40, us(70)), None);
    assert_eq!(pause(39, us(800)), None);
    assert_eq!(pause(10, us(800)), Some(us(50)));
    assert_eq!(pause(3, us(800)), None);
}

#[test]
fn pause_never_extends_past_next_scheduled_send() {
    let pause = |in_flight, until| coalescer(us(800)).short_pause(requests(in_flight), Some(until));
    assert_eq!(pause(40, us(5000)), Some(us(100)));
    for in_flight in [10, 20, 40] {
        assert_eq!(pause(in_flight, us(90)), Some(us(90)));
        assert_eq!(pause(in_flight, us(5)), None);
    }
    // With several responses in a read, their receive timestamps would be off by the length of the sleep.
    assert_eq!(pause(10, us(140)), Some(us(140)));
    assert_eq!(pause(20, us(140)), None);
}

#[test]
fn fast_latency_estimate_ignores_outliers() {
    let estimate = |latencies: &[u64]| {
        let mut coalescer = Coalescer::new(us(200), 10, Box::new(Traffic::default));
        for latency in latencies {
            coalescer.on_response(*latency);
        }
        coalescer.fast_latency_ns
    };
    assert_eq!(estimate(&[500_000_000, 1_000_000]), 4_000_000);
    let mut steady = [1_000_000; 100];
    assert!((900_000..=1_010_000).contains(&estimate(&steady)));
    steady[90] = 50_000;
    assert!((850_000..=1_010_000).contains(&estimate(&steady.repeat(200))));
    // A mixture with slow responses and a timeout gives nearly the same estimate.
    let mixed = estimate(&[1_000_000, 50_000_000, 1_100_000, 60_000_000_000].repeat(5000));
    assert!((800_000..=1_200_000).contains(&mixed), "{mixed}");
}

#[test]
fn watch_events_are_delayed_only_if_nothing_depends_on_them() {
    let watches = Traffic {
        only_counts_events: true,
        ..Traffic::default()
    };
    let pause =
        |traffic, until_arrival| coalescer(us(800)).long_pause(traffic, 1000, until_arrival);
    assert_eq!(pause(watches, None), Some(us(100)));
    assert_eq!(pause(watches, Some(CATCH_UP_TIME)), None);
    assert_eq!(pause(Traffic::default(), None), None);
}

#[test]
fn slow_response_is_read_before_its_deadline() {
    let mut coalescer = coalescer(us(400_000));
    assert!(coalescer.long_pause(requests(1), 1000, None).is_some());
    coalescer.next_timer = Some(Instant::now() + CATCH_UP_TIME);
    assert_eq!(coalescer.long_pause(requests(1), 1000, None), None);
}
