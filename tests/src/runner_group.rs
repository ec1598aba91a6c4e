//! Helpers for runner group tests, with runners as either processes or pods.

use std::{fs, path::PathBuf};

use serde_json::Value;

use crate::{
    Kperf, plugin,
    report::{metric, metrics},
    repository,
};

/// Copies the example that mixes kperf requests with a third-party generator into the test directory, applying `edit`.
pub fn mixed(kperf: &Kperf, change: impl Fn(String) -> String) -> PathBuf {
    let example = repository().join("examples/runner-groups/mixed.yaml");
    let text = fs::read_to_string(example).unwrap();
    let path = "../plugin-third-party/target/wasm32-wasip2/release/hot_configmaps.wasm";
    assert!(text.contains(path));
    let text = text.replace(path, plugin::hot_configmaps().to_str().unwrap());
    kperf.write("mixed.yaml", &change(text))
}

/// Asserts that a merged report has each runner's start offset from the earliest runner, and the start skew.
#[track_caller]
pub fn starts(report: &Value, runners: usize) {
    let offsets: Vec<f64> = metrics(report, "runner_start_offset")
        .iter()
        .map(|metric| metric["value"].as_f64().unwrap())
        .collect();
    assert_eq!(offsets.len(), runners, "{:#}", report["metrics"]);
    assert!(offsets.contains(&0.0), "{offsets:?}");
    assert!(metric(report, "start_skew", &[]).is_some(), "{report:#}");
}

/// A runner that runs as a local process.
#[derive(Debug)]
pub struct Runner {
    pub id: u32,
    /// The runner's name in its group (`--name`).
    pub name: String,
    /// The store through which the runners coordinate (`--store`).
    pub store: String,
}

/// Finds the runner processes whose name starts with `name_prefix`.
#[must_use]
pub fn runners(begin: &str) -> Vec<Runner> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let Some(id) = entry.file_name().to_str().and_then(|id| id.parse().ok()) else {
            continue;
        };
        let Ok(line) = fs::read(entry.path().join("cmdline")) else {
            continue;
        };
        let words: Vec<String> = line
            .split(|byte| *byte == 0)
            .map(|word| String::from_utf8_lossy(word).into_owned())
            .collect();
        let is_runner = words.windows(2).any(|pair| pair == ["runner", "pod"]);
        let flag = |flag: &str| {
            let found = words.windows(2).find(|pair| pair[0] == flag);
            found.map(|pair| pair[1].clone()).unwrap_or_default()
        };
        let (name, store) = (flag("--name"), flag("--store"));
        if is_runner && name.starts_with(begin) {
            found.push(Runner { id, name, store });
        }
    }
    found
}
