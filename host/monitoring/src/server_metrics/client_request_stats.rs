//! The client's side of the comparison with the server: response counts and service times by request type.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::RequestKey;
use kperf_engine::histogram::TimeHistogram;
use kperf_report as report;
use kperf_results::{histogram::decode, response_counts::ResponseCounts};

use super::request_labels::SeriesClasses;

#[derive(Debug, Default)]
pub struct ClientRequests(pub(super) BTreeMap<RequestKey, ClientStats>);

#[derive(Debug)]
pub(super) struct ClientStats {
    /// The number of responses that the server must have counted.
    pub(super) responses: u64,
    pub(super) succeeded: u64,
    /// True if the service times include expected rejections, which the server's latencies may lack.
    pub(super) has_unserved_latencies: bool,
    pub(super) service_time: TimeHistogram,
}

impl ClientRequests {
    /// Skips the series that have no single request type.
    pub fn add_report(&mut self, report: &report::Report, classes: &SeriesClasses) {
        for series in &report.series {
            if let Some(key) = classes.key(&series.name) {
                self.add(key, series);
            }
        }
    }

    fn add(&mut self, key: RequestKey, series: &report::Series) {
        let counts = ResponseCounts::from_series(series);
        let stats = self.0.entry(key).or_insert_with(|| ClientStats {
            responses: 0,
            succeeded: 0,
            has_unserved_latencies: false,
            service_time: TimeHistogram::default(),
        });
        stats.responses += counts.served;
        stats.has_unserved_latencies |= counts.rejected + counts.forbidden > 0;
        stats.succeeded += series.succeeded;
        if let Ok(service) = decode(&series.service_time) {
            stats.service_time.add(&service);
        }
    }
}
