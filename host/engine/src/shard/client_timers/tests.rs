use std::time::Duration;

use super::*;

#[test]
fn client_timers_fire_once_at_most_recently_set_deadline() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let mut timers = ClientTimers::new(3);
    assert!(timers.set(0, Some(at(10))));
    assert!(!timers.set(1, Some(at(20))));
    // One timer is postponed, one is brought forward, and one is cancelled.
    assert!(!timers.set(0, Some(at(30))));
    assert!(timers.set(1, Some(at(5))));
    assert!(timers.set(2, Some(at(4))));
    timers.set(2, None);
    assert_eq!(timers.pop_expired(at(4)), None);
    assert_eq!(timers.pop_expired(at(9)), Some(1));
    assert_eq!(timers.pop_expired(at(29)), None);
    assert_eq!(timers.next_expiry(), Some(at(30)));
    assert_eq!(timers.pop_expired(at(30)), Some(0));
    assert_eq!(
        (timers.pop_expired(at(99)), timers.next_expiry()),
        (None, None)
    );
}
