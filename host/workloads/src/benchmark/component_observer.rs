//! `servers.observer`: the user's components, or one that the plugin names, over the periods that the plugin chooses.
//!
//! A *component* is a program, such as etcd, whose CPU, memory and metrics are scraped. A period may belong to a *part*, a
//! named section of the benchmark. *Single requests* are those of the plugin outside its loads and bulk operations.

mod local_listener;
mod plugin_component;

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_engine::{StopSignal, config::Target};
use kperf_monitoring::{
    observe::{CostSources, Observed, Observer, Period, ScrapePause, ScrapeRegistry, Work},
    server_metrics::request_labels::SeriesClasses,
};
use kperf_process::shutdown::Shutdown;
use kperf_report::{Finding, Severity};
use kperf_results::local_processes::alias_key;
use kperf_run::Run;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Observation, ObserverHandle, OpenObserver},
    failure,
};
use parking_lot::Mutex;
use run_result::time_series::DOCUMENT_NAME;
use serde_json::Value;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use self::plugin_component::{ComponentResolver, CostMode, ResolvedEntry};
use super::{
    api_server_monitoring::{acquire_handle_permit, to_measures},
    call_failure::unless_stopped,
    measured_work::WorkTracker,
    plugin_thresholds::PluginThresholds,
    result_recorder::Recorder,
    run_namespace::RunSetup,
    shared::Shared,
};

const MAX_OBSERVERS: usize = 16;
/// How long a plugin's component may be unreachable at the start of a period.
const BASELINE_TIMEOUT: Duration = Duration::from_secs(6);
/// The load of a part may already be running, so a slow component must not delay the plugin.
const PART_BASELINE_WAIT: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_millis(500);

enum Components {
    None,
    User(Arc<kperf_run::Observation>),
    Plugin(Box<PluginComponent>),
}

struct PluginComponent {
    target: Target,
    entry: ResolvedEntry,
    costs: CostSources,
    shutdown: Shutdown,
    /// Held during an idle period.
    pauses: Vec<ScrapePause>,
}

struct PluginObserver {
    components: Components,
    /// The open period, and the number of phases that had ended before it.
    period: Option<(Period, usize)>,
    part: Option<String>,
    warning_codes: Vec<String>,
    single_requests: Arc<Mutex<Work>>,
    /// The values of `single_requests` at the start and at the end of the period.
    single_request_bounds: (Work, Option<Work>),
    thresholds: PluginThresholds,
    classes: Arc<SeriesClasses>,
    stop: StopSignal,
    _permit: OwnedSemaphorePermit,
}

/// Creates the observers of a plugin.
pub(super) struct Observers {
    work: Arc<WorkTracker>,
    permits: Arc<Semaphore>,
    resolver: ComponentResolver,
    is_dry_run: bool,
    target: Target,
    observation: Option<Arc<kperf_run::Observation>>,
    scrapes: ScrapeRegistry,
    /// The requests of the controller of an operator file.
    audit_log: Option<PathBuf>,
    thresholds: PluginThresholds,
    classes: Arc<SeriesClasses>,
    stop: StopSignal,
    shutdown: Shutdown,
}

impl Observers {
    pub(super) fn new(run: &Run, shared: &Shared, setup: &Arc<RunSetup>) -> Self {
        // No grant covers reading the audit log, or pausing the scrapes of the user's components.
        let is_trusted = shared.benchmark.plugin.is_trusted();
        let control_plane = run.target.control_plane().filter(|_| is_trusted);
        Self {
            work: Arc::clone(&shared.work),
            permits: Arc::new(Semaphore::new(MAX_OBSERVERS)),
            resolver: ComponentResolver::new(shared, setup),
            is_dry_run: shared.benchmark.is_dry_run(),
            target: run.target.server.clone(),
            observation: shared.observation.clone(),
            scrapes: (shared.observation.as_ref())
                .filter(|_| is_trusted)
                .map(|observation| observation.observer.scrapes().clone())
                .unwrap_or_default(),
            audit_log: control_plane.and_then(|plane| plane.audit_log()),
            thresholds: shared.thresholds.clone(),
            classes: Arc::clone(&run.classes),
            stop: shared.session.stop().clone(),
            shutdown: run.target.shutdown.clone(),
        }
    }

