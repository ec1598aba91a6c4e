//! Prints the summaries of a command, and the `RESULT:` line that ends its output.
//!
//! A command may print several summaries, and its exit code may change after the last one, for example if an output
//! cannot be written. The results are therefore collected, and [`Summaries::finish`] prints one line when the process exits.

use std::{
    io::{self, IsTerminal as _},
    sync::Arc,
};

use kperf_report::Report;
use kperf_results::terminal_summary::{Layout, ResultLine, Style, render_report, write_findings};
use parking_lot::Mutex;
use run_result::{RunResult, relevant_findings};

use super::{
    is_stderr_terminal, print_sanitised, report_failure, state::TERMINAL, warnings::WarningPrinter,
};
use crate::exit_code::Exit;

/// The summaries that a command has printed. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Summaries(Arc<Mutex<Printed>>);

#[derive(Debug, Default)]
struct Printed {
    results: Vec<ResultLine>,
    /// True if standard output carries data, or cannot be written.
    on_stderr: bool,
    /// True if the result line does not need a summary.
    is_result_required: bool,
}

/// Returns the style for a summary on standard error or standard output.
pub fn style(on_stderr: bool) -> Style {
    let is_terminal = if on_stderr {
        is_stderr_terminal()
    } else {
        io::stdout().is_terminal()
    };
    let mut style = TERMINAL.lock().style;
    style.colour &= is_terminal;
    style
}

/// A summary that is ready to be printed.
#[derive(Debug)]
pub struct Summary {
    /// Rendered by a [`kperf_results::terminal_summary::Layout`], in the [`style`] of its stream.
    pub text: String,
    /// `None` if the summary does not count towards the result line.
    pub result: Option<ResultLine>,
    pub on_stderr: bool,
}

impl Summary {
    pub fn from_report(report: &Report, on_stderr: bool, warnings: &WarningPrinter) -> Self {
        warnings.record_findings(report);
        Self {
            text: render_report(report, style(on_stderr)),
            result: Some(ResultLine::from_report(report)),
            on_stderr,
        }
    }

    /// Has only the warnings and the notes, for a validation, which has no target and no result.
    pub fn from_findings(report: &Report, on_stderr: bool, warnings: &WarningPrinter) -> Self {
        warnings.record_findings(report);
        let mut out = Layout::new(style(on_stderr));
        let findings = match out.is_verbose() {
            true => Vec::from_iter(&report.findings),
            false => relevant_findings(report).collect(),
        };
        write_findings(findings, RunResult::of(report), &mut out);
        Self {
            text: out.into_text(),
            result: None,
            on_stderr,
        }
    }
}

/// Prints the figures of a run that has no result yet, on standard error.
pub fn print_interim(report: &Report) {
    let on_stderr = true;
    let figures = render_report(report, style(on_stderr));
    // The line breaks keep a progress bar from overwriting the text.
    let text = format!("\n\nThe cleanup is still running. The figures so far:\n\n{figures}\n");
    print_sanitised(&text, on_stderr).ok();
}

impl Summaries {
    /// Prints a summary, and records its result for [`Self::finish`]. Returns false if it cannot be written.
    #[must_use]
    pub fn print(&self, summary: Summary) -> bool {
        let is_printed = report_failure(print_sanitised(&summary.text, summary.on_stderr));
        let mut printed = self.0.lock();
        printed.results.extend(summary.result);
        printed.on_stderr |= summary.on_stderr || !is_printed;
        is_printed
    }

    /// Omits the result line for the summaries so far: the launcher of a pod reports the result of the pod.
    pub fn discard_results(&self) {
        *self.0.lock() = Printed::default();
    }

    /// Makes [`Self::finish`] print a result line even if a run ends before its summary.
    pub fn require_result(&self) {
        self.0.lock().is_result_required = true;
    }

    /// Prints the result line, if a summary was printed. Returns the exit code of the process.
    #[must_use]
    pub fn finish(&self, exit: Exit) -> Exit {
        let printed = std::mem::take(&mut *self.0.lock());
        let (result, on_stderr) = match ResultLine::worst(&printed.results) {
            Some(result) => (result, printed.on_stderr),
            // Standard output may carry data.
            None if printed.is_result_required => (ResultLine::new(RunResult::Error, ""), true),
            None => return exit,
        };
        let print = |exit: Exit, on_stderr| {
            let line = reconcile(result.clone(), exit).render(exit as u8, style(on_stderr));
            report_failure(print_sanitised(&line, on_stderr))
        };
        if print(exit, on_stderr) {
            return exit;
        }
        // Standard output has failed, so report that on standard error.
        let (exit, on_stderr) = (exit.combine(Exit::Output), true);
        print(exit, on_stderr);
        exit
    }
}

/// Makes the result agree with the exit code, which takes precedence.
fn reconcile(result: ResultLine, exit: Exit) -> ResultLine {
    let error = |reason| ResultLine::new(RunResult::Error, reason);
    match (exit, result.kind) {
        (Exit::Success, RunResult::Completed | RunResult::Pass)
        | (Exit::NotPassed, RunResult::Fail | RunResult::Inconclusive)
        | (Exit::Failure, RunResult::Error) => result,
        (Exit::Success, _) => ResultLine::new(RunResult::Completed, ""),
        (Exit::NotPassed, _) => ResultLine::new(RunResult::Fail, ""),
        (Exit::Failure | Exit::NoResult, _) => error(""),
        (Exit::Usage, _) => error("invalid input"),
        (Exit::Target, _) => error("cannot use the target"),
        (Exit::Plugin, RunResult::Error) if !result.reason.is_empty() => result,
        (Exit::Plugin, _) => error("a plugin failed"),
        (Exit::Output, _) => error("an output could not be written"),
        (Exit::Leftovers, _) => error("objects are left over"),
        (Exit::Interrupted, _) => error("interrupted"),
    }
}

#[cfg(test)]
mod tests;
