//! `kperf-host plugin`: lists, searches, inspects, tests and creates plugins, and distributes them through registries.

mod compile;
mod componentize;
pub(super) mod inspect;
mod install;
mod list;
mod new_project;
mod pull_push_lock;
mod search;
mod test_command;
mod update_sdk;

use clap::{Subcommand, ValueEnum};
use kperf_process::{
    exit_code::{Exit, ExitError},
    terminal,
};
use kperf_run::Invocation;
use serde_json::Value;

pub fn run(command: &PluginCommand, invocation: &Invocation) -> Result<Exit, ExitError> {
    let loader = &invocation.plugins;
    match command {
        PluginCommand::List(args) => list::run(args, loader),
        PluginCommand::Search(args) => search::run(args, loader),
        PluginCommand::Inspect(args) => inspect::run(args, loader),
        PluginCommand::Test(args) => test_command::run(args, invocation),
        PluginCommand::New(args) => new_project::run(args),
        PluginCommand::UpdateSdk(args) => update_sdk::run(args),
        PluginCommand::Component(args) => componentize::run(args, loader),
        PluginCommand::Compile(args) => compile::run(args, loader),
        PluginCommand::Install(args) => install::install(args, loader),
        PluginCommand::Uninstall(args) => install::uninstall(args, loader),
        PluginCommand::Pull(args) => pull_push_lock::pull(args, loader),
        PluginCommand::Push(args) => pull_push_lock::push(args, loader),
        PluginCommand::Lock(args) => pull_push_lock::lock(args, loader),
    }
}

#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// List the built-in and installed plugins.
    List(list::ListArgs),
    /// Search published and built-in plugins.
    Search(search::SearchArgs),
    /// Show a plugin's identity, world, interfaces and configuration.
    Inspect(inspect::InspectArgs),
    /// Test a plugin against the simulator, to find problems before a run on a cluster.
    Test(test_command::TestArgs),
    /// Create a plugin project that is ready to build.
    New(new_project::NewArgs),
    /// Update a plugin project's copy of the SDK, the WIT and the bindings to this release.
    UpdateSdk(update_sdk::UpdateSdkArgs),
    /// Add the manifest to a plugin, converting a core module to a component if needed.
    Component(componentize::ComponentArgs),
    /// Compile plugins to native code in advance, for a CI cache or a container image.
    Compile(compile::CompileArgs),
    /// Install a third-party plugin, so that it works by name.
    ///
    /// `run FILE` then recognises its files. The plugin is pinned by its digest. It remains untrusted, and needs the same grants as before.
    Install(install::InstallArgs),
    /// Remove installed plugins.
    Uninstall(install::UninstallArgs),
    /// Download a plugin from a registry, for offline use or to save it as a file.
    Pull(pull_push_lock::PullArgs),
    /// Publish a plugin to a registry.
    Push(pull_push_lock::PushArgs),
    /// Pin the plugins of a profile by digest.
    ///
    /// A plugin whose content has changed is then rejected.
    Lock(pull_push_lock::LockArgs),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    #[default]
    #[value(alias = "table")]
    Text,
    /// Machine-readable JSON.
    Json,
}

pub(super) fn print_json(value: &Value) -> Result<(), ExitError> {
    terminal::write_data(format!("{value:#}\n"))
}
