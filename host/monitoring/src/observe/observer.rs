//! Polls the components from a dedicated thread, off the measured path.
//!
//! A *component* is a set of pods or processes whose usage a run records. A *round* polls all of them once. Each [`Period`]
//! has a [`Recorder`] for each component, whose first round is its *baseline*. Overlapping periods share the rounds.

use std::{
    path::Path,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use kperf_cluster::{
    api::Cluster,
    observe::{
        ComponentSpec, EndpointPoller, EndpointSpec, KubeletPoller, ProcessPoller, Round, Source,
    },
};
use kperf_engine::{StopSignal, config::Target};
use kperf_process::{blocking_runtime::BlockingRuntime, shutdown::Shutdown};
use kperf_report::{Finding, Metric};
use parking_lot::Mutex;
use run_result::observer_measures::SATURATION_MEASURE;
use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot, watch},
    task::JoinSet,
    time::timeout,
};

use super::{
    MachineCpu, Observed, Work,
    costs::{CostPoller, CostRound, CostSources},
    gaps::LATE_BASELINE,
    pprof,
    recorder::Recorder,
    restart_follower::{RestartFollower, planned_restart},
    scrapes::{Calibration, ScrapePause, ScrapeRegistry, Scrapes},
};

/// A period starts without the baseline of a component that takes longer.
const BASELINE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_BASELINE_RENEWALS: usize = 2;
/// Kubelets refresh their values within 20 s.
const END_TIMEOUT: Duration = Duration::from_secs(25);
const MISSING_END: &str = "the values at the end are missing";
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Polls only while a [`Period`] exists. The thread ends with the last clone.
#[derive(Clone)]
pub struct Observer {
    cluster: Cluster,
    components: Vec<Arc<Component>>,
    /// Includes the endpoints that serve only profiles.
    specs: Vec<Arc<ComponentSpec>>,
    /// Set if a component has groups. Their reader must know whether this machine has delayed the component.
    machine: Option<Arc<MachineCpu>>,
    scrapes: ScrapeRegistry,
    /// Notifies after each round of any component.
    rounds: watch::Sender<()>,
    runtime: Handle,
    shutdown: Shutdown,
    /// Dropping the sender ends the thread.
    _thread: Arc<oneshot::Sender<()>>,
}

struct Component {
    spec: Arc<ComponentSpec>,
    recorders: Mutex<Vec<Weak<Mutex<Recorder>>>>,
    poll_now: Notify,
    /// The scrapes of the endpoint that has the name of this source.
    scrapes: Option<Arc<Scrapes>>,
}

/// Records all components until it is stopped, or its last clone is dropped.
#[derive(Clone)]
pub struct Period {
    observer: Observer,
    recorders: Arc<[Arc<Mutex<Recorder>>]>,
}

impl Observer {
    pub fn start(
        target: &Target,
        specs: &[ComponentSpec],
        shutdown: &Shutdown,
    ) -> anyhow::Result<Self> {
        Self::start_with_costs(target, specs, shutdown, &CostSources::default())
    }

    pub fn start_with_costs(
        target: &Target,
        specs: &[ComponentSpec],
        shutdown: &Shutdown,
        costs: &CostSources,
    ) -> anyhow::Result<Self> {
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
        let specs = Vec::from_iter(specs.iter().cloned().map(Arc::new));
        for spec in specs.iter().filter(|spec| spec.is_polled()) {
            let component = Arc::new(Component {
                spec: Arc::clone(spec),
                recorders: Mutex::default(),
                poll_now: Notify::new(),
                scrapes: scraped_endpoint(&specs, &spec.name)
                    .map(|endpoint| costs.scrapes.get(&endpoint.address)),
            });
            // With a connection of its own, an aggregated API is always scraped through the same API server.
            let poller = match spec.is_aggregated_api() {
                true => Poller::new(&Cluster::new(target)?, spec),
                false => Poller::new(&cluster, spec),
            };
            let cost_poller = match spec.has_usage() {
                true => CostPoller::new(costs, component.scrapes.as_ref()),
                false => CostPoller::default(),
            };
            let woken = Arc::clone(&component);
            let follower =
                planned_restart(spec, specs.iter().map(Arc::as_ref)).and_then(|restart| {
                    RestartFollower::new(restart, move || woken.poll_now.notify_one())
                });
            runtime.spawn(Arc::clone(&component).run(
                poller,
                cost_poller,
                follower,
                rounds.clone(),
            ));
            components.push(component);
        }
        let has_groups = specs.iter().any(|spec| spec.has_groups());
        Ok(Self {
            machine: has_groups.then(|| Arc::new(MachineCpu::start(&runtime))),
            cluster,
            components,
            specs,
            scrapes: costs.scrapes.clone(),
            rounds,
            runtime: runtime.clone(),
            shutdown: shutdown.clone(),
            _thread: Arc::new(thread),
        })
    }

