//! The thread that runs all trackers of one resource.
//!
//! These trackers usually receive the same events at the same time. On one thread, an event costs only one wake-up.

use std::{
    io,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle},
    sync::{oneshot, watch},
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// A thread that is busy for this fraction of an interval has a backlog.
const SATURATED_RATIO: f64 = 0.9;

/// After a pause, the events that have waited and the burst of overdue requests delay new events.
const CATCH_UP_TIME: Duration = Duration::from_millis(500);

/// Detects that the thread has not run for a while. A timer takes a sample every [`SAMPLE_INTERVAL`]; a sample that is a whole
/// interval overdue shows a pause.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    next_sample: Option<Instant>,
    last_pause_end: Option<Instant>,
}

impl Pauses {
    fn on_sample(&mut self, now: Instant) {
        if self.is_overdue(now) {
            self.last_pause_end = Some(now);
        }
        self.next_sample = Some(now + SAMPLE_INTERVAL);
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.next_sample
            .is_some_and(|due| now > due + SAMPLE_INTERVAL)
    }

    /// Returns whether data may have waited for longer than a sample interval: its burst of reads has lasted that long, a pause
    /// has just ended but no sample has recorded it yet, or the thread is still catching up after a pause.
    pub(super) fn is_late(&self, burst_start: Instant, read_at: Instant) -> bool {
        read_at > burst_start + SAMPLE_INTERVAL
            || self.is_overdue(read_at)
            || self
                .last_pause_end
                .is_some_and(|end| burst_start < end + CATCH_UP_TIME)
    }
}

/// The thread ends when this handle is dropped.
#[derive(Debug)]
pub(super) struct TrackerThread {
    /// Identifies the server and the resource.
    key: String,
    pub(super) runtime: Handle,
    pub(super) backlog: watch::Receiver<Duration>,
    pub(super) pauses: Arc<Mutex<Pauses>>,
    _stop: oneshot::Sender<()>,
}

/// The running threads of a group of trackers. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct TrackerThreads(Arc<Mutex<Vec<Weak<TrackerThread>>>>);

impl TrackerThreads {
    pub(super) fn get_or_start(&self, key: String) -> io::Result<Arc<TrackerThread>> {
        let mut threads = self.0.lock();
        threads.retain(|thread| thread.strong_count() > 0);
        let mut running = threads.iter().filter_map(Weak::upgrade);
        if let Some(thread) = running.find(|thread| thread.key == key) {
            return Ok(thread);
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (backlog_sender, backlog) = watch::channel(Duration::ZERO);
        let pauses = Arc::default();
        runtime.spawn(monitor(backlog_sender, Arc::clone(&pauses)));
        let thread = Arc::new(TrackerThread {
            key,
            runtime: runtime.handle().clone(),
            backlog,
            pauses,
            _stop: stop,
        });
        std::thread::Builder::new()
            .name("track".into())
            .spawn(move || {
                runtime.block_on(stopped).ok();
                // Do not wait for DNS lookups that are in progress.
                runtime.shutdown_background();
            })?;
        threads.push(Arc::downgrade(&thread));
        Ok(thread)
    }
}

/// Records the pauses of the current thread. While the thread is saturated, publishes for how long it has been saturated.
async fn monitor(backlog: watch::Sender<Duration>, pauses: Arc<Mutex<Pauses>>) {
    let metrics = Handle::current().metrics();
    let mut saturated_since = None;
    loop {
        let (start, busy_before) = (Instant::now(), metrics.worker_total_busy_duration(0));
        pauses.lock().on_sample(start);
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let busy = metrics
            .worker_total_busy_duration(0)
            .saturating_sub(busy_before);
        match saturated_since {
            _ if busy < start.elapsed().mul_f64(SATURATED_RATIO) => saturated_since = None,
            // A single interval may be a pause of the whole process.
            None => saturated_since = Some(start),
            Some(since) => _ = backlog.send_replace(since.elapsed()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_late_only_after_a_pause_or_in_a_long_burst() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut pauses = Pauses::default();
        pauses.on_sample(at(0));
        pauses.on_sample(at(260));
        assert!(!pauses.is_late(at(270), at(280)));
        assert!(pauses.is_late(at(0), at(280)));
        assert!(pauses.is_late(at(2000), at(2000)));
        pauses.on_sample(at(2001));
        assert!(pauses.is_late(at(2050), at(2050)));
        pauses.on_sample(at(2260));
        assert!(!pauses.is_late(at(2600), at(2600)));
    }

    #[tokio::test]
    async fn only_a_saturated_thread_reports_a_backlog() {
        let threads = TrackerThreads::default();
        let [idle, busy] = ["idle", "busy"].map(|key| threads.get_or_start(key.into()).unwrap());
        busy.runtime.spawn(async {
            loop {
                std::thread::sleep(Duration::from_millis(50));
                tokio::task::yield_now().await;
            }
        });
        let mut backlog = busy.backlog.clone();
        let grown = backlog.wait_for(|backlog| *backlog >= 4 * SAMPLE_INTERVAL);
        tokio::time::timeout(Duration::from_secs(60), grown)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(*idle.backlog.borrow(), Duration::ZERO);
    }
}
