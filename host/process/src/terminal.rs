//! Prints all human-readable text, on standard error and standard output.
//!
//! Much of this text comes from plugins, servers, measurement tools and report files. It is sanitised so that it cannot
//! control the terminal or forge a line of this program:
//!
//! * control characters, and invisible characters that reorder text, are replaced;
//! * text within a line of a [`kperf_text::TextBuilder`] cannot end the line;
//! * all lines of a message after the first are indented;
//! * a line starts with this program's own text or a space, never with an external name;
//! * the keywords of the result line and of threshold rows are put in quotes;
//! * CI workflow commands, which a CI job would execute from its log, are neutralised.
//!
//! Machine-readable data is escaped by its own format, and is written to standard output unchanged.
#![expect(
    clippy::disallowed_methods,
    reason = "this module implements their replacements"
)]

use std::{
    fmt,
    fs::{File, Metadata},
    io::{self, IsTerminal as _, Write as _},
    os::{
        fd::{AsFd as _, BorrowedFd},
        unix::fs::{FileTypeExt as _, MetadataExt as _},
    },
};

use anyhow::Context as _;
use kperf_engine::request::redaction::redact_output;
use kperf_results::terminal_summary::{Style, quote_keywords, wrap};
use kperf_text as text;
use nix::{libc, unistd};
use ratatui::crossterm::terminal::window_size;

use self::state::TERMINAL;
use crate::exit_code::{Exit, ExitError, OrExit as _};

pub mod did_you_mean;
pub mod full_screen;
pub mod line_filter;
pub mod slow_step;
mod state;
pub mod summary;
pub mod warnings;

/// Applies the global flags to all summaries and spinners.
pub fn init(verbose: bool, plain: bool) {
    let colour = allows_colours(plain);
    TERMINAL.lock().style = Style { verbose, colour };
}

/// Returns whether standard error may show progress bars and colours. `plain` and `NO_COLOR` disable them.
pub fn has_colours(plain: bool) -> bool {
    allows_colours(plain) && is_stderr_terminal()
}

fn allows_colours(plain: bool) -> bool {
    !plain && std::env::var_os("NO_COLOR").is_none()
}

#[must_use]
pub fn is_stderr_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Prints a message on standard error. `eprintln!` would panic once the reader is gone, as in `2>&1 | head -1`, and the
/// panic would leave objects in the cluster.
pub fn print_message(text: impl fmt::Display) {
    let text = line_filter::filter(format_message(&text.to_string()) + "\n");
    write(text.as_bytes()).ok();
}

/// Writes to standard error. In full-screen mode, the text is buffered until that mode ends.
fn write(text: &[u8]) -> io::Result<()> {
    let text = String::from_utf8_lossy(text);
    if full_screen::try_buffer(&text) {
        return Ok(());
    }
    io::stderr().write_all(wrap_for_stderr(&text).as_bytes())
}

/// Wraps messages between words if standard error is a terminal. Otherwise, the text is unchanged.
#[must_use]
pub fn wrap_for_stderr(text: &str) -> String {
    stderr_width().map_or_else(|| text.to_owned(), |width| wrap_lines(text, width))
}

/// Truncates a line to the width of the terminal on standard error, less `margin` columns. A truncated line ends with `…`.
#[must_use]
pub fn truncate_for_stderr(line: &str, margin: usize) -> String {
    let width = stderr_width().unwrap_or(usize::MAX);
    truncate_line(line, width.saturating_sub(margin))
}

fn truncate_line(line: &str, width: usize) -> String {
    if line.chars().count() <= width {
        return line.to_owned();
    }
    let prefix = line.chars().take(width.saturating_sub(1));
    prefix.chain(['…']).collect()
}

fn stderr_width() -> Option<usize> {
    // `window_size` measures the controlling terminal, and this call fails for any other file.
    unistd::tcgetpgrp(io::stderr()).ok()?;
    let columns = window_size().ok()?.columns;
    (columns > 0).then_some(usize::from(columns))
}

fn wrap_lines(text: &str, width: usize) -> String {
    let lines: Vec<String> = text
        .split('\n')
        .map(|line| wrap_line(line, width))
        .collect();
    lines.join("\n")
}

