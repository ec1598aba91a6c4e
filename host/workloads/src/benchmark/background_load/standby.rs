//! Starts the runners of a benchmark's loads in advance.
//!
//! Runners take seconds or minutes to start, which a benchmark with a timeline does not expect. If the user has split the
//! loads, the first load therefore creates the runners of all loads that the benchmark has validated.

use kperf_engine::StopSignal;
use kperf_run::Opening;
use kperf_runtime::{
    Failure,
    benchmark::{LoadHandle, LoadOutcome},
};
use tokio::sync::oneshot;

use super::{LoadRequest, handle::RunningLoad};
use crate::{
    benchmark::{host_state::Host, measured_work::MeasuredWork, result_recorder::LoadInfo},
    runner_group::Placement,
};

/// Loads beyond this number create their runners when they start.
const MAX_STANDBY_LOADS: usize = 32;

/// The name, the profile and the runner count of a load, as the plugin wrote them.
type LoadKey = (String, String, u32);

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

    fn take(&mut self, wanted: &LoadKey) -> Option<SpawnedGroup> {
        let index = self.ready.iter().position(|(key, _)| key == wanted)?;
        Some(self.ready.remove(index).1)
    }
}

fn key(request: &LoadRequest) -> LoadKey {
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
    async fn wait_until_ready(&mut self) {
        if let Some(ready_rx) = self.ready_rx.take() {
            ready_rx.await.ok();
        }
    }
}

impl Host {
    /// Starts a load in a runner group. Returns once the runners are sending.
    pub(super) async fn start_group(
        &self,
        placement: &Placement,
        request: LoadRequest,
        work: MeasuredWork,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.prepare_standby(placement).await?;
        // Runners on standby wait for the baselines. Other runners start at the time that they have agreed on.
        let (before_release, at_start) = match self.benchmark.split_between {
            Some(_) => (work.period_to_open.clone(), None),
            None => (None, work.period_to_open.clone()),
        };
        let ready = self.loads.standby.lock().take(&key(&request));
        let mut group = match ready {
            Some(group) => group,
            None => self.spawn_group(placement, &request, at_start).await?,
        };
        self.recorder
            .add_load(LoadInfo::new(&request.text, request.runners));
        group.wait_until_ready().await;
        if let Some(period) = before_release {
            period.open(Opening::AfterPreparation).await;
        }
        group.release_tx.send(()).ok();
        RunningLoad::wait_for_start(
            group.stop,
            group.started_rx,
            group.outcome_rx,
            &self.session,
            work,
            |load, _| load.stop(),
        )
        .await
    }

    async fn prepare_standby(&self, placement: &Placement) -> Result<(), Failure> {
        let validated = std::mem::take(&mut self.loads.standby.lock().validated);
        let mut groups = Vec::with_capacity(validated.len());
        for (name, text, runners) in validated {
            // The benchmark may have created its namespace since the validation.
            let request = self.parse_load_request(name, text, runners)?;
            self.provide_namespace(&request.profile).await?;
            let group = self.spawn_group(placement, &request, None).await?;
            groups.push((key(&request), group));
        }
        for (_, group) in &mut groups {
            group.wait_until_ready().await;
        }
        self.loads.standby.lock().ready.extend(groups);
        Ok(())
    }
}
