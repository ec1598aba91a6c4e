//! Entry point: parses the arguments, runs the command, and prints any error with its causes.

use std::process::ExitCode;

use kperf_host::cli::{dispatch, usage_errors};
use kperf_input::plugins;
use kperf_process::open_file_limit;
use kperf_run::Invocation;

/// TLS allocates for every record. With 64 KiB bodies, mimalloc saves 5 to 10 % CPU (measured with `compare cost`).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if let Some(exit) = plugins::run_as_child() {
        return exit;
    }
    open_file_limit::raise_limit();
    let invocation = Invocation::from_environment();

    let result = usage_errors::parse(std::env::args_os(), &invocation.plugins)
        .map_or_else(Ok, |cli| dispatch(cli, &invocation));
    invocation.finish(result).into()
}
