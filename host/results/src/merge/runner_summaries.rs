//! Per-runner summaries. Each runner has one row in tables, and a few metrics in the merged report.

use std::{cmp::Reverse, collections::BTreeSet};

use kperf_report::{EndState, Metric, Report, labels};
use run_result::names::metric::COMPONENT_INSTANCES;
use run_result::rates::{Rates, total_length_ns};

use crate::{
    component_metrics::components,
    lower_bound::{AT_LEAST, BOUND_LABEL},
    names::metric,
};

/// Default maximum number of runners with their own metrics in a report: enough for any realistic group, while the
/// report stays small.
pub const DEFAULT_MAX_RUNNERS: usize = 1_000;
/// The entry of a report's environment that names the group of a runner.
pub const GROUP_KEY: &str = "runner-group";

#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunnerSummary {
    pub name: String,
    pub run_id: String,
    pub(super) start_unix_us: u64,
    /// Delay between the start of the first runner and the start of this runner.
    pub start_offset_ns: u64,
    /// Total length of the runner's phases.
    pub length_ns: u64,
    pub sent: u64,
    achieved_rate: f64,
    pub failed: u64,
    /// p99 of the response time; `None` if no request succeeded.
    pub p99_ns: Option<u64>,
    pub ended: Option<EndState>,
    /// The names of the observed components, and `None` for the API servers. Unset if a launcher scrapes instead.
    scraped: Option<BTreeSet<Option<String>>>,
}

impl RunnerSummary {
    /// The start offset stays 0 until all reports have been read.
    pub(super) fn new(name: &str, report: &Report) -> Self {
        let first = report.phases.first();
        let servers = run_result::named(report, metric::SERVER_ANSWERED).map(|_| None);
        let components = components(&report.metrics).map(|name| Some(name.to_owned()));
        let scraped: BTreeSet<_> = servers.chain(components).collect();
        let is_runner = scraped.is_empty() && report.environment.contains_key(GROUP_KEY);
        Self {
            name: name.to_owned(),
            run_id: report.run_id.clone(),
            start_unix_us: first.map_or(report.start_unix_us, |phase| phase.start_unix_us),
            start_offset_ns: 0,
            length_ns: total_length_ns(&report.phases),
            sent: report.overall.sent,
            achieved_rate: Rates::from_report(report).sent,
            failed: report.overall.failed,
            p99_ns: report.overall.response_time.quantile_ns(0.99),
            ended: report.end_state(),
            scraped: (!is_runner).then_some(scraped),
        }
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = Metric> {
        let seconds = |ns: u64| ns as f64 / 1e9;
        let values = [
            (metric::RUNNER_SENT, Some(self.sent as f64), "count"),
            (metric::RUNNER_FAILED, Some(self.failed as f64), "count"),
            (
                metric::RUNNER_ACHIEVED_RATE,
                Some(self.achieved_rate),
                "requests-per-second",
            ),
            (
                metric::RUNNER_START_OFFSET,
                Some(seconds(self.start_offset_ns)),
                "seconds",
            ),
            (metric::RUNNER_P99, self.p99_ns.map(seconds), "seconds"),
        ];
        values.into_iter().filter_map(move |(name, value, unit)| {
            let mut metric = Metric::new(name, value?, unit);
            metric.labels = labels([("runner", &self.name)]);
            if name == metric::RUNNER_SENT {
                metric.labels.insert("run".to_owned(), self.run_id.clone());
            }
            Some(metric)
        })
    }
}

/// Marks the targets that only some of the runs have scraped, as if the scrapes of the other runs had failed.
pub(super) fn unscraped_metrics(runs: &[RunnerSummary]) -> impl Iterator<Item = Metric> {
    let scraped = runs.iter().filter_map(|run| run.scraped.as_ref());
    let mut targets: BTreeSet<_> = scraped.clone().flatten().collect();
    targets.retain(|target| scraped.clone().any(|run| !run.contains(*target)));
    targets.into_iter().map(|component| {
        let mut metric = match component {
            Some(_) => Metric::new(COMPONENT_INSTANCES, 0.0, "count"),
            None => Metric::new(metric::SERVER_ANSWERED, 0.0, "requests"),
        };
        let component = component.as_deref().map(|name| ("component", name));
        metric.labels = labels(component.into_iter().chain([(BOUND_LABEL, AT_LEAST)]));
        metric
    })
}

/// The IDs of the runs that a report was merged from.
pub(super) fn merged_run_ids(report: &Report) -> impl Iterator<Item = &String> {
    run_result::named(report, metric::RUNNER_SENT).filter_map(|metric| metric.labels.get("run"))
}

/// The run ID of the runner group that all data of the report comes from, or else the report's own ID.
pub(super) fn group_id(report: &Report) -> &str {
    let mut runs = Vec::from_iter(merged_run_ids(report));
    if runs.is_empty() {
        runs.push(&report.run_id);
    }
    // The ID of a runner consists of the group's ID and the runner's index.
    let groups = runs.iter().map(|id| Some(id.rsplit_once('-')?.0));
    match Vec::from_iter(BTreeSet::from_iter(groups))[..] {
        [Some(group)] if report.environment.contains_key(GROUP_KEY) => group,
        _ => &report.run_id,
    }
}

/// Selects at most `limit` runners, preferring those with the most severe problems. Preserves their order.
pub(super) fn select_worst(runners: Vec<RunnerSummary>, limit: usize) -> Vec<RunnerSummary> {
    if runners.len() <= limit {
        return runners;
    }
    let severity = |runner: &RunnerSummary| {
        (
            runner.ended != Some(EndState::Completed),
            runner.failed,
            runner.p99_ns.unwrap_or(u64::MAX),
        )
    };
    let mut runners: Vec<(usize, RunnerSummary)> = runners.into_iter().enumerate().collect();
    runners.sort_by_key(|(_, runner)| Reverse(severity(runner)));
    runners.truncate(limit);
    runners.sort_by_key(|(index, _)| *index);
    runners.into_iter().map(|(_, runner)| runner).collect()
}

#[cfg(test)]
mod tests;
