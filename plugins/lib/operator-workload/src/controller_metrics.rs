//! Reports the controller's CPU, memory, work queue and requests during a measurement. The host scrapes the controller.
//!
//! A metric that the endpoint does not expose is absent from the report, and a warning names it. The label `bound`
//! marks an incomplete value: `at-least` for a lower bound, and `partial` if the direction of the error is unknown.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use kperf_sdk::benchmark::{
    prelude::*,
    servers::{Measure, Observer},
};
use run_result::{component::NAMED_METRICS_PREFIX, observer_measures};
use workload::label;

use crate::{
    activity::{self, Activity, ActivityReader},
    costs,
    file::{Duration, Metrics},
    names::{code, metric},
};

/// A controller counts a request or a reconcile only after the write that ends the measurement.
const SETTLE_MS: u64 = 200;
/// A longer measurement needs a periodic scrape to show its peaks. It has none if it is shorter than the scrape interval.
const MAX_UNSAMPLED_NS: u64 = 1_900_000_000;
/// The first interval of the scrapes while the work queues drain. It grows, because each scrape adds a document to the report.
const DRAIN_POLL_MS: u64 = 1000;

const QUEUE_DEPTH: &str = "workqueue_depth";
const QUEUE_WAIT: &str = "workqueue_queue_duration_seconds";
const QUEUE_RETRIES: &str = "workqueue_retries_total";
pub(crate) const RECONCILES: &str = "controller_runtime_reconcile_total";
const ERRORS: &str = "controller_runtime_reconcile_errors_total";
pub(crate) const REQUESTS: &str = "rest_client_requests_total";
/// The metrics of client-go and controller-runtime, each with the label that names its controller.
const SOURCES: [(&str, Option<&str>); 6] = [
    (QUEUE_DEPTH, Some("name")),
    (QUEUE_WAIT, Some("name")),
    (QUEUE_RETRIES, Some("name")),
    (RECONCILES, Some("controller")),
    (ERRORS, Some("controller")),
    (REQUESTS, None),
];

pub(crate) struct Controller {
    observer: Observer,
    pub(crate) activity: ActivityReader,
    /// Without the query, which may contain a credential.
    pub(crate) address: String,
    interval_ns: u64,
    /// True if the user has named further metrics.
    has_selectors: bool,
    /// The CPU time that one scrape has cost in the latest measurement.
    pub(crate) seconds_per_scrape: Cell<f64>,
    /// Set if the period has ended before the measurement.
    stopped_ns: Cell<Option<u64>>,
    /// The time within the period in which the controller had no load on purpose, such as `idle`.
    pub(crate) pause_ns: Cell<u64>,
    /// The lowest depth of all work queues before a step of a search. Other work may keep it above 0.
    idle_depth: Cell<f64>,
    /// Every step of a search may have the same warnings.
    reported_warnings: RefCell<BTreeSet<String>>,
}

impl Controller {
    /// Validates the endpoint, without sending a request.
    pub(crate) fn new(context: &RunContext, metrics: &Metrics) -> Result<Self, Failure> {
        let interval_ns =
            Duration::Text(metrics.interval.clone()).to_positive_ns("metrics.interval")?;
        let observer =
            create_observer(metrics, metrics.selectors.iter().flatten().cloned(), "work")?;
        let burst_observer = Observer::create(Some(&observe_entry(metrics, []).to_string()))?;
        report_named_metrics(metrics);
        let address = [
            &metrics.url,
            &metrics.service,
            &metrics.pod,
            &metrics.component,
        ]
        .into_iter()
        .find_map(|address| address.as_ref()?.split('?').next());
        Ok(Self {
            observer,
            activity: ActivityReader::new(context, metrics, burst_observer),
            address: address.unwrap_or("its pods").to_owned(),
            interval_ns,
            has_selectors: metrics.selectors.is_some(),
            seconds_per_scrape: Cell::default(),
            stopped_ns: Cell::default(),
            pause_ns: Cell::default(),
            idle_depth: Cell::new(f64::INFINITY),
            reported_warnings: RefCell::default(),
        })
    }

    pub(crate) fn start(&self, part: Option<&str>) -> Result<(), Failure> {
        if part.is_some() {
            self.activity.start_step();
        }
        self.observer.start(part).map_err(|failure| {
            let message = format!(
                "cannot scrape the controller's metrics from {}: {}",
                self.address, failure.message
            );
            Failure::new(failure.code, message)
        })
    }

    /// Waits for the work that outlasts the objects of a search step, such as the garbage collection of their children.
    pub(crate) fn wait_for_queues(&self, timeout_ns: u64) -> Result<(), Failure> {
        let deadline_ns = run::now_ns().saturating_add(timeout_ns);
        let mut interval_ms = DRAIN_POLL_MS;
        while let Some(depth) = self.activity.queue_depth() {
            let is_drained = depth <= self.idle_depth.get();
            if !is_drained && run::now_ns() < deadline_ns {
                run::progress(&format!("waiting for the work queues, depth {depth}"), 0, 0);
                run::sleep(interval_ms)?;
                interval_ms += interval_ms / 4;
                continue;
            }
            if !is_drained {
                let message = "the work queues did not drain within `timeout` after a step, so a later step includes some of its work";
                findings::warning(code::NOT_MEASURED, message);
            }
            self.idle_depth.set(depth);
            break;
        }
        Ok(())
    }

