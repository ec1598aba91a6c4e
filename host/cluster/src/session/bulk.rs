//! Bulk operations: many object changes at a given rate.
//!
//! The load is open loop: an action's scheduled time follows from its index or is given explicitly, regardless of the
//! server's responses. An action that finds no free in-flight slot is sent as soon as a slot is free, and is counted as
//! late.
//!
//! ```text
//! push → queue (1000 actions) → wait until scheduled → acquire in-flight slot → operations in sequence → recorder
//! ```

mod each;
mod pace;
mod record;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use kperf_load::{Stop, Timer, result::PhaseResult};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::{JoinHandle, JoinSet},
};

use crate::{
    api::{ApiFailure, Code},
    session::{ACTION_MEMORY_KIB, Session, operation::Operation},
};

pub use each::perform_each;
use pace::Pace;
use record::Record;

/// Maximum number of actions that wait to be started.
const QUEUE: usize = 1000;
/// An action counts as late if it is delayed by more than this, as in the load engine.
const LATE_AFTER: Duration = Duration::from_millis(1);
/// Maximum number of concurrent actions. Each uses its own connection.
const MAX_IN_FLIGHT: u32 = 10_000;
const IN_FLIGHT_PACED: u32 = 100;
const IN_FLIGHT_UNPACED: u32 = 10;

#[derive(Clone, Debug, PartialEq)]
pub struct BulkOptions {
    /// Name of the phase in the report.
    pub name: String,
    /// Actions per second; 0 = as fast as `in_flight` allows.
    pub rate_per_sec: f64,
    /// Number of actions that may start immediately at the beginning; 0 is treated as 1.
    pub burst: u32,
    /// Maximum number of concurrent actions, each on its own connection; 0 = 100 with pacing, otherwise 10.
    pub in_flight: u32,
    /// Whether each action has its own scheduled time. If so, `rate_per_sec` and `burst` are ignored.
    pub scheduled: bool,
    /// Whether the bulk ends at the first operation that fails after its retries.
    pub stop_on_failure: bool,
}

/// Operations that run in sequence and count as one unit for pacing. A failed operation does not prevent the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// The scheduled time in nanoseconds since the first push, in ascending order; ignored unless the bulk is
    /// `scheduled`.
    pub at_ns: u64,
    pub operations: Vec<Operation>,
}

impl Action {
    /// Returns the action's share of [`ACTION_MEMORY_KIB`].
    fn kib(&self) -> u32 {
        let bytes: usize = self.operations.iter().map(Operation::text_bytes).sum();
        u32::try_from(bytes >> 10).map_or(ACTION_MEMORY_KIB, |kib| kib.min(ACTION_MEMORY_KIB))
    }
}

/// An action with its memory permit, which is held until the action finishes.
#[derive(Debug)]
struct Queued {
    action: Action,
    room: OwnedSemaphorePermit,
}

#[derive(Clone, Debug)]
pub struct BulkOutcome {
    /// Number of actions pushed. Actions that never started count as `dropped` in the phase's counters.
    pub actions: u64,
    pub succeeded: u64,
    /// Operations that failed after their retries.
    pub failed: u64,
    /// The part of `failed` whose object already existed.
    pub already_existing: u64,
    /// Actions that started late because the `in_flight` limit was reached.
    pub late: u64,
    /// Attempts after the first.
    pub retries: u64,
    /// The first error messages of each error class.
    pub messages: BTreeMap<String, Vec<String>>,
    /// The reason why the bulk ended early: `denied`, `interrupted`, or the failure that triggered `stop_on_failure`.
    pub error: Option<ApiFailure>,
    /// The bulk as a phase of the report. It has no shards, because a bulk has no threads of its own.
    pub phase: PhaseResult,
}

/// A running bulk operation. Dropping it cancels the unfinished actions.
#[derive(Debug)]
pub struct Bulk {
    name: String,
    scheduled: bool,
    queue: mpsc::Sender<Queued>,
    last_at_ns: AtomicU64,
    shared: Arc<Shared>,
    dispatcher: AbortOnDrop,
}

#[derive(Debug)]
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Debug)]
struct Shared {
    session: Arc<Session>,
    /// Stops only this bulk.
    halt: Stop,
    stop_on_failure: bool,
    record: Mutex<Record>,
    /// Actions that were pushed and have not finished.
    unfinished: Arc<AtomicU64>,
}

impl Shared {
    fn end(&self, failure: &ApiFailure) {
        self.record
            .lock()
            .error
            .get_or_insert_with(|| failure.clone());
        self.halt.stop();
    }

