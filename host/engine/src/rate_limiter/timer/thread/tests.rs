use std::time::Duration;

use super::*;

#[tokio::test]
async fn cancelled_sleep_does_not_end_next_sleep_early() {
    let timer = PreciseTimer::new().unwrap();
    let start = Instant::now();
    let ms = Duration::from_millis;
    for (cancelled, next) in [(1, 20), (3_600_000, 40)] {
        let long = timer.sleep_until(start + ms(cancelled));
        // Poll the sleep once, so that the thread receives its deadline.
        tokio::select! {
            biased;
            ended = long => ended.unwrap(),
            () = std::future::ready(()) => {}
        }
        timer.sleep_until(start + ms(next)).await.unwrap();
        assert!(start.elapsed() >= ms(next));
        assert!(start.elapsed() < Duration::from_secs(60));
    }
}
