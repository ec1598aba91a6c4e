use kperf_report::Series;

use super::*;
use crate::histogram::histogram;

fn interval(phase: &str, number: u64) -> Interval {
    let times = [1_000 * (number + 1)].into_iter().collect();
    Interval {
        phase: phase.to_owned(),
        // After the first phase, two phases run concurrently.
        start_unix_us: if number < 7 {
            number
        } else {
            7 + (number - 7) / 2
        },
        length_ns: 1_000,
        counters: kperf_report::counts([("late", 1), ("in_flight", number)]),
        series: vec![Series {
            sent: 1,
            response_time: histogram(&times),
            ..Series::default()
        }],
        ..Interval::default()
    }
}

#[test]
fn downsampling_bounds_interval_count_and_preserves_totals() {
    let mut intervals = Intervals::default();
    // A short phase, followed by two concurrent phases.
    let total = 10 * MAX_SERIES_PER_PHASE as u64 + 7;
    for number in 0..total {
        let phase = match number {
            0..7 => "first",
            _ if number % 2 == 0 => "even",
            _ => "odd",
        };
        intervals.push(interval(phase, number));
    }
    let stored = intervals.into_sorted();
    assert!(
        stored.len() <= 2 * MAX_SERIES_PER_PHASE + 7,
        "{}",
        stored.len()
    );
    let sum = |field: fn(&Interval) -> u64| stored.iter().map(field).sum::<u64>();
    assert_eq!(sum(|interval| interval.length_ns), 1_000 * total);
    assert_eq!(sum(|interval| interval.counters["late"]), total);
    assert_eq!(sum(|interval| interval.series[0].sent), total);
    assert_eq!(
        sum(|interval| interval.series[0].response_time.count),
        total
    );
    assert!(
        stored
            .iter()
            .map(|interval| interval.index)
            .eq(0..stored.len() as u32)
    );
    for (phase, length) in [("first", 1_000), ("even", 8_000), ("odd", 8_000)] {
        let lengths: Vec<u64> = stored
            .iter()
            .filter(|interval| interval.phase == phase)
            .map(|interval| interval.length_ns)
            .collect();
        let (_, complete) = lengths.split_last().unwrap();
        assert!(
            complete.iter().all(|actual| *actual == length),
            "{phase}: {lengths:?}"
        );
    }
}

#[test]
fn merged_interval_spans_the_gap_between_bulks_of_one_name() {
    let mut merged = interval("churn", 1);
    merge_into(&mut merged, &interval("churn", 5));
    assert_eq!((merged.start_unix_us, merged.length_ns), (1, 5_000));
}
