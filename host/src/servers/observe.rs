//! Scrapes the API servers' metrics from a dedicated thread, off the measured path.

use std::{
    sync::mpsc::{Receiver, Sender, channel},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use kperf_cluster::server_metrics::{Buckets, Change, Changes, Scrape, Scraper};
use kperf_load::{Stop, plan::Target};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::ServerMetrics;
use crate::process::{shutdown, waiter::Waiter};

/// Delay before the last scrape. Servers count a request when its handler returns, which may be after the client has
/// received the response.
const SETTLE: Duration = Duration::from_millis(100);
/// Timeout of the last scrape after a signal.
const IN_HASTE: Duration = Duration::from_secs(3);
/// Beyond this number, adjacent intervals are merged in pairs.
const MAX_POINTS: usize = 240;

/// The metrics of one instance in one interval.
#[derive(Clone, Debug)]
pub struct Point {
    /// Address and port.
    pub instance: String,
    /// The time from the first scrape to the end of the interval.
    pub at: Duration,
    pub elapsed: Duration,
    pub cpu_seconds: Option<f64>,
    /// The maximum in the interval.
    pub resident_bytes: Option<f64>,
    /// Resource requests, excluding watches.
    pub requests: f64,
    pub times: Buckets,
}

impl Point {
    fn of(change: &Change, at: Duration) -> Self {
        Self {
            instance: change.instance.clone(),
            at,
            elapsed: change.elapsed,
            cpu_seconds: change.counters.cpu_seconds,
            resident_bytes: change.resident_after,
            requests: change.counters.answered(),
            times: change.counters.times(),
        }
    }

    fn join(&mut self, next: &Self) {
        self.at = next.at;
        self.elapsed += next.elapsed;
        self.requests += next.requests;
        self.times.add(&next.times);
        self.cpu_seconds = match (self.cpu_seconds, next.cpu_seconds) {
            (Some(ours), Some(theirs)) => Some(ours + theirs),
            (ours, theirs) => ours.or(theirs),
        };
        self.resident_bytes = match (self.resident_bytes, next.resident_bytes) {
            (Some(ours), Some(theirs)) => Some(ours.max(theirs)),
            (ours, theirs) => ours.or(theirs),
        };
    }
}

#[derive(Debug, Default)]
pub struct Observed {
    pub before: Scrape,
    pub after: Scrape,
    /// The changes between `before` and `after`, accumulated over the scrapes in between.
    pub changes: Changes,
    /// One point per instance for each interval. Adjacent intervals are merged if there are too many.
    pub points: Vec<Vec<Point>>,
    /// Whether the server is an in-process simulator, which shares the memory of this process.
    pub in_process: bool,
    /// Whether the user requested server metrics.
    pub asked: bool,
    /// Whether [`Observer::reset_baseline`] failed, so that the metrics include the setup of the runners.
    pub begins_early: bool,
}

impl Observed {
    /// Replaces the first scrape. Returns `false`, and keeps the first scrape, if the new one is late or covers fewer
    /// instances.
    fn begin_anew(&mut self, scrape: &Scrape, by: Instant) -> bool {
        let before = &self.before;
        let sees_less = scrape.failures.len() > before.failures.len()
            || scrape.samples.len() < before.samples.len();
        // Compare the timestamps of the samples, because unresponsive instances delay the scrape as a whole.
        let is_late = scrape.samples.iter().any(|sample| sample.taken > by);
        self.begins_early = sees_less || is_late;
        if !self.begins_early {
            self.before = scrape.clone();
            self.changes = Changes::default();
            self.points.clear();
        }
        !self.begins_early
    }
}

#[derive(Debug)]
pub struct Observer {
    ready: Option<Receiver<()>>,
    points: Receiver<Vec<Point>>,
    orders: UnboundedSender<Order>,
    thread: JoinHandle<Observed>,
}

#[derive(Debug)]
enum Order {
    /// Replace the first scrape, if the new one completes in time.
    Anew { by: Instant },
    /// Take the last scrape, with an optional timeout.
    Finish(Option<Duration>),
}

impl Observer {
    /// Starts the first scrape in the background and returns immediately. Returns `None` for [`ServerMetrics::Off`].
    pub fn begin(target: &Target, in_process: bool, when: ServerMetrics) -> Option<Self> {
        let every = match when {
            ServerMetrics::Off => return None,
            ServerMetrics::Ends { .. } => None,
            ServerMetrics::Every(every) => Some(every.max(Duration::from_millis(100))),
        };
        let (is_ready, ready) = channel();
        let (point, points) = channel();
        let (orders, received) = unbounded_channel();
        let target = target.clone();
        let asked = when.asked();
        let watch = move || {
            let mut observed = Observed {
                in_process,
                asked,
                ..Observed::default()
            };
            match Waiter::new() {
                Ok(waiter) => {
                    waiter.wait(watch(
                        &target,
                        every,
                        &is_ready,
                        &point,
                        received,
                        &mut observed,
                    ));
                }
                Err(error) => tracing::warn!("cannot scrape server metrics: {error}"),
            }
            observed
        };
        let thread = std::thread::Builder::new()
            .name("server-metrics".to_owned())
            .spawn(watch);
        match thread {
            Ok(thread) => Some(Self {
                ready: Some(ready),
                points,
                orders,
                thread,
            }),
            Err(error) => {
                tracing::warn!("cannot scrape server metrics: {error}");
                None
            }
        }
    }

    /// Waits for the first scrape, which has a timeout. After that, the observer sends only the periodic scrapes, if
    /// any, and the scrapes that the caller triggers.
    pub fn ready(&mut self) {
        if let Some(ready) = self.ready.take() {
            // An error means that the thread has exited, which `finish` handles.
            ready.recv().ok();
        }
    }

    /// Replaces the first scrape once all runners are ready, so that their setup is not counted. If the new scrape
    /// misses the `deadline` or covers fewer instances, the first scrape remains and the report has a finding.
    pub fn anew(&self, by: Instant) {
        self.orders.send(Order::Anew { by }).ok();
    }

    /// Returns the intervals that have ended since the last call.
    pub fn news(&self) -> Vec<Vec<Point>> {
        self.points.try_iter().collect()
    }

    /// Takes the last scrape, with a short timeout if the run is being stopped.
    pub fn finish(mut self, stop: &Stop) -> Observed {
        self.ready();
        let limit = stop.is_stopped().then_some(IN_HASTE);
        self.orders.send(Order::Finish(limit)).ok();
        // If the thread panicked, the panic was already printed. The run continues without server metrics.
        self.thread.join().unwrap_or_default()
    }
}

async fn watch(
    target: &Target,
    every: Option<Duration>,
    is_ready: &Sender<()>,
    news: &Sender<Vec<Point>>,
    mut orders: UnboundedReceiver<Order>,
    observed: &mut Observed,
) {
    let scraper = Scraper::find(target).await;
    observed.before = scraper.scrape().await;
    is_ready.send(()).ok();
    let mut first = Instant::now();
    let mut last = observed.before.clone();
    let mut due = tokio::time::Instant::now();
    let limit = loop {
        // `None` if adding the interval overflows.
        let next = every
            .and_then(|every| due.checked_add(every))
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
            order = orders.recv() => match order {
                Some(Order::Finish(limit)) => break limit,
                Some(Order::Anew { by }) => {
                    let scrape = scraper.scrape().await;
                    if observed.begin_anew(&scrape, by) {
                        first = Instant::now();
                        due = tokio::time::Instant::now();
                        last = scrape;
                    }
                }
                // The observer was dropped.
                None => return,
            },
            () = tick => {
                due = next.unwrap_or(due);
                let Some(look) = shutdown::with_grace(Duration::ZERO, scraper.scrape()).await else {
                    continue;
                };
                let changes = Changes::up_to(&mut last, look);
                if changes.instances.is_empty() {
                    // No instance responded, so the interval is extended.
                    observed.changes.add(&changes);
                    continue;
                }
                let at = first.elapsed();
                let points: Vec<Point> = changes
                    .instances
                    .iter()
                    .map(|change| Point::of(change, at))
                    .collect();
                news.send(points.clone()).ok();
                observed.changes.add(&changes);
                push(&mut observed.points, points);
            }
        }
    };
    if every.is_none() && observed.before.samples.is_empty() {
        // Without a first scrape, there is no baseline for the last scrape.
        return;
    }
    tokio::time::sleep(SETTLE).await;
    let scraper = match limit {
        Some(limit) => scraper.with_deadline(limit),
        None => scraper,
    };
    // Allow more than the scraper's own deadline, which preserves the samples of the instances that have responded.
    let scrape = shutdown::with_grace(IN_HASTE + Duration::from_secs(1), scraper.scrape());
    let Some(after) = scrape.await else {
        return;
    };
    observed.after = after;
    let rest = Changes::between(&last, &observed.after);
    if every.is_some() && !observed.points.is_empty() {
        let at = first.elapsed();
        let points = rest.instances.iter().map(|change| Point::of(change, at));
        push(&mut observed.points, points.collect());
    }
    observed.changes.add(&rest);
}

/// Appends an interval. If there are too many, adjacent intervals are merged, so that the whole run stays covered.
fn push(points: &mut Vec<Vec<Point>>, next: Vec<Point>) {
    points.push(next);
    if points.len() <= MAX_POINTS {
        return;
    }
    let mut joined: Vec<Vec<Point>> = Vec::with_capacity(MAX_POINTS);
    for (number, interval) in points.drain(..).enumerate() {
        match joined.last_mut().filter(|_| number % 2 == 1) {
            None => joined.push(interval),
            Some(before) => {
                for point in interval {
                    match before
                        .iter_mut()
                        .find(|known| known.instance == point.instance)
                    {
                        Some(known) => known.join(&point),
                        None => before.push(point),
                    }
                }
            }
        }
    }
    *points = joined;
}

#[cfg(test)]
mod tests;
