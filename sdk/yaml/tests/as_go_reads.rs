//! Compares parsed values with the output of `sigs.k8s.io/yaml` 1.6 and `gopkg.in/yaml.v3` 3.0.1 for the same texts,
//! which is recorded in `go-yaml.json`.

use serde_json::Value;
use yaml::{Node, Rules, key_twice};

/// Go rejects these texts. This crate accepts them, because their meaning is unambiguous.
const TAKEN_HERE: [&str; 3] = [
    "a: \"\\x41\\u0041\\/\\e\"",
    "a: \"\\ud83d\\ude00\"",
    "\ta: b",
];
const NOT_COMPARED: &str = "not compared";

#[test]
fn values_are_those_of_go() {
    let cases: Vec<Value> = serde_json::from_str(include_str!("go-yaml.json")).unwrap();
    assert!(cases.len() > 200);
    let mut wrong = Vec::new();
    for case in &cases {
        let text = case["text"].as_str().unwrap();
        for (rules, name) in [(Rules::Kubernetes, "kubernetes"), (Rules::Go, "go")] {
            let ours = Node::first(text, rules).and_then(|node| node.value());
            let is_same = match (&ours, case.get(name)) {
                (_, Some(gos)) if gos == NOT_COMPARED => true,
                // JSON has one number type, but `serde_json` distinguishes integers from floats.
                (Ok(ours), Some(gos)) => as_floats(ours) == as_floats(gos),
                (Ok(_), None) => {
                    TAKEN_HERE.contains(&text) || name == "go" && key_twice(text).is_some()
                }
                (Err(_), gos) => gos.is_none(),
            };
            if !is_same {
                wrong.push(format!(
                    "{text:?} {name}\n  ours: {ours:?}\n  Go's: {:?}",
                    case.get(name)
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn as_floats(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => {
            let float = number.as_f64().unwrap_or(f64::NAN);
            match float.fract() == 0.0 && float.abs() < 1e15 {
                true => Value::from(float as i64),
                false => value.clone(),
            }
        }
        Value::Array(items) => items.iter().map(as_floats).collect(),
        Value::Object(fields) => {
            let fields = fields.iter();
            Value::Object(
                fields
                    .map(|(key, value)| (key.clone(), as_floats(value)))
                    .collect(),
            )
        }
        _ => value.clone(),
    }
}
