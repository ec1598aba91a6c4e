use std::time::Duration;

use super::*;

#[test]
fn alarms_ring_at_their_last_time_and_once() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let mut alarms = Alarms::new(3);
    assert!(alarms.set(0, Some(at(10))));
    assert!(!alarms.set(1, Some(at(20))));
    // One timer is postponed, one is brought forward, and one is cancelled.
    assert!(!alarms.set(0, Some(at(30))));
    assert!(alarms.set(1, Some(at(5))));
    assert!(alarms.set(2, Some(at(4))));
    alarms.set(2, None);
    assert_eq!(alarms.take_due(at(4)), None);
    assert_eq!(alarms.take_due(at(9)), Some(1));
    assert_eq!(alarms.take_due(at(29)), None);
    assert_eq!(alarms.next(), Some(at(30)));
    assert_eq!(alarms.take_due(at(30)), Some(0));
    assert_eq!((alarms.take_due(at(99)), alarms.next()), (None, None));
}
