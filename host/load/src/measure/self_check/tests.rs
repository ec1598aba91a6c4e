use std::time::SystemTime;

use super::*;
use crate::result::{Series, StreamUsage};

fn plan(pace: Pace) -> PhasePlan {
    PhasePlan {
        name: "p".into(),
        pace,
        total: None,
        duration: Some(Duration::from_secs(10)),
        clients: 1,
        max_retries: 0,
    }
}

fn self_check(result: &PhaseResult, plan: &PhasePlan) -> Verdict {
    super::self_check(result, plan, Duration::ZERO)
}

fn result(counters: &[(&'static str, u64)], cpu: Duration, lag: Duration) -> PhaseResult {
    let mut series = Series::empty("s");
    series.succeeded = 1;
    let send_lag = [lag.as_nanos() as u64; 100].into_iter().collect();
    PhaseResult {
        name: "p".into(),
        start: SystemTime::UNIX_EPOCH,
        length: Duration::from_secs(10),
        series: vec![series],
        counters: counters.iter().copied().collect(),
        shards: vec![ShardReport {
            shard: 0,
            cpu,
            sending: Duration::from_secs(10),
            sending_cpu: cpu,
            sending_without_core: Duration::ZERO,
            longest_wait: Duration::ZERO,
            send_lag,
            streams: StreamUsage::default(),
        }],
        raw: None,
        watch_delivery: TimeHistogram::default(),
        is_replay: false,
        ended: Ended::Completed,
    }
}

fn codes(verdict: &Verdict) -> Vec<&str> {
    verdict.findings.iter().map(|f| f.code).collect()
}

const OPEN: Pace = Pace::Open {
    rate_per_sec: 100.0,
};
const SENT: &[(&str, u64)] = &[(counter::INTENDED, 1000), (counter::SENT, 1000)];

#[test]
fn a_quiet_run_is_certified() {
    let verdict = self_check(
        &result(SENT, Duration::from_secs(1), Duration::from_micros(50)),
        &plan(OPEN),
    );
    assert_eq!(verdict.level, Level::Certified);
    assert!(verdict.findings.is_empty());
}

#[test]
fn a_busy_core_is_suspect_then_invalid() {
    let quiet = Duration::from_micros(50);
    let verdict = self_check(&result(SENT, Duration::from_secs(8), quiet), &plan(OPEN));
    assert_eq!(
        (verdict.level, codes(&verdict)),
        (Level::Suspect, vec!["shard-cpu"])
    );
    let verdict = self_check(&result(SENT, Duration::from_secs(10), quiet), &plan(OPEN));
    assert_eq!(verdict.level, Level::Invalid);
}

#[test]
fn lag_is_judged_beyond_the_tick() {
    let lagging = result(SENT, Duration::ZERO, Duration::from_micros(1500));
    let verdict = self_check(&lagging, &plan(OPEN));
    assert_eq!(codes(&verdict), ["send-lag"]);
    let verdict = super::self_check(&lagging, &plan(OPEN), Duration::from_millis(1));
    assert_eq!(verdict.level, Level::Certified);
}

#[test]
fn late_sends_matter_beside_short_times_only() {
    let level = |service_ms: u64, lag_ms, cpu| {
        let mut late = result(SENT, cpu, Duration::from_millis(lag_ms));
        late.series[0].service_time = [service_ms * 1_000_000; 100].into_iter().collect();
        self_check(&late, &plan(OPEN)).level
    };
    let (idle, busy) = (Duration::ZERO, Duration::from_secs(10));
    for (service_ms, expected) in [
        (30, Level::Invalid),
        (750, Level::Suspect),
        (2000, Level::Certified),
    ] {
        assert_eq!(level(service_ms, 25, idle), expected);
        assert_eq!(level(service_ms, 25, busy), expected);
    }
}

#[test]
fn only_many_requests_that_wait_hide_how_late_answers_are_read() {
    let level = |waited, dropped| {
        let counters = [
            (counter::INTENDED, 1000),
            (counter::SENT, 1000 - dropped),
            (counter::LATE, waited),
            (counter::DROPPED, dropped),
        ];
        let mut busy = result(&counters, Duration::from_secs(10), Duration::ZERO);
        busy.series[0].service_time = [2_000_000_000; 100].into_iter().collect();
        busy.shards[0].longest_wait = Duration::from_secs(1);
        self_check(&busy, &plan(OPEN)).level
    };
    assert_eq!(level(1, 0), Level::Certified);
    assert_eq!(level(500, 0), Level::Invalid);
    // One dropped request in a thousand triggers a separate finding.
    assert_eq!(level(0, 1), Level::Suspect);
}

#[test]
fn a_common_request_is_not_hidden_by_a_slow_one() {
    let mut mixed = result(SENT, Duration::ZERO, Duration::from_millis(25));
    mixed.series[0].service_time = [26_000_000; 900].into_iter().collect();
    let mut slow = Series::empty("slow");
    slow.service_time = [2_000_000_000; 900].into_iter().collect();
    mixed.series.push(slow);
    assert_eq!(self_check(&mixed, &plan(OPEN)).level, Level::Invalid);
}

#[test]
fn starving_and_dropping_are_named() {
    let counters = [
        (counter::INTENDED, 1000),
        (counter::SENT, 500),
        (counter::DROPPED, 500),
        (counter::FEED_STARVED, 100),
    ];
    let verdict = self_check(
        &result(&counters, Duration::ZERO, Duration::ZERO),
        &plan(OPEN),
    );
    assert_eq!(verdict.level, Level::Invalid);
    assert_eq!(codes(&verdict), ["feed-starved", "dropped"]);
}

#[test]
fn an_outage_is_named_only_if_the_server_could_not_be_dialled() {
    let counters = [(counter::INTENDED, 1000), (counter::DROPPED, 500)];
    let mut dropping = result(&counters, Duration::ZERO, Duration::ZERO);
    for (error, said) in [
        ("connection/connection reset by peer", "add clients"),
        ("connection/connection refused", "unreachable"),
    ] {
        dropping.series[0].errors.insert(error.into(), 1);
        let verdict = self_check(&dropping, &plan(OPEN));
        assert!(verdict.findings[0].message.contains(said), "{error}");
    }
}

#[test]
fn a_longer_wait_is_no_advice_after_a_stop() {
    let counters = [(counter::SENT, 1000), (counter::GIVEN_UP, 1)];
    let mut given_up = result(&counters, Duration::ZERO, Duration::ZERO);
    for (ended, is_advised) in [(Ended::Completed, true), (Ended::Interrupted, false)] {
        given_up.ended = ended;
        let findings = self_check(&given_up, &plan(Pace::Closed)).findings;
        let finding = findings.iter().find(|finding| finding.code == "given-up");
        assert_eq!(finding.unwrap().message.contains("--drain"), is_advised);
    }
}

#[test]
fn failures_and_closed_loops_are_said() {
    let mut failed = result(SENT, Duration::ZERO, Duration::ZERO);
    failed.series[0].succeeded = 0;
    failed.ended = Ended::Failed(crate::request::SourceError {
        code: "trap".into(),
        message: "it trapped".into(),
    });
    let verdict = self_check(&failed, &plan(Pace::Closed));
    assert_eq!(
        codes(&verdict),
        ["closed-loop", "source-failed", "no-success"]
    );
    assert_eq!(verdict.level, Level::Invalid);
}

/// A phase in which `count` of 1000 requests waited for a stream.
fn with_stream_waits(count: usize, wait_ms: u64, service_ms: u64, watches: bool) -> PhaseResult {
    let mut result = result(SENT, Duration::ZERO, Duration::ZERO);
    result.shards[0].streams = StreamUsage {
        waits: std::iter::repeat_n(wait_ms * 1_000_000, count).collect(),
        max_service_time: Duration::from_millis(service_ms),
        is_exhausted_by_watches: watches,
    };
    result
}

#[test]
fn stream_wait_is_an_error_unless_a_slow_server_explains_it() {
    for (count, wait_ms, service_ms, watches, expected) in [
        (0, 0, 10, true, None),
        (5, 10, 10, false, None),
        (5, 500, 10, false, Some(Severity::Note)),
        (500, 10, 1, false, Some(Severity::Warning)),
        (500, 2000, 2000, false, Some(Severity::Warning)),
        (500, 2000, 50, false, Some(Severity::Error)),
        (1, 2000, 5000, true, Some(Severity::Error)),
    ] {
        let result = with_stream_waits(count, wait_ms, service_ms, watches);
        let findings = self_check(&result, &plan(OPEN)).findings;
        let severity = findings.first().map(|finding| finding.severity);
        assert_eq!(severity, expected, "{count} waits of {wait_ms} ms");
    }
}

#[test]
fn stream_wait_replaces_advice_to_add_clients() {
    let mut result = with_stream_waits(500, 2000, 50, false);
    result.shards[0].longest_wait = Duration::from_secs(1);
    result.counters.insert(counter::DROPPED, 200);
    let verdict = self_check(&result, &plan(OPEN));
    assert_eq!(codes(&verdict), ["stream-wait", "dropped"]);
    for finding in verdict.findings {
        assert!(finding.message.contains("--conns"), "{finding:?}");
        assert!(!finding.message.contains("add clients"), "{finding:?}");
    }
}

#[test]
fn stream_wait_excuses_neither_an_overloaded_server_nor_a_closed_loop() {
    for (pace, min_ms, expected) in [
        (OPEN, 40, Level::Invalid),
        (OPEN, 2, Level::Suspect),
        (Pace::Closed, 40, Level::Suspect),
    ] {
        let mut result = with_stream_waits(500, 2000, 50, false);
        result.series[0].service_time = [min_ms, 50, 50]
            .map(|ms| ms * 1_000_000)
            .into_iter()
            .collect();
        assert_eq!(
            self_check(&result, &plan(pace)).level,
            expected,
            "{pace:?} {min_ms}"
        );
    }
}
