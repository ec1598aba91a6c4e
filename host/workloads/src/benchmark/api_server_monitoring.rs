//! `kperf:benchmark/servers`: the metrics and the readiness of the API servers.
//!
//! A *reading* measures the servers from its first scrape until each call on it. A *checkpoint* is a stored scrape, from
//! which a diagnosis later derives the metrics of a part of the run.

mod readiness_polling;
mod sampler;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kperf_cluster::server_metrics::{Scrape, ScrapeDelta, ScrapeError, Scraper};
use kperf_engine::{StopSignal, config::Target};
use kperf_monitoring::{
    diagnosis::{Load, LoadShares, Window},
    server_metrics::{
        Observations, ServerMetrics, request_labels::SeriesClasses, to_report_metrics,
    },
};
use kperf_report::{Metric, Phase, Severity};
use kperf_results::{
    lower_bound::{LOAD_BEFORE_SCRAPE, UNCOUNTED_LOAD},
    names::code,
    threshold::ThresholdSpec,
};
use kperf_run::Run;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{
        Answered, Bucket, Evaluation, Measure, OpenObserver, Part, ProbeHandle, ReadingHandle,
    },
    failure,
};
use tokio::sync::{Mutex, OnceCell, OwnedSemaphorePermit, Semaphore};

use self::{readiness_polling::Probes, sampler::Sampler};
use super::{
    call_failure::unless_stopped,
    checkpoints::{Checkpoints, RequestLog, Span, overlap, sending_span},
    component_observer::Observers,
    plugin_thresholds::PluginThresholds,
    run_namespace::RunSetup,
    shared::Shared,
};

/// Each open reading holds a copy of all server counters.
const MAX_READINGS: usize = 16;
/// Each checkpoint holds the counters that changed since the previous one.
const MAX_CHECKPOINTS: usize = 1000;
/// Servers count a request when its handler returns, which may be after the client has received the response.
const SETTLE_DELAY: Duration = Duration::from_millis(20);

pub(super) struct ServerMonitoring {
    request_log: Arc<RequestLog>,
    servers: Arc<Servers>,
    classes: Arc<SeriesClasses>,
    targets_simulator: bool,
    stop: StopSignal,
    observers: Observers,
    probes: Probes,
}

impl ServerMonitoring {
    pub(super) fn new(
        run: &Run,
        shared: &Shared,
        setup: &Arc<RunSetup>,
        servers: &Arc<Servers>,
    ) -> Self {
        Self {
            request_log: Arc::clone(&shared.request_log),
            servers: Arc::clone(servers),
            classes: Arc::clone(&run.classes),
            targets_simulator: run.has_own_simulator(),
            stop: shared.session.stop().clone(),
            observers: Observers::new(run, shared, setup),
            probes: Probes::new(shared.session.cluster().client().clone()),
        }
    }

    pub(super) async fn read_servers(&self) -> Result<Box<dyn ReadingHandle>, Failure> {
        let permit = acquire_handle_permit(&self.servers.readings, MAX_READINGS, "readings")?;
        let mode = match self.servers.needs_samples.load(Ordering::Relaxed) {
            true => ServerMetrics::ForThresholds,
            false => ServerMetrics::BeforeAndAfter { explicit: true },
        };
        let observations = Observations {
            before: self.servers.scrape().await?,
            in_process: self.targets_simulator,
            mode,
            ..Observations::default()
        };
        Ok(Box::new(Reading {
            servers: Arc::clone(&self.servers),
            classes: Arc::clone(&self.classes),
            sampler: Sampler::start(self.servers.scraper().await.clone(), observations),
            _permit: permit,
        }))
    }

    pub(super) async fn checkpoint(&self, timeout_ms: u64) -> Result<(), Failure> {
        let servers = Arc::clone(&self.servers);
        if servers.checkpoint_count.fetch_add(1, Ordering::Relaxed) >= MAX_CHECKPOINTS {
            let message = format!("too many checkpoints: the limit is {MAX_CHECKPOINTS}");
            return Err(failure("too-many", message));
        }
        self.request_log.enable();
        let scrape = tokio::spawn(async move {
            // The lock keeps the checkpoints in order, and makes a diagnosis wait for this one.
            let mut checkpoints = servers.checkpoints.lock().await;
            tokio::time::sleep(SETTLE_DELAY).await;
            checkpoints.add(servers.scrape_instances().await);
        });
        // After the timeout, the scrape continues in the background, and the call still succeeds.
        let wait = tokio::time::timeout(Duration::from_millis(timeout_ms), scrape);
        unless_stopped(&self.stop, async {
            wait.await.ok();
            Ok(())
        })
        .await
    }

