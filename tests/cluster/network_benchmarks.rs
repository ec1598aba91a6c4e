//! Local network benchmarks with the real benchmark programs.

mod benchmark_tools;
mod manual_workers;
mod traffic_paths;
mod worker_pairs;

use std::path::Path;

use kperf_tests::{ChildProcess, Kperf, Port, ProcessOutput};

/// Runs `net run` with a tool for one second, on an unused port.
#[track_caller]
fn net_run(kperf: &Kperf, benchmark: &str, extra_args: &[&str]) -> ProcessOutput {
    net_run_with_bin_dir(kperf, benchmark, extra_args, None)
}

/// Like [`net_run`], but prepends the directory `bin_dir` to `PATH`.
#[track_caller]
fn net_run_with_bin_dir(
    kperf: &Kperf,
    benchmark: &str,
    extra_args: &[&str],
    bin_dir: Option<&Path>,
) -> ProcessOutput {
    let port = Port::reserve().unwrap();
    let setting = format!("port={}", port.number());
    let mut arguments = vec![
        "net",
        "run",
        "--benchmark",
        benchmark,
        "--set",
        "durationSeconds=1",
        "--set",
        &setting,
    ];
    if benchmark == "iperf3-tcp" {
        arguments.extend(["--set", "omitSeconds=0"]);
    }
    arguments.extend(extra_args);
    let mut command = kperf.command(&arguments);
    if let Some(bin_dir) = bin_dir {
        let path = std::env::var("PATH").unwrap();
        command.env("PATH", format!("{}:{path}", bin_dir.display()));
    }
    ChildProcess::start(command).wait()
}