    async fn ended(&self) {
        tokio::select! {
            () = self.halt.stopped() => {}
            () = self.session.stop().stopped() => {}
        }
    }

    fn is_ended(&self) -> bool {
        self.halt.is_stopped() || self.session.stop().is_stopped()
    }

    /// Waits for an action's scheduled time and for a free in-flight slot, and counts the action. Returns the slot's
    /// permit and whether waiting for it made the action late, or `None` if the bulk stops first.
    async fn wait_for_turn(
        &self,
        intended: Option<Instant>,
        timer: &Timer,
        places: &Arc<Semaphore>,
    ) -> Option<(OwnedSemaphorePermit, bool)> {
        let mut is_starved = false;
        if let Some(intended) = intended {
            is_starved = Instant::now() > intended + LATE_AFTER;
            tokio::select! {
                biased;
                () = self.ended() => return None,
                () = timer.sleep_until(intended) => {}
            }
        }
        let (place, waited) = match Arc::clone(places).try_acquire_owned() {
            Ok(place) => (place, false),
            Err(_) => tokio::select! {
                biased;
                () = self.ended() => return None,
                // The semaphore is never closed.
                place = Arc::clone(places).acquire_owned() => (place.ok()?, true),
            },
        };
        let is_late = waited && intended.is_some_and(|at| Instant::now() > at + LATE_AFTER);
        let mut record = self.record.lock();
        record.started_actions += 1;
        record.late += u64::from(is_late);
        record.starved += u64::from(is_starved && !is_late);
        Some((place, is_late))
    }

    /// Returns the reason why no more actions can be pushed.
    fn reason(&self) -> ApiFailure {
        self.record
            .lock()
            .error
            .clone()
            .unwrap_or_else(ApiFailure::interrupted)
    }
}

impl Bulk {
    /// Starts a bulk. Its clock starts with the first push. Requires a tokio runtime.
    pub fn start(session: &Arc<Session>, options: &BulkOptions) -> Result<Self, ApiFailure> {
        let rate = options.rate_per_sec;
        if !rate.is_finite() || rate < 0.0 {
            return Err(ApiFailure::invalid(format!(
                "invalid rate for bulk {:?}: {rate} actions per second; expected a positive number, or 0 for no rate limit",
                options.name
            )));
        }
        if options.in_flight > MAX_IN_FLIGHT {
            return Err(ApiFailure::invalid(format!(
                "bulk {:?} requests {} actions in flight, which exceeds the limit of {MAX_IN_FLIGHT}",
                options.name, options.in_flight
            )));
        }
        let pace = Pace::new(rate, options.burst, options.scheduled);
        let in_flight = match (options.in_flight, pace) {
            (0, Pace::Unpaced) => IN_FLIGHT_UNPACED,
            (0, _) => IN_FLIGHT_PACED,
            (given, _) => given,
        };
        let shared = Arc::new(Shared {
            session: Arc::clone(session),
            halt: Stop::new(),
            stop_on_failure: options.stop_on_failure,
            record: Mutex::new(Record::of(pace)),
            unfinished: Arc::default(),
        });
        let (queue, actions) = mpsc::channel(QUEUE);
        let dispatcher = tokio::spawn(dispatch(Arc::clone(&shared), pace, in_flight, actions));
        Ok(Self {
            name: options.name.clone(),
            scheduled: options.scheduled,
            queue,
            last_at_ns: AtomicU64::new(0),
            shared,
            dispatcher: AbortOnDrop(dispatcher),
        })
    }

    /// Returns the number of actions that were pushed and have not finished. The counter is dropped with the bulk.
    pub fn unfinished(&self) -> Weak<AtomicU64> {
        Arc::downgrade(&self.shared.unfinished)
    }

    /// Queues actions. Waits while 1000 actions are queued, or while the run's unfinished actions occupy 256 MiB. Fails
    /// with the error that ended the bulk.
    pub async fn push(&self, actions: Vec<Action>) -> Result<(), ApiFailure> {
        for action in actions {
            if self.scheduled {
                let last = self.last_at_ns.fetch_max(action.at_ns, Ordering::Relaxed);
                if action.at_ns < last {
                    return Err(ApiFailure::invalid(format!(
                        "the actions of bulk {:?} must be pushed in order of their scheduled times; {} ns was pushed after {last} ns",
                        self.name, action.at_ns
                    )));
                }
            }
            if self.shared.is_ended() {
                return Err(self.shared.reason());
            }
            // Count the action before waiting, so that actions that never start are reported.
            self.shared.record.lock().actions += 1;
            self.shared.unfinished.fetch_add(1, Ordering::Relaxed);
            let room = Arc::clone(&self.shared.session.action_memory);
            let room = tokio::select! {
                            biased;
                            () = self.shared.ended() => return Err(self.shared.reason()),
            acquired = memory.acquire_many_owned(action.kib()) => acquired,
                        };
            // The semaphore is never closed.
            let Ok(room) = room else {
                return Err(self.shared.reason());
            };
            if self.queue.send(Queued { action, room }).await.is_err() {
                return Err(self.shared.reason());
            }
        }
        Ok(())
    }

