use serde_json::json;

use super::*;
use crate::access::run_id::RUN_LABEL;

const START: i64 = 0x6b31_a72c;
const ID: &str = "r6b31a72c-0abee3";

fn timestamp(offset: i64) -> String {
    jiff::Timestamp::from_second(START + offset)
        .unwrap()
        .to_string()
}

/// The times are relative to the run ID.
fn metadata(name: &str, created: i64, labelled: i64) -> Value {
    let fields = json!({"f:metadata": {"f:labels": {format!("f:{RUN_LABEL}"): {}}}});
    json!({
        "name": name, "labels": {RUN_LABEL: ID}, "creationTimestamp": timestamp(created),
        "managedFields": [{"time": timestamp(created)}, {"manager": "kperf-host", "time": timestamp(labelled), "fieldsV1": fields}],
    })
}

#[test]
fn copied_label_does_not_make_an_older_object_part_of_the_run() {
    let run: RunId = ID.parse().unwrap();
    assert!(!run.may_have_created(&metadata("settings", -1, 0)));
    assert!(run.may_have_created(&metadata("updated", 0, 5)));
    // The ID of these objects came from a clock that was ahead.
    assert!(run.may_have_created(&metadata("unchanged", -100, -100)));
    assert!(run.may_have_created(&metadata(&format!("kperf-{ID}"), -100, -90)));
}

#[test]
fn objects_of_the_run_correct_a_wrong_client_clock() {
    let run: RunId = ID.parse().unwrap();
    let namespaces = Resource {
        plural: "namespaces".to_owned(),
        ..Resource::default()
    };
    let own = format!("kperf-{ID}");
    for (object, expected) in [
        (metadata(&own, 3, 3), 0),
        (metadata(&own, -3600, -3600), -3600),
        (metadata(&own, 3600, 3600), 3600),
        (metadata("created-late", 3600, 3600), 0),
        (metadata("relabelled", -3600, 5), 0),
    ] {
        let mut evidence = StartEvidence::default();
        evidence.add(&run, &namespaces, &object, false);
        assert_eq!(
            evidence.run_start(&run).0,
            Some(START + expected),
            "{object}"
        );
    }
}

#[test]
fn managed_fields_reveal_a_label_that_was_added_later() {
    let run_label = format!("f:{RUN_LABEL}");
    let entry = |second: i64, labels: &[&str], owns_data: bool| {
        let labels: serde_json::Map<_, _> = labels
            .iter()
            .map(|key| ((*key).to_owned(), json!({})))
            .collect();
        let mut fields = json!({"f:metadata": {"f:labels": labels}});
        if owns_data {
            fields["f:data"] = json!({});
        }
        json!({"operation": "Update", "time": timestamp(second), "fieldsV1": fields})
    };
    for (other, labeller, expected) in [
        (
            entry(0, &[".", "f:app"], false),
            entry(0, &[&run_label], false),
            true,
        ),
        (
            entry(0, &["f:app"], false),
            entry(5, &[&run_label], true),
            true,
        ),
        (
            entry(0, &[], true),
            entry(5, &[".", &run_label], false),
            true,
        ),
        // The run created the object, a controller changed it, and the run may have updated it.
        (
            entry(0, &["f:app"], true),
            entry(5, &[".", &run_label], true),
            false,
        ),
        (
            entry(1, &[], true),
            entry(0, &[".", &run_label], false),
            false,
        ),
        (
            entry(0, &["f:app"], false),
            entry(5, &[".", &run_label], false),
            false,
        ),
    ] {
        let metadata = json!({"managedFields": [other, labeller]});
        assert_eq!(was_labelled_later(&metadata), expected, "{metadata}");
    }
    assert!(!was_labelled_later(&json!({})));
}
