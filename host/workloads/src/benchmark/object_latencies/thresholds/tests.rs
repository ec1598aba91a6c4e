use kperf_runtime::benchmark::{
    BoundedLatency,
    LatencySample::{self, Bounded, Exact, Pending, Unfinished, Untimed},
    Statistic::{Mean, Percentile},
    ThresholdStatus::{Failed, Inconclusive, NoSamples, Passed},
};

use super::*;

const SECOND: u64 = 1_000_000_000;

fn evaluate(
    latencies: &ObjectLatencies,
    statistic: Statistic,
    limit_ns: u64,
    recorder: &Recorder,
) -> ThresholdResult {
    let name = "value".to_owned();
    let threshold = LatencyThreshold {
        name,
        statistic,
        limit_ns,
    };
    latencies.evaluate(&[threshold], recorder).remove(0)
}

/// Returns 100 objects, of which all but `others` took one second.
fn hundred_with(others: &[LatencySample]) -> ObjectLatencies {
    let mut objects = others.to_vec();
    objects.resize(100, Exact(SECOND));
    ObjectLatencies::from_objects(&objects)
}

#[test]
fn percentiles_use_the_nearest_rank() {
    for (count, expected) in [
        (1, [1, 1, 1, 1, 1]),
        (3, [1, 2, 3, 3, 3]),
        (10, [1, 5, 9, 10, 10]),
        (101, [1, 51, 91, 100, 101]),
    ] {
        let ranking = Ranking::new((1..=count).rev().collect(), 0);
        let values =
            [0.0, 50.0, 90.0, 99.0, 100.0].map(|percent| ranking.statistic(Percentile(percent)));
        assert_eq!(values, expected.map(|ns| Some(f64::from(ns))), "{count}");
    }
}

#[test]
fn result_depends_on_the_reason_for_a_missing_sample() {
    let bounded = |lower_ns, upper_ns| {
        Bounded(BoundedLatency {
            value_ns: lower_ns,
            lower_ns,
            upper_ns,
        })
    };
    for (other, expected) in [
        (Exact(2 * SECOND), Passed),
        (Exact(2 * SECOND + 1), Failed),
        (bounded(SECOND, 2 * SECOND), Passed),
        (bounded(SECOND, 3 * SECOND), Inconclusive),
        (bounded(3 * SECOND, 4 * SECOND), Failed),
        (Untimed(Some(2 * SECOND)), Passed),
        (Untimed(Some(3 * SECOND)), Inconclusive),
        (Untimed(None), Inconclusive),
        (Pending(0), Failed),
        (Unfinished, Failed),
    ] {
        let status = |count| {
            let latencies = hundred_with(&vec![other; count]);
            evaluate(
                &latencies,
                Percentile(99.0),
                2 * SECOND,
                &Recorder::default(),
            )
            .status
        };
        assert_eq!([status(1), status(2)], [Passed, expected], "{other:?}");
    }
}

#[test]
fn objects_that_do_not_exist_count_against_the_threshold() {
    for (counts, status, reason) in [
        (
            [2, 0, 0],
            Failed,
            "2 of 102 objects were not created by their controllers",
        ),
        ([0, 2, 0], Failed, "2 of 102 objects do not exist"),
        ([0, 0, 2], Inconclusive, "2 objects may be missing"),
        ([u64::MAX, u64::MAX, 1], Failed, "is above"),
    ] {
        let mut latencies = hundred_with(&[]);
        let absent = &mut latencies.absent;
        [absent.uncreated, absent.failed, absent.possibly_failed] = counts;
        let result = evaluate(&latencies, Percentile(99.0), SECOND, &Recorder::default());
        assert_eq!(result.status, status);
        assert!(result.message.contains(reason), "{}", result.message);
    }
}

#[test]
fn mean_needs_a_bound_for_every_object() {
    for (other, expected) in [
        (Exact(101 * SECOND), Passed),
        (Exact(102 * SECOND), Failed),
        (Untimed(Some(101 * SECOND)), Passed),
        (Untimed(None), Inconclusive),
        (Unfinished, Failed),
    ] {
        let result = evaluate(
            &hundred_with(&[other]),
            Mean,
            2 * SECOND,
            &Recorder::default(),
        );
        assert_eq!(result.status, expected, "{other:?}");
    }
}

#[test]
fn threshold_without_objects_has_no_samples() {
    let result = evaluate(
        &ObjectLatencies::default(),
        Mean,
        SECOND,
        &Recorder::default(),
    );
    assert_eq!(result.status, NoSamples);
}

#[test]
fn invalid_percentile_does_not_pass() {
    for percent in [f64::NAN, -1.0, 101.0] {
        let result = evaluate(
            &hundred_with(&[]),
            Percentile(percent),
            SECOND,
            &Recorder::default(),
        );
        assert_eq!(result.status, Inconclusive, "{percent}");
    }
}

#[test]
fn pause_explains_only_a_small_violation() {
    let recorder = Recorder::default();
    recorder.pauses.add_backlog(Duration::from_secs(3));
    for (other, expected) in [
        (Exact(4 * SECOND), Inconclusive),
        (Exact(60 * SECOND), Failed),
        (Unfinished, Failed),
    ] {
        let result = evaluate(
            &hundred_with(&[other]),
            Percentile(100.0),
            2 * SECOND,
            &recorder,
        );
        assert_eq!(result.status, expected, "{other:?}");
    }
}
