//! Edited copies of stored reports, which cost far less than runs.

use std::fs;

use kperf_tests::{Kperf, repo_root};
use serde_json::{Value, json};

/// The number of runs of each version.
const REPETITIONS: usize = 5;

/// Reads a report from `tests/data/summary`.
pub(super) fn read(name: &str) -> Value {
    let path = repo_root().join(format!("tests/data/summary/{name}.json"));
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Returns a load without thresholds, errors or send lag, whose latencies are `factor` times those of the other copies.
fn scaled_load(run_id: &str, factor: f64) -> Value {
    let mut report = read("load");
    report["run_id"] = json!(run_id);
    report["thresholds"] = json!([]);
    report["answer"] = json!({"outcome": "measured", "message": ""});
    report["findings"] = json!([]);
    report["phases"][0]["metrics"] = json!([]);
    edit_series(&mut report, factor);
    report
}

/// Removes the errors and scales the percentiles. Also removes the full histograms, which would contradict them.
fn edit_series(value: &mut Value, factor: f64) {
    if value.get("succeeded").is_some() {
        value["sent"] = value["succeeded"].clone();
        value["failed"] = json!(0);
        value["errors"] = json!({});
    }
    match value {
        Value::Object(histogram) if histogram.contains_key("percentiles_ns") => {
            histogram.insert("hdr_v2_deflate_base64".to_owned(), json!(""));
            for ns in histogram["percentiles_ns"]
                .as_object_mut()
                .unwrap()
                .values_mut()
            {
                *ns = json!((ns.as_f64().unwrap() * factor) as u64);
            }
        }
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| edit_series(field, factor)),
        Value::Array(items) => items.iter_mut().for_each(|item| edit_series(item, factor)),
        _ => {}
    }
}

/// Writes interleaved runs to `a/` and `b/`, with the label `version`. The runs in `b/` are `slowdown` times slower.
/// The latencies of each version vary by up to `noise`, where 0.1 is 10%.
pub(super) fn write_versions(kperf: &Kperf, slowdown: f64, noise: f64, edit: impl Fn(&mut Value)) {
    let deviations: [f64; REPETITIONS] = [0.0, -1.0, 1.0, 0.5, -0.5];
    for (repetition, deviation) in deviations.into_iter().enumerate() {
        for (side, (version, factor)) in [("a", 1.0), ("b", slowdown)].into_iter().enumerate() {
            let name = format!("{version}/{repetition}");
            let factor = factor * (1.0 + noise).powf(deviation);
            let mut report = scaled_load(&name.replace('/', "-"), factor);
            report["start_unix_us"] = json!(2 * repetition + side);
            report["labels"] = json!({"version": version});
            edit(&mut report);
            kperf.write(&format!("{name}.json"), &report.to_string());
        }
    }
}
