use super::*;

const MS: u64 = 1_000_000;

fn stamp(received_ms: u64, api_seconds: u64, exact: bool) -> Timestamp {
    Timestamp {
        api_unix_us: api_seconds * 1_000_000,
        exact,
        ..Timestamp::at(received_ms * MS)
    }
}

#[test]
fn falls_back_to_api_timestamps_when_receive_times_are_equal() {
    let (created, inexact) = (stamp(5, 10, true), stamp(5, 12, false));
    for (start, end, is_preexisting, expected_ms) in [
        (created, stamp(7, 12, true), false, Some(2)),
        (created, stamp(5, 12, true), false, Some(2000)),
        (created, stamp(5, 0, true), false, None),
        (created, inexact, false, None),
        (inexact, stamp(7, 15, true), false, Some(3000)),
        (created, inexact, true, Some(2000)),
    ] {
        assert_eq!(
            elapsed_ns(&start, &end, is_preexisting),
            expected_ms.map(|ms| ms * MS),
            "{start:?} {end:?}"
        );
    }
}

#[test]
fn latency_has_bounds() {
    let ready = stamp(9000, 10, true);
    for (case, sent_ms, created, expected_ms) in [
        ("observed", 0, stamp(8950, 10, true), (50, 1000)),
        (
            "observed, with a create request",
            8940,
            stamp(8950, 10, true),
            (50, 60),
        ),
        ("arrived together", 0, stamp(9000, 10, true), (0, 1000)),
        (
            "arrived together, with a create request",
            8900,
            stamp(9000, 9, true),
            (0, 100),
        ),
        (
            "first observed after a pause",
            0,
            stamp(8950, 6, false),
            (3000, 5000),
        ),
    ] {
        let LatencySample::Bounded(latency) = sample(sent_ms * MS, &created, &ready, false) else {
            panic!("{case}: no latency");
        };
        assert_eq!(
            (latency.lower_ns / MS, latency.upper_ns / MS),
            expected_ms,
            "{case}"
        );
    }
}
