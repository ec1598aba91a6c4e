use super::*;

fn seconds(start_second: u64, latencies_ms: &[u64]) -> Vec<Second> {
    let latencies = latencies_ms.iter().enumerate();
    latencies
        .map(|(index, ms)| Second {
            begin_ns: (start_second + index as u64) * 1_000_000_000,
            sent: 20,
            succeeded: 20,
            failed: 0,
            response_p50_ns: ms * 1_000_000,
            response_p99_ns: ms * 2_000_000,
        })
        .collect()
}

#[test]
fn detects_slowdown_and_recovery_time() {
    let before = seconds(0, &[9, 10, 9, 8, 9, 10, 9, 9]);
    let during = seconds(8, &[9, 300, 480, 500, 470, 450, 480, 490]);
    let after = seconds(16, &[400, 9, 200, 9, 10, 9, 9]);
    let impact = Impact::from_intervals(&before, &during, &after, 16_000_000_000).unwrap();
    assert!(impact.is_slower && impact.is_degraded());
    assert_eq!((impact.baseline, impact.during), (0.009, 0.48));
    assert_eq!(impact.recovery_seconds, Some(3.0));
}

#[test]
fn noise_is_not_degradation() {
    let before = seconds(0, &[9, 10, 9, 8, 9, 40, 9, 9]);
    let during = seconds(8, &[9, 10, 9, 30, 9, 10, 9, 11]);
    let impact = Impact::from_intervals(&before, &during, &during, 8_000_000_000).unwrap();
    assert!(!impact.is_degraded());
    assert_eq!(impact.recovery_seconds, Some(0.0));
}

#[test]
fn errors_and_missing_responses_count_as_degradation() {
    let before = seconds(0, &[9; 8]);
    let mut during = seconds(8, &[9; 8]);
    during[3].failed = 4;
    let impact = Impact::from_intervals(&before, &during, &during[4..], 16_000_000_000).unwrap();
    assert!(!impact.is_slower && impact.is_degraded());
    // A period without responses has infinite latency.
    let silent = seconds(8, &[0; 8]);
    let impact = Impact::from_intervals(&before, &silent, &silent, 16_000_000_000).unwrap();
    assert_eq!(
        (impact.during, impact.recovery_seconds),
        (f64::INFINITY, None)
    );
    assert!(Impact::from_intervals(&silent, &before, &before, 0).is_none());
}
