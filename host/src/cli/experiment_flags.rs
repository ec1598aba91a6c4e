//! The flags that turn `run`, `search` and `bench` into an experiment.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use anyhow::anyhow;
use clap::{
    Arg, ArgAction, ArgMatches, Args, Command, CommandFactory as _, Id, builder::Resettable,
    parser::ValueSource, value_parser,
};
use kperf_experiment::{Experiment, ExperimentRequest};
use kperf_input::{
    common_keys::experiment::{CommandSpec, ExperimentSpec, FactorSpec, Level, MAX_RUNS},
    overrides::Override,
    settings::Origin,
};
use kperf_plan::{Mode, RunRequest};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{Invocation, earlier_reports::InputLoading, output::live_progress::LiveView};
use serde_json::{Value, value::RawValue};

use super::{Cli, TargetArgs, rewrite_args::normalise_args, table_flags::TableArgs};

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Experiment")]
pub struct ExperimentArgs {
    /// Run once for each value, and print a table.
    ///
    /// NAME is a variable, a key as for --set, a load flag such as `rate` or `contentType`, `context` or
    /// `control-plane`. Write values that contain commas as a JSON list. Every combination of several --vary is a variant. Replaces the file's values
    /// of NAME. Repeatable.
    #[arg(long, value_name = "NAME=A,B", value_parser = parse_factor)]
    pub vary: Vec<FactorSpec>,
    /// Runs of each variant, interleaved in a random order.
    ///
    /// --seed determines the order. Confidence intervals need at least two runs; five are a good start. The
    /// default is 1. With a tolerance, the default is to repeat until the gate has decided, at most 20 times.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=MAX_RUNS as i64))]
    pub repeat: Option<u32>,
    /// File with only the key `experiment`, for an input that cannot have this key, such as a kube-burner configuration.
    #[arg(long = "experiment", value_name = "FILE", hide_short_help = true)]
    pub experiment_file: Option<PathBuf>,
    /// Command to run before each run, instead of those in the file.
    ///
    /// The command is split into words, in which `$NAME` is replaced by its value. No shell is used. Outputs and
    /// the journal name only the program. Repeatable.
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, hide_short_help = true)]
    pub before: Vec<CommandSpec>,
    /// Like --before, but runs after each run's cleanup, also after a failure or Ctrl-C.
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, hide_short_help = true)]
    pub after: Vec<CommandSpec>,
    /// Time limit of each command, and of the wait until the target is ready [default: 10m].
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, hide_short_help = true)]
    pub command_timeout: Option<Duration>,
    /// Directory for the reports of the runs [default: kperf-results/NAME-N].
    ///
    /// In an experiment, --output exports the table. An exporter of single runs sends each run to its URL.
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub results_dir: Option<PathBuf>,
    /// Continue the experiment in --results-dir, or the latest one of this file.
    ///
    /// Cleans up the interrupted run, and executes all runs that have no complete report. Fails if a file or flag has
    /// changed, but a higher --repeat adds repetitions. Starts the experiment if the directory has none.
    #[arg(long, hide_short_help = true)]
    pub resume: bool,
    #[command(flatten)]
    pub table: TableArgs,
}

impl ExperimentArgs {
    pub(super) fn to_request(&self) -> ExperimentRequest {
        ExperimentRequest {
            spec: ExperimentSpec {
                factors: self.vary.clone(),
                repeat: self.repeat.map(|repeat| repeat as usize),
                before: self.before.clone(),
                after: self.after.clone(),
                command_timeout: self.command_timeout,
                ..ExperimentSpec::default()
            },
            table: self.table.to_options(),
            file: self.experiment_file.clone(),
            directory: self.results_dir.clone(),
            resumes: self.resume,
        }
    }
}

/// Parses `NAME=A,B` or `NAME=["a,b", "c"]`. A *factor* is a varied name, and its *levels* are the values.
fn parse_factor(text: &str) -> Result<FactorSpec, String> {
    let (name, values) = text.split_once('=').unwrap_or_default();
    let typed =
        |text: &str| Level::from(Override::typed(name, text.trim().to_owned(), Origin::Vary));
    let levels: Vec<Level> = match serde_json::from_str::<Vec<&RawValue>>(values) {
        Ok(values) => values
            .into_iter()
            .map(|raw| match serde_json::from_str(raw.get()) {
                Ok(Value::String(text)) => Override::new(name, text, Origin::Vary).into(),
                Ok(value @ (Value::Array(_) | Value::Object(_))) => typed(&value.to_string()),
                _ => typed(raw.get()),
            })
            .collect(),
        Err(_) if values.starts_with('[') => {
            return Err(r#"expected a JSON list, such as ["a,b", "c"]"#.to_owned());
        }
        Err(_) => values.split_terminator(',').map(typed).collect(),
    };
    if levels.is_empty() {
        return Err("expected a name and its values, such as objects=100,1000".to_owned());
    }
    Ok(FactorSpec {
        name: name.to_owned(),
        levels,
        location: None,
    })
}

fn parse_command(text: &str) -> Result<CommandSpec, &'static str> {
    let words = shlex::split(text).filter(|words| !words.is_empty());
    let is_operator = |word: &str| {
        matches!(word, "&&" | "||" | "|" | "&" | "<")
            || word.starts_with('>')
            || word.ends_with(';')
    };
    let is_unquoted = |word: &str| text.split_whitespace().any(|written| written == word);
    if words
        .iter()
        .flatten()
        .any(|word| is_operator(word) && is_unquoted(word))
    {
        return Err("no shell is used; repeat the flag for each command, or use sh -c '…'");
    }
    Ok(CommandSpec {
        words: words.ok_or("expected a program and its arguments, with balanced quotes")?,
        directory: PathBuf::from("."),
        location: None,
    })
}

