//! An orchestrator and workers that are started manually, without a cluster.

use kperf_tests::{ChildProcess, Port, kperf, require_programs};

/// The orchestrator is killed during the run and restarted with the same arguments.
#[test]
#[ignore = "needs iperf3"]
fn orchestrator_resumes_from_journal_after_kill() {
    require_programs(&["iperf3"]);
    let kperf = kperf!();
    let (orchestrator_port, tool_port) = (Port::reserve().unwrap(), Port::reserve().unwrap());
    let listen = format!("[::1]:{}", orchestrator_port.number());
    kperf.write(
        "measurement.yaml",
        &format!(
            "benchmark: iperf3-tcp\nparameters: {{durationSeconds: 1, omitSeconds: 0, port: {}}}\n",
            tool_port.number()
        ),
    );
    let orchestrator_args = [
        "net",
        "orchestrator",
        "--config",
        "measurement.yaml",
        "--listen",
        &listen,
        "--tls",
        "certificates",
        "--state",
        "state",
        "--workers",
        "3",
        "--results",
        "results.json",
    ];
    let mut first = kperf.start(&orchestrator_args);
    first.wait_until("certificates", || {
        let key = kperf.path("certificates/worker.key");
        key.metadata()
            .map(|_| ())
            .map_err(|error| error.to_string())
    });
    let workers: Vec<ChildProcess> = (1..=3)
        .map(|number| {
            let name = format!("worker-{number}");
            let address = format!("host=127.0.0.{}", number + 1);
            let args = [
                "net",
                "worker",
                "--orchestrator",
                &listen,
                "--name",
                &name,
                "--node",
                &name,
                "--address",
                &address,
                "--tls",
                "certificates",
            ];
            kperf.start(&args)
        })
        .collect();
    first.wait_for_stderr("[3/6]");
    first.kill();
    // The finished tasks are in the journal. On a slow machine, more tasks may have finished before the kill.
    let journal = std::fs::read_to_string(kperf.path("state/journal.jsonl")).unwrap();
    let ended = journal.matches(r#""ended""#).count();
    assert!((2..6).contains(&ended), "{journal}");
    let second = kperf.start(&orchestrator_args).wait().assert_exit_code(0);
    // The restarted orchestrator does not repeat finished tasks.
    assert!(first.stderr().contains("[1/6]"));
    assert!(!second.stderr.contains("[1/6]"), "{}", second.stderr);
    let repeated = kperf.run(&orchestrator_args).assert_exit_code(0).text();
    assert!(
        repeated.contains("6 of 6 samples were not measured now"),
        "{repeated}"
    );
    assert!(!repeated.contains("disconnected"), "{repeated}");
    let results = kperf.json("results.json");
    let done = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|result| result["task"]["status"] == 4);
    assert_eq!(done.count(), 6, "{results:#}");
    for mut worker in workers {
        let _ = worker.wait().assert_exit_code(0);
    }
}
