use std::cell::Cell;

use super::*;

#[test]
fn backoff_doubles_up_to_maximum() {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
    let delays = [(); 6].map(|()| backoff.next_delay().as_millis());
    assert_eq!(delays, [100, 200, 400, 800, 1000, 1000]);
    assert_eq!(backoff.delay_after(u32::MAX), Duration::from_secs(1));
    backoff.reset();
    assert_eq!(backoff.next_delay(), Duration::from_millis(100));
}

#[test]
fn honours_retry_after_up_to_maximum() {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(2));
    for (requested, expected) in [(1, 1), (60, 2)] {
        let delay = backoff.next_delay_with_jitter(Some(Duration::from_secs(requested)));
        assert_eq!(delay, Duration::from_secs(expected));
    }
}

#[tokio::test]
async fn returns_result_of_last_attempt() {
    let calls = Cell::new(0);
    let call = || std::future::ready(calls.replace(calls.get() + 1));
    let result = retry_with(call, |_, attempts| (attempts < 3).then_some(Duration::ZERO)).await;
    assert_eq!((result, calls.get()), (2, 3));
}
