//! Scrapes the API servers' metrics from a dedicated thread, off the measured path.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, Sender, channel},
    },
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::server_metrics::{Buckets, InstanceDelta, Scrape, ScrapeDelta, Scraper};
use kperf_engine::{StopSignal, config::Target};
use kperf_process::{blocking_runtime::BlockingRuntime, shutdown::Shutdown};
use kperf_results::threshold::ThresholdSpec;
use parking_lot::Mutex;
use run_result::time_series;
use tokio::sync::{
    mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    oneshot,
};

use super::ServerMetrics;

/// Delay before the last scrape. Servers count a request when its handler returns, which may be after the client has
/// received the response.
const SETTLE_DELAY: Duration = Duration::from_millis(100);
/// Timeout of the last scrape after a signal.
const SHUTDOWN_SCRAPE_TIMEOUT: Duration = Duration::from_secs(3);
/// After a longer pause, the server would no longer be warm.
const MAX_RESET_WAIT: Duration = Duration::from_secs(3);
/// A sample that is later than this leaves a gap that may hide a peak.
const MAX_SAMPLE_DELAY: Duration = Duration::from_secs(2);

/// The metrics of one instance in one interval.
#[derive(Clone, Debug)]
pub struct Point {
    /// Address and port.
    pub instance: String,
    /// The time from the first scrape to the end of the interval.
    pub offset: Duration,
    pub elapsed: Duration,
    pub cpu_seconds: Option<f64>,
    /// The maximum in the interval.
    pub resident_bytes: Option<f64>,
    /// Resource requests, excluding watches.
    pub requests: f64,
    pub latency: Buckets,
    /// Whether failed or late scrapes have extended the interval, so that its mean may hide a peak.
    pub has_gap: bool,
}

impl Point {
    fn merge(&mut self, next: &Self) {
        let both = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b);
        self.offset = next.offset;
        self.elapsed += next.elapsed;
        self.requests += next.requests;
        self.latency.add(&next.latency);
        self.cpu_seconds = both(self.cpu_seconds, next.cpu_seconds).reduce(|a, b| a + b);
        self.resident_bytes = both(self.resident_bytes, next.resident_bytes).reduce(f64::max);
        self.has_gap |= next.has_gap;
    }
}

#[derive(Clone, Debug, Default)]
pub struct Observations {
    pub before: Scrape,
    pub after: Scrape,
    /// The changes between `before` and `after`, accumulated over the scrapes in between.
    pub changes: ScrapeDelta,
    /// One point per instance for each interval. Adjacent intervals are merged if there are too many.
    pub points: Vec<Vec<Point>>,
    /// The origin of the offsets of the points.
    pub started: Option<SystemTime>,
    /// Whether the server is an in-process simulator, which shares the memory of this process.
    pub in_process: bool,
    pub mode: ServerMetrics,
    /// Whether [`ObserverHandle::reset_baseline`] failed, so that the metrics include the setup of the runners.
    pub includes_setup: bool,
    /// The idle time at the end of the last interval.
    pub settle_delay: Duration,
}

impl Observations {
    /// Adds the interval that ends at `offset`, and returns its points. If no instance responded, the next interval is
    /// extended instead.
    pub fn add_interval(&mut self, changes: &ScrapeDelta, offset: Duration) -> Vec<Point> {
        self.changes.add(changes);
        let to_point = |change: &InstanceDelta| Point {
            instance: change.instance.clone(),
            offset,
            elapsed: change.elapsed,
            cpu_seconds: change.counters.cpu_seconds,
            resident_bytes: change.resident_after,
            requests: change.counters.completed_requests(),
            latency: change.counters.latency(),
            has_gap: self.has_gap(change),
        };
        let points: Vec<Point> = changes.instances.iter().map(to_point).collect();
        if !points.is_empty() {
            push_interval(&mut self.points, points.clone());
        }
        points
    }

    /// Adds the last scrape, which follows `previous`.
    pub fn finish(&mut self, previous: &Scrape, after: Scrape, offset: Duration) {
        let changes = ScrapeDelta::between(previous, &after);
        self.after = after;
        if self.points.is_empty() && self.mode != ServerMetrics::ForThresholds {
            self.changes.add(&changes);
        } else {
            self.add_interval(&changes, offset);
        }
    }

