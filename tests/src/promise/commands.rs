//! Snapshot of all commands and flags, including hidden ones, taken from the clap definitions.

use clap::{Arg, ArgAction, Command, CommandFactory as _};
use kperf_host::cli::Cli;

use super::{ANY_TEXT, MUST_BE_GIVEN, Promises, choice};

/// Returns a snapshot of all commands of the binary.
#[must_use]
pub fn promises() -> Promises {
    let (mut promises, mut cli) = (Promises::default(), Cli::command());
    cli.build();
    add(&mut promises, &cli, "");
    promises
}

/// Adds the flags of a scenario, except for the common flags that are listed under `bench`.
pub(super) fn add_scenario(promises: &mut Promises, name: &str, mut command: Command) {
    command.build();
    let (mut own, all) = (Promises::default(), self::promises());
    add(&mut own, &command, "");
    own.0
        .retain(|flag, _| !all.0.contains_key(&format!("bench {flag}")));
    for (flag, facts) in own.0 {
        promises.add(format!("bench {name} {flag}"), facts);
    }
}

/// Adds a built command and its subcommands, each under all of its aliases. `path` is the command path so far.
fn add(promises: &mut Promises, command: &Command, path: &str) {
    for arg in command.get_arguments() {
        // Skip `--help` and `--version`, which clap provides. Global flags are listed only at the top level.
        let is_told = matches!(arg.get_id().as_str(), "help" | "version")
            || (arg.is_global_set() && !path.is_empty());
        if is_told {
            continue;
        }
        for name in names(arg) {
            let name = format!("{path} {name}").trim_start().to_owned();
            promises.add(name, facts(command, arg));
        }
    }
    for below in command.get_subcommands() {
        let names = std::iter::once(below.get_name()).chain(below.get_all_aliases());
        for name in names.filter(|name| *name != "help") {
            let path = format!("{path} {name}").trim_start().to_owned();
            promises.add(&path, []);
            add(promises, below, &path);
        }
    }
}

/// Returns all spellings of a flag, including dashes, or the index of a positional argument.
fn names(arg: &Arg) -> Vec<String> {
    if let Some(place) = arg.get_index() {
        return vec![format!("#{place}")];
    }
    let long = arg.get_long().into_iter();
    let long = long.chain(arg.get_all_aliases().into_iter().flatten());
    let short = arg.get_short().into_iter();
    let short = short.chain(arg.get_all_short_aliases().into_iter().flatten());
    long.map(|name| format!("--{name}"))
        .chain(short.map(|name| format!("-{name}")))
        .collect()
}

fn facts(command: &Command, arg: &Arg) -> Vec<String> {
    let mut facts = Vec::new();
    let mut add = |is_so: bool, fact: &str| {
        if is_so {
            facts.push(fact.to_owned());
        }
    };
    let takes_values = arg.get_action().takes_values();
    let count = arg.get_num_args().unwrap_or_else(|| 1.into());
    let is_repeatable = matches!(arg.get_action(), ArgAction::Append | ArgAction::Count);
    add(arg.is_required_set(), MUST_BE_GIVEN);
    add(arg.is_require_equals_set(), "must have its value behind =");
    add(
        is_repeatable || command.is_args_override_self(),
        "repeatable",
    );
    let is_alone = !takes_values || count.min_values() == 0;
    add(is_alone && !arg.is_positional(), "alone");
    if takes_values {
        add(count.max_values() > 1, "several values");
        let choices = arg.get_possible_values();
        add(choices.is_empty(), ANY_TEXT);
        let choices = choices
            .iter()
            .flat_map(|value| value.get_name_and_aliases());
        facts.extend(choices.map(choice));
        let defaults = arg.get_default_values().iter();
        facts.extend(defaults.map(|value| format!("default {}", value.display())));
        let delimiter = arg.get_value_delimiter().into_iter();
        facts.extend(delimiter.map(|delimiter| format!("split at {delimiter}")));
    }
    facts
}