    /// The runtime of the observer's thread.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Lets another observer of the same endpoints count and pause the scrapes of this one.
    pub fn scrapes(&self) -> &ScrapeRegistry {
        &self.scrapes
    }

    /// Pauses the periodic scrapes of these components by all observers.
    #[must_use]
    pub fn pause_scrapes(&self) -> Vec<ScrapePause> {
        let scrapes = self
            .components
            .iter()
            .flat_map(|component| &component.scrapes);
        scrapes.map(|scrapes| scrapes.pause()).collect()
    }

    /// Returns the CPU time that a scrape costs a component.
    async fn scrape_cost(&self, component: &Component) -> Option<f64> {
        let cost = &component.scrapes.as_ref()?.cpu_seconds;
        if let Some(seconds) = cost.get() {
            return Some(*seconds);
        }
        let endpoint = scraped_endpoint(&self.specs, &component.spec.name)?.clone();
        let (cluster, spec) = (self.cluster.clone(), Arc::clone(&component.spec));
        let task = self.runtime.spawn(async move {
            let calibration = Calibration {
                endpoint: EndpointPoller::new(&cluster, &endpoint),
                process: spec.process().map(ProcessPoller::new),
            };
            calibration.measure().await
        });
        let seconds = task.await.ok()??;
        Some(*cost.get_or_init(|| seconds))
    }

    /// Saves the Go profiles of the components until `end`.
    pub(super) fn profile(&self, directory: &Path, end: &StopSignal) -> JoinSet<Vec<Finding>> {
        let _guard = self.runtime.enter();
        self.specs
            .iter()
            .map(Arc::clone)
            .map(|spec| {
                let restart = planned_restart(&spec, self.specs.iter().map(Arc::as_ref));
                pprof::record(
                    self.cluster.clone(),
                    spec,
                    restart,
                    directory.into(),
                    end.clone(),
                    self.shutdown.clone(),
                )
            })
            .collect()
    }

    /// Starts a period, and waits for its baseline. The work must follow at once.
    pub async fn open(&self) -> Period {
        let period = self.start_period(Instant::now());
        period.wait_for_baseline().await;
        // A local process is read again, so that the period lacks the CPU time of the first scrape.
        for (component, recorder) in self.components.iter().zip(&*period.recorders) {
            if component.spec.process().is_some() && component.scrapes.is_some() {
                *recorder.lock() = Recorder::new(Arc::clone(&component.spec), Instant::now());
                component.poll_now.notify_one();
            }
        }
        period.wait_for_baseline().await;
        // The baselines of the fast components have aged while the slow components responded, so they may need a renewal.
        for _ in 0..MAX_BASELINE_RENEWALS {
            for (component, recorder) in self.components.iter().zip(&*period.recorders) {
                if recorder.lock().renew_baseline(Instant::now()) {
                    component.poll_now.notify_one();
                }
            }
            period.wait_for_baseline().await;
        }
        for recorder in period.recorders.iter() {
            recorder.lock().start_work(Instant::now());
        }
        period
    }

    pub fn start_period(&self, work_start: Instant) -> Period {
        let now = Instant::now();
        let subscribed = self.components.iter().map(|component| {
            let recorder = Arc::new(Mutex::new(Recorder::new(Arc::clone(&component.spec), now)));
            recorder.lock().start_work(work_start);
            component.recorders.lock().push(Arc::downgrade(&recorder));
            component.poll_now.notify_one();
            recorder
        });
        Period {
            observer: self.clone(),
            recorders: subscribed.collect(),
        }
    }
}

impl Period {
    pub async fn wait_for_baseline(&self) {
        let is_done = |recorder: &Recorder| recorder.has_baseline() || recorder.gaps.is_at_boundary;
        self.wait_until(is_done, BASELINE_TIMEOUT, LATE_BASELINE)
            .await;
    }

