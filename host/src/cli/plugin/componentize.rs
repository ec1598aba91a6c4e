//! `plugin component`: adds the manifest to a plugin, after converting the core module of a C or Go compiler into a
//! component.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use kperf_input::plugins::{PluginLoader, Plugins, componentize};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal, untrusted_file,
};
use kperf_runtime::Limits;

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # Create a C project, compile it with Zig, and convert the module
  kperf-host plugin new hot_pods --language c
  zig cc -target wasm32-wasi -std=gnu23 -O2 -mexec-model=reactor \\
    hot_pods/plugin.c hot_pods/generator.c -o core.wasm
  kperf-host plugin component core.wasm --output hot-pods.wasm

  # Add or update the manifest of a component
  kperf-host plugin component hot-pods.wasm --output hot-pods.wasm")]
pub struct ComponentArgs {
    /// WebAssembly component or core module.
    #[arg(value_name = "FILE")]
    pub module: PathBuf,
    /// File to write the plugin component to.
    #[arg(long, value_name = "FILE")]
    pub output: PathBuf,
}

pub(super) fn run(args: &ComponentArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let module = args.module.display();
    let bytes = untrusted_file::read(&args.module, Limits::default().component_bytes)
        .with_context(|| format!("cannot read {module}"))
        .or_exit(Exit::Usage)?;
    let project = args.module.parent().unwrap_or(Path::new(""));
    let plugins = Plugins::new(loader).or_exit(Exit::Plugin)?;
    let label = module.to_string();
    let component = if componentize::is_component(&bytes) {
        plugins.add_manifest(&label, &bytes).or_exit(Exit::Plugin)?
    } else {
        let component = componentize::from_core_module(&bytes, project)
            .with_context(|| format!("cannot convert {module} into a plugin component"))
            .or_exit(Exit::Plugin)?;
        // The conversion is useful by itself: `plugin test` explains why the component does not load.
        plugins
            .add_manifest(&label, &component)
            .unwrap_or_else(|error| {
                tracing::warn!("the component has no manifest: {error:#}");
                component
            })
    };
    fs::write(&args.output, &component)
        .with_context(|| format!("cannot write {}", args.output.display()))
        .or_exit(Exit::Failure)?;
    terminal::print_message(format_args!(
        "{}: {}",
        args.output.display(),
        kperf_text::bytes(component.len() as u64)
    ));
    Ok(Exit::Success)
}
