//! Polls the components from a dedicated thread, off the measured path.

use std::{
    path::Path,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use kperf_cluster::{
    api::Cluster,
    observe::{ComponentSpec, EndpointPoller, KubeletPoller, Round, Source},
};
use kperf_engine::{StopSignal, config::Target};
use kperf_report::{Finding, Metric};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot, watch},
    task::JoinSet,
    time::timeout,
};

use super::{Observed, Work, gaps::LATE_BASELINE, pprof, recorder::Recorder};
use crate::process::{blocking_runtime::BlockingRuntime, shutdown};

/// A period starts without the baseline of a component that takes longer.
const BASELINE_TIMEOUT: Duration = Duration::from_secs(5);
/// Kubelets refresh their values within 20 s.
const END_TIMEOUT: Duration = Duration::from_secs(25);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Polls only while a [`Period`] exists. The thread ends with the last clone.
#[derive(Clone)]
pub struct Observer {
    cluster: Cluster,
    components: Vec<Arc<Component>>,
    /// Notifies after each round of any component.
    rounds: watch::Sender<()>,
    runtime: Handle,
    _thread: Arc<oneshot::Sender<()>>,
}

struct Component {
    spec: Arc<ComponentSpec>,
    recorders: Mutex<Vec<Weak<Mutex<Recorder>>>>,
    poll_now: Notify,
}

/// Records all components until its last clone is dropped.
#[derive(Clone)]
pub struct Period {
    observer: Observer,
    recorders: Arc<[Arc<Mutex<Recorder>>]>,
}

/// The part of a [`Period`] up to a fixed end.
pub struct Snapshot(Period);

impl Observer {
    pub fn start(target: &Target, specs: &[ComponentSpec]) -> anyhow::Result<Self> {
        let (thread, is_dropped) = oneshot::channel();
        let (started, has_started) = std::sync::mpsc::channel();
        let run = move || {
            BlockingRuntime::new().map(|runtime| {
                runtime.block_on(async {
                    started.send(Handle::current()).ok();
                    is_dropped.await.ok();
                })
            })
        };
        std::thread::Builder::new()
            .name("observer".to_owned())
            .spawn(run)?;
        let runtime: Handle = has_started.recv().context("cannot start the observer")?;
        let _guard = runtime.enter();
        let cluster = Cluster::new(target)?;
        let rounds = watch::Sender::new(());
        let mut components = Vec::new();
        for spec in specs {
            let component = Arc::new(Component {
                spec: Arc::new(spec.clone()),
                recorders: Mutex::default(),
                poll_now: Notify::new(),
            });
            runtime.spawn(Arc::clone(&component).run(Poller::new(&cluster, spec), rounds.clone()));
            components.push(component);
        }
        Ok(Self {
            cluster,
            components,
            rounds,
            runtime: runtime.clone(),
            _thread: Arc::new(thread),
        })
    }

    /// The runtime of the observer's thread.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Saves the Go profiles of the components until `end`.
    pub fn profile(&self, directory: &Path, end: &StopSignal) -> JoinSet<Vec<Finding>> {
        let _guard = self.runtime.enter();
        self.components
            .iter()
            .map(|component| Arc::clone(&component.spec))
            .map(|spec| pprof::record(self.cluster.clone(), spec, directory.into(), end.clone()))
            .collect()
    }

    /// Starts a period, and waits for its baseline.
    pub async fn open(&self) -> Period {
        let period = self.start_period();
        period.wait_for_baseline().await;
        period
    }

    pub fn start_period(&self) -> Period {
        let now = Instant::now();
        let specs = self.components.iter().map(|component| &component.spec);
        self.subscribe(specs.map(|spec| Recorder::new(Arc::clone(spec), now)))
    }

    fn subscribe(&self, mut recorders: impl Iterator<Item = Recorder>) -> Period {
        let subscribed = self.components.iter().filter_map(|component| {
            // The lock comes first, so that a copy of a recorder misses no round.
            let mut subscribers = component.recorders.lock();
            let recorder = Arc::new(Mutex::new(recorders.next()?));
            subscribers.push(Arc::downgrade(&recorder));
            component.poll_now.notify_one();
            Some(recorder)
        });
        Period {
            observer: self.clone(),
            recorders: subscribed.collect(),
        }
    }
}

