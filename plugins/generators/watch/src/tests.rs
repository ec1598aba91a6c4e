use super::*;
use kperf_sdk::testing;

#[test]
fn builds_watch_request_that_stays_open_for_configured_duration() {
    let config = json!({"version": "v1", "resource": "pods", "namespace": "a", "selector": "x=y", "holdSeconds": 5});
    let opened = testing::open::<Watch>(config).unwrap();
    let template = &opened.templates[0];
    let path = "/api/v1/namespaces/a/pods?allowWatchBookmarks=true&labelSelector=x%3Dy&";
    assert!(template.path.starts_with(path), "{}", template.path);
    assert!(template.path.ends_with("watch=true"), "{}", template.path);
    assert_eq!(template.kind, "watch");
    assert_eq!(template.hints[0].value, "5000");
}

#[test]
fn accepts_resource_version_as_string_or_number() {
    for version in [json!("812"), json!(812)] {
        let config = json!({
            "version": "v1", "resource": "pods", "fieldSelector": "spec.nodeName=a", "resourceVersion": version,
        });
        let opened = testing::open::<Watch>(config).unwrap();
        let path = "/api/v1/pods?allowWatchBookmarks=true&fieldSelector=spec.nodeName%3Da&resourceVersion=812&watch=true";
        assert_eq!(opened.templates[0].path, path);
    }
}

#[test]
fn watchers_are_split_across_shards_and_stay_open_for_whole_run() {
    let config = json!({"version": "v1", "resource": "pods", "watchers": 5, "bytesPerSecond": 100});
    let mut total = 0;
    for shard in 0..2 {
        let context = OpenContext {
            shard,
            shards: 2,
            ..testing::context()
        };
        let opened = testing::open_with::<Watch>(&context, config.clone()).unwrap();
        let hints: Vec<(&str, &str)> = opened.templates[0]
            .hints
            .iter()
            .map(|hint| (&*hint.key, &*hint.value))
            .collect();
        assert_eq!(
            hints,
            [("hold-ms", "86400000"), ("bytes-per-second", "100")]
        );
        let (first, is_finished) = opened.next(2).unwrap();
        assert!(is_finished || shard == 0);
        total += first.len() + opened.next(64).unwrap().0.len();
    }
    assert_eq!(total, 5);
}

#[test]
fn only_configured_number_of_watches_resume_from_resource_version() {
    let config = json!({"version": "v1", "resource": "pods", "resourceVersion": 812, "resumed": 2});
    let opened = testing::open::<Watch>(config).unwrap();
    let (watches, _) = opened.next(4).unwrap();
    let resumes = watches
        .iter()
        .map(|watch| watch.path.contains("resourceVersion=812"));
    assert_eq!(resumes.collect::<Vec<_>>(), [true, true, false, false]);
}
