//! Network benchmark tests that need no measurement program.

use kperf_tests::{kperf, plugin, report::metrics};
use serde_json::Value;

/// A third-party tool plugin, for a program that the host has no built-in support for.
#[test]
fn a_third_partys_tool() {
    let kperf = kperf!();
    let component = plugin::nuttcp();
    let component = component.to_str().unwrap();
    let inspected = kperf.run(&["plugin", "inspect", component]).expect(0);
    assert!(
        inspected.stdout.contains("kperf:tool/tool"),
        "{}",
        inspected.stdout
    );
    let whole = kperf.write(
        "whole.txt",
        "megabytes=1470.5000 real_seconds=1.00 rate_Mbps=12356.5159 tx_cpu=44 rx_cpu=39 retrans=0 rtt_ms=0.10\n",
    );
    let parse = |file: &str| kperf.run(&["net", "parse", "--benchmark", component, file]);
    let ran = parse(whole.to_str().unwrap()).expect(0);
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(document["benchmark"], "nuttcp");
    assert_eq!(document["metrics"][0]["value"], 12_356_515_900.0);
    let cut = kperf.write("cut.txt", "megabytes=1470.5000 real_sec");
    let ran = parse(cut.to_str().unwrap()).expect(8);
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(document["error"]["class"], "truncated");
}

#[test]
fn mistakes_are_said() {
    let kperf = kperf!();
    let file = kperf.write("out.txt", "x");
    let file = file.to_str().unwrap();
    let parse = |benchmark: &str, more: &[&str], code: i32| {
        let mut arguments = vec!["net", "parse", "--benchmark", benchmark];
        arguments.extend(more);
        kperf.run(&arguments).expect(code)
    };
    parse("iperf9", &[file], 5).says(&["iperf9", "iperf3_tcp"]);
    parse("quorum-list", &[file], 2).says(&["is a generator, not a tool"]);
    parse("iperf3-tcp", &["none.txt"], 2).says(&["none.txt"]);
    parse("iperf3-tcp", &["--command", "iperf3 'x", file], 2).says(&["unterminated quote"]);
    parse("iperf3-tcp", &["--timed-out", "--exit-code", "1", file], 2).says(&["--exit-code"]);
    let ran = parse("iperf3-tcp", &["--timed-out", file], 8);
    assert!(ran.stdout.contains("\"timed_out\""), "{}", ran.stdout);
}

#[test]
fn mistakes_of_a_network_run_are_said() {
    let kperf = kperf!();
    let run = |more: &[&str], code: i32| {
        let mut arguments = vec!["net", "run", "--benchmark", "iperf3-tcp"];
        arguments.extend(more);
        kperf.run(&arguments).expect(code)
    };
    run(&["--workers", "1"], 2).says(&["--workers"]);
    run(&["--set", "durationSecond=1"], 2).says(&["durationSecond"]);
    run(&["--set", "durationSeconds=-1"], 2).says(&["durationSeconds"]);
    run(&["--vary", "streams"], 2).says(&["--vary streams"]);
    run(&["--vary", "streams=1,1"], 2).says(&["--vary streams", "duplicate value 1"]);
    run(&["--vary", "streams=1", "--vary", "streams=2"], 2).says(&["varied twice"]);
    run(&["--vary", "streams=1,2", "--set", "streams=4"], 2).says(&["--vary streams"]);
    run(&["--vary", "streams=1,,2"], 2).says(&["empty value"]);
    run(&["--threshold", "nonsense"], 2).says(&["--threshold"]);
    run(&["--tolerance", "pod like host"], 2)
        .says(&["`within` is missing", "PATH [METRIC] within N% of PATH"]);
    run(&["--tolerance", "loopback6 within 10% of loopback"], 2).says(&["`loopback6`", "--path"]);
    run(&["--path", "pod"], 2).says(&["`pod`", "loopback and loopback6"]);
    run(&["--results", "no-directory/r.json"], 2).says(&["--results", "no-directory/r.json"]);
    run(&["--allow", "iperf3"], 2).says(&["--allow", "`iperf3` is already allowed"]);
    run(&["--pairs", "next-door"], 2).says(&["next-door", "same-node", "other-zone"]);
    run(&["--pairs", "other-node"], 2).says(&[
        "no pair",
        "selected pairs other-node",
        "2 same-node",
    ]);
    run(&["--client-node", "nowhere"], 2).says(&["client node `nowhere`", "(available: "]);
    run(&["--server-worker", "worker-3"], 2).says(&["`worker-3`", "worker-1, worker-2"]);
    run(
        &["--client-worker", "worker-1", "--server-worker", "worker-1"],
        2,
    )
    .says(&["no pair"]);
    let report =
        |more: &[&str], code: i32| kperf.run(&[&["net", "report"], more].concat()).expect(code);
    report(&["none.json"], 2).says(&["none.json"]);
    kperf.write("words.json", "words");
    report(&["words.json"], 2).says(&["words.json", "invalid results file"]);
    kperf.write("empty.json", "{\"results\": []}");
    report(&["empty.json"], 2).says(&["empty.json", "no tasks"]);
    kperf
        .run(&["net", "run", "--benchmark", "quorum-list"])
        .expect(2)
        .says(&["not a tool"]);
}

/// After Ctrl-C while waiting for workers, the report has no measurements and the results file records the stop.
#[test]
fn stopped_before_the_first_task() {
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
    orchestrator.until_line("the listening port", |line| {
        let said = line.split_once("listening on 127.0.0.1:");
        said.is_some_and(|(_, port)| port.trim().parse::<u16>().is_ok_and(|port| port > 0))
    });
    orchestrator.until_says("0 of 2 workers");
    orchestrator.interrupt();
    let _ = orchestrator.end().expect(130);
    let report = kperf.json("r.json");
    assert!(metrics(&report, "network_success").is_empty());
    assert_eq!(kperf.json("results.json")["end"], "stopped");
}
