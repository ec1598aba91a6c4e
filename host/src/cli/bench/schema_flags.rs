//! Generates a flag for each key in a benchmark's configuration schema.
//!
//! `maxPods` becomes `--max-pods`, with the alias `--maxPods`. Some keys get no flag and must be set with `--set`: keys
//! whose value is an object or an array, keys with special characters, and keys that collide with a flag of `bench`
//! itself.

use clap::{Arg, ArgAction, ArgMatches, Args as _, Command, builder::Str, parser::ValueSource};
use kperf_input::{overrides::Override, settings::Origin};
use kperf_runtime::Role;
use kperf_text as text;
use serde_json::{Map, Value};

use super::BenchFlags;
use crate::cli::{
    help::{self, CommandExt as _},
    plugin::inspect::default_suffix,
    rewrite_args::parse_bool,
};

/// Builds the `bench NAME` command from the common flags and the scenario's configuration schema.
pub fn command(name: &str, summary: &str, schema: &Value) -> Command {
    let common = BenchFlags::augment_args(Command::new("bench"));
    // The schema may come from an untrusted plugin, so sanitise its strings for the terminal.
    let mut flags = schema_flags(&text::sanitise_json(schema));
    flags.retain(|flag| !has_flag(&common, &flag.long));
    let usages = flags.iter().map(SchemaFlag::usage_width);
    let help_width = help::description_width(usages.max().unwrap_or_default());
    // Add the scenario's flags first, so that the help lists them first.
    let command = Command::new("bench")
        .bin_name(format!("kperf-host bench {name}"))
        .args_override_self(true)
        .args(flags.iter().map(|flag| flag.to_arg(help_width)));
    let command = BenchFlags::augment_args(command)
        .mut_arg("variables", |arg| arg.alias(None))
        // Set after adding the flags, because their struct also sets `about`.
        .about(summary.to_owned())
        .long_about(None::<&'static str>)
        .after_long_help(examples(name))
        .with_standalone_help_page();
    let command = accept_global_flags(command);
    if Role::from_schema(schema) == Some(Role::Scenario) {
        accept_kperf_flags(command)
    } else {
        command
    }
}

/// Adds a hidden flag without effect for each of [`KPERF_COMMON_FLAGS`] that the command lacks.
fn accept_kperf_flags(command: Command) -> Command {
    KPERF_COMMON_FLAGS
        .into_iter()
        .fold(command, |command, long| {
            if has_flag(&command, long) {
                return command;
            }
            let arg = Arg::new(Str::from(ignored_flag_id(long)))
                .long(long)
                .action(ArgAction::Set)
                .allow_negative_numbers(true)
                .hide(true);
            command.arg(arg)
        })
}

/// Accepts `--verbose` and `--plain` after the scenario name, unless the scenario has a flag with that name. They have
/// already taken effect; see `BenchArgs::verbosity`.
fn accept_global_flags(mut command: Command) -> Command {
    for (long, short) in [("verbose", Some('v')), ("plain", None)] {
        if !has_flag(&command, long) {
            let arg = Arg::new(long).long(long).short(short);
            command = command.arg(arg.action(ArgAction::Count).hide(true));
        }
    }
    command
}

fn has_flag(command: &Command, long: &str) -> bool {
    let mut arguments = command.get_arguments();
    arguments.any(|arg| arg.get_long() == Some(long))
}

fn examples(name: &str) -> String {
    let name = text::shell_quote(name);
    format!(
        "Examples:
  # Print the plan, using the simulator
  kperf-host bench {name} --sim --dry-run
  # Run in the current kubectl context
  kperf-host bench {name} --result result.json"
    )
}

/// Returns the flags that the user passed but that have no effect on the scenario.
pub(super) fn ignored_flags(matches: &ArgMatches) -> impl Iterator<Item = &'static str> {
    KPERF_COMMON_FLAGS.into_iter().filter(move |long| {
        let id = ignored_flag_id(long);
        matches.try_contains_id(&id).unwrap_or(false)
    })
}

/// Flags that kperf accepts for every scenario, even if they have no effect.
const KPERF_COMMON_FLAGS: [&str; 6] = [
    "total",
    "duration",
    "cpu",
    "memory",
    "max-pods",
    "content-type",
];

fn ignored_flag_id(long: &str) -> String {
    format!("idle/{long}")
}

