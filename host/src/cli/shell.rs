//! `kperf-host completions` and `kperf-host man`. Both are generated from the clap definitions, so they cannot be out
//! of date.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;

use crate::{
    cli::Cli,
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

/// Prints the completion script for a shell.
pub fn completions(args: &CompletionsArgs) -> Result<Exit, Failed> {
    // The generators panic on write errors, so write to a buffer.
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "kperf-host", &mut text);
    terminal::write_data(text)?;
    Ok(Exit::Success)
}

/// Prints the main man page, or writes all man pages to a directory.
pub fn man(args: &ManArgs) -> Result<Exit, Failed> {
    let mut whole = Cli::command();
    // Building propagates global flags and full command names to the subcommands.
    whole.build();
    let Some(folder) = &args.folder else {
        terminal::write_data(page(&whole).or_exit(Exit::Failure)?)?;
        return Ok(Exit::Success);
    };
    std::fs::create_dir_all(folder)
        .with_context(|| format!("cannot create directory {}", folder.display()))
        .or_exit(Exit::Failure)?;
    pages(&whole, folder).or_exit(Exit::Failure)?;
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host completions bash > ~/.local/share/bash-completion/completions/kperf-host
  kperf-host completions zsh > ~/.zfunc/_kperf-host
  kperf-host completions fish > ~/.config/fish/completions/kperf-host.fish
")]
pub struct CompletionsArgs {
    /// Shell to generate completions for.
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host man | man -l -
  kperf-host man ~/.local/share/man/man1
")]
pub struct ManArgs {
    /// Write a man page for each command to this directory, creating it if needed. If omitted, the main page is printed
    /// to standard output.
    #[arg(value_name = "DIR")]
    pub folder: Option<PathBuf>,
}

/// Writes the man pages of a command and its subcommands.
fn pages(command: &Command, folder: &Path) -> anyhow::Result<()> {
    let name = command
        .get_display_name()
        .unwrap_or_else(|| command.get_name());
    let path = folder.join(format!("{name}.1"));
    std::fs::write(&path, page(command)?)
        .with_context(|| format!("cannot write {}", path.display()))?;
    command
        .get_subcommands()
        .filter(|one| one.get_name() != "help" && !one.is_hide_set())
        .try_for_each(|one| pages(one, folder))
}

fn page(command: &Command) -> anyhow::Result<Vec<u8>> {
    let mut text = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut text)?;
    Ok(text)
}
