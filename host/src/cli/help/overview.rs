//! The top-level help page. Clap lists subcommands under a single heading, so this page has its own template.

use clap::Command;
use kperf_process::exit_code::Exit;

use super::list_item;

/// The top-level commands by purpose, in the order of the help page. Every command belongs to exactly one group.
pub const GROUPS: [(&str, &[&str]); 5] = [
    ("Run tests", &["check", "run", "search", "net", "cleanup"]),
    (
        "Analyse results",
        &["report", "compare", "merge", "audit", "top"],
    ),
    ("Develop tests", &["new", "validate", "sim", "plugin"]),
    ("Shell and help", &["completions", "man", HELP_COMMAND]),
    (
        "kperf-compatible commands",
        &[
            "runner",
            "runnergroup",
            "bench",
            "data",
            "warmup",
            "virtualcluster",
        ],
    ),
];

/// Clap adds this subcommand only when it builds the command.
const HELP_COMMAND: &str = "help";

const EXAMPLES: &str = "Examples:
  # Try a short check on the built-in API server simulator
  kperf-host check --sim --duration 3s
  # Write a load test to load.yaml, and run it
  kperf-host new load
  kperf-host run load.yaml --sim

Without a target flag, the target is your current kubectl context.";

const FOOTER: &str =
    "Use `kperf-host COMMAND -h` for a command's flags, and --help for exit codes.";

pub(super) fn apply(root: Command) -> Command {
    let header = root.get_styles().get_header();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}{header}Options:{header:#}\n{{options}}{{after-help}}",
        command_groups(&root)
    );
    let exit_codes: String = Exit::TABLE
        .iter()
        .map(|(exit, meaning)| list_item(&format!("  {:>3}  ", *exit as u8), meaning))
        .collect();
    root.help_template(template)
        .after_help(format!("{EXAMPLES}\n{FOOTER}"))
        .after_long_help(format!("{EXAMPLES}\n\nExit codes:\n{exit_codes}"))
}

fn command_groups(root: &Command) -> String {
    let styles = root.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let labels = root.get_subcommands().map(|command| label(command).len());
    let width = labels.max().unwrap_or_default();
    let mut lines = Vec::new();
    for (heading, names) in GROUPS {
        lines.push(format!("{header}{heading}:{header:#}\n"));
        for name in names {
            let (label, about) = match root.find_subcommand(name) {
                Some(command) => (
                    label(command),
                    command.get_about().cloned().unwrap_or_default(),
                ),
                None => (
                    HELP_COMMAND.to_owned(),
                    "Print the help of a command".into(),
                ),
            };
            lines.push(format!("  {literal}{label:width$}{literal:#}  {about}\n"));
        }
        lines.push("\n".to_owned());
    }
    lines.concat()
}

/// Returns the name and the aliases of a command, such as `runnergroup, rg`.
fn label(command: &Command) -> String {
    command.get_name_and_visible_aliases().join(", ")
}
