use serde_json::json;

use super::*;

#[test]
fn run_id_must_be_a_valid_label_value() {
    for valid in ["a", "2026-11-25t17-00-00-ab12", "A_b.c", &"x".repeat(63)] {
        let id: RunId = valid.parse().unwrap();
        assert_eq!(id.selector(), format!("kperf-host.io/run={valid}"));
    }
    for invalid in [
        "",
        " ",
        "-a",
        "a-",
        "a b",
        "a,b",
        "a=b",
        "!a",
        "a)",
        "ü",
        "a\n",
        &"x".repeat(64),
    ] {
        assert!(invalid.parse::<RunId>().is_err(), "{invalid:?}");
    }
}

#[test]
fn adds_run_label_and_preserves_other_labels() {
    let id: RunId = "r1".parse().unwrap();
    for (mut object, labels) in [
        (json!({}), json!({RUN_LABEL: "r1"})),
        (
            json!({"metadata": {"labels": null}}),
            json!({RUN_LABEL: "r1"}),
        ),
        (
            json!({"metadata": {"labels": {"a": "b"}}}),
            json!({"a": "b", RUN_LABEL: "r1"}),
        ),
        (
            json!({"metadata": {"labels": {RUN_LABEL: "other"}}}),
            json!({RUN_LABEL: "r1"}),
        ),
    ] {
        id.add_label(&mut object);
        assert_eq!(object["metadata"]["labels"], labels);
        assert!(id.is_label_of(&object["metadata"]));
    }
}

#[test]
fn detects_and_restores_changed_kperf_labels() {
    let labelled = |labels: Value| json!({"metadata": {"labels": labels}});
    let stored = labelled(json!({RUN_LABEL: "r1", "alpha.kperf.io/nodepool": "p", "a": "b"}));
    let mut sent = labelled(json!({RUN_LABEL: "r2", OUTER_RUN_LABEL: "r3", "a": "c"}));
    assert!(changed_host_label(&stored, &sent).is_some());
    copy_host_labels(&stored, &mut sent);
    assert_eq!(
        sent,
        labelled(json!({RUN_LABEL: "r1", "alpha.kperf.io/nodepool": "p", "a": "c"}))
    );
    assert_eq!(changed_host_label(&stored, &sent), None);

    let mut plain = json!({"metadata": {"name": "x"}});
    let claimed = labelled(json!({RUN_LABEL: "r1", "a": "b"}));
    for (before, after) in [(&plain, &claimed), (&claimed, &plain)] {
        let changed = changed_host_label(before, after);
        assert_eq!(changed.as_deref(), Some(RUN_LABEL));
    }
    copy_host_labels(&json!({}), &mut plain);
    assert_eq!(plain, json!({"metadata": {"name": "x"}}));
    copy_host_labels(&stored, &mut plain);
    assert_eq!(plain["metadata"]["labels"][RUN_LABEL], "r1");
}

#[test]
fn recognises_kperf_labels_by_domain_prefix() {
    for (key, expected) in [
        (RUN_LABEL, true),
        ("kperf.io/nodepool", true),
        ("virtualnodes.kperf.io/managed", true),
        ("notkperf.io/x", false),
        ("kperf.io", false),
        ("app", false),
        ("", false),
    ] {
        assert_eq!(is_host_label(key), expected, "{key}");
    }
}
