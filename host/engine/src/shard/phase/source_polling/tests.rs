use std::iter;

use super::*;

const MS: u64 = 1_000_000;

/// The times of the polls of a source that stays empty.
fn polls(demand: Demand) -> impl Iterator<Item = u64> {
    let mut polling = SourcePolling::default();
    iter::repeat_with(move || {
        let now_ns = polling.next_poll_ns(demand);
        polling.on_poll(now_ns, true);
        now_ns
    })
}

#[test]
fn backs_off_from_1_ms_to_32_ms() {
    let times: Vec<u64> = polls(Demand::Immediate).take(60).collect();
    assert_eq!(times[..3], [MS, 2 * MS, 3 * MS]);
    assert_eq!(times[59] - times[58], 32 * MS);
    for pair in times.windows(2) {
        assert!(pair[1] - pair[0] <= (pair[0] / 8).max(MS), "{pair:?}");
    }
}

#[test]
fn activity_resets_the_backoff() {
    let mut polling = SourcePolling::default();
    polling.on_poll(5000 * MS, true);
    assert_eq!(polling.next_poll_ns(Demand::Immediate), 5032 * MS);
    polling.on_poll(5010 * MS, false);
    assert_eq!(polling.next_poll_ns(Demand::Immediate), 5011 * MS);
}

#[test]
fn backoff_ends_at_the_next_arrival() {
    let mut polling = SourcePolling::default();
    polling.on_poll(5000 * MS, true);
    let next_poll_ns = |due_ns| polling.next_poll_ns(Demand::NextArrival { due_ns });
    assert_eq!(next_poll_ns(5007 * MS), 5007 * MS);
    assert_eq!(next_poll_ns(5000 * MS + 1), 5001 * MS);
    assert_eq!(next_poll_ns(9000 * MS), 5032 * MS);
}

#[test]
fn source_with_a_schedule_is_polled_only_around_its_next_arrival() {
    let demand = Demand::Scheduled {
        due_ns: 10_000 * MS,
        lead_ns: 2 * MS,
    };
    let times_ms: Vec<u64> = polls(demand).map(|ns| ns / MS).take(60).collect();
    assert_eq!(times_ms[..5], [9998, 9999, 10_000, 10_001, 10_002]);
    assert_eq!(times_ms[59] - times_ms[58], 32);
}
