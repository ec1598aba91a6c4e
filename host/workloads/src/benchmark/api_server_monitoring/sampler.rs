//! Accumulates the scrapes of a reading, including background scrapes for thresholds on peaks.

use std::{sync::Arc, time::Instant};

use kperf_cluster::server_metrics::{Scrape, ScrapeDelta, Scraper};
use kperf_monitoring::server_metrics::Observations;
use tokio::{sync::Mutex, task::JoinSet};

pub(super) struct Sampler {
    started: Instant,
    /// Locked for the duration of a scrape, which keeps the scrapes in order.
    state: Arc<Mutex<State>>,
    /// Aborts the task when dropped.
    _task: JoinSet<()>,
}

struct State {
    observations: Observations,
    last: Scrape,
}

impl Sampler {
    /// `observations` has the first scrape and the schedule.
    pub(super) fn start(scraper: Scraper, observations: Observations) -> Self {
        let (started, mode) = (Instant::now(), observations.mode);
        let last = observations.before.clone();
        let state = Arc::new(Mutex::new(State { observations, last }));
        let shared = Arc::clone(&state);
        let task = JoinSet::from_iter([async move {
            while let Some(interval) = mode.interval(started.elapsed()) {
                tokio::time::sleep(interval).await;
                let mut state = shared.lock().await;
                let changes = ScrapeDelta::advance(&mut state.last, scraper.scrape().await);
                state.observations.add_interval(&changes, started.elapsed());
            }
        }]);
        Self {
            started,
            state,
            _task: task,
        }
    }

    /// Returns the observations from the start until `scrape`. Sampling continues.
    pub(super) async fn until<E>(
        &self,
        scrape: impl Future<Output = Result<Scrape, E>>,
    ) -> Result<Observations, E> {
        let state = self.state.lock().await;
        let mut observations = state.observations.clone();
        observations.finish(&state.last, scrape.await?, self.started.elapsed());
        Ok(observations)
    }
}