    /// Returns whether every instance was scraped often and on schedule from the start to the end. Otherwise the peak of a
    /// gauge is only a lower bound.
    pub(super) fn is_sampled_throughout(&self) -> bool {
        !self.points.is_empty()
            && self.mode != ServerMetrics::WithComponents
            && !self.after.samples.is_empty()
            && self.changes.is_complete()
            && !self.points.iter().flatten().any(|point| point.has_gap)
    }

    /// Returns whether a successful scrape of the instance came much later than scheduled.
    pub(super) fn has_gap(&self, change: &InstanceDelta) -> bool {
        // The scrapes of a large or distant cluster are slow even without load. Behind a load balancer, they may reach the
        // instances one after another.
        let samples = self.before.samples.iter();
        let slowest = samples.map(|sample| sample.scrape_duration).max();
        let scrapes = 2 * self.before.samples.len() as u32;
        let max_delay = MAX_SAMPLE_DELAY + scrapes * slowest.unwrap_or_default();
        let interval = self.mode.interval(change.elapsed);
        interval.is_some_and(|interval| change.max_gap.saturating_sub(interval) > max_delay)
    }

    /// Replaces the first scrape. Returns `false`, and keeps the first scrape, if the new one is late or covers fewer
    /// instances.
    fn replace_baseline(&mut self, scrape: &Scrape, deadline: Instant) -> bool {
        let before = &self.before;
        let has_fewer_instances = scrape.failures.len() > before.failures.len()
            || scrape.samples.len() < before.samples.len();
        // Compare the timestamps of the samples, because unresponsive instances delay the scrape as a whole.
        let mut samples = scrape.samples.iter();
        let is_late = samples.any(|sample| sample.scraped_at > deadline);
        self.includes_setup = has_fewer_instances || is_late;
        if !self.includes_setup {
            self.before = scrape.clone();
            self.changes = ScrapeDelta::default();
            self.points.clear();
            self.started = Some(SystemTime::now());
        }
        !self.includes_setup
    }
}

#[derive(Debug)]
pub struct Observer {
    ready: Option<Receiver<()>>,
    handle: ObserverHandle,
    thread: JoinHandle<Observations>,
}

/// Controls a running [`Observer`].
#[derive(Clone, Debug)]
pub struct ObserverHandle {
    points: Arc<Mutex<Receiver<Vec<Point>>>>,
    commands: UnboundedSender<ObserverCommand>,
    /// If several runs share the observer, only the scheduled start of the first counts.
    has_reset: Arc<AtomicBool>,
}

#[derive(Debug)]
enum ObserverCommand {
    /// Replace the first scrape, if the new one completes in time.
    ResetBaseline {
        deadline: Instant,
        /// Dropped when the scrape has ended.
        done: oneshot::Sender<()>,
    },
    /// Take a scrape that is the last unless `Resume` follows. The sender is dropped when the scrape has ended.
    FinishProvisionally(oneshot::Sender<()>),
    Resume,
    /// Take the last scrape, with an optional timeout.
    Finish(Option<Duration>),
}

impl Observer {
    /// Starts the first scrape in the background and returns immediately. Returns `None` for [`ServerMetrics::Off`].
    pub fn start(
        target: &Target,
        in_process: bool,
        mode: ServerMetrics,
        thresholds: &[ThresholdSpec],
        shutdown: &Shutdown,
    ) -> Option<Self> {
        if mode == ServerMetrics::Off {
            return None;
        }
        let (ready_tx, ready) = channel();
        let (points_tx, points) = channel();
        let (commands, commands_rx) = unbounded_channel();
        let (target, shutdown) = (target.clone(), shutdown.clone());
        let mode = mode.for_thresholds(thresholds);
        let run = move || {
            let mut observations = Observations {
                in_process,
                mode,
                ..Observations::default()
            };
            match BlockingRuntime::new() {
                Ok(runtime) => {
                    runtime.block_on(scrape_loop(
                        &target,
                        &ready_tx,
                        &points_tx,
                        commands_rx,
                        &mut observations,
                        &shutdown,
                    ));
                }
                Err(error) => tracing::warn!("cannot scrape server metrics: {error}"),
            }
            observations
        };
        let thread = std::thread::Builder::new()
            .name("server-metrics".to_owned())
            .spawn(run)
            .inspect_err(|error| tracing::warn!("cannot scrape server metrics: {error}"))
            .ok()?;
        Some(Self {
            ready: Some(ready),
            handle: ObserverHandle {
                points: Arc::new(Mutex::new(points)),
                commands,
                has_reset: Arc::default(),
            },
            thread,
        })
    }

