//! The client's side of the comparison with the server: response counts and service times by request type.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::RequestKey;
use kperf_engine::histogram::TimeHistogram;
use kperf_report as report;

use super::request_labels::{SeriesClass, SeriesClasses, classify_by_name};
use kperf_results::{histogram::decode, report_builder::MeasuredPhase};

#[derive(Debug, Default)]
pub struct ClientRequests(pub(super) BTreeMap<RequestKey, ClientStats>);

#[derive(Debug)]
pub(super) struct ClientStats {
    /// The number of responses that the server must have counted.
    pub(super) responses: u64,
    pub(super) succeeded: u64,
    pub(super) service_time: TimeHistogram,
}

impl ClientRequests {
    /// Adds the requests of this process. Series with mixed request types are skipped.
    pub fn add_phases(&mut self, phases: &[MeasuredPhase], classes: &SeriesClasses) {
        for series in phases.iter().flat_map(|phase| &phase.report.series) {
            if let Some(SeriesClass::Uniform(key)) = classes.get(&series.name) {
                self.add(key, series);
            }
        }
    }

    /// Adds the runners' requests from their report. Series whose names do not have kperf's form are skipped.
    pub fn add_report(&mut self, report: &report::Report) {
        for series in &report.series {
            if let Some(key) = classify_by_name(&series.name) {
                self.add(key, series);
            }
        }
    }

    fn add(&mut self, key: RequestKey, series: &report::Series) {
        let client_errors: u64 = series
            .errors
            .iter()
            .filter(|(class, _)| is_counted_by_server(class))
            .map(|(_, count)| count)
            .sum();
        let stats = self.0.entry(key).or_insert_with(|| ClientStats {
            responses: 0,
            succeeded: 0,
            service_time: TimeHistogram::default(),
        });
        stats.responses += series.succeeded + client_errors;
        stats.succeeded += series.succeeded;
        if let Ok(service) = decode(&series.service_time) {
            stats.service_time.add(&service);
        }
    }
}

fn is_counted_by_server(class: &str) -> bool {
    class
        .strip_prefix("http/")
        .and_then(|code| code.parse::<u16>().ok())
        .is_some_and(|code| (400..500).contains(&code) && !matches!(code, 401 | 403 | 429))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_request_metrics_include_4xx_except_401_403_429() {
        for (class, is_counted) in [
            ("http/404", true),
            ("http/409", true),
            ("http/401", false),
            ("http/403", false),
            ("http/429", false),
            ("http/502", false),
            ("connection/dial timeout", false),
        ] {
            assert_eq!(is_counted_by_server(class), is_counted, "{class}");
        }
    }
}
