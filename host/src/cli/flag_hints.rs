//! Names the right flag or command for one from another tool, such as k6, hey, vegeta, wrk, kube-burner or kubectl.
//!
//! A spelling that has the same meaning in all of these tools is an alias of the flag instead.

use std::{ffi::OsString, path::Path};

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// Spellings without dashes, the flag that a command must have for the hint to apply, and the hint. A spelling in several
/// rows gets every hint that applies.
#[rustfmt::skip]
const HINTS: &[(&[&str], &str, &str)] = &[
    (&["qps", "rps", "q", "R", "throughput"], "from", "a search varies the rate; set its range with '--from' and '--to'"),
    (&["qps", "rps", "q", "R", "throughput"], "rate", "'--rate N' sets the requests per second"),
    (&["rate", "qps", "rps"], "scale", "'--scale FACTOR' multiplies the rate of 30 requests per second"),
    (&["q", "R"], "qps", "'--qps N' sets the requests per second"),
    (&["c", "u", "workers", "max-workers", "users", "max-vus"], "client", "'--client N' sets the number of concurrent clients"),
    (&["c", "max-connections"], "conns", "'--conns N' sets the number of connections"),
    (&["c", "clients", "concurrency", "vus"], "runners", "'--runners N' sets the number of runners"),
    (&["n", "i", "count", "num", "requests", "iterations"], "total", "'--total N' sets the total number"),
    (&["n", "count", "iterations", "repeat", "runs"], "samples", "'--samples N' sets the number of samples"),
    (&["d", "z", "time"], "duration", "'--duration TIME' sets the duration of the load"),
    (&["d", "z", "t", "time", "duration"], "vary", "'--set KEY=VALUE' configures the tool; `kperf-host plugin inspect TOOL` lists its keys"),
    (&["t"], "shards", "'--shards N' sets the number of threads"),
    (&["t"], "shards", "'--deadline TIME' sets the request timeout"),
    (&["n"], "namespace", "'--namespace NAME' selects the namespace"),
    (&["n", "namespace", "A", "all-namespaces"], "plugin", "'--set namespace=NAME' selects the namespace of a plugin's requests"),
    (&["l", "selector", "label-selector"], "plugin", "'--set selector=KEY=VALUE' sets the label selector of a plugin's requests"),
    (&["warmup", "warm-up"], "live", "set `warmUp: 10s` at the top level of a load profile"),
    (&["stage", "stages", "ramp", "ramp-up"], "live", "list the stages under `specs` in a load profile"),
    (&["burst"], "conns", "requests are evenly spaced, without bursts; '--rate N' sets the requests per second"),
    (&["rate", "qps", "rps", "total", "duration", "client", "clients", "conns", "connections", "threshold"], "runnergroup",
        "set the load and the thresholds under `loadProfile` in the runner group file"),
    (&["f", "file", "filename", "config", "c"], "runnergroup", "'--runnergroup FILE' selects the runner group file"),
    (&["f", "file", "filename", "c", "targets", "script"], "profile", "to run a file, pass it without a flag: `kperf-host run FILE`"),
    (&["f", "file", "filename", "c", "profile"], "flat", "'--config FILE' selects the load profile"),
    (&["distributed"], "profile", "'--runners N' distributes a load, with '--local' or '--runner-image IMAGE'"),
    (&["tool", "plugin"], "benchmark", "'--benchmark TOOL' selects the measurement tool"),
    (&["json", "j", "format", "output-format", "O"], "output", "'--output json' prints JSON"),
    (&["json", "out", "summary-export", "report", "result", "output-file"], "output-set", "'--output json=FILE' writes the report to a file"),
    (&["html", "csv", "junit"], "output-set", "'--output NAME=FILE' writes a report in any format, as in '--output html=report.html'"),
    (&["json", "o", "output", "out"], "flat", "the result is JSON; '--result FILE' writes it to a file"),
    (&["thresholds", "slo", "assert", "check"], "threshold", "'--threshold EXPRESSION' sets a threshold, such as 'response p99 < 1s'"),
    (&["tag", "tags", "labels"], "label", "'--label KEY=VALUE' records a label in the report"),
    (&["e", "env", "var"], "set", "'--set KEY=VALUE' sets a variable"),
    (&["f", "values", "vars", "env-file"], "variables", "'--variables FILE' reads the values of variables from a file"),
    (&["s", "url", "host", "target", "master"], "in-cluster", "'--server URL' selects the API server"),
    (&["k", "insecure"], "insecure-skip-tls-verify", "'--insecure-skip-tls-verify' disables certificate verification"),
    (&["H", "header"], "token", "'--token TOKEN' sets the bearer token for '--server'"),
    (&["as"], "conns", "set `as: USER` in a spec of a load profile"),
    (&["all", "A", "all-namespaces", "dry-run"], "collection", "'--list' lists the runs that have leftover objects; '--run ID' cleans up one of them"),
    (&["cleanup-timeout"], "collection", "'--timeout TIME' limits the duration of the cleanup"),
    (&["envtest", "kwok", "kwokctl", "kind"], "control-plane", "'--control-plane' starts a real etcd and kube-apiserver for the run"),
    (&["y", "force"], "yes", "'--yes' skips the confirmation"),
    (&["no-color", "no-tui", "no-progress", "quiet"], "plain", "'--plain' disables colours and progress bars"),
];

