//! The handle of a running tracker.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_engine::config::Target;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{timeout, timeout_at},
};

use super::{
    error::TrackError,
    event_feed::ObjectEvent,
    list_watch_request::Collection,
    object_store::{Counts, ObjectStore},
    options::TrackOptions,
    shared_state::{SharedState, TrackerStatus},
    spec::TrackSpec,
    tracked_object::ObjectRecord,
    tracker_thread::TrackerThread,
    watcher::Watcher,
};
use crate::api::client::{ConnectionMode, connect};

/// How long a silent watch may take to deliver a change that a list has shown.
const MAX_EVENT_DELAY: Duration = Duration::from_secs(1);

/// A tracker has dedicated connections, and shares its thread only with trackers of the same resource, so that other work
/// does not delay its timestamps.
///
/// Dropping a tracker ends its watch. [`Tracker::stop`] ends the watch and retains the records.
#[derive(Debug)]
pub struct Tracker {
    shared: Arc<SharedState>,
    stop: watch::Sender<bool>,
    backlog: watch::Receiver<Duration>,
    target: Target,
    spec: TrackSpec,
    options: TrackOptions,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitOutcome {
    /// False if the deadline passed first.
    pub reached: bool,
    pub counts: Counts,
}

/// Publishes that the tracker has stopped, even if its task panics.
struct ExitGuard(Arc<SharedState>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.0.finish(TrackError::ThreadExited);
    }
}

impl Tracker {
    /// Starts a tracker. Returns once all existing objects are recorded (with [`super::MilestoneTimestamp::initial`])
    /// and the watch is open, so that every later change is observed. Timestamps are relative to `epoch`. Requires a
    /// tokio runtime of any kind with the time driver enabled.
    pub async fn start(
        target: Target,
        spec: &TrackSpec,
        options: &TrackOptions,
        epoch: Instant,
    ) -> Result<Self, TrackError> {
        let collection = Collection::new(spec)?;
        let path = collection.path.clone();
        let store = ObjectStore::new(spec, options)?;
        let (status, mut status_receiver) = watch::channel(TrackerStatus {
            counts: store.counts().clone(),
            ready: false,
            stop_reason: None,
        });
        let (stop, stopped) = watch::channel(false);
        let resource = &spec.resource;
        let thread_key = format!("{} {}.{}", target.url(), resource.plural, resource.group);
        let thread = options
            .threads
            .get_or_start(thread_key)
            .map_err(|error| start_error(&spec.name, error))?;
        let tracker = Self {
            shared: Arc::new(SharedState {
                store: Mutex::new(store),
                status,
                pauses: Arc::clone(&thread.pauses),
                stalled: Notify::new(),
            }),
            stop,
            backlog: thread.backlog.clone(),
            target: target.clone(),
            spec: spec.clone(),
            options: options.clone(),
        };
        let (name, watch_options) = (spec.name.clone(), options.clone());
        let shared = Arc::clone(&tracker.shared);
        tracker.spawn(thread, stopped, async move {
            // Connect on the tracker's thread, because the client spawns tasks.
            match connect(
                &target,
                ConnectionMode::KeepAlive(watch_options.ping_interval),
            ) {
                Ok(client) => {
                    Watcher::new(name, client, collection, watch_options, shared, epoch)
                        .run()
                        .await
                }
                Err(error) => start_error(&name, error),
            }
        });
        let started =
            status_receiver.wait_for(|status| status.ready || status.stop_reason.is_some());
        match timeout(options.start_timeout, started).await {
            Ok(Ok(status)) => {
                if let Some(error) = &status.stop_reason {
                    return Err(error.clone());
                }
            }
            Ok(Err(_)) => return Err(TrackError::ThreadExited),
            Err(_) => {
                let failure = tracker.counts().last_failure;
                return Err(TrackError::Unavailable {
                    name: spec.name.clone(),
                    path,
                    seconds: options.start_timeout.as_secs(),
                    reason: failure.as_deref().unwrap_or("no response yet").to_owned(),
                });
            }
        }
        Ok(tracker)
    }

    fn spawn(
        &self,
        thread: Arc<TrackerThread>,
        mut stopped: watch::Receiver<bool>,
        watcher: impl Future<Output = TrackError> + Send + 'static,
    ) {
        let exit_guard = ExitGuard(Arc::clone(&self.shared));
        thread.runtime.clone().spawn(async move {
            let stop_reason = tokio::select! {
                error = watcher => error,
                // This also completes when the handle is dropped.
                _ = stopped.wait_for(|stop| *stop) => TrackError::Stopped,
            };
            exit_guard.0.finish(stop_reason);
            // The thread ends with its last tracker.
            drop((exit_guard, thread));
        });
    }

