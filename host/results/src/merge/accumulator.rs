//! Accumulates reports into the merged report.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
};

use kperf_report::{
    ConditionKind, CriterionStatus, Distribution, EndState, Facts, Finding, Labels,
    LoadGeneratorStatus, Metric, Outcome, Phase, Plugin, REVISION, Report, SCHEMA,
};
use run_result::{ThresholdRow, rates::total_length_ns};

use super::{
    Merged, Options,
    active_periods::ActivePeriods,
    consecutive_windows,
    intervals::Intervals,
    latency_breakdown::MeanBreakdown,
    metadata::{DistinctValues, Findings, MergedLabels, WorstStatus},
    metrics::Metrics,
    per_run_results::Outcomes,
    phase::PhaseAccumulator,
    runner_summaries::{RunnerSummary, group_id},
    worst_thresholds::WorstThresholds,
};
use crate::{
    descriptor::Descriptors,
    histogram::DecodeCache,
    names::{code, metric},
    ordered_map::OrderedMap,
    report_builder::{Totals, is_derived_finding, rfc3339, subjects_document},
    series_aggregation::HistogramSum,
    series_class::StoredClasses,
    threshold::missing_sample_documents,
    workflow_results,
};

/// Maximum number of distinct phases, and likewise of distributions, plugins and thresholds. Further entries are
/// dropped.
pub(super) const MAX_ENTRIES: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Accumulator {
    /// One summary per report.
    pub(super) runners: Vec<RunnerSummary>,
    /// The documents that describe the missing samples of the distributions.
    missing_samples: Vec<kperf_report::Document>,
    /// The IDs of the runner groups, and of the runs outside a group.
    groups: HashSet<String>,
    descriptions: DistinctValues<4>,
    labels: MergedLabels,
    environment: MergedLabels,
    servers: DistinctValues<4>,
    versions: DistinctValues<4>,
    plugins: Vec<Plugin>,
    thresholds: WorstThresholds,
    /// The results of the sliding-window thresholds of [`Options::thresholds`], evaluated on each run separately.
    windows: WorstThresholds,
    outcomes: Outcomes,
    periods: ActivePeriods,
    /// True if the length of a run differs from the total length of its phases.
    has_time_outside_phases: bool,
    /// Keyed by name, and by occurrence for phases with the same name.
    phases: OrderedMap<(String, usize), PhaseAccumulator>,
    metrics: Metrics,
    /// Borrowed as long as no report has descriptors of its own.
    descriptors: Option<Cow<'static, Descriptors>>,
    classes: StoredClasses,
    breakdown: MeanBreakdown,
    /// Keyed by name and labels. The `u64` counts objects without a measured latency.
    distributions: OrderedMap<(String, Labels), (HistogramSum, u64)>,
    /// Number of tracked objects in the reports. Object tables are not merged.
    objects: usize,
    generator_status: WorstStatus<LoadGeneratorStatus>,
    ended: WorstStatus<EndState>,
    /// Without the thresholds of benchmarks, of which `thresholds` keeps the worst.
    facts: Facts,
    findings: Findings,
    intervals: Intervals,
    has_discarded_raw: bool,
}

