//! Bulk operations: many object changes at a given rate.
//!
//! The load is open loop: an action's scheduled time follows from its index or is given explicitly, regardless of the
//! server's responses. An action that finds no free in-flight slot is sent as soon as a slot is free, and is counted as
//! late.
//!
//! ```text
//! push → queue (1000 actions) → wait until scheduled → acquire in-flight slot → operations in sequence → recorder
//! ```

mod action_events;
mod observer;
mod pacing;
mod recorder;
mod run_to_completion;
pub(super) mod wait_time;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use kperf_engine::{StopSignal, Timer, phase_result::PhaseResult};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::{JoinHandle, JoinSet},
};

use crate::{
    api::{ApiFailure, Code},
    session::{
        ACTION_MEMORY_KIB, Session,
        object_operation::{Operation, WrittenObject},
    },
};

pub use action_events::{ActionEvent, EarlyEnd};
pub use observer::{BulkObserver, Progress};
use pacing::Pacing;
pub use recorder::Activity;
use recorder::Recorder;
pub use run_to_completion::perform_all;

/// Maximum number of actions that wait to be started.
const QUEUE_CAPACITY: usize = 1000;
/// How long in-flight requests may take after an interruption. A benchmark has 5 s, in which it must also report its samples.
const INTERRUPT_GRACE_PERIOD: Duration = Duration::from_secs(4);
/// An action counts as late if it is delayed by more than this, as in the load engine.
const LATE_AFTER: Duration = Duration::from_millis(1);
/// Maximum number of concurrent actions. Each uses its own connection.
const MAX_IN_FLIGHT: u32 = 10_000;
const DEFAULT_IN_FLIGHT_PACED: u32 = 100;
const DEFAULT_IN_FLIGHT_UNPACED: u32 = 10;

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
    fn size_kib(&self) -> u32 {
        let bytes: usize = self.operations.iter().map(Operation::size_bytes).sum();
        u32::try_from(bytes >> 10).map_or(ACTION_MEMORY_KIB, |kib| kib.min(ACTION_MEMORY_KIB))
    }
}

/// An action with its memory permit, which is held until the action finishes.
#[derive(Debug)]
struct QueuedAction {
    action: Action,
    memory_permit: OwnedSemaphorePermit,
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
    /// How far the last action was behind its schedule, without the waits for earlier actions to finish.
    pub generator_lag: Duration,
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
    queue: mpsc::Sender<QueuedAction>,
    last_at_ns: AtomicU64,
    shared: Arc<Shared>,
    dispatcher: AbortOnDrop,
}

/// The measurements of a bulk. They outlive the bulk, so that its owner can report them even if it cannot wait.
#[derive(Debug)]
pub struct BulkRecording {
    name: String,
    shared: Arc<Shared>,
}

impl BulkRecording {
    pub fn is_interrupted(&self) -> bool {
        self.shared.session.stop().is_stopped()
    }

    /// Removes and returns the measurements so far. Requests in flight are not counted.
    pub fn take_outcome(&self) -> BulkOutcome {
        let mut recorder = std::mem::take(&mut *self.shared.recorder.lock());
        // A halt without an error comes from `end_signal`. The discarded actions do not count as dropped.
        if recorder.error.is_none() && self.shared.halt.is_stopped() {
            recorder.actions = recorder.started_actions;
        }
        let has_unstarted = recorder.started_actions < recorder.actions;
        if recorder.error.is_none() && (has_unstarted || self.is_interrupted()) {
            recorder.error = Some(ApiFailure::interrupted());
        }
        recorder.into_outcome(&self.name)
    }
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
    halt: StopSignal,
    stop_on_failure: bool,
    recorder: Mutex<Recorder>,
    /// Actions that were pushed and have not finished.
    unfinished: Arc<AtomicU64>,
    /// The session's `bulk_wait` when this bulk started.
    earlier_wait: Duration,
}

