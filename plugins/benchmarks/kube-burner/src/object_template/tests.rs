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
fn renders_kube_burner_built_in_variables() {
    let text = "{{.JobName}}-{{.Iteration}}-{{.Replica}}";
    let rendered = |object| template(text, object).render("run", 4, 1).unwrap();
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
fn templated_namespace_is_not_treated_as_explicit() {
    let text = "metadata: {name: a-{{.Iteration}}, namespace: there}\n---\nmetadata:\n  namespace: {{.place}}\n";
    let template = template(text, serde_json::json!({"inputVars": {"place": "filled"}}));
    let documents = template.documents("run", 0, 1).unwrap();
    assert_eq!(template.explicit_namespace(0, &documents[0]), "there");
    assert_eq!(documents[1]["metadata"]["namespace"], "filled");
    assert_eq!(template.explicit_namespace(1, &documents[1]), "");
}

#[test]
fn warns_about_documents_kube_burner_would_skip() {
    let warning_for = |text: &str| {
        template(text, serde_json::json!({"inputVars": {"all": [1, 2, 3]}}))
            .extra_documents_warning()
    };
    assert_eq!(warning_for("---\na: 1\n---\nb: {{.Replica}}\n"), None);
    for (text, expected) in [
        ("a: 1\n---\n# no more\n---\nb: 2\n", "has 2 documents"),
        (
            "{{range .all}}a: {{.}}\nb: 1\n---\n{{end}}",
            "has 3 documents",
        ),
    ] {
        let warning = warning_for(text).unwrap();
        assert!(
            warning.contains(expected) && warning.contains("only 1"),
            "{warning}"
        );
    }
}