    pub(super) async fn create_observer(
        &self,
        component: Option<String>,
    ) -> Result<OpenObserver, Failure> {
        self.observers.create(component.as_deref())
    }

    pub(super) async fn probe(&self, every_ms: u64) -> Result<Box<dyn ProbeHandle>, Failure> {
        self.probes.start(every_ms)
    }
}

/// Acquires a permit for one of `max` handles. Fails if all permits are in use.
pub(super) fn acquire_handle_permit(
    permits: &Arc<Semaphore>,
    max: usize,
    handles: &str,
) -> Result<OwnedSemaphorePermit, Failure> {
    let permit = Arc::clone(permits).try_acquire_owned();
    permit.map_err(|_| {
        let message = format!("too many open {handles}: the limit is {max}");
        failure("too-many", message)
    })
}

pub(super) struct Servers {
    target: Target,
    stop: StopSignal,
    thresholds: PluginThresholds,
    /// Empty until the first scrape.
    scraper: OnceCell<Scraper>,
    /// Whether a scrape has searched for the instances behind a load balancer.
    has_searched: AtomicBool,
    readings: Arc<Semaphore>,
    /// Whether new readings scrape in the background.
    needs_samples: AtomicBool,
    checkpoints: Mutex<Checkpoints>,
    /// Includes the checkpoints whose scrape is still running.
    checkpoint_count: AtomicUsize,
}

impl Servers {
    pub(super) fn new(target: Target, stop: StopSignal, thresholds: PluginThresholds) -> Self {
        Self {
            target,
            stop,
            thresholds,
            scraper: OnceCell::new(),
            has_searched: AtomicBool::new(false),
            readings: Arc::new(Semaphore::new(MAX_READINGS)),
            needs_samples: AtomicBool::new(false),
            checkpoints: Mutex::default(),
            checkpoint_count: AtomicUsize::new(0),
        }
    }

    /// Makes later readings take the samples that these thresholds need. A reading does not know its thresholds when it
    /// starts, so a benchmark announces them by evaluating them once.
    pub(super) fn prepare_for(&self, thresholds: &[String]) {
        let needs_samples = thresholds
            .iter()
            .filter_map(|expression| ThresholdSpec::parse_with_optional_limit(expression).ok())
            .any(|spec| spec.needs_server_samples());
        self.needs_samples
            .fetch_or(needs_samples, Ordering::Relaxed);
    }

    /// Returns the servers' metrics between the checkpoints around a part, and the times of those checkpoints.
    pub(super) async fn window(&self, part: Span) -> Result<(Window, Span), Failure> {
        let window = async { Ok(self.checkpoints.lock().await.window(part)) };
        unless_stopped(&self.stop, window).await
    }

    async fn scraper(&self) -> &Scraper {
        self.scraper
            .get_or_init(|| Scraper::discover(&self.target))
            .await
    }

    async fn scrape_instances(&self) -> Scrape {
        let scraper = self.scraper().await;
        if self.has_searched.load(Ordering::Relaxed) {
            return scraper.scrape().await;
        }
        let scrape = scraper.scrape_all_instances().await;
        self.has_searched.store(true, Ordering::Relaxed);
        scrape
    }

    async fn scrape(&self) -> Result<Scrape, Failure> {
        let scrape = async { Ok(self.scrape_instances().await) };
        let scrape = unless_stopped(&self.stop, scrape).await?;
        match scrape.failures.first() {
            Some(failed) if scrape.samples.is_empty() => {
                let code = match failed.error {
                    ScrapeError::Forbidden { .. } => "forbidden",
                    _ => "unreachable",
                };
                Err(failure(
                    code,
                    format!("{}: {}", failed.instance, failed.error),
                ))
            }
            _ => Ok(scrape),
        }
    }
}

