use super::*;
use std::sync::Arc;

fn template(text: &'static str) -> Result<ObjectTemplate, Failure> {
    let variables = serde_json::json!({"Nodes": 2}).as_object().unwrap().clone();
    let sources = Sources::new(Arc::new(move |_| Ok(text.to_owned())), "", 1, variables);
    let fill_map = serde_json::json!({"Replicas": 10})
        .as_object()
        .unwrap()
        .clone();
    ObjectTemplate::new(
        &sources,
        &ObjectSpec {
            basename: "web".to_owned(),
            template_path: "web.yaml".to_owned(),
            fill_map,
            existing_selector: None,
        },
    )
}

#[test]
fn renders_manifests_with_indexed_name_and_namespace() {
    let template = template(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: {{.Name}}\n  labels:\n    group: {{.BaseName}}\n\
         spec:\n  replicas: {{MultiplyInt .Replicas .Nodes}}\n  index: {{.Index}}\n\
         ---\napiVersion: v1 # core\nkind: \"Service\"\n",
    )
    .unwrap();
    assert_eq!(
        template.kinds(),
        [
            Kind::new("apps/v1", "Deployment"),
            Kind::new("v1", "Service")
        ]
    );
    let mut notes = Vec::new();
    let manifests = template.manifests("test-1", 3, &mut notes).unwrap();
    assert_eq!(manifests.len(), 2);
    assert_eq!(manifests[0]["metadata"]["name"], "web-3");
    assert_eq!(manifests[0]["metadata"]["namespace"], "test-1");
    assert_eq!(manifests[0]["spec"]["replicas"], 20);
    assert_eq!(manifests[0]["spec"]["index"], 3);
    assert_eq!(manifests[1]["metadata"]["name"], "web-3");
    assert!(notes.is_empty(), "{notes:?}");
    let cluster_scoped = template.manifests("", 0, &mut notes).unwrap();
    assert_eq!(cluster_scoped[0]["metadata"].get("namespace"), None);
    let patch = to_merge_patch(&manifests[0]);
    assert_eq!(
        patch,
        serde_json::json!({
            "metadata": {"labels": {"group": "web"}},
            "spec": {"replicas": 20, "index": 3},
        })
    );
}

#[test]
fn rejects_object_template_with_templated_kind() {
    assert!(template("apiVersion: v1\nkind: {{.Kind}}\n").is_err());
    let json = template("{\"apiVersion\": \"v1\", \"kind\": \"Pod\", \"n\": \"{{.Index}}\"}");
    assert_eq!(json.unwrap().kinds(), [Kind::new("v1", "Pod")]);
}
