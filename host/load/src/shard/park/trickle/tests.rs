use super::*;

const SLOW: Duration = Duration::from_millis(400);

/// The pauses of 1000 iterations, while the server sends `bytes_per_us` bytes per microsecond in chunks of 4 KiB.
fn pauses(bytes_per_us: usize, fast: Duration) -> Vec<Duration> {
    let (mut trickle, mut pause) = (Trickle::new(), Duration::ZERO);
    let turn = |turn| {
        if turn % 10 == 0 {
            trickle.note_answer();
        }
        let read = (pause.as_micros() as usize * bytes_per_us).max(4096);
        pause = trickle.next(read, fast, Duration::MAX).unwrap_or_default();
        pause
    };
    (0..1000).map(turn).collect()
}

#[test]
fn the_pause_grows_up_to_its_limits() {
    assert_eq!(pauses(1, SLOW).last(), Some(&LONGEST));
    let fast = Duration::from_millis(16);
    assert_eq!(pauses(1, fast).last(), Some(&(fast / 32)));
    let fast = Duration::from_millis(3);
    assert_eq!(pauses(1, fast).iter().max(), Some(&Duration::ZERO));
}

#[test]
fn no_pause_fills_the_window() {
    let longest = pauses(50, SLOW).into_iter().max().unwrap();
    assert!((500..700).contains(&longest.as_micros()), "{longest:?}");
}

#[test]
fn a_fast_server_is_seldom_tried() {
    let paused: Duration = pauses(1000, SLOW).into_iter().sum();
    assert!(paused < SHORTEST * 10, "paused {paused:?} in 100 responses");
}

#[test]
fn there_is_no_pause_without_data_or_past_an_arrival() {
    assert_eq!(Trickle::new().next(0, SLOW, Duration::MAX), None);
    assert_eq!(Trickle::new().next(4096, SLOW, SHORTEST / 2), None);
}
