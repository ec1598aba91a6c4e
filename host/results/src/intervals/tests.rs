use kperf_report::Series;

use super::*;
use crate::histogram::histogram;

fn interval(phase: &str, number: u64) -> Interval {
    let times = [1_000 * (number + 1)].into_iter().collect();
    Interval {
        phase: phase.to_owned(),
        start_unix_us: number,
        length_ns: 1,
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
fn a_long_run_has_longer_intervals_and_loses_nothing() {
    let mut intervals = Intervals::default();
    // A short phase, followed by two concurrent phases.
    let all = 10 * MOST_SERIES as u64 + 7;
    for number in 0..all {
        let phase = match number {
            0..7 => "first",
            _ if number % 2 == 0 => "even",
            _ => "odd",
        };
        intervals.push(interval(phase, number));
    }
    let kept = intervals.into_all();
    assert!(kept.len() <= 2 * MOST_SERIES + 7, "{}", kept.len());
    let sum = |of: fn(&Interval) -> u64| kept.iter().map(of).sum::<u64>();
    assert_eq!(sum(|one| one.length_ns), all);
    assert_eq!(sum(|one| one.counters["late"]), all);
    assert_eq!(sum(|one| one.series[0].sent), all);
    assert_eq!(sum(|one| one.series[0].response_time.count), all);
    assert!(kept.iter().map(|one| one.index).eq(0..kept.len() as u32));
    for (phase, length) in [("first", 1), ("even", 8), ("odd", 8)] {
        let of_phase: Vec<u64> = kept
            .iter()
            .filter(|one| one.phase == phase)
            .map(|one| one.length_ns)
            .collect();
        let (_, whole) = of_phase.split_last().unwrap();
        assert!(
            whole.iter().all(|one| *one == length),
            "{phase}: {of_phase:?}"
        );
    }
}
