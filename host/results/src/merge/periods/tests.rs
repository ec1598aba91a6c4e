use super::*;

fn periods(parts: &[(u64, u64)]) -> Periods {
    let mut periods = Periods::default();
    for (start, length) in parts {
        periods.add(*start, *length, &[]);
    }
    periods
}

#[test]
fn overlaps_count_once_and_pauses_not_at_all() {
    let parts = [(10, 5_000), (12, 5_000), (30, 1_000), (1, 2_000), (15, 1)];
    let mut all = periods(&parts);
    let stretches = [(1_000, 3_000), (10_000, 17_000), (30_000, 31_000)];
    assert_eq!(all.stretches, stretches);
    assert_eq!(all.length_ns(), 2_000 + 7_000 + 1_000);
    assert_eq!(all.start_unix_us(), 1);
    assert!(all.has_pauses());
    all.add(2, 100_000, &[]);
    assert_eq!(all.stretches, [(1_000, 102_000)]);
    assert!(!all.has_pauses());
}

#[test]
fn stretches_in_any_order_give_the_same() {
    let mut parts = [
        (5, 1_000),
        (6, 1_000),
        (9, 500),
        (1, 9_000),
        (20, 0),
        (20, 10),
    ];
    let forward = periods(&parts);
    parts.reverse();
    assert_eq!(forward.stretches, periods(&parts).stretches);
}