impl Accumulator {
    /// Adds a report, which must already be validated.
    pub(super) fn add(
        &mut self,
        runner: &str,
        mut report: Report,
        decoded: &DecodeCache,
        options: &Options,
    ) {
        let summary = RunnerSummary::new(runner, &report);
        let group = group_id(&report).to_owned();
        self.groups.insert(group.clone());
        self.outcomes.add(runner, &report);
        self.missing_samples
            .extend(missing_sample_documents(&report));
        self.add_descriptors(&report);
        self.classes.merge(StoredClasses::from_report(&report));
        self.descriptions.add(runner, &report.description);
        self.labels.add_all(runner, &report.labels);
        report.environment.remove(run_result::INPUT_NAME_KEY);
        self.environment.add_all(runner, &report.environment);
        self.servers.add(runner, &report.server);
        self.versions.add(runner, &report.host_version);
        self.periods
            .add(report.start_unix_us, report.length_ns, &report.metrics);
        self.has_time_outside_phases |= report.length_ns != summary.length_ns;
        self.generator_status
            .add(runner, report.load_generator_status());
        // A signal during the cleanup interrupts a run whose measurement is complete.
        let is_interrupted = report.answer.outcome() == Some(Outcome::Interrupted);
        let ended = report.end_state().filter(|_| !is_interrupted);
        self.ended.add(runner, ended);
        self.facts.merge(Facts {
            benchmark_thresholds: Vec::new(),
            ..report.facts.clone()
        });
        self.thresholds.add(runner, &report);
        self.breakdown.take_from(&mut report);
        for finding in &report.findings {
            if !is_derived_finding(finding) && !ThresholdRow::covers(finding, &report) {
                self.findings.add(runner, finding.clone());
            }
        }
        consecutive_windows::evaluate(runner, &mut report, &options.thresholds);
        self.windows.add(runner, &report);
        // The results of workflows are recomputed from the merged phases.
        report
            .metrics
            .retain(|metric| !workflow_results::is_derived_from_phases(&metric.name));
        self.metrics.add(runner, report.metrics);
        self.intervals
            .add(&report.intervals, self.runners.is_empty());
        self.runners.push(summary);
        for table in &report.objects {
            self.objects += table.names.len();
        }
        for plugin in report.plugins {
            if self.plugins.len() < MAX_ENTRIES && !self.plugins.contains(&plugin) {
                self.plugins.push(plugin);
            }
        }
        for distribution in report.distributions {
            let key = (distribution.name, distribution.labels);
            if let Some((times, missing)) = self.distributions.entry(key, MAX_ENTRIES) {
                times.add(&distribution.times, decoded);
                *missing = missing.saturating_add(distribution.missing);
            }
        }
        self.add_phases(runner, &group, report.phases, decoded, options);
    }

    /// Borrowed descriptors are the defaults, which the merged report does not store.
    fn add_descriptors(&mut self, report: &Report) {
        match (&mut self.descriptors, Descriptors::from_report(report)) {
            (None | Some(Cow::Borrowed(_)), defaults @ Cow::Borrowed(_)) => {
                self.descriptors = Some(defaults)
            }
            (known, added) => known.get_or_insert_default().to_mut().merge(&added),
        }
    }

    /// The n-th phase with a name is merged with the n-th phase of that name in the other reports.
    fn add_phases(
        &mut self,
        runner: &str,
        group: &str,
        phases: Vec<Phase>,
        decoded: &DecodeCache,
        options: &Options,
    ) {
        let mut occurrences: HashMap<String, usize> = HashMap::new();
        for mut phase in phases {
            if !options.raw_data {
                self.has_discarded_raw |= phase.raw.take().is_some();
            }
            let occurrence = occurrences.entry(phase.name.clone()).or_default();
            let key = (phase.name.clone(), *occurrence);
            *occurrence += 1;
            if let Some(sum) = self.phases.entry(key, MAX_ENTRIES) {
                sum.add(runner, group, phase, decoded);
            }
        }
    }

