use super::*;
use serde_json::json;

#[test]
fn renders_template_and_parses_first_yaml_document() {
    let read = |path: &str| match path {
        "t/a.yaml" => Ok("sum: {{AddInt .Nodes .more}}\nmissing: \"{{.CL2_NONE}}\"".to_owned()),
        "t/twice.yaml" => Ok("a: 1\nb: {c: 1, c: 2}\n".to_owned()),
        "t/two.yaml" => Ok("a: 1\n---\n---\nb: 2".to_owned()),
        _ => Err("file not found".to_owned()),
    };
    let variables = json!({"Nodes": 3}).as_object().unwrap().clone();
    let sources = Sources::new(Arc::new(read), "t", 1, variables);
    let extra_variables = json!({"more": 4}).as_object().unwrap().clone();
    let mut notes = Vec::new();
    let (document, _) = sources
        .document("a.yaml", &extra_variables, &mut notes)
        .unwrap();
    assert_eq!(document["sum"], 7);
    assert_eq!(notes.len(), 1, "{notes:?}");
    assert!(notes[0].contains("a.yaml:2:"), "{notes:?}");
    let (document, _) = sources
        .document("twice.yaml", &extra_variables, &mut notes)
        .unwrap();
    assert_eq!(document["b"]["c"], 2);
    assert_eq!(
        notes[1],
        "twice.yaml, when rendered: line 2, column 11: b: duplicate key \"c\"; the last value is used"
    );
    let (document, _) = sources
        .document("two.yaml", &extra_variables, &mut notes)
        .unwrap();
    assert_eq!(document, json!({"a": 1}));
    assert!(notes[2].contains("only the first is used"), "{notes:?}");
    let error = sources
        .document("none.yaml", &extra_variables, &mut notes)
        .unwrap_err();
    assert!(error.message.contains("t/none.yaml"), "{}", error.message);
}
