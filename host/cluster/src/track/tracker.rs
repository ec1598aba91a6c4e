//! A running tracker, as its user holds it.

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

/// A tracker has connections and a thread of its own, so that nothing else delays its stamps.
///
/// Dropping a tracker ends its watch; [`Tracker::stop`] ends it and keeps the records.
#[derive(Debug)]
pub struct Tracker {
    shared: Arc<Shared>,
    stop: watch::Sender<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waited {
    /// False if the deadline came first.
    pub reached: bool,
    pub counts: Counts,
}

/// Publishes the end of a tracker even if its thread panics.
struct LastWords(Arc<Shared>);

impl Drop for LastWords {
    fn drop(&mut self) {
        self.0.end(TrackError::Lost);
    }
}

impl Tracker {
    /// Returns when all objects that exist are entered (with [`super::Stamp::initial`]) and the watch is open: everything that
    /// happens from now on is seen. Stamps count from `epoch`. Needs a tokio runtime with time, of any kind.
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
                    reason: failure.as_deref().unwrap_or("no answer yet").to_owned(),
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
                    // Inside the runtime, as the client starts tasks.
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
                        // Also ends when the handle is dropped.
                        _ = stopped.wait_for(|stop| *stop) => TrackError::Stopped,
                    }
                });
                shared.end(end);
                drop(last_words);
                // Does not wait for name look-ups that are under way.
                runtime.shutdown_background();
            })
            .map_err(|error| fail(&thread_name, error.to_string()))?;
        Ok(())
    }

    pub fn counts(&self) -> Counts {
        self.shared.published.borrow().counts.clone()
    }

    /// `None` while the tracker runs.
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

    /// Waits until no object is left.
    pub async fn wait_gone(&self, deadline: Instant) -> Result<Waited, TrackError> {
        self.wait_for(deadline, |counts| counts.alive == 0).await
    }

    /// Calls `wanted` whenever the counts have changed, until it returns true.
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

    /// In the order in which objects were first seen. A range beyond the end is cut. Take some thousands at a time,
    /// since no event is entered meanwhile.
    pub fn objects(&self, range: Range<usize>) -> Vec<ObjectRecord> {
        self.shared.ledger.lock().objects(range)
    }

    /// [`Tracker::stop`] without waiting for the end.
    pub fn stop_soon(&self) {
        self.stop.send_replace(true);
    }

    /// Ends the watch and waits until it has ended. Records and counts stay; other waits fail with
    /// [`TrackError::Stopped`].
    pub async fn stop(&self) {
        self.stop_soon();
        let mut published = self.shared.published.subscribe();
        // Cannot fail: the sender lives as long as this handle.
        let _ = published.wait_for(|now| now.ended.is_some()).await;
    }
}
