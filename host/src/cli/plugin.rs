//! `kperf-host plugin`: list, search, inspect, test, start a new one, and share them through registries.

mod component;
pub(super) mod inspect;
mod list;
mod new;
mod search;
mod share;
mod test;

use clap::{Subcommand, ValueEnum};
use serde_json::Value;

use crate::{
    process::exit::{Exit, Failed},
    terminal,
};

pub fn run(command: &PluginCommand) -> Result<Exit, Failed> {
    match command {
        PluginCommand::List(args) => list::run(args),
        PluginCommand::Search(args) => search::run(args),
        PluginCommand::Inspect(args) => inspect::run(args),
        PluginCommand::Test(args) => test::run(args),
        PluginCommand::New(args) => new::run(args),
        PluginCommand::Component(args) => component::run(args),
        PluginCommand::Pull(args) => share::pull(args),
        PluginCommand::Push(args) => share::push(args),
        PluginCommand::Lock(args) => share::lock(args),
    }
}

#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// The plugins bundled with this binary.
    List(list::ListArgs),
    /// Find plugins that others have published, and bundled ones.
    Search(search::SearchArgs),
    /// What a plugin is: identity, world, interfaces, configuration.
    Inspect(inspect::InspectArgs),
    /// Try a plugin out: find what a run would complain about, without a server.
    Test(test::TestArgs),
    /// Start a plugin project: a folder that builds as it is.
    New(new::NewArgs),
    /// Make a plugin of the core module that a compiler of C or Go wrote.
    Component(component::ComponentArgs),
    /// Fetch a plugin from a registry, to use it without a network later or to keep it as a file.
    Pull(share::PullArgs),
    /// Write a plugin into a registry, where others can name it.
    Push(share::PushArgs),
    /// Write down what the plugins of a profile are now: other bytes under the same name are refused from then on.
    Lock(share::LockArgs),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people.
    #[default]
    Text,
    /// For programs.
    Json,
}

fn print_json(value: &Value) -> Result<(), Failed> {
    terminal::write_data(format!("{value:#}\n"))
}
