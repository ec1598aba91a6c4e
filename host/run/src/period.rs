//! The measured period of a run. The metrics of the API servers, of the observed components and from Prometheus all cover
//! this period, so the set-up, the warm-up and the cleanup are outside them.
//!
//! # Lifecycle
//!
//! Usually the workload calls [`Period::open`], which takes the *baselines* (the first values of the metrics), and the driver
//! calls [`Period::close`]. The launcher of a runner group opens the period with [`Period::open_at`].
//!
//! The host cannot always know whether a benchmark's next activity is set-up, measured work or cleanup. So both ends of the
//! period can be provisional:
//!
//! | provisional step | to make it count | to undo it |
//! | --- | --- | --- |
//! | `open_provisionally` | `confirm_start` | `cancel_start`, then open again |
//! | `close_provisionally` | `close` | `resume` |

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant, SystemTime},
};

use kperf_monitoring::server_metrics::{ObserverHandle, Point};
use parking_lot::Mutex;
use tokio::{sync::watch, task::JoinSet};

use super::{LiveThresholds, Observation, setup::PeriodState};

/// The time for the baseline of the observed components, before a scheduled start.
const BASELINE_LEAD: Duration = Duration::from_millis(250);

/// When the measured work starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// Now. The run has sent nothing since the first scrape of the API servers.
    Now,
    /// Now, after a warm-up or a postponed set-up.
    AfterPreparation,
    /// At a time that runners have agreed on. They do not wait for the baselines.
    At(SystemTime),
}

/// The workload opens the period, and the driver closes it. Clones share their state.
#[derive(Clone)]
pub struct Period {
    thresholds: LiveThresholds,
    components: Option<Arc<Observation>>,
    servers: Arc<OnceLock<ObserverHandle>>,
    bounds: Arc<Mutex<Bounds>>,
    /// Times the restart of a started program.
    state: watch::Sender<PeriodState>,
}

#[derive(Clone, Copy)]
struct Bounds {
    start: SystemTime,
    /// `None` until the period is closed.
    end: Option<SystemTime>,
}

impl Period {
    pub(super) fn new(
        thresholds: LiveThresholds,
        components: Option<Arc<Observation>>,
        state: watch::Sender<PeriodState>,
    ) -> Self {
        Self {
            state,
            thresholds,
            components,
            servers: Arc::default(),
            bounds: Arc::new(Mutex::new(Bounds {
                start: SystemTime::now(),
                end: None,
            })),
        }
    }

    pub(super) fn set_servers(&self, servers: ObserverHandle) {
        self.servers.get_or_init(|| servers);
    }

    /// Whether the run scrapes the API servers or observes components.
    pub fn is_monitored(&self) -> bool {
        self.servers.get().is_some() || self.components.is_some()
    }

    /// Takes the baselines. They replace those of an earlier call.
    pub async fn open(&self, opening: Opening) {
        self.open_provisionally(opening).await;
        self.confirm_start();
    }

    /// Like [`Self::open`], if the next activity may still be set-up. The components' pprof profiles do not start, and
    /// their thresholds cannot abort the run, until [`Self::confirm_start`] or [`Self::open`] follows.
    pub async fn open_provisionally(&self, opening: Opening) {
        self.set_measuring(false);
        let servers = self.servers.get();
        let mut scheduled = None;
        match opening {
            Opening::Now => {}
            Opening::AfterPreparation => {
                if let Some(servers) = servers {
                    servers.exclude_earlier_requests().await;
                }
            }
            Opening::At(start) => {
                // `latest` is the start, or now if the start has passed. `scheduled` is the start in both cases.
                let delay = start.duration_since(SystemTime::now()).unwrap_or_default();
                let latest = Instant::now() + delay;
                scheduled = latest.checked_sub(start.elapsed().unwrap_or_default());
                if let Some(servers) = servers {
                    servers.reset_baseline(latest);
                }
                tokio::time::sleep(delay.saturating_sub(BASELINE_LEAD)).await;
            }
        }
        if let Some(components) = &self.components {
            components.begin(scheduled).await;
        }
        self.bounds.lock().start = SystemTime::now();
        let start = scheduled.unwrap_or_else(Instant::now);
        self.state.send_modify(|state| state.start = Some(start));
    }

    fn set_measuring(&self, is_measuring: bool) {
        self.state
            .send_modify(|state| state.is_measuring = is_measuring);
    }

    /// Starts the components' pprof profiles, and lets their thresholds abort the run.
    pub fn confirm_start(&self) {
        self.set_measuring(true);
        if let Some(components) = &self.components {
            components.confirm_start(&self.thresholds);
        }
    }

    /// Undoes [`Self::confirm_start`] until the next opening, because a set-up or a warm-up follows.
    pub async fn cancel_start(&self) {
        self.set_measuring(false);
        if let Some(components) = &self.components {
            components.cancel_start().await;
        }
    }

    /// Opens the period in the background at the start time of runners, unless the returned task is dropped first.
    #[must_use]
    pub fn open_at(self, start: impl Future<Output = SystemTime> + Send + 'static) -> JoinSet<()> {
        JoinSet::from_iter([async move {
            if self.is_monitored() {
                self.open(Opening::At(start.await)).await;
            }
        }])
    }

    /// Takes the last values now. They count unless [`Self::resume`] follows.
    pub async fn close_provisionally(&self) {
        self.set_measuring(false);
        self.bounds.lock().end = Some(SystemTime::now());
        // The components come first, because the API server may be one of them and is busy with its scrape.
        if let Some(components) = &self.components {
            components.profiles.stop();
            components.end_provisionally().await;
        }
        if let Some(servers) = self.servers.get() {
            servers.finish_provisionally().await;
        }
        if let Some(components) = &self.components {
            components.profiles.finish().await;
        }
    }

    /// Undoes [`Self::close_provisionally`], because more measured work follows.
    pub fn resume(&self) {
        self.set_measuring(true);
        self.bounds.lock().end = None;
        if let Some(components) = &self.components {
            components.resume();
        }
        if let Some(servers) = self.servers.get() {
            servers.resume();
        }
    }

    /// Ends the period. Does not wait for the last values. Only the first call has an effect.
    pub fn close(&self) {
        self.state.send_modify(|state| state.has_ended = true);
        self.bounds.lock().end.get_or_insert_with(SystemTime::now);
        if let Some(components) = &self.components {
            components.end();
        }
    }

    /// Adopts the period that other processes have measured.
    pub fn set_bounds(&self, start: SystemTime, end: SystemTime) {
        *self.bounds.lock() = Bounds {
            start,
            end: Some(end),
        };
    }

    /// Returns the start and the end. While the period is open, the end is now.
    pub fn bounds(&self) -> (SystemTime, SystemTime) {
        let Bounds { start, end } = *self.bounds.lock();
        (start, end.unwrap_or_else(SystemTime::now))
    }

    /// Returns the API servers' intervals that have ended since the last call.
    pub fn take_server_intervals(&self) -> Vec<Vec<Point>> {
        let servers = self.servers.get();
        servers.map_or_else(Vec::new, ObserverHandle::take_intervals)
    }
}
