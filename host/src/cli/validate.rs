//! `kperf-host validate`: validates files without a cluster. The file format is detected automatically.

use std::path::{Path, PathBuf};

use clap::Args;
use kperf_experiment::{Experiment, ExperimentRequest};
use kperf_input::{
    format_detection::{FileKind, detect_file_kind},
    warning::{InputReview, Warning},
};
use kperf_plan::{
    Input, Mode,
    validation::{FileResult, validate},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{Invocation, output::live_progress::LiveView};

use super::{
    common_flags::ParameterArgs,
    experiment_flags::CommandLine,
    plugin::{Format, print_json},
    run_flags::{LoadRunArgs, defaults},
};

pub fn run(
    args: &ValidateArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    if args.show && args.output == Format::Json {
        bail_usage!("--show and --output json both write to standard output; use only one of them");
    }
    let mut results = Vec::with_capacity(args.files.len());
    let mut exit = Ok(Exit::Success);
    for file in &args.files {
        let mut result = FileResult::new(file, &invocation.warnings);
        let outcome = validate_file(file, args, invocation, &mut result, live);
        results.push(result.finish(&outcome));
        match outcome {
            Ok(description) => {
                live.print_message(&format!("{}: valid, {description}", file.display()))
            }
            // Continue with the remaining files after an invalid file.
            Err(error) if args.files.len() > 1 => {
                live.print_message(&format!("{}: {error}", file.display()));
                exit = Ok(error.exit);
            }
            Err(error) => exit = Err(error),
        }
    }
    if args.output == Format::Json {
        print_json(&serde_json::to_value(results).or_exit(Exit::Failure)?)?;
    }
    exit
}

fn validate_file(
    file: &Path,
    args: &ValidateArgs,
    invocation: &Invocation,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let mut flags: LoadRunArgs = defaults()?;
    flags.common.parameters = args.parameters.clone();
    let to_request = |flags: &LoadRunArgs| {
        let input = Input::Files {
            paths: vec![file.to_owned()],
            plugin: None,
        };
        let mut request = flags
            .common
            .to_request(invocation, input, &flags.load, &flags.engine)?;
        request.mode = Mode::Validate;
        request.parameters.is_lenient = args.lenient;
        request.summary_on_stderr = args.output == Format::Json;
        Ok(request)
    };
    let request = to_request(&flags)?;
    let command_line = CommandLine {
        args: &flags,
        target: |flags| &flags.common.target,
        to_request: &to_request,
        matches: None,
    };
    let kind = detect_file_kind(file, &invocation.plugins).or_exit(Exit::Usage)?;
    result.set_kind(&kind);
    let options = ExperimentRequest {
        file: args.experiment.clone(),
        ..ExperimentRequest::default()
    };
    let experiment = Experiment::detect(&command_line, &request, options)?;
    if args.show {
        let warn = &mut |warning| result.warn(warning, live);
        let mut review = InputReview::new(args.lenient, warn);
        review.extend(ignored_show(file, &kind, experiment.is_some()));
        review.finish().or_exit(Exit::Usage)?;
    }
    let Some(experiment) = experiment else {
        return validate(file, kind, &request, args.show, result, live);
    };
    experiment.validate(&mut |warning| result.warn(warning, live))?;
    Ok(format!("an experiment with {}", experiment.describe()))
}

/// Returns the reason why `--show` would print nothing for a file.
fn ignored_show(file: &Path, kind: &FileKind, is_experiment: bool) -> Option<Warning> {
    let problem = match kind {
        FileKind::Profile if !is_experiment => return None,
        FileKind::Profile => "--show prints the profile of a single run; add --set experiment=null",
        _ => "--show applies only to load profiles; remove it",
    };
    Some(Warning::Ignored(format!("{}: {problem}", file.display())))
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host new load
  kperf-host validate load.yaml --show
  # Validate several files
  kperf-host new operator
  kperf-host validate load.yaml operator.yaml")]
pub struct ValidateArgs {
    /// Files in any format that `run`, `rg run` or `audit` accepts.
    ///
    /// For a workload, the plan is printed too.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub parameters: ParameterArgs,
    /// File with only the key `experiment`, as for `run`.
    #[arg(long, value_name = "FILE")]
    pub experiment: Option<PathBuf>,
    /// Only warn about unknown keys and input without an effect.
    #[arg(long)]
    pub lenient: bool,
    /// Print each profile in normalised form, with defaults filled in.
    #[arg(long)]
    pub show: bool,
    /// Output format.
    ///
    /// With json, the result of each file is also printed on standard output.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}
