//! Tests the object store with watch events in the format that API servers send.

use serde_json::{Value, json};

use super::*;
use crate::object_tracking::{
    spec::{Check, Milestone, Op},
    tracked_object::tests::{milestone, pod_spec},
};

fn uid(n: u32) -> String {
    format!("00000000-0000-4000-8000-{n:012x}")
}

fn pod(n: u32, version: u32, status: &Value) -> Value {
    json!({
        "kind": "Pod",
        "metadata": {
            "name": format!("pod-{n}"), "namespace": "ns", "uid": uid(n),
            "resourceVersion": version.to_string(), "creationTimestamp": "2026-01-02T03:04:05Z",
            "managedFields": [{"manager": "x", "fieldsV1": {"f:status": {"f:phase": {}}}}],
        },
        "status": status,
    })
}

fn event_line(kind: &str, object: &Value) -> Vec<u8> {
    json!({"type": kind, "object": object})
        .to_string()
        .into_bytes()
}

fn ready() -> Milestone {
    Milestone {
        api_time: Some("/status/conditions/[type=Ready]/lastTransitionTime".into()),
        ..milestone(
            "ready",
            vec![Check::new(
                "/status/conditions/[type=Ready]/status",
                Op::Equals,
                "True",
            )],
        )
    }
}

fn new_store() -> ObjectStore {
    let mut spec = pod_spec();
    spec.milestones = vec![
        Milestone {
            api_time: Some("/metadata/creationTimestamp".into()),
            ..milestone("seen", vec![])
        },
        ready(),
        Milestone {
            deleted: true,
            ..milestone("gone", vec![])
        },
    ];
    spec.capture = vec!["/status/node".into(), "/status".into()];
    ObjectStore::new(&spec, &TrackOptions::default()).unwrap()
}

fn conditions(ready: &str) -> Value {
    json!({"node": "n-1", "conditions": [
        {"status": "True", "type": "Other", "lastTransitionTime": "2020-01-01T00:00:00Z"},
        {"lastTransitionTime": "2026-01-02T03:04:06.5+00:00", "status": ready, "type": "Ready"},
        {"type": "Ready", "status": "ignored duplicate"},
    ]})
}

#[test]
fn counts_each_milestone_once_per_object() {
    let mut store = new_store();
    for (at, kind, status) in [
        (10, "ADDED", json!({})),
        (20, "MODIFIED", conditions("False")),
        (30, "MODIFIED", conditions("True")),
        (40, "MODIFIED", conditions("False")),
        (50, "MODIFIED", conditions("True")),
    ] {
        store
            .apply_event(&event_line(kind, &pod(1, at, &status)), u64::from(at))
            .unwrap();
    }
    let counts = store.counts();
    assert_eq!((counts.seen, counts.alive, counts.events), (1, 1, 5));
    assert_eq!(counts.reached, [1, 1, 0]);
    assert_eq!(counts.current, [1, 1, 0]);
    store
        .apply_event(&event_line("DELETED", &pod(1, 60, &conditions("True"))), 60)
        .unwrap();
    let counts = store.counts();
    assert_eq!((counts.seen, counts.alive), (1, 0));
    assert_eq!(counts.reached, [1, 1, 1]);
    assert_eq!(counts.current, [0, 0, 1]);
    let object = &store.objects(0..10)[0];
    assert_eq!((object.name.as_str(), &*object.namespace), ("pod-1", "ns"));
    assert_eq!(object.uid, uid(1));
    let received: Vec<_> = object
        .timestamps
        .iter()
        .flatten()
        .map(|timestamp| timestamp.received_ns)
        .collect();
    assert_eq!(received, [10, 30, 60]);
    let api: Vec<_> = object
        .timestamps
        .iter()
        .flatten()
        .map(|timestamp| timestamp.api_unix_us)
        .collect();
    assert_eq!(
        api,
        [
            Some(1_767_323_045_000_000),
            Some(1_767_323_046_500_000),
            None
        ]
    );
    assert!(
        object
            .timestamps
            .iter()
            .flatten()
            .all(MilestoneTimestamp::is_exact)
    );
    assert_eq!(object.captures[0].as_deref(), Some("\"n-1\""));
    assert_eq!(
        object.captures[1].as_deref(),
        Some(&*conditions("True").to_string())
    );
    assert_eq!(store.resource_version, "60");
}