    /// Builds the merged report. `missing_reports` are the findings about missing reports.
    pub(super) fn finish(mut self, options: Options, missing_reports: Vec<Finding>) -> Merged {
        if self.has_gaps() && self.groups.len() > 1 {
            self.intervals.discard_consecutive();
        }
        let generator_status = match self.generator_status.status {
            LoadGeneratorStatus::Ok if !missing_reports.is_empty() => LoadGeneratorStatus::Degraded,
            status => status,
        };
        if self.omitted_metrics() > 0 {
            self.facts.record(ConditionKind::MetricsOmitted);
        }
        let mut findings = missing_reports;
        findings.extend(self.merge_findings());
        findings.extend(self.findings.finish(self.runners.len() as u64));
        if self.facts.benchmark_result() == Some(CriterionStatus::Failed) {
            findings.retain(|finding| finding.code != code::INCONCLUSIVE);
        }

        let first = self.phases.entries.first();
        let start_skew = first.map(|(_, phase)| phase.periods.start_skew());
        let phases: Vec<Phase> = self
            .phases
            .entries
            .into_iter()
            .map(|((name, _), phase)| phase.finish(name))
            .collect();
        let names: Vec<&str> = phases.iter().map(|phase| phase.name.as_str()).collect();
        let phases_length_ns = total_length_ns(&phases);
        let merged_phases = Vec::from_iter(&phases);
        let Totals {
            overall,
            series,
            rates: mut metrics,
        } = Totals::from_phases(&merged_phases);
        let reports = self.runners.len();
        metrics.push(Metric::new(metric::RUNNERS, reports as f64, "count"));
        metrics.extend(start_skew);
        metrics.push(self.periods.longest_runner());
        let descriptors = self
            .descriptors
            .unwrap_or(Cow::Borrowed(Descriptors::defaults()));
        metrics.extend(self.metrics.finish(reports, &descriptors));
        metrics.extend(self.breakdown.finish());
        metrics.extend(workflow_results::run_metrics(&merged_phases));
        findings.extend(workflow_results::findings(&merged_phases));
        let has_separate_thresholds = self
            .thresholds
            .are_separate(options.mixed && self.groups.len() > 1);
        let mut windows = self.windows.finish().thresholds;
        // The windows of single runs apply only if no runs overlap.
        let are_consecutive = reports > 1 && self.periods.count() == reports;
        windows.retain(|_| are_consecutive);
        let worst = self.thresholds.finish();
        self.facts.benchmark_thresholds = worst.benchmark_thresholds;
        let mut documents = self.missing_samples;
        documents.extend(subjects_document(&worst.findings));
        findings.extend(worst.findings);

        let distributions =
            self.distributions
                .entries
                .into_iter()
                .map(|((name, labels), (times, missing))| Distribution {
                    name,
                    labels,
                    times: times.finish_exact(),
                    missing,
                });
        let start_unix_us = self.periods.start_unix_us();
        let mut report = Report {
            schema: SCHEMA.to_owned(),
            revision: REVISION,
            run_id: options
                .run_id
                .unwrap_or_else(|| merged_run_id(start_unix_us, &self.runners)),
            host_version: env!("CARGO_PKG_VERSION").to_owned(),
            description: self.descriptions.joined(),
            labels: self.labels.finish(),
            start: rfc3339(start_unix_us),
            start_unix_us,
            length_ns: if self.has_time_outside_phases || phases.is_empty() {
                self.periods.length_ns()
            } else {
                phases_length_ns
            },
            ended: self.ended.status.to_string(),
            verdict: generator_status.to_string(),
            facts: self.facts,
            findings,
            server: self.servers.unanimous().unwrap_or_default().to_owned(),
            environment: self.environment.finish(),
            plugins: self.plugins,
            metrics,
            distributions: distributions.collect(),
            thresholds: worst.thresholds,
            overall,
            series,
            intervals: self.intervals.finish(&names),
            phases,
            documents,
            // Results, object tables and other tools' documents belong to a single run, so they are not merged.
            ..Report::default()
        };
        report.documents.extend(self.classes.to_document());
        if let Cow::Owned(descriptors) = descriptors {
            descriptors.add_to(&mut report);
        }
        let mut runners = self.runners;
        let earliest = runners.iter().map(|runner| runner.start_unix_us).min();
        for runner in &mut runners {
            let offset_us = runner.start_unix_us - earliest.unwrap_or_default();
            runner.start_offset_ns = offset_us.saturating_mul(1_000);
        }
        Merged {
            report,
            runners,
            conclusion_inputs: self.outcomes.finish(),
            windows,
            has_separate_thresholds,
        }
    }