/// Returns the values of the scenario flags.
pub(super) fn to_overrides(schema: &Value, matches: &ArgMatches) -> Vec<Override> {
    let mut overrides = Vec::new();
    for flag in schema_flags(schema) {
        let id = flag.id();
        // A key that collides with a flag of `bench` itself has no scenario flag.
        let is_set = matches.try_contains_id(&id).is_ok()
            && matches.value_source(&id) == Some(ValueSource::CommandLine);
        if let Some(text) = is_set.then(|| matches.get_one::<String>(&id)).flatten() {
            let mut item = Override::new(
                "",
                flag.parse_value(text),
                Origin::flag(format!("--{}", flag.long)),
            );
            // Set the path directly, because `Override::new` would split a key at its dots.
            item.path = vec![flag.key];
            overrides.push(item);
        }
    }
    overrides
}

/// The flag for one configuration key.
struct SchemaFlag {
    key: String,
    long: String,
    description: String,
    /// ` [default: VALUE]`, or empty.
    default_suffix: String,
    /// Allowed values. Empty means that any value is allowed.
    choices: Vec<String>,
    is_string: bool,
    is_boolean: bool,
    is_number: bool,
}

fn schema_flags(schema: &Value) -> Vec<SchemaFlag> {
    let empty = Map::new();
    let properties = schema
        .get("properties")
        .and_then(Value::as_object)
        .unwrap_or(&empty);
    properties
        .iter()
        .filter_map(|(key, property)| SchemaFlag::from_property(schema, key, property))
        .collect()
}

impl SchemaFlag {
    fn from_property(document: &Value, key: &str, property: &Value) -> Option<Self> {
        let choices = kperf_runtime::choices(document, property);
        let types: Vec<&str> = match property.get("type") {
            Some(Value::String(kind)) => vec![kind],
            Some(Value::Array(kinds)) => kinds.iter().filter_map(Value::as_str).collect(),
            _ if choices.is_empty() => return None,
            _ => vec!["string"],
        };
        let is_flag_char = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
        if types.iter().any(|kind| matches!(*kind, "object" | "array"))
            || !key.chars().all(is_flag_char)
        {
            return None;
        }
        let description = property
            .get("description")
            .and_then(Value::as_str)
            .unwrap_or_default()
            .replace('\n', " ");
        Some(Self {
            key: key.to_owned(),
            long: to_kebab_case(key),
            description,
            default_suffix: default_suffix(property),
            is_string: types.contains(&"string"),
            is_number: types.contains(&"integer") || types.contains(&"number"),
            is_boolean: types.contains(&"boolean"),
            choices,
        })
    }

    /// Returns the clap argument ID. The prefix prevents collisions with the arguments of `bench` itself.
    fn id(&self) -> String {
        format!("key/{}", self.key)
    }

    fn value_name(&self) -> String {
        if self.is_boolean {
            "BOOL".to_owned()
        } else if self.choices.is_empty() {
            if self.is_string { "TEXT" } else { "N" }.to_owned()
        } else {
            self.choices.join("|")
        }
    }

    /// Returns the width of `--flag <VALUE>` or `--flag[=<BOOL>]`.
    fn usage_width(&self) -> usize {
        let punctuation = if self.is_boolean { "--[=<>]" } else { "-- <>" };
        punctuation.len() + self.long.chars().count() + self.value_name().chars().count()
    }

    /// `help_width` is the width that the description may have in `-h`.
    fn to_arg(&self, help_width: usize) -> Arg {
        let mut arg = Arg::new(Str::from(self.id()))
            .long(Str::from(self.long.clone()))
            .action(ArgAction::Set)
            .allow_negative_numbers(true)
            .value_name(Str::from(self.value_name()))
            .help(help::summarise(
                &self.description,
                &self.default_suffix,
                help_width,
            ))
            .long_help(format!("{}{}", self.description, self.default_suffix))
            .help_heading("Scenario");
        if self.key != self.long {
            arg = arg.alias(Str::from(self.key.clone()));
        }
        if self.is_boolean {
            arg = arg
                .num_args(0..=1)
                .require_equals(true)
                .default_missing_value("true");
        }
        arg
    }

    /// Parses a flag value. An unparsable value stays a string, because schema validation gives a better error message.
    fn parse_value(&self, text: &str) -> Value {
        if self.is_string {
            return Value::from(text);
        }
        match parse_bool(text) {
            Some(value) if self.is_boolean && !self.is_number => value.into(),
            _ => serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)),
        }
    }
}

/// `maxPods` → `max-pods`.
fn to_kebab_case(key: &str) -> String {
    let mut long = String::with_capacity(key.len() + 4);
    for c in key.chars() {
        match c {
            '_' => long.push('-'),
            c if c.is_ascii_uppercase() => {
                if !long.is_empty() && !long.ends_with('-') {
                    long.push('-');
                }
                long.push(c.to_ascii_lowercase());
            }
            c => long.push(c),
        }
    }
    long
}

#[cfg(test)]
mod tests;
