use super::*;

const SLOW: Duration = Duration::from_millis(800);

/// The pauses of 1000 iterations, while the server sends `bytes_per_us` bytes per microsecond in chunks of 4 KiB.
fn pauses(bytes_per_us: usize, fast_latency: Duration) -> Vec<Duration> {
    let (mut adaptive, mut pause) = (AdaptivePause::new(), Duration::ZERO);
    let step = |_| {
        let read = (pause.as_micros() as usize * bytes_per_us).max(4096);
        pause = adaptive
            .next(read, fast_latency, Duration::MAX)
            .unwrap_or_default();
        pause
    };
    (0..1000).map(step).collect()
}

#[test]
fn read_pause_grows_up_to_its_limits() {
    assert_eq!(pauses(1, SLOW).last(), Some(&MAX_PAUSE));
    let fast_latency = Duration::from_millis(170);
    assert_eq!(pauses(1, fast_latency).last(), Some(&LONG_PAUSE));
    let fast_latency = Duration::from_millis(16);
    assert_eq!(pauses(1, fast_latency).last(), Some(&(fast_latency / 32)));
    let fast_latency = Duration::from_millis(3);
    assert_eq!(pauses(1, fast_latency).iter().max(), Some(&Duration::ZERO));
}

#[test]
fn read_pause_never_fills_receive_window() {
    let max_pause = pauses(50, SLOW).into_iter().max().unwrap();
    assert!((500..700).contains(&max_pause.as_micros()), "{max_pause:?}");
}

#[test]
fn rarely_pauses_reads_from_fast_server() {
    let paused: Duration = pauses(1000, SLOW).into_iter().sum();
    assert!(paused < MIN_PAUSE * 10, "paused {paused:?} in 1000 reads");
}

#[test]
fn no_read_pause_without_data_or_shortly_before_next_send() {
    assert_eq!(AdaptivePause::new().next(0, SLOW, Duration::MAX), None);
    assert_eq!(AdaptivePause::new().next(4096, SLOW, MIN_PAUSE / 2), None);
}

#[test]
fn read_pause_recovers_from_a_burst() {
    let mut adaptive = AdaptivePause::new();
    let mut next = |read| adaptive.next(read, SLOW, Duration::MAX);
    assert_eq!(next(4096), Some(MIN_PAUSE));
    assert_eq!([next(1 << 20), next(4096)], [None, None]);
    assert!((0..1000).any(|_| next(4096) == Some(MAX_PAUSE)));
}
