use super::*;

fn template(text: &str, object: Value) -> ObjectTemplate {
    let object = serde_json::from_value(object).unwrap();
    let job = Job {
        name: "j".to_owned(),
        namespace: "n".to_owned(),
        ..Job::default()
    };
    ObjectTemplate::new("t", text, &Functions::new(), &job, &object).unwrap()
}

#[test]
fn variables_are_kube_burners() {
    let text = "{{.JobName}}-{{.Iteration}}-{{.Replica}}";
    let rendered = |object| template(text, object).text("run", 4, 1).unwrap();
    assert_eq!(
        rendered(serde_json::json!({"repeatEveryNIterations": 2})),
        "j-2-1"
    );
    assert_eq!(
        rendered(serde_json::json!({"inputVars": {"Iteration": 7}})),
        "j-7-1"
    );
}

#[test]
fn a_namespace_that_the_template_fills_in_is_the_jobs() {
    let text = "metadata: {name: a-{{.Iteration}}, namespace: there}\n---\nmetadata:\n  namespace: {{.place}}\n";
    let template = template(text, serde_json::json!({"inputVars": {"place": "filled"}}));
    let documents = template.documents("run", 0, 1).unwrap();
    assert_eq!(template.own_namespace(0, &documents[0]), "there");
    assert_eq!(documents[1]["metadata"]["namespace"], "filled");
    assert_eq!(template.own_namespace(1, &documents[1]), "");
}

#[test]
fn documents_that_kube_burner_would_leave_out_are_told() {
    let told = |text: &str| {
        template(text, serde_json::json!({"inputVars": {"all": [1, 2, 3]}})).more_documents()
    };
    assert_eq!(told("---\na: 1\n---\nb: {{.Replica}}\n"), None);
    for (text, says) in [
        ("a: 1\n---\n# no more\n---\nb: 2\n", "has 2 documents"),
        (
            "{{range .all}}a: {{.}}\nb: 1\n---\n{{end}}",
            "has 3 documents",
        ),
    ] {
        let told = told(text).unwrap();
        assert!(told.contains(says) && told.contains("only 1"), "{told}");
    }
}