#[test]
fn current_count_drops_when_object_no_longer_satisfies_milestone() {
    let mut store = new_store();
    for n in 0..3 {
        store
            .apply_event(&event_line("ADDED", &pod(n, 1, &conditions("True"))), 1)
            .unwrap();
    }
    store
        .apply_event(&event_line("MODIFIED", &pod(0, 2, &conditions("False"))), 2)
        .unwrap();
    assert_eq!(store.counts().reached[1], 3);
    assert_eq!(store.counts().current[1], 2);
}

#[test]
fn backfills_server_timestamp_only_if_milestone_stayed_satisfied() {
    let without_time = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    let times = |store: &ObjectStore| -> Vec<_> {
        let objects = store.objects(0..10);
        let ready = objects.iter().map(|object| object.timestamps[1].unwrap());
        ready
            .map(|stamp| (stamp.received_ns, stamp.api_unix_us))
            .collect()
    };
    let mut store = new_store();
    for n in 0..2 {
        store
            .apply_event(&event_line("ADDED", &pod(n, 1, &without_time)), 1)
            .unwrap();
    }
    // Pod 1 was not ready in between, so its field will hold the time at which it became ready again.
    store
        .apply_event(&event_line("MODIFIED", &pod(1, 2, &conditions("False"))), 2)
        .unwrap();
    assert_eq!(times(&store), [(1, None), (1, None)]);
    for n in 0..2 {
        store
            .apply_event(&event_line("MODIFIED", &pod(n, 3, &conditions("True"))), 3)
            .unwrap();
    }
    let ready_at = Some(1_767_323_046_500_000);
    assert_eq!(times(&store), [(1, ready_at), (1, None)]);
    assert_eq!(store.counts().reached[1], 2);
}

#[test]
fn no_latency_is_measured_between_events_read_in_one_burst() {
    let mut store = new_store();
    let mut apply = |n, kind, status: &Value, at_ns, burst_start_ns| {
        let read_time = ReadTime {
            at_ns,
            burst_start_ns,
            is_late: n == 5,
        };
        let line = event_line(kind, &pod(n, 1, status));
        store
            .apply_line(&line, read_time, &mut |_| UpdateSource::Live)
            .unwrap();
    };
    // Pod 1: two events in separate bursts. Pod 2: two events in one burst. Pod 3: created in its final state.
    apply(1, "ADDED", &json!({}), 10, 10);
    apply(1, "MODIFIED", &conditions("True"), 30, 30);
    apply(2, "ADDED", &json!({}), 41, 40);
    apply(2, "MODIFIED", &conditions("True"), 47, 40);
    apply(3, "ADDED", &conditions("True"), 50, 50);
    // Pod 4: two events in a backlog of three seconds.
    apply(4, "ADDED", &json!({}), 60, 60);
    apply(4, "MODIFIED", &conditions("True"), 3_000_000_060, 60);
    // Pod 5: its first event has waited for a pause.
    apply(5, "ADDED", &json!({}), 70, 70);
    apply(5, "MODIFIED", &conditions("True"), 80, 80);
    let records = store.objects(0..5);
    let latencies: Vec<_> = records
        .iter()
        .map(|record| record.latency_ns(0, 1))
        .collect();
    assert_eq!(
        latencies,
        [Some(20), None, Some(0), Some(3_000_000_000), None]
    );
    assert!(records[4].timestamps[1].unwrap().is_exact());
    assert_eq!(records[1].timestamps_by_burst()[1].unwrap().received_ns, 41);
}