    /// Returns the name and the latest error of each component that had one.
    pub fn failures(&self) -> Vec<(String, String)> {
        self.recorders
            .iter()
            .map(|recorder| recorder.lock())
            .filter_map(|recorder| {
                Some((recorder.spec.name.clone(), recorder.gaps.reason.clone()?))
            })
            .collect()
    }

    /// Passes the metrics so far to `callback` after each round, until the period is stopped or dropped.
    pub fn on_round(&self, mut callback: impl FnMut(&[Metric]) + Send + 'static) {
        let (recorders, mut rounds) = (
            Arc::downgrade(&self.recorders),
            self.observer.rounds.subscribe(),
        );
        self.observer.runtime.spawn(async move {
            while rounds.changed().await.is_ok()
                && let Some(recorders) = recorders.upgrade()
                && recorders
                    .iter()
                    .all(|recorder| recorder.lock().end.is_none())
            {
                let metrics = recorders
                    .iter()
                    .flat_map(|recorder| recorder.lock().metrics(Work::default()));
                callback(&metrics.collect::<Vec<_>>());
            }
        });
    }

    /// Ends the period and starts its last polls, without waiting for them.
    pub fn stop(&self) {
        for (component, recorder) in self.observer.components.iter().zip(&*self.recorders) {
            recorder.lock().stop(Instant::now());
            component.poll_now.notify_one();
        }
    }

    /// Returns a copy that ends now. Waits only for the values of endpoints, because those of kubelets have timestamps.
    pub async fn stopped_copy(&self) -> Self {
        let components = self.observer.components.iter().zip(&*self.recorders);
        let recorders = components.map(|(component, recorder)| {
            // The lock prevents a round that only the original would receive.
            let mut subscribers = component.recorders.lock();
            let copy = Arc::new(Mutex::new(recorder.lock().clone()));
            subscribers.push(Arc::downgrade(&copy));
            copy
        });
        let copy = Self {
            observer: self.observer.clone(),
            recorders: recorders.collect(),
        };
        copy.stop();
        let is_done = |recorder: &Recorder| recorder.is_finished() || recorder.reads_kubelets();
        copy.wait_until(is_done, END_TIMEOUT, MISSING_END).await;
        copy
    }

    /// Waits for the values at the end of a stopped period.
    pub async fn results(&self, work: Work) -> Observed {
        self.wait_for_end().await;
        self.results_so_far(work)
    }

    /// Waits for the end of a stopped period, and then measures the CPU time of a scrape. The costs exclude that time.
    pub async fn deduct_scrapes(&self) {
        self.wait_for_end().await;
        for (component, recorder) in self.observer.components.iter().zip(&*self.recorders) {
            if component.spec.has_usage() && !recorder.lock().gaps.is_at_boundary {
                let seconds = self.observer.scrape_cost(component).await;
                recorder.lock().costs.seconds_per_scrape = seconds;
            }
        }
    }

    async fn wait_for_end(&self) {
        let delays = self
            .recorders
            .iter()
            .map(|recorder| recorder.lock().end_delay());
        let limit = END_TIMEOUT + delays.max().unwrap_or_default();
        self.wait_until(Recorder::is_finished, limit, MISSING_END)
            .await;
    }

    /// Does not poll.
    pub fn results_so_far(&self, work: Work) -> Observed {
        let mut observed = Observed::default();
        let mut without_pod = Vec::new();
        for recorder in self.recorders.iter() {
            let recorder = recorder.lock();
            recorder.add_results(work, &mut observed);
            without_pod.extend(
                recorder
                    .lacks_static_pod()
                    .then(|| recorder.spec.name.clone()),
            );
        }
        if let Some((machine, recorder)) =
            self.observer.machine.as_ref().zip(self.recorders.first())
        {
            let recorder = recorder.lock();
            let ratio =
                machine.saturation(recorder.start, recorder.end.unwrap_or_else(Instant::now));
            observed
                .metrics
                .push(Metric::new(SATURATION_MEASURE, ratio, "ratio"));
        }
        observed
            .findings
            .extend(super::findings::missing_static_pods(&without_pod));
        observed
    }

    /// True if any component has had a reading.
    pub fn has_readings(&self) -> bool {
        (self.recorders.iter()).any(|recorder| recorder.lock().has_readings())
    }