    /// Ends the period before [`Self::finish`] does.
    pub(crate) fn stop(&self) {
        self.observer.stop();
        self.stopped_ns.set(Some(run::now_ns()));
    }

    /// Reports the metrics of a measurement with this many objects. `None` stands for a measurement that ended early,
    /// which has the totals so far and no values per object. Returns the activity of a controller that ran throughout.
    pub(crate) fn finish(
        &self,
        start_ns: u64,
        objects: Option<u64>,
        labels: &[Label],
    ) -> Result<Option<Activity>, Failure> {
        let settled = objects.map_or(Ok(()), |_| run::sleep(SETTLE_MS));
        let objects = objects.filter(|_| settled.is_ok());
        let period_ns = self.stopped_ns.take().unwrap_or_else(run::now_ns) - start_ns;
        let lacks_samples = (MAX_UNSAMPLED_NS..self.interval_ns).contains(&period_ns);
        let seconds = period_ns.saturating_sub(self.pause_ns.take()).max(1) as f64 / 1e9;
        let mut observed = self.observer.finish(Some(objects.unwrap_or(0)));
        // The host omits the last scrape if the run is being stopped, which a sleep of 0 ms detects.
        let is_stale = run::sleep(0).is_err();
        let measures = &mut observed.measures;
        if is_standby(measures) {
            let message = "the scrapes reached a standby replica (leader_election_master_status is 0), so the controller's metrics are omitted; use `metrics.service` to include the leader";
            self.warn_once(findings::warning, message);
            measures.retain(|measure| measure.name == "component_instances");
        }
        let has_failed_scrape = has_failed_scrape(measures);
        if is_stale {
            measures.iter_mut().for_each(mark_stale);
        }
        if !has_failed_scrape {
            costs::report(measures, objects.unwrap_or(0), labels);
            Self::report(measures, lacks_samples || objects.is_none(), labels);
        }
        self.seconds_per_scrape
            .set(costs::seconds_per_scrape(measures));
        let activity = objects
            .filter(|_| !has_failed_scrape && !is_stale)
            .and_then(|objects| self.activity.finish(measures, seconds, objects, labels))
            .filter(|_| !has_restarted(measures));
        measures.retain(|measure| !observer_measures::covers(&measure.name));
        let is_optional = !self.has_selectors && lacks_only_optional_metrics(measures);
        for measure in measures {
            measure.labels.extend_from_slice(labels);
            run::report_metric(&measure.name, measure.value, &measure.unit, &measure.labels);
        }
        for (code, warning) in self.observer.warning_codes().iter().zip(&observed.warnings) {
            match is_optional && *code == code::OBSERVE_MISSING_METRIC {
                true => self.warn_once(findings::detail, warning),
                false => self.warn_once(findings::warning, warning),
            }
        }
        if has_failed_scrape {
            let message =
                "the first or the last scrape failed, so the `controller_*` metrics are omitted";
            self.warn_once(findings::warning, message);
        }
        settled.map(|()| activity)
    }

    pub(crate) fn warn_once(&self, report: fn(&str, &str), message: &str) {
        if self
            .reported_warnings
            .borrow_mut()
            .insert(message.to_owned())
        {
            report(code::CONTROLLER_METRICS, message);
        }
    }

    fn report(measures: &[Measure], lacks_samples: bool, labels: &[Label]) {
        let scraped = |source, statistic| scraped(measures, source, statistic).next();
        let memory = highest(measures, "component_instance_memory", Some("max"));
        let (depth, wait) = (scraped(QUEUE_DEPTH, "max"), scraped(QUEUE_WAIT, "mean"));
        let [retries, reconciles, errors] =
            [QUEUE_RETRIES, RECONCILES, ERRORS].map(|source| scraped(source, "count"));
        for (name, measure, unit) in [
            (metric::CONTROLLER_PEAK_MEMORY, memory, "bytes"),
            (metric::CONTROLLER_PEAK_QUEUE_DEPTH, depth, "count"),
            (metric::CONTROLLER_QUEUE_WAIT, wait, "seconds"),
            (metric::CONTROLLER_QUEUE_RETRIES, retries, "count"),
            (metric::CONTROLLER_RECONCILES, reconciles, "count"),
            (metric::CONTROLLER_RECONCILE_ERRORS, errors, "count"),
        ] {
            let Some(measure) = measure else {
                continue;
            };
            let may_miss_peak = name.starts_with("controller_peak_") && lacks_samples;
            let bound = label_value(measure, "bound").or(may_miss_peak.then_some("at-least"));
            let mut labels = labels.to_vec();
            labels.extend(bound.map(|bound| label("bound", bound)));
            run::report_metric(name, measure.value, unit, &labels);
        }
    }
}

