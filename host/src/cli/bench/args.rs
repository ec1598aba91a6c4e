//! The arguments after `bench`. The available flags depend on the scenario, so they are parsed once its name is known.

use std::ffi::OsString;

use clap::{
    Arg, ArgMatches, Args, Command, FromArgMatches, builder::ValueParser, error::ErrorKind,
    parser::ValueSource,
};
use kperf_input::plugins::PluginLoader;

use super::BenchFlags;

#[derive(Clone, Debug)]
pub struct BenchArgs {
    /// `None` is a usage error, which lists the installed scenarios too.
    pub(super) scenario: Option<String>,
    /// All flags, unparsed.
    pub(super) flags: Vec<OsString>,
}

const TRAILING_ARGS_ID: &str = "words";

const EXAMPLES: &str = "Examples:
  kperf-host bench node10_job1_pod100 --sim --total 200
  # Show the flags of a scenario
  kperf-host bench list_configmaps --help
  # Run the scenario in the current kubectl context
  kperf-host bench list_configmaps --size 2000 --duration 60 \\
    --result result.json";

impl BenchArgs {
    /// Counts `--verbose` and `-v` after the name. Logging starts before the scenario's flags can be parsed.
    pub(in crate::cli) fn verbosity(&self) -> u8 {
        let count = |flag: &str| match flag.strip_prefix('-') {
            Some("-verbose") => 1,
            Some(letters) if letters.bytes().all(|letter| letter == b'v') => letters.len(),
            _ => 0,
        };
        let flags = self.flags.iter().filter_map(|flag| flag.to_str());
        u8::try_from(flags.map(count).sum::<usize>()).unwrap_or(u8::MAX)
    }

    /// Returns whether `--plain` follows the name.
    pub(in crate::cli) fn is_plain(&self) -> bool {
        self.flags.iter().any(|flag| flag == "--plain")
    }

    /// Builds the usage error for a missing scenario name.
    pub(super) fn missing_scenario_error(loader: &PluginLoader) -> clap::Error {
        Self::usage_error(format!(
            "missing scenario name; available scenarios: {} (if you use --sim, put it after the scenario name)",
            loader.catalog().scenarios().join(", ")
        ))
    }

    fn scenario_name(first: &OsString) -> Result<String, clap::Error> {
        match first.to_str() {
            Some(name) if !name.starts_with('-') => Ok(name.to_owned()),
            _ => Err(Self::usage_error(format!(
                "unexpected argument '{}' before the scenario name; scenario flags must come after it",
                first.display()
            ))),
        }
    }

    fn usage_error(message: String) -> clap::Error {
        let mut command = Self::augment_args(Command::new("bench")).bin_name("kperf-host bench");
        command.error(ErrorKind::MissingRequiredArgument, message)
    }
}

/// Inserts the list of scenarios before the text that ends each help page.
pub(in crate::cli) fn list_scenarios(command: Command, loader: &PluginLoader) -> Command {
    let scenarios = loader.catalog().scenarios();
    let list = format!("Scenarios:\n  {}", scenarios.join("\n  "));
    let short = match command.get_after_help() {
        Some(footer) => format!("{list}\n\n{footer}"),
        None => list.clone(),
    };
    command
        .after_help(short)
        .after_long_help(format!("{list}\n\n{EXAMPLES}"))
}

impl Args for BenchArgs {
    fn augment_args(command: Command) -> Command {
        // Arguments after the name stay unparsed: only the scenario's schema defines which flags take a value.
        let trailing_args = Arg::new(TRAILING_ARGS_ID)
            // clap adds the outer brackets, so the usage shows `[NAME] [FLAGS]...`.
            .value_name("NAME] [FLAGS")
            .num_args(0..)
            .trailing_var_arg(true)
            .allow_hyphen_values(true)
            .value_parser(ValueParser::os_string())
            .help("A scenario or the path of a benchmark component, followed by its flags")
            .long_help(
                "A scenario or the path of a benchmark component, followed by its flags \
                 (see `bench NAME --help`) and any of the options below. These options may also \
                 precede the name.",
            );
        let command = command.arg(trailing_args).after_long_help(EXAMPLES);
        BenchFlags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for BenchArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut trailing_args = matches
            .get_many::<OsString>(TRAILING_ARGS_ID)
            .into_iter()
            .flatten();
        let scenario = trailing_args.next().map(Self::scenario_name).transpose()?;
        let mut flags = leading_flags(matches);
        flags.extend(trailing_args.cloned());
        Ok(Self { scenario, flags })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Converts the flags that were parsed before the scenario name back to command-line arguments.
fn leading_flags(matches: &ArgMatches) -> Vec<OsString> {
    let common = BenchFlags::augment_args(Command::new("bench"));
    let mut flags = Vec::new();
    for arg in common.get_arguments() {
        let id = arg.get_id().as_str();
        let (Some(long), Some(ValueSource::CommandLine)) =
            (arg.get_long(), matches.value_source(id))
        else {
            continue;
        };
        if !arg.get_action().takes_values() {
            flags.push(format!("--{long}").into());
            continue;
        }
        for value in matches.get_raw(id).into_iter().flatten() {
            let mut flag = OsString::from(format!("--{long}="));
            flag.push(value);
            flags.push(flag);
        }
    }
    flags
}

#[cfg(test)]
mod tests;
