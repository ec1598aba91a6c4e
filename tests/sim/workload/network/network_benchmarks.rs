//! Network benchmark tests that need no measurement program.

use kperf_tests::{kperf, plugin_build, report_assertions::metrics};
use serde_json::Value;

/// A third-party tool plugin, for a program that the host has no built-in support for.
#[test]
fn third_party_tool_plugin_parses_output() {
    let kperf = kperf!();
    let component = plugin_build::nuttcp();
    let component = component.to_str().unwrap();
    let inspected = kperf
        .run(&["plugin", "inspect", component])
        .assert_exit_code(0);
    assert!(
        inspected.stdout.contains("kperf:tool/tool"),
        "{}",
        inspected.stdout
    );
    let complete = kperf.write(
        "whole.txt",
        "megabytes=1470.5000 real_seconds=1.00 rate_Mbps=12356.5159 tx_cpu=44 rx_cpu=39 retrans=0 rtt_ms=0.10\n",
    );
    let parse = |file: &str| kperf.run(&["net", "parse", "--benchmark", component, file]);
    let output = parse(complete.to_str().unwrap()).assert_exit_code(0);
    let document: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["benchmark"], "nuttcp");
    assert_eq!(document["metrics"][0]["value"], 12_356_515_900.0);
    let truncated = kperf.write("cut.txt", "megabytes=1470.5000 real_sec");
    let output = parse(truncated.to_str().unwrap()).assert_exit_code(8);
    let document: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["error"]["class"], "truncated");
}

#[test]
fn net_parse_reports_usage_errors() {
    let kperf = kperf!();
    let file = kperf.write("out.txt", "x");
    let file = file.to_str().unwrap();
    let parse = |benchmark: &str, extra_args: &[&str], code: i32| {
        let mut arguments = vec!["net", "parse", "--benchmark", benchmark];
        arguments.extend(extra_args);
        kperf.run(&arguments).assert_exit_code(code)
    };
    parse("iperf9", &[file], 5).assert_stderr_contains(&["iperf9", "iperf3_tcp"]);
    parse("quorum-list", &[file], 2)
        .assert_stderr_contains(&["is a generator, not a network tool"]);
    parse("iperf3-tcp", &["none.txt"], 2).assert_stderr_contains(&["none.txt"]);
    parse("iperf3-tcp", &["--command", "iperf3 'x", file], 2)
        .assert_stderr_contains(&["unterminated quote"]);
    parse("iperf3-tcp", &["--timed-out", "--exit-code", "1", file], 2)
        .assert_stderr_contains(&["--exit-code"]);
    let output = parse("iperf3-tcp", &["--timed-out", file], 8);
    assert!(output.stdout.contains("\"timed_out\""), "{}", output.stdout);
}

#[test]
fn net_run_and_report_reject_invalid_arguments() {
    let kperf = kperf!();
    let run = |extra_args: &[&str], code: i32| {
        let mut arguments = vec!["net", "run", "--benchmark", "iperf3-tcp"];
        arguments.extend(extra_args);
        kperf.run(&arguments).assert_exit_code(code)
    };
    run(&["--workers", "1"], 2).assert_stderr_contains(&["--workers"]);
    run(&["--set", "durationSecond=1"], 2).assert_stderr_contains(&["durationSecond"]);
    run(&["--set", "durationSeconds=-1"], 2).assert_stderr_contains(&["durationSeconds"]);
    run(&["--vary", "streams"], 2).assert_stderr_contains(&["--vary streams"]);
    run(&["--vary", "streams=1,1"], 2)
        .assert_stderr_contains(&["--vary streams", "duplicate value 1"]);
    run(&["--vary", "streams=1", "--vary", "streams=2"], 2)
        .assert_stderr_contains(&["varied twice"]);
    run(&["--vary", "streams=1,2", "--set", "streams=4"], 2)
        .assert_stderr_contains(&["--vary streams"]);
    run(&["--vary", "streams=1,,2"], 2).assert_stderr_contains(&["empty value"]);
    run(&["--threshold", "nonsense"], 2).assert_stderr_contains(&["--threshold"]);
    run(&["--tolerance", "pod like host"], 2)
        .assert_stderr_contains(&["`within` is missing", "PATH [METRIC] within N% of PATH"]);
    run(&["--tolerance", "loopback6 within 10% of loopback"], 2)
        .assert_stderr_contains(&["`loopback6`", "--path"]);
    run(&["--path", "pod"], 2).assert_stderr_contains(&["`pod`", "loopback and loopback6"]);
    run(&["--results", "no-directory/r.json"], 2)
        .assert_stderr_contains(&["--results", "no-directory/r.json"]);
    run(&["--allow", "iperf3"], 2)
        .assert_stderr_contains(&["--allow", "`iperf3` is already allowed"]);
    run(&["--pairs", "next-door"], 2).assert_stderr_contains(&[
        "next-door",
        "same-node",
        "other-zone",
    ]);
    run(&["--pairs", "other-node"], 2).assert_stderr_contains(&[
        "no worker pair",
        "selected pairs other-node",
        "2 same-node",
    ]);
    run(&["--client-node", "nowhere"], 2)
        .assert_stderr_contains(&["client node `nowhere`", "(available: "]);
    run(&["--server-worker", "worker-3"], 2)
        .assert_stderr_contains(&["`worker-3`", "worker-1, worker-2"]);
    run(
        &["--client-worker", "worker-1", "--server-worker", "worker-1"],
        2,
    )
    .assert_stderr_contains(&["no worker pair"]);
    let report = |extra_args: &[&str], code: i32| {
        kperf
            .run(&[&["net", "report"], extra_args].concat())
            .assert_exit_code(code)
    };
    report(&["none.json"], 2).assert_stderr_contains(&["none.json"]);
    kperf.write("words.json", "words");
    report(&["words.json"], 2).assert_stderr_contains(&["words.json", "invalid results file"]);
    kperf.write("empty.json", "{\"results\": []}");
    report(&["empty.json"], 2).assert_stderr_contains(&["empty.json", "no measurements"]);
    kperf
        .run(&["net", "run", "--benchmark", "quorum-list"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["not a network tool"]);
}

/// After Ctrl-C while waiting for workers, the report has no measurements and the results file records the stop.
#[test]
fn orchestrator_interrupted_before_first_task_writes_results() {
    let kperf = kperf!();
    kperf.write("config.yaml", "benchmark: iperf3-tcp\n");
    let mut orchestrator = kperf.start(&[
        "net",
        "orchestrator",
        "--config",
        "config.yaml",
        "--listen",
        "127.0.0.1:0",
        "--tls",
        "tls",
        "--state",
        "state",
        "--workers",
        "2",
        "--timeout",
        "2m",
        "--results",
        "results.json",
        "--output",
        "json=r.json",
    ]);
    // Port 0 selects any free port, so the orchestrator must print the actual port.
    orchestrator.wait_for_stderr_line("the listening port", |line| {
        let parts = line.split_once("listening on 127.0.0.1:");
        parts.is_some_and(|(_, port)| port.trim().parse::<u16>().is_ok_and(|port| port > 0))
    });
    orchestrator.wait_for_stderr("0 of 2 workers");
    orchestrator.interrupt();
    let _ = orchestrator.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert!(metrics(&report, "network_success").is_empty());
    assert_eq!(kperf.json("results.json")["end"], "stopped");
}