/// Wraps a line with a hanging indent. Coloured log lines, and commands that users will copy, stay in one piece.
fn wrap_line(line: &str, width: usize) -> String {
    let content = line.trim_start_matches(' ');
    let is_command = content.starts_with("kperf-host ") || content.starts_with("kubectl ");
    if line.chars().count() <= width || line.contains('\x1b') || is_command {
        return line.to_owned();
    }
    let indent = " ".repeat(line.len() - content.len());
    let first = width.saturating_sub(indent.len());
    let lines = wrap(content, first, first.saturating_sub(2));
    // A line break may have moved a CI command to the start of a line.
    neutralise_ci_commands(&format!("{indent}{}", lines.join(&format!("\n{indent}  "))))
}

/// The writer for log lines.
#[derive(Debug)]
pub struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = neutralise_ci_commands(&String::from_utf8_lossy(line));
        write(text.as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prints human-readable text on standard output, or on standard error if standard output carries data. A closed pipe
/// or terminal is not an error; a full disk is.
pub fn print(text: &str, on_stderr: bool) -> Result<(), ExitError> {
    print_sanitised(&text::printable(text), on_stderr)
}

/// Like [`print()`], for text whose only control characters are this program's own colours.
fn print_sanitised(text: &str, on_stderr: bool) -> Result<(), ExitError> {
    let text = line_filter::filter(neutralise_ci_commands(text));
    if on_stderr {
        io::stderr().write_all(text.as_bytes()).ok();
        return Ok(());
    }
    ignore_closed_stdout(io::stdout().write_all(text.as_bytes()))
}

/// Prints a result, and reports a write error on standard error. Returns false on failure instead of an error, because
/// the result's own exit code may take precedence.
pub fn print_report(text: &str, on_stderr: bool) -> bool {
    report_failure(print(text, on_stderr))
}

fn report_failure(printed: Result<(), ExitError>) -> bool {
    if let Err(error) = &printed {
        print_message(format_args!("output: {error}"));
    }
    printed.is_ok()
}

fn ignore_closed_stdout(written: io::Result<()>) -> Result<(), ExitError> {
    match written {
        Err(error) if !is_closed(&error) => Err(error)
            .context("cannot write to standard output")
            .or_exit(Exit::Output),
        _ => Ok(()),
    }
}

/// Returns whether the reader of standard output is gone. A closed terminal fails writes with EIO, as a broken disk
/// does.
fn is_closed(error: &io::Error) -> bool {
    let is_device =
        || metadata(io::stdout().as_fd()).is_some_and(|file| file.file_type().is_char_device());
    error.kind() == io::ErrorKind::BrokenPipe
        || error.raw_os_error() == Some(libc::EIO) && is_device()
}

fn metadata(stream: BorrowedFd<'_>) -> Option<Metadata> {
    let file = File::from(stream.try_clone_to_owned().ok()?);
    file.metadata().ok()
}

/// Blocks the messages of other threads while a document is written to `stream`, if standard error goes to the same
/// terminal, file or pipe. Otherwise nothing is locked, so that a stalled reader cannot block the handling of signals.
#[must_use]
pub fn lock_stderr_if_shared(stream: BorrowedFd<'_>) -> Option<io::StderrLock<'static>> {
    let stderr = io::stderr();
    let identity = |stream: BorrowedFd<'_>| metadata(stream).map(|file| (file.dev(), file.ino()));
    (identity(stream)? == identity(stderr.as_fd())?).then(|| stderr.lock())
}

/// Writes machine-readable data to standard output, sanitised if that is a terminal. A closed pipe is not an error.
pub fn write_data(data: impl AsRef<[u8]>) -> Result<(), ExitError> {
    let data = data.as_ref();
    let mut stdout = io::stdout().lock();
    let _stderr = lock_stderr_if_shared(stdout.as_fd());
    let written = if stdout.is_terminal() {
        stdout.write_all(text::printable(&String::from_utf8_lossy(data)).as_bytes())
    } else {
        stdout.write_all(data)
    };
    ignore_closed_stdout(written.and_then(|()| stdout.flush()))
}

/// CI runners execute commands that appear in logs, whoever printed them: GitHub's `##[set-output name=x]y` anywhere in
/// a line and `::set-output name=x::y` at its start, and Azure's `##vso[…]`.
fn neutralise_ci_commands(text: &str) -> String {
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

/// Sanitises a message, and indents all lines after the first so that they cannot be mistaken for separate messages.
pub fn format_message(text: &str) -> String {
    let text = neutralise_ci_commands(&text::printable(&redact_output(text)));
    let mut lines = text.trim_end().split('\n').map(quote_keywords);
    let mut message = lines.next().unwrap_or_default();
    for line in lines {
        message.push_str(if line.starts_with("  ") { "\n" } else { "\n  " });
        message.push_str(&line);
    }
    message
}

#[cfg(test)]
mod tests;
