use super::*;

#[test]
fn document_is_valid_json_in_kperf_key_order() {
    let run_info = RunInfo {
        description: "a \"quoted\" text".to_owned(),
        facts: vec![
            ("interval".to_owned(), json!("10s")),
            ("apiserver".to_owned(), json!("mine")),
        ],
        loads: Vec::new(),
        runners: Vec::new(),
    };
    let before = Some(BTreeMap::from([("10.0.0.1".to_owned(), 8)]));
    let text = render_document(
        &run_info.description,
        &json!({"count": 10}),
        "{\n  \"total\": 7\n}\n",
        &info(&run_info, (&before, &None)),
    );
    assert!(
        text.starts_with("{\n  \"description\": \"a \\\"quoted\\\" text\",\n  \"loadSpec\": {\n    \"count\": 10\n  },\n  \"result\": {\n    \"total\": 7\n  },\n"),
        "{text}"
    );
    let value: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(value["info"]["interval"], "10s");
    assert_eq!(value["info"]["benchmark/apiserver"], "mine");
    assert_eq!(value["info"]["apiserver"]["cores"]["before"]["10.0.0.1"], 8);
    assert_eq!(value["info"]["apiserver"]["cores"]["after"], Value::Null);
}
