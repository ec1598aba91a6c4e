use std::time::SystemTime;

use super::*;
use crate::phase_result::{Series, ShardReport, StreamUsage};

fn phase_config(pacing: Pacing) -> PhaseConfig {
    PhaseConfig {
        name: "p".into(),
        pacing,
        total: None,
        duration: Some(Duration::from_secs(10)),
        clients: 1,
        max_retries: 0,
        arrivals: Default::default(),
        growth: Default::default(),
    }
}

fn self_check(result: &PhaseResult, phase: &PhaseConfig) -> SelfCheckResult {
    super::self_check(result, phase, Duration::ZERO, None)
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
            sending_cpu_wait: Duration::ZERO,
            max_client_wait: Duration::ZERO,
            max_gap: Duration::ZERO,
            first_success: None,
            final_gap: Duration::ZERO,
            overrun_until: None,
            last_success: Duration::ZERO,
            last_watch_end: Duration::ZERO,
            send_lag,
            concurrency: Default::default(),
            held_watches: Default::default(),
            has_uncounted_drops: false,
            streams: StreamUsage::default(),
            connection_waits: Default::default(),
            credential_waits: Default::default(),
            slowest_dial: Default::default(),
        }],
        raw: None,
        watch_delivery: TimeHistogram::default(),
        missing_watch_events: 0,
        credential_waits: Default::default(),
        users: Vec::new(),
        workflows: Vec::new(),
        generator_counters: Default::default(),
        server_messages: Default::default(),
        is_replay: false,
        end_reason: EndReason::Completed,
    }
}

fn codes(check: &SelfCheckResult) -> Vec<&str> {
    check
        .findings
        .iter()
        .map(|finding| finding.code.trim_start_matches("self-check/"))
        .collect()
}

const OPEN: Pacing = Pacing::OpenLoop {
    rate_per_sec: 100.0,
};
const SENT: &[(&str, u64)] = &[(counter::SCHEDULED, 1000), (counter::SENT, 1000)];

#[test]
fn idle_load_generator_is_ok() {
    let check = self_check(
        &result(SENT, Duration::from_secs(1), Duration::from_micros(50)),
        &phase_config(OPEN),
    );
    assert_eq!(check.status, SelfCheckStatus::Ok);
    assert!(check.findings.is_empty());
}

#[test]
fn late_total_misses_its_rate_unless_a_pause_explains_it() {
    let phase = PhaseConfig {
        total: Some(1000),
        duration: None,
        ..phase_config(OPEN)
    };
    for (sending, pause, is_missed) in [(11, 0, false), (13, 0, true), (13, 2, false)] {
        let mut result = result(SENT, Duration::ZERO, Duration::from_secs(pause));
        result.shards[0].sending = Duration::from_secs(sending);
        let check = self_check(&result, &phase);
        assert_eq!(
            codes(&check).contains(&"rate-missed"),
            is_missed,
            "{check:?}"
        );
    }
}

#[test]
fn follow_up_steps_do_not_hide_a_missed_rate() {
    let counters = [(counter::SENT, 1000), (counter::FOLLOW_UP_STEPS, 500)];
    let result = result(&counters, Duration::ZERO, Duration::ZERO);
    assert_eq!(
        codes(&self_check(&result, &phase_config(OPEN))),
        ["rate-missed"]
    );
}

#[test]
fn rising_cpu_usage_marks_load_generator_degraded_then_saturated() {
    let low_lag = Duration::from_micros(50);
    let check = self_check(
        &result(SENT, Duration::from_secs(8), low_lag),
        &phase_config(OPEN),
    );
    assert_eq!(
        (check.status, codes(&check)),
        (SelfCheckStatus::Degraded, vec!["shard-cpu"])
    );
    let check = self_check(
        &result(SENT, Duration::from_secs(10), low_lag),
        &phase_config(OPEN),
    );
    assert_eq!(check.status, SelfCheckStatus::Saturated);
}

