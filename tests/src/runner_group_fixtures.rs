//! Helpers for runner group tests, with runners as either processes or pods.

use std::{fs, path::PathBuf};

use serde_json::Value;

use crate::{
    Kperf, plugin_build, repo_root,
    report_assertions::{metric, metrics},
};

/// Copies the example that mixes kperf requests with a third-party generator into the test directory, applying `edit`.
pub fn write_mixed_example(kperf: &Kperf, edit: impl Fn(String) -> String) -> PathBuf {
    let example = repo_root().join("examples/runner-groups/mixed.yaml");
    let text = fs::read_to_string(example).unwrap();
    let path = "../plugin-third-party/target/wasm32-wasip2/release/hot_configmaps.wasm";
    assert!(text.contains(path));
    let text = text.replace(path, plugin_build::hot_configmaps().to_str().unwrap());
    kperf.write("mixed.yaml", &edit(text))
}

/// Asserts that a merged report has each runner's start offset from the earliest runner, and the start skew.
#[track_caller]
pub fn assert_start_offsets(report: &Value, runner_count: usize) {
    let offsets: Vec<f64> = metrics(report, "runner_start_offset")
        .iter()
        .map(|metric| metric["value"].as_f64().unwrap())
        .collect();
    assert_eq!(offsets.len(), runner_count, "{:#}", report["metrics"]);
    assert!(offsets.contains(&0.0), "{offsets:?}");
    assert!(metric(report, "start_skew", &[]).is_some(), "{report:#}");
}

/// A runner that runs as a local process.
#[derive(Debug)]
pub struct RunnerProcess {
    pub pid: u32,
    /// The runner's name in its group (`--name`).
    pub name: String,
    /// The store through which the runners coordinate (`--store`).
    pub store: String,
}

/// Finds the runner processes whose name starts with `name_prefix`.
#[must_use]
pub fn find_runner_processes(name_prefix: &str) -> Vec<RunnerProcess> {
    let mut runners = Vec::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|pid| pid.parse().ok()) else {
            continue;
        };
        let Ok(cmdline) = fs::read(entry.path().join("cmdline")) else {
            continue;
        };
        let args: Vec<String> = cmdline
            .split(|byte| *byte == 0)
            .map(|arg| String::from_utf8_lossy(arg).into_owned())
            .collect();
        let is_runner = args.windows(2).any(|pair| pair == ["runner", "pod"]);
        let flag = |flag: &str| {
            let pair = args.windows(2).find(|pair| pair[0] == flag);
            pair.map(|pair| pair[1].clone()).unwrap_or_default()
        };
        let (name, store) = (flag("--name"), flag("--store"));
        if is_runner && name.starts_with(name_prefix) {
            runners.push(RunnerProcess { pid, name, store });
        }
    }
    runners
}
