use super::*;
use kperf_sdk::testing;

#[test]
fn series_name_and_request_path_match_kperf() {
    let opened = testing::open::<WatchList>(WatchList::default_config().unwrap()).unwrap();
    let path = "/api/v1/configmaps?allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan\
                &sendInitialEvents=true&timeout=1m0s&watch=true";
    let template = &opened.templates[0];
    assert_eq!(template.series, format!("WATCHLIST {path}"));
    assert_eq!(
        (template.method.as_str(), template.path.as_str()),
        ("GET", path)
    );
    assert_eq!(template.kind, "watch-list");
    assert_eq!(opened.next(7).unwrap().0.len(), 7);
}

#[test]
fn path_includes_namespace_and_label_selector() {
    let config = json!({"version": "v1", "resource": "pods", "namespace": "a", "seletor": "x=y"});
    let opened = testing::open::<WatchList>(config).unwrap();
    let path = &opened.templates[0].path;
    assert!(
        path.starts_with("/api/v1/namespaces/a/pods?allowWatchBookmarks=true&labelSelector=x%3Dy&")
    );
}

#[test]
fn rejects_empty_and_unknown_config_fields() {
    for config in [
        json!({"version": "v1", "resource": "pods", "limit": 5}),
        json!({"version": "v1", "resource": ""}),
    ] {
        let failure = testing::open::<WatchList>(config).err().unwrap();
        assert_eq!(failure.code, "invalid-config");
    }
}