    /// Waits until all recorders are done. A recorder that is not done in time gets a gap with the reason `failure`.
    async fn wait_until(&self, is_done: fn(&Recorder) -> bool, limit: Duration, failure: &str) {
        let pending = || {
            self.recorders
                .iter()
                .filter(|recorder| !is_done(&recorder.lock()))
        };
        let mut rounds = self.observer.rounds.subscribe();
        let done = async { while pending().count() > 0 && rounds.changed().await.is_ok() {} };
        let shutdown = &self.observer.shutdown;
        shutdown
            .with_grace(SHUTDOWN_TIMEOUT, timeout(limit, done))
            .await;
        pending().for_each(|recorder| recorder.lock().gaps.miss_boundary(failure));
    }
}

impl Component {
    async fn run(
        self: Arc<Self>,
        mut poller: Poller,
        mut costs: CostPoller,
        mut follower: Option<RestartFollower>,
        rounds: watch::Sender<()>,
    ) {
        let (mut started, mut paused) = (Instant::now(), Duration::ZERO);
        let is_endpoint = matches!(self.spec.source, Source::Endpoint(_));
        let own_scrapes = self.scrapes.as_deref().filter(|_| is_endpoint);
        loop {
            let delay = self
                .interval()
                .unwrap_or(Duration::MAX)
                .saturating_sub(started.elapsed());
            // Sleep until the next round is due, or until a period requests one.
            let is_notified = timeout(delay, self.poll_now.notified()).await.is_ok();
            let restart = follower.take_if(|follower| follower.is_due());
            let is_requested = is_notified || restart.is_some();
            if self.interval().is_none() && restart.is_none() {
                continue;
            }
            if !is_requested && own_scrapes.is_some_and(Scrapes::is_paused) {
                paused += std::mem::replace(&mut started, Instant::now()).elapsed();
                continue;
            }
            started = Instant::now();
            let cost_round = costs.poll(std::mem::take(&mut paused));
            let round = poller.poll().await;
            if let Some(scrapes) = own_scrapes {
                scrapes.increment();
            }
            self.record(&round, &cost_round, started);
            rounds.send_replace(());
            if let Some(restart) = restart
                && let Some((first, at)) = restart.follow(&mut poller, &round).await
            {
                self.record(&first, &costs.poll(Duration::ZERO), at);
                rounds.send_replace(());
            }
        }
    }

    fn record(&self, round: &Round, costs: &CostRound, started: Instant) {
        for recorder in self.recorders.lock().iter().filter_map(Weak::upgrade) {
            recorder.lock().add_costs(costs);
            recorder.lock().add(round, started..Instant::now());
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

fn scraped_endpoint<'a>(specs: &'a [Arc<ComponentSpec>], name: &str) -> Option<&'a EndpointSpec> {
    let mut polled = specs
        .iter()
        .filter(|spec| spec.name == name && spec.is_polled());
    polled.find_map(|spec| match &spec.source {
        Source::Endpoint(endpoint) => Some(&**endpoint),
        Source::Kubelets(_) | Source::Process(_) => None,
    })
}

pub(super) enum Poller {
    Kubelets(Box<KubeletPoller>),
    Endpoint(Box<EndpointPoller>),
    Process(ProcessPoller),
}

impl Poller {
    fn new(cluster: &Cluster, spec: &ComponentSpec) -> Self {
        match &spec.source {
            Source::Kubelets(pods) => Self::Kubelets(Box::new(KubeletPoller::new(cluster, pods))),
            Source::Process(process) => Self::Process(ProcessPoller::new(process)),
            Source::Endpoint(endpoint) => {
                Self::Endpoint(Box::new(EndpointPoller::new(cluster, endpoint)))
            }
        }
    }

    /// Only a local process has a planned restart.
    pub(super) fn forget_process(&mut self) {
        match self {
            Self::Kubelets(_) => {}
            Self::Endpoint(poller) => poller.forget_process(),
            Self::Process(poller) => poller.forget_process(),
        }
    }

    pub(super) async fn poll(&mut self) -> Round {
        match self {
            Self::Kubelets(poller) => poller.poll().await,
            Self::Endpoint(poller) => poller.poll().await,
            Self::Process(poller) => poller.poll(),
        }
    }
}