/// Measures the servers' activity since the first scrape.
struct Reading {
    servers: Arc<Servers>,
    classes: Arc<SeriesClasses>,
    sampler: Sampler,
    _permit: OwnedSemaphorePermit,
}

impl Reading {
    async fn observations(&self) -> Result<Observations, Failure> {
        let observations = self.sampler.until(self.servers.scrape());
        let observations = unless_stopped(&self.servers.stop, observations).await?;
        if observations.changes.instances.is_empty() {
            let message = "no API server instance was scraped at both the start and the end of the measurement; behind a load balancer, each scrape may \
                           have reached a different instance";
            return Err(failure("unreachable", message));
        }
        Ok(observations)
    }
}

#[async_trait]
impl ReadingHandle for Reading {
    async fn evaluate(
        &self,
        part: Part,
        thresholds: Vec<String>,
    ) -> Result<Vec<Evaluation>, Failure> {
        self.servers.prepare_for(&thresholds);
        let observations = self.observations().await?;
        let mut metrics = to_report_metrics(&observations);
        let (phases, _) = self.servers.thresholds.recorder.part(&part.name);
        let phases = phases.iter().map(|phase| &phase.report);
        let before_scrape = load_ratio_before(&observations.before, phases.clone());
        let load = Load::new(phases, |series| self.classes.key(series));
        let shares = LoadShares::after_late_scrape(&load, &observations.changes, before_scrape);
        metrics.extend(shares.iter().flat_map(LoadShares::metrics));
        if part.is_whole {
            // A server reads its counters at some time during a scrape, so they may lack less than `before_scrape`.
            let uncounted = shares.map_or(0.0, |shares| shares.uncounted_ratio.min(before_scrape));
            metrics.push(Metric::new(LOAD_BEFORE_SCRAPE, before_scrape, "ratio"));
            metrics.push(Metric::new(UNCOUNTED_LOAD, uncounted, "ratio"));
        }
        self.servers
            .thresholds
            .evaluate(&part, &thresholds, metrics)
    }

    async fn measures(&self) -> Result<Vec<Measure>, Failure> {
        let metrics = to_report_metrics(&self.observations().await?);
        Ok(to_measures(metrics))
    }

    async fn answered(&self) -> Result<Vec<Answered>, Failure> {
        let changes = self.observations().await?.changes;
        if !changes.is_complete() {
            let message = "server-side request counts are incomplete: API server instances were added, removed, restarted or \
                           unreachable during the measurement";
            let recorder = &self.servers.thresholds.recorder;
            recorder.add_finding(
                Severity::Warning,
                code::SERVERS_INCOMPLETE,
                message.to_owned(),
            );
        }
        Ok(latency_rows(&changes))
    }
}

/// Returns the largest fraction of a phase's sending time that precedes the scrape. A benchmark may start a reading
/// while its load is already running.
fn load_ratio_before<'a>(scrape: &Scrape, phases: impl Iterator<Item = &'a Phase>) -> f64 {
    let samples = scrape.samples.iter();
    let age = samples.map(|sample| sample.scraped_at.elapsed()).min();
    let before_scrape = (UNIX_EPOCH, SystemTime::now() - age.unwrap_or_default());
    let ratios = phases.map(|phase| overlap(sending_span(phase), before_scrape));
    ratios.fold(0.0, f64::max)
}

pub(super) fn to_measures(metrics: Vec<Metric>) -> Vec<Measure> {
    let measures = metrics.into_iter().map(|metric| Measure {
        name: metric.name,
        labels: metric.labels.into_iter().map(Into::into).collect(),
        value: metric.value,
        unit: metric.unit,
    });
    measures.collect()
}

fn latency_rows(changes: &ScrapeDelta) -> Vec<Answered> {
    let mut rows = Vec::new();
    for (key, requests) in changes.counters().requests {
        for (scope, times) in requests.latencies {
            if times.count() <= 0.0 {
                continue;
            }
            let bounds = times.bounds();
            let buckets = bounds.iter().map(|&(at_most_seconds, count)| Bucket {
                at_most_seconds,
                count: count as u64,
            });
            rows.push(Answered {
                verb: key.verb.clone(),
                group: key.group.clone(),
                resource: key.resource.clone(),
                subresource: key.subresource.clone(),
                scope,
                times: buckets.collect(),
            });
        }
    }
    rows
}
