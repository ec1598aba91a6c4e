//! `kperf-host compare`: detects regressions between runs before and after a change, or change points in a history of
//! runs.

use std::{path::PathBuf, slice, time::SystemTime};

use anyhow::{anyhow, bail};
use clap::Args;
use kperf_report::{Finding, Outcome, Report, SIMULATOR_KEY};
use kperf_results::{
    compare::{Tolerance, compare, history},
    terminal::SIMULATED,
};

use crate::{
    cli::output::{self, OutputArgs},
    load::run_id,
    output::{
        export::{ExportTarget, Exports},
        live::Live,
    },
    plugins::Plugins,
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

mod series;
mod sides;
mod text;

pub fn run(args: &CompareArgs, live: &Live) -> Result<Exit, Failed> {
    if args.history {
        return of_history(args, live);
    }
    let (before, after) = args.sides().or_exit(Exit::Usage)?;
    let outputs = args.outputs()?;
    let (before, after) = sides::read(before, after)?;
    let comparison = compare(&before, &after, &args.tolerances);
    say(&comparison.findings, live);
    let (runs_before, runs_after) = comparison.runs;
    if comparison.rows.is_empty() && runs_before > 0 && runs_after > 0 {
        return Err(nothing()).or_exit(Exit::Usage);
    }
    let text = if args.markdown {
        text::markdown(&comparison)
    } else {
        text::plain(&comparison)
    };
    let (outcome, runs) = (comparison.outcome(), [before, after].concat());
    let is_simulated = runs.iter().all(Report::is_simulated);
    let report = |run_id, now| (comparison.report(run_id, now), runs);
    finish(text, is_simulated, outcome, outputs, report)
}

fn of_history(args: &CompareArgs, live: &Live) -> Result<Exit, Failed> {
    let outputs = args.outputs()?;
    let runs = sides::read_all(&args.before)?;
    let history = history(&runs, &args.tolerances);
    say(&history.findings, live);
    let outcome = history.outcome();
    if history.courses.is_empty() && outcome != Outcome::Inconclusive {
        return Err(nothing()).or_exit(Exit::Usage);
    }
    let text = if args.markdown {
        series::markdown(&history)
    } else {
        series::plain(&history)
    };
    let is_simulated = runs.iter().all(Report::is_simulated);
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
    finish(text, is_simulated, outcome, outputs, report)
}

fn say(findings: &[Finding], live: &Live) {
    for finding in findings {
        live.say(&format!("{}: {}", finding.severity, finding.message));
    }
}

fn nothing() -> anyhow::Error {
    anyhow!("there is nothing that could be compared")
}

/// Prints the result, then passes the comparison report and the compared runs to the exporters.
fn finish(
    mut text: String,
    is_simulated: bool,
    outcome: Outcome,
    outputs: Vec<ExportTarget>,
    report: impl FnOnce(String, SystemTime) -> (Report, Vec<Report>),
) -> Result<Exit, Failed> {
    let now = SystemTime::now();
    let run_id = run_id::new(now, run_id::drawn_seed());
    let exports = Exports::begin(outputs, &run_id)?;
    if is_simulated {
        text.insert_str(0, &format!("{SIMULATED}\n\n"));
    }
    let is_printed = terminal::summary(&text, exports.are_on_stdout());
    let (report, runs) = report(run_id, now);
    let is_delivered = exports.finish_comparison(report, runs).say_failures();
    Ok(Exit::of_measurement(
        outcome.into(),
        is_printed && is_delivered,
        false,
    ))
}

#[derive(Debug, Args)]
#[command(
    override_usage = "kperf-host compare [OPTIONS] BEFORE AFTER\n       kperf-host compare [OPTIONS] BEFORE… -- AFTER…\n       kperf-host compare [OPTIONS] --history RUNS…",
    after_long_help = "Examples:
  kperf-host compare before/ --tolerance 'p99 10%' -- after/
  kperf-host compare before/ --markdown --output junit=compare.xml -- after/
  kperf-host compare before.json after.json
  kperf-host compare --history nightly/

Each run counts as one value: make five on each side, in turns. The exit code is 3 when something is worse by more than chance
and by more than its tolerance, and when there is no answer: with fewer than two runs of use on a side, or with fewer than half of
those given. With --history it is 3 when a number is still worse than before one of its changes, or gone.
"
)]
pub struct CompareArgs {
    /// Reports of the runs before the change, as written by `--output json=FILE`, optionally gzip-compressed. A
    /// directory selects all its .json and .json.gz files.
    #[arg(value_name = "BEFORE", required = true)]
    pub before: Vec<PathBuf>,
    /// Detect change points: find the runs at which metrics regressed or improved. Pass the reports of all runs, for
    /// example nightly runs; they are ordered by start time.
    #[arg(long, conflicts_with = "after")]
    pub history: bool,
    /// Reports of the runs after the change.
    #[arg(value_name = "AFTER", last = true)]
    pub after: Vec<PathBuf>,
    /// Tolerated regression: `5%` for all measures, or `'p99 10%'` for one of together (overall latency), p50, p99,
    /// mean, failed, rate, cpu and memory. For `failed` the tolerance is absolute: 1% allows one more failure per 100
    /// requests. Repeatable.
    #[arg(long = "tolerance", value_name = "[MEASURE] PERCENT", value_parser = tolerance)]
    pub tolerances: Vec<Tolerance>,
    /// Print the table as Markdown, for example for a pull request.
    #[arg(long)]
    pub markdown: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl CompareArgs {
    fn outputs(&self) -> Result<Vec<ExportTarget>, Failed> {
        let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
        output::prepare(&self.output, &mut plugins)
    }

    /// Returns the report paths of the runs before and after the change.
    fn sides(&self) -> anyhow::Result<(&[PathBuf], &[PathBuf])> {
        let (before, after) = match (self.before.as_slice(), self.after.as_slice()) {
            ([before, after], []) => (slice::from_ref(before), slice::from_ref(after)),
            (_, []) => {
                bail!("where do the runs after the change begin? Write `compare BEFORE… -- AFTER…`")
            }
            sides => sides,
        };
        let is_flag = |path: &&PathBuf| path.as_os_str().as_encoded_bytes().starts_with(b"-");
        if let Some(flag) = after.iter().find(is_flag) {
            bail!(
                "{}: all behind `--` are files; write flags before it",
                flag.display()
            );
        }
        Ok((before, after))
    }
}

fn tolerance(text: &str) -> Result<Tolerance, String> {
    let (measure, percent) = match text.split_whitespace().collect::<Vec<_>>().as_slice() {
        [percent] => (None, (*percent).to_owned()),
        [measure, percent] => (Some(measure.parse()?), (*percent).to_owned()),
        _ => return Err("give `10%` or `p99 10%`".to_owned()),
    };
    let number = percent.strip_suffix('%').unwrap_or(&percent);
    match number.parse::<f64>() {
        Ok(number) if number.is_finite() && number >= 0.0 => Ok(Tolerance {
            measure,
            part: number / 100.0,
        }),
        _ => Err(format!("`{percent}` is no percentage from 0 up")),
    }
}

#[cfg(test)]
mod tests {
    use kperf_results::compare::Measure;

    use super::*;

    #[test]
    fn tolerances_are_for_all_or_for_one() {
        let of = |text| tolerance(text).map(|tolerance| (tolerance.measure, tolerance.part));
        assert_eq!(of("5%"), Ok((None, 0.05)));
        assert_eq!(of("p99 10%"), Ok((Some(Measure::P99), 0.1)));
        for bad in ["", "p98 1%", "-1%", "p99 x", "a b c"] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }
}
