//! Accumulates the totals of a run up to the time of a push.
//!
//! Input: successive intervals, or complete phases. Output: totals by phase and series. Both inputs give the same
//! structure, so an intermediate push differs from the final push only in the data available. Memory use depends on the
//! number of series, not on the duration of the run.

use std::collections::BTreeMap;

use kperf_sdk::Failure;

use kperf_sdk::report;

use crate::latency::Latency;

#[derive(Debug, Default)]
pub(crate) struct PhaseTotals {
    pub(crate) length_ns: u64,
    pub(crate) series: BTreeMap<String, SeriesTotals>,
    /// Counters such as `late` and `dropped`.
    pub(crate) counters: report::Counts,
    /// Metrics, which are available only at the end of the run.
    pub(crate) metrics: Vec<report::Metric>,
}

#[derive(Debug, Default)]
pub(crate) struct SeriesTotals {
    pub(crate) labels: report::Labels,
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) received_bytes: u64,
    pub(crate) errors: report::Counts,
    pub(crate) counters: report::Counts,
    pub(crate) response_time: Latency,
    pub(crate) service_time: Latency,
}

/// Totals by phase name.
pub(crate) type Totals = BTreeMap<String, PhaseTotals>;

/// Adds an interval to the running totals of its phase.
pub(crate) fn add_interval(
    totals: &mut Totals,
    interval: &report::Interval,
    bounds: &[f64],
) -> Result<(), Failure> {
    let phase = totals.entry(interval.phase.clone()).or_default();
    phase.length_ns = phase.length_ns.saturating_add(interval.length_ns);
    add_counters(&mut phase.counters, &interval.counters);
    add_series(phase, &interval.series, bounds)
}

/// Computes the totals of a finished run.
pub(crate) fn of_phases(phases: &[report::Phase], bounds: &[f64]) -> Result<Totals, Failure> {
    let mut totals = Totals::new();
    for one in phases {
        let phase = totals.entry(one.name.clone()).or_default();
        phase.length_ns = phase.length_ns.saturating_add(one.length_ns);
        phase.metrics.extend(one.metrics.iter().cloned());
        add_counters(&mut phase.counters, &one.counters);
        add_series(phase, &one.series, bounds)?;
    }
    Ok(totals)
}

fn add_series(
    phase: &mut PhaseTotals,
    list: &[report::Series],
    bounds: &[f64],
) -> Result<(), Failure> {
    for one in list {
        let series = phase.series.entry(one.name.clone()).or_default();
        if series.labels.is_empty() {
            series.labels.clone_from(&one.labels);
        }
        series.succeeded = series.succeeded.saturating_add(one.succeeded);
        series.failed = series.failed.saturating_add(one.failed);
        series.received_bytes = series.received_bytes.saturating_add(one.received_bytes);
        add_counters(&mut series.errors, &one.errors);
        add_counters(&mut series.counters, &one.counters);
        series
            .response_time
            .add(&Latency::read(&one.response_time, bounds)?);
        series
            .service_time
            .add(&Latency::read(&one.service_time, bounds)?);
    }
    Ok(())
}

fn add_counters(totals: &mut report::Counts, counters: &report::Counts) {
    for (name, count) in counters {
        let total = totals.entry(name.clone()).or_default();
        *total = total.saturating_add(*count);
    }
}
