//! Command-line parsing and usage errors. Usage errors quote the command line, so URLs in them are redacted: an output
//! URL may contain a secret.

use std::ffi::OsString;

use clap::{CommandFactory as _, FromArgMatches as _, Parser as _};
use kperf_input::plugins::PluginLoader;
use kperf_process::{exit_code::Exit, terminal};
use kperf_run::output::url_redaction::{is_url, redact_urls};

use super::{Cli, flag_hints, rewrite_args::normalise_args};

/// Parses the command line. If there is nothing to run, prints the help or the usage error and returns the exit code.
pub fn parse(
    arguments: impl IntoIterator<Item = OsString>,
    loader: &PluginLoader,
) -> Result<Cli, Exit> {
    let arguments = normalise_args(arguments);
    if let Some(name) = exporter_with_detached_url(&arguments) {
        // The URL would be treated as an input file, whose name appears in many messages.
        let flag = kperf_text::flag("--output", format!("{}=URL", redact_urls(name)));
        terminal::print_message(format_args!(
            "error: unexpected URL argument; join the exporter and its URL with `=`: {flag}"
        ));
        return Err(Exit::Usage);
    }
    if arguments
        .iter()
        .any(|argument| argument == "--local" || argument == "-n")
    {
        let root = Cli::run_definition(&arguments).unwrap_or_else(Cli::command);
        let command = flag_hints::selected_command(&root, &arguments);
        let message = flag_hints::local_with_count(command, &arguments)
            .or_else(|| flag_hints::count_as_namespace(command, &arguments));
        if let Some(message) = message {
            terminal::print_message(format_args!("error: {message}"));
            return Err(Exit::Usage);
        }
    }
    // Errors and help pages need the full definition.
    if let Some(definition) = Cli::run_definition(&arguments)
        && let Ok(mut matches) = definition.try_get_matches_from(&arguments)
        && let Ok(cli) = Cli::from_arg_matches_mut(&mut matches)
    {
        return Ok(cli);
    }
    // A valid command line needs no help pages, and so reads no manifests.
    Cli::try_parse_from(&arguments).map_err(|mut error| {
        let mut root = Cli::with_help(loader);
        if !error.use_stderr()
            && let Err(help) = root.clone().try_get_matches_from(&arguments)
        {
            error = help;
        }
        // Completes the names of the subcommands for their usage lines.
        root.build();
        let command = flag_hints::selected_command(&root, &arguments);
        flag_hints::add_hints(&mut error, command, &arguments);
        print(&error)
    })
}

/// Prints clap's help or error.
pub(super) fn print(error: &clap::Error) -> Exit {
    let text = error.to_string();
    let message = terminal::wrap_for_stderr(&redact_urls(&text));
    if error.use_stderr() && message != text {
        terminal::print(&message, true).ok();
    } else {
        // Ignore write errors: the reader may have closed the pipe.
        error.print().ok();
    }
    if error.use_stderr() {
        Exit::Usage
    } else {
        Exit::Success
    }
}

/// Finds `--output NAME URL` and `--output NAME= URL`, and returns the name.
fn exporter_with_detached_url(arguments: &[OsString]) -> Option<&str> {
    let args: Vec<&str> = arguments.iter().filter_map(|word| word.to_str()).collect();
    args.windows(3).find_map(|window| {
        let name = match *window {
            ["--output" | "-o", name, url] if is_url(url) => name,
            [_, flag, url] if is_url(url) => flag.strip_prefix("--output=")?,
            _ => return None,
        };
        Some(name.split_once('=').map_or(name, |(name, _)| name))
    })
}