    pub(super) fn create(&self, entry: Option<&str>) -> Result<OpenObserver, Failure> {
        let permit = acquire_handle_permit(&self.permits, MAX_OBSERVERS, "observers")?;
        let entry = entry.map(|entry| self.resolver.resolve(entry));
        let components = match (entry.transpose()?, &self.observation) {
            (Some(entry), _) if !self.is_dry_run => Components::Plugin(Box::new(PluginComponent {
                target: self.target.clone(),
                costs: CostSources {
                    scrapes: self.scrapes.clone(),
                    reports_scrapes: entry.costs.is_some(),
                    audit_log: entry.costs.and(self.audit_log.clone()),
                },
                entry,
                shutdown: self.shutdown.clone(),
                pauses: Vec::new(),
            })),
            (None, Some(observation)) => Components::User(Arc::clone(observation)),
            _ => Components::None,
        };
        Ok(Box::new(PluginObserver {
            components,
            period: None,
            part: None,
            warning_codes: Vec::new(),
            single_requests: Arc::clone(&self.work.single_requests),
            single_request_bounds: Default::default(),
            thresholds: self.thresholds.clone(),
            classes: Arc::clone(&self.classes),
            stop: self.stop.clone(),
            _permit: permit,
        }))
    }
}

impl Components {
    fn deducts_scrapes(&self) -> bool {
        matches!(self, Self::Plugin(component) if component.entry.costs == Some(CostMode::Work))
    }

    fn resume_scrapes(&mut self) {
        if let Self::Plugin(component) = self {
            component.pauses.clear();
        }
    }

    async fn open(&mut self, is_part: bool) -> Result<Option<Period>, Failure> {
        let component = match self {
            Self::None => return Ok(None),
            Self::User(observation) if is_part => {
                let period = observation.observer.start_period(Instant::now());
                let baseline = period.wait_for_baseline();
                timeout(PART_BASELINE_WAIT, baseline).await.ok();
                return Ok(Some(period));
            }
            Self::User(observation) => return Ok(Some(observation.observer.open().await)),
            Self::Plugin(component) => component,
        };
        let (specs, costs) = (&component.entry.specs, &component.costs);
        let observer =
            Observer::start_with_costs(&component.target, specs, &component.shutdown, costs)
                .map_err(|error| failure("failed", format!("{error:#}")))?;
        let pauses =
            (component.entry.costs == Some(CostMode::Idle)).then(|| observer.pause_scrapes());
        let deadline = Instant::now() + BASELINE_TIMEOUT;
        // `first` stays open, so it also receives the readings of each retry.
        let first = observer.open().await;
        let mut retry = None;
        while !first.has_readings() {
            if Instant::now() > deadline {
                return Err(failure("unreachable", no_data_reason(&first)));
            }
            tokio::time::sleep(RETRY_DELAY).await;
            retry = Some(observer.open().await);
        }
        component.pauses = pauses.unwrap_or_default();
        Ok(Some(retry.unwrap_or(first)))
    }
}

/// Uses the series of the objects that the plugin has reported so far.
fn report_growth(observed: &mut Observed, recorder: &Recorder) {
    let (metrics, warnings) = observed.take_growth(&recorder.timeline());
    for metric in metrics {
        recorder.add_metric(metric.name, metric.value, metric.unit, metric.labels);
    }
    for warning in warnings {
        recorder.add_finding(Severity::Warning, &warning.code, warning.message);
    }
}

