//! `kperf-host compare`: detects regressions between runs before and after a change, or change points in a history of
//! runs.

use std::{path::PathBuf, slice, time::SystemTime};

use anyhow::bail;
use clap::Args;
use kperf_formats::finding_subjects::DETAIL;
use kperf_input::{plugins::Plugins, report_files::expand_paths};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal::{
        self,
        summary::{self, Summary},
    },
};
use kperf_report::{Finding, Outcome, Report, SIMULATOR_KEY};
use kperf_results::{
    compare::{Tolerance, compare, history},
    terminal_summary::{Field, Layout, ResultLine, SIMULATOR_NOTICE, Tone, write_findings},
};
use kperf_run::{
    Invocation,
    output::{
        live_progress::LiveView,
        run_exporters::{ExportTarget, Exporters},
    },
    run_id,
};

use crate::cli::output_flags::{self, OutputArgs};

mod comparison_table;
mod history_table;
mod inputs;

pub fn run(
    args: &CompareArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    if args.history {
        return run_history(args, invocation, live);
    }
    let (before, after) = args.report_paths().or_exit(Exit::Usage)?;
    let outputs = args.prepare_outputs(invocation)?;
    let (before, after) = inputs::read_sides(before, after)?;
    let mut comparison = compare(&before, &after, &args.tolerances);
    if args.fails_on_inconclusive() {
        comparison.fail_on_inconclusive();
    }
    let (runs_before, runs_after) = comparison.runs;
    if comparison.rows.is_empty() && runs_before > 0 && runs_after > 0 {
        return reject_without_metrics(&comparison.findings, live);
    }
    let runs = [before, after].concat();
    let view = View {
        markdown: args
            .markdown
            .then(|| comparison_table::render_markdown(&comparison)),
        write_table: &|out| comparison_table::write(&comparison, out),
        conclusion: comparison.conclusion(),
        findings: &comparison.findings,
        outcome: comparison.outcome(),
        is_simulated: runs.iter().all(Report::is_simulated),
    };
    let report = |run_id, now| (comparison.report(run_id, now), runs);
    finish(&view, outputs, report, invocation, live)
}

fn run_history(
    args: &CompareArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let outputs = args.prepare_outputs(invocation)?;
    let runs = inputs::read_history(&args.before)?;
    let mut history = history(&runs, &args.tolerances);
    if args.fails_on_inconclusive() {
        history.fail_on_inconclusive();
    }
    let outcome = history.outcome();
    if history.trends.is_empty() && outcome != Outcome::Inconclusive {
        return reject_without_metrics(&history.findings, live);
    }
    let is_simulated = runs.iter().all(Report::is_simulated);
    let view = View {
        markdown: args
            .markdown
            .then(|| history_table::render_markdown(&history)),
        write_table: &|out| history_table::write(&history, out),
        conclusion: history.conclusion(),
        findings: &history.findings,
        outcome,
        is_simulated,
    };
    let report = |run_id, now| {
        let mut report = history.report(run_id, now);
        let target = runs.first().and_then(|run| run.environment.get("target"));
        // Exporters must not present simulator results as results of a real server.
        if let Some(target) = target.filter(|_| is_simulated) {
            let target = target.clone();
            report.environment.insert("target".to_owned(), target);
            report
                .environment
                .insert(SIMULATOR_KEY.to_owned(), true.to_string());
        }
        (report, Vec::new())
    };
    finish(&view, outputs, report, invocation, live)
}

/// Omits the warnings that bear on the result of no run.
fn relevant(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings
        .iter()
        .filter(|finding| finding.subject.as_deref() != Some(DETAIL))
}

fn print_findings<'a>(findings: impl IntoIterator<Item = &'a Finding>, live: &LiveView) {
    for finding in findings {
        live.print_message(&format!("{}: {}", finding.severity, finding.message));
    }
}

fn reject_without_metrics(findings: &[Finding], live: &LiveView) -> Result<Exit, ExitError> {
    print_findings(findings, live);
    bail_usage!(
        "the reports have no comparable metrics; compare runs of the same load profile or benchmark"
    )
}

/// The parts of a comparison or a history that are printed.
struct View<'a> {
    /// Replaces the summary, if set.
    markdown: Option<String>,
    write_table: &'a dyn Fn(&mut Layout),
    conclusion: String,
    findings: &'a [Finding],
    outcome: Outcome,
    is_simulated: bool,
}

impl View<'_> {
    /// Returns false if the output cannot be written.
    fn print(
        &self,
        result: ResultLine,
        on_stderr: bool,
        invocation: &Invocation,
        live: &LiveView,
    ) -> bool {
        let mut out = Layout::new(summary::style(on_stderr));
        let findings: Vec<&Finding> = match out.is_verbose() {
            true => self.findings.iter().collect(),
            false => relevant(self.findings).collect(),
        };
        if let Some(markdown) = &self.markdown {
            print_findings(findings, live);
            let notice = match self.is_simulated {
                true => format!("Target: {SIMULATOR_NOTICE}\n\n"),
                false => String::new(),
            };
            let is_printed = terminal::print_report(&(notice + markdown), on_stderr);
            // The result line must not become a part of the Markdown document.
            let summary = Summary {
                text: String::new(),
                result: Some(result),
                on_stderr: true,
            };
            return invocation.summaries.print(summary) && is_printed;
        }
        if self.is_simulated {
            out.fields(&[Field::new("Target", SIMULATOR_NOTICE)]);
        }
        (self.write_table)(&mut out);
        write_findings(findings, result.kind, &mut out);
        out.heading("Conclusion");
        out.item(&self.conclusion, Tone::Plain);
        out.end_block();
        let text = out.into_text();
        invocation.summaries.print(Summary {
            text,
            result: Some(result),
            on_stderr,
        })
    }
}

