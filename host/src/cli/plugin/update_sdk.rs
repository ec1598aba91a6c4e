//! `plugin update-sdk`: updates the files that `plugin new` copied into a project.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};

#[derive(Debug, Args)]
#[command(after_long_help = "\
Replaces these files, including any edits to them. The plugin's own files are not changed.

  rust        kperf-sdk/
  c           wit/, generator.c, generator.h
  go          wit/, wit_exports/, */wit_bindings.go, */native_stubs.s
  javascript  wit/, wit.d.ts, kperf-sdk.js
  python      wit/, kperf_sdk.py

Examples:
  kperf-host plugin new hot_pods
  # After an upgrade of kperf-host
  kperf-host plugin update-sdk hot_pods")]
pub struct UpdateSdkArgs {
    /// Directory of a project that `plugin new` created.
    #[arg(value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
}

pub(super) fn run(args: &UpdateSdkArgs) -> Result<Exit, ExitError> {
    let dir = args.dir.display();
    let written = kperf_plugins::update_sdk(&args.dir)
        .with_context(|| format!("cannot update the SDK in {dir}"))
        .or_exit(Exit::Usage)?;
    terminal::print_message(format_args!(
        "wrote {} SDK files in {dir}; rebuild the plugin to use them",
        written.len(),
    ));
    Ok(Exit::Success)
}