    /// Waits for the first scrape, which has a timeout. After that, the observer sends only the periodic scrapes, if
    /// any, and the scrapes that the caller triggers.
    pub fn wait_until_ready(&mut self) {
        if let Some(ready) = self.ready.take() {
            // An error means that the thread has exited, which `finish` handles.
            ready.recv().ok();
        }
    }

    pub fn handle(&self) -> ObserverHandle {
        self.handle.clone()
    }

    /// Takes the last scrape, with a short timeout if the run is being stopped.
    pub fn finish(mut self, stop: &StopSignal) -> Observations {
        self.wait_until_ready();
        let timeout = stop.is_stopped().then_some(SHUTDOWN_SCRAPE_TIMEOUT);
        self.handle
            .commands
            .send(ObserverCommand::Finish(timeout))
            .ok();
        // If the thread panicked, the panic was already printed. The run continues without server metrics.
        self.thread.join().unwrap_or_default()
    }
}

impl ObserverHandle {
    /// Replaces the first scrape once all runners are ready, so that their setup is not counted. If the new scrape
    /// misses the `deadline` or covers fewer instances, the first scrape remains and the report has a finding.
    pub fn reset_baseline(&self, deadline: Instant) {
        if !self.has_reset.swap(true, Ordering::Relaxed) {
            self.send_reset(deadline);
        }
    }

    /// Replaces the first scrape after a warm-up or a set-up, and waits for the new scrape.
    pub async fn exclude_earlier_requests(&self) {
        let is_done = self.send_reset(Instant::now() + MAX_RESET_WAIT);
        tokio::time::timeout(MAX_RESET_WAIT, is_done).await.ok();
    }

    fn send_reset(&self, deadline: Instant) -> oneshot::Receiver<()> {
        let (done, is_done) = oneshot::channel();
        let command = ObserverCommand::ResetBaseline { deadline, done };
        self.commands.send(command).ok();
        is_done
    }

    /// Takes the last scrape before work that may be the cleanup, and waits for that scrape.
    pub async fn finish_provisionally(&self) {
        let (done, is_done) = oneshot::channel();
        self.commands
            .send(ObserverCommand::FinishProvisionally(done))
            .ok();
        is_done.await.ok();
    }

    /// Discards the scrape of [`Self::finish_provisionally`].
    pub fn resume(&self) {
        self.commands.send(ObserverCommand::Resume).ok();
    }

    /// Returns the intervals that have ended since the last call.
    pub fn take_intervals(&self) -> Vec<Vec<Point>> {
        self.points.lock().try_iter().collect()
    }
}

