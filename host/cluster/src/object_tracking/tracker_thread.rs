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

/// The thread ends when this handle is dropped.
pub(super) struct TrackerThread {
    /// Identifies the server and the resource.
    key: String,
    pub(super) runtime: Handle,
    pub(super) backlog: watch::Receiver<Duration>,
    _stop: oneshot::Sender<()>,
}

impl TrackerThread {
    pub(super) fn get_or_start(key: String) -> io::Result<Arc<Self>> {
        static THREADS: Mutex<Vec<Weak<TrackerThread>>> = Mutex::new(Vec::new());
        let mut threads = THREADS.lock();
        threads.retain(|thread| thread.strong_count() > 0);
        let mut running = threads.iter().filter_map(Weak::upgrade);
        if let Some(thread) = running.find(|thread| thread.key == key) {
            return Ok(thread);
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (backlog_sender, backlog) = watch::channel(Duration::ZERO);
        runtime.spawn(monitor_backlog(backlog_sender));
        let thread = Arc::new(Self {
            key,
            runtime: runtime.handle().clone(),
            backlog,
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

/// While the current thread is saturated, publishes for how long it has been saturated.
async fn monitor_backlog(backlog: watch::Sender<Duration>) {
    let metrics = Handle::current().metrics();
    let mut saturated_since = None;
    loop {
        let (start, busy_before) = (Instant::now(), metrics.worker_total_busy_duration(0));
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

    #[tokio::test]
    async fn only_a_saturated_thread_reports_a_backlog() {
        let [idle, busy] =
            ["idle", "busy"].map(|key| TrackerThread::get_or_start(key.into()).unwrap());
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
