//! Local network benchmarks with the real benchmark programs.

mod by_hand;
mod pairs;
mod paths;
pub(crate) mod tools;

use std::path::Path;

use kperf_tests::{Kperf, Port, Program, Ran};

/// Runs `net run` with a tool for one second, on an unused port.
#[track_caller]
fn net_run(kperf: &Kperf, benchmark: &str, more: &[&str]) -> Ran {
    net_run_with(kperf, benchmark, more, None)
}

/// Like [`net_run`], but prepends the directory `bin_dir` to `PATH`.
#[track_caller]
fn net_run_with(kperf: &Kperf, benchmark: &str, more: &[&str], programs: Option<&Path>) -> Ran {
    let port = Port::take().unwrap();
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
    arguments.extend(more);
    let mut command = kperf.command(&arguments);
    if let Some(programs) = programs {
        let path = std::env::var("PATH").unwrap();
        command.env("PATH", format!("{}:{path}", programs.display()));
    }
    Program::start(command).end()
}
