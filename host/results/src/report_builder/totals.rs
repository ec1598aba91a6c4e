//! Computes the totals of a report from its phases, in the same way for a run, a merge and a part of a run.

use kperf_report::{Metric, Phase, Series};
use run_result::rates::{Rates, measured};

use super::phase_metrics::rate_metrics;
use crate::series_aggregation::{SeriesSum, sum_by_name};

pub(crate) struct Totals {
    pub(crate) overall: Series,
    /// Ends with the series that only the set-up has, so that a threshold can name them.
    pub(crate) series: Vec<Series>,
    /// Empty if no phase was measured.
    pub(crate) rates: Vec<Metric>,
}

impl Totals {
    pub(crate) fn from_phases(all: &[&Phase]) -> Self {
        let phases = Vec::from_iter(measured::phases(all.iter().copied()));
        let mut series = sum_by_name(phases.iter().flat_map(|phase| &phase.series));
        let overall = SeriesSum::total("overall", &series);
        series.extend(sum_by_name(measured::setup_series(all)));
        let rates = if phases.is_empty() {
            Vec::new()
        } else {
            rate_metrics(Rates::from_phases(&phases)).into()
        };
        Self {
            overall,
            series,
            rates,
        }
    }
}
