use super::*;

fn periods(parts: &[(u64, u64)]) -> ActivePeriods {
    let mut periods = ActivePeriods::default();
    for (start, length) in parts {
        periods.add(*start, *length, &[]);
    }
    periods
}

#[test]
fn total_duration_counts_overlaps_once_and_excludes_gaps() {
    let parts = [(10, 5_000), (12, 5_000), (30, 1_000), (1, 2_000), (15, 1)];
    let mut active = periods(&parts);
    let expected = [(1_000, 3_000), (10_000, 17_000), (30_000, 31_000)];
    assert_eq!(active.ranges, expected);
    assert_eq!(active.length_ns(), 2_000 + 7_000 + 1_000);
    assert_eq!(active.start_unix_us(), 1);
    assert!(active.has_gaps());
    active.add(2, 100_000, &[]);
    assert_eq!(active.ranges, [(1_000, 102_000)]);
    assert!(!active.has_gaps());
}

#[test]
fn ranges_do_not_depend_on_insertion_order() {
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
    assert_eq!(forward.ranges, periods(&parts).ranges);
}