#[test]
fn burst_does_not_shorten_the_latency_from_an_earlier_event() {
    let mut store = new_store();
    for (kind, ready, at_ns, burst_start_ns) in [
        ("ADDED", "False", 10, 10),
        ("MODIFIED", "True", 50, 50),
        ("DELETED", "True", 90, 50),
    ] {
        let read_time = ReadTime {
            at_ns,
            burst_start_ns,
            is_late: false,
        };
        let line = event_line(kind, &pod(1, 1, &conditions(ready)));
        store
            .apply_line(&line, read_time, &mut |_| UpdateSource::Live)
            .unwrap();
    }
    let record = &store.objects(0..1)[0];
    let latencies = [(0, 1), (0, 2), (1, 2)].map(|(from, to)| record.latency_ns(from, to));
    assert_eq!(latencies, [Some(40), Some(80), None]);
    let by_burst = record.timestamps_by_burst().into_iter().flatten();
    assert_eq!(
        Vec::from_iter(by_burst.map(|timestamp| timestamp.received_ns)),
        [10, 90, 90]
    );
}

#[test]
fn object_can_reach_milestone_in_its_deleted_event() {
    let mut store = new_store();
    store
        .apply_event(&event_line("ADDED", &pod(1, 1, &json!({}))), 1)
        .unwrap();
    store
        .apply_event(&event_line("DELETED", &pod(1, 2, &conditions("True"))), 2)
        .unwrap();
    assert_eq!(store.counts().reached, [1, 1, 1]);
    assert_eq!(store.counts().current, [0, 0, 1]);
}

#[test]
fn object_that_matches_selector_again_counts_as_alive() {
    let mut store = new_store();
    for kind in ["ADDED", "DELETED", "ADDED"] {
        store
            .apply_event(&event_line(kind, &pod(1, 1, &json!({}))), 1)
            .unwrap();
    }
    assert_eq!((store.counts().seen, store.counts().alive), (1, 1));
    assert_eq!(store.counts().current, [1, 0, 0]);
    assert_eq!(store.counts().reached, [1, 0, 1]);
}

#[test]
fn relist_infers_deletions_without_double_counting() {
    let mut store = new_store();
    let page = |pods: &[Value], version: &str| {
        json!({"items": pods, "metadata": {"resourceVersion": version}})
            .to_string()
            .into_bytes()
    };
    let first = page(
        &[pod(1, 1, &json!({})), pod(2, 2, &conditions("True"))],
        "5",
    );
    store.start_list();
    let meta = store.apply_page(&first, 10, UpdateSource::Initial).unwrap();
    store.finish_list(meta.resource_version, 10);
    assert!(store.objects(0..9)[1].timestamps[1].unwrap().initial);
    // While no watch is open, pod 1 becomes ready, pod 2 is deleted and pod 3 is created.
    let second = page(
        &[pod(1, 7, &conditions("True")), pod(3, 8, &json!({}))],
        "9",
    );
    for at in [20, 30] {
        store.start_list();
        let meta = store.apply_page(&second, at, UpdateSource::Relist).unwrap();
        store.finish_list(meta.resource_version, at);
    }
    let counts = store.counts();
    assert_eq!((counts.seen, counts.alive, counts.events), (3, 2, 0));
    assert_eq!(counts.reached, [3, 2, 1]);
    assert_eq!(counts.current, [2, 1, 1]);
    let objects = store.objects(0..9);
    let inferred = |object: usize, milestone: usize| {
        let stamp = objects[object].timestamps[milestone].unwrap();
        assert!(stamp.inferred && !stamp.initial);
        stamp.received_ns
    };
    assert_eq!(inferred(0, 1), 20);
    assert_eq!(inferred(1, 2), 20);
    assert_eq!(inferred(2, 0), 20);
    assert!(!objects[1].alive);
    assert_eq!(store.resource_version, "9");
}