#[test]
fn send_lag_check_allows_for_one_timer_tick() {
    let lagging = result(SENT, Duration::ZERO, Duration::from_micros(1500));
    let check = self_check(&lagging, &phase_config(OPEN));
    assert_eq!(codes(&check), ["send-lag"]);
    let check = super::self_check(
        &lagging,
        &phase_config(OPEN),
        Duration::from_millis(1),
        None,
    );
    assert_eq!(check.status, SelfCheckStatus::Ok);
}

#[test]
fn advice_names_an_exhausted_cpu_quota() {
    let throttled = result(SENT, Duration::from_secs(10), Duration::from_millis(80));
    for quota in [Some(0.25), None] {
        let check = super::self_check(&throttled, &phase_config(OPEN), Duration::ZERO, quota);
        assert_eq!(codes(&check), ["shard-cpu", "send-lag"]);
        for Finding { message, .. } in check.findings {
            assert_eq!(
                message.contains("CPU quota of 250m"),
                quota.is_some(),
                "{message}"
            );
            assert_eq!(message.contains("free"), quota.is_none(), "{message}");
        }
    }
}

#[test]
fn send_lag_is_evaluated_relative_to_service_time() {
    let status = |service_ms: u64, lag_ms, cpu| {
        let mut late = result(SENT, cpu, Duration::from_millis(lag_ms));
        late.series[0].service_time = [service_ms * 1_000_000; 100].into_iter().collect();
        self_check(&late, &phase_config(OPEN)).status
    };
    let (idle, busy) = (Duration::ZERO, Duration::from_secs(10));
    for (service_ms, expected) in [
        (30, SelfCheckStatus::Saturated),
        (750, SelfCheckStatus::Degraded),
        (2000, SelfCheckStatus::Ok),
    ] {
        assert_eq!(status(service_ms, 25, idle), expected);
        assert_eq!(status(service_ms, 25, busy), expected);
    }
}

#[test]
fn high_cpu_means_saturated_if_many_requests_wait_for_clients() {
    let status = |waited, dropped| {
        let counters = [
            (counter::SCHEDULED, 1000),
            (counter::SENT, 1000 - dropped),
            (counter::LATE, waited),
            (counter::DROPPED, dropped),
        ];
        let mut busy = result(&counters, Duration::from_secs(10), Duration::ZERO);
        busy.series[0].service_time = [2_000_000_000; 100].into_iter().collect();
        busy.shards[0].max_client_wait = Duration::from_secs(1);
        self_check(&busy, &phase_config(OPEN)).status
    };
    assert_eq!(status(1, 0), SelfCheckStatus::Ok);
    assert_eq!(status(500, 0), SelfCheckStatus::Saturated);
    // One dropped request in a thousand triggers a separate finding.
    assert_eq!(status(0, 1), SelfCheckStatus::Degraded);
}

#[test]
fn slow_request_type_does_not_mask_send_lag() {
    let mut mixed = result(SENT, Duration::ZERO, Duration::from_millis(25));
    mixed.series[0].service_time = [26_000_000; 900].into_iter().collect();
    let mut slow = Series::empty("slow");
    slow.service_time = [2_000_000_000; 900].into_iter().collect();
    mixed.series.push(slow);
    assert_eq!(
        self_check(&mixed, &phase_config(OPEN)).status,
        SelfCheckStatus::Saturated
    );
}

#[test]
fn reports_slow_request_source_and_dropped_requests() {
    let counters = [
        (counter::SCHEDULED, 1000),
        (counter::SENT, 500),
        (counter::DROPPED, 500),
        (counter::FEED_STARVED, 100),
    ];
    let check = self_check(
        &result(&counters, Duration::ZERO, Duration::ZERO),
        &phase_config(OPEN),
    );
    assert_eq!(check.status, SelfCheckStatus::Saturated);
    assert_eq!(codes(&check), ["feed-starved", "dropped"]);
}

#[test]
fn attributes_dropped_requests_to_outage_only_after_dial_failures() {
    let counters = [(counter::SCHEDULED, 1000), (counter::DROPPED, 500)];
    let mut dropping = result(&counters, Duration::ZERO, Duration::ZERO);
    for (error, expected) in [
        ("connection/connection reset by peer", "--client auto"),
        ("connection/connection refused", "unreachable"),
    ] {
        dropping.series[0].errors.insert(error.into(), 1);
        let check = self_check(&dropping, &phase_config(OPEN));
        assert!(check.findings[0].message.contains(expected), "{error}");
    }
}