fn no_data_reason(period: &Period) -> String {
    let findings = period.results_so_far(Work::default()).findings;
    Vec::from_iter(findings.into_iter().map(|finding| finding.message)).join("; ")
}

impl PluginObserver {
    /// Call this once the component has responded, because a started program opens its port only then.
    fn record_aliases(&self) {
        let Components::Plugin(component) = &self.components else {
            return;
        };
        let thresholds = &self.thresholds;
        for spec in &component.entry.specs {
            if let Some(process) = local_listener::find(spec, &thresholds.planned.components) {
                let process = Value::from(process).to_string();
                thresholds.recorder.set_fact(alias_key(&spec.name), process);
            }
        }
    }
}

#[async_trait]
impl ObserverHandle for PluginObserver {
    async fn start(&mut self, part: Option<String>) -> Result<(), Failure> {
        self.period = None;
        self.part.clone_from(&part);
        let opening = self.components.open(part.is_some());
        if let Some(period) = unless_stopped(&self.stop, opening).await? {
            self.record_aliases();
            let (thresholds, start) = (self.thresholds.live.clone(), Instant::now());
            period.on_round(move |metrics| {
                let _ = thresholds.observe_components(metrics, part.as_deref(), start.elapsed());
            });
            self.single_request_bounds = (*self.single_requests.lock(), None);
            self.period = Some((period, self.thresholds.recorder.with_phases(<[_]>::len)));
        }
        Ok(())
    }

    fn stop(&mut self) {
        if let Some((period, _)) = &self.period {
            period.stop();
        }
        let (_, end) = &mut self.single_request_bounds;
        end.get_or_insert(*self.single_requests.lock());
    }

    async fn finish(&mut self, objects: Option<u64>) -> Observation {
        if let (Components::User(observation), None, Some(_)) =
            (&self.components, &self.part, objects)
        {
            // For the user's components and no part, the count also applies to the results of the whole run.
            *observation.objects.lock() = objects;
        }
        self.stop();
        let recorder = &self.thresholds.recorder;
        let mut observed = Observed::default();
        if let Some((period, earlier_phases)) = self.period.take() {
            let mut work = recorder.with_phases(|phases| {
                let phases = phases.iter().skip(earlier_phases);
                kperf_run::count_work(phases.flat_map(|phase| &phase.report.series), &self.classes)
            });
            if let (start, Some(end)) = self.single_request_bounds {
                work.requests += end.requests - start.requests;
                work.objects += end.objects - start.objects;
            }
            work.objects = objects.unwrap_or(work.objects);
            let deducts_scrapes = self.components.deducts_scrapes();
            let results = async {
                if deducts_scrapes {
                    period.deduct_scrapes().await;
                }
                Ok(period.results(work).await)
            };
            let results = unless_stopped(&self.stop, results).await;
            observed = results.unwrap_or_else(|_| period.results_so_far(work));
            if matches!(self.components, Components::Plugin(..)) {
                let timeline = serde_json::to_string(&observed.timeline).unwrap_or_default();
                recorder.add_document(DOCUMENT_NAME.to_owned(), [], timeline);
                if self.part.is_none() {
                    report_growth(&mut observed, recorder);
                }
            }
        }
        self.components.resume_scrapes();
        let is_note = |finding: &mut Finding| finding.severity == Severity::Info.as_str();
        for note in observed.findings.extract_if(.., is_note) {
            // The run reports the notes about the user's components.
            if matches!(
                (&self.components, &self.part),
                (Components::Plugin(..), None)
            ) {
                recorder.add_finding(Severity::Info, &note.code, note.message);
            }
        }
        let warnings = observed.findings.into_iter();
        let (codes, warnings) = warnings
            .map(|finding| (finding.code, finding.message))
            .unzip();
        self.warning_codes = codes;
        Observation {
            measures: to_measures(observed.metrics),
            warnings,
        }
    }

    fn warning_codes(&self) -> Vec<String> {
        self.warning_codes.clone()
    }
}
