//! Merges the reports of several runners, shards or days.
//!
//! Each file is parsed as a [`Report`], validated, added to an accumulator and dropped. Memory use therefore depends on
//! the size of one report and not on the number of reports, apart from a small summary per runner. Histograms are added
//! bucket by bucket, so the merged report is the same as if a single runner had sent all requests.

mod intervals;
mod judged;
mod lines;
mod metrics;
mod outcomes;
mod parallel;
mod periods;
mod phase;
mod profile;
mod raw;
mod read;
mod sum;
mod texts;

use std::{collections::HashMap, iter::once};

use anyhow::bail;
use kperf_report::{Finding, Report};

pub use self::{
    judged::Judged,
    lines::{LINES, RunnerLine, line},
    parallel::{Outcome, merge_all},
};
use self::{profile::Profile, read::Checked, sum::Sum};
use crate::answer::Circumstances;

/// Maximum number of missing runners that are listed by name.
const NAMED: usize = 100;

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Allow reports from different profiles, that is, with different phases, settings or plugins.
    pub mixed: bool,
    /// Keep the raw per-request data. Memory use grows with the number of requests.
    pub raw_data: bool,
    /// ID of the merged run. By default it is derived from the IDs of the input runs.
    pub run_id: Option<String>,
}

#[derive(Debug)]
pub struct Merged {
    /// The merged report, without evaluated thresholds and per-runner metrics; see [`Merged::evaluate`].
    pub report: Report,
    /// In the order in which the reports were added.
    pub runners: Vec<RunnerLine>,
    /// The effect of the individual runs' results on the result of the merged report.
    pub circumstances: Circumstances,
}

/// A report that could not be merged. It has no effect on the merged data.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {problem}")]
pub struct Refused {
    /// Name of the file or runner, as given by the caller.
    pub name: String,
    /// The reason, which is printed after the name.
    pub problem: anyhow::Error,
}

/// Merges reports one by one. A report is either added completely or not at all.
#[derive(Default)]
pub struct Merger {
    options: Options,
    /// The profile of the first report, which all other reports must match.
    profile: Option<Profile>,
    /// IDs of the merged runs, each with the name of its runner.
    runs: HashMap<String, String>,
    sum: Sum,
    absent: Vec<Finding>,
    unnamed: u64,
}

impl Merger {
    pub fn new(options: Options) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }

    /// Number of reports that were merged.
    pub fn documents(&self) -> u64 {
        self.sum.runners.len() as u64
    }

    /// Adds a report in the format of the `json` exporter, plain or compressed with gzip. `runner` identifies the
    /// report in messages and in the result.
    ///
    /// # Errors
    ///
    /// Fails if the report is corrupt, has a different version or profile, or was already added. The merged data is
    /// unchanged; call [`Merger::skip`] to continue without the report.
    pub fn add(&mut self, runner: &str, file: &[u8]) -> Result<(), Refused> {
        self.add_read(runner, read::report(file))
    }

    fn add_read(&mut self, runner: &str, read: anyhow::Result<Checked>) -> Result<(), Refused> {
        let added = read.and_then(|Checked { report, decoded }| {
            let new = || Profile::of(runner, &report);
            let profile = self.profile.get_or_insert_with(new);
            if !self.options.mixed {
                profile.check(&report)?;
            }
            self.note_runs(runner, &report)?;
            self.sum
                .add(runner, report, &decoded, self.options.raw_data);
            Ok(())
        });
        added.map_err(|problem| Refused {
            name: runner.to_owned(),
            problem,
        })
    }

    /// Records the ID of a run, and the IDs of the runs that it was merged from. Fails if any of them was already
    /// added.
    fn note_runs(&mut self, runner: &str, report: &Report) -> anyhow::Result<()> {
        let lines = report.metrics.iter().filter(|one| one.name == line::SENT);
        let merged = lines.filter_map(|line| line.labels.get("run"));
        let ids: Vec<&String> = once(&report.run_id).chain(merged).collect();
        if let Some((run, first)) = ids.iter().find_map(|id| self.runs.get_key_value(*id)) {
            bail!("duplicate run `{run}`: it was already merged from {first}");
        }
        let ids = ids.into_iter().cloned();
        self.runs.extend(ids.map(|id| (id, runner.to_owned())));
        Ok(())
    }

    /// Adds a finding that a report was skipped.
    pub fn skip(&mut self, refused: &Refused) {
        self.absent(&refused.name, &format!("skipped: {}", refused.problem));
    }

    /// Adds a finding that a runner has no report, with the reason.
    pub fn absent(&mut self, runner: &str, why: &str) {
        if self.absent.len() < NAMED {
            self.absent.push(absent(format!("{runner}: {why}")));
        } else {
            self.unnamed += 1;
        }
    }

    /// Returns the merged report; `None` if no report was added.
    pub fn finish(mut self) -> Option<Merged> {
        if self.unnamed > 0 {
            let more = format!("and {} more missing", self.unnamed);
            self.absent.push(absent(more));
        }
        (self.documents() > 0).then(|| self.sum.finish(self.options.run_id, self.absent))
    }
}

fn absent(message: String) -> Finding {
    Finding::warning("merge/absent", message)
}