/// Commands of other tools, and the hint.
#[rustfmt::skip]
const COMMAND_HINTS: [(&[&str], &str); 6] = [
    (&["attack", "init", "load", "test", "start"], "`kperf-host run` runs a load test or a benchmark"),
    (&["destroy", "delete", "gc"], "`kperf-host cleanup` deletes leftover objects"),
    (&["plot", "export", "render", "encode"], "`kperf-host report` renders a saved report"),
    (&["lint", "inspect"], "`kperf-host validate` checks a file"),
    (&["diff"], "`kperf-host compare` compares runs"),
    (&["version"], "`kperf-host --version` prints the version"),
];

/// Flags that override a safety guard. A similar spelling is no reason to suggest them.
const GUARD_OVERRIDES: [&str; 9] = [
    "allow",
    "allow-protected-context",
    "allow-token",
    "allow-url",
    "force",
    "grant",
    "insecure-skip-tls-verify",
    "prometheus-insecure-skip-tls-verify",
    "yes",
];

/// Flags whose value other tools take as a positional argument.
const POSITIONAL_FLAGS: [&str; 4] = ["runnergroup", "run", "benchmark", "config"];

/// Returns the innermost command that the arguments name. The first argument is the program.
pub(super) fn selected_command<'a>(root: &'a Command, arguments: &[OsString]) -> &'a Command {
    let arguments = arguments.iter().skip(1);
    arguments.fold(root, |command, argument| {
        command.find_subcommand(argument).unwrap_or(command)
    })
}

/// Detects `--local N` in a command whose `--local` takes no value. clap would take the number for a file or a scenario.
pub(super) fn local_with_count(command: &Command, arguments: &[OsString]) -> Option<String> {
    let local = find_flag(command, "local")?;
    let count = arguments.windows(2).find_map(|pair| match pair {
        [flag, count] if flag == "--local" && !Path::new(count).exists() => {
            count.to_str()?.parse::<u32>().ok()
        }
        _ => None,
    })?;
    (!local.get_action().takes_values())
        .then(|| format!("--local takes no value here; use --local --runners {count}"))
}

/// Detects hey's `-n 1000` in `run`. clap would take the number for a namespace.
pub(super) fn count_as_namespace(command: &Command, arguments: &[OsString]) -> Option<String> {
    // Only `run` has this flag.
    find_flag(command, "profile")?;
    let count = arguments.windows(2).find_map(|pair| match pair {
        [flag, count] if flag == "-n" => count.to_str()?.parse::<u64>().ok(),
        _ => None,
    })?;
    Some(format!(
        "-n selects a namespace; use '--total N' for the number of requests, or '--namespace {count}'"
    ))
}

