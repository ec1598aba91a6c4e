//! `kperf-host validate`: validates files without a cluster. The file format is detected automatically.

use std::path::PathBuf;

use clap::Args;

use super::{
    LoadArgs,
    common_flags::ParameterArgs,
    plugin::{Format, print_json},
    run_flags::{CommonArgs, defaults},
};
use crate::{
    output::live_progress::LiveView,
    plan::{
        Input, Mode,
        validation::{FileResult, validate},
    },
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};

pub fn run(args: &ValidateArgs, live: &LiveView) -> Result<Exit, ExitError> {
    if args.show && args.output == Format::Json {
        bail_usage!("--show and --output json both write to standard output; use only one of them");
    }
    let common = CommonArgs {
        parameters: args.parameters.clone(),
        ..defaults()?
    };
    let input = Input::Files {
        paths: args.files.clone(),
        plugin: None,
    };
    let mut request = common.to_request(input, &LoadArgs::default(), &defaults()?)?;
    request.mode = Mode::Validate;
    request.load.lenient = args.lenient;
    request.summary_on_stderr = args.output == Format::Json;
    let mut results = Vec::with_capacity(args.files.len());
    let mut exit = Ok(Exit::Success);
    for file in &args.files {
        let mut result = FileResult::new(file);
        let outcome = validate(file, &request, args.show, &mut result, live);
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

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host validate examples/profiles/quick-start.yaml --show
  kperf-host validate examples/workloads/clusterloader2/config.yaml \\
    examples/runner-groups/lists.yaml")]
pub struct ValidateArgs {
    /// Files in any format that `run`, `rg run` or `audit` accepts.
    ///
    /// For a workload, the plan is printed too.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub parameters: ParameterArgs,
    /// Warn about unknown keys in profiles instead of failing.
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
