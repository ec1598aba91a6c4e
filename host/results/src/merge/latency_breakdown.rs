//! Merges the latency breakdowns of plain loads. They are means per request, so each run is weighted by its responses.
//!
//! The breakdown of an incident or a search is relative to the baseline of its own run, and is merged like any other
//! metric: each run keeps its values.

use std::collections::BTreeMap;

use kperf_formats::latency_component::Component;
use kperf_report::{Metric, Report};
use run_result::Breakdown;

use crate::{names::metric, response_counts::ResponseCounts};

#[derive(Debug, Default)]
pub(super) struct MeanBreakdown {
    /// The value of each metric is the total time of all responses. A component that a run did not measure counts as 0,
    /// because that run has the time under `unattributed`.
    totals: BTreeMap<(Component, Option<String>), Metric>,
    responses: f64,
    /// True if a run with responses has no breakdown. The components would not add up to the merged mean.
    is_incomplete: bool,
}

impl MeanBreakdown {
    /// Moves the breakdown of a plain load out of the report's metrics.
    pub(super) fn take_from(&mut self, report: &mut Report) {
        let responses = ResponseCounts::from_series(&report.overall).timed as f64;
        let plain = Breakdown::from_report(report)
            .into_iter()
            .find(Breakdown::is_plain);
        let Some(load) = plain.map(|breakdown| breakdown.load.to_owned()) else {
            self.is_incomplete |= responses > 0.0;
            return;
        };
        self.responses += responses;
        let is_part = |metric: &mut Metric| {
            (metric.name == metric::ADDED_LATENCY || metric.name == metric::ADDED_LATENCY_DETAIL)
                && metric.label("load") == Some(load.as_str())
        };
        for metric in report.metrics.extract_if(.., is_part) {
            if let Some(component) = metric.label("component").and_then(Component::parse)
                && metric.value.is_finite()
            {
                let time = metric.value * responses;
                let key = (component, metric.label("detail").map(str::to_owned));
                let total = self.totals.entry(key).or_insert(Metric {
                    value: 0.0,
                    ..metric
                });
                total.value += time;
            }
        }
    }

    pub(super) fn finish(self) -> Vec<Metric> {
        if self.is_incomplete || self.responses == 0.0 {
            return Vec::new();
        }
        let means = self.totals.into_values().map(|total| Metric {
            value: total.value / self.responses,
            ..total
        });
        means.collect()
    }
}
