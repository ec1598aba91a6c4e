//! The receivers of a load's measurements, whether a thread or a runner group sends the load.

use std::{sync::Arc, time::Instant};

use kperf_engine::{
    histogram::TimeHistogram,
    phase_result::{Interval, counter},
};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_run::{LiveThresholds, Run, output::run_exporters::IntervalSender};
use kperf_runtime::benchmark::Second;

use crate::benchmark::{checkpoints::RequestLog, result_recorder::Recorder, shared::Shared};

#[derive(Clone)]
pub(super) struct LoadSinks {
    pub(super) recorder: Arc<Recorder>,
    pub(super) request_log: Arc<RequestLog>,
    pub(super) exporters: IntervalSender,
    pub(super) thresholds: LiveThresholds,
    pub(super) classes: Arc<SeriesClasses>,
    /// The start of the run.
    pub(super) epoch: Instant,
}

impl LoadSinks {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            recorder: Arc::clone(&shared.recorder),
            request_log: Arc::clone(&shared.request_log),
            exporters: run.exporters.interval_sender(),
            thresholds: run.thresholds.clone(),
            classes: Arc::clone(&run.classes),
            epoch: run.epoch,
        }
    }
}

/// Converts an interval to the record that the plugin sees.
pub(super) fn to_second(interval: &Interval, epoch: Instant) -> Second {
    let mut response_time = TimeHistogram::default();
    let (mut succeeded, mut failed) = (0, 0);
    for series in &interval.series {
        response_time.add(&series.response_time);
        succeeded += series.succeeded;
        failed += series.failed;
    }
    let age = interval.start.elapsed().unwrap_or_default();
    let start = epoch.elapsed().saturating_sub(age);
    let sent = interval.counters.get(counter::SENT);
    Second {
        begin_ns: u64::try_from(start.as_nanos()).unwrap_or(u64::MAX),
        sent: sent.copied().unwrap_or(0),
        succeeded,
        failed,
        response_p50_ns: response_time.quantile(0.5).unwrap_or(0),
        response_p99_ns: response_time.quantile(0.99).unwrap_or(0),
    }
}
