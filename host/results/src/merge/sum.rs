//! Accumulates reports into the merged report.

use std::collections::HashMap;

use kperf_report::{
    Distribution, EndState, Finding, Labels, LoadGeneratorStatus, Metric, Phase, Plugin, Report,
    SCHEMA, Threshold,
};

use super::{
    Merged,
    intervals::Intervals,
    lines::RunnerLine,
    metrics::Metrics,
    outcomes::Outcomes,
    periods::Periods,
    phase::PhaseSum,
    texts::{Facts, Findings, Texts, Worst},
};
use crate::{
    histogram::Decoded,
    in_order::InOrder,
    measured::{rates, rfc3339},
    sum::{SeriesSum, Times, by_name},
};

/// Maximum number of distinct phases, and likewise of distributions, plugins and thresholds. Further entries are
/// dropped.
const MOST: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Sum {
    /// One summary per report.
    pub(super) runners: Vec<RunnerLine>,
    descriptions: Texts<4>,
    labels: Facts,
    environment: Facts,
    servers: Texts<4>,
    versions: Texts<4>,
    plugins: Vec<Plugin>,
    /// The thresholds of the reports, each with its first failure, or else with its first result.
    limits: InOrder<String, Option<Threshold>>,
    outcomes: Outcomes,
    periods: Periods,
    /// True if the length of a run differs from the total length of its phases.
    has_more_than_phases: bool,
    /// Keyed by name, and by occurrence for phases with the same name.
    phases: InOrder<(String, usize), PhaseSum>,
    metrics: Metrics,
    /// Keyed by name and labels. The `u64` counts objects without a measured latency.
    distributions: InOrder<(String, Labels), (Times, u64)>,
    /// Number of tracked objects in the reports. Object tables are not merged.
    objects: usize,
    verdict: Worst<LoadGeneratorStatus>,
    ended: Worst<EndState>,
    findings: Findings,
    intervals: Intervals,
    has_unwanted_raw: bool,
}

impl Sum {
    /// Adds a report, which must already be validated.
    pub(super) fn add(&mut self, runner: &str, report: Report, decoded: &Decoded, keeps_raw: bool) {
        let line = RunnerLine::new(runner, &report);
        self.outcomes.add(runner, &report);
        self.descriptions.add(runner, &report.description);
        self.labels.add_all(runner, &report.labels);
        self.environment.add_all(runner, &report.environment);
        self.servers.add(runner, &report.server);
        self.versions.add(runner, &report.host_version);
        self.periods
            .add(report.start_unix_us, report.length_ns, &report.metrics);
        self.has_more_than_phases |= report.length_ns != line.length_ns;
        self.verdict.add(runner, report.load_generator_status());
        self.ended.add(runner, report.end_state());
        self.metrics.add(runner, report.metrics);
        self.intervals
            .add(&report.intervals, self.runners.is_empty());
        self.runners.push(line);
        for table in &report.objects {
            self.objects += table.names.len();
        }
        for finding in report.findings {
            self.findings.add(runner, finding);
        }
        for plugin in report.plugins {
            add_new(&mut self.plugins, plugin);
        }
        for limit in report.thresholds {
            if let Some(worst) = self.limits.entry(limit.expression.clone(), MOST)
                && worst
                    .as_ref()
                    .is_none_or(|worst| worst.passed && !limit.passed)
            {
                *worst = Some(limit);
            }
        }
        for one in report.distributions {
            let key = (one.name, one.labels);
            if let Some((times, missing)) = self.distributions.entry(key, MOST) {
                times.add(&one.times, decoded);
                *missing = missing.saturating_add(one.missing);
            }
        }
        let mut numbers: HashMap<String, usize> = HashMap::new();
        for mut phase in report.phases {
            if !keeps_raw {
                self.has_unwanted_raw |= phase.raw.take().is_some();
            }
            let number = numbers.entry(phase.name.clone()).or_default();
            let key = (phase.name.clone(), *number);
            *number += 1;
            if let Some(sum) = self.phases.entry(key, MOST) {
                sum.add(runner, phase, decoded);
            }
        }
    }

