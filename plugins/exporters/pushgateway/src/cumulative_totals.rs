//! Accumulates the totals of a run up to the time of a push.
//!
//! Input: successive intervals, or complete phases. Output: totals by phase and series. Both inputs give the same
//! structure, so an intermediate push differs from the final push only in the data available. Memory use depends on the
//! number of series, not on the duration of the run.

use std::collections::BTreeMap;

use kperf_sdk::Failure;

use kperf_sdk::report;

use crate::latency_histogram::Latency;

/// The gauges among the counters of an interval. Their sums have no meaning.
const IN_FLIGHT: &str = "in_flight";
const STATE_PREFIX: &str = "state_";
/// Prefixes of the series counters that only intervals have. They would disappear with the final totals.
const ITERATION_COUNTERS: [&str; 2] = ["succeeded_iterations:", "failed_iterations:"];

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
    phase
        .counters
        .retain(|name, _| name != IN_FLIGHT && !name.starts_with(STATE_PREFIX));
    add_series(phase, &interval.series, bounds)
}

/// Computes the totals of a finished run.
pub(crate) fn from_phases(phases: &[report::Phase], bounds: &[f64]) -> Result<Totals, Failure> {
    let mut totals = Totals::new();
    for source in phases {
        let phase = totals.entry(source.name.clone()).or_default();
        phase.length_ns = phase.length_ns.saturating_add(source.length_ns);
        phase.metrics.extend(source.metrics.iter().cloned());
        add_counters(&mut phase.counters, &source.counters);
        add_series(phase, &source.series, bounds)?;
    }
    Ok(totals)
}

fn add_series(
    phase: &mut PhaseTotals,
    all_series: &[report::Series],
    bounds: &[f64],
) -> Result<(), Failure> {
    for source in all_series {
        let series = phase.series.entry(source.name.clone()).or_default();
        if series.labels.is_empty() {
            series.labels.clone_from(&source.labels);
        }
        series.succeeded = series.succeeded.saturating_add(source.succeeded);
        series.failed = series.failed.saturating_add(source.failed);
        series.received_bytes = series.received_bytes.saturating_add(source.received_bytes);
        add_counters(&mut series.errors, &source.errors);
        add_counters(&mut series.counters, &source.counters);
        for prefix in ITERATION_COUNTERS {
            series.counters.retain(|name, _| !name.starts_with(prefix));
        }
        series
            .response_time
            .add(&Latency::from_histogram(&source.response_time, bounds)?);
        series
            .service_time
            .add(&Latency::from_histogram(&source.service_time, bounds)?);
    }
    Ok(())
}

fn add_counters(totals: &mut report::Counts, counters: &report::Counts) {
    for (name, count) in counters {
        let total = totals.entry(name.clone()).or_default();
        *total = total.saturating_add(*count);
    }
}
