//! The layout of `-h` and `--help`, for every command and every built-in scenario.

mod examples;

use std::os::unix::process::CommandExt as _;

use clap::{Arg, Command};
use kperf_host::cli::{
    Cli, bench,
    help::{GROUPS, PAGE_WIDTH},
};
use kperf_input::plugins::PluginLoader;
use kperf_tests::{Kperf, kperf};
use serde_json::Value;

/// Maximum number of lines in `-h`: one screen.
const MAX_SHORT_HELP_LINES: usize = 60;

/// Returns the path and the definition of every visible command, including the top-level command.
pub(crate) fn commands() -> Vec<(Vec<String>, Command)> {
    let mut root = Cli::with_help(&PluginLoader::default());
    root.build();
    let (mut pending, mut commands) = (vec![(Vec::new(), root)], Vec::new());
    while let Some((path, command)) = pending.pop() {
        for subcommand in command.get_subcommands() {
            let name = subcommand.get_name().to_owned();
            if name != "help" && !subcommand.is_hide_set() {
                pending.push(([path.clone(), vec![name]].concat(), subcommand.clone()));
            }
        }
        commands.push((path, command));
    }
    assert!(commands.len() > 50, "{} commands", commands.len());
    commands
}

fn scenario(kperf: &Kperf, name: &str) -> Command {
    let inspected = kperf.run(&["plugin", "inspect", name, "--output", "json"]);
    let inspected: Value = serde_json::from_str(&inspected.assert_exit_code(0).stdout).unwrap();
    let mut command = bench::command(name, "", &inspected["config_schema"]);
    command.build();
    command
}

fn commands_and_scenarios(kperf: &Kperf) -> Vec<(Vec<String>, Command)> {
    let loader = PluginLoader::default();
    let scenarios = loader.catalog().scenarios().into_iter().map(|name| {
        let path = vec!["bench".to_owned(), name.to_owned()];
        (path, scenario(kperf, name))
    });
    commands().into_iter().chain(scenarios).collect()
}

fn help(kperf: &Kperf, path: &[String], flag: &str) -> String {
    let arguments: Vec<&str> = path.iter().map(String::as_str).chain([flag]).collect();
    let mut command = kperf.command(&arguments);
    // The usage line contains the name of the program.
    command.arg0("kperf-host");
    let output = command.env_remove("COLUMNS").output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the description on the line of a flag or a positional argument, if the page has such a line.
fn description<'a>(page: &'a str, arg: &Arg) -> Option<&'a str> {
    let short = arg.get_short().map(|short| format!("-{short}, "));
    let usage = format!("{}{arg}", short.unwrap_or_default());
    page.lines()
        .filter_map(|line| line.trim_start().strip_prefix(&usage))
        .find(|rest| rest.is_empty() || rest.starts_with("  "))
        .map(str::trim)
}

fn layout_problems(command: &Command, short: &str, long: &str) -> Vec<String> {
    let too_wide = short
        .lines()
        .chain(long.lines())
        .filter(|line| line.chars().count() > PAGE_WIDTH)
        .map(|line| format!("too wide: {line}"));
    // Flags are indented by at most six columns, and the continuation of a description by more.
    let wrapped = short
        .lines()
        .filter(|line| line.starts_with(&" ".repeat(8)))
        .map(|line| format!("-h wraps: {}", line.trim()));
    let mut problems: Vec<String> = too_wide.chain(wrapped).collect();
    for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
        if description(long, arg).is_none() {
            problems.push(format!("--help lacks {arg}"));
        }
        let is_described = description(short, arg).is_some_and(|text| !text.is_empty());
        if !is_described && (!arg.is_hide_short_help_set() || arg.is_required_set()) {
            problems.push(format!("-h has no line that describes {arg}"));
        }
    }
    if short.lines().count() > MAX_SHORT_HELP_LINES {
        problems.push(format!("-h has {} lines", short.lines().count()));
    }
    if !command.has_subcommands() {
        let footer = short.lines().last().unwrap();
        if !footer.starts_with("Use --help for") {
            problems.push("-h does not refer to --help".to_owned());
        }
        if !long.contains("\nExamples:\n") {
            problems.push("--help has no examples".to_owned());
        }
    }
    problems
}

#[test]
fn short_help_has_one_line_per_flag_and_long_help_has_every_flag() {
    let kperf = kperf!();
    let mut problems = Vec::new();
    for (path, command) in commands_and_scenarios(&kperf) {
        let [short, long] = ["-h", "--help"].map(|flag| help(&kperf, &path, flag));
        for problem in layout_problems(&command, &short, &long) {
            problems.push(format!("{}: {problem}", path.join(" ")));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_command_is_in_exactly_one_group() {
    let mut root = Cli::with_help(&PluginLoader::default());
    root.build();
    let mut commands: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
    let mut grouped: Vec<&str> = GROUPS.map(|(_, names)| names).concat();
    commands.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, commands);

    let page = help(&kperf!(), &[], "-h");
    for (heading, names) in GROUPS {
        let section = page.split(&format!("\n{heading}:\n")).nth(1).unwrap();
        let listed: Vec<&str> = section
            .lines()
            .take_while(|line| !line.is_empty())
            .filter_map(|line| line.trim_start().split([' ', ',']).next())
            .collect();
        assert_eq!(listed, names, "{page}");
    }
}

#[test]
fn important_flags_come_first() {
    let kperf = kperf!();
    for (path, expected) in [
        (&["run"][..], &["Arguments", "Input", "Load", "Target"][..]),
        (&["search"], &["Arguments", "Search", "Input"]),
        (&["audit"], &["Prometheus", "Time window"]),
        (&["bench", "read_update"], &["Scenario", "Input", "Target"]),
    ] {
        let path: Vec<String> = path.iter().map(ToString::to_string).collect();
        let page = help(&kperf, &path, "-h");
        let headings: Vec<&str> = page
            .lines()
            .filter_map(|line| line.strip_suffix(':'))
            .collect();
        assert!(headings.starts_with(expected), "{page}");
        assert_eq!(headings.last(), Some(&"Global options"), "{page}");
    }
}

#[test]
fn short_help_of_run_shows_gate_flags_instead_of_runner_flags() {
    let page = help(&kperf!(), &["run".to_owned()], "-h");
    for flag in [
        "--control-plane",
        "--vary",
        "--tolerance",
        "--observe",
        "-n, --namespace",
    ] {
        assert!(page.contains(flag), "{flag}: {page}");
    }
    assert!(!page.contains("Runners:"), "{page}");
}

#[test]
fn short_help_of_run_and_search_shows_allow() {
    for command in ["run", "search"] {
        let page = help(&kperf!(), &[command.to_owned()], "-h");
        assert!(page.contains("--allow <PROGRAM>"), "{page}");
    }
}

#[test]
fn exit_codes_wrap_with_a_hanging_indent() {
    let page = help(&kperf!(), &[], "--help");
    let table = page.split("\nExit codes:\n").nth(1).unwrap();
    let unwrapped = table.replace("\n       ", " ");
    let expected = kperf_process::exit_code::Exit::TABLE
        .iter()
        .map(|(exit, meaning)| format!("  {:>3}  {meaning}", *exit as u8));
    assert!(unwrapped.lines().eq(expected), "{table}");
}