impl Period {
    pub async fn wait_for_baseline(&self) {
        self.wait_until(Recorder::has_baseline, BASELINE_TIMEOUT, LATE_BASELINE)
            .await;
    }

    /// Returns the latest error of each component that had one.
    pub fn failures(&self) -> Vec<String> {
        self.recorders
            .iter()
            .filter_map(|recorder| recorder.lock().gaps.reason.clone())
            .collect()
    }

    /// Passes the metrics so far to `callback` after each round, until the period is dropped.
    pub fn on_round(&self, mut callback: impl FnMut(&[Metric]) + Send + 'static) {
        let (recorders, mut rounds) = (
            Arc::downgrade(&self.recorders),
            self.observer.rounds.subscribe(),
        );
        self.observer.runtime.spawn(async move {
            while rounds.changed().await.is_ok()
                && let Some(recorders) = recorders.upgrade()
            {
                let metrics = recorders
                    .iter()
                    .flat_map(|recorder| recorder.lock().metrics(Work::default()));
                callback(&metrics.collect::<Vec<_>>());
            }
        });
    }

    /// Starts the last polls for the time until now, without waiting for them. The period continues.
    pub fn snapshot(&self) -> Snapshot {
        let now = Instant::now();
        Snapshot(
            self.observer.subscribe(
                self.recorders
                    .iter()
                    .map(|recorder| recorder.lock().until(now)),
            ),
        )
    }

    pub async fn results(&self, work: Work) -> Observed {
        self.snapshot().results(work).await
    }

    /// Does not poll.
    pub fn results_so_far(&self, work: Work) -> Observed {
        let mut observed = Observed::default();
        for recorder in self.recorders.iter() {
            recorder.lock().add_results(work, &mut observed);
        }
        observed
    }

    async fn wait_until(&self, is_done: fn(&Recorder) -> bool, limit: Duration, failure: &str) {
        let pending = || {
            self.recorders
                .iter()
                .filter(|recorder| !is_done(&recorder.lock()))
        };
        let mut rounds = self.observer.rounds.subscribe();
        let done = async { while pending().count() > 0 && rounds.changed().await.is_ok() {} };
        shutdown::with_grace(SHUTDOWN_TIMEOUT, timeout(limit, done)).await;
        pending().for_each(|recorder| recorder.lock().gaps.miss_boundary(failure));
    }
}

impl Snapshot {
    /// Waits for the values at the end.
    pub async fn results(self, work: Work) -> Observed {
        self.0
            .wait_until(
                Recorder::is_finished,
                END_TIMEOUT,
                "the values at the end are missing",
            )
            .await;
        self.0.results_so_far(work)
    }
}

impl Component {
    async fn run(self: Arc<Self>, mut poller: Poller, rounds: watch::Sender<()>) {
        let mut started = Instant::now();
        loop {
            let delay = self
                .interval()
                .unwrap_or(Duration::MAX)
                .saturating_sub(started.elapsed());
            timeout(delay, self.poll_now.notified()).await.ok();
            if self.interval().is_none() {
                continue;
            }
            started = Instant::now();
            let round = poller.poll().await;
            for recorder in self.recorders.lock().iter().filter_map(Weak::upgrade) {
                recorder.lock().add(&round, started..Instant::now());
            }
            rounds.send_replace(());
        }
    }

    /// Returns `None` if no recorder needs another round.
    fn interval(&self) -> Option<Duration> {
        let mut recorders = self.recorders.lock();
        recorders.retain(|recorder| {
            recorder
                .upgrade()
                .is_some_and(|recorder| !recorder.lock().is_finished())
        });
        recorders
            .iter()
            .filter_map(Weak::upgrade)
            .map(|recorder| recorder.lock().interval())
            .min()
    }
}

enum Poller {
    Kubelets(Box<KubeletPoller>),
    Endpoint(Box<EndpointPoller>),
}

impl Poller {
    fn new(cluster: &Cluster, spec: &ComponentSpec) -> Self {
        match &spec.source {
            Source::Kubelets(pods) => Self::Kubelets(Box::new(KubeletPoller::new(cluster, pods))),
            Source::Endpoint(endpoint) => {
                Self::Endpoint(Box::new(EndpointPoller::new(cluster, endpoint)))
            }
        }
    }

    async fn poll(&mut self) -> Round {
        match self {
            Self::Kubelets(poller) => poller.poll().await,
            Self::Endpoint(poller) => poller.poll().await,
        }
    }
}
