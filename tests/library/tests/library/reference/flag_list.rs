//! Generates the list of flags, including hidden ones, for which the relation "no dead input" needs a row.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Command, CommandFactory as _};
use kperf_host::cli::Cli;
use kperf_tests::generated_file_checks::assert_current;

const COMMANDS: [&str; 5] = ["bench", "check", "rg run", "run", "search"];

fn flags(root: &Command, path: &str) -> BTreeSet<String> {
    let command = path
        .split(' ')
        .fold(root, |command, word| command.find_subcommand(word).unwrap());
    command
        .get_arguments()
        .filter_map(|arg| arg.get_long())
        .filter(|name| !["help", "version"].contains(name))
        .map(|name| format!("--{name}"))
        .collect()
}

#[test]
fn flag_list_is_current() {
    let mut root = Cli::command();
    root.build();
    let by_command = BTreeMap::from(COMMANDS.map(|path| (path, flags(&root, path))));
    let json = serde_json::to_string_pretty(&by_command).unwrap();
    assert_current("tests/data/flags.json", &format!("{json}\n"));
}