#[test]
fn does_not_suggest_drain_flag_after_interrupt() {
    let counters = [(counter::SENT, 1000), (counter::ABANDONED, 1)];
    let mut abandoned = result(&counters, Duration::ZERO, Duration::ZERO);
    for (end_reason, is_advised) in [
        (EndReason::Completed, true),
        (EndReason::Interrupted, false),
    ] {
        abandoned.end_reason = end_reason;
        let findings = self_check(&abandoned, &phase_config(Pacing::ClosedLoop)).findings;
        let finding = findings
            .iter()
            .find(|finding| finding.code == "self-check/given-up");
        assert_eq!(finding.unwrap().message.contains("--drain"), is_advised);
    }
}

#[test]
fn reports_separate_findings_for_closed_loop_failed_source_and_zero_successes() {
    let mut failed = result(SENT, Duration::ZERO, Duration::ZERO);
    failed.series[0].succeeded = 0;
    failed.end_reason = EndReason::Failed(crate::request::SourceError {
        code: "trap".into(),
        message: "it trapped".into(),
    });
    let check = self_check(&failed, &phase_config(Pacing::ClosedLoop));
    assert_eq!(
        codes(&check),
        ["closed-loop", "source-failed", "no-success"]
    );
    assert_eq!(check.status, SelfCheckStatus::Saturated);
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
fn long_wait_for_http2_stream_is_error_unless_server_is_slow() {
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
        let findings = self_check(&result, &phase_config(OPEN)).findings;
        let severity = findings.first().map(|finding| finding.severity);
        assert_eq!(severity, expected, "{count} waits of {wait_ms} ms");
    }
}

#[test]
fn suggests_more_connections_not_clients_if_http2_streams_run_out() {
    let mut result = with_stream_waits(500, 2000, 50, false);
    result.shards[0].max_client_wait = Duration::from_secs(1);
    result.counters.insert(counter::DROPPED, 200);
    let check = self_check(&result, &phase_config(OPEN));
    assert_eq!(codes(&check), ["stream-wait", "dropped"]);
    for finding in check.findings {
        assert!(finding.message.contains("--conns"), "{finding:?}");
        assert!(!finding.message.contains("--client auto"), "{finding:?}");
    }
}

#[test]
fn http2_stream_wait_means_degraded_not_saturated_in_overload_or_closed_loop() {
    for (pacing, min_ms, expected) in [
        (OPEN, 40, SelfCheckStatus::Saturated),
        (OPEN, 2, SelfCheckStatus::Degraded),
        (Pacing::ClosedLoop, 40, SelfCheckStatus::Degraded),
    ] {
        let mut result = with_stream_waits(500, 2000, 50, false);
        result.series[0].service_time = [min_ms, 50, 50]
            .map(|ms| ms * 1_000_000)
            .into_iter()
            .collect();
        assert_eq!(
            self_check(&result, &phase_config(pacing.clone())).status,
            expected,
            "{pacing:?} {min_ms}"
        );
    }
}

#[test]
fn names_the_slow_stage_of_a_reconnect() {
    use crate::phase_result::{SlowestDial, Waits};
    let ms = Duration::from_millis;
    for (total, lookup, expected) in [
        (900, 800, Some("a DNS lookup took 800.0ms")),
        (900, 1, Some("connecting took up to 900.0ms")),
        // The requests waited for the backoff during an outage.
        (5, 1, None),
    ] {
        let mut result = result(&[(counter::SENT, 100)], Duration::ZERO, Duration::ZERO);
        let shard = &mut result.shards[0];
        shard.connection_waits = Waits {
            count: 20,
            max: ms(900),
        };
        shard.slowest_dial = SlowestDial {
            total: ms(total),
            lookup: ms(lookup),
        };
        let finding = super::connection_waits::check_dials(&result);
        assert_eq!(finding.is_some(), expected.is_some());
        if let Some((finding, expected)) = finding.zip(expected) {
            assert_eq!(finding.severity, Severity::Warning);
            assert!(finding.message.contains(expected), "{finding:?}");
        }
    }
}
