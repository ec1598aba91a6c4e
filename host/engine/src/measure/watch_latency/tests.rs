use super::*;
use crate::fake_request_source::template;

const WATCH: ExchangeKind = ExchangeKind::Watch {
    hold: Duration::from_secs(1),
};

const PODS: &str = "/api/v1/namespaces/a/pods";
const POD: &str = "/api/v1/namespaces/a/pods/p";

fn patch(path: &str, sent_at: Instant) -> Write {
    Write {
        sent_at,
        ended_at: sent_at + Duration::from_millis(10),
        scope: Scope::from_write(&Method::PATCH, path),
        is_create: false,
    }
}

fn watch(query: &str, started_at: Instant) -> WatchProgress {
    WatchProgress::start(PODS, query, started_at, false).unwrap()
}

fn modified(versions: &[u64]) -> impl Iterator<Item = ObjectEvent> {
    versions
        .iter()
        .map(|version| ObjectEvent::new(b"MODIFIED", Some(*version)))
}

fn new_log() -> VersionLog {
    VersionLog {
        resource: 0,
        versions: Rc::default(),
        recent_writes: Rc::default(),
    }
}

fn version_log(
    template: &Template,
    versions: &Rc<RefCell<RecordedVersions>>,
) -> Option<VersionLog> {
    let watch = Template {
        kind: WATCH,
        ..self::template("api/v1/namespaces/a/pods?watch=true")
    };
    let templates = [template.clone(), watch];
    VersionLog::for_templates(&templates, versions)
        .next()
        .unwrap()
}

#[test]
fn tracks_only_writes_to_watched_resources() {
    let versions = Rc::default();
    for (method, path, is_tracked) in [
        (Method::POST, "api/v1/namespaces/b/pods", true),
        (Method::PATCH, "api/v1/namespaces/b/pods/:name/status", true),
        (Method::DELETE, "api/v1/pods/:name", true),
        (Method::GET, "api/v1/namespaces/b/pods", false),
        (Method::PUT, "api/v1/namespaces/pods", false),
        (Method::POST, "api/v1/namespaces/b/configmaps", false),
        (Method::POST, "apis/metrics.k8s.io/v1/pods", false),
        (Method::POST, "", false),
    ] {
        let write = Template {
            method: method.clone(),
            ..template(path)
        };
        assert_eq!(
            version_log(&write, &versions).is_some(),
            is_tracked,
            "{method} {path}"
        );
    }
}

#[test]
fn matches_watch_events_to_writes_in_either_order() {
    let versions = Rc::default();
    let write = Template {
        method: Method::POST,
        ..template("api/v1/pods")
    };
    let log = version_log(&write, &versions).unwrap();
    let mut deliveries = DeliveryTracker::default();
    let start = Instant::now();
    let after = |ms| start + Duration::from_millis(ms);
    // Of these four events, only the first is a change that this load made after the watch started.
    log.record_events(&mut watch("", after(0)), modified(&[5]), after(30));
    log.record_events(&mut watch("", after(20)), modified(&[5]), after(40));
    log.record_events(&mut watch("", after(0)), modified(&[4, 6]), after(40));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert!(deliveries.latencies.is_empty(), "no write is known");
    log.record_write(5, patch(POD, after(10)));
    log.record_write(5, patch(POD, after(35)));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert_eq!(deliveries.latencies, [20_000_000].into_iter().collect());
    log.record_events(&mut watch("", after(0)), modified(&[5]), after(60));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert_eq!(deliveries.latencies.len(), 2);
}

/// Returns the missing events of a watch of `PODS` that ends at `end_ms`. The versions 1 to 10 are written to `path`, one
/// every 400 ms. The watch last reads at `read_ms`, and has then received `highest_version`.
fn missing_events(path: &str, highest_version: u64, read_ms: u64, end_ms: u64) -> u64 {
    let log = new_log();
    let start = Instant::now();
    let after = |ms| start + Duration::from_millis(ms);
    for version in 1..=10 {
        log.record_write(version, patch(path, after(version * 400)));
    }
    let progress = WatchProgress {
        highest_version,
        last_read_at: after(read_ms),
        ..watch("watch=true", start)
    };
    log.record_watch_end(progress, after(end_ms), true);
    let mut deliveries = DeliveryTracker::default();
    deliveries.add(&mut log.versions.borrow_mut());
    deliveries.count_missing();
    deliveries.missing
}

#[test]
fn counts_overdue_events_of_stalled_watch() {
    // The versions 8 to 10 may still be in flight.
    assert_eq!(missing_events(POD, 2, 820, 4100), 5);
    assert_eq!(missing_events(&format!("{POD}/status"), 2, 820, 4100), 5);
    assert_eq!(missing_events(POD, 0, 0, 4100), 7, "no event at all");
}

