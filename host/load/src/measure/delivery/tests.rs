use super::*;
use crate::test_source::template;

const HOLD: ExchangeKind = ExchangeKind::Watch {
    hold: Duration::from_secs(1),
};

fn log(template: &Template, versions: &Rc<RefCell<Versions>>) -> Option<VersionLog> {
    let watch = Template {
        kind: HOLD,
        ..self::template("api/v1/namespaces/a/pods?watch=true")
    };
    let templates = [template.clone(), watch];
    VersionLog::of(&templates, versions).next().unwrap()
}

#[test]
fn only_writes_of_watched_resources_are_noted() {
    let versions = Rc::default();
    for (method, path, is_noted) in [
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
            log(&write, &versions).is_some(),
            is_noted,
            "{method} {path}"
        );
    }
}

#[test]
fn an_event_is_measured_from_its_write_whichever_comes_first() {
    let versions = Rc::default();
    let write = Template {
        method: Method::POST,
        ..template("api/v1/pods")
    };
    let log = log(&write, &versions).unwrap();
    let mut deliveries = Deliveries::default();
    let start = Instant::now();
    let after = |ms| start + Duration::from_millis(ms);
    // Of these four events, only the first is a change that this load made after the watch started.
    log.heard([5].into_iter(), after(30), after(0));
    log.heard([5].into_iter(), after(40), after(20));
    log.heard([4, 6].into_iter(), after(40), after(0));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.compare();
    assert!(deliveries.times.is_empty(), "no write is known");
    log.written(5, after(10));
    log.written(5, after(35));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.compare();
    assert_eq!(deliveries.times, [20_000_000].into_iter().collect());
    log.heard([5].into_iter(), after(60), after(0));
    deliveries.add(&mut versions.borrow_mut());
    deliveries.compare();
    assert_eq!(deliveries.times.len(), 2);
}
