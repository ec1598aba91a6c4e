use super::*;

fn first(pace: Pace, count: u64) -> Vec<u64> {
    (0..count)
        .filter_map(|i| pace.intended_ns(i, i * 7))
        .collect()
}

#[test]
fn one_after_the_other() {
    assert_eq!(
        first(Pace::new(100.0, 0, false), 4),
        [0, 10_000_000, 20_000_000, 30_000_000]
    );
    assert_eq!(
        first(Pace::new(100.0, 1, false), 3),
        [0, 10_000_000, 20_000_000]
    );
}

#[test]
fn a_burst_comes_first() {
    assert_eq!(
        first(Pace::new(1000.0, 3, false), 6),
        [0, 0, 0, 1_000_000, 2_000_000, 3_000_000]
    );
}

#[test]
fn schedules_are_kept_and_no_pace_has_no_times() {
    assert_eq!(first(Pace::new(5.0, 9, true), 3), [0, 7, 14]);
    assert!(first(Pace::new(0.0, 9, false), 3).is_empty());
}

#[test]
fn nothing_drifts() {
    // The rounding error of a third of a nanosecond per action must not accumulate.
    let pace = Pace::new(3000.0, 1, false);
    for i in [3_u64, 3_000_000, 3_000_000_000] {
        assert_eq!(pace.intended_ns(i, 0), Some(i / 3 * 1_000_000));
    }
    assert!(pace.intended_ns(u64::MAX - 1, 0).is_some());
}
