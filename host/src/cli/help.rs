//! The layout of the help pages.
//!
//! The first paragraph of a flag's doc comment is its line in `-h`, which must fit in [`PAGE_WIDTH`] columns. Further
//! paragraphs, flags with `hide_short_help` and the examples in `after_long_help` appear only in `--help`. Headings and
//! flags are listed in the order of their fields.

mod overview;

use clap::{Arg, ArgAction, Command};

pub use self::overview::GROUPS;

/// Maximum width of a help page.
pub const PAGE_WIDTH: usize = 100;

/// Maximum width of examples and tables. Clap wraps them on a narrower terminal, without regard to their structure.
pub const PREFORMATTED_WIDTH: usize = 80;

/// The heading of the flags that every command has. It is the last heading of each page.
pub(super) const GLOBAL_OPTIONS: &str = "Global options";

/// Applies the layout. Call these methods after all flags and subcommands have been added.
pub(super) trait CommandExt {
    /// Lays out the pages of the top-level command and of all its subcommands.
    fn with_help_pages(self) -> Self;

    /// Lays out the page of a command that has no parent and no subcommands.
    fn with_standalone_help_page(self) -> Self;
}

impl CommandExt for Command {
    fn with_help_pages(self) -> Self {
        let version = Arg::new("version")
            .short('V')
            .long("version")
            .action(ArgAction::Version)
            .help("Print version");
        let root = with_help_flag(self)
            .disable_version_flag(true)
            .arg(version.global(true).help_heading(GLOBAL_OPTIONS))
            .mut_subcommands(add_footers);
        overview::apply(root)
    }

    fn with_standalone_help_page(self) -> Self {
        add_footers(with_help_flag(self))
    }
}

/// Replaces clap's help flag, which cannot have a heading and would be listed before the important flags.
fn with_help_flag(command: Command) -> Command {
    let help = Arg::new("help")
        .short('h')
        .long("help")
        .action(ArgAction::Help)
        .help("Print help: a summary with -h, all details with --help")
        .help_heading(GLOBAL_OPTIONS)
        .global(true);
    command
        .max_term_width(PAGE_WIDTH)
        .disable_help_flag(true)
        .arg(help)
}

/// Ends `-h` with a note on what `--help` adds, for a command and its subcommands.
fn add_footers(command: Command) -> Command {
    let command = command.mut_subcommands(add_footers);
    if command.get_after_long_help().is_none() {
        return command;
    }
    let omitted = command
        .get_arguments()
        .filter(|arg| arg.is_hide_short_help_set() && !arg.is_hide_set())
        .count();
    let footer = match omitted {
        0 => "Use --help for details and examples.".to_owned(),
        1 => "Use --help for 1 more option, details and examples.".to_owned(),
        _ => format!("Use --help for {omitted} more options, details and examples."),
    };
    let text = match command.get_after_help() {
        Some(text) => format!("{text}\n\n{footer}"),
        None => footer,
    };
    command.after_help(text)
}

/// Formats an item of a list, wrapped with a hanging indent and followed by a newline.
pub(super) fn list_item(marker: &str, text: &str) -> String {
    let indent = marker.chars().count();
    let lines = wrap(text, PREFORMATTED_WIDTH.saturating_sub(indent));
    let separator = format!("\n{:indent$}", "");
    format!("{marker}{}\n", lines.join(&separator))
}

/// Returns the width that remains for descriptions in `-h`, next to a flag of the given width.
pub(super) fn description_width(flag_width: usize) -> usize {
    // Clap indents the flag, reserves space for a short name, and leaves a gap after the flag.
    PAGE_WIDTH.saturating_sub("  -x, ".len() + flag_width + "  ".len())
}

/// Shortens a description to one line for `-h`: its first sentence or else its first clause, followed by `suffix`. If
/// neither fits, the suffix is omitted and the sentence is truncated.
pub(super) fn summarise(description: &str, suffix: &str, width: usize) -> String {
    let sentence = description.split(". ").next().unwrap_or_default();
    let sentence = sentence.trim_end_matches('.');
    let clause = sentence.split(", ").next().unwrap_or_default();
    let candidates = [
        format!("{sentence}{suffix}"),
        format!("{clause}{suffix}"),
        sentence.to_owned(),
    ];
    candidates
        .into_iter()
        .find(|line| line.chars().count() <= width)
        .unwrap_or_else(|| {
            let lines = wrap(sentence, width.saturating_sub(1));
            format!("{}…", lines.first().map_or("", String::as_str))
        })
}

/// Breaks a text into lines between words. A word that is wider than `width` gets a line of its own.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_is_the_longest_form_that_fits() {
        let description = "Number of pods, across all nodes. Must be even.";
        for (width, expected) in [
            (50, "Number of pods, across all nodes [default: 2]"),
            (30, "Number of pods [default: 2]"),
            (12, "Number of…"),
            (0, "Number…"),
        ] {
            assert_eq!(summarise(description, " [default: 2]", width), expected);
        }
    }

    #[test]
    fn list_item_has_a_hanging_indent() {
        let word = "x".repeat(38);
        assert_eq!(
            list_item("  - ", &format!("{word} {word} end")),
            format!("  - {word}\n    {word} end\n")
        );
    }
}
