use serde_json::json;

use super::*;
use crate::{benchmark_tool::ToolError, results_file::tests::sample_run};

#[test]
fn run_round_trips_through_results_file() {
    let mut run = sample_run();
    let last = run.tasks.last_mut().unwrap();
    last.state = TaskState::TimedOut;
    last.readings.clear();
    last.error = Some(ToolError::new("timed_out", "timed out"));
    last.signal = "SIGTERM".to_owned();
    last.exit_code = None;
    last.clipped = true;
    last.stderr = "error output".to_owned();
    last.server_host = "10.0.0.2".to_owned();
    last.server_ended = "exited with 1".to_owned();
    last.started_unix_ms = Some(1_000);
    last.ended_unix_ms = Some(2_000);
    last.elapsed_ns = Some(7);
    run.end = RunEnd::Deadline;
    run.workers[0].network_namespace = "net:[1]".to_owned();
    let text = serde_json::to_string(&ResultsFile::from_run(&run)).unwrap();
    let file: ResultsFile = serde_json::from_str(&text).unwrap();
    assert!(!file.is_foreign());
    assert_eq!(file.to_run(), run);
}

#[test]
fn empty_run_round_trips_through_results_file() {
    let mut run = sample_run();
    run.tasks.clear();
    let file = ResultsFile::from_run(&run);
    assert!(!file.is_foreign());
    assert_eq!(file.to_run(), run);
}

#[test]
fn derives_workers_and_samples_from_another_tools_results_file() {
    let endpoint = |name: &str, node: &str| {
        json!({"worker": name, "ip": "10.0.0.1", "idle": true,
            "vm": {"hostname": node, "availability_zone": "z"}})
    };
    let task = |client: &str, server: &str| {
        json!({"output": "words", "task": {"command": "qperf", "args": ["x"], "task_options": {"timeout_seconds": 5},
            "status": 3, "client": endpoint(client, "n1"), "server": endpoint(server, "n2")}})
    };
    let file: ResultsFile = serde_json::from_value(
        json!({"results": [task("a", "b"), task("b", "a"), task("a", "b")]}),
    )
    .unwrap();
    assert!(file.is_foreign());
    let run = file.to_run();
    let names: Vec<_> = run.workers.iter().map(|worker| &*worker.name).collect();
    assert_eq!(names, ["a", "b"]);
    assert_eq!(run.workers[0].hostname, "n1");
    let samples: Vec<_> = run.tasks.iter().map(|task| task.key.sample).collect();
    assert_eq!(samples, [1, 1, 2]);
    assert_eq!(run.tasks[0].limit_ms, 5_000);
}