async fn scrape_loop(
    target: &Target,
    ready_tx: &Sender<()>,
    points_tx: &Sender<Vec<Point>>,
    mut commands: UnboundedReceiver<ObserverCommand>,
    observations: &mut Observations,
    shutdown: &Shutdown,
) {
    let mode = observations.mode;
    let scraper = Scraper::discover(target).await;
    observations.before = match observations.in_process {
        true => scraper.scrape().await,
        false => scraper.scrape_all_instances().await,
    };
    ready_tx.send(()).ok();
    let mut started = Instant::now();
    observations.started = Some(SystemTime::now());
    let mut last = observations.before.clone();
    let mut scheduled = tokio::time::Instant::now();
    // The finished observations of `FinishProvisionally`, until `Resume` discards them.
    let mut provisional = None;
    let timeout = loop {
        // `None` if adding the interval overflows.
        let next = mode
            .interval(started.elapsed())
            .and_then(|interval| scheduled.checked_add(interval))
            // If a scrape took longer than the interval, skip the missed scrapes.
            .map(|next| next.max(tokio::time::Instant::now()));
        let tick = async {
            match next {
                None => std::future::pending().await,
                Some(next) => tokio::time::sleep_until(next).await,
            }
        };
        tokio::select! {
            biased;
            command = commands.recv() => match command {
                Some(ObserverCommand::Finish(timeout)) => break timeout,
                Some(ObserverCommand::ResetBaseline { deadline, done: _done }) => {
                    let scrape = scraper.scrape().await;
                    if observations.replace_baseline(&scrape, deadline) {
                        started = Instant::now();
                        scheduled = tokio::time::Instant::now();
                        last = scrape;
                    }
                }
                Some(ObserverCommand::FinishProvisionally(_done)) => {
                    let copy = provisional.insert(observations.clone());
                    add_last_scrape(&scraper, &last, started, copy, shutdown).await;
                }
                Some(ObserverCommand::Resume) => provisional = None,
                // The observer was dropped.
                None => return,
            },
            () = tick => {
                scheduled = next.unwrap_or(scheduled);
                let Some(scrape) = shutdown.with_grace(Duration::ZERO, scraper.scrape()).await else {
                    continue;
                };
                let changes = ScrapeDelta::advance(&mut last, scrape);
                let points = observations.add_interval(&changes, started.elapsed());
                if !points.is_empty() && matches!(mode, ServerMetrics::Periodic(_)) {
                    points_tx.send(points).ok();
                }
            }
        }
    };
    let scraper = match timeout {
        Some(timeout) => scraper.with_timeout(timeout),
        None => scraper,
    };
    match provisional {
        Some(finished) => *observations = finished,
        None => add_last_scrape(&scraper, &last, started, observations, shutdown).await,
    }
}

async fn add_last_scrape(
    scraper: &Scraper,
    last: &Scrape,
    started: Instant,
    observations: &mut Observations,
    shutdown: &Shutdown,
) {
    if last.samples.is_empty() && observations.before.samples.is_empty() {
        // Without a first scrape, there is no baseline for the last scrape.
        return;
    }
    tokio::time::sleep(SETTLE_DELAY).await;
    // Allow more than the scraper's own deadline, which preserves the samples of the instances that have responded.
    let scrape = shutdown.with_grace(
        SHUTDOWN_SCRAPE_TIMEOUT + Duration::from_secs(1),
        scraper.scrape(),
    );
    let Some(after) = scrape.await else {
        return;
    };
    observations.settle_delay = SETTLE_DELAY;
    observations.finish(last, after, started.elapsed());
}

/// Appends an interval. If there are too many, adjacent intervals are merged, so that the whole run stays covered. The
/// newest interval and those with an extreme value are never merged, because they may decide a threshold.
fn push_interval(points: &mut Vec<Vec<Point>>, next: Vec<Point>) {
    let mut unmerged = offsets_of_extremes(points);
    unmerged.extend(next.first().map(|point| point.offset));
    points.push(next);
    let span = |interval: &Vec<Point>| match interval.first() {
        Some(point) if !unmerged.contains(&point.offset) => {
            let end = point.offset.as_secs_f64();
            (end - point.elapsed.as_secs_f64(), end)
        }
        // An infinite span keeps the interval from being merged.
        _ => (f64::NEG_INFINITY, f64::INFINITY),
    };
    time_series::limit_points(points, span, |previous, interval| {
        for point in interval {
            match previous
                .iter_mut()
                .find(|existing| existing.instance == point.instance)
            {
                Some(existing) => existing.merge(&point),
                None => previous.push(point),
            }
        }
    });
}

/// Finds the highest CPU usage, the highest p99, and the highest and the lowest request rate of each instance.
fn offsets_of_extremes(points: &[Vec<Point>]) -> Vec<Duration> {
    let mut extremes = BTreeMap::new();
    for point in points.iter().flatten() {
        let seconds = point.elapsed.as_secs_f64();
        let cores = point.cpu_seconds.unwrap_or(0.0) / seconds;
        let p99 = point.latency.quantile(0.99).map_or(0.0, |p99| p99.value);
        let rate = point.requests / seconds;
        for (index, value) in [cores, p99, rate, -rate].into_iter().enumerate() {
            let key = (&point.instance, index);
            if extremes.get(&key).is_none_or(|(max, _)| value > *max) {
                extremes.insert(key, (value, point.offset));
            }
        }
    }
    extremes.into_values().map(|(_, offset)| offset).collect()
}

#[cfg(test)]
mod tests;
