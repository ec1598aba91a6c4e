//! Errors that stop a tracker, and how waiting callers receive them.

use std::time::{Duration, Instant};

use kperf_cluster::object_tracking::{TrackError, TrackOptions, Tracker};

use super::{
    fixtures::{
        READY, configmap_spec, event, fast_options, object, page, start, status, target,
        test_deadline,
    },
    scripted_server::ScriptedServer,
};

#[tokio::test]
async fn rejected_initial_list_fails_with_server_message() {
    for code in [400, 401, 403, 404, 405, 422] {
        let server = ScriptedServer::start();
        server.list(code, status(code, "cannot list resource \"configmaps\""));
        let error = start(&server.url(), &configmap_spec()).await.unwrap_err();
        let text = error.to_string();
        assert!(
            matches!(error, TrackError::Rejected { status, .. } if status == code),
            "{text}"
        );
        for expected in [
            "cannot list resource",
            "\"things\"",
            "/api/v1/namespaces/ns-0/configmaps",
        ] {
            assert!(text.contains(expected), "{text}");
        }
    }
}

#[tokio::test]
async fn persistent_403_stops_tracker() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    for _ in 0..1000 {
        server.reject_watch(403, status(403, "cannot watch"));
    }
    first.disconnect();
    let error = tracker.wait(READY, 1, test_deadline()).await.unwrap_err();
    assert!(error.to_string().contains("cannot watch"), "{error}");
    assert_eq!(tracker.stop_reason(), Some(error));
    // A milestone that was reached before stays reached.
    assert!(tracker.wait(0, 1, test_deadline()).await.unwrap().reached);
}

#[tokio::test]
async fn start_fails_if_server_is_unresponsive_or_unreachable() {
    let with_start_timeout = |start: Duration| TrackOptions {
        start_timeout: start,
        ..fast_options()
    };
    let server = ScriptedServer::start();
    server.hang_list();
    let spec = configmap_spec();
    let options = with_start_timeout(Duration::from_millis(100));
    let result = Tracker::start(target(&server.url()), &spec, &options, Instant::now()).await;
    assert!(
        matches!(result, Err(TrackError::Unavailable { .. })),
        "{result:?}"
    );
    let url = server.url();
    drop(server);
    // On a busy machine, the connection error may take longer than 100 ms to arrive.
    let mut text = String::new();
    for seconds in [0.1, 1.0, 10.0] {
        let options = with_start_timeout(Duration::from_secs_f64(seconds));
        let error = Tracker::start(target(&url), &spec, &options, Instant::now())
            .await
            .unwrap_err();
        text = error.to_string().to_lowercase();
        if text.contains("refused") {
            return;
        }
    }
    panic!("{text}");
}

#[tokio::test]
async fn oversized_event_stops_tracker() {
    let server = ScriptedServer::start();
    server.list(200, page(&[], 1, ""));
    let first = server.watch();
    let options = TrackOptions {
        max_line_bytes: 1000,
        ..fast_options()
    };
    let target = target(&server.url());
    let tracker = Tracker::start(target, &configmap_spec(), &options, Instant::now())
        .await
        .unwrap();
    for _ in 0..11 {
        first.send([b'x'; 100]);
    }
    let error = tracker.wait(READY, 1, test_deadline()).await.unwrap_err();
    assert!(
        matches!(
            error,
            TrackError::TooLarge {
                limit_bytes: 1000,
                ..
            }
        ),
        "{error}"
    );
}

#[tokio::test]
async fn oversized_list_page_fails_start() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let options = TrackOptions {
        max_page_bytes: 100,
        ..fast_options()
    };
    let target = target(&server.url());
    let error = Tracker::start(target, &configmap_spec(), &options, Instant::now())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("a page"), "{error}");
}

#[tokio::test]
async fn wait_returns_current_counts_at_deadline() {
    let server = ScriptedServer::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    let outcome = tracker
        .wait(READY, 1, Instant::now() + Duration::from_millis(10))
        .await
        .unwrap();
    assert!(!outcome.reached);
    assert_eq!((outcome.counts.seen, outcome.counts.reached[READY]), (1, 0));
    let deleted = tracker.wait_all_deleted(Instant::now()).await.unwrap();
    assert!(!deleted.reached);
    assert_eq!(
        tracker.wait(3, 1, test_deadline()).await.unwrap_err(),
        TrackError::UnknownMilestone { index: 3, count: 3 }
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracked_objects_remain_readable_after_tracker_stops() {
    let server = ScriptedServer::start();
    server.list(
        200,
        page(&[object("a", 1, "ready"), object("b", 2, "new")], 3, ""),
    );
    let first = server.watch();
    let tracker = start(&server.url(), &configmap_spec()).await.unwrap();
    first.send(event("ADDED", "c", 4, "new"));
    assert!(tracker.wait(0, 3, test_deadline()).await.unwrap().reached);
    tracker.stop().await;
    assert_eq!(tracker.stop_reason(), Some(TrackError::Stopped));
    assert_eq!(
        tracker.wait(READY, 2, test_deadline()).await,
        Err(TrackError::Stopped)
    );
    let objects = tracker.objects(0..10);
    let unready = objects
        .iter()
        .filter(|object| object.timestamps[READY].is_none());
    let names: Vec<_> = unready.map(|object| object.name.as_str()).collect();
    assert_eq!(names, ["b", "c"]);
    assert_eq!(tracker.objects(2..3)[0].name, "c");
}

#[tokio::test]
async fn invalid_spec_fails_before_connecting() {
    let mut spec = configmap_spec();
    spec.milestones[1].checks[0].path = "data/phase".into();
    let error = start("http://127.0.0.1:1", &spec)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("\"ready\"") && error.contains("data/phase"),
        "{error}"
    );
}
