use super::*;
use serde_json::json;

#[test]
fn matches_keys_case_insensitively_and_records_unknown_keys() {
    let value = json!({
        "Identifier": "a", "identifier": "b", "PARAMS": {"x": 1}, "gone": null, "extra": 1
    });
    let mut fields = Fields::new(&value, "steps[0]").unwrap();
    assert_eq!(fields.required_string("identifier").unwrap(), "b");
    assert_eq!(fields.object("params").unwrap()["x"], 1);
    assert_eq!(fields.count("gone").unwrap(), None);
    let mut unknown = UnknownKeys::default();
    fields.finish(&mut unknown);
    unknown.0.sort();
    assert_eq!(unknown.0, ["steps[0].Identifier", "steps[0].extra"]);
}

#[test]
fn invalid_value_errors_include_field_path() {
    let value = json!({"n": -1, "d": "5", "l": {}, "f": 0});
    let mut fields = Fields::new(&value, "namespace").unwrap();
    for message in [
        fields.count("n").unwrap_err().message,
        fields.duration_ns("d").unwrap_err().message,
        fields.list("l").unwrap_err().message,
        fields.rate("f").unwrap_err().message,
    ] {
        assert!(message.starts_with("test config, namespace."), "{message}");
    }
    assert!(Fields::new(&json!([]), "").is_err());
}

#[test]
fn accepts_whole_floats_and_quoted_scalars() {
    let value = json!({"n": 10.0, "s": "7", "b": "true", "h": 1.5});
    let mut fields = Fields::new(&value, "").unwrap();
    assert_eq!(fields.count("n").unwrap(), Some(10));
    assert_eq!(fields.count("s").unwrap(), Some(7));
    assert_eq!(fields.boolean("b").unwrap(), Some(true));
    assert!(fields.count("h").is_err());
}

#[test]
fn measurement_params_have_case_sensitive_keys_and_coerced_values() {
    let value = json!({"Threshold": "1s", "n": 2.7, "b": "True", "d": "-10s", "command": ["sleep", 1], "other": 1});
    let mut fields = Fields::from_params(value.as_object().unwrap(), "params");
    assert_eq!(fields.duration_ns("threshold").unwrap(), None);
    assert_eq!(fields.count("n").unwrap(), Some(2));
    assert_eq!(fields.boolean("b").unwrap(), Some(true));
    assert_eq!(fields.duration_ns("d").unwrap(), Some(1));
    assert_eq!(fields.strings("command").unwrap(), ["sleep", "1"]);
    fields.ignore_remaining();
    let mut unknown = UnknownKeys::default();
    fields.finish(&mut unknown);
    assert_eq!(unknown.0, ["params.Threshold"]);
}
