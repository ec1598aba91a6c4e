use serde_json::json;

use super::*;
use crate::object_tracking::request_timing::RequestTiming;

fn resource(version: &str) -> Arc<Resource> {
    Arc::new(Resource {
        group: "example.io".into(),
        version: version.into(),
        plural: "widgets".into(),
        kind: "Widget".into(),
        namespaced: true,
        verbs: Vec::new(),
        subresources: Vec::new(),
    })
}

fn metadata(namespace: &str, name: &str, uid: &str) -> Value {
    json!({"namespace": namespace, "name": name, "uid": uid})
}

#[test]
fn run_owns_objects_by_uid_or_namespace() {
    let timings = Arc::new(RequestTimings::default());
    let mut objects = RunObjects::with_timings(Arc::clone(&timings));
    let widgets = resource("v1");
    let timing = RequestTiming {
        sent_ns: 1,
        response_ns: 2,
    };
    timings.record(&widgets, "theirs", "a", "1", timing);
    objects.start_creation(&Resource::unresolved("", "namespaces"), "", "theirs");
    objects.add_namespace("mine", "3");
    for (object, expected) in [
        (metadata("theirs", "a", "1"), true),
        (metadata("theirs", "a", "2"), false),
        (metadata("theirs", "b", "1"), false),
        (metadata("mine", "b", "4"), true),
    ] {
        assert_eq!(objects.owns(&widgets, &object), expected, "{object}");
        assert!(objects.clone().owned_by_label().owns(&widgets, &object));
    }
}

#[test]
fn run_owns_object_by_name_while_create_request_is_pending() {
    let mut objects = RunObjects::with_timings(Arc::default());
    let widgets = resource("v1");
    let object = metadata("theirs", "a", "1");
    objects.start_creation(&widgets, "theirs", "a");
    objects.start_creation(&widgets, "theirs", "a");
    objects.finish_creation(&widgets, "theirs", "a");
    assert!(objects.owns(&widgets, &object));
    objects.finish_creation(&widgets, "theirs", "a");
    assert!(!objects.has_pending_creations());
    assert!(!objects.owns(&widgets, &object));

    let mut generated = metadata("theirs", "b-x2z", "2");
    generated["generateName"] = json!("b-");
    assert!(!objects.owns(&widgets, &generated));
    objects.start_creation(&widgets, "theirs", "");
    assert!(objects.owns(&widgets, &generated));
    assert!(!objects.owns(&widgets, &object));
}
