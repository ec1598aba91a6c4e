use kperf_network::{Reading, TaskKey, TaskRecord, ToolError};

use super::*;

fn run(errors: [Option<ToolError>; 2]) -> NetworkRun {
    let task = |(sample, error)| TaskRecord {
        state: TaskState::Done,
        error,
        ..TaskRecord::pending(TaskKey {
            client: "a".to_owned(),
            server: "b".to_owned(),
            path: "pod".to_owned(),
            variant: String::new(),
            sample,
        })
    };
    NetworkRun {
        restored_tasks: 0,
        criteria: kperf_network::StoredCriteria::default(),
        benchmark: "iperf3-tcp".to_owned(),
        main_metric: String::new(),
        workers: Vec::new(),
        lost: vec!["c".to_owned()],
        tasks: (1..).zip(errors).map(task).collect(),
        end: RunEnd::Complete,
    }
}

#[test]
fn summary_excludes_failed_tasks_from_done_count() {
    let run = run([None, Some(ToolError::new("malformed", "x"))]);
    assert_eq!(summarise(&run), "1 of 2 tasks done; lost workers: c");
}

#[test]
fn reduced_results_file_omits_raw_output_of_tasks_with_readings() {
    let mut run = run([None, Some(ToolError::new("malformed", "x"))]);
    for task in &mut run.tasks {
        task.stdout = "wordy ".repeat(100);
        task.stderr = "more".to_owned();
    }
    run.tasks[0].readings.push(Reading {
        name: "bandwidth_bits_per_second".to_owned(),
        value: 1.0,
        unit: "bits-per-second".to_owned(),
        labels: Default::default(),
    });
    let full = ResultsFile::from_run(&run).to_bytes();
    assert_eq!(ResultsFile::parse(&full).unwrap().to_run().tasks, run.tasks);
    let reduced = ResultsFile::from_run(&run)
        .without_parsed_outputs()
        .to_bytes();
    let tasks = ResultsFile::parse(&reduced).unwrap().to_run().tasks;
    assert_eq!(tasks[0].readings, run.tasks[0].readings);
    assert!(tasks[0].stdout.is_empty() && tasks[0].stderr.is_empty());
    assert!(tasks[0].clipped);
    // A task without readings retains its output, which explains the failure.
    assert_eq!(tasks[1], run.tasks[1]);
}