#[test]
fn healthy_watches_have_no_missing_events() {
    for (case, path, highest_version, read_ms, end_ms) in [
        ("all delivered", POD, 10, 4020, 9000),
        ("delayed", POD, 2, 4020, 4100),
        ("no-op writes", POD, 10, 0, 4100),
        ("closed early", POD, 2, 820, 2100),
        ("paused load generator", POD, 9, 3620, 60_000),
        (
            "other namespace",
            "/api/v1/namespaces/b/pods/p",
            2,
            820,
            4100,
        ),
        (
            "other resource",
            "/api/v1/namespaces/a/secrets/p",
            2,
            820,
            4100,
        ),
        ("collection", PODS, 2, 820, 4100),
    ] {
        let missing = missing_events(path, highest_version, read_ms, end_ms);
        assert_eq!(missing, 0, "{case}");
    }
}

#[test]
fn counts_events_that_a_watch_skips_or_loses_by_an_early_end() {
    // The versions 1 to 10 are written one every 400 ms, and the watch ends 100 ms after the last.
    for (query, received, is_cancelled, missing) in [
        ("", &[1, 2, 3, 4, 8, 9, 10][..], true, 3),
        ("", &[1, 2, 3, 4, 5, 6, 7, 8], false, 2),
        ("", &[1, 2, 3, 4, 5, 6, 7, 8], true, 0),
        ("timeoutSeconds=4", &[1, 2, 3, 4, 5, 6, 7, 8], false, 0),
    ] {
        let log = new_log();
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        for version in 1..=10 {
            log.record_write(version, patch(POD, after(version * 400)));
        }
        let mut progress = watch(query, start);
        log.record_events(&mut progress, modified(received), after(4050));
        progress.last_read_at = after(4050);
        log.record_watch_end(progress, after(4100), is_cancelled);
        let mut deliveries = DeliveryTracker::default();
        deliveries.add(&mut log.versions.borrow_mut());
        deliveries.match_events();
        deliveries.count_missing();
        assert_eq!(deliveries.missing, missing, "{query}: {received:?}");
    }
}

/// Returns the missing events of a watch with a selector. There are 1,000 writes, one every 10 ms. `object` names the
/// object of each write, or is `None` for a create. `is_received` selects the events. The last event of each object has the type `last_type`.
fn missing_selected_events(
    object: fn(u64) -> Option<u64>,
    is_received: fn(u64) -> bool,
    last_type: &[u8],
) -> u64 {
    let log = new_log();
    let start = Instant::now();
    let after = |ms| start + Duration::from_millis(ms);
    let mut progress = watch("labelSelector=a&watch=true", start);
    for version in 1..=1000 {
        let sent_at = after(version * 10);
        let write = match object(version) {
            Some(number) => patch(&format!("{POD}{number}"), sent_at),
            None => Write::new(&Method::POST, (PODS, ""), sent_at, sent_at).unwrap(),
        };
        log.record_write(version, write);
        if is_received(version) {
            let is_last = (version + 1..=1000)
                .all(|later| object(later) != object(version) || !is_received(later));
            let event_type = if is_last { last_type } else { b"MODIFIED" };
            let event = ObjectEvent::new(event_type, Some(version));
            log.record_events(&mut progress, [event].into_iter(), after(version * 10));
            progress.last_read_at = after(version * 10);
        }
    }
    log.record_watch_end(progress, after(10_100), true);
    let mut deliveries = DeliveryTracker::default();
    deliveries.add(&mut log.versions.borrow_mut());
    deliveries.match_events();
    deliveries.count_missing();
    deliveries.missing
}

#[test]
fn stalled_watch_with_selector_misses_the_events_of_its_objects() {
    // Half of the 698 overdue writes match.
    let missing = missing_selected_events(
        |write| Some(write % 10),
        |write| write <= 200 && write % 2 == 0,
        b"MODIFIED",
    );
    assert_eq!(missing, 349);
    // One match suffices: the versions 101, 201, … 801 are overdue.
    let missing =
        missing_selected_events(|write| Some(write % 100), |write| write == 1, b"MODIFIED");
    assert_eq!(missing, 8);
}

#[test]
fn silent_watch_with_selector_is_healthy_if_no_write_was_likely_to_match() {
    let other_objects =
        missing_selected_events(|write| Some(write / 10), |write| write < 200, b"MODIFIED");
    let rare_matches = missing_selected_events(
        |_| None,
        |write| write % 100 == 0 && write < 800,
        b"MODIFIED",
    );
    let left_selection = missing_selected_events(|_| Some(0), |write| write <= 100, b"DELETED");
    assert_eq!((other_objects, rare_matches, left_selection), (0, 0, 0));
}

