use super::*;
use net::{
    Address, NetworkRun, Reading, RunEnd, TaskKey, TaskRecord, TaskState, ToolError, WorkerInfo,
};

fn run(workers: usize, samples: u32) -> NetworkRun {
    let name = |number: usize| format!("w{number}");
    let workers: Vec<_> = (0..workers)
        .map(|number| WorkerInfo {
            name: name(number),
            addresses: vec![Address {
                path: "pod".to_owned(),
                host: "10.0.0.1".to_owned(),
            }],
            hostname: format!("n{}", number / 2),
            zone: "z".to_owned(),
            network_namespace: String::new(),
        })
        .collect();
    let selection = net::Selection::default();
    let tasks = net::schedule_tasks(&workers, &selection, &[String::new()], samples)
        .into_iter()
        .map(|key| {
            let mut record = TaskRecord::pending(key);
            record.state = TaskState::Done;
            record.readings.push(Reading {
                name: "bandwidth".to_owned(),
                value: 9e9 + f64::from(record.key.sample) * 1e9,
                unit: "bits-per-second".to_owned(),
                labels: Default::default(),
            });
            record
        })
        .collect();
    NetworkRun {
        benchmark: "b".to_owned(),
        main_metric: "bandwidth".to_owned(),
        workers,
        lost: Vec::new(),
        tasks,
        end: RunEnd::Complete,
    }
}

#[test]
fn matrix_shows_confidence_intervals_failures_and_nodes() {
    let mut run = run(3, 2);
    for task in &mut run.tasks {
        let TaskKey { client, server, .. } = &task.key;
        let (client, server) = (client.as_str(), server.as_str());
        let all_fail = (client, server) == ("w0", "w1");
        if all_fail || (client, server) == ("w1", "w2") && task.key.sample == 2 {
            task.readings.clear();
            task.state = TaskState::Failed;
            task.error = Some(ToolError::new("server_busy", "busy"));
        }
    }
    let text = render_tables(&run).into_text();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(
        lines,
        [
            "network: b bandwidth by pod: mean of 2 samples ±95 % confidence interval",
            "client \\ server                w0                w1                      w2",
            "  w0                            -       server_busy        10.5 ±6.4 Gbit/s",
            "  w1             10.5 ±6.4 Gbit/s                 -  10.0 Gbit/s (1 failed)",
            "  w2             10.5 ±6.4 Gbit/s  10.5 ±6.4 Gbit/s                       -",
            "",
            "  w0  on n0 in z",
            "  w1  on n0 in z",
            "  w2  on n1 in z",
            "",
        ]
    );
}

#[test]
fn wide_matrix_falls_back_to_list_of_pairs() {
    let text = render_tables(&run(20, 1)).into_text();
    assert_eq!(text.matches(" → ").count(), 380);
    assert!(text.contains("w3 → w19  10.0 Gbit/s\n"), "{text}");
}
