//! Windows on the intervals of a stored report.

use super::*;

#[test]
fn stored_intervals_have_windows_for_counts() {
    let load = [healthy(5), seconds(1, 50, 50, 10), healthy(5)].concat();
    let mut report = Report {
        intervals: load.iter().map(report_builder::interval).collect(),
        ..Report::default()
    };
    let mut evaluate = |expression| {
        evaluate_stored_intervals(&mut report, &ThresholdSpec::parse(expression).unwrap()).measured
    };
    assert_eq!(evaluate("errors ratio < 1% over 2s"), Some(0.25));
    assert_eq!(evaluate("status_500 < 1 over 2s"), Some(50.0));
    assert_eq!(evaluate("errors ratio < 1% over 500ms"), None);
    assert_eq!(evaluate("response p99 < 1s over 2s"), None);
}

#[test]
fn stored_intervals_of_concurrent_loads_are_summed() {
    let mut report = Report::default();
    for (name, length) in [("long", 30), ("short", 20)] {
        report.phases.push(kperf_report::Phase {
            name: name.to_owned(),
            settings: kperf_report::labels([(run_result::rates::CONCURRENT, "true")]),
            ..Default::default()
        });
        for (second, interval) in (0..).zip(healthy(length)) {
            report.intervals.push(report_builder::interval(&Interval {
                phase: name.to_owned(),
                start: UNIX_EPOCH + SECOND * second,
                ..interval
            }));
        }
    }
    for (expression, worst) in [
        ("sent < 300 over 2s", 400.0),
        ("achieved_rate > 150 over 2s", 100.0),
    ] {
        let spec = ThresholdSpec::parse(expression).unwrap();
        assert_eq!(
            evaluate_stored_intervals(&mut report, &spec).measured,
            Some(worst)
        );
    }
    for downsampled in &mut report.intervals[30..] {
        downsampled.length_ns *= 2;
    }
    let spec = ThresholdSpec::parse("sent < 900 over 4s").unwrap();
    assert_eq!(evaluate_stored_intervals(&mut report, &spec).measured, None);
}

#[test]
fn stored_intervals_of_overlapping_phases_are_summed() {
    // The second phase overlaps for many intervals, or for only one.
    for (trigger_start, trigger_length) in [(20, 10), (39, 10), (0, 1)] {
        let mut report = Report::default();
        report.plugins.push(kperf_report::Plugin {
            world: "benchmark".to_owned(),
            ..Default::default()
        });
        for (name, start, length) in [
            ("trigger", trigger_start, trigger_length),
            ("bystander", 0, 40),
        ] {
            for (second, interval) in (start..).zip(healthy(length)) {
                report.intervals.push(report_builder::interval(&Interval {
                    phase: name.to_owned(),
                    start: UNIX_EPOCH + SECOND * second,
                    ..interval
                }));
            }
        }
        let spec = ThresholdSpec::parse("sent < 150 over 1s").unwrap();
        assert_eq!(
            evaluate_stored_intervals(&mut report, &spec).measured,
            Some(200.0)
        );
    }
}