/// The default views show only the scraped metrics that the user has named.
fn report_named_metrics(metrics: &Metrics) {
    let selectors = metrics.selectors.iter().flatten();
    let names = selectors.filter_map(|selector| selector.split('{').next());
    run::report_fact(
        &format!("{NAMED_METRICS_PREFIX}controller"),
        &Value::from_iter(names.map(str::trim)).to_string(),
    );
}

/// Validates the endpoint. The observer scrapes [`SOURCES`] and `selectors`. `costs` names the kind of its periods for the host.
pub(crate) fn create_observer(
    metrics: &Metrics,
    selectors: impl IntoIterator<Item = String>,
    costs: &str,
) -> Result<Observer, Failure> {
    let mut entry = observe_entry(metrics, selectors);
    entry["costs"] = json!(costs);
    Observer::create(Some(&entry.to_string())).map_err(|failure| {
        let key = format!("metrics.{}", failure.find_hint("key").unwrap_or_default());
        Failure::invalid_config(key.trim_end_matches('.'), failure.message)
    })
}

fn observe_entry(metrics: &Metrics, further_selectors: impl IntoIterator<Item = String>) -> Value {
    let mut entry = json!(metrics);
    entry["name"] = json!("controller");
    // In `observe`, a URL without a path stands for `/metrics`.
    if let (Some(url), None) = (&metrics.url, &metrics.path)
        && has_only_host(url)
    {
        entry["url"] = json!(format!("{url}/"));
    }
    // `pods` without `port` has no endpoint to scrape: only CPU and memory are read, from the kubelets.
    if metrics.pods.is_none() || metrics.port.is_some() {
        let selectors = SOURCES.map(|(name, label)| match (label, &metrics.controller) {
            (Some(label), Some(controller)) => format!("{name}{{{label}={controller:?}}}"),
            _ => name.to_owned(),
        });
        entry["metrics"] = selectors.into_iter().chain(further_selectors).collect();
        entry["groups"] = activity::groups();
    }
    entry
}

/// True for `http://host:8080`, whose only slashes are those after the scheme.
fn has_only_host(url: &str) -> bool {
    url.matches(['/', '?']).count() == 2
}

/// Few controllers expose all [`SOURCES`]. If an endpoint has no metric of a controller, its address or the name of the
/// controller is probably wrong.
fn lacks_only_optional_metrics(measures: &[Measure]) -> bool {
    let is_exposed = |name| {
        measures
            .iter()
            .any(|measure| label_value(measure, "metric") == Some(name))
    };
    let has_controller = SOURCES
        .iter()
        .any(|&(name, label)| label.is_some() && is_exposed(name));
    let has_usage = highest(measures, "component_cpu_time", None).is_some();
    has_controller && has_usage && !SOURCES.iter().all(|&(name, _)| is_exposed(name))
}

pub(crate) fn is_standby(measures: &[Measure]) -> bool {
    let leader = highest(measures, "component_leader", None);
    leader.is_some_and(|leader| leader.value == 0.0 || is_bound(leader))
}

/// The objects have then waited for the restart, which no figure of a work queue shows.
fn has_restarted(measures: &[Measure]) -> bool {
    let restarts = highest(measures, "component_restarts", None);
    restarts.is_some_and(|restarts| restarts.value > 0.0) || run::planned_restart().is_some()
}

/// The number of restarts is a bound only if the first or the last scrape failed.
pub(crate) fn has_failed_scrape(measures: &[Measure]) -> bool {
    highest(measures, "component_restarts", None).is_some_and(is_bound)
}

/// Returns one statistic of each selector of a scraped metric.
pub(crate) fn scraped<'a>(
    measures: &'a [Measure],
    source: &'a str,
    statistic: &'a str,
) -> impl Iterator<Item = &'a Measure> {
    measures.iter().filter(move |measure| {
        label_value(measure, "metric") == Some(source)
            && label_value(measure, "statistic") == Some(statistic)
    })
}

pub(crate) fn highest<'a>(
    measures: &'a [Measure],
    name: &str,
    statistic: Option<&str>,
) -> Option<&'a Measure> {
    measures
        .iter()
        .filter(|measure| measure.name == name && label_value(measure, "statistic") == statistic)
        .max_by(|a, b| a.value.total_cmp(&b.value))
}

/// Labels a value that lacks the time since the last periodic scrape.
fn mark_stale(measure: &mut Measure) {
    let bound = match (measure.name.as_str(), label_value(measure, "statistic")) {
        ("component_cpu_time" | "component_restarts" | "component_oom_kills", _)
        | (_, Some("count" | "max")) => "at-least",
        (name, None) if !name.contains("_per_") => return,
        _ => "partial",
    };
    let is_compatible = label_value(measure, "bound").is_none_or(|other| other == bound);
    let bound = if is_compatible { bound } else { "partial" };
    measure.labels.retain(|label| label.key != "bound");
    measure.labels.push(label("bound", bound));
}

fn is_bound(measure: &Measure) -> bool {
    label_value(measure, "bound").is_some()
}

pub(crate) fn label_value<'a>(measure: &'a Measure, key: &str) -> Option<&'a str> {
    let label = measure.labels.iter().find(|label| label.key == key)?;
    Some(&label.value)
}