impl Shared {
    fn stop_with(&self, failure: &ApiFailure) {
        self.recorder
            .lock()
            .error
            .get_or_insert_with(|| failure.clone());
        self.halt.stop();
    }

    async fn stopped(&self) {
        tokio::select! {
            () = self.halt.stopped() => {}
            () = self.session.stop().stopped() => {}
        }
    }

    fn is_stopped(&self) -> bool {
        self.halt.is_stopped() || self.session.stop().is_stopped()
    }

    /// Waits for an action's scheduled time and for a free in-flight slot, and counts the action. Returns the slot's
    /// permit and whether waiting for it made the action late, or `None` if the bulk stops first.
    async fn wait_to_start(
        &self,
        scheduled: Option<Instant>,
        timer: &Timer,
        slots: &Arc<Semaphore>,
    ) -> Option<(OwnedSemaphorePermit, bool)> {
        // An action is starved if it is already overdue when the dispatcher receives it.
        let mut is_starved = false;
        if let Some(scheduled) = scheduled {
            is_starved = Instant::now() > scheduled + LATE_AFTER;
            tokio::select! {
                biased;
                () = self.stopped() => return None,
                () = timer.sleep_until(scheduled) => {}
            }
        }
        let waiting = self.session.bulk_wait.start();
        let (permit, waited) = match Arc::clone(slots).try_acquire_owned() {
            Ok(permit) => (permit, false),
            Err(_) => tokio::select! {
                biased;
                () = self.stopped() => return None,
                // The semaphore is never closed.
                permit = Arc::clone(slots).acquire_owned() => (permit.ok()?, true),
            },
        };
        drop(waiting);
        let is_late = waited && scheduled.is_some_and(|at| Instant::now() > at + LATE_AFTER);
        let mut recorder = self.recorder.lock();
        recorder.record_action_start();
        // Waiting for earlier actions is the server's fault, so it does not count as the generator's lag.
        let lag = scheduled.map_or(Duration::ZERO, |at| at.elapsed());
        let wait = self
            .session
            .bulk_wait
            .total()
            .saturating_sub(self.earlier_wait);
        recorder.generator_lag = lag.saturating_sub(wait);
        recorder.late += u64::from(is_late);
        recorder.starved += u64::from(is_starved && !is_late);
        Some((permit, is_late))
    }

    /// Returns the result of a push to a bulk that has stopped.
    fn stopped_push(&self) -> Result<(), ApiFailure> {
        match self.recorder.lock().error.clone() {
            Some(error) => Err(error),
            None if self.halt.is_stopped() => Ok(()),
            None => Err(ApiFailure::interrupted()),
        }
    }
}

