//! All text for people is printed here, on standard error and on standard output.
//!
//! Plugins, servers, measuring programs and report files wrote much of it. Their text cannot steer the terminal, or
//! pass for a line of this program:
//!
//! * control characters, and invisible ones that reorder text, are replaced;
//! * nothing within a line of a [`kperf_text::Page`] can end the line;
//! * all lines of a message but the first are indented;
//! * a line begins with a word of ours or with a space, never with a name from outside;
//! * commands for a CI job, which it would read in its log, are broken up.
//!
//! Data for programs is escaped in its own format, and goes to standard output unchanged.
#![expect(
    clippy::disallowed_methods,
    reason = "this is what is to be used in their place"
)]

use std::{
    fmt,
    fs::File,
    io::{self, IsTerminal as _, Write as _},
    os::{fd::AsFd as _, unix::fs::FileTypeExt as _},
};

use anyhow::Context as _;
use kperf_report::Severity;
use kperf_results::terminal::SIMULATED;
use kperf_text as text;
use nix::libc;

use crate::process::exit::{Exit, Failed, OrExit as _};

pub(crate) mod closest;
pub mod full_screen;

/// True if standard error may have bars and colours. `plain` and `NO_COLOR` forbid them.
pub fn has_colours(plain: bool) -> bool {
    !plain && is_stderr_terminal() && std::env::var_os("NO_COLOR").is_none()
}

#[must_use]
pub fn is_stderr_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Prints a message on standard error. `eprintln!` would panic once the reader is gone, as in `2>&1 | head -1`, and
/// the panic would leave objects in the cluster.
pub fn say(text: impl fmt::Display) {
    let text = message(&text.to_string()) + "\n";
    write(text.as_bytes()).ok();
}

/// Prints a warning on standard error.
pub fn warn(text: impl fmt::Display) {
    say(format_warning(text));
}

/// Adds the prefix that all warnings share.
pub(crate) fn format_warning(text: impl fmt::Display) -> String {
    format!("{}: {text}", Severity::Warning)
}

/// Writes to standard error. While a picture fills the terminal, text is kept until the picture ends.
fn write(text: &[u8]) -> io::Result<()> {
    if full_screen::keep(&String::from_utf8_lossy(text)) {
        return Ok(());
    }
    io::stderr().write_all(text)
}

/// Writes lines of the log.
#[derive(Debug)]
pub struct Log;

impl io::Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = without_commands(&String::from_utf8_lossy(line));
        write(text.as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prints text for people: on standard output, or on standard error where standard output carries data. A closed pipe
/// or terminal is no failure; a full disk is one.
pub fn print(text: &str, on_stderr: bool) -> Result<(), Failed> {
    let text = without_commands(&text::printable(text));
    if on_stderr {
        io::stderr().write_all(text.as_bytes()).ok();
        return Ok(());
    }
    unless_closed(io::stdout().write_all(text.as_bytes()))
}

/// Prints the summary of a measurement as [`report`] does. Its first paragraph is the answer. A terminal shows the
/// answer last, next to the prompt.
pub fn summary(text: &str, on_stderr: bool) -> bool {
    let is_terminal = if on_stderr {
        io::stderr().is_terminal()
    } else {
        io::stdout().is_terminal()
    };
    if is_terminal {
        report(&answer_last(text), on_stderr)
    } else {
        report(text, on_stderr)
    }
}

fn answer_last(text: &str) -> String {
    let (target, all) = match text.strip_prefix(SIMULATED) {
        Some(all) => (format!("{SIMULATED}\n\n"), all.trim_start()),
        None => (String::new(), text),
    };
    match all.split_once("\n\n") {
        Some((answer, rest)) if !rest.is_empty() => {
            format!("{target}{}\n\n{answer}\n", rest.trim_end())
        }
        _ => text.to_owned(),
    }
}

/// Prints a result, and says what went wrong with printing. The result's own exit code may matter more, so this only
/// returns false.
pub fn report(text: &str, on_stderr: bool) -> bool {
    let printed = print(text, on_stderr);
    if let Err(failed) = &printed {
        say(format_args!("output: {failed}"));
    }
    printed.is_ok()
}

fn unless_closed(written: io::Result<()>) -> Result<(), Failed> {
    match written {
        Err(error) if !is_closed(&error) => Err(error)
            .context("cannot write to standard output")
            .or_exit(Exit::Output),
        _ => Ok(()),
    }
}

/// True if the reader of standard output is gone. A closed terminal answers writes with EIO, as a broken disk does.
fn is_closed(error: &io::Error) -> bool {
    let is_device = || {
        let stdout = io::stdout().as_fd().try_clone_to_owned()?;
        let found = File::from(stdout).metadata()?;
        io::Result::Ok(found.file_type().is_char_device())
    };
    error.kind() == io::ErrorKind::BrokenPipe
        || error.raw_os_error() == Some(libc::EIO) && is_device().unwrap_or(false)
}

/// Writes data for programs to standard output. A terminal gets it as text. A closed pipe is no failure.
pub fn write_data(data: impl AsRef<[u8]>) -> Result<(), Failed> {
    let data = data.as_ref();
    let mut stdout = io::stdout().lock();
    let written = if stdout.is_terminal() {
        stdout.write_all(text::printable(&String::from_utf8_lossy(data)).as_bytes())
    } else {
        stdout.write_all(data)
    };
    unless_closed(written)
}

/// CI runners obey commands in logs, whoever printed them: GitHub's `##[set-output name=x]y` anywhere in a line and
/// `::set-output name=x::y` at its start, Azure's `##vso[…]`.
fn without_commands(text: &str) -> String {
    let text = text
        .replace("##[", "#\u{fffd}[")
        .replace("##vso[", "#\u{fffd}vso[");
    let lines = text.split('\n').map(|line| {
        let command = line.trim_start().strip_prefix("::");
        match command.filter(|rest| rest.contains("::")) {
            Some(_) => line.replacen("::", ":\u{fffd}", 1),
            None => line.to_owned(),
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Indents further lines, so that they cannot pass for messages of their own.
pub(crate) fn message(text: &str) -> String {
    let text = without_commands(&text::printable(text));
    let mut lines = text.trim_end().split('\n');
    let mut message = lines.next().unwrap_or_default().to_owned();
    for line in lines {
        message.push_str(if line.starts_with("  ") { "\n" } else { "\n  " });
        message.push_str(line);
    }
    message
}

#[cfg(test)]
mod tests;
