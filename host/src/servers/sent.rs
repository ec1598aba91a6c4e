//! The client's side of the comparison with the server: response counts and service times by request type.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::RequestKey;
use kperf_load::histogram::TimeHistogram;
use kperf_report as report;

use super::classify::{Class, Classes, of_name};
use kperf_results::{histogram::decoded, measured::MeasuredPhase};

#[derive(Debug, Default)]
pub struct Sent(pub(super) BTreeMap<RequestKey, Ours>);

#[derive(Debug)]
pub(super) struct Ours {
    /// The number of responses that the server must have counted.
    pub(super) answered: u64,
    pub(super) succeeded: u64,
    pub(super) service: TimeHistogram,
}

impl Sent {
    /// Adds the requests of this process. Series with mixed request types are skipped.
    pub fn add_phases(&mut self, phases: &[MeasuredPhase], classes: &Classes) {
        for series in phases.iter().flat_map(|phase| &phase.report.series) {
            if let Some(Class::One(key)) = classes.of(&series.name) {
                self.add(key, series);
            }
        }
    }

    /// Adds the runners' requests from their report. Series whose names do not have kperf's form are skipped.
    pub fn add_report(&mut self, report: &report::Report) {
        for series in &report.series {
            if let Some(key) = of_name(&series.name) {
                self.add(key, series);
            }
        }
    }

    fn add(&mut self, key: RequestKey, series: &report::Series) {
        let errors = series.errors.iter();
        let refused = errors.filter(|(class, _)| only_of_api_server(class));
        let refused: u64 = refused.map(|(_, count)| count).sum();
        let ours = self.0.entry(key).or_insert_with(|| Ours {
            answered: 0,
            succeeded: 0,
            service: TimeHistogram::default(),
        });
        ours.answered += series.succeeded + refused;
        ours.succeeded += series.succeeded;
        if let Ok(service) = decoded(&series.service_time) {
            ours.service.add(&service);
        }
    }
}

fn only_of_api_server(class: &str) -> bool {
    class
        .strip_prefix("http/")
        .and_then(|code| code.parse::<u16>().ok())
        .is_some_and(|code| (400..500).contains(&code) && !matches!(code, 401 | 403 | 429))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_of_others_are_not_counted() {
        for (class, counts) in [
            ("http/404", true),
            ("http/409", true),
            ("http/401", false),
            ("http/403", false),
            ("http/429", false),
            ("http/502", false),
            ("connection/dial timeout", false),
        ] {
            assert_eq!(only_of_api_server(class), counts, "{class}");
        }
    }
}
