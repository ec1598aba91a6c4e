//! The result of a group: one report, and which runners are missing in it.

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

/// Clocks are read to half a second; a larger difference is a real one.
const CLOCKS_APART_MS: u64 = 2_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// From 0.
    pub index: u32,
    /// Name of the pod or process; group and number if the runner never sent a message.
    pub name: String,
    pub node: String,
    /// Why the runner has no report; none if it has one.
    pub missing: Option<String>,
}

#[derive(Debug)]
pub struct Outcome {
    pub plan: Plan,
    /// None if the runners never agreed on a start.
    pub start: Option<Start>,
    /// All reports merged; none without any report.
    pub report: Option<Judged>,
    /// In the order of the runners.
    pub lines: Vec<Line>,
    /// A warning if the runners' clocks differ; also in the report.
    pub clocks: Option<String>,
}

impl Outcome {
    pub fn missing(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| line.missing.is_some())
    }

    /// Without any report, the error has the reason of the first runners.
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
            "no runner of group {} has a report: {}{}",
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

    /// A runner without report or failure. `known` is the reason that the cluster or the process has.
    pub(super) fn miss(&mut self, runner: Runner, known: Option<&MissingRunner>, is_over: bool) {
        self.note_clock(&runner);
        let was_ready = matches!(runner.end, End::Silent { was_ready: true });
        let ended = match (was_ready, is_over || known.is_some()) {
            (true, true) => "ended without a report",
            (false, true) => "was never ready",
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
        // The thresholds were checked before the group was made, but another version may have written this plan.
        let thresholds: Vec<ThresholdSpec> = plan
            .thresholds
            .iter()
            .filter_map(|text| {
                ThresholdSpec::parse(text)
                    .with_context(|| text.clone())
                    .inspect_err(|error| tracing::warn!("threshold not judged: {error:#}"))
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

/// A warning if clocks differ by more than the precision to which they are read.
fn differing(clocks: &[(String, i64)]) -> Option<String> {
    let (behind, least) = clocks.iter().min_by_key(|(_, ahead)| *ahead)?;
    let (before, most) = clocks.iter().max_by_key(|(_, ahead)| *ahead)?;
    let apart = most.abs_diff(*least);
    (apart > CLOCKS_APART_MS).then(|| {
        let seconds = |ms: i64| ms as f64 / 1000.0;
        format!(
            "the clocks of the runners differ by some {:.1} s, and with them the moments at which they began: that of \
             {before} is {:+.1} s from the API server's, that of {behind} {:+.1} s; set the clocks of their nodes",
            apart as f64 / 1000.0,
            seconds(*most),
            seconds(*least)
        )
    })
}

#[cfg(test)]
mod tests;
