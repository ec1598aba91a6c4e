//! Benchmark programs other than iperf3.

use std::sync::{Mutex, PoisonError};

use kperf_control_plane::GoModule;
use kperf_tests::{kperf, plugin, report::metrics, repository, skip_without};

use super::net_run_with;

/// Serialises the tests that run nuttcp, because the example plugin uses fixed ports.
pub(crate) static NUTTCP: Mutex<()> = Mutex::new(());

/// The real fortio over TCP and HTTP, built from its Go module.
#[test]
fn fortio_itself() {
    if skip_without(&["go"]) {
        return;
    }
    let module = GoModule::at(&repository().join("tests/tools/go"), "tools").unwrap();
    let programs = module.programs(&[("fortio", "fortio.org/fortio")]);
    let program = programs.unwrap().remove(0);
    let kperf = kperf!();
    for benchmark in ["fortio-tcp", "fortio-http"] {
        let file = format!("{benchmark}.json");
        let more = [
            "--set",
            "requestsPerSecond=200",
            "--output",
            &format!("json={file}"),
        ];
        let ran = net_run_with(&kperf, benchmark, &more, program.parent()).expect(0);
        assert!(
            ran.stdout.contains("requests_per_second by loopback"),
            "{}",
            ran.stdout
        );
        let report = kperf.json(&file);
        for (name, least) in [
            ("network_requests_per_second", 1.0),
            ("network_successful_requests_per_second", 1.0),
            ("network_latency_p99_seconds", 1e-9),
            ("network_requests", 1.0),
        ] {
            let found = metrics(&report, name);
            assert_eq!(found.len(), 2, "{benchmark}: {name}");
            for metric in found {
                assert!(metric["value"].as_f64().unwrap() >= least, "{metric}");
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
fn a_third_partys_tool_between_workers() {
    if skip_without(&["nuttcp"]) {
        return;
    }
    let kperf = kperf!();
    let _alone = NUTTCP.lock().unwrap_or_else(PoisonError::into_inner);
    let component = plugin::nuttcp();
    let component = component.to_str().unwrap();
    let run = |more: &[&str]| {
        let mut arguments = vec![
            "net",
            "run",
            "--benchmark",
            component,
            "--set",
            "durationSeconds=1",
        ];
        arguments.extend(more);
        kperf.run(&arguments)
    };
    // A program that is not on the allow list is rejected.
    run(&[]).expect(2).says(&["nuttcp", "allow"]);
    let ran = run(&["--allow", "nuttcp", "--vary", "streams=1,2"]).expect(0);
    assert!(ran.stdout.contains("streams=1"), "{}", ran.stdout);
    assert!(ran.stdout.contains("streams=2"), "{}", ran.stdout);
    assert_eq!(ran.stdout.matches("bit/s").count(), 4, "{}", ran.stdout);
}
