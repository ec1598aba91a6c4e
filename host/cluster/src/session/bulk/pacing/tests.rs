use super::*;

fn schedule(pacing: Pacing, count: u64) -> Vec<u64> {
    (0..count)
        .filter_map(|i| pacing.scheduled_ns(i, i * 7))
        .collect()
}

#[test]
fn spaces_actions_evenly_at_the_rate() {
    assert_eq!(
        schedule(Pacing::new(100.0, 0, false), 4),
        [0, 10_000_000, 20_000_000, 30_000_000]
    );
    assert_eq!(
        schedule(Pacing::new(100.0, 1, false), 3),
        [0, 10_000_000, 20_000_000]
    );
}

#[test]
fn starts_with_a_burst() {
    assert_eq!(
        schedule(Pacing::new(1000.0, 3, false), 6),
        [0, 0, 0, 1_000_000, 2_000_000, 3_000_000]
    );
}

#[test]
fn explicit_action_times_override_rate_and_zero_rate_disables_pacing() {
    assert_eq!(schedule(Pacing::new(5.0, 9, true), 3), [0, 7, 14]);
    assert!(schedule(Pacing::new(0.0, 9, false), 3).is_empty());
}

#[test]
fn schedule_does_not_accumulate_rounding_errors() {
    // The rounding error of a third of a nanosecond per action must not accumulate.
    let pacing = Pacing::new(3000.0, 1, false);
    for i in [3_u64, 3_000_000, 3_000_000_000] {
        assert_eq!(pacing.scheduled_ns(i, 0), Some(i / 3 * 1_000_000));
    }
    assert!(pacing.scheduled_ns(u64::MAX - 1, 0).is_some());
}
