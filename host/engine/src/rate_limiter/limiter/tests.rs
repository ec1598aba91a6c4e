use super::*;
use crate::rate_limiter::schedule::{ConstantRate, Replay, ShardShare};

const MS: u64 = 1_000_000;

fn open_loop(rate: f64, limits: ShardLimits) -> RateLimiter {
    RateLimiter::new(
        Some(Arrivals::Rate(ConstantRate::new(
            rate,
            ShardShare::new(1, vec![0]),
        ))),
        limits,
    )
}

fn limits() -> ShardLimits {
    ShardLimits {
        total: u64::MAX,
        duration_ns: u64::MAX,
        tick_ns: 0,
        max_backlog: u64::MAX,
    }
}

fn drain(limiter: &mut RateLimiter, now: u64, idle_clients: u64) -> Vec<u64> {
    let mut out = Vec::new();
    while limiter.is_ready(now, idle_clients) {
        out.push(limiter.acquire(now, 0).unwrap().scheduled_ns);
    }
    out
}

#[test]
fn backlog_includes_arrivals_that_no_client_has_requested() {
    let limits = ShardLimits {
        max_backlog: 8,
        ..limits()
    };
    let mut limiter = open_loop(1000.0, limits);
    drain(&mut limiter, 0, 1);
    assert_eq!(limiter.backlog(5 * MS, 0), 5);
    assert_eq!(limiter.backlog(5 * MS, 2), 3);
    assert_eq!(limiter.backlog(50 * MS, 0), 8);
    assert_eq!(RateLimiter::new(None, limits).backlog(50 * MS, 0), 0);
}

#[test]
fn stall_does_not_shift_scheduled_times() {
    let mut limiter = open_loop(1000.0, limits());
    assert_eq!(drain(&mut limiter, 0, 1), [0]);
    let late = drain(&mut limiter, 5 * MS, 0);
    assert_eq!(late, [MS, 2 * MS, 3 * MS, 4 * MS, 5 * MS]);
    assert_eq!(limiter.next_release_ns(), Some(6 * MS));
    assert_eq!(limiter.counts(), (6, 0));
}

#[test]
fn send_lag_starts_once_a_client_is_idle() {
    let mut limiter = open_loop(1000.0, limits());
    assert!(limiter.is_ready(9 * MS, 0));
    let mut earliest_send = |idle_since| {
        limiter
            .acquire(9 * MS, idle_since)
            .unwrap()
            .earliest_send_ns
    };
    assert_eq!(earliest_send(7 * MS), 7 * MS);
    assert_eq!(earliest_send(0), MS);
    let mut closed = RateLimiter::new(None, limits());
    assert_eq!(
        closed.acquire(9 * MS, 7 * MS).unwrap().earliest_send_ns,
        7 * MS
    );
}

#[test]
fn full_backlog_drops_newest_arrivals() {
    let mut limiter = open_loop(
        1000.0,
        ShardLimits {
            max_backlog: 2,
            ..limits()
        },
    );
    assert!(limiter.is_ready(3 * MS, 0)); // Arrivals 0 to 3 are scheduled: 0 and 1 wait, 2 and 3 are dropped.
    assert_eq!(limiter.acquire(3 * MS, 0).unwrap().scheduled_ns, 0);
    assert!(limiter.is_ready(4 * MS, 0)); // Arrival 4 fits again.
    assert_eq!(drain(&mut limiter, 4 * MS, 0), [MS, 4 * MS]);
    assert_eq!(limiter.counts(), (5, 2));
}

#[test]
fn idle_clients_bypass_the_backlog_limit() {
    let mut limiter = open_loop(
        1000.0,
        ShardLimits {
            max_backlog: 0,
            ..limits()
        },
    );
    assert_eq!(drain(&mut limiter, MS, 2), [0, MS]);
    assert_eq!(drain(&mut limiter, 2 * MS, 0), [0_u64; 0]);
    assert_eq!(limiter.counts(), (3, 1));
}

#[test]
fn ticks_batch_arrivals_and_preserve_scheduled_times() {
    let mut limiter = open_loop(
        10_000.0,
        ShardLimits {
            tick_ns: MS,
            ..limits()
        },
    );
    assert_eq!(drain(&mut limiter, 0, 99), [0]);
    assert_eq!(drain(&mut limiter, MS - 1, 99), [0_u64; 0]);
    assert_eq!(limiter.next_release_ns(), Some(MS));
    let tick = drain(&mut limiter, MS, 99);
    assert_eq!(tick.len(), 10);
    assert_eq!(tick[0], 100_000);
}

#[test]
fn end_of_duration_drops_unsent_arrivals() {
    let mut limiter = open_loop(
        1000.0,
        ShardLimits {
            duration_ns: 10 * MS,
            ..limits()
        },
    );
    assert_eq!(drain(&mut limiter, 4 * MS, 1).len(), 5);
    limiter.end(10 * MS);
    assert!(!limiter.is_ready(10 * MS, 1));
    // 10 arrivals were scheduled in [0, 10 ms): 5 were sent, 5 dropped.
    assert_eq!(limiter.counts(), (10, 5));
    assert!(limiter.is_exhausted());
}

#[test]
fn ended_schedule_releases_only_earlier_arrivals() {
    for (duration_ns, arrivals) in [(u64::MAX, 5), (3 * MS, 3)] {
        let limits = ShardLimits {
            duration_ns,
            tick_ns: 100 * MS,
            ..limits()
        };
        let mut limiter = open_loop(1000.0, limits);
        limiter.end_schedule(5 * MS);
        assert_eq!(drain(&mut limiter, 30 * MS, 99).len() as u64, arrivals);
        assert_eq!(limiter.counts(), (arrivals, 0));
        assert!(limiter.is_exhausted());
    }
}

#[test]
fn releases_last_tick_before_phase_ends() {
    let mut limiter = open_loop(
        10_000.0,
        ShardLimits {
            tick_ns: MS,
            duration_ns: 3 * MS,
            ..limits()
        },
    );
    let mut sent = 0;
    while let Some(release_ns) = limiter.next_release_ns() {
        assert!(release_ns < 3 * MS, "{release_ns}");
        sent += drain(&mut limiter, release_ns, 99).len();
    }
    limiter.end(3 * MS);
    assert_eq!((sent, limiter.counts()), (30, (30, 0)));
}

#[test]
fn releases_exactly_the_configured_total_in_open_and_closed_loop() {
    let limits = ShardLimits {
        total: 3,
        ..limits()
    };
    let mut limiter = open_loop(1000.0, limits);
    assert_eq!(drain(&mut limiter, 100 * MS, 0).len(), 3);
    assert!(limiter.is_exhausted());
    let mut limiter = RateLimiter::new(None, limits);
    assert_eq!(drain(&mut limiter, 7, 0), [7, 7, 7]);
    assert!(limiter.is_exhausted());
    assert_eq!(limiter.counts(), (3, 0));
}

#[test]
fn replay_is_exhausted_only_after_source_ends() {
    let mut replay = Replay::default();
    assert!(replay.extend(&[10, 20]));
    let mut limiter = RateLimiter::new(Some(Arrivals::Replay(replay)), limits());
    assert_eq!(drain(&mut limiter, 15, 1), [10]);
    assert!(!limiter.is_exhausted());
    assert_eq!(drain(&mut limiter, 25, 1), [20]);
    assert!(!limiter.is_exhausted());
    let Some(replay) = limiter.replay_mut() else {
        panic!("replay");
    };
    replay.end();
    assert!(limiter.is_exhausted());
}
