//! Starts the runners of a benchmark's loads in advance.
//!
//! Runners take seconds or minutes to start, which a benchmark with a timeline does not expect. If the user has split the
//! loads, the first load therefore creates the runners of all loads that the benchmark has validated.

use kperf_engine::StopSignal;
use kperf_runtime::{Failure, benchmark::LoadOutcome};
use tokio::sync::oneshot;

use super::load_request::LoadRequest;

/// Loads beyond this number create their runners when they start.
const MAX_STANDBY_LOADS: usize = 32;

/// The name, the profile and the runner count of a load, as the plugin wrote them.
pub(super) type LoadKey = (String, String, u32);

#[derive(Default)]
pub(super) struct StandbyLoads {
    validated: Vec<LoadKey>,
    ready: Vec<(LoadKey, SpawnedGroup)>,
}

impl StandbyLoads {
    pub(super) fn announce(&mut self, request: &LoadRequest) {
        // Runners warm up before they are ready.
        if request.profile.warm_up.is_none()
            && self.validated.len() < MAX_STANDBY_LOADS
            && !self.validated.contains(&key(request))
        {
            self.validated.push(key(request));
        }
    }

    /// Returns the loads whose runners have not been created yet.
    pub(super) fn take_validated(&mut self) -> Vec<LoadKey> {
        std::mem::take(&mut self.validated)
    }

    pub(super) fn add_ready(&mut self, groups: Vec<(LoadKey, SpawnedGroup)>) {
        self.ready.extend(groups);
    }

    pub(super) fn take_ready(&mut self, wanted: &LoadKey) -> Option<SpawnedGroup> {
        let index = self.ready.iter().position(|(key, _)| key == wanted)?;
        Some(self.ready.remove(index).1)
    }
}

pub(super) fn key(request: &LoadRequest) -> LoadKey {
    (request.name.clone(), request.text.clone(), request.runners)
}

/// The ends of a [`SpawnedGroup`]'s channels that belong to the group's task, in the order of their use.
pub(super) struct StartHandshake {
    pub(super) ready_tx: oneshot::Sender<()>,
    pub(super) release_rx: oneshot::Receiver<()>,
    pub(super) started_tx: oneshot::Sender<()>,
}

pub(super) struct SpawnedGroup {
    pub(super) stop: StopSignal,
    pub(super) ready_rx: Option<oneshot::Receiver<()>>,
    pub(super) release_tx: oneshot::Sender<()>,
    pub(super) started_rx: oneshot::Receiver<()>,
    pub(super) outcome_rx: oneshot::Receiver<Result<LoadOutcome, Failure>>,
}

impl SpawnedGroup {
    /// Also returns if the group has failed; the start of the load reports that.
    pub(super) async fn wait_until_ready(&mut self) {
        if let Some(ready_rx) = self.ready_rx.take() {
            ready_rx.await.ok();
        }
    }
}