#[test]
fn recreated_object_with_new_uid_is_tracked_separately() {
    let mut store = new_store();
    store
        .apply_event(&event_line("ADDED", &pod(1, 1, &json!({}))), 1)
        .unwrap();
    store
        .apply_event(&event_line("DELETED", &pod(1, 2, &json!({}))), 2)
        .unwrap();
    let mut recreated = pod(1, 3, &json!({}));
    recreated["metadata"]["uid"] = json!("some-other-uid");
    store
        .apply_event(&event_line("ADDED", &recreated), 3)
        .unwrap();
    assert_eq!((store.counts().seen, store.counts().alive), (2, 1));
    assert_eq!(store.objects(1..2)[0].uid, "some-other-uid");
}

#[test]
fn malformed_input_leaves_store_unchanged() {
    let mut store = new_store();
    let good = event_line("ADDED", &pod(1, 1, &json!({})));
    let mut lines: Vec<Vec<u8>> = (0..good.len()).map(|end| good[..end].to_vec()).collect();
    lines.extend([
        b"null".to_vec(),
        b"[]".to_vec(),
        b"{}".to_vec(),
        b"\xff\xfe".to_vec(),
        [&good[..], b"x"].concat(),
        event_line("UNKNOWN", &pod(1, 1, &json!({}))),
        event_line("ADDED", &json!(3)),
        event_line("ADDED", &json!({"metadata": {"uid": uid(1)}})),
        br#"{"object":{}}"#.to_vec(),
        br#"{"type":7,"object":{}}"#.to_vec(),
        br#"{"type":"ERROR","object":7}"#.to_vec(),
        "[".repeat(100_000).into_bytes(),
        format!(
            r#"{{"type":"ADDED","object":{}"#,
            r#"{"status":"#.repeat(100_000)
        )
        .into_bytes(),
    ]);
    for line in lines {
        let result = store.apply_event(&line, 1);
        assert!(
            matches!(result, Err(LineError::Malformed(_))),
            "{result:?}: {}",
            String::from_utf8_lossy(&line[..line.len().min(300)])
        );
    }
    assert_eq!(store.counts().seen, 0);
    assert_eq!(store.resource_version, "");
    for page in [
        &b"{}"[..],
        b"null",
        b"{\"items\":7}",
        b"{\"metadata\":{},\"items\":[]}",
    ] {
        assert!(store.apply_page(page, 1, UpdateSource::Initial).is_err());
    }
    assert!(
        store
            .apply_page(
                br#"{"metadata":{"resourceVersion":"4"},"items":null}"#,
                1,
                UpdateSource::Initial
            )
            .is_ok()
    );
}

