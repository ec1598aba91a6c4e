//! Connects the thresholds that are evaluated during a load to the load: its intervals, its stop signal and its report.

use std::sync::Arc;

use kperf_engine::{StopSignal, phase_result::Interval};
use kperf_report::Report;
use kperf_results::threshold::{self, Monitor, ThresholdSpec};

use super::prepared_run::Job;
use crate::server_metrics::request_labels::SeriesClasses;

pub(super) struct LiveThresholds {
    monitor: Monitor,
    needs_api_calls: bool,
    classes: Arc<SeriesClasses>,
    stop: StopSignal,
}

impl LiveThresholds {
    pub(super) fn new(job: &Job, classes: Arc<SeriesClasses>, stop: &StopSignal) -> Self {
        Self {
            monitor: Monitor::new(&job.thresholds, job.load.interval),
            needs_api_calls: job.thresholds.iter().any(ThresholdSpec::needs_api_calls),
            classes,
            stop: stop.clone(),
        }
    }

    /// True if the requests of the load must be classified.
    pub(super) fn needs_classes(&self) -> bool {
        self.needs_api_calls || !self.monitor.is_empty()
    }

    /// Evaluates an interval. Returns true if a threshold has just aborted the load.
    pub(super) fn observe(&mut self, interval: &Interval) -> bool {
        let kind_of = |series: &str| self.classes.kind(series);
        let aborts = self
            .monitor
            .observe(interval, &kind_of, !self.stop.is_stopped());
        if aborts {
            self.stop.stop();
        }
        aborts
    }

    pub(super) fn has_aborted(&self) -> bool {
        self.monitor.has_aborted()
    }

    pub(super) fn add_to_report(self, report: &mut Report) {
        if self.needs_api_calls {
            threshold::add_api_calls(report, &|series| self.classes.kind(series));
        }
        self.monitor.finish(report);
    }
}
