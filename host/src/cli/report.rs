//! `kperf-host report`: prints the summary of a saved report, and exports the report in any format.

use std::{path::PathBuf, slice};

use anyhow::Context as _;
use clap::Args;
use kperf_report::Report;
use kperf_results::overall_result::{self, ConclusionInputs};

use crate::{
    cli::{
        net::{measurement_flags::ThresholdArgs, report_command},
        output_flags::{self, OutputArgs},
    },
    input::report_files::{SavedResults, read_saved_results},
    output::run_exporters::Exporters,
    plugins::Plugins,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run,
};

pub fn run(args: &ReportArgs) -> Result<Exit, ExitError> {
    let path = args.file.display();
    if args.file.is_dir() {
        bail_usage!(
            "{path} is a directory; `kperf-host merge` combines the reports in a directory"
        );
    }
    let saved = read_saved_results(&args.file)
        .with_context(|| format!("cannot read a report from {path}"))
        .or_exit(Exit::Usage)?;
    match saved {
        SavedResults::Report(report) => render(*report, args),
        SavedResults::Network { has_tool: true } if args.file.is_file() => {
            report_command::run(&report_command::ReportArgs {
                results: args.file.clone(),
                benchmark: None,
                limits: ThresholdArgs::default(),
                output: args.output.clone(),
            })
        }
        SavedResults::Network { .. } => bail_usage!(
            "{path} contains network results; render them with `kperf-host net report FILE --benchmark TOOL`"
        ),
    }
}

fn render(mut report: Report, args: &ReportArgs) -> Result<Exit, ExitError> {
    if let Some(threshold) = overall_result::contradicting_threshold(&report) {
        bail_usage!(
            "{}: corrupt or edited report: the outcome is `{}`, but threshold `{}` did not pass; use the original \
             report, or evaluate the thresholds again with `kperf-host merge FILE`",
            args.file.display(),
            report.answer.outcome,
            kperf_text::line(&threshold.expression)
        );
    }
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    output_flags::protect_inputs(&outputs, slice::from_ref(&args.file))?;
    // Reports of the first release have no result.
    if report.answer.is_empty() {
        overall_result::conclude(&mut report, &ConclusionInputs::default());
    }
    // A result that only a later version knows must not count as a pass.
    let exit = report.answer.outcome().map_or(Exit::Failure, Exit::from);
    let exporters = Exporters::start(outputs, &report.run_id)?;
    let on_stderr = exporters.uses_stdout();
    Ok(run::print_and_export(report, exit, exporters, on_stderr))
}

// The exporters always receive the raw data that the report has.
#[derive(Debug, Args)]
#[command(mut_arg("raw_data", |arg| arg.hide(true)))]
#[command(after_long_help = "\
The report is not evaluated again, and the exit code is that of the recorded run: for example 3 if a threshold \
failed. The outputs are written in either case. To evaluate other thresholds, use `merge FILE --threshold \
EXPRESSION`.

Examples:
  kperf-host run examples/profiles/quick-start.yaml --sim --output report.json
  kperf-host report report.json
  kperf-host report report.json --output report.html --output junit=junit.xml")]
pub struct ReportArgs {
    /// Report to render.
    ///
    /// A report written by `--output json=FILE`, optionally gzip-compressed, or the results file of a network
    /// benchmark. With -, the report is read from standard input.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    #[command(flatten)]
    pub output: OutputArgs,
}
