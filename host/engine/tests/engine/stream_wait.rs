//! Tests the measurement of waits for HTTP/2 streams.

use std::time::Duration;

use kperf_engine::{
    config::PhaseConfig,
    phase_result::counter,
    request::{ExchangeKind, Template},
};

use crate::{
    assert_all_succeeded, closed_loop, count, misbehaving_server::Options, repeat, run_with,
    template,
};

fn with_streams(max_streams: u32) -> Options {
    Options {
        max_streams: Some(max_streams),
        ..Options::default()
    }
}

#[test]
fn counts_stream_waits_only_when_streams_are_exhausted() {
    let source = repeat(vec![template("/slow")]);
    for (conns, expected) in [(1, 4), (2, 0)] {
        let (result, _) = run_with(with_streams(4), conns, &closed_loop(8, 8), &source);
        assert_all_succeeded(&result, 8);
        assert_eq!(count(&result, counter::STREAM_WAITS), expected);
        assert_eq!(result.streams().waits.len(), expected);
        assert!(!result.streams().is_exhausted_by_watches);
    }
}

#[test]
fn detects_watches_that_occupy_all_streams() {
    let hold = Duration::from_millis(200);
    let watch = Template {
        kind: ExchangeKind::Watch { hold },
        ..template("/watch-open")
    };
    let source = repeat(vec![watch, template("/a")]);
    let (result, _) = run_with(with_streams(1), 1, &closed_loop(2, 2), &source);
    assert_all_succeeded(&result, 2);
    let usage = result.streams();
    assert!(usage.is_exhausted_by_watches);
    assert!(Duration::from_nanos(usage.waits.max()) >= hold);
    assert_eq!(result.series[1].counters[counter::STREAM_WAITS], 1);
}

/// The first request is rejected with 429, and its retry queues behind a watch.
#[test]
fn retry_waiting_for_http2_stream_is_excluded_from_service_time() {
    let hold = Duration::from_secs(1);
    let watch = Template {
        kind: ExchangeKind::Watch { hold },
        ..template("/watch-open")
    };
    let source = repeat(vec![template("/busy-once"), watch]);
    let phase = PhaseConfig {
        max_retries: 1,
        ..closed_loop(2, 2)
    };
    let (result, _) = run_with(with_streams(1), 1, &phase, &source);
    let wait = result.streams().waits.max();
    assert!(Duration::from_nanos(wait) >= hold / 2);
    let retried = &result.series[0];
    assert_eq!(retried.counters[counter::RETRIES], 1);
    // The retry is the third request, so the server rejects it too. Its service time therefore appears only in
    // `max_service_time`.
    let service = result.streams().max_service_time;
    assert!(service < Duration::from_nanos(wait), "{service:?}");
}