    /// Builds the merged report. `missing_reports` are the findings about missing reports.
    pub(super) fn finish(self, run_id: Option<String>, absent: Vec<Finding>) -> Merged {
        let verdict = match self.verdict.status {
            LoadGeneratorStatus::Ok if !absent.is_empty() => LoadGeneratorStatus::Degraded,
            status => status,
        };
        let mut findings = absent;
        findings.extend(self.notes());
        findings.extend(self.findings.finish(self.runners.len() as u64));

        let first = self.phases.entries.first();
        let start_skew = first.map(|(_, phase)| phase.periods.start_skew());
        let phases = self.phases.entries.into_iter();
        let phases = phases.map(|((name, _), phase)| phase.finish(name));
        let phases: Vec<Phase> = phases.collect();
        let names: Vec<&str> = phases.iter().map(|phase| phase.name.as_str()).collect();
        let series = by_name(phases.iter().flat_map(|phase| &phase.series));
        let overall = SeriesSum::of("overall", &series);
        let lengths = phases.iter().map(|phase| phase.length_ns);
        let of_phases = lengths.fold(0, u64::saturating_add);
        let mut metrics = Vec::new();
        if !phases.is_empty() {
            metrics.extend(rates(overall.sent, overall.received_bytes, of_phases));
        }
        let reports = self.runners.len();
        metrics.push(Metric::new("runners", reports as f64, "count"));
        metrics.extend(start_skew);
        metrics.push(self.periods.longest_runner());
        metrics.extend(self.metrics.finish(reports));

        let distributions = self.distributions.entries.into_iter();
        let distributions = distributions.map(|((name, labels), (times, missing))| Distribution {
            name,
            labels,
            times: times.finish_exact(),
            missing,
        });
        let thresholds = self.limits.entries.into_iter();
        let start_unix_us = self.periods.start_unix_us();
        let report = Report {
            schema: SCHEMA.to_owned(),
            run_id: run_id.unwrap_or_else(|| run_id_of(start_unix_us, &self.runners)),
            host_version: env!("CARGO_PKG_VERSION").to_owned(),
            description: self.descriptions.all(),
            labels: self.labels.finish(),
            start: rfc3339(start_unix_us),
            start_unix_us,
            length_ns: if self.has_more_than_phases || phases.is_empty() {
                self.periods.length_ns()
            } else {
                of_phases
            },
            ended: self.ended.status.to_string(),
            verdict: verdict.to_string(),
            findings,
            server: self.servers.only().unwrap_or_default().to_owned(),
            environment: self.environment.finish(),
            plugins: self.plugins,
            metrics,
            distributions: distributions.collect(),
            thresholds: thresholds.filter_map(|(_, worst)| worst).collect(),
            overall,
            series,
            intervals: self.intervals.finish(&names),
            phases,
            // Results, object tables and other tools' documents belong to a single run, so they are not merged.
            ..Report::default()
        };
        let mut runners = self.runners;
        let earliest = runners.iter().map(|line| line.start_unix_us).min();
        for line in &mut runners {
            let offset_us = line.start_unix_us - earliest.unwrap_or_default();
            line.start_offset_ns = offset_us.saturating_mul(1_000);
        }
        Merged {
            report,
            runners,
            circumstances: self.outcomes.finish(),
        }
    }

    /// Findings about the merge itself.
    fn notes(&self) -> Vec<Finding> {
        let mut notes = Vec::new();
        if self.runners.len() > 1 {
            let (verdict, runners) = (self.verdict.status, &self.verdict.runners);
            if verdict != LoadGeneratorStatus::Ok {
                let message =
                    format!("the load generator verdict `{verdict}` comes from {runners}");
                notes.push(Finding::info("merge/verdict", message));
            }
            let (ended, runners) = (self.ended.status, &self.ended.runners);
            if ended != EndState::Completed {
                let message = format!("{ended}: {runners}; the partial measurements are included");
                notes.push(Finding::warning("merge/ended", message));
            }
            if self.servers.only().is_none() {
                let message = format!(
                    "the reports come from different servers: {}",
                    self.servers.all()
                );
                notes.push(Finding::info("merge/servers", message));
            }
            if self.versions.only().is_none() {
                let message = format!(
                    "the reports come from different kperf-host versions: {}",
                    self.versions.all()
                );
                notes.push(Finding::info("merge/host-versions", message));
            }
        }
        let phases = || self.phases.entries.iter().map(|(_, phase)| phase);
        if phases()
            .next()
            .is_some_and(|first| first.periods.has_pauses())
        {
            let message = "not all runs overlapped; durations and rates exclude the gaps between runs, and the target rate is the sum \
                           of the runs' target rates";
            notes.push(Finding::info("merge/apart", message));
        }
        if self.objects > 0 {
            let message = format!(
                "the details of {} are only in the individual reports; the latency distributions are merged",
                kperf_text::count(self.objects, "tracked object")
            );
            notes.push(Finding::info("merge/objects", message));
        }
        if self.has_unwanted_raw {
            let message = "raw data was omitted; use --raw-data to merge it";
            notes.push(Finding::info("merge/raw-data", message));
        }
        if phases().any(|phase| phase.is_raw_partial) {
            let message = "raw data was omitted: some reports have none, and partial data would be misleading";
            notes.push(Finding::warning("merge/raw-data", message));
        }
        if let Some(misfit) = self.intervals.misfit {
            let message = format!("intervals were omitted: {misfit}");
            notes.push(Finding::info("merge/intervals", message));
        }
        if self.intervals.left_out > 0 {
            let message = format!(
                "omitted {} of individual reports: too many intervals",
                kperf_text::count(self.intervals.left_out, "interval")
            );
            notes.push(Finding::info("merge/intervals", message));
        }
        let of_phases = phases().map(|phase| phase.metrics.left_out);
        let left_out = self.metrics.left_out + of_phases.sum::<u64>();
        if left_out > 0 {
            let message = format!(
                "omitted {}: too many distinct metrics",
                kperf_text::count(left_out, "metric value")
            );
            notes.push(Finding::info("merge/metrics", message));
        }
        notes
    }
}

/// Derives an ID that depends on the set of runs, but not on their order.
fn run_id_of(start_unix_us: u64, runners: &[RunnerLine]) -> String {
    // FNV-1a, because it gives the same hash in every process and version.
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = |line: &RunnerLine| line.run_id.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let sum = runners.iter().map(hash).fold(0, u64::wrapping_add);
    let seconds = start_unix_us / 1_000_000;
    format!("m{seconds:x}-{:012x}", sum & 0xffff_ffff_ffff)
}

fn add_new<T: PartialEq>(all: &mut Vec<T>, one: T) {
    if all.len() < MOST && !all.contains(&one) {
        all.push(one);
    }
}
