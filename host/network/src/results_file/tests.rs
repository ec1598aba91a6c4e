use serde_json::{Value, json};

use super::*;
use crate::{task::TaskKey, task_order::Address};

pub(crate) fn sample_run() -> NetworkRun {
    let worker = |name: &str, ip: &str| WorkerInfo {
        name: name.to_owned(),
        addresses: vec![Address {
            path: "pod".to_owned(),
            host: ip.to_owned(),
        }],
        hostname: format!("node-{name}"),
        zone: "z".to_owned(),
        ..WorkerInfo::default()
    };
    let mut tasks = Vec::new();
    for (sample, value) in [(1, 9.0), (2, 11.0)] {
        let mut record = TaskRecord::pending(TaskKey {
            client: "a".to_owned(),
            server: "b".to_owned(),
            path: "pod".to_owned(),
            variant: String::new(),
            sample,
        });
        record.program = "iperf3".to_owned();
        record.arguments = vec!["-c".to_owned(), "10.0.0.2".to_owned()];
        record.limit_ms = 17_500;
        record.stdout = "{}".to_owned();
        record.exit_code = Some(0);
        record.readings = vec![Reading {
            name: "bandwidth_bits_per_second".to_owned(),
            value,
            unit: "bits-per-second".to_owned(),
            labels: Default::default(),
        }];
        record.finish(TaskState::Done, None);
        tasks.push(record);
    }
    NetworkRun {
        restored_tasks: 0,
        criteria: crate::StoredCriteria::default(),
        benchmark: "iperf3_tcp".to_owned(),
        main_metric: "bandwidth_bits_per_second".to_owned(),
        workers: vec![worker("a", "10.0.0.1"), worker("b", "10.0.0.2")],
        lost: vec!["b".to_owned()],
        tasks,
        end: RunEnd::Complete,
    }
}

#[test]
fn serialises_standard_fields_and_extensions() {
    let file = serde_json::to_value(ResultsFile::from_run(&sample_run())).unwrap();
    let first = &file["results"][0];
    assert_eq!(first["output"], "{}");
    assert_eq!(
        first["task"],
        json!({
            "command": "iperf3",
            "args": ["-c", "10.0.0.2"],
            "task_options": {"timeout_seconds": 18},
            "status": 4,
            "client": {
                "worker": "a", "ip": "10.0.0.1", "idle": true,
                "vm": {"hostname": "node-a", "availability_zone": "z"},
            },
            "server": {
                "worker": "b", "ip": "10.0.0.2", "idle": false,
                "vm": {"hostname": "node-b", "availability_zone": "z"},
            },
        })
    );
    assert_eq!(first["same_node"], false);
    assert_eq!(first["placement"], "same-zone");
    assert_eq!(file["summaries"][0]["mean"], 10.0);
    assert_eq!(file["summaries"][0]["samples"], 2);
    assert!(file["summaries"][0]["ci95"].as_f64().unwrap() > 12.0);
}

#[test]
fn write_round_trips_and_leaves_no_temporary_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(RESULTS_FILE);
    let file = ResultsFile::from_run(&sample_run());
    file.write(&path).unwrap();
    assert_eq!(ResultsFile::read(&path).unwrap(), file);
    let names: Vec<_> = fs::read_dir(directory.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names, [RESULTS_FILE]);
}

#[test]
fn reads_results_file_without_kperf_host_extension_fields() {
    let endpoint = json!({"worker": "w", "ip": "10.0.0.1", "idle": true,
        "vm": {"hostname": "n", "availability_zone": ""}});
    let old: Value = json!({"results": [{"output": "both streams", "task": {
        "command": "qperf", "args": null, "task_options": {"timeout_seconds": 5}, "status": 42,
        "client": endpoint, "server": endpoint}}]});
    let file: ResultsFile = serde_json::from_value(old).unwrap();
    let result = &file.results[0];
    assert_eq!(result.stderr, None);
    let output = result.tool_output();
    assert_eq!((&*output.stdout, output.exit_code), ("both streams", None));
    assert!(!output.timed_out);
}
