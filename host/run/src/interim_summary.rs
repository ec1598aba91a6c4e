//! Shows the measured figures while a long cleanup delays the summary.

use std::{convert::Infallible, time::Duration};

use kperf_monitoring::server_metrics::prometheus::QueryThresholds;
use kperf_process::terminal::summary;
use kperf_report::Report;
use kperf_results::threshold::ThresholdSpec;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::evaluate_thresholds;

/// Kubernetes needs about half of this time to delete an empty namespace.
const DELAY: Duration = Duration::from_secs(12);

/// The report to show, and when.
#[derive(Default)]
pub(super) struct InterimSummary(Mutex<Option<(Report, Instant)>>);

impl InterimSummary {
    /// Call this at the start of the cleanup.
    pub(super) fn schedule(&self, report: &Report) {
        *self.0.lock() = Some((report.clone(), Instant::now() + DELAY));
    }

    /// Prints the summary on standard error when it is due, at most once. Poll this concurrently with each step of the cleanup.
    pub(super) async fn print_when_due(&self, thresholds: &[ThresholdSpec]) -> Infallible {
        let due = self.0.lock().as_ref().map(|(_, due)| *due);
        if let Some(due) = due {
            tokio::time::sleep_until(due).await;
        }
        let scheduled = self.0.lock().take();
        if let Some((mut report, _)) = scheduled {
            evaluate_thresholds(&mut report, thresholds, QueryThresholds::default());
            summary::print_interim(&report);
        }
        std::future::pending().await
    }
}
