use super::*;

#[test]
fn events_newer_than_watch_start_do_not_count_as_replayed() {
    let opened = Instant::now();
    let at = |ms| opened + Duration::from_millis(ms);
    let mut catch_up = CatchUp::new(opened, Some(100));
    assert_eq!(catch_up.classify("100", at(10)), UpdateSource::Resumed);
    assert!(!catch_up.is_complete(at(10)) && catch_up.is_complete(at(9000)));
    assert_eq!(catch_up.classify("101", at(10)), UpdateSource::Live);
    assert!(catch_up.is_complete(at(10)));
    assert_eq!(catch_up.classify("9", at(10)), UpdateSource::Resumed);
}

#[test]
fn new_events_queued_behind_long_replay_count_as_replayed() {
    let opened = Instant::now();
    let at = |ms| opened + Duration::from_millis(ms);
    let mut catch_up = CatchUp::new(opened, Some(100));
    assert_eq!(catch_up.classify("100", at(400)), UpdateSource::Resumed);
    assert_eq!(catch_up.classify("101", at(500)), UpdateSource::Resumed);
    assert_eq!(catch_up.classify("102", at(800)), UpdateSource::Live);
}

#[test]
fn detects_replayed_events_by_elapsed_time_without_resource_versions() {
    let opened = Instant::now();
    let at = |ms| opened + Duration::from_millis(ms);
    for (version_at_open, version) in [(None, "100"), (Some(1), "no number")] {
        let mut catch_up = CatchUp::new(opened, version_at_open);
        assert_eq!(catch_up.classify(version, at(2900)), UpdateSource::Resumed);
        assert_eq!(catch_up.classify(version, at(7000)), UpdateSource::Live);
    }
}
