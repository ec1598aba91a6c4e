//! `kperf-host report`: prints the summary of a saved report or the table of many reports, and exports it.

use std::{
    path::{Path, PathBuf},
    slice,
};

use anyhow::Context as _;
use clap::Args;
use kperf_experiment::{find_stored_run, tabulation};
use kperf_input::{
    plugins::Plugins,
    report_files::{expand_paths, read_saved_results},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_report::Report;
use kperf_results::{overall_result, stored_report::SavedResults};
use kperf_run::{
    Invocation,
    output::run_exporters::{ExportTarget, Exporters, INPUT_NAME_FACT, prepare_for_table},
};

use crate::cli::{
    net::{measurement_flags::ThresholdArgs, report_command},
    output_flags::{self, OutputArgs},
    table_flags::TableArgs,
};

pub fn run(args: &ReportArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let has_table_flags = !args.by.is_empty() || args.table != TableArgs::default();
    match args.paths.as_slice() {
        [file] if !file.is_dir() && !has_table_flags => render_file(file, args, invocation),
        paths => render(
            tabulation::tabulate(paths, &args.by, &args.table.to_options())?,
            args,
            invocation,
        ),
    }
}

fn render_file(file: &Path, args: &ReportArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let path = file.display();
    let saved = read_saved_results(file)
        .with_context(|| format!("cannot read a report from {path}"))
        .or_exit(Exit::Usage)?;
    match saved {
        SavedResults::Report(report) => render(*report, args, invocation),
        SavedResults::Network { has_tool: true } if file.is_file() => report_command::run(
            &report_command::ReportArgs {
                results: file.to_owned(),
                benchmark: None,
                limits: ThresholdArgs::default(),
                output: args.output.clone(),
            },
            invocation,
        ),
        SavedResults::Network { .. } => bail_usage!(
            "{path} contains network results; render them with `kperf-host net report FILE --benchmark TOOL`"
        ),
    }
}

fn render(report: Report, args: &ReportArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    if let Some(threshold) = overall_result::contradicting_threshold(&report) {
        bail_usage!(
            "{}: corrupt or edited report: the outcome is `{}`, but threshold `{}` did not pass; use the original \
             report, or evaluate the thresholds again with `kperf-host merge FILE`",
            args.paths[0].display(),
            report.answer.outcome,
            kperf_text::line(&threshold.expression)
        );
    }
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let mut outputs = args.output.to_selection().prepare(&mut plugins)?;
    adapt_outputs(&mut outputs, &report, &args.paths[0])?;
    // The effect of a setting may depend on the facts.
    output_flags::reject_ignored_settings(&args.output, &outputs)?;
    protect_reports(&outputs, &args.paths)?;
    let exit = Exit::from_report(&report);
    let exporters = Exporters::start(outputs, &report.run_id, invocation)?;
    let on_stderr = exporters.uses_stdout();
    Ok(kperf_run::print_and_export(
        report, exit, exporters, on_stderr, invocation,
    ))
}

/// Prepares the outputs for a table or a single run. An output's *facts* describe the run to its exporter, for example
/// with the name of its input.
fn adapt_outputs(
    outputs: &mut [ExportTarget],
    report: &Report,
    path: &Path,
) -> Result<(), ExitError> {
    if run_result::experiment::Table::from_report(report).is_some() {
        prepare_for_table(outputs)?;
    } else if let Some((run, factors)) = find_stored_run(path) {
        for output in outputs
            .iter_mut()
            .filter(|output| output.receives_each_run())
        {
            output.facts = run.facts(&factors);
        }
    }
    if let Some(name) = report.environment.get(run_result::INPUT_NAME_KEY) {
        for output in outputs {
            output
                .facts
                .push((INPUT_NAME_FACT.to_owned(), name.clone()));
        }
    }
    Ok(())
}

/// Fails if an output would overwrite one of the reports that the command reads.
fn protect_reports(outputs: &[ExportTarget], paths: &[PathBuf]) -> Result<(), ExitError> {
    for path in paths {
        for file in expand_paths(slice::from_ref(path)).unwrap_or_default() {
            // An earlier table in a directory is not an input.
            let is_earlier_table =
                || path.is_dir() && matches!(tabulation::read_run(&file), Ok(None));
            if let Err(error) = output_flags::protect_inputs(outputs, slice::from_ref(&file))
                && !is_earlier_table()
            {
                return Err(error);
            }
        }
    }
    Ok(())
}

// The exporters always receive the raw data that the report has.
#[derive(Debug, Args)]
#[command(mut_arg("raw_data", |arg| arg.hide(true)))]
#[command(after_long_help = "\
A single report is not evaluated again, and the exit code is that of the recorded run: for example 3 if a threshold \
failed. The outputs are written in either case. To evaluate other thresholds, use `merge FILE --threshold \
EXPRESSION`.

Examples:
  kperf-host new load
  kperf-host run load.yaml --sim --output report.json
  kperf-host report report.json
  kperf-host report report.json --output report.html --output junit=junit.xml
  kperf-host report report.json --by rate --column 'response p99'")]
pub struct ReportArgs {
    /// Report to render, or reports and directories to tabulate.
    ///
    /// A report written by `--output json=FILE`, optionally gzip-compressed, or the results file of a network
    /// benchmark. With -, the report is read from standard input.
    #[arg(value_name = "FILE", required = true)]
    pub paths: Vec<PathBuf>,
    /// Tabulate by these variables, labels or settings.
    ///
    /// Runs with the same values are repetitions. The results directory of an experiment needs no --by.
    #[arg(long, value_name = "NAME", num_args = 1.., value_delimiter = ',')]
    pub by: Vec<String>,
    #[command(flatten)]
    pub table: TableArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}
