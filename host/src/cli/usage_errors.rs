//! Command-line parsing and usage errors. Usage errors quote the command line, so URLs in them are redacted: an output
//! URL may contain a secret.

use std::ffi::OsString;

use clap::{CommandFactory as _, Parser as _};

use super::{Cli, flag_hints, rewrite_args::normalise_args};
use crate::{process::exit_code::Exit, terminal};

/// Parses the command line. If there is nothing to run, prints the help or the usage error and returns the exit code.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Cli, Exit> {
    let arguments = normalise_args(arguments);
    if let Some(name) = exporter_with_detached_url(&arguments) {
        // The URL would be treated as an input file, whose name appears in many messages.
        let flag = kperf_text::flag("--output", format!("{}=URL", redact_urls(name)));
        terminal::print_message(format_args!(
            "error: unexpected URL argument; join the exporter and its URL with `=`: {flag}"
        ));
        return Err(Exit::Usage);
    }
    if arguments.iter().any(|argument| argument == "--local") {
        let root = Cli::command();
        let command = flag_hints::selected_command(&root, &arguments);
        if let Some(message) = flag_hints::local_with_count(command, &arguments) {
            terminal::print_message(format_args!("error: {message}"));
            return Err(Exit::Usage);
        }
    }
    Cli::try_parse_from(&arguments).map_err(|mut error| {
        let root = Cli::command();
        let command = flag_hints::selected_command(&root, &arguments);
        flag_hints::add_hints(&mut error, command, &arguments);
        print(&error)
    })
}

/// Prints clap's help or error.
pub(super) fn print(error: &clap::Error) -> Exit {
    let text = error.to_string();
    let redacted = redact_urls(&text);
    if error.use_stderr() && redacted != text {
        terminal::print(&redacted, true).ok();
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

pub(super) fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").unwrap_or_default().0;
    scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
}

/// Reduces each HTTP URL in a text to its scheme, host and port.
pub(super) fn redact_urls(text: &str) -> String {
    let words = text.split_inclusive(char::is_whitespace).map(|word| {
        let lowercase = word.to_ascii_lowercase();
        let start = ["http://", "https://"]
            .iter()
            .filter_map(|scheme| Some(lowercase.find(scheme)? + scheme.len()))
            .min();
        let Some((before, tail)) = start.and_then(|start| word.split_at_checked(start)) else {
            return word.to_owned();
        };
        let url = tail.trim_end_matches(|c: char| c.is_whitespace() || matches!(c, '\'' | '`'));
        let after = tail.strip_prefix(url).unwrap_or_default();
        let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        format!("{before}{host}{after}")
    });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_credentials_path_and_query_of_http_urls() {
        for (text, expected) in [
            ("a=HTTPS://me:pw@h:1/secret?x=y", "a=HTTPS://h:1"),
            ("found 'http://h?secret' here\n", "found 'http://h' here\n"),
            ("oci://h/plugin:1 out/é.json", "oci://h/plugin:1 out/é.json"),
        ] {
            assert_eq!(redact_urls(text), expected);
        }
    }
}
