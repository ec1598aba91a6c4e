//! `compare` with the reports of real runs from before and after a server slowdown.

use std::{fs::Permissions, os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{Kperf, kperf, report_assertions::metric};

/// Runs a load `count` times against a simulator with this latency, and writes the reports to `directory`.
fn write_reports(kperf: &Kperf, directory: &str, latency: &str, count: u32) {
    for run in 0..count {
        let faults = format!("latency={latency}");
        let output = format!("json={directory}/{run}.json");
        // Few requests, so that the load generator is not saturated even on a busy machine.
        let args = "run --plugin stale_get --sim --total 40 --client 40 --sim-faults";
        let args: Vec<&str> = args.split(' ').collect();
        let _ = kperf
            .run(&[&args[..], &[&faults, "--output", &output]].concat())
            .assert_exit_code(0);
    }
}

#[test]
fn detects_latency_regression_and_improvement() {
    let kperf = kperf!();
    // A stall multiplies the latency of a fast run. With eight runs, the change is still significant after such a stall.
    write_reports(&kperf, "before", "200ms", 8);
    write_reports(&kperf, "after", "2s", 5);
    let args = [
        "compare",
        "before",
        "--markdown",
        "--output",
        "junit=c.xml",
        "--",
        "after",
    ];
    let compared = kperf.run(&args).assert_exit_code(3);
    for line in [
        "**regression: overall latency ",
        "(8 runs before, 5 after); mean latency (overall) +",
        "| API server",
        "| metric | before | after | change | confidence interval (corrected) | result |",
        "| load p50 | ",
    ] {
        assert!(
            compared.stdout.contains(line),
            "{line}: {}",
            compared.stdout
        );
    }
    let junit = std::fs::read_to_string(kperf.path("c.xml")).unwrap();
    let describes_change = junit.contains("load p50: ") && junit.contains("ms before, 2");
    assert!(
        describes_change && !junit.contains(", threshold "),
        "{junit}"
    );

    kperf
        .run(&["compare", "before", "--", "before"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["is listed both before and after"]);
    let reversed = kperf
        .run(&["compare", "after", "--", "before"])
        .assert_exit_code(0);
    assert!(
        reversed.stdout.contains("improvement"),
        "{}",
        reversed.stdout
    );
    kperf
        .run(&["compare", "before", "before/0.json", "--", "after"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["duplicate report for run"]);
    let args = ["compare", "before", "--tolerance", "100000%", "--", "after"];
    let _ = kperf.run(&args).assert_exit_code(0);
}

#[test]
fn rejects_invalid_reports_and_arguments() {
    let kperf = kperf!();
    kperf.write("a.json", "{}");
    for (args, expected) in [
        (
            &["compare", "a.json", "a.json"][..],
            "cannot read a report from a.json",
        ),
        (&["compare", "a.json"], "compare BEFORE… -- AFTER…"),
        (&["compare", "b.json", "a.json"], "b.json"),
        (
            &["compare", "a.json", "--", "a.json", "--markdown"],
            "--markdown: all arguments after `--` are treated as files; put flags before `--`",
        ),
        (
            &["compare", "a.json", "a.json", "--tolerance", "p980 1%"],
            "expected one of together, p50, p99",
        ),
    ] {
        kperf
            .run(args)
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}

/// Runs are not ordered by file name: the newest runs are in the directory that sorts first.
#[test]
fn history_flag_finds_first_regressed_run() {
    let kperf = kperf!();
    write_reports(&kperf, "z", "200ms", 3);
    write_reports(&kperf, "y", "200ms", 3);
    write_reports(&kperf, "x", "2s", 4);
    let args = "compare --history x y z --output json=h.json --output html=h.html";
    let args: Vec<&str> = args.split(' ').collect();
    let output = kperf.run(&args).assert_exit_code(3);
    for expected in [
        "regression since x/0 (2",
        "overall latency ",
        "│",
        "10 runs)",
    ] {
        assert!(
            output.text().contains(expected),
            "{expected}: {}",
            output.stdout
        );
    }
    let html = std::fs::read_to_string(kperf.path("h.html")).unwrap();
    assert!(html.contains("Latency by run"), "{html}");
    let report = kperf.json("h.json");
    assert_eq!(report["answer"]["outcome"], "missed");
    let since = [
        ("measure", "together"),
        ("run", "x/0"),
        ("verdict", "worse"),
    ];
    let seconds = metric(&report, "history", &since).unwrap();
    assert!(seconds >= 2.0, "{seconds}");

    let args = "compare --history y z --tolerance 100% --markdown --output junit=h.xml";
    let args: Vec<&str> = args.split(' ').collect();
    let stable = kperf.run(&args).assert_exit_code(0);
    assert!(
        stable.stdout.contains("| overall latency | "),
        "{}",
        stable.stdout
    );
    let junit = std::fs::read_to_string(kperf.path("h.xml")).unwrap();
    assert!(!junit.contains("<failure"), "{junit}");
}

/// One run on each side is not enough evidence, and every output format must say so.
#[test]
fn inconclusive_comparison_fails_and_is_explained_in_every_output_format() {
    let kperf = kperf!();
    write_reports(&kperf, "before", "5ms", 1);
    write_reports(&kperf, "after", "5ms", 1);
    let args = "compare before/0.json after/0.json --output junit=c.xml --output html=c.html --output json=c.json";
    let args: Vec<&str> = args.split(' ').collect();
    let compared = kperf.run(&args).assert_exit_code(3);
    // The first letter is omitted because the HTML report capitalises it.
    let expected = "nconclusive: too few runs to estimate the variance; use 5 runs before and 5 after, interleaved";
    let read = |name: &str| std::fs::read_to_string(kperf.path(name)).unwrap();
    for text in [
        compared.text(),
        read("c.xml"),
        read("c.html"),
        read("c.json"),
    ] {
        assert!(text.contains(expected), "{text}");
    }
    assert!(read("c.xml").contains("<failure"));
    assert!(read("c.html").contains(">after/0</td>"));
}

/// Runs `examples/ci/gate` to compare two servers, as a CI pipeline would.
struct Gate {
    kperf: Kperf,
    other: Kperf,
}

impl Gate {
    /// `generator` is the shell script that the gate runs as `kperf-host`. In it, `$BINARY` is the real binary.
    fn new(generator: &str) -> Self {
        let (kperf, other) = (kperf!(), kperf!());
        let binary = kperf.command(&[]).get_program().to_owned();
        let script = format!("#!/bin/sh\nBINARY={}\n{generator}", binary.display());
        let script = kperf.write("kperf-host", &script);
        std::fs::set_permissions(script, Permissions::from_mode(0o755)).unwrap();
        Self { kperf, other }
    }

    /// Returns the exit code and stdout of the gate.
    fn run(&self, profile: &str, latencies: [&str; 2]) -> (Option<i32>, String) {
        let [before, after] = latencies.map(|latency| format!("latency={latency}"));
        let baseline = self.kperf.start_sim(&["--faults", &before]);
        let candidate = self.other.start_sim(&["--faults", &after]);
        self.kperf.write("profile.yaml", profile);
        let path = std::env::var("PATH").unwrap();
        let gate = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/ci/gate");
        let output = Command::new(gate)
            .args([
                "profile.yaml",
                baseline.kubeconfig(),
                candidate.kubeconfig(),
            ])
            .current_dir(self.kperf.dir())
            .env("PATH", format!("{}:{path}", self.kperf.dir().display()))
            .output()
            .unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), stdout)
    }
}

#[test]
fn example_ci_gate_fails_on_regression() {
    let gate = Gate::new("exec $BINARY \"$@\"");
    let profile = "version: 1\nspec: {total: 20, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    let (code, stdout) = gate.run(profile, ["0ms", "100ms"]);
    assert_eq!(code, Some(3), "{stdout}");
    assert!(stdout.contains("| response p50 |"), "{stdout}");
}

/// Simulates a busy machine: the load generator runs for only a third of the time.
#[test]
fn ci_gate_fails_on_regression_despite_cpu_starved_load_generator() {
    let gate = Gate::new(
        "$BINARY \"$@\" & while kill -0 $! 2>&-; do kill -STOP $!; sleep 0.03; kill -CONT $!; sleep 0.015; done; wait $!",
    );
    let profile = "version: 1\nspec: {rate: 100, total: 110, client: 60, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    let (code, stdout) = gate.run(profile, ["10ms", "300ms"]);
    assert_eq!(code, Some(3), "{stdout}");
    let junit = std::fs::read_to_string(gate.kperf.path("compare.xml")).unwrap();
    assert!(junit.contains("<failure"), "{junit}");
}
