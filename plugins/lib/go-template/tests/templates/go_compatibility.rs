//! Compares our output with that of Go's `text/template` for the same templates and data, recorded in
//! `go-text-template.json`.

use go_template::{Functions, RenderOptions, Template};
use serde_json::Value;

/// Templates that Go renders but this crate rejects as not supported.
const NOT_SUPPORTED: [&str; 2] = ["{{0x1p4}}", "{{1i}}"];

#[test]
fn output_and_failures_match_go_text_template() {
    let table: Value = serde_json::from_str(include_str!("../go-text-template.json")).unwrap();
    let data = &table["data"];
    let mut mismatches = Vec::new();
    let cases = table["cases"].as_array().unwrap();
    assert!(cases.len() > 200);
    for case in cases {
        let text = case["template"].as_str().unwrap();
        let ours = Template::parse("case", text, &Functions::new())
            .and_then(|template| template.render(data, &RenderOptions::default()));
        let is_match = match (&ours, case["output"].as_str()) {
            (Ok(ours), Some(expected)) => ours == expected,
            (Err(_), None) => true,
            (Err(error), Some(_)) if NOT_SUPPORTED.contains(&text) => {
                error.message.contains("not supported")
            }
            _ => false,
        };
        if !is_match {
            mismatches.push(format!("{text:?}\n  ours: {ours:?}\n  Go's: {case}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
