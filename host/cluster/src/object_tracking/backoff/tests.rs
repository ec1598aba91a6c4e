use super::*;

#[test]
fn backoff_doubles_up_to_maximum() {
    let (initial, max) = (Duration::from_millis(100), Duration::from_secs(2));
    let mut backoff = Backoff::new(initial, max);
    for i in 0..40 {
        let upper_bound = initial.saturating_mul(1 << i.min(10)).min(max);
        let delay = backoff.next_delay(None);
        assert!(
            upper_bound / 2 <= delay && delay <= upper_bound,
            "{i}: {delay:?}"
        );
    }
    backoff.reset();
    assert!(backoff.next_delay(None) <= initial);
}

#[test]
fn honours_retry_after_up_to_maximum() {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(2));
    assert_eq!(
        backoff.next_delay(Some(Duration::from_secs(1))),
        Duration::from_secs(1)
    );
    assert_eq!(
        backoff.next_delay(Some(Duration::from_secs(60))),
        Duration::from_secs(2)
    );
}
