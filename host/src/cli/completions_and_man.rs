//! `kperf-host completions` and `kperf-host man`. Both are generated from the clap definitions, so they cannot be out
//! of date.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_run::Invocation;

use crate::cli::Cli;

/// Prints the completion script for a shell.
pub fn completions(args: &CompletionsArgs) -> Result<Exit, ExitError> {
    // The generators panic on write errors, so write to a buffer.
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "kperf-host", &mut text);
    terminal::write_data(text)?;
    Ok(Exit::Success)
}

/// Prints the main man page, or writes all man pages to a directory.
pub fn man(args: &ManArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let mut root = Cli::with_help(&invocation.plugins);
    // Building propagates global flags and full command names to the subcommands.
    root.build();
    let Some(directory) = &args.folder else {
        terminal::write_data(render_page(&root).or_exit(Exit::Failure)?)?;
        return Ok(Exit::Success);
    };
    std::fs::create_dir_all(directory)
        .with_context(|| format!("cannot create directory {}", directory.display()))
        .or_exit(Exit::Failure)?;
    write_pages(&root, directory).or_exit(Exit::Failure)?;
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  mkdir -p ~/.local/share/bash-completion/completions
  kperf-host completions bash \\
    > ~/.local/share/bash-completion/completions/kperf-host

  mkdir -p ~/.zfunc
  kperf-host completions zsh > ~/.zfunc/_kperf-host

  mkdir -p ~/.config/fish/completions
  kperf-host completions fish > ~/.config/fish/completions/kperf-host.fish")]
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
    /// Directory in which to write a man page for each command.
    ///
    /// The directory is created if needed. If it is omitted, the main page is printed to standard output.
    #[arg(value_name = "DIR")]
    pub folder: Option<PathBuf>,
}

/// Writes the man pages of a command and its subcommands.
fn write_pages(command: &Command, directory: &Path) -> anyhow::Result<()> {
    let name = command
        .get_display_name()
        .unwrap_or_else(|| command.get_name());
    let path = directory.join(format!("{name}.1"));
    std::fs::write(&path, render_page(command)?)
        .with_context(|| format!("cannot write {}", path.display()))?;
    command
        .get_subcommands()
        .filter(|subcommand| subcommand.get_name() != "help" && !subcommand.is_hide_set())
        .try_for_each(|subcommand| write_pages(subcommand, directory))
}

fn render_page(command: &Command) -> anyhow::Result<Vec<u8>> {
    let mut text = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut text)?;
    Ok(text)
}
