//! Accessors and assertions for JSON reports.

use std::path::Path;

use serde_json::Value;

use crate::repo_root;

/// Asserts that a report conforms to the current report schema.
#[track_caller]
pub fn assert_matches_schema(report: &Value) {
    assert_matches_schema_file(
        &repo_root().join("sdk/report/report-v1.schema.json"),
        report,
    );
}

/// Asserts that a report conforms to the schema in the given file.
#[track_caller]
pub fn assert_matches_schema_file(schema: &Path, report: &Value) {
    let schema = std::fs::read_to_string(schema).expect("cannot read the schema");
    let schema: Value = serde_json::from_str(&schema).expect("the schema is not valid JSON");
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler
        .add_resource("report", schema)
        .expect("cannot add the schema");
    let index = compiler
        .compile("report", &mut schemas)
        .expect("cannot compile the schema");
    if let Err(error) = schemas.validate(report, index) {
        panic!("{error:#}");
    }
}

/// Returns the distribution with the given name.
#[must_use]
#[track_caller]
pub fn distribution<'a>(report: &'a Value, name: &str) -> &'a Value {
    let distributions = report["distributions"].as_array().expect("distributions");
    let found = distributions
        .iter()
        .find(|distribution| distribution["name"] == name);
    found.unwrap_or_else(|| panic!("no distribution {name} in {distributions:#?}"))
}

/// Returns the value of the metric with the given name and labels. Names may contain hyphens, as in thresholds.
#[must_use]
pub fn metric(report: &Value, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
    let name = name.replace('-', "_");
    let metrics = report["metrics"].as_array().expect("metrics");
    metrics
        .iter()
        .find(|metric| {
            metric["name"] == name.as_str()
                && labels
                    .iter()
                    .all(|(key, value)| metric["labels"][key] == *value)
        })
        .and_then(|metric| metric["value"].as_f64())
}

/// Returns all metrics with the given name.
#[must_use]
pub fn metrics<'a>(report: &'a Value, name: &str) -> Vec<&'a Value> {
    let metrics = report["metrics"].as_array().expect("metrics");
    metrics
        .iter()
        .filter(|metric| metric["name"] == name)
        .collect()
}

/// Returns the message of the first finding with the given code.
#[must_use]
pub fn finding<'a>(report: &'a Value, code: &str) -> Option<&'a str> {
    let findings = report["findings"].as_array().expect("findings");
    findings
        .iter()
        .find(|finding| finding["code"] == code)
        .and_then(|finding| finding["message"].as_str())
}

/// Returns the table of an experiment, or null if the report has none.
#[must_use]
pub fn experiment_table(report: &Value) -> Value {
    report["documents"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|document| document["name"] == "experiment")
        .and_then(|document| serde_json::from_str(document["text"].as_str()?).ok())
        .unwrap_or_default()
}
