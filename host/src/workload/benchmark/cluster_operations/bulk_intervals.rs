//! Presents the requests of a bulk to the live thresholds, as if they were the intervals of a load.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{Instant, SystemTime},
};

use kperf_cluster::session::bulk::{Bulk, RecentRequests};
use kperf_engine::phase_result::{Interval, counter};
use parking_lot::Mutex;

use crate::run::{LiveThresholds, LoadFeed};

/// Dropping it ends the last interval.
pub(super) struct BulkIntervals {
    name: String,
    requests: RecentRequests,
    unfinished: Weak<AtomicU64>,
    feed: LoadFeed,
    interval_start: Mutex<Instant>,
}

impl BulkIntervals {
    /// Returns `None` if no threshold needs intervals.
    pub(super) fn start(bulk: &Bulk, name: &str, thresholds: &LiveThresholds) -> Option<Arc<Self>> {
        if !thresholds.is_live() {
            return None;
        }
        let intervals = Arc::new(Self {
            name: name.to_owned(),
            requests: bulk.recent_requests(),
            unfinished: bulk.unfinished(),
            feed: thresholds.feed(bulk.end_signal()),
            interval_start: Mutex::new(Instant::now()),
        });
        let (weak, length) = (Arc::downgrade(&intervals), thresholds.interval());
        tokio::spawn(async move {
            let mut deadline = tokio::time::Instant::now();
            loop {
                deadline += length;
                tokio::time::sleep_until(deadline).await;
                let Some(intervals) = weak.upgrade() else {
                    return;
                };
                intervals.end_interval();
            }
        });
        Some(intervals)
    }

    fn end_interval(&self) {
        let length = std::mem::replace(&mut *self.interval_start.lock(), Instant::now()).elapsed();
        let (series, max_credential_wait) = self.requests.take();
        let sent: u64 = series.iter().map(|series| series.sent).sum();
        let sum = |name: &str| -> u64 {
            let counts = series.iter().filter_map(|series| series.counters.get(name));
            counts.sum()
        };
        let (retries, late) = (sum(counter::RETRIES), sum(counter::LATE));
        // An operation can stall before it is sent. The bulk must not look idle, because idle windows are skipped.
        let is_busy = self
            .unfinished
            .upgrade()
            .is_some_and(|count| count.load(Ordering::Relaxed) > 0);
        self.feed.observe(&Interval {
            phase: self.name.clone(),
            index: 0,
            start: SystemTime::now() - length,
            length,
            series,
            workflows: Vec::new(),
            counters: [
                (counter::SENT, sent),
                (counter::SCHEDULED, sent.max(is_busy.into())),
                (counter::RETRIES, retries),
                (counter::LATE, late),
            ]
            .into(),
            in_flight: 0,
            // As in a load, the wait for credentials is a delay of the load generator.
            max_send_lag: max_credential_wait,
            sending: None,
        });
    }
}

impl Drop for BulkIntervals {
    fn drop(&mut self) {
        self.end_interval();
    }
}