/// Replaces clap's tips, which rely on similar spelling alone, if the unexpected argument is known from another tool.
pub(super) fn add_hints(error: &mut clap::Error, command: &Command, arguments: &[OsString]) {
    // clap builds the usage line from the flags that it has parsed or suggested, which are unrelated to the error.
    if error.get(ContextKind::Usage).is_some() {
        let usage = command.clone().render_usage();
        error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
    }
    if GUARD_OVERRIDES.contains(&flag_name(context(error, ContextKind::SuggestedArg))) {
        error.remove(ContextKind::SuggestedArg);
    }
    let argument = context(error, ContextKind::InvalidArg);
    let hints = match error.kind() {
        ErrorKind::UnknownArgument => argument_hints(argument, command, arguments),
        ErrorKind::TooManyValues => Vec::from_iter(switch_hint(argument, command)),
        ErrorKind::InvalidSubcommand if is_top_level(command) => {
            let name = context(error, ContextKind::InvalidSubcommand);
            let rows = COMMAND_HINTS.iter();
            rows.filter(|(names, _)| names.contains(&name))
                .map(|(_, hint)| (*hint).to_owned())
                .collect()
        }
        _ => return,
    };
    if !command.has_subcommands() {
        // The tip "to pass it as a value, use --" is wrong for a misspelt flag.
        error.remove(ContextKind::Suggested);
    }
    if !hints.is_empty() {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        let hints = hints.into_iter().map(Into::into).collect();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(hints));
    }
}

fn is_top_level(command: &Command) -> bool {
    command.find_subcommand("completions").is_some()
}

/// Empty if the error has no such text.
fn context(error: &clap::Error, kind: ContextKind) -> &str {
    match error.get(kind) {
        Some(ContextValue::String(text)) => text,
        _ => "",
    }
}

/// For a value after a flag that takes none, as in kubectl's `--dry-run=client`.
fn switch_hint(argument: &str, command: &Command) -> Option<String> {
    let name = flag_name(argument);
    let is_switch = !find_flag(command, name)?.get_action().takes_values();
    is_switch.then(|| format!("this flag takes no value; write only '--{name}'"))
}

fn argument_hints(unexpected: &str, command: &Command, arguments: &[OsString]) -> Vec<String> {
    if !unexpected.starts_with('-') {
        let mut flags = POSITIONAL_FLAGS.iter();
        let flag = flags.find(|flag| find_flag(command, flag).is_some());
        let takes_positionals = command.get_positionals().next().is_some();
        let hint = flag.map(|flag| {
            format!("if the argument is a value for '--{flag}', write '--{flag} VALUE'")
        });
        return hint.filter(|_| !takes_positionals).into_iter().collect();
    }
    // clap reports Go's `-rate=5` as `-r`.
    let words = arguments.iter().filter_map(|argument| argument.to_str());
    let go_flag = words
        .filter(|word| !unexpected.starts_with("--") && word.starts_with(unexpected))
        .map(flag_name)
        .next()
        .filter(|name| name.len() > 1 && !name.contains(|c: char| c.is_ascii_digit()));
    let name = go_flag.unwrap_or_else(|| flag_name(unexpected));
    if find_flag(command, name).is_some() {
        return vec![format!("long flags start with two dashes: '--{name}'")];
    }
    // `--plain` is a global flag, so a subcommand does not list it.
    let is_applicable =
        |flag| flag == "plain" || find_flag(command, flag).is_some_and(|arg| !arg.is_hide_set());
    HINTS
        .iter()
        .filter(|(names, flag, _)| names.contains(&name) && is_applicable(*flag))
        .map(|(.., hint)| (*hint).to_owned())
        .collect()
}

/// `--rate=5` → `rate`.
fn flag_name(argument: &str) -> &str {
    let flag = argument.split_once('=').map_or(argument, |(flag, _)| flag);
    flag.trim_start_matches('-')
}

/// Finds a flag by its long name or by an alias.
pub(super) fn find_flag<'a>(command: &'a Command, long: &str) -> Option<&'a clap::Arg> {
    command.get_arguments().find(|arg| {
        arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
    })
}
