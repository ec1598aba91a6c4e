use serde_json::json;

use super::*;

fn run() -> RunId {
    "r1".parse().unwrap()
}

#[test]
fn labels_only_the_top_level_metadata() {
    let labeller = Labeller::new(&run());
    for (metadata, others) in [
        ("{ }", 0),
        (r#"{"generateName": "a-"}"#, 0),
        (r#"{"labels": null, "name": "a"}"#, 0),
        (r#"{"labels": {"a": "b", "kperf-host.io/run": "r0"}}"#, 1),
    ] {
        let spec = r#" {"spec": {"metadata": {"labels": {}}, "n": 1.0}, "metadata": "#;
        let body = labeller.label(
            format!("{spec}{metadata}}}").as_bytes(),
            &Resource::default(),
        );
        let body = body.unwrap();
        assert!(body.starts_with(spec.as_bytes()) && labeller.is_labelled(&body));
        let object: Value = serde_json::from_slice(&body).unwrap();
        let labels = object["metadata"]["labels"].as_object().unwrap();
        assert_eq!(labels[RUN_LABEL], "r1");
        assert_eq!(labels.len(), others + 2, "{metadata}");
    }
    for body in ["", "{}", "k8s\0", "metadata: {}", r#"{"metadata": 1}"#] {
        assert_eq!(
            labeller.label(body.as_bytes(), &Resource::default()),
            None,
            "{body}"
        );
    }
}

#[test]
fn detects_the_run_label_in_protobuf() {
    let labeller = Labeller::new(&run());
    assert!(labeller.is_labelled(b"k8s\0\x5a\x17\x0a\x11kperf-host.io/run\x12\x02r1"));
    assert!(!labeller.is_labelled(b"k8s\0\x5a\x18\x0a\x11kperf-host.io/run\x12\x03r12"));
}

#[test]
fn removes_only_the_labels_of_this_run() {
    let object = |run: &str| {
        let fields = json!({"f:metadata": {"f:labels": {"f:kperf-host.io/run": {}}}});
        json!({"metadata": {"labels": {RUN_LABEL: run}, "managedFields": [{"fieldsV1": fields}]}})
    };
    for (label, remains) in [("r1", false), ("r2", true)] {
        let body = without_run_labels(object(label).to_string().as_bytes(), &run()).unwrap();
        let body = String::from_utf8(body).unwrap();
        assert_eq!(body.contains("kperf-host.io"), remains, "{body}");
    }
}

#[test]
fn every_owner_must_be_own() {
    let check = |owners: Value| {
        let body = json!({"metadata": {"ownerReferences": owners}}).to_string();
        without_own_owners(body.as_bytes(), |uid| uid == "own").is_some()
    };
    assert!(check(json!([{"uid": "own"}])));
    assert!(!check(json!([{"uid": "own"}, {"uid": "other"}])));
    assert!(!check(json!([{"name": "own"}])));
}
