//! Follows the planned restart of a local process. The old process is polled just before the kill, and the new process counts from
//! 0, so the outage is no gap.

use std::time::{Duration, Instant};

use kperf_cluster::observe::{ComponentSpec, InstanceEvent, PlannedRestart, RestartStage, Round};
use tokio::sync::watch;

use super::observer::Poller;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the restart of the process that a spec describes. An endpoint has the name of its process.
pub(super) fn planned_restart<'a>(
    spec: &ComponentSpec,
    specs: impl IntoIterator<Item = &'a ComponentSpec>,
) -> Option<PlannedRestart> {
    let mut same_name = specs.into_iter().filter(|other| other.name == spec.name);
    same_name.find_map(|other| other.process()?.restart.clone())
}

pub(super) struct RestartFollower {
    restart: PlannedRestart,
    /// The kill waits until this is dropped.
    hold: watch::Receiver<()>,
}

impl RestartFollower {
    /// Calls `wake` when the restart is due. Returns `None` if the restart has already begun.
    pub(super) fn new(
        restart: PlannedRestart,
        wake: impl FnOnce() + Send + 'static,
    ) -> Option<Self> {
        let hold = restart.observers.subscribe();
        if restart.stage() != RestartStage::Planned {
            return None;
        }
        let awaited = restart.clone();
        tokio::spawn(async move {
            awaited.wait_for(RestartStage::Announced).await;
            wake();
        });
        Some(Self { restart, hold })
    }

    pub(super) fn is_due(&self) -> bool {
        self.restart.stage() != RestartStage::Planned
    }

    /// Call this after the last round of the old process. Returns the first round of the new process, and when it started.
    ///
    /// Returns `None` if the last round has failed, or has ended after the kill. Counts are then lost, as in any other restart.
    pub(super) async fn follow(
        self,
        poller: &mut Poller,
        last: &Round,
    ) -> Option<(Round, Instant)> {
        let Self { restart, hold } = self;
        if restart.stage() != RestartStage::Announced || !has_reading(last) {
            return None;
        }
        let killed = Instant::now();
        drop(hold);
        poller.forget_process();
        restart.wait_for(RestartStage::Starting).await;
        loop {
            let (is_over, started) = (restart.stage() == RestartStage::Over, Instant::now());
            let mut round = poller.poll().await;
            if is_over || has_reading(&round) {
                for instance in round.iter_mut().flatten() {
                    instance
                        .events
                        .push((killed, InstanceEvent::PlannedRestart));
                }
                return Some((round, started));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

fn has_reading(round: &Round) -> bool {
    let mut instances = round.iter().flatten();
    instances.any(|instance| instance.reading.is_ok())
}

pub(super) fn follows_planned_restart(round: &Round) -> bool {
    let mut events = round.iter().flatten().flat_map(|instance| &instance.events);
    events.any(|(_, event)| *event == InstanceEvent::PlannedRestart)
}
