//! Splits the requests of a bulk into intervals like those of a load, for the exporters and the live thresholds.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Instant, SystemTime},
};

use kperf_cluster::session::bulk::{Bulk, BulkObserver};
use kperf_engine::phase_result::{Interval, LoadState, counter};
use kperf_results::interval_state;
use kperf_run::{LiveThresholds, LoadFeed, output::run_exporters::IntervalSender};
use parking_lot::Mutex;

/// Dropping it ends the last interval.
pub(super) struct BulkIntervals {
    name: String,
    observer: BulkObserver,
    exporters: IntervalSender,
    /// `None` if no threshold needs intervals.
    thresholds: Option<LoadFeed>,
    /// The start of the current interval, and the backlog at that time.
    current: Mutex<(Instant, u64)>,
}

impl BulkIntervals {
    /// Returns `None` if neither a threshold nor an exporter needs intervals.
    pub(super) fn start(
        bulk: &Bulk,
        name: &str,
        thresholds: &LiveThresholds,
        exporters: &IntervalSender,
    ) -> Option<Arc<Self>> {
        let is_live = thresholds.is_live();
        if !is_live && !exporters.has_exporters() {
            return None;
        }
        let intervals = Arc::new(Self {
            name: name.to_owned(),
            observer: bulk.observe(),
            exporters: exporters.clone(),
            thresholds: is_live.then(|| thresholds.feed(bulk.end_signal())),
            current: Mutex::new((Instant::now(), 0)),
        });
        let (weak, length) = (Arc::downgrade(&intervals), thresholds.interval());
        let mut deadline = tokio::time::Instant::now();
        tokio::spawn(async move {
            loop {
                deadline += length;
                tokio::time::sleep_until(deadline).await;
                let Some(intervals) = weak.upgrade() else {
                    return;
                };
                intervals.end_interval(false);
            }
        });
        Some(intervals)
    }

    fn end_interval(&self, is_last: bool) {
        let activity = self.observer.take();
        let progress = self.observer.progress().filter(|_| !is_last);
        let progress = progress.unwrap_or_default();
        let now = Instant::now();
        let next = (now, progress.backlog);
        let (start, earlier_backlog) = std::mem::replace(&mut *self.current.lock(), next);
        let length = now - start;
        let series = activity.series;
        let sent: u64 = series.iter().map(|series| series.sent).sum();
        let sum = |name: &str| -> u64 {
            let counts = series.iter().filter_map(|series| series.counters.get(name));
            counts.sum()
        };
        // An action that became due in this interval has either started or joined the backlog.
        let scheduled =
            (activity.started_actions + progress.backlog).saturating_sub(earlier_backlog);
        let mut interval = Interval {
            phase: self.name.clone(),
            index: 0,
            start: SystemTime::now() - length,
            length,
            counters: [
                (counter::SENT, sent),
                (counter::SCHEDULED, scheduled),
                (counter::RETRIES, sum(counter::RETRIES)),
                (counter::LATE, sum(counter::LATE)),
            ]
            .into(),
            series,
            workflows: Vec::new(),
            in_flight: progress.in_flight,
            // As in a load, the wait for credentials is a delay of the load generator.
            max_send_lag: activity.max_credential_wait,
            sending: None,
            state: Some(LoadState {
                is_open_loop: self.observer.is_paced(),
                is_sending: progress.is_sending,
                backlog: progress.backlog,
                first_iterations: BTreeMap::new(),
            }),
        };
        self.exporters.send(&interval);
        if let Some(thresholds) = &self.thresholds {
            interval_state::set_bulk_arrivals(&mut interval, progress.unfinished > 0);
            thresholds.observe(&interval);
        }
    }
}

impl Drop for BulkIntervals {
    fn drop(&mut self) {
        self.end_interval(true);
    }
}
