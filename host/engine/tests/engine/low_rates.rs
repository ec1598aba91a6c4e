//! Tests idle sleep: at low rates, the engine sleeps from arrival to arrival, and reads responses long after they
//! arrive.

use super::*;

const REQUESTS: u64 = 250;
/// The time between two arrivals.
const INTERVAL_NS: u64 = 4_000_000;

fn run_at_low_rate(options: Options, conns: u32) -> (PhaseResult, Server) {
    let phase = PhaseConfig {
        pacing: Pacing::new(1e9 / INTERVAL_NS as f64),
        ..closed_loop(REQUESTS, 8)
    };
    let one_shard = |config: &mut EngineConfig| config.shards = Some(1);
    let source = repeat(vec![template("/a")]);
    run_with_config(options, conns, one_shard, &phase, &source)
}

#[cfg(target_os = "linux")]
#[test]
fn idle_sleep_is_excluded_from_latency() {
    for (http1, conns) in [(false, 1), (false, 4), (true, 4)] {
        let options = Options {
            tls: true,
            http1,
            ..Options::default()
        };
        let (result, _) = run_at_low_rate(options, conns);
        assert_all_succeeded(&result, REQUESTS);
        // If latencies included the sleep, all requests but the first would take a whole interval. A busy machine
        // delays only some requests.
        let fast_ns = result.series[0].service_time.quantile(0.04).unwrap();
        assert!(
            fast_ns < INTERVAL_NS * 3 / 4,
            "{fast_ns} ns with {conns} connections"
        );
    }
}

#[test]
fn goaway_during_idle_sleep_does_not_fail_requests() {
    let options = Options {
        goaway_every: Some(20),
        ..Options::default()
    };
    let (result, server) = run_at_low_rate(options, 2);
    assert_all_succeeded(&result, REQUESTS);
    assert!(server.stats.connections.load(Ordering::Relaxed) > 2);
}