#[test]
fn accepts_event_keys_in_any_order() {
    let mut store = new_store();
    let object = pod(1, 1, &conditions("True"));
    let line = format!(r#" {{ "object": {object}, "more": [1], "type": "ADDED" }} "#);
    store.apply_event(line.as_bytes(), 1).unwrap();
    assert_eq!(store.counts().reached, [1, 1, 0]);
}

#[test]
fn error_events_yield_status_code_and_message() {
    let mut store = new_store();
    for (object, expected) in [
        (
            json!({"kind": "Status", "code": 410, "reason": "Expired", "message": "too old"}),
            410,
        ),
        (
            json!({"reason": "Gone", "message": "a \"quoted\" word"}),
            410,
        ),
        (json!({"code": 403, "reason": "Forbidden"}), 403),
        (json!({}), 0),
    ] {
        match store.apply_event(&event_line("ERROR", &object), 1) {
            Err(LineError::Status { code, message }) => {
                assert_eq!(code, expected);
                assert_eq!(message, object["message"].as_str().unwrap_or_default());
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn bookmarks_only_advance_resource_version() {
    let mut store = new_store();
    let bookmark = json!({"kind": "Pod", "metadata": {"resourceVersion": "77"}});
    store
        .apply_event(&event_line("BOOKMARK", &bookmark), 1)
        .unwrap();
    assert_eq!(store.resource_version, "77");
    assert_eq!(
        (
            store.counts().bookmarks,
            store.counts().seen,
            store.counts().events
        ),
        (1, 0, 0)
    );
}

#[test]
fn enforces_limits_on_object_count_and_captured_bytes() {
    let options = TrackOptions {
        max_objects: 2,
        max_capture_bytes: 10,
        ..TrackOptions::default()
    };
    let mut spec = pod_spec();
    spec.capture = vec!["/metadata/name".into()];
    let mut store = ObjectStore::new(&spec, &options).unwrap();
    store
        .apply_event(&event_line("ADDED", &pod(1, 1, &json!({}))), 1)
        .unwrap();
    store
        .apply_event(&event_line("ADDED", &pod(2, 1, &json!({}))), 1)
        .unwrap();
    assert_eq!(store.counts().captures_dropped, 1);
    let result = store.apply_event(&event_line("ADDED", &pod(3, 1, &json!({}))), 1);
    assert!(matches!(
        result,
        Err(LineError::LimitExceeded(TrackError::TooManyObjects {
            limit: 2,
            ..
        }))
    ));
    store
        .apply_event(&event_line("MODIFIED", &pod(2, 1, &json!({}))), 1)
        .unwrap();
}

#[test]
fn captures_fields_array_indices_and_keyed_elements() {
    let object = json!({
        "metadata": {"name": "x", "namespace": "ns", "uid": "u"},
        "a/b": {"~": 1},
        "list": [10, {"k": 7, "v": "seven"}, [1, 2], {"k": true, "v": "yes"}, {"k": "q\"", "v": "quote"}],
        "map": {"0": "zero", "01": "zero-one"},
        "nothing": null,
        "odd": "text where an object should be",
    });
    for (path, expected) in [
        ("/a~1b/~0", Some("1")),
        ("/list/0", Some("10")),
        ("/list/2/1", Some("2")),
        ("/list/9", None),
        ("/list/01", None),
        ("/list/[k=7]/v", Some("\"seven\"")),
        ("/list/[k=true]/v", Some("\"yes\"")),
        ("/list/[k=q\"]/v", Some("\"quote\"")),
        ("/list/[k=q\"]", Some(r#"{"k":"q\"","v":"quote"}"#)),
        ("/list/[k=8]/v", None),
        ("/map/0", Some("\"zero\"")),
        ("/map/01", Some("\"zero-one\"")),
        ("/nothing", None),
        ("/nothing/at/all", None),
        ("/odd/field", None),
        ("/odd/[k=v]/field", None),
        ("/map/[k=v]", None),
        ("", Some(&*object.to_string())),
    ] {
        let mut spec = pod_spec();
        // Also capture the enclosing values, so that parents and their children are extracted in one pass.
        spec.capture = vec![path.into(), "/list".into(), "/map".into()];
        let mut store = ObjectStore::new(&spec, &TrackOptions::default()).unwrap();
        store.apply_event(&event_line("ADDED", &object), 1).unwrap();
        let record = &store.objects(0..1)[0];
        assert_eq!(record.captures[0].as_deref(), expected, "{path}");
        assert_eq!(
            record.captures[2].as_deref(),
            Some(&*object["map"].to_string())
        );
    }
}

#[test]
fn counts_unschedulable_pods_with_scheduler_message() {
    let mut store = new_store();
    // The condition as kube-scheduler writes it. The API server replaces it when the pod is bound.
    let pending = json!({"conditions": [{
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: 3 No preemption victims found for incoming pod.",
    }]});
    let bound = json!({"conditions": [{"type": "PodScheduled", "status": "True"}]});
    for (number, kind, status, expected) in [
        (1, "ADDED", &pending, Some("1 pod is")),
        (2, "ADDED", &pending, Some("2 pods are")),
        (2, "MODIFIED", &pending, Some("2 pods are")),
        (2, "MODIFIED", &bound, Some("1 pod is")),
        (1, "DELETED", &pending, None),
    ] {
        store
            .apply_event(&event_line(kind, &pod(number, 1, status)), 1)
            .unwrap();
        let expected = expected.map(|pods| {
            format!("{pods} unschedulable: 0/3 nodes are available: 3 Insufficient cpu")
        });
        assert_eq!(store.counts().unschedulable_summary(), expected);
    }
}
