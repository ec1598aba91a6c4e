//! Compares parsed values with the output of `sigs.k8s.io/yaml` 1.6 and `gopkg.in/yaml.v3` 3.0.1 for the same texts,
//! which is recorded in `go-yaml.json`.

use serde_json::Value;
use yaml::{Node, Rules, find_duplicate_key};

/// Go rejects these texts. This crate accepts them, because their meaning is unambiguous.
const ACCEPTED_UNLIKE_GO: [&str; 3] = [
    "a: \"\\x41\\u0041\\/\\e\"",
    "a: \"\\ud83d\\ude00\"",
    "\ta: b",
];
const NOT_COMPARED: &str = "not compared";

#[test]
fn parsed_values_match_go_yaml_libraries() {
    let cases: Vec<Value> = serde_json::from_str(include_str!("go-yaml.json")).unwrap();
    assert!(cases.len() > 200);
    let mut mismatches = Vec::new();
    for case in &cases {
        let text = case["text"].as_str().unwrap();
        for (rules, name) in [(Rules::Kubernetes, "kubernetes"), (Rules::Go, "go")] {
            let ours = Node::parse_first(text, rules).and_then(|node| node.to_json());
            let is_same = match (&ours, case.get(name)) {
                (_, Some(expected)) if expected == NOT_COMPARED => true,
                // JSON has one number type, but `serde_json` distinguishes integers from floats.
                (Ok(ours), Some(expected)) => {
                    normalise_numbers(ours) == normalise_numbers(expected)
                }
                (Ok(_), None) => {
                    ACCEPTED_UNLIKE_GO.contains(&text)
                        || name == "go" && find_duplicate_key(text).is_some()
                }
                (Err(_), expected) => expected.is_none(),
            };
            if !is_same {
                mismatches.push(format!(
                    "{text:?} {name}\n  ours: {ours:?}\n  Go's: {:?}",
                    case.get(name)
                ));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

fn normalise_numbers(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => {
            let float = number.as_f64().unwrap_or(f64::NAN);
            match float.fract() == 0.0 && float.abs() < 1e15 {
                true => Value::from(float as i64),
                false => value.clone(),
            }
        }
        Value::Array(items) => items.iter().map(normalise_numbers).collect(),
        Value::Object(fields) => {
            let fields = fields.iter();
            Value::Object(
                fields
                    .map(|(key, value)| (key.clone(), normalise_numbers(value)))
                    .collect(),
            )
        }
        _ => value.clone(),
    }
}
