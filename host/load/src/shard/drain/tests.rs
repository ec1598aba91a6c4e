use super::*;

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn draining(longest: Option<Duration>, planned: Option<Duration>) -> (Draining, Instant) {
    let start = Instant::now();
    let draining = Draining {
        longest,
        planned_end: planned.map(|planned| start + planned),
        end: None,
    };
    (draining, start)
}

#[test]
fn the_rest_of_the_duration_is_waited_for_only_if_nothing_cut_it_short() {
    let (mut wait, start) = draining(Some(seconds(10)), Some(seconds(60)));
    wait.begin(start + seconds(50));
    assert_eq!(wait.end(), Some(start + seconds(70)));
    assert!(wait.holds_watches(start + seconds(59)));
    wait.cut_short(start + seconds(51));
    assert_eq!(wait.end(), Some(start + seconds(61)));
    assert!(!wait.holds_watches(start + seconds(61)));
    // A later change never extends the drain period.
    wait.cut_short(start + seconds(55));
    assert_eq!(wait.end(), Some(start + seconds(61)));
}

#[test]
fn only_a_stop_ends_a_wait_without_a_limit() {
    let (mut wait, start) = draining(None, None);
    wait.begin(start);
    wait.cut_short(start);
    assert_eq!(wait.end(), None);
    wait.hurry(start + seconds(5));
    assert_eq!(wait.end(), Some(start + seconds(5) + AFTER_STOP));
}
