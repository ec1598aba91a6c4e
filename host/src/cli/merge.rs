//! `kperf-host merge`: merges several reports into one.

use std::{
    io::{self, Read as _},
    num::NonZero,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_input::{open_file::open_finite, plugins::Plugins, report_files::expand_paths};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_results::{
    merge::{self, Merged, Options, merge_all},
    threshold::ThresholdSpec,
};
use kperf_run::{
    Invocation,
    output::{live_progress::LiveView, run_exporters::Exporters},
};

use crate::cli::{
    common_flags::parse_thresholds,
    output_flags::{self, OutputArgs},
};

pub fn run(args: &MergeArgs, invocation: &Invocation, live: &LiveView) -> Result<Exit, ExitError> {
    let extra_thresholds = parse_thresholds(&args.thresholds)?;
    for spec in &extra_thresholds {
        if let Some(problem) = spec.merged_reports_problem() {
            let flag = kperf_text::flag("--threshold", spec.expression());
            return Err(anyhow!("{flag}: {problem}")).or_exit(Exit::Usage);
        }
    }
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    let files = expand_paths(&args.files)?;
    // The merged report may replace one of its inputs, so that results can accumulate in one file. A third-party
    // exporter receives only part of the report, and its role does not entitle it to overwrite an input.
    let conversions = outputs
        .iter()
        .filter(|output| !(output.plugin.is_trusted() && output.writes_whole_report()));
    output_flags::protect_inputs(conversions, &files)?;
    let merged = merge_files(&files, &extra_thresholds, args, live)?;
    let inputs = merged.conclusion_inputs.clone();
    let report = merged.evaluate(&extra_thresholds, args.runner_lines).report;
    let exports = Exporters::start(outputs, &report.run_id, invocation)?;
    let on_stderr = exports.uses_stdout();
    Ok(kperf_run::conclude_and_export(
        report, &inputs, exports, on_stderr, invocation,
    ))
}

/// Merges the files and prints those that cannot be merged. Such files are an error unless `--skip-bad` is set.
fn merge_files(
    files: &[PathBuf],
    thresholds: &[ThresholdSpec],
    args: &MergeArgs,
    live: &LiveView,
) -> Result<Merged, ExitError> {
    let options = Options {
        mixed: args.mixed,
        raw_data: args.output.raw_data,
        run_id: None,
        thresholds: thresholds.to_vec(),
    };
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    let name = |path: &PathBuf| path.display().to_string();
    let outcome = merge_all(options, files, threads, name, |path, buffer| {
        read_input(path, buffer)
    });
    let (total, rejected) = (files.len(), outcome.rejected.len());
    for rejection in outcome.rejected.iter().take(MAX_LISTED_REJECTIONS) {
        live.print_message(&format!("not merged: {rejection}"));
    }
    if rejected > MAX_LISTED_REJECTIONS {
        live.print_message(&format!(
            "not merged: {} more",
            rejected - MAX_LISTED_REJECTIONS
        ));
    }
    let merged = outcome
        .merged
        .with_context(|| format!("no report can be merged ({total} rejected)"));
    if merged.is_ok() && rejected > 0 && !args.skip_bad {
        return Err(anyhow!(
            "{rejected} of {total} reports cannot be merged; use --skip-bad to merge the rest"
        ))
        .or_exit(Exit::Failure);
    }
    merged.or_exit(Exit::Failure)
}

/// Maximum number of rejected reports that are listed individually.
const MAX_LISTED_REJECTIONS: usize = 10;

#[derive(Debug, Args)]
#[command(after_long_help = "\
The exit code is that of the worst run, for example 5 if a plugin failed, 130 if a signal interrupted a run, and 3 if a \
run had no successful request. Thresholds are evaluated again, on the merged data.

Examples:
  mkdir -p results
  kperf-host run --plugin stale_get --sim --total 50 -o json=results/1.json
  kperf-host run --plugin stale_get --sim --total 50 -o json=results/2.json
  kperf-host merge results/1.json results/2.json
  kperf-host merge results/ --output json=whole.json \\
    --threshold 'response p99 <= 1s'
  kperf-host merge results/ --skip-bad --output kperf-json \\
    --output-set kperf-json.format=flat")]
pub struct MergeArgs {
    /// Reports to merge: files or directories.
    ///
    /// The reports are written by `--output json=FILE`, optionally gzip-compressed. A directory selects all its .json
    /// and .json.gz files, and - reads one report from standard input.
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Skip reports that cannot be merged instead of failing.
    ///
    /// The merged report notes the skipped reports.
    #[arg(long)]
    pub skip_bad: bool,
    /// Allow merging runs with different variants or profiles.
    ///
    /// Without this flag, the runs must have the same phases, settings and plugins. The runs of an experiment must also
    /// be of the same variant.
    #[arg(long)]
    pub mixed: bool,
    /// Maximum number of runners whose individual results are included in the report.
    #[arg(long, value_name = "N", default_value_t = merge::DEFAULT_MAX_RUNNERS, hide_short_help = true)]
    pub runner_lines: usize,
    /// Additional pass/fail threshold.
    ///
    /// Thresholds determine the exit code. The thresholds stored in the reports are re-evaluated too. Repeatable.
    #[arg(
        long = "threshold",
        value_name = "EXPRESSION",
        help_heading = "Results"
    )]
    pub thresholds: Vec<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}

fn read_input(path: &Path, buffer: &mut Vec<u8>) -> io::Result<()> {
    let result = if path == Path::new("-") {
        io::stdin().lock().read_to_end(buffer)
    } else {
        open_finite(path)?.read_to_end(buffer)
    };
    result.map(drop)
}
