//! Benchmark programs other than iperf3.

use kperf_control_plane::GoModule;
use kperf_tests::{kperf, plugin_build, repo_root, report_assertions::metrics, require_programs};

use super::net_run_with_bin_dir;

/// The real fortio over TCP and HTTP, built from its Go module.
#[test]
#[ignore = "needs Go"]
fn fortio_measures_tcp_and_http() {
    require_programs(&["go"]);
    let module = GoModule::unoptimised(&repo_root().join("tests/tools/go"), "tools").unwrap();
    let programs = module.programs(&[("fortio", "fortio.org/fortio")]);
    let program = programs.unwrap().remove(0);
    let kperf = kperf!();
    for benchmark in ["fortio-tcp", "fortio-http"] {
        let file = format!("{benchmark}.json");
        let extra_args = [
            "--set",
            "requestsPerSecond=200",
            "--output",
            &format!("json={file}"),
        ];
        let output = net_run_with_bin_dir(&kperf, benchmark, &extra_args, program.parent())
            .assert_exit_code(0);
        assert!(
            output.text().contains("requests_per_second by loopback"),
            "{}",
            output.stdout
        );
        let report = kperf.json(&file);
        for (name, min_value) in [
            ("network_requests_per_second", 1.0),
            ("network_successful_requests_per_second", 1.0),
            ("network_latency_p99_seconds", 1e-9),
            ("network_requests", 1.0),
        ] {
            let matching = metrics(&report, name);
            assert_eq!(matching.len(), 2, "{benchmark}: {name}");
            for metric in matching {
                assert!(metric["value"].as_f64().unwrap() >= min_value, "{metric}");
            }
        }
        for metric in metrics(&report, "network_errors") {
            assert_eq!(metric["value"], 0.0, "{benchmark}");
        }
    }
}

/// A third-party tool plugin whose program is not on the built-in allow list. It runs between two workers, with
/// `--vary`.
#[test]
#[ignore = "needs nuttcp"]
fn third_party_tool_runs_only_with_allow_flag() {
    require_programs(&["nuttcp"]);
    let kperf = kperf!();
    let component = plugin_build::nuttcp();
    let component = component.to_str().unwrap();
    let run = |extra_args: &[&str]| {
        let mut arguments = vec![
            "net",
            "run",
            "--benchmark",
            component,
            "--set",
            "durationSeconds=1",
        ];
        arguments.extend(extra_args);
        kperf.run(&arguments)
    };
    // A program that is not on the allow list is rejected.
    run(&[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["nuttcp", "allow"]);
    let output = run(&["--allow", "nuttcp", "--vary", "streams=1,2"]).assert_exit_code(0);
    assert!(output.stdout.contains("streams=1"), "{}", output.stdout);
    assert!(output.stdout.contains("streams=2"), "{}", output.stdout);
    assert_eq!(
        output.stdout.matches("bit/s").count(),
        4,
        "{}",
        output.stdout
    );
}
