//! Merges one phase of all runners.

use kperf_report::{Counts, EndState, Exchanges, Phase};
use run_result::{rates, workflow::Workflow};

use super::{
    active_periods::ActivePeriods,
    metadata::{MergedLabels, WorstStatus},
    metrics::Metrics,
    profile_check::add_settings,
    raw_samples,
};
use crate::{
    histogram::DecodeCache,
    names::metric,
    report_builder::{add_rates, cpu_per_request},
    series_aggregation::{SeriesSum, SumsByName, add_counts},
    workflow_results,
};

#[derive(Debug, Default)]
pub(super) struct PhaseAccumulator {
    counters: Counts,
    raw: Option<Exchanges>,
    runners: usize,
    /// When the runners were in this phase.
    pub(super) periods: ActivePeriods,
    arrival_periods: ActivePeriods,
    completion_periods: ActivePeriods,
    settings: MergedLabels,
    pub(super) metrics: Metrics,
    series: SumsByName,
    ended: WorstStatus<EndState>,
    /// True if only some reports contain raw data. All raw data is then dropped, because percentiles computed from a
    /// subset of the requests would be silently wrong.
    pub(super) is_raw_partial: bool,
}

impl PhaseAccumulator {
    pub(super) fn add(&mut self, runner: &str, phase: Phase, decoded: &DecodeCache) {
        self.ended.add(runner, phase.end_state());
        self.periods
            .add(phase.start_unix_us, phase.length_ns, &phase.metrics);
        self.arrival_periods
            .add(phase.start_unix_us, rates::arrival_ns(&phase), &[]);
        self.completion_periods
            .add(phase.start_unix_us, rates::completion_ns(&phase), &[]);
        add_settings(&mut self.settings, runner, &phase.settings);
        add_counts(&mut self.counters, &phase.counters);
        self.metrics.add(runner, phase.metrics);
        let series_indices = self.series.add(&phase.series, decoded);
        if self.runners == 0 {
            self.raw = phase.raw.as_ref().map(|_| Exchanges::default());
        }
        match (&mut self.raw, phase.raw) {
            (Some(sum), Some(raw)) => raw_samples::add(sum, raw, &series_indices),
            (None, None) => {}
            _ => {
                self.raw = None;
                self.is_raw_partial = true;
            }
        }
        self.runners += 1;
    }

    pub(super) fn finish(mut self, name: String) -> Phase {
        let length_ns = self.periods.length_ns();
        let series = self.series.finish();
        let overall = SeriesSum::total("overall", &series);
        let sent = self.counters.get("sent").copied().unwrap_or(overall.sent);
        let mut metrics = Vec::new();
        let cpu = self.metrics.sum(metric::CPU);
        metrics.extend(cpu.map(|cpu| cpu_per_request(cpu, sent)));
        metrics.extend([self.periods.start_skew(), self.periods.longest_runner()]);
        metrics.extend(self.metrics.finish(self.runners));
        let workflows = Workflow::from_metrics(&metrics);
        metrics.extend(workflows.iter().filter_map(workflow_results::error_ratio));
        self.raw.iter_mut().for_each(raw_samples::sort);
        let mut phase = Phase {
            name,
            start_unix_us: self.periods.start_unix_us(),
            length_ns,
            ended: self.ended.status.to_string(),
            settings: self.settings.finish(),
            metrics,
            overall,
            series,
            counters: self.counters,
            raw: self.raw,
        };
        add_rates(
            &mut phase,
            self.arrival_periods.length_ns(),
            self.completion_periods.length_ns(),
        );
        phase
    }
}
