//! Tests idle sleep: at low rates, the engine sleeps from arrival to arrival, and reads responses long after they
//! arrive.

use super::*;

const REQUESTS: u64 = 250;
/// The time between two arrivals.
const INTERVAL_NS: u64 = 4_000_000;

fn run_slowly(options: Options, conns: u32) -> (PhaseResult, Server) {
    let plan = PhasePlan {
        pace: Pace::new(1e9 / INTERVAL_NS as f64),
        ..plan(REQUESTS, 8)
    };
    let one_shard = |config: &mut EngineConfig| config.shards = Some(1);
    let source = repeat(vec![template("/a")]);
    run_changed(options, conns, one_shard, &plan, &source)
}

#[cfg(target_os = "linux")]
#[test]
fn the_sleep_is_not_in_the_times() {
    for (http1, conns) in [(false, 1), (false, 4), (true, 4)] {
        let options = Options {
            tls: true,
            http1,
            ..Options::default()
        };
        let (result, _) = run_slowly(options, conns);
        assert_all_good(&result, REQUESTS);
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
fn a_goaway_during_a_sleep_costs_no_request() {
    let options = Options {
        goaway_every: Some(20),
        ..Options::default()
    };
    let (result, server) = run_slowly(options, 2);
    assert_all_good(&result, REQUESTS);
    assert!(server.seen.connections.load(Ordering::Relaxed) > 2);
}