/// Prints the result, then passes the comparison report and the compared runs to the exporters.
fn finish(
    view: &View<'_>,
    outputs: Vec<ExportTarget>,
    build_report: impl FnOnce(String, SystemTime) -> (Report, Vec<Report>),
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let now = SystemTime::now();
    let run_id = run_id::new(now, run_id::random_seed());
    let exports = Exporters::start(outputs, &run_id, invocation)?;
    let (report, runs) = build_report(run_id, now);
    let is_printed = view.print(
        ResultLine::from_report(&report),
        exports.uses_stdout(),
        invocation,
        live,
    );
    let is_delivered = exports
        .finish_comparison(report, runs)
        .print_failures(&invocation.warnings);
    Ok(Exit::from(view.outcome).with_outputs(is_printed && is_delivered))
}

#[derive(Debug, Args)]
#[command(
    override_usage = "kperf-host compare [OPTIONS] BEFORE AFTER\n       kperf-host compare [OPTIONS] BEFORE… -- AFTER…\n       kperf-host compare [OPTIONS] --history RUNS…",
    after_long_help = "\
Each run is one sample: use five runs per side, interleaved.

With a tolerance, the comparison passes only if its runs rule out a regression beyond the tolerance. Without a \
tolerance, it exits with 0 unless it finds a regression, and prints what it could have missed.

The exit code is also 3 if BEFORE or AFTER has fewer than two valid runs, or fewer than half of the runs are valid. A \
comparison of two single reports therefore prints their differences, but always exits with 3. With --history, the exit \
code is 3 if a metric has not recovered from a regression, is no longer reported, or has regressed in the newest run.

Examples:
  # Record five runs per side; the change lowers the latency from 30 to 20 ms
  kperf-host run --plugin stale_get --sim --rate 40 --duration 2s \\
    --vary sim-faults=latency=30ms,latency=20ms --repeat 5 \\
    --results-dir runs/
  kperf-host compare runs/*30ms.json -- runs/*20ms.json
  # Tolerate a small regression, and write the results for a pull request
  kperf-host compare runs/*30ms.json --tolerance 10% --markdown \\
    --output junit=compare.xml -- runs/*20ms.json
  # Find change points in a series of runs, such as nightly runs
  kperf-host compare --history runs/*20ms.json"
)]
pub struct CompareArgs {
    /// Reports of the runs before the change: files or directories.
    ///
    /// The reports are written by `--output json=FILE`, optionally gzip-compressed. A directory selects all its .json
    /// and .json.gz files.
    #[arg(value_name = "BEFORE", required = true)]
    pub before: Vec<PathBuf>,
    /// Detect change points in a history of runs.
    ///
    /// Finds the runs at which metrics regressed or improved. Pass the reports of all runs, for example nightly runs;
    /// they are ordered by start time.
    #[arg(long, conflicts_with = "after")]
    pub history: bool,
    /// Reports of the runs after the change.
    #[arg(value_name = "AFTER", last = true)]
    pub after: Vec<PathBuf>,
    /// Tolerated regression, such as 5% or 'p99 10%'.
    ///
    /// Without a measure, the tolerance applies to every measure except `failed`. The measures are together (overall
    /// latency), p50, p99, mean, failed, rate, cpu, memory, throughput and requests, and cost and score for the
    /// metrics of a benchmark. For `failed` the tolerance is absolute: 'failed 1%' allows one more failure per 100
    /// requests, which is the default in a gate. Other percentiles such as p90, min, max, and the informational
    /// measures cores, etcd-cpu, size, growth and value affect the result only if a tolerance names them. Repeatable.
    #[arg(long = "tolerance", value_name = "[MEASURE] PERCENT")]
    pub tolerances: Vec<Tolerance>,
    /// Exit with code 3 if a regression cannot be ruled out.
    ///
    /// This is the default with a tolerance.
    /// Applies if the 95% confidence interval of a main metric includes a regression beyond the tolerance, or beyond
    /// 5% if there is none. For p90 and higher percentiles, it must include a doubling, unless a tolerance names them.
    /// With `=false`, runs that are too few or too noisy pass.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true)]
    pub fail_on_inconclusive: Option<bool>,
    /// Print the table as Markdown, for example for a pull request.
    #[arg(long)]
    pub markdown: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl CompareArgs {
    fn fails_on_inconclusive(&self) -> bool {
        self.fail_on_inconclusive
            .unwrap_or(!self.tolerances.is_empty())
    }

    fn prepare_outputs(&self, invocation: &Invocation) -> Result<Vec<ExportTarget>, ExitError> {
        let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
        let outputs = output_flags::prepare(&self.output, &mut plugins)?;
        for side in [&self.before, &self.after] {
            output_flags::protect_inputs(&outputs, &expand_paths(side)?)?;
        }
        Ok(outputs)
    }

    /// Returns the report paths of the runs before and after the change.
    fn report_paths(&self) -> anyhow::Result<(&[PathBuf], &[PathBuf])> {
        let (before, after) = match (self.before.as_slice(), self.after.as_slice()) {
            ([before, after], []) => (slice::from_ref(before), slice::from_ref(after)),
            (_, []) => {
                bail!(
                    "cannot determine which runs are before and which are after the change; use `kperf-host compare BEFORE… -- AFTER…`"
                )
            }
            sides => sides,
        };
        let is_flag = |path: &&PathBuf| path.as_os_str().as_encoded_bytes().starts_with(b"-");
        if let Some(flag) = after.iter().find(is_flag) {
            bail!(
                "{}: all arguments after `--` are treated as files; put flags before `--`",
                flag.display()
            );
        }
        Ok((before, after))
    }
}
