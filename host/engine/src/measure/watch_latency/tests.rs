use super::*;
use crate::fake_request_source::template;

const WATCH: ExchangeKind = ExchangeKind::Watch {
    hold: Duration::from_secs(1),
};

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
    log.record_events([5].into_iter(), after(30), after(0));
    log.record_events([5].into_iter(), after(40), after(20));
    log.record_events([4, 6].into_iter(), after(40), after(0));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert!(deliveries.latencies.is_empty(), "no write is known");
    log.record_write(5, after(10));
    log.record_write(5, after(35));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert_eq!(deliveries.latencies, [20_000_000].into_iter().collect());
    log.record_events([5].into_iter(), after(60), after(0));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.match_events();
    assert_eq!(deliveries.latencies.len(), 2);
}
