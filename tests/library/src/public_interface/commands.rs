//! Snapshot of all commands and flags, including hidden ones, taken from the clap definitions.

use clap::{Arg, ArgAction, Command, CommandFactory as _};
use kperf_host::cli::Cli;

use super::{ANY_TEXT, InterfaceSnapshot, REQUIRED, REQUIRES_EQUALS, choice};

/// Returns a snapshot of all commands of the binary.
#[must_use]
pub fn snapshot() -> InterfaceSnapshot {
    let (mut snapshot, mut cli) = (InterfaceSnapshot::default(), Cli::command());
    cli.build();
    add_command(&mut snapshot, &cli, "");
    snapshot
}

/// Adds the flags of a scenario, except for the common flags that are listed under `bench`.
pub(super) fn add_scenario(snapshot: &mut InterfaceSnapshot, name: &str, mut command: Command) {
    command.build();
    let (mut scenario, common) = (InterfaceSnapshot::default(), self::snapshot());
    add_command(&mut scenario, &command, "");
    scenario
        .0
        .retain(|flag, _| !common.0.contains_key(&format!("bench {flag}")));
    for (flag, attributes) in scenario.0 {
        snapshot.add(format!("bench {name} {flag}"), attributes);
    }
}

/// Adds a built command and its subcommands, each under all of its aliases. `path` is the command path so far.
fn add_command(snapshot: &mut InterfaceSnapshot, command: &Command, path: &str) {
    for arg in command.get_arguments() {
        // Skip `--help` and `--version`, which clap provides. Global flags are listed only at the top level.
        let is_skipped = matches!(arg.get_id().as_str(), "help" | "version")
            || (arg.is_global_set() && !path.is_empty());
        if is_skipped {
            continue;
        }
        for name in names(arg) {
            let name = format!("{path} {name}").trim_start().to_owned();
            snapshot.add(name, attributes(command, arg));
        }
    }
    for subcommand in command.get_subcommands() {
        let names = std::iter::once(subcommand.get_name()).chain(subcommand.get_all_aliases());
        for name in names.filter(|name| *name != "help") {
            let path = format!("{path} {name}").trim_start().to_owned();
            snapshot.add(&path, []);
            add_command(snapshot, subcommand, &path);
        }
    }
}

/// Returns all spellings of a flag, including dashes, or the index of a positional argument.
fn names(arg: &Arg) -> Vec<String> {
    if let Some(index) = arg.get_index() {
        return vec![format!("#{index}")];
    }
    let long = arg
        .get_long()
        .into_iter()
        .chain(arg.get_all_aliases().into_iter().flatten());
    let short = arg
        .get_short()
        .into_iter()
        .chain(arg.get_all_short_aliases().into_iter().flatten());
    long.map(|name| format!("--{name}"))
        .chain(short.map(|name| format!("-{name}")))
        .collect()
}

fn attributes(command: &Command, arg: &Arg) -> Vec<String> {
    let mut attributes = Vec::new();
    let mut add_if = |condition: bool, attribute: &str| {
        if condition {
            attributes.push(attribute.to_owned());
        }
    };
    let takes_values = arg.get_action().takes_values();
    let count = arg.get_num_args().unwrap_or_else(|| 1.into());
    let is_repeatable = matches!(arg.get_action(), ArgAction::Append | ArgAction::Count);
    add_if(arg.is_required_set(), REQUIRED);
    add_if(arg.is_require_equals_set(), REQUIRES_EQUALS);
    add_if(
        is_repeatable || command.is_args_override_self(),
        "repeatable",
    );
    let is_value_optional = !takes_values || count.min_values() == 0;
    add_if(is_value_optional && !arg.is_positional(), "alone");
    if takes_values {
        add_if(count.max_values() > 1, "several values");
        let choices = arg.get_possible_values();
        add_if(choices.is_empty(), ANY_TEXT);
        let choices = choices
            .iter()
            .flat_map(|value| value.get_name_and_aliases());
        attributes.extend(choices.map(choice));
        let defaults = arg.get_default_values().iter();
        attributes.extend(defaults.map(|value| format!("default {}", value.display())));
        let delimiter = arg.get_value_delimiter().into_iter();
        attributes.extend(delimiter.map(|delimiter| format!("split at {delimiter}")));
    }
    attributes
}
