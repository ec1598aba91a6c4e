//! Recovery from failures: events are lost only if that is unavoidable, and no event is counted twice.

use std::time::{Duration, Instant};

use kperf_cluster::object_tracking::{TrackOptions, Tracker};

use super::{
    fixtures::{
        DELETED, READY, SEEN, bookmark, configmap_spec, event, fast_options, object, page, start,
        status, test_deadline,
    },
    scripted_server::{ScriptHandle, ScriptedServer},
};

#[tokio::test]
async fn parses_events_split_at_every_byte() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 1, ""));
    let feed = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    let length = event("ADDED", "thing-1000", 1000, "ready").len();
    for i in 0..=length {
        let version = 1000 + u32::try_from(i).unwrap();
        let line = event("ADDED", &format!("thing-{version}"), version, "ready");
        feed.send(&line.as_bytes()[..i]);
        feed.send(&line.as_bytes()[i..]);
    }
    for byte in event("ADDED", "bytewise", 2000, "ready").bytes() {
        feed.send([byte]);
    }
    let total = length as u64 + 2;
    let outcome = tracker.wait(READY, total, test_deadline()).await.unwrap();
    assert!(outcome.reached, "{:?}", outcome.counts);
    assert_eq!((outcome.counts.seen, outcome.counts.events), (total, total));
    assert_eq!(
        (outcome.counts.malformed, outcome.counts.reconnects),
        (0, 0)
    );
}

#[tokio::test]
async fn relists_after_410_error_event() {
    assert_relists_after_expiry(false).await;
}

#[tokio::test]
async fn relists_after_410_response() {
    assert_relists_after_expiry(true).await;
}

async fn assert_relists_after_expiry(as_status: bool) {
    let server = ScriptedServer::start();
    let before = [
        object("a", 1, "new"),
        object("b", 2, "new"),
        object("c", 3, "new"),
    ];
    server.list(200, page(&before, 3, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    first.send(event("MODIFIED", "a", 4, "ready"));
    assert!(
        tracker
            .wait(READY, 1, test_deadline())
            .await
            .unwrap()
            .reached
    );
    // While the watch is disconnected, `b` becomes ready, `c` is deleted and `d` is created.
    let after = [
        object("a", 4, "ready"),
        object("b", 5, "ready"),
        object("d", 6, "new"),
    ];
    let gone = status(410, "too old resource version");
    let last;
    if as_status {
        server.reject_watch(410, gone);
        last = server.watch();
        server.list(200, page(&after, 9, ""));
        first.disconnect();
    } else {
        last = server.watch();
        server.list(200, page(&after, 9, ""));
        first.send(format!("{{\"type\":\"ERROR\",\"object\":{gone}}}\n"));
    }
    let outcome = tracker.wait(READY, 2, test_deadline()).await.unwrap();
    assert!(outcome.reached);
    last.send(event("MODIFIED", "d", 10, "ready"));
    let counts = tracker
        .wait(READY, 3, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [4, 3, 1]);
    assert_eq!(counts.current, [3, 3, 1]);
    assert_eq!(
        (counts.seen, counts.alive, counts.relists, counts.events),
        (4, 3, 1, 2)
    );
    let objects = tracker.objects(0..10);
    let names: Vec<_> = objects.iter().map(|object| object.name.as_str()).collect();
    assert_eq!(names, ["a", "b", "c", "d"]);
    let timestamp =
        |object: usize, milestone: usize| objects[object].timestamps[milestone].unwrap();
    assert!(timestamp(0, SEEN).initial && timestamp(0, READY).is_exact());
    assert!(
        timestamp(1, READY).inferred
            && timestamp(2, DELETED).inferred
            && timestamp(3, SEEN).inferred
    );
    assert_eq!(timestamp(1, READY).api_unix_us, Some(1_767_323_047_000_000));
    assert!(!objects[2].alive && objects[2].timestamps[READY].is_none());
    // Inexact timestamps yield no latency.
    let mut latencies = objects
        .iter()
        .filter_map(|object| object.latency_ns(SEEN, READY));
    assert_eq!(latencies.next(), None);
    assert_eq!(*server.watch_start_versions().last().unwrap(), "9");
}

#[tokio::test]
async fn resumes_watch_from_last_resource_version_after_disconnect() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 1, ""));
    let (first, second, third) = (server.watch(), server.watch(), server.watch());
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    first.send(event("ADDED", "a", 5, "new"));
    // The connection drops in the middle of an event, which the next watch delivers in full.
    first.send(&event("MODIFIED", "a", 6, "ready").as_bytes()[..40]);
    first.disconnect();
    second.send(event("MODIFIED", "a", 6, "ready"));
    second.send(bookmark(50));
    assert!(
        tracker
            .wait(READY, 1, test_deadline())
            .await
            .unwrap()
            .reached
    );
    assert!(
        tracker
            .wait_for(test_deadline(), |counts| counts.bookmarks == 1)
            .await
            .unwrap()
            .reached
    );
    // A partial event is also discarded when the watch ends normally.
    second.send(&event("DELETED", "a", 51, "ready").as_bytes()[..60]);
    drop(second);
    third.send(event("DELETED", "a", 51, "ready"));
    let counts = tracker
        .wait_all_deleted(test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [1, 1, 1]);
    assert_eq!(
        (
            counts.events,
            counts.reconnects,
            counts.relists,
            counts.malformed
        ),
        (3, 2, 0, 0)
    );
    assert_eq!(server.watch_start_versions(), ["1", "5", "50"]);
}

