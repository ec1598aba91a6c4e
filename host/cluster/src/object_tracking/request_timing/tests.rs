use super::*;

fn resource(plural: &str) -> Resource {
    Resource {
        group: String::new(),
        version: "v1".into(),
        plural: plural.into(),
        kind: String::new(),
        namespaced: true,
        verbs: Vec::new(),
        subresources: Vec::new(),
    }
}

#[test]
fn timings_are_keyed_by_resource_namespace_name_and_uid() {
    let timings = RequestTimings::default();
    let (pods, jobs) = (resource("pods"), resource("jobs"));
    let timing = |sent_ns| RequestTiming {
        sent_ns,
        response_ns: sent_ns + 1,
    };
    timings.record(&pods, "a", "bc", "u", timing(1));
    timings.record(&pods, "ab", "c", "u", timing(2));
    timings.record(&jobs, "a", "bc", "u", timing(3));
    timings.record(&jobs, "a", "bc", "v", timing(4));
    // The same object, applied later.
    timings.record(&jobs, "a", "bc", "u", timing(5));
    assert_eq!(timings.get(&pods, "a", "bc", "u"), Some(timing(1)));
    assert_eq!(timings.get(&pods, "ab", "c", "u"), Some(timing(2)));
    assert_eq!(timings.get(&jobs, "a", "bc", "u"), Some(timing(3)));
    assert_eq!(timings.get(&jobs, "a", "bc", "v"), Some(timing(4)));
    assert_eq!(timings.get(&jobs, "a", "bc", "w"), None);
    assert_eq!(timings.get(&jobs, "ab", "c", "u"), None);
    assert_eq!(timings.len(), 4);
}

#[test]
fn timing_is_found_by_name_if_object_has_no_uid() {
    let (timings, pods) = (RequestTimings::default(), resource("pods"));
    let timing = RequestTiming {
        sent_ns: 1,
        response_ns: 2,
    };
    timings.record(&pods, "a", "b", "", timing);
    assert_eq!(timings.get(&pods, "a", "b", ""), Some(timing));
    // A tracker reports this string as the UID.
    assert_eq!(timings.get(&pods, "a", "b", "a/b"), Some(timing));
}

#[test]
fn timing_entry_uses_at_most_100_bytes() {
    // A B-tree node has at least 5 of 11 entries. Its header and its edges take at most 4 bytes for each of the 11.
    let entry = size_of::<(u128, RequestTiming)>() + 4;
    assert!(entry * 11 / 5 <= 100, "{entry}");
}

#[test]
fn finds_the_request_of_an_owner_by_name() {
    let timings = RequestTimings::default();
    for (plural, name, uid, sent_ns) in [
        ("configmaps", "web", "a", 1),
        ("deployments", "web-1", "b", 2),
        ("deployments", "web-10", "c", 3),
        ("deployments", "web-1", "b", 4),
        ("deployments", "web-1", "recreated", 6),
    ] {
        let timing = RequestTiming {
            sent_ns,
            response_ns: 9,
        };
        timings.record(&resource(plural), "a", name, uid, timing);
    }
    assert_eq!(timings.owner_sent_ns("a", "web-1-5d8f-x", 5), Some(2));
    assert_eq!(timings.owner_sent_ns("a", "web-1-5d8f-y", 7), Some(6));
    assert_eq!(timings.owner_sent_ns("a", "web-10-5d8f-x", 7), Some(3));
    assert_eq!(timings.owner_sent_ns("b", "web-1-5d8f-x", 7), None);
}

#[test]
fn forgetting_an_owner_keeps_the_request_of_its_successor() {
    let (timings, deployments) = (RequestTimings::default(), resource("deployments"));
    let timing = |sent_ns| RequestTiming {
        sent_ns,
        response_ns: 9,
    };
    timings.record(&deployments, "a", "web", "old", timing(1));
    timings.record(&deployments, "a", "web", "new", timing(3));
    for (uid, expected) in [("old", Some(3)), ("new", None)] {
        timings.record_write(&deployments, "a", "web", uid, |writes| {
            writes.deleted = Some(Write {
                timing: timing(2),
                generation: 0,
            });
        });
        timings.forget(&deployments, "a", "web", uid);
        assert_eq!(timings.owner_sent_ns("a", "web-5d8f-x", 5), expected);
    }
    assert!(timings.owners_sent_ns.lock().is_empty());
}
