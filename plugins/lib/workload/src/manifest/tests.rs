use serde_json::json;

use super::*;

#[test]
fn add_labels_merges_or_creates_label_map() {
    for text in [
        "---\napiVersion: v1\nkind: Pod\nmetadata:\n  name: a\n  labels: {app: x}\n",
        "{apiVersion: v1, kind: Pod, metadata: {generateName: a-, labels: }}",
    ] {
        let mut object = parse_single(text).unwrap();
        add_labels(&mut object, [("run", "1")]);
        assert_eq!(object["metadata"]["labels"]["run"], "1", "{text}");
    }
    let mut bare = json!({});
    add_labels(&mut bare, [("run", "1")]);
    assert_eq!(bare, json!({"metadata": {"labels": {"run": "1"}}}));
}

#[test]
fn rejects_yaml_that_is_not_one_valid_object() {
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n";
    let two = format!("{pod}---\n{pod}");
    for (text, reason) in [
        ("", "renders to an empty document"),
        ("# comment\n---\n", "renders to an empty document"),
        (two.as_str(), "renders to 2 documents"),
        ("- a", "does not render to a Kubernetes manifest"),
        ("a: [", "is not valid YAML"),
        ("a: b\n  c: d", "is not valid YAML"),
        ("kind: Pod\nmetadata: {name: a}", "without apiVersion"),
        ("apiVersion: v1\nmetadata: {name: a}", "without kind"),
        ("apiVersion: v1\nkind: Pod", "without metadata.name"),
        (
            "apiVersion: v1\nkind: Pod\nmetadata: {name: 3}",
            "without metadata.name",
        ),
        (
            "apiVersion: v1\nkind: Pod\nmetadata: x",
            "metadata is not a YAML mapping",
        ),
        (
            "apiVersion: v1\nkind: Pod\nmetadata: {name: a, labels: 1}",
            "labels is not a YAML mapping",
        ),
    ] {
        let error = parse_single(text).unwrap_err();
        assert!(error.contains(reason), "{text:?}: {error}");
    }
}

#[test]
fn explicit_namespace_wins_over_default_unless_cluster_scoped() {
    let resulting_namespace = |mut object: Value, namespace: &str| {
        default_namespace(&mut object, namespace);
        object["metadata"]["namespace"].clone()
    };
    assert_eq!(
        resulting_namespace(json!({"metadata": {"name": "a"}}), "ns"),
        "ns"
    );
    assert_eq!(
        resulting_namespace(json!({"metadata": {"namespace": "b"}}), "ns"),
        "b"
    );
    assert_eq!(
        resulting_namespace(json!({"metadata": {"namespace": "b"}}), ""),
        Value::Null
    );
}
