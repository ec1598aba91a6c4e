//! `docs/reference/rbac.md` covers every command. `tests/cluster/rbac.rs` checks its roles against an API server.

use std::collections::BTreeSet;

use clap::{Command, CommandFactory as _};
use kperf_host::cli::Cli;
use kperf_tests::rbac;

/// Returns the paths of the visible commands without subcommands, at or below `command`.
fn leaf_paths(command: &Command, path: &str) -> BTreeSet<String> {
    let path = format!("{path} {}", command.get_name());
    if !command.has_subcommands() {
        return BTreeSet::from([path]);
    }
    command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set())
        .flat_map(|subcommand| leaf_paths(subcommand, &path))
        .collect()
}

#[test]
fn every_command_has_a_row() {
    let cli = Cli::command();
    let mut undocumented = leaf_paths(&cli, "");
    for entry in rbac::rows().into_iter().flat_map(|row| row.commands) {
        let (mut command, mut parent_path) = (&cli, String::new());
        for word in entry.split(' ').take_while(|word| !word.starts_with('-')) {
            parent_path = format!("{parent_path} {}", command.get_name());
            let subcommand = command.find_subcommand(word);
            command = subcommand.unwrap_or_else(|| panic!("`{entry}` is not a command"));
        }
        undocumented = &undocumented - &leaf_paths(command, &parent_path);
    }
    assert!(undocumented.is_empty(), "rbac.md lacks {undocumented:?}");
}

/// Only the first role of a row is checked for unused permissions.
#[test]
fn every_role_is_first_in_one_row() {
    let first_role = |row: rbac::Row| row.roles.into_iter().next();
    let mut first_roles: Vec<String> = rbac::rows().into_iter().filter_map(first_role).collect();
    let mut defined: Vec<String> = rbac::roles().into_iter().map(|role| role.name).collect();
    first_roles.sort();
    defined.sort();
    assert_eq!(first_roles, defined);
}
