//! `plugin compile`: compiles plugins in advance, into the cache or into a directory for an image.

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use kperf_input::plugins::{PluginLoader, Plugins};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};

pub(super) fn run(args: &CompileArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new(loader).or_exit(Exit::Failure)?;
    let names: Vec<&str> = if args.plugins.is_empty() {
        kperf_plugins::all()
            .iter()
            .map(|plugin| plugin.name)
            .collect()
    } else {
        args.plugins.iter().map(String::as_str).collect()
    };
    let count = kperf_text::count(names.len(), "plugin");
    if let Some(directory) = &args.output {
        precompile(&names, directory, &plugins)?;
        terminal::print_message(format_args!("{}: precompiled {count}", directory.display()));
        return Ok(Exit::Success);
    }
    if !plugins.has_cache() {
        bail_usage!(
            "there is no cache for the compiled code; set KPERF_CACHE_DIR to a directory, or use --output"
        );
    }
    for name in names {
        plugins.load_argument(name).or_exit(Exit::Plugin)?;
    }
    terminal::print_message(format_args!("{count} ready to run"));
    Ok(Exit::Success)
}

fn precompile(names: &[&str], directory: &Path, plugins: &Plugins) -> Result<(), ExitError> {
    // Several built-in plugins share their code.
    let mut compiled = HashSet::new();
    for name in names {
        let component = plugins.loader().resolve(name).or_exit(Exit::Plugin)?;
        let inspection = kperf_runtime::inspect(&component.label, &component.bytes);
        if compiled.insert(inspection.or_exit(Exit::Plugin)?.code_sha256) {
            let code = plugins.precompile(&component).or_exit(Exit::Plugin)?;
            code.write_to(directory)
                .with_context(|| kperf_text::flag("--output", directory.display()))
                .or_exit(Exit::Output)?;
        }
    }
    Ok(())
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # Fill the cache
  kperf-host plugin compile stale_get json
  # Write code for a container image
  kperf-host plugin compile stale_get json --output precompiled")]
pub struct CompileArgs {
    /// Paths, names or registry references [default: all built-in plugins].
    #[arg(value_name = "PLUGIN")]
    pub plugins: Vec<String>,
    /// Write the code to this directory instead of the cache.
    ///
    /// The code runs on every CPU of this architecture. Set `KPERF_PRECOMPILED_DIR` to the directory to use the code.
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
}
