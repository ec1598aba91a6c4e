use super::*;
use crate::pace::schedule::{ConstantRate, Replay, Share};

const MS: u64 = 1_000_000;

fn open(rate: f64, limits: Limits) -> Dispatch {
    Dispatch::new(
        Some(Arrivals::Rate(ConstantRate::new(
            rate,
            Share::new(1, vec![0]),
        ))),
        limits,
    )
}

fn limits() -> Limits {
    Limits {
        total: u64::MAX,
        duration_ns: u64::MAX,
        tick_ns: 0,
        max_backlog: u64::MAX,
    }
}

fn drain(dispatch: &mut Dispatch, now: u64, free: u64) -> Vec<u64> {
    let mut out = Vec::new();
    while dispatch.is_due(now, free) {
        out.push(dispatch.take(now, 0).unwrap().intended_ns);
    }
    out
}

#[test]
fn a_stall_makes_arrivals_late_and_keeps_their_times() {
    let mut dispatch = open(1000.0, limits());
    assert_eq!(drain(&mut dispatch, 0, 1), [0]);
    let late = drain(&mut dispatch, 5 * MS, 0);
    assert_eq!(late, [MS, 2 * MS, 3 * MS, 4 * MS, 5 * MS]);
    assert_eq!(dispatch.next_release_ns(), Some(6 * MS));
    assert_eq!(dispatch.counts(), (6, 0));
}

#[test]
fn only_the_time_with_a_free_client_is_our_delay() {
    let mut dispatch = open(1000.0, limits());
    assert!(dispatch.is_due(9 * MS, 0));
    let mut possible = |free_since| dispatch.take(9 * MS, free_since).unwrap().possible_ns;
    assert_eq!(possible(7 * MS), 7 * MS);
    assert_eq!(possible(0), MS);
    let mut closed = Dispatch::new(None, limits());
    assert_eq!(closed.take(9 * MS, 7 * MS).unwrap().possible_ns, 7 * MS);
}

#[test]
fn a_full_backlog_drops_the_newest() {
    let mut dispatch = open(
        1000.0,
        Limits {
            max_backlog: 2,
            ..limits()
        },
    );
    assert!(dispatch.is_due(3 * MS, 0)); // Arrivals 0 to 3 are scheduled: 0 and 1 wait, 2 and 3 are dropped.
    assert_eq!(dispatch.take(3 * MS, 0).unwrap().intended_ns, 0);
    assert!(dispatch.is_due(4 * MS, 0)); // Arrival 4 fits again.
    assert_eq!(drain(&mut dispatch, 4 * MS, 0), [MS, 4 * MS]);
    assert_eq!(dispatch.counts(), (5, 2));
}

#[test]
fn a_free_client_needs_no_backlog() {
    let mut dispatch = open(
        1000.0,
        Limits {
            max_backlog: 0,
            ..limits()
        },
    );
    assert_eq!(drain(&mut dispatch, MS, 2), [0, MS]);
    assert_eq!(drain(&mut dispatch, 2 * MS, 0), [0_u64; 0]);
    assert_eq!(dispatch.counts(), (3, 1));
}

#[test]
fn ticks_release_together_and_keep_intended_times() {
    let mut dispatch = open(
        10_000.0,
        Limits {
            tick_ns: MS,
            ..limits()
        },
    );
    assert_eq!(drain(&mut dispatch, 0, 99), [0]);
    assert_eq!(drain(&mut dispatch, MS - 1, 99), [0_u64; 0]);
    assert_eq!(dispatch.next_release_ns(), Some(MS));
    let tick = drain(&mut dispatch, MS, 99);
    assert_eq!(tick.len(), 10);
    assert_eq!(tick[0], 100_000);
}

#[test]
fn duration_ends_the_handing_out_and_counts_what_was_not_sent() {
    let mut dispatch = open(
        1000.0,
        Limits {
            duration_ns: 10 * MS,
            ..limits()
        },
    );
    assert_eq!(drain(&mut dispatch, 4 * MS, 1).len(), 5);
    dispatch.end(10 * MS);
    assert!(!dispatch.is_due(10 * MS, 1));
    // 10 arrivals were scheduled in [0, 10 ms): 5 were sent, 5 dropped.
    assert_eq!(dispatch.counts(), (10, 5));
    assert!(dispatch.is_exhausted());
}

#[test]
fn the_last_tick_goes_out_before_the_phase_ends() {
    let mut dispatch = open(
        10_000.0,
        Limits {
            tick_ns: MS,
            duration_ns: 3 * MS,
            ..limits()
        },
    );
    let mut sent = 0;
    while let Some(at) = dispatch.next_release_ns() {
        assert!(at < 3 * MS, "{at}");
        sent += drain(&mut dispatch, at, 99).len();
    }
    dispatch.end(3 * MS);
    assert_eq!((sent, dispatch.counts()), (30, (30, 0)));
}

#[test]
fn total_is_exact_in_both_loops() {
    let limits = Limits {
        total: 3,
        ..limits()
    };
    let mut dispatch = open(1000.0, limits);
    assert_eq!(drain(&mut dispatch, 100 * MS, 0).len(), 3);
    assert!(dispatch.is_exhausted());
    let mut dispatch = Dispatch::new(None, limits);
    assert_eq!(drain(&mut dispatch, 7, 0), [7, 7, 7]);
    assert!(dispatch.is_exhausted());
    assert_eq!(dispatch.counts(), (3, 0));
}

#[test]
fn listed_arrivals_end_when_the_source_says_so() {
    let mut replay = Replay::default();
    assert!(replay.extend(&[10, 20]));
    let mut dispatch = Dispatch::new(Some(Arrivals::Replay(replay)), limits());
    assert_eq!(drain(&mut dispatch, 15, 1), [10]);
    assert!(!dispatch.is_exhausted());
    assert_eq!(drain(&mut dispatch, 25, 1), [20]);
    assert!(!dispatch.is_exhausted());
    let Some(replay) = dispatch.replay_mut() else {
        panic!("replay");
    };
    replay.end();
    assert!(dispatch.is_exhausted());
}