    /// While the tracker cannot keep up with its events, the receiver gets an upper bound of their delay.
    pub fn backlog(&self) -> watch::Receiver<Duration> {
        let mut backlog = self.backlog.clone();
        backlog.mark_unchanged();
        backlog
    }

    pub fn counts(&self) -> Counts {
        self.shared.status.borrow().counts.clone()
    }

    /// Returns the reason why the tracker has stopped, or `None` while it is running.
    pub fn stop_reason(&self) -> Option<TrackError> {
        self.shared.status.borrow().stop_reason.clone()
    }

    /// Waits until `at_least` objects have reached a milestone.
    pub async fn wait(
        &self,
        milestone: usize,
        at_least: u64,
        deadline: Instant,
    ) -> Result<WaitOutcome, TrackError> {
        let count = self.shared.store.lock().milestone_count();
        if milestone >= count {
            return Err(TrackError::UnknownMilestone {
                index: milestone,
                count,
            });
        }
        let is_reached = |counts: &Counts| counts.reached.get(milestone) >= Some(&at_least);
        self.wait_for(deadline, is_reached).await
    }

    /// Waits until all tracked objects have been deleted.
    pub async fn wait_all_deleted(&self, deadline: Instant) -> Result<WaitOutcome, TrackError> {
        self.wait_for(deadline, |counts| counts.alive == 0).await
    }

    /// Calls `condition` whenever the counts change, until it returns true.
    pub async fn wait_for(
        &self,
        deadline: Instant,
        mut condition: impl FnMut(&Counts) -> bool,
    ) -> Result<WaitOutcome, TrackError> {
        let mut receiver = self.shared.status.subscribe();
        let mut reached = false;
        let wait = receiver.wait_for(|status| {
            reached = condition(&status.counts);
            reached || status.stop_reason.is_some()
        });
        let (counts, stop_reason) = match timeout_at(deadline.into(), wait).await {
            Ok(Ok(status)) => (status.counts.clone(), status.stop_reason.clone()),
            Ok(Err(_)) => return Err(TrackError::ThreadExited),
            Err(_) => (self.counts(), None),
        };
        match stop_reason {
            Some(error) if !reached => Err(error),
            _ => Ok(WaitOutcome { reached, counts }),
        }
    }

    /// Checks a silent watch against a list. If the watch has missed changes, the tracker lists again and reopens the watch.
    /// A healthy watch is not interrupted, so its timestamps remain exact.
    pub async fn recover_if_stalled(&self) {
        let events = self.counts().events;
        let listing = Self::start(
            self.target.clone(),
            &self.spec,
            &self.options,
            Instant::now(),
        );
        // The watcher handles an unreachable server itself.
        let Ok(listed) = listing.await else {
            return;
        };
        listed.request_stop();
        let listed_version = listed.shared.store.lock().highest_listed_version;
        let watched_version = self.shared.store.lock().resource_version.parse::<u64>();
        let is_behind = watched_version.is_ok_and(|version| version < listed_version)
            || self.counts().alive != listed.counts().alive;
        if !is_behind {
            return;
        }
        let deadline = Instant::now() + MAX_EVENT_DELAY;
        let waited = self.wait_for(deadline, |counts| counts.events > events);
        if waited.await.is_ok_and(|outcome| !outcome.reached) {
            self.shared.stalled.notify_waiters();
        }
    }

    /// Returns records in the order in which the objects were first observed. The range is clamped to the number of
    /// objects. Request a few thousand at a time, because no events are applied during the call.
    pub fn objects(&self, range: Range<usize>) -> Vec<ObjectRecord> {
        self.shared.store.lock().objects(range)
    }

    /// Removes up to `max` of the events since the first call. From then on, the tracker forgets deleted objects. Fails once
    /// the tracker has stopped and no event remains.
    pub fn take_events(
        &self,
        max: usize,
        capture_bytes: usize,
    ) -> Result<Vec<ObjectEvent>, TrackError> {
        let stop_reason = self.stop_reason();
        let events = self.shared.store.lock().take_events(max, capture_bytes)?;
        stop_reason
            .filter(|_| events.is_empty())
            .map_or(Ok(events), Err)
    }

    /// Like [`Tracker::stop`], but does not wait for the watch to end.
    pub fn request_stop(&self) {
        self.stop.send_replace(true);
    }

    /// Ends the watch and waits until it has ended. Records and counts remain available. Pending waits fail with
    /// [`TrackError::Stopped`].
    pub async fn stop(&self) {
        self.request_stop();
        let mut receiver = self.shared.status.subscribe();
        // Cannot fail: the sender lives as long as this handle.
        let _ = receiver
            .wait_for(|status| status.stop_reason.is_some())
            .await;
    }
}

fn start_error(name: &str, reason: impl ToString) -> TrackError {
    TrackError::Start {
        name: name.to_owned(),
        reason: reason.to_string(),
    }
}