    fn has_gaps(&self) -> bool {
        let first = self.phases.entries.first();
        first.is_some_and(|(_, phase)| phase.periods.has_gaps())
    }

    fn omitted_metrics(&self) -> u64 {
        let phases = self.phases.entries.iter();
        self.metrics.dropped + phases.map(|(_, phase)| phase.metrics.dropped).sum::<u64>()
    }

    /// Findings about the merge itself.
    fn merge_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.runners.len() > 1 {
            let (status, runners) = (self.generator_status.status, &self.generator_status.runners);
            if status != LoadGeneratorStatus::Ok {
                let message = format!("{runners} reported the load generator status `{status}`");
                findings.push(Finding::info(code::MERGE_VERDICT, message));
            }
            let (ended, runners) = (self.ended.status, &self.ended.runners);
            if ended != EndState::Completed {
                let cause = match ended {
                    EndState::Interrupted => {
                        " because of a signal, a timeout, an abort or the deletion of a pod"
                    }
                    _ => "",
                };
                let message = format!(
                    "{runners} did not complete ({ended}){cause}; the partial measurements are included"
                );
                findings.push(Finding::warning(code::MERGE_ENDED, message));
            }
            if self.servers.unanimous().is_none() {
                let message = format!(
                    "the reports come from different servers: {}",
                    self.servers.joined()
                );
                findings.push(Finding::info(code::MERGE_SERVERS, message));
            }
            if self.versions.unanimous().is_none() {
                let message = format!(
                    "the reports come from different kperf-host versions: {}",
                    self.versions.joined()
                );
                findings.push(Finding::info(code::MERGE_HOST_VERSIONS, message));
            }
        }
        let phases = || self.phases.entries.iter().map(|(_, phase)| phase);
        if self.has_gaps() {
            let message =
                "not all runs overlapped; durations and rates exclude the gaps between runs";
            findings.push(Finding::info(code::MERGE_APART, message));
        }
        if self.objects > 0 {
            let message = format!(
                "the details of {} are only in the individual reports; the latency distributions are merged",
                kperf_text::count(self.objects, "tracked object")
            );
            findings.push(Finding::info(code::MERGE_OBJECTS, message));
        }
        if self.has_discarded_raw {
            let message = "raw data was omitted; use --raw-data to merge it";
            findings.push(Finding::info(code::MERGE_RAW_DATA, message));
        }
        if phases().any(|phase| phase.is_raw_partial) {
            let message = "raw data was omitted: some reports contain no raw data, and partial data would be misleading";
            findings.push(Finding::warning(code::MERGE_RAW_DATA, message));
        }
        if let Some(reason) = self.intervals.mismatch {
            let message = format!("per-interval metrics were omitted: {reason}");
            findings.push(Finding::info(code::MERGE_INTERVALS, message));
        }
        if self.intervals.dropped > 0 {
            let message = format!(
                "omitted {} from the merged report: too many intervals",
                kperf_text::count(self.intervals.dropped, "interval")
            );
            findings.push(Finding::info(code::MERGE_INTERVALS, message));
        }
        let dropped = self.omitted_metrics();
        if dropped > 0 {
            let message = format!(
                "omitted {} from the merged report: too many distinct metrics",
                kperf_text::count(dropped, "metric value")
            );
            findings.push(Finding::info(code::MERGE_METRICS, message));
        }
        findings
    }
}

/// Derives an ID that depends on the set of runs, but not on their order.
fn merged_run_id(start_unix_us: u64, runners: &[RunnerSummary]) -> String {
    // FNV-1a, because it gives the same hash in every process and version.
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = |runner: &RunnerSummary| runner.run_id.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let sum = runners.iter().map(hash).fold(0, u64::wrapping_add);
    let seconds = start_unix_us / 1_000_000;
    format!("m{seconds:x}-{:012x}", sum & 0xffff_ffff_ffff)
}
