use super::*;

#[test]
fn records_longest_not_ready_period() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let mut state = State::new();
    for (second, is_ready) in [
        (0, true),
        (1, false),
        (2, true),
        (3, false),
        (4, false),
        (6, true),
    ] {
        state.record(at(second), is_ready);
    }
    assert_eq!((state.readiness.ready, state.readiness.not_ready), (3, 3));
    assert_eq!(state.readiness.longest_not_ready_ns, 3_000_000_000);
}
