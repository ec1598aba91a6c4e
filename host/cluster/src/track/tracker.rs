//! The handle of a running tracker.

use std::{ops::Range, sync::Arc, time::Instant};

use kperf_load::plan::Target;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{timeout, timeout_at},
};

use super::{
    error::TrackError,
    follow::Follower,
    ledger::{Counts, Ledger},
    object::ObjectRecord,
    options::TrackOptions,
    request::Collection,
    shared::{Published, Shared},
    spec::TrackSpec,
};
use crate::api::client::{Connections, connect};

/// A tracker has dedicated connections and a dedicated thread, so that other work does not delay its timestamps.
///
/// Dropping a tracker ends its watch. [`Tracker::stop`] ends the watch and retains the records.
#[derive(Debug)]
pub struct Tracker {
    shared: Arc<Shared>,
    stop: watch::Sender<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waited {
    /// False if the deadline passed first.
    pub reached: bool,
    pub counts: Counts,
}

/// Publishes that the tracker has stopped, even if its thread panics.
struct LastWords(Arc<Shared>);

impl Drop for LastWords {
    fn drop(&mut self) {
        self.0.end(TrackError::Lost);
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
        let ledger = Ledger::new(spec, options)?;
        let (published, mut seen) = watch::channel(Published {
            counts: ledger.counts().clone(),
            ready: false,
            ended: None,
        });
        let (stop, stopped) = watch::channel(false);
        let tracker = Self {
            shared: Arc::new(Shared {
                ledger: Mutex::new(ledger),
                published,
            }),
            stop,
        };
        tracker.spawn(
            target,
            spec.name.clone(),
            collection,
            options.clone(),
            epoch,
            stopped,
        )?;
        let begun = seen.wait_for(|now| now.ready || now.ended.is_some());
        match timeout(options.start, begun).await {
            Ok(Ok(now)) => {
                if let Some(error) = &now.ended {
                    return Err(error.clone());
                }
            }
            Ok(Err(_)) => return Err(TrackError::Lost),
            Err(_) => {
                let failure = tracker.counts().last_failure;
                return Err(TrackError::Unavailable {
                    name: spec.name.clone(),
                    path,
                    seconds: options.start.as_secs(),
                    reason: failure.as_deref().unwrap_or("no response yet").to_owned(),
                });
            }
        }
        Ok(tracker)
    }

    fn spawn(
        &self,
        target: Target,
        name: String,
        collection: Collection,
        options: TrackOptions,
        epoch: Instant,
        mut stopped: watch::Receiver<bool>,
    ) -> Result<(), TrackError> {
        let fail = |name: &str, reason: String| TrackError::Start {
            name: name.to_owned(),
            reason,
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| fail(&name, error.to_string()))?;
        let shared = Arc::clone(&self.shared);
        let thread_name = name.clone();
        std::thread::Builder::new()
            .name("track".into())
            .spawn(move || {
                let last_words = LastWords(Arc::clone(&shared));
                let end = runtime.block_on(async {
                    // Connect inside the runtime, because the client spawns tasks.
                    let client = match connect(&target, Connections::Pinged(options.ping)) {
                        Ok(client) => client,
                        Err(error) => return fail(&name, error.to_string()),
                    };
                    let follower = Follower::new(
                        name,
                        client,
                        collection,
                        options,
                        Arc::clone(&shared),
                        epoch,
                    );
                    tokio::select! {
                        error = follower.run() => error,
                        // This also completes when the handle is dropped.
                        _ = stopped.wait_for(|stop| *stop) => TrackError::Stopped,
                    }
                });
                shared.end(end);
                drop(last_words);
                // Do not wait for DNS lookups that are in progress.
                runtime.shutdown_background();
            })
            .map_err(|error| fail(&thread_name, error.to_string()))?;
        Ok(())
    }

    pub fn counts(&self) -> Counts {
        self.shared.published.borrow().counts.clone()
    }

    /// Returns the reason why the tracker has stopped, or `None` while it is running.
    pub fn ended(&self) -> Option<TrackError> {
        self.shared.published.borrow().ended.clone()
    }

    /// Waits until `at_least` objects have reached a milestone.
    pub async fn wait(
        &self,
        milestone: usize,
        at_least: u64,
        deadline: Instant,
    ) -> Result<Waited, TrackError> {
        let count = self.shared.ledger.lock().milestones();
        if milestone >= count {
            return Err(TrackError::NoMilestone {
                index: milestone,
                count,
            });
        }
        let is_reached = |counts: &Counts| counts.reached.get(milestone) >= Some(&at_least);
        self.wait_for(deadline, is_reached).await
    }

    /// Waits until all tracked objects have been deleted.
    pub async fn wait_gone(&self, deadline: Instant) -> Result<Waited, TrackError> {
        self.wait_for(deadline, |counts| counts.alive == 0).await
    }

    /// Calls `condition` whenever the counts change, until it returns true.
    pub async fn wait_for(
        &self,
        deadline: Instant,
        mut wanted: impl FnMut(&Counts) -> bool,
    ) -> Result<Waited, TrackError> {
        let mut published = self.shared.published.subscribe();
        let mut reached = false;
        let wait = published.wait_for(|now| {
            reached = wanted(&now.counts);
            reached || now.ended.is_some()
        });
        let (counts, ended) = match timeout_at(deadline.into(), wait).await {
            Ok(Ok(now)) => (now.counts.clone(), now.ended.clone()),
            Ok(Err(_)) => return Err(TrackError::Lost),
            Err(_) => (self.counts(), None),
        };
        match ended {
            Some(error) if !reached => Err(error),
            _ => Ok(Waited { reached, counts }),
        }
    }

    /// Returns records in the order in which the objects were first observed. The range is clamped to the number of
    /// objects. Request a few thousand at a time, because no events are applied during the call.
    pub fn objects(&self, range: Range<usize>) -> Vec<ObjectRecord> {
        self.shared.ledger.lock().objects(range)
    }

    /// Like [`Tracker::stop`], but does not wait for the watch to end.
    pub fn stop_soon(&self) {
        self.stop.send_replace(true);
    }

    /// Ends the watch and waits until it has ended. Records and counts remain available. Pending waits fail with
    /// [`TrackError::Stopped`].
    pub async fn stop(&self) {
        self.stop_soon();
        let mut published = self.shared.published.subscribe();
        // Cannot fail: the sender lives as long as this handle.
        let _ = published.wait_for(|now| now.ended.is_some()).await;
    }
}
