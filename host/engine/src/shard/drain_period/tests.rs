use super::*;

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn drain_period(timeout: Option<Duration>, planned: Option<Duration>) -> (DrainPeriod, Instant) {
    let start = Instant::now();
    let drain = DrainPeriod {
        timeout,
        planned_end: planned.map(|planned| start + planned),
        end: None,
    };
    (drain, start)
}

#[test]
fn drain_starts_at_planned_end_unless_phase_ends_early() {
    let (mut drain, start) = drain_period(Some(seconds(10)), Some(seconds(60)));
    drain.start(start + seconds(50));
    assert_eq!(drain.end(), Some(start + seconds(70)));
    assert!(drain.holds_watches(start + seconds(59)));
    drain.start_early(start + seconds(51));
    assert_eq!(drain.end(), Some(start + seconds(61)));
    assert!(!drain.holds_watches(start + seconds(61)));
    // A later change never extends the drain period.
    drain.start_early(start + seconds(55));
    assert_eq!(drain.end(), Some(start + seconds(61)));
}

#[test]
fn unlimited_drain_ends_only_after_interrupt() {
    let (mut drain, start) = drain_period(None, None);
    drain.start(start);
    drain.start_early(start);
    assert_eq!(drain.end(), None);
    drain.interrupt(start + seconds(5));
    assert_eq!(
        drain.end(),
        Some(start + seconds(5) + INTERRUPT_GRACE_PERIOD)
    );
}
