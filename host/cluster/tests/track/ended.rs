//! Errors that stop a tracker, and how waiting callers receive them.

use std::time::{Duration, Instant};

use kperf_cluster::track::{TrackError, TrackOptions, Tracker};

use crate::{
    objects::{READY, configmaps, event, object, page, quick, soon, start, status, target},
    scripted::Server,
};

#[tokio::test]
async fn a_refusal_at_the_start_keeps_its_words() {
    for code in [400, 401, 403, 404, 405, 422] {
        let server = Server::start();
        server.list(code, status(code, "cannot list resource \"configmaps\""));
        let error = start(&server.url(), &configmaps()).await.unwrap_err();
        let text = error.to_string();
        assert!(
            matches!(error, TrackError::Refused { status, .. } if status == code),
            "{text}"
        );
        for part in [
            "cannot list resource",
            "\"things\"",
            "/api/v1/namespaces/ns-0/configmaps",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}

#[tokio::test]
async fn a_refusal_that_stays_ends_the_tracker() {
    let server = Server::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let first = server.watch();
    let tracker = start(&server.url(), &configmaps()).await.unwrap();
    for _ in 0..1000 {
        server.refuse_watch(403, status(403, "cannot watch"));
    }
    first.cut();
    let error = tracker.wait(READY, 1, soon()).await.unwrap_err();
    assert!(error.to_string().contains("cannot watch"), "{error}");
    assert_eq!(tracker.ended(), Some(error));
    // A milestone that was reached before stays reached.
    assert!(tracker.wait(0, 1, soon()).await.unwrap().reached);
}

#[tokio::test]
async fn nobody_answers() {
    let within = |start: Duration| TrackOptions { start, ..quick() };
    let server = Server::start();
    server.silent_list();
    let spec = configmaps();
    let options = within(Duration::from_millis(100));
    let silent = Tracker::start(target(&server.url()), &spec, &options, Instant::now()).await;
    assert!(
        matches!(silent, Err(TrackError::Unavailable { .. })),
        "{silent:?}"
    );
    let url = server.url();
    drop(server);
    // On a busy machine, the connection error may take longer than 100 ms to arrive.
    let mut text = String::new();
    for seconds in [0.1, 1.0, 10.0] {
        let options = within(Duration::from_secs_f64(seconds));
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
async fn an_event_without_end_is_an_error() {
    let server = Server::start();
    server.list(200, page(&[], 1, ""));
    let first = server.watch();
    let options = TrackOptions {
        max_line_bytes: 1000,
        ..quick()
    };
    let target = target(&server.url());
    let tracker = Tracker::start(target, &configmaps(), &options, Instant::now())
        .await
        .unwrap();
    for _ in 0..11 {
        first.send([b'x'; 100]);
    }
    let error = tracker.wait(READY, 1, soon()).await.unwrap_err();
    assert!(
        matches!(
            error,
            TrackError::TooLong {
                limit_bytes: 1000,
                ..
            }
        ),
        "{error}"
    );
}

#[tokio::test]
async fn a_page_without_end_is_an_error() {
    let server = Server::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let options = TrackOptions {
        max_page_bytes: 100,
        ..quick()
    };
    let target = target(&server.url());
    let error = Tracker::start(target, &configmaps(), &options, Instant::now())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("a page"), "{error}");
}

#[tokio::test]
async fn a_deadline_gives_the_counts() {
    let server = Server::start();
    server.list(200, page(&[object("a", 1, "new")], 3, ""));
    let tracker = start(&server.url(), &configmaps()).await.unwrap();
    let waited = tracker
        .wait(READY, 1, Instant::now() + Duration::from_millis(10))
        .await
        .unwrap();
    assert!(!waited.reached);
    assert_eq!((waited.counts.seen, waited.counts.reached[READY]), (1, 0));
    let gone = tracker.wait_gone(Instant::now()).await.unwrap();
    assert!(!gone.reached);
    assert_eq!(
        tracker.wait(3, 1, soon()).await.unwrap_err(),
        TrackError::NoMilestone { index: 3, count: 3 }
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_keeps_its_records() {
    let server = Server::start();
    server.list(
        200,
        page(&[object("a", 1, "ready"), object("b", 2, "new")], 3, ""),
    );
    let first = server.watch();
    let tracker = start(&server.url(), &configmaps()).await.unwrap();
    first.send(event("ADDED", "c", 4, "new"));
    assert!(tracker.wait(0, 3, soon()).await.unwrap().reached);
    tracker.stop().await;
    assert_eq!(tracker.ended(), Some(TrackError::Stopped));
    assert_eq!(
        tracker.wait(READY, 2, soon()).await,
        Err(TrackError::Stopped)
    );
    let objects = tracker.objects(0..10);
    let unready = objects.iter().filter(|one| one.stamps[READY].is_none());
    let names: Vec<_> = unready.map(|one| one.name.as_str()).collect();
    assert_eq!(names, ["b", "c"]);
    assert_eq!(tracker.objects(2..3)[0].name, "c");
}

#[tokio::test]
async fn a_spec_that_cannot_be_is_said_at_once() {
    let mut spec = configmaps();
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
