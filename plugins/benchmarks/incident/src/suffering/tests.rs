use super::*;

fn seconds(from: u64, times_ms: &[u64]) -> Vec<Second> {
    let times = times_ms.iter().enumerate();
    times
        .map(|(at, ms)| Second {
            begin_ns: (from + at as u64) * 1_000_000_000,
            sent: 20,
            succeeded: 20,
            failed: 0,
            response_p50_ns: ms * 1_000_000,
            response_p99_ns: ms * 2_000_000,
        })
        .collect()
}

#[test]
fn a_load_that_waits_suffers_until_it_is_as_before() {
    let before = seconds(0, &[9, 10, 9, 8, 9, 10, 9, 9]);
    let during = seconds(8, &[9, 300, 480, 500, 470, 450, 480, 490]);
    let after = seconds(16, &[400, 9, 200, 9, 10, 9, 9]);
    let found = Suffering::of(&before, &during, &after, 16_000_000_000).unwrap();
    assert!(found.is_slower && found.is_hurt());
    assert_eq!((found.before, found.during), (0.009, 0.48));
    assert_eq!(found.back_after, Some(3.0));
}

#[test]
fn chance_is_no_suffering() {
    let before = seconds(0, &[9, 10, 9, 8, 9, 40, 9, 9]);
    let during = seconds(8, &[9, 10, 9, 30, 9, 10, 9, 11]);
    let found = Suffering::of(&before, &during, &during, 8_000_000_000).unwrap();
    assert!(!found.is_hurt());
    assert_eq!(found.back_after, Some(0.0));
}

#[test]
fn failures_hurt_too() {
    let before = seconds(0, &[9; 8]);
    let mut during = seconds(8, &[9; 8]);
    during[3].failed = 4;
    let found = Suffering::of(&before, &during, &during[4..], 16_000_000_000).unwrap();
    assert!(!found.is_slower && found.is_hurt());
    // A period without responses has infinite latency.
    let silent = seconds(8, &[0; 8]);
    let found = Suffering::of(&before, &silent, &silent, 16_000_000_000).unwrap();
    assert_eq!((found.during, found.back_after), (f64::INFINITY, None));
    assert!(Suffering::of(&silent, &before, &before, 0).is_none());
}