    /// Waits until every action is done, or the bulk has ended early.
    pub async fn finish(self) -> BulkOutcome {
        let Self {
            name,
            queue,
            shared,
            mut dispatcher,
            ..
        } = self;
        drop(queue);
        if let Err(error) = (&mut dispatcher.0).await {
            shared.end(&ApiFailure::own(
                Code::Failed,
                format!("the bulk's dispatcher task failed: {error}"),
            ));
        }
        let mut record = std::mem::take(&mut *shared.record.lock());
        let is_short = record.started_actions < record.actions;
        if record.error.is_none() && (is_short || shared.session.stop().is_stopped()) {
            record.error = Some(ApiFailure::interrupted());
        }
        record.into_outcome(&name)
    }
}

async fn dispatch(
    shared: Arc<Shared>,
    pace: Pace,
    in_flight: u32,
    mut actions: mpsc::Receiver<Queued>,
) {
    let timer = Timer::new();
    let places = Arc::new(Semaphore::new(in_flight as usize));
    let mut running = JoinSet::new();
    let mut start = None;
    for index in 0_u64.. {
        let Queued { action, room } = tokio::select! {
            biased;
            () = shared.ended() => break,
            queued = actions.recv() => match queued {
                Some(queued) => queued,
                None => break,
            },
        };
        let start = *start.get_or_insert_with(|| {
            let now = Instant::now();
            shared.record.lock().start = Some((now, SystemTime::now()));
            now
        });
        let intended = pace
            .intended_ns(index, action.at_ns)
            .and_then(|ns| start.checked_add(Duration::from_nanos(ns)));
        let Some((place, is_late)) = shared.wait_for_turn(intended, &timer, &places).await else {
            break;
        };
        let acting = act(Arc::clone(&shared), action, intended, is_late);
        let unfinished = Arc::clone(&shared.unfinished);
        running.spawn(async move {
            acting.await;
            unfinished.fetch_sub(1, Ordering::Relaxed);
            drop((place, room));
        });
        // Reap finished tasks, so that they do not accumulate.
        while running.try_join_next().is_some() {}
    }
    // `push` must not wait for actions that will not be started.
    actions.close();
    drop(actions);
    while let Some(result) = running.join_next().await {
        if let Err(error) = result {
            shared.end(&ApiFailure::own(
                Code::Failed,
                format!("a bulk action's task failed: {error}"),
            ));
        }
    }
}

async fn act(shared: Arc<Shared>, action: Action, intended: Option<Instant>, is_late: bool) {
    // Without pacing, an operation's scheduled time is its actual send time.
    let mut due = intended;
    for operation in &action.operations {
        if shared.is_ended() {
            break;
        }
        match shared.session.perform(operation).await {
            Ok(performed) => {
                let intended = due.unwrap_or(performed.sent);
                let mut record = shared.record.lock();
                record.sent(&performed, intended, is_late);
                drop(record);
                // The next operation is scheduled for the time when this one completes.
                due = due.map(|_| performed.answered);
                if let Err(failure) = &performed.result
                    && (shared.stop_on_failure || failure.code == Code::Interrupted)
                {
                    shared.end(failure);
                }
            }
            Err(failure) if failure.code == Code::Interrupted => shared.end(&failure),
            Err(failure) => {
                shared.record.lock().unsent(&failure);
                if shared.stop_on_failure || failure.code == Code::Denied {
                    shared.end(&failure);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::operation::Change;

    #[test]
    fn every_text_of_an_action_takes_room() {
        let action = |name: usize, body: usize| Action {
            at_ns: 0,
            operations: vec![Operation {
                name: "n".repeat(name),
                ..Operation::of_manifest(Change::Delete, "b".repeat(body))
            }],
        };
        assert_eq!(action(3 << 10, 4 << 10).kib(), 7);
        // An action that exceeds the whole memory budget waits until it is the only one.
        assert_eq!(action(300 << 20, 0).kib(), ACTION_MEMORY_KIB);
    }
}