/// The parsed flags of a command, and their conversion to a request.
pub(super) struct CommandLine<'a, A> {
    pub(super) args: &'a A,
    /// Selects the target flags among `args`.
    pub(super) target: fn(&A) -> &TargetArgs,
    pub(super) to_request: &'a dyn Fn(&A) -> Result<RunRequest, ExitError>,
    /// Set for a command that parses its own flags. With `None`, the arguments of the process are parsed again.
    pub(super) matches: Option<(&'a Command, &'a ArgMatches)>,
}

impl<A: Args + Clone> CommandLine<'_, A> {
    /// Runs the experiment that the flags or the file define, or else an ordinary run.
    pub(super) fn run(
        &self,
        flags: &ExperimentArgs,
        invocation: &Invocation,
        live: LiveView,
    ) -> Result<Exit, ExitError> {
        let loading = InputLoading::begin(invocation);
        let request = (self.to_request)(self.args)?;
        let loading = track_request(&request, loading);
        match Experiment::detect(self, &request, flags.to_request())? {
            Some(experiment) => experiment.run(loading, &live),
            None => kperf_plan::run(&request, loading, live),
        }
    }
}

/// Tracks the outputs as those of one run per file, until the input turns out to be an experiment or a suite. Returns `None` if
/// there are no outputs that a signal would have to wait for.
pub(super) fn track_request(request: &RunRequest, loading: InputLoading) -> Option<InputLoading> {
    loading.set_labels(&request.labels);
    if request.mode != Mode::Execute || request.outputs.outputs.is_empty() {
        return None;
    }
    let mut inputs = request.protected_files();
    match &request.input {
        kperf_plan::Input::Files { paths, .. } if paths.len() > 1 => {
            inputs.extend_from_slice(paths);
            for (number, path) in (1..).zip(paths) {
                let outputs = request.outputs.for_run(number, &path.to_string_lossy());
                loading.track_selection(&outputs, inputs.clone());
            }
        }
        _ => loading.track_selection(&request.outputs, inputs),
    }
    Some(loading)
}

impl<A: Args + Clone> kperf_experiment::CommandLine for CommandLine<'_, A> {
    fn request(&self, flags: &[(&str, String)]) -> Result<RunRequest, ExitError> {
        let mut args = self.args.clone();
        for (flag, value) in flags {
            set_flag(&mut args, flag, value)?;
        }
        let target = (self.target)(&args);
        // `set_flag` bypasses clap's rules, so the conflicts between target flags are checked here.
        let selectors = [
            target.kubeconfig.is_some() || target.context.is_some(),
            target.in_cluster,
            target.server.is_some(),
            target.sim.is_some(),
            target.control_plane.is_some(),
        ];
        let request = (self.to_request)(&args)?;
        if request.mode != Mode::Validate {
            if selectors.into_iter().filter(|is_set| *is_set).count() > 1 {
                bail_usage!(
                    "the varied target conflicts with the target on the command line; remove one of them"
                );
            }
            if target.sim_faults.is_some() && target.sim.is_none() {
                bail_usage!("`sim-faults` can vary only with --sim");
            }
        }
        Ok(request)
    }

    fn given_flags(&self) -> BTreeMap<String, Vec<String>> {
        if let Some((command, matches)) = self.matches {
            return given_flags(command, matches);
        }
        let mut root = Cli::command();
        let matches = root
            .try_get_matches_from_mut(normalise_args(std::env::args_os()))
            .unwrap_or_default();
        let selected = matches
            .subcommand()
            .and_then(|(name, matches)| Some(given_flags(root.find_subcommand(name)?, matches)));
        selected.unwrap_or_default()
    }
}

/// Returns the values of the host's flags that the user has typed, by long name. Defaults are omitted.
fn given_flags(command: &Command, matches: &ArgMatches) -> BTreeMap<String, Vec<String>> {
    let given = command.get_arguments().filter_map(|arg| {
        let id = arg.get_id().as_str();
        let values = matches
            .try_get_raw(id)
            .ok()??
            .map(|value| value.to_string_lossy().into_owned());
        // The flags of a scenario have IDs with a slash. They can displace a flag of the host, which then has a prefix.
        let name = arg.get_long()?.trim_start_matches("host-");
        (!id.contains('/') && matches.value_source(id)? == ValueSource::CommandLine)
            .then_some((name.to_owned(), values.collect()))
    });
    given.collect()
}

/// Parses one flag as on the command line, and leaves all other fields unchanged. A switch takes `true` or `false`.
fn set_flag<A: Args>(args: &mut A, flag: &str, value: &str) -> Result<(), ExitError> {
    const RESET: Resettable<Id> = Resettable::Reset;
    let without_rules = |arg: Arg| {
        let arg = arg
            .default_value(None)
            .requires(RESET)
            .conflicts_with(RESET)
            .required_unless_present(RESET);
        match arg.get_action() {
            ArgAction::SetTrue => arg.action(ArgAction::Set).value_parser(value_parser!(bool)),
            _ => arg,
        }
    };
    A::augment_args_for_update(Command::new("variant").no_binary_name(true))
        .mut_args(without_rules)
        .try_get_matches_from([format!("--{flag}={value}")])
        .and_then(|matches| args.update_from_arg_matches(&matches))
        .map_err(|error| {
            let message = error.to_string();
            let summary = message.split("\n\n").next().unwrap_or_default();
            anyhow!("{}", summary.trim_start_matches("error: "))
        })
        .or_exit(Exit::Usage)
}