#[test]
fn object_that_another_client_removes_from_a_selection_is_not_due() {
    for (received, missing) in [(&[1][..], 5), (&[1, 2], 0)] {
        let log = new_log();
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut progress = watch("labelSelector=a", start);
        for version in (1..=10).filter(|version| *version != 2) {
            log.record_write(version, patch(POD, after(version * 400)));
        }
        let types: [&[u8]; 2] = [b"MODIFIED", b"DELETED"];
        let events = received.iter().zip(types);
        let events = events.map(|(version, name)| ObjectEvent::new(name, Some(*version)));
        log.record_events(&mut progress, events, after(820));
        progress.last_read_at = after(820);
        log.record_watch_end(progress, after(4100), true);
        let mut deliveries = DeliveryTracker::default();
        deliveries.add(&mut log.versions.borrow_mut());
        deliveries.match_events();
        deliveries.count_missing();
        assert_eq!(deliveries.missing, missing, "{received:?}");
    }
}

#[test]
fn waits_for_the_last_event_and_then_counts_it_as_missing() {
    for (received, polls, missing) in [(&[1, 2][..], 0, 0), (&[1], 300, 1)] {
        let log = new_log();
        let start = Instant::now().checked_sub(MAX_LAST_EVENTS_WAIT).unwrap();
        let after = |ms| start + Duration::from_millis(ms);
        let tracked = TrackedWatch::new(log.clone());
        tracked.start(watch("", start));
        log.record_write(1, patch(POD, after(10)));
        log.record_write(2, patch(POD, after(20)));
        log.record_write(3, patch("/api/v1/namespaces/b/pods/p", after(30)));
        tracked.record_events(modified(received), after(40));
        let last_writes = LastWrites::new(1);
        last_writes.publish(0, log.take_recent_writes());
        let waited = (0..1000)
            .take_while(|_| tracked.extend_wait(&last_writes))
            .count();
        tracked.end(true);
        let mut deliveries = DeliveryTracker::default();
        deliveries.add(&mut log.versions.borrow_mut());
        deliveries.count_missing();
        assert_eq!((waited, deliveries.missing), (polls, missing));
    }
}

#[test]
fn watch_of_a_run_must_receive_every_write_with_its_label() {
    let own = "labelSelector=kperf-host.io%2Frun%3Da";
    for (query, label, polls, missing) in [
        (own, Some("a"), 300, 1),
        (own, Some("b"), 25, 0),
        (own, None, 25, 0),
        (&format!("{own}%2Capp%3Dweb"), Some("a"), 25, 0),
        (&format!("{own}&fieldSelector=a%3Db"), Some("a"), 25, 0),
    ] {
        let log = new_log();
        let start = Instant::now().checked_sub(MAX_LAST_EVENTS_WAIT).unwrap();
        let tracked = TrackedWatch::new(log.clone());
        tracked.start(watch(query, start));
        let write = patch(POD, start + Duration::from_millis(10));
        let object = label.map(|label| format!(r#"{{"kperf-host.io/run":"{label}"}}"#));
        let run = object.and_then(|object| RunLabel::from_object(object.as_bytes()));
        log.record_write(1, write.with_run(run));
        let last_writes = LastWrites::new(1);
        last_writes.publish(0, log.take_recent_writes());
        let waited = (0..1000)
            .take_while(|_| tracked.extend_wait(&last_writes))
            .count();
        tracked.end(true);
        let mut deliveries = DeliveryTracker::default();
        deliveries.add(&mut log.versions.borrow_mut());
        deliveries.count_missing();
        assert_eq!(
            (waited, deliveries.missing),
            (polls, missing),
            "{query} {label:?}"
        );
    }
}

#[test]
fn watch_waits_for_the_last_write_of_another_shard() {
    let (tracked, last_writes) = (TrackedWatch::new(new_log()), LastWrites::new(2));
    let start = Instant::now();
    let later = start + Duration::from_millis(10);
    tracked.start(watch("labelSelector=a", start));
    last_writes.publish(0, RecentWrites::new());
    assert!((0..1000).all(|_| tracked.extend_wait(&last_writes)));
    last_writes.publish(1, [(7, patch(POD, later))].into());
    assert!(tracked.extend_wait(&last_writes));
    tracked.record_events(modified(&[7]), later);
    assert!(!tracked.extend_wait(&last_writes));
}
