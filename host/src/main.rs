//! Parse, run, print causes, exit.

use std::process::ExitCode;

use kperf_host::{
    cli::{dispatch, usage},
    plugins,
    process::open_files,
    terminal,
};

/// TLS allocates for every record: with bodies of 64 KiB this saves 5 to 10 % of the CPU (`compare cost`, with and without it).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if let Some(exit) = plugins::run_as_child() {
        return exit;
    }
    open_files::allow_most();
    match usage::parse(std::env::args_os()).map_or_else(Ok, dispatch) {
        Ok(exit) => exit.into(),
        Err(failed) => {
            terminal::say(format_args!("error: {failed}"));
            failed.exit.into()
        }
    }
}
