//! Merges one phase of all runners.

use std::collections::HashMap;

use kperf_report::{Counts, EndState, Exchanges, Phase};
use run_result::{rates, workflow::Workflow};

use super::{
    active_periods::ActivePeriods,
    metadata::{MergedLabels, WorstStatus},
    metrics::Metrics,
    profile_check::{PEAK_SETTINGS, add_settings, concurrent_runners, count, limit_to_concurrent},
    raw_samples,
};
use crate::{
    descriptor::Descriptors,
    histogram::DecodeCache,
    names::metric,
    report_builder::{add_rates, cpu_per_request},
    series_aggregation::{SeriesSum, SumsByName, add_counts},
    workflow_results,
};

/// A runner group or a single run. The times are nanoseconds since the Unix epoch.
#[derive(Debug)]
struct ActiveGroup {
    start_ns: u64,
    end_ns: u64,
    runners: u64,
    /// The sum of each of [`PEAK_SETTINGS`] over the runners.
    settings: [u64; PEAK_SETTINGS.len()],
}

#[derive(Debug, Default)]
pub(super) struct PhaseAccumulator {
    counters: Counts,
    raw: Option<Exchanges>,
    runners: usize,
    /// When the runners were in this phase.
    pub(super) periods: ActivePeriods,
    /// By the ID of the group. Its runners count as concurrent, even if their load was too short to overlap.
    groups: HashMap<String, ActiveGroup>,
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
    pub(super) fn add(&mut self, runner: &str, group: &str, phase: Phase, decoded: &DecodeCache) {
        self.ended.add(runner, phase.end_state());
        self.periods
            .add(phase.start_unix_us, phase.length_ns, &phase.metrics);
        self.arrival_periods
            .add(phase.start_unix_us, rates::arrival_ns(&phase), &[]);
        self.completion_periods
            .add(phase.start_unix_us, rates::completion_ns(&phase), &[]);
        let start_ns = phase.start_unix_us.saturating_mul(1_000);
        let end_ns = start_ns.saturating_add(phase.length_ns.max(1));
        let group = self.groups.entry(group.to_owned()).or_insert(ActiveGroup {
            start_ns,
            end_ns,
            runners: 0,
            settings: Default::default(),
        });
        group.start_ns = group.start_ns.min(start_ns);
        group.end_ns = group.end_ns.max(end_ns);
        let runners = concurrent_runners(&phase.settings);
        group.runners = group.runners.saturating_add(runners);
        for (sum, key) in group.settings.iter_mut().zip(PEAK_SETTINGS) {
            *sum = sum.saturating_add(count(&phase.settings, key).unwrap_or(0));
        }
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

    /// Returns the highest sum of a value over the groups that were active at the same time.
    fn peak(&self, value: impl Fn(&ActiveGroup) -> u64) -> u64 {
        let mut changes: Vec<(u64, i128)> = self
            .groups
            .values()
            .flat_map(|group| {
                let value = i128::from(value(group));
                [(group.start_ns, value), (group.end_ns, -value)]
            })
            .collect();
        changes.sort_unstable();
        let (mut active, mut peak) = (0, 0);
        for (_, change) in changes {
            active += change;
            peak = active.max(peak);
        }
        u64::try_from(peak).unwrap_or(u64::MAX)
    }

    pub(super) fn finish(mut self, name: String) -> Phase {
        let mut settings = std::mem::take(&mut self.settings).finish();
        limit_to_concurrent(&mut settings, self.peak(|group| group.runners).max(1));
        for (index, key) in PEAK_SETTINGS.into_iter().enumerate() {
            let peak = self.peak(|group| group.settings.get(index).copied().unwrap_or(0));
            if peak > 0 {
                settings.insert(key.to_owned(), peak.to_string());
            }
        }
        let length_ns = self.periods.length_ns();
        let series = self.series.finish();
        let overall = SeriesSum::total("overall", &series);
        let sent = self.counters.get("sent").copied().unwrap_or(overall.sent);
        let mut metrics = Vec::new();
        let cpu = self.metrics.sum(metric::CPU);
        metrics.extend(cpu.map(|cpu| cpu_per_request(cpu, sent)));
        metrics.extend([self.periods.start_skew(), self.periods.longest_runner()]);
        // Only the host reports the metrics of a phase.
        metrics.extend(self.metrics.finish(self.runners, &Descriptors::default()));
        let workflows = Workflow::from_metrics(&metrics);
        metrics.extend(workflows.iter().filter_map(workflow_results::error_ratio));
        self.raw.iter_mut().for_each(raw_samples::sort);
        let mut phase = Phase {
            name,
            start_unix_us: self.periods.start_unix_us(),
            length_ns,
            ended: self.ended.status.to_string(),
            settings,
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