#[tokio::test]
async fn only_events_replayed_after_disconnect_have_inexact_timestamps() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 1, "")).set_current_version(10);
    let (first, second) = (server.watch(), server.watch());
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    // Wait long enough for the disconnect to count as a gap.
    tokio::time::sleep(Duration::from_millis(60)).await;
    first.disconnect();
    second.send(event("ADDED", "missed", 10, "new"));
    second.send(event("ADDED", "live", 11, "new"));
    assert!(
        tracker
            .wait(SEEN, 2, test_deadline())
            .await
            .unwrap()
            .reached
    );
    let objects = tracker.objects(0..2);
    assert!(objects[0].timestamps[SEEN].unwrap().resumed);
    assert!(objects[1].timestamps[SEEN].unwrap().is_exact());
}

#[tokio::test]
async fn backs_off_if_short_watches_repeat_same_event() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 9, ""));
    for _ in 0..4 {
        server.watch().send(event("ADDED", "old", 5, "new"));
    }
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    let failed = tracker
        .wait_for(test_deadline(), |counts| counts.failures >= 3)
        .await
        .unwrap();
    assert!(failed.reached);
    assert_eq!((failed.counts.seen, failed.counts.reached[SEEN]), (1, 1));
}

#[tokio::test]
async fn counts_malformed_event_and_reconnects() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 1, ""));
    let (first, second) = (server.watch(), server.watch());
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    let good = event("ADDED", "a", 5, "new");
    first.send(format!(
        "{good}\u{1f4a3} no JSON\n{}",
        event("ADDED", "b", 6, "new")
    ));
    second.send(event("ADDED", "b", 6, "ready"));
    let counts = tracker
        .wait(READY, 1, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(
        (
            counts.seen,
            counts.events,
            counts.malformed,
            counts.reconnects
        ),
        (2, 2, 1, 1)
    );
    assert_eq!(server.watch_start_versions(), ["1", "5"]);
    assert!(counts.last_failure.unwrap().contains("invalid event"));
}

