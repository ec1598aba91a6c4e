//! The result of a group: one merged report, and the runners that are missing from it.

use anyhow::{Context as _, anyhow};
use kperf_pods::{
    Start,
    group::{End, Plan, Runner},
};
use kperf_report::Finding;
use kperf_results::merge::{Judged, LINES, Merger, Options};
use kperf_results::threshold::ThresholdSpec;
use kperf_text as text;

pub(super) use kperf_pods::group::MissingRunner;

use crate::process::exit::{Exit, Failed, OrExit as _};

/// Clock offsets are measured to half a second, so a larger difference than this is real skew.
const CLOCKS_APART_MS: u64 = 2_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// 0-based index of the runner.
    pub index: u32,
    /// The name of the pod or process, or the group name and index if the runner never sent a message.
    pub name: String,
    pub node: String,
    /// The reason why the runner has no report. `None` if it has a report.
    pub missing: Option<String>,
}

#[derive(Debug)]
pub struct Outcome {
    pub plan: Plan,
    /// `None` if the runners never agreed on a start time.
    pub start: Option<Start>,
    /// The merged report. `None` if no runner reported.
    pub report: Option<Judged>,
    /// Ordered by runner index.
    pub lines: Vec<Line>,
    /// A warning about clock skew between the runners. The report contains it too.
    pub clocks: Option<String>,
}

impl Outcome {
    pub fn missing(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| line.missing.is_some())
    }

    /// Returns the merged report. If there is none, the error lists the reasons of the first five runners.
    pub fn into_report(self) -> Result<Judged, Failed> {
        if let Some(report) = self.report {
            return Ok(report);
        }
        let why: Vec<String> = self
            .lines
            .iter()
            .take(5)
            .map(|line| {
                let missing = line.missing.as_deref().unwrap_or_default();
                format!("{}: {missing}", line.name)
            })
            .collect();
        let clocks = self.clocks.map(|text| format!("; {text}"));
        Err(anyhow!(
            "no runner of group {} delivered a report: {}{}",
            self.plan.name,
            why.join("; "),
            clocks.unwrap_or_default()
        ))
        .or_exit(Exit::Failure)
    }
}

/// Merges reports as they arrive.
pub(super) struct Gathering {
    group: String,
    merger: Merger,
    lines: Vec<Line>,
    clocks: Vec<(String, i64)>,
}

impl Gathering {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            group: plan.name.clone(),
            merger: Merger::new(Options {
                run_id: Some(plan.run.clone()),
                raw_data: plan.raw_data,
                ..Options::default()
            }),
            lines: Vec::new(),
            clocks: Vec::new(),
        }
    }

    fn note_clock(&mut self, runner: &Runner) {
        let ahead = runner.clock_ahead_ms;
        self.clocks
            .extend(ahead.map(|ahead| (runner.name.clone(), ahead)));
    }

    pub(super) fn take(&mut self, runner: Runner) {
        let missing = match &runner.end {
            End::Reported(report) => match self.merger.add(&runner.name, report) {
                Ok(()) => None,
                Err(refused) => {
                    self.merger.skip(&refused);
                    Some(refused.problem.to_string())
                }
            },
            End::Failed(message) => {
                let why = text::line(message);
                self.merger.absent(&runner.name, &why);
                Some(why)
            }
            End::Silent { .. } => return self.miss(runner, None, true),
        };
        self.note_clock(&runner);
        self.lines.push(Line {
            index: runner.index,
            name: runner.name,
            node: runner.node,
            missing,
        });
    }

    /// Records a runner that sent neither a report nor an error. `details` is what the cluster or the process reveals
    /// about it.
    pub(super) fn miss(&mut self, runner: Runner, known: Option<&MissingRunner>, is_over: bool) {
        self.note_clock(&runner);
        let was_ready = matches!(runner.end, End::Silent { was_ready: true });
        let ended = match (was_ready, is_over || known.is_some()) {
            (true, true) => "exited without a report",
            (false, true) => "never became ready",
            (_, false) => "has no report yet",
        };
        let (name, node, why) = match known {
            Some(MissingRunner { name, node, why }) => (
                name.clone(),
                node.clone(),
                format!("{ended}: {}", text::line(why)),
            ),
            None => (runner.name, runner.node, ended.to_owned()),
        };
        let name = if name.is_empty() {
            format!("{}-{}", self.group, runner.index)
        } else {
            name
        };
        self.merger.absent(&name, &why);
        self.lines.push(Line {
            index: runner.index,
            name,
            node,
            missing: Some(why),
        });
    }

    pub(super) fn finish(mut self, plan: Plan, start: Option<Start>) -> Outcome {
        self.lines.sort_by_key(|line| line.index);
        // The thresholds were validated before the group was created, but another version may have written this plan.
        let thresholds: Vec<ThresholdSpec> = plan
            .thresholds
            .iter()
            .filter_map(|text| {
                ThresholdSpec::parse(text)
                    .with_context(|| text.clone())
                    .inspect_err(|error| tracing::warn!("threshold not evaluated: {error:#}"))
                    .ok()
            })
            .collect();
        let clocks = differing(&self.clocks);
        let report = self.merger.finish().map(|merged| {
            let mut report = merged.judge(&thresholds, LINES);
            report.report.findings.extend(
                clocks
                    .iter()
                    .map(|text| Finding::warning("runner-group/clocks", text.clone())),
            );
            report
        });
        Outcome {
            plan,
            start,
            report,
            lines: self.lines,
            clocks,
        }
    }
}

/// Returns a warning if the clocks differ by more than the measurement precision.
fn differing(clocks: &[(String, i64)]) -> Option<String> {
    let (behind, least) = clocks.iter().min_by_key(|(_, ahead)| *ahead)?;
    let (before, most) = clocks.iter().max_by_key(|(_, ahead)| *ahead)?;
    let apart = most.abs_diff(*least);
    (apart > CLOCKS_APART_MS).then(|| {
        let seconds = |ms: i64| ms as f64 / 1000.0;
        format!(
            "the clocks of the runners differ by about {:.1} s, and so do their start times: relative to the API server, \
             {before} is {:+.1} s and {behind} is {:+.1} s; synchronise the clocks of their nodes",
            apart as f64 / 1000.0,
            seconds(*most),
            seconds(*least)
        )
    })
}

#[cfg(test)]
mod tests;