impl Bulk {
    /// Starts a bulk. Its clock starts with the first push. Requires a tokio runtime.
    pub fn start(session: &Arc<Session>, options: &BulkOptions) -> Result<Self, ApiFailure> {
        let rate = options.rate_per_sec;
        if !rate.is_finite() || rate < 0.0 {
            return Err(ApiFailure::invalid(format!(
                "invalid rate {rate} for bulk operation {:?}: must be a positive number of actions per second, or 0 for no rate limit",
                options.name
            )));
        }
        if options.in_flight > MAX_IN_FLIGHT {
            return Err(ApiFailure::invalid(format!(
                "bulk operation {:?} is configured for {} actions in flight, which exceeds the limit of {MAX_IN_FLIGHT}",
                options.name, options.in_flight
            )));
        }
        let pacing = Pacing::new(rate, options.burst, options.scheduled);
        let in_flight = match (options.in_flight, pacing) {
            (0, Pacing::Unpaced) => DEFAULT_IN_FLIGHT_UNPACED,
            (0, _) => DEFAULT_IN_FLIGHT_PACED,
            (limit, _) => limit,
        };
        let shared = Arc::new(Shared {
            session: Arc::clone(session),
            halt: StopSignal::new(),
            stop_on_failure: options.stop_on_failure,
            recorder: Mutex::new(Recorder::new(pacing)),
            unfinished: Arc::default(),
            earlier_wait: session.bulk_wait.total(),
        });
        let (queue, actions) = mpsc::channel(QUEUE_CAPACITY);
        let dispatcher = tokio::spawn(dispatch(Arc::clone(&shared), pacing, in_flight, actions));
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

    /// The signal that ends this bulk without an error. The actions that have not started are then discarded.
    pub fn end_signal(&self) -> &StopSignal {
        &self.shared.halt
    }

    /// Queues actions. Waits while 1000 actions are queued, or while the run's unfinished actions occupy 256 MiB. Fails
    /// with the error that ended the bulk.
    pub async fn push(&self, actions: Vec<Action>) -> Result<(), ApiFailure> {
        for action in actions {
            if self.scheduled {
                let last = self.last_at_ns.fetch_max(action.at_ns, Ordering::Relaxed);
                if action.at_ns < last {
                    return Err(ApiFailure::invalid(format!(
                        "the actions of bulk operation {:?} must be pushed in order of their scheduled times; an action at {} ns followed an action at {last} ns",
                        self.name, action.at_ns
                    )));
                }
            }
            if self.shared.is_stopped() {
                return self.shared.stopped_push();
            }
            // Count the action before waiting, so that actions that never start are reported.
            self.shared.recorder.lock().record_push(action.at_ns);
            self.shared.unfinished.fetch_add(1, Ordering::Relaxed);
            let memory = Arc::clone(&self.shared.session.action_memory);
            let waiting = self.shared.session.bulk_wait.start();
            let memory_permit = tokio::select! {
                biased;
                () = self.shared.stopped() => return self.shared.stopped_push(),
                acquired = memory.acquire_many_owned(action.size_kib()) => acquired,
            };
            drop(waiting);
            // The semaphore is never closed.
            let Ok(memory_permit) = memory_permit else {
                return self.shared.stopped_push();
            };
            if self
                .queue
                .send(QueuedAction {
                    action,
                    memory_permit,
                })
                .await
                .is_err()
            {
                return self.shared.stopped_push();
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
        let grace_period = async {
            shared.session.stop().stopped().await;
            tokio::time::sleep(INTERRUPT_GRACE_PERIOD).await;
        };
        let dispatched = tokio::select! {
            result = &mut dispatcher.0 => result,
            () = grace_period => Ok(()),
            () = shared.session.stop().aborted() => Ok(()),
        };
        if let Err(error) = dispatched {
            shared.stop_with(&ApiFailure::new(
                Code::Failed,
                format!("the dispatcher task of a bulk operation failed: {error}"),
            ));
        }
        BulkRecording { name, shared }.take_outcome()
    }

    pub fn recording(&self) -> BulkRecording {
        BulkRecording {
            name: self.name.clone(),
            shared: Arc::clone(&self.shared),
        }
    }
}

async fn dispatch(
    shared: Arc<Shared>,
    pacing: Pacing,
    in_flight: u32,
    mut actions: mpsc::Receiver<QueuedAction>,
) {
    let timer = Timer::new();
    let slots = Arc::new(Semaphore::new(in_flight as usize));
    let mut running = JoinSet::new();
    let mut start = None;
    for index in 0_u64.. {
        let QueuedAction {
            action,
            memory_permit,
        } = tokio::select! {
            biased;
            () = shared.stopped() => break,
            queued = actions.recv() => match queued {
                Some(queued) => queued,
                None => break,
            },
        };
        let start = *start.get_or_insert_with(|| {
            let now = Instant::now();
            shared.recorder.lock().start = Some((now, SystemTime::now()));
            now
        });
        let scheduled = pacing
            .scheduled_ns(index, action.at_ns)
            .and_then(|ns| start.checked_add(Duration::from_nanos(ns)));
        let Some((slot, is_late)) = shared.wait_to_start(scheduled, &timer, &slots).await else {
            break;
        };
        let action_future = run_action(Arc::clone(&shared), index, action, scheduled, is_late);
        let unfinished = Arc::clone(&shared.unfinished);
        running.spawn(async move {
            action_future.await;
            unfinished.fetch_sub(1, Ordering::Relaxed);
            drop((slot, memory_permit));
        });
        // Reap finished tasks, so that they do not accumulate.
        while running.try_join_next().is_some() {}
    }
    // `push` must not wait for actions that will not be started.
    actions.close();
    drop(actions);
    shared.recorder.lock().close();
    while let Some(result) = running.join_next().await {
        if let Err(error) = result {
            shared.stop_with(&ApiFailure::new(
                Code::Failed,
                format!("a task of a bulk operation failed: {error}"),
            ));
        }
    }
}

async fn run_action(
    shared: Arc<Shared>,
    index: u64,
    action: Action,
    scheduled: Option<Instant>,
    is_late: bool,
) {
    // Without pacing, an operation's scheduled time is its actual send time.
    let mut next_scheduled = scheduled;
    let mut sent_ns = shared.session.ns_since_start(Instant::now());
    shared.record_event(|| ActionEvent {
        index,
        sent_ns,
        outcome: None,
    });
    // The first failure, or else the last response.
    let mut response = Ok(bytes::Bytes::new());
    for (position, operation) in action.operations.iter().enumerate() {
        if shared.is_stopped() {
            response = response.and(Err(ApiFailure::interrupted()));
            break;
        }
        // The series of the request, once an attempt has been counted as sent.
        let mut started = None;
        let on_send = |series: &str| {
            if let Some(recent) = &shared.recorder.lock().recent {
                recent.record_start(series);
                started = Some(series.to_owned());
            }
        };
        let on_retry = |series: &str, failure: &ApiFailure| {
            shared.recorder.lock().record_retry(series, failure.status);
        };
        let performed = shared.session.perform(operation, on_send, on_retry).await;
        response = response.and(match &performed {
            Ok(outcome) => outcome.result.clone(),
            Err(failure) => Err(failure.clone()),
        });
        match performed {
            Ok(outcome) => {
                if position == 0 {
                    sent_ns = shared
                        .session
                        .ns_since_start(outcome.sent_at + outcome.credential_wait);
                }
                let scheduled = next_scheduled.unwrap_or(outcome.sent_at);
                let mut recorder = shared.recorder.lock();
                recorder.record_sent(&outcome, scheduled, is_late);
                drop(recorder);
                // The next operation is scheduled for the time when this one completes.
                next_scheduled = next_scheduled.map(|_| outcome.completed_at);
                if let Err(failure) = &outcome.result
                    && (shared.stop_on_failure || failure.code == Code::Interrupted)
                {
                    shared.stop_with(failure);
                }
            }
            Err(failure) if failure.code == Code::Interrupted => shared.stop_with(&failure),
            Err(failure) => {
                let mut recorder = shared.recorder.lock();
                recorder.record_unsent(&failure);
                if let Some(recent) = &recorder.recent {
                    recent.record_unsent(started.as_deref(), &failure);
                }
                drop(recorder);
                if shared.stop_on_failure || failure.code == Code::Denied {
                    shared.stop_with(&failure);
                }
            }
        }
    }
    shared.record_event(|| ActionEvent {
        index,
        sent_ns,
        outcome: Some(response.map(|body| WrittenObject::from_response(&body))),
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::object_operation::OperationType;

    #[test]
    fn action_memory_size_includes_name_and_body_and_is_capped() {
        let action = |name: usize, body: usize| Action {
            at_ns: 0,
            operations: vec![Operation {
                name: "n".repeat(name),
                ..Operation::from_manifest(OperationType::Delete, "b".repeat(body))
            }],
        };
        assert_eq!(action(3 << 10, 4 << 10).size_kib(), 7);
        // An action that exceeds the whole memory budget waits until it is the only one.
        assert_eq!(action(300 << 20, 0).size_kib(), ACTION_MEMORY_KIB);
    }
}