#[tokio::test]
async fn idle_timeout_applies_only_to_watches_with_bookmarks() {
    let options = TrackOptions {
        idle_timeout: Duration::from_millis(50),
        ..fast_options()
    };
    let spec = configmap_spec();
    let start = async |server: &ScriptedServer| {
        server.list(200, page(&[], 1, ""));
        let target = super::fixtures::target(&server.url());
        let tracker = Tracker::start(target, &spec, &options, Instant::now());
        tracker.await.unwrap()
    };
    // This server sends no bookmarks, as for Events, which API servers do not cache.
    let without_bookmarks = ScriptedServer::start();
    let quiet = without_bookmarks.watch();
    let quiet_tracker = start(&without_bookmarks).await;

    let server = ScriptedServer::start();
    let (silent, second) = (server.watch(), server.watch());
    silent.send(bookmark(2));
    let tracker = start(&server).await;
    second.send(event("ADDED", "a", 5, "ready"));
    let counts = tracker
        .wait(READY, 1, test_deadline())
        .await
        .unwrap()
        .counts;
    assert!(counts.reconnects >= 1 && counts.relists == 0, "{counts:?}");
    assert!(counts.last_failure.unwrap().contains("received no data"));
    // The event may have happened during the gap.
    assert!(tracker.objects(0..1)[0].timestamps[READY].unwrap().resumed);

    quiet.send(event("ADDED", "a", 5, "ready"));
    let counts = quiet_tracker
        .wait(READY, 1, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!((counts.reconnects, counts.failures), (0, 0));
}

#[tokio::test]
async fn restarts_paginated_list_after_failed_page() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 3, "more"));
    server.list(
        410,
        status(410, "the provided continue parameter is too old"),
    );
    server.list(200, page(&[object("a", 1, "new")], 4, "more"));
    server.list(503, "try later");
    server.list(200, page(&[object("a", 1, "new")], 5, "a b&c"));
    server.list(200, page(&[object("b", 2, "new")], 5, ""));
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    let counts = tracker.counts();
    assert_eq!(
        (counts.seen, counts.alive, counts.relists, counts.failures),
        (2, 2, 0, 2)
    );
    assert!(
        tracker
            .objects(0..2)
            .iter()
            .all(|object| object.timestamps[SEEN].unwrap().initial)
    );
    let requests = server.requests();
    assert!(requests[5].contains("continue=a+b%26c"), "{requests:?}");
    assert_eq!(server.watch_start_versions(), ["5"]);
}

#[tokio::test]
async fn resumes_watch_after_server_restart() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    first.send(event("MODIFIED", "a", 4, "new"));
    assert!(
        tracker
            .wait_for(test_deadline(), |counts| counts.events == 1)
            .await
            .unwrap()
            .reached
    );
    let address = server.address;
    drop(server);
    assert!(
        tracker
            .wait_for(test_deadline(), |counts| counts.failures > 2)
            .await
            .unwrap()
            .reached
    );
    // A starting API server may send these responses.
    let script = ScriptHandle::default();
    script.reject_watch(403, status(403, "roles not read yet"));
    script.reject_watch(429, "busy");
    let watch = script.watch();
    let server = ScriptedServer::start_at(address, script);
    watch.send(event("MODIFIED", "a", 5, "ready"));
    watch.send(event("ADDED", "b", 6, "new"));
    let counts = tracker.wait(SEEN, 2, test_deadline()).await.unwrap().counts;
    assert_eq!(counts.reached, [2, 1, 0]);
    assert_eq!(
        (counts.events, counts.relists, counts.reconnects),
        (3, 0, 1)
    );
    assert_eq!(server.watch_start_versions(), ["4", "4", "4"]);
}

#[tokio::test]
async fn relists_after_resource_version_is_repeatedly_rejected() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 900, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    // The server was restored to an old state, so its resource versions are far below the tracker's.
    for _ in 0..5 {
        server.reject_watch(504, status(504, "Too large resource version"));
    }
    server.list(200, page(&[object("b", 7, "new")], 8, ""));
    first.disconnect();
    let counts = tracker
        .wait(DELETED, 1, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!((counts.seen, counts.alive, counts.relists), (2, 1, 1));
    // The next watch starts from the resource version of the new list.
    assert!(
        tracker
            .wait_for(test_deadline(), |counts| counts.reconnects == 1)
            .await
            .unwrap()
            .reached
    );
    assert_eq!(*server.watch_start_versions().last().unwrap(), "8");
}

#[tokio::test]
async fn duplicate_events_count_towards_milestones_once() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "ready")], 3, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    for _ in 0..3 {
        first.send(event("ADDED", "a", 4, "ready"));
        first.send(event("ADDED", "b", 5, "ready"));
    }
    let counts = tracker
        .wait_for(test_deadline(), |counts| counts.events == 6)
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [2, 2, 0]);
    assert_eq!((counts.seen, counts.alive), (2, 2));
}
