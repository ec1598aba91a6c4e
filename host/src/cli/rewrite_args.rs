//! Rewrites arguments that clap cannot parse as typed: kperf's `-v 5` and `--raw-data=false`, and `--sim nodes=5` as opposed to `--sim FILE`.

use std::{
    any::TypeId,
    ffi::{OsStr, OsString},
};

use clap::{ArgAction, CommandFactory as _};

use super::{
    Cli,
    flag_hints::{find_flag, selected_command},
};

/// kperf's commands and their equivalents. None of them takes a bare number as an argument.
const KPERF_COMMANDS: [&str; 4] = ["run", "runner", "runnergroup", "rg"];

/// Rewrites three kinds of arguments into a form that clap can parse, and leaves all others unchanged.
///
/// - kperf's `-v LEVEL` becomes `-v`, `-vv` or `-vvv`. If `-v` took a value, clap would parse the command in `-v run`
///   as the level. The argument after `-v` counts as a level only before the command, and in kperf's commands, which
///   take no numeric arguments.
/// - `--sim OBJECTS` becomes `--sim=OBJECTS`. Without the required `=`, clap would parse the file in `--sim FILE` as
///   the objects.
/// - A boolean flag may have a value, as in Go's programs.
pub fn normalise_args(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let command = arguments
        .iter()
        .skip(1)
        .position(|argument| !is_flag(argument) && parse_level(argument).is_none())
        .map(|index| index + 1);
    let is_kperf_command = command
        .and_then(|index| arguments.get(index))
        .is_some_and(|command| KPERF_COMMANDS.iter().any(|name| command == name));
    let mut out = Vec::with_capacity(arguments.len());
    let mut remaining = arguments.into_iter().enumerate().peekable();
    while let Some((index, argument)) = remaining.next() {
        if argument == "--sim"
            && let Some((_, objects)) = remaining.next_if(|(_, next)| is_object_counts(next))
        {
            let mut joined = OsString::from("--sim=");
            joined.push(objects);
            out.push(joined);
            continue;
        }
        if argument == "--control-plane"
            && let Some((_, directory)) = remaining
                .next_if(|(_, next)| std::path::Path::new(next).join("kube-apiserver").exists())
        {
            let mut joined = OsString::from("--control-plane=");
            joined.push(directory);
            out.push(joined);
            continue;
        }
        let takes_number = is_kperf_command || command.is_none_or(|command| index < command);
        let level_text = match argument.to_str() {
            Some("-v") if takes_number => remaining
                .next_if(|(_, next)| parse_level(next).is_some())
                .map(|(_, level)| level),
            Some(text) => text
                .strip_prefix("-v")
                .map(|level| OsString::from(level.strip_prefix('=').unwrap_or(level))),
            None => None,
        };
        match level_text.as_deref().and_then(parse_level) {
            None => out.push(argument),
            Some(level) => out.extend(verbosity_flag(level).map(OsString::from)),
        }
    }
    normalise_booleans(&out)
}

fn normalise_booleans(arguments: &[OsString]) -> Vec<OsString> {
    let mut root = None;
    let mut out: Vec<OsString> = Vec::with_capacity(arguments.len());
    for argument in arguments {
        let Some((name, value)) = split_boolean(argument).filter(|_| !out.contains(&"--".into()))
        else {
            out.push(argument.clone());
            continue;
        };
        let root = &*root
            .get_or_insert_with(|| Cli::run_definition(arguments).unwrap_or_else(Cli::command));
        match find_flag(selected_command(root, arguments), name).or_else(|| find_flag(root, name)) {
            Some(flag) if matches!(flag.get_action(), ArgAction::SetTrue) => {
                let switch = OsString::from(format!("--{name}"));
                out.retain(|earlier| *earlier != switch);
                out.extend(value.then_some(switch));
            }
            Some(flag) if flag.get_value_parser().type_id() == TypeId::of::<bool>() => {
                out.push(format!("--{name}={value}").into());
            }
            _ => out.push(argument.clone()),
        }
    }
    out
}

fn split_boolean(argument: &OsStr) -> Option<(&str, bool)> {
    match argument.to_str()?.strip_prefix("--")?.split_once('=')? {
        // A number of runners, as in `rg run`.
        ("local", "0" | "1") => None,
        (name, text) => Some((name, parse_bool(text)?)),
    }
}

/// Accepts the same texts as Go's `strconv.ParseBool`.
pub(super) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Returns true for object counts such as `nodes=10,pods=5`, and for `""` (an empty shell variable), but not for a file
/// or a flag.
fn is_object_counts(argument: &OsStr) -> bool {
    if argument.is_empty() {
        return true;
    }
    let text = argument.to_str().unwrap_or_default();
    let is_count = |part: &str| {
        let key = part.split_once('=').map(|(key, _)| key);
        key.is_some_and(|key| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic()))
    };
    text.split(',').all(is_count)
}

fn is_flag(argument: &OsStr) -> bool {
    argument.as_encoded_bytes().starts_with(b"-")
}

fn parse_level(argument: &OsStr) -> Option<u64> {
    let text = argument.to_str()?;
    let is_numeric = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_numeric.then(|| text.parse().unwrap_or(u64::MAX))
}

/// Maps a kperf log level to a verbosity flag. kperf logs its settings from level 2, each request from level 5, and
/// library output from about level 10.
fn verbosity_flag(level: u64) -> Option<&'static str> {
    match level {
        0..=1 => None,
        2..=4 => Some("-v"),
        5..=9 => Some("-vv"),
        _ => Some("-vvv"),
    }
}

#[cfg(test)]
mod tests;
