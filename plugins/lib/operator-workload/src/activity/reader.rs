//! Reads a controller's activity from the metrics of client-go and controller-runtime, and reports its active queues.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use kperf_formats::report_names::LOCAL_CONTROL_PLANE_LABEL;
use kperf_sdk::benchmark::{
    prelude::*,
    servers::{Measure, Observer, Reading},
};
use run_result::{
    names::metric as observed,
    observer_measures::{GROUP_MEASURE, SATURATION_MEASURE},
};
use workload::label;

use super::{Activity, ApiTime, Queue};
use crate::{
    controller_metrics::{RECONCILES, REQUESTS, highest, label_value},
    file::Metrics,
    names::metric,
};

const ADDS: &str = "workqueue_adds_total";
const DEPTH: &str = "workqueue_depth";
const QUEUED: &str = "workqueue_queue_duration_seconds";
const WORK: &str = "workqueue_work_duration_seconds";
const UNFINISHED: &str = "workqueue_unfinished_work_seconds";
const RETRIES: &str = "workqueue_retries_total";
const MAX_WORKERS: &str = "controller_runtime_max_concurrent_reconciles";
/// Includes the wait for the rate limiter.
const REQUEST_TIME: &str = "rest_client_request_duration_seconds";
const LIMITER_TIME: &str = "rest_client_rate_limiter_duration_seconds";
const GOMAXPROCS: &str = "go_sched_gomaxprocs_threads";

/// No reconcile waits for these requests.
const BACKGROUND_RESOURCES: [&str; 2] = ["events", "leases"];
/// kube-controller-manager has dozens of queues, most of which have nothing to do with the objects.
const MIN_ADDS_PER_OBJECT: f64 = 0.25;
const MIN_BUSY_WORKERS: f64 = 0.05;
/// A queue with a lower share of the time in reconciles only passes events on.
const MIN_WORK_SHARE: f64 = 0.005;
/// The controller may send a few requests to other servers.
const MAX_UNSEEN_SHARE: f64 = 0.1;
const MAX_REPORTED_QUEUES: usize = 16;

/// For the key `groups` of an observer.
pub(crate) fn groups() -> Value {
    let groups: [(&str, &[&str]); 12] = [
        (ADDS, &["name"]),
        (QUEUED, &["name"]),
        (WORK, &["name"]),
        (UNFINISHED, &["name"]),
        (RETRIES, &["name"]),
        (DEPTH, &[]),
        (RECONCILES, &["controller", "result"]),
        (MAX_WORKERS, &["controller"]),
        (REQUESTS, &["method", "code"]),
        (REQUEST_TIME, &[]),
        (LIMITER_TIME, &[]),
        (GOMAXPROCS, &[]),
    ];
    let groups = groups.into_iter();
    groups
        .map(|(metric, by)| json!({"metric": metric, "by": by}))
        .collect()
}

pub(crate) struct ActivityReader {
    selected_queue: Option<String>,
    /// A URL does not reveal the CPU limit of its container. A local control plane runs no containers.
    may_have_cpu_limit: bool,
    /// False once the audit log or the client's metrics have shown the API server's time.
    needs_server_metrics: Cell<bool>,
    servers: RefCell<Option<Reading>>,
    burst_observer: Observer,
}

impl ActivityReader {
    pub(crate) fn new(context: &RunContext, metrics: &Metrics, burst_observer: Observer) -> Self {
        let is_local = context.label(LOCAL_CONTROL_PLANE_LABEL).is_some();
        Self {
            selected_queue: metrics.controller.clone(),
            may_have_cpu_limit: metrics.url.is_some() && !is_local,
            needs_server_metrics: Cell::new(true),
            servers: RefCell::default(),
            burst_observer,
        }
    }

    /// A flow starts again after its warm-up. It keeps its reading, because a scrape would delay the arrivals.
    pub(crate) fn start_step(&self) {
        if self.needs_server_metrics.take() {
            self.servers.replace(Reading::start().ok());
        }
    }

    /// The remaining writes have no rate limit and no latency, so the time that they wait in the queues must not count.
    pub(crate) fn start_unmeasured_burst(&self) {
        // No load has this name, so no threshold applies. The main observer reports an unreachable controller.
        self.burst_observer.start(Some("unmeasured deletes")).ok();
    }

    /// Returns the number of items in all work queues now, or `None` if the scrape does not show it.
    pub(crate) fn queue_depth(&self) -> Option<f64> {
        self.burst_observer.start(Some("between steps")).ok()?;
        let measures = self.burst_observer.finish(Some(0)).measures;
        total(Sums(&measures).of(DEPTH, ""))
    }

    /// Reports the active queues. Returns `None` if the controller has no metrics of work queues.
    pub(crate) fn finish(
        &self,
        measures: &[Measure],
        seconds: f64,
        objects: u64,
        labels: &[Label],
    ) -> Option<Activity> {
        let burst = self.burst_observer.finish(Some(0)).measures;
        let sums = Sums(measures);
        let names = sums
            .of(WORK, "_count")
            .filter_map(|sum| label_value(sum, "name"));
        let queues = BTreeSet::from_iter(names)
            .into_iter()
            .map(|name| self.queue(sums, Sums(&burst), name));
        let mut queues = Vec::from_iter(queues);
        if queues.is_empty() || objects == 0 {
            return None;
        }
        queues.sort_by(|a, b| b.total_seconds().total_cmp(&a.total_seconds()));
        let is_failure =
            |code: &str| matches!(code, "409" | "429" | "<error>") || code.starts_with('5');
        let failed =
            (sums.of(REQUESTS, "")).filter(|sum| label_value(sum, "code").is_some_and(is_failure));
        let scrape_cpu = sums
            .measure(observed::COMPONENT_SCRAPE_CPU_TIME)
            .unwrap_or(0.0);
        let requests = total(sums.of(REQUESTS, ""));
        let api_time = sums.audited_api_time().or_else(|| sums.client_api_time());
        self.needs_server_metrics.set(api_time.is_none());
        let activity = Activity {
            seconds,
            objects: objects as f64,
            queues,
            cpu_seconds: (sums.measure(observed::COMPONENT_CPU_TIME))
                .map(|cpu| (cpu - scrape_cpu).max(0.0)),
            cores: sums.usable_cores(),
            may_have_cpu_limit: self.may_have_cpu_limit,
            requests,
            failed_requests: total(failed).unwrap_or(0.0),
            limiter_seconds: total(sums.of(LIMITER_TIME, "_sum")),
            api_time: api_time.or_else(|| self.max_api_time(requests)),
            machine_saturation: sums.measure(SATURATION_MEASURE).unwrap_or(0.0),
        };
        report(&activity, labels);
        Some(activity)
    }

    /// controller-runtime names a queue after its controller.
    fn queue(&self, sums: Sums<'_>, burst: Sums<'_>, name: &str) -> Queue {
        let of_queue = |metric, suffix| sums.of_queue(metric, suffix, name);
        let measured =
            |suffix| (of_queue(QUEUED, suffix) - burst.of_queue(QUEUED, suffix, name)).max(0.0);
        let mean_wait = measured("_sum") / measured("_count").max(1.0);
        let of_controller = |metric| {
            (sums.of(metric, "")).filter(|sum| label_value(sum, "controller") == Some(name))
        };
        let has_backoff =
            |sum: &&Measure| matches!(label_value(sum, "result"), Some("error" | "requeue"));
        Queue {
            name: name.to_owned(),
            is_selected: (self.selected_queue.as_ref()).is_none_or(|selected| selected == name),
            adds: of_queue(ADDS, ""),
            queued_seconds: mean_wait * of_queue(QUEUED, "_count"),
            reconciles: of_queue(WORK, "_count"),
            work_seconds: of_queue(WORK, "_sum"),
            unfinished_seconds: of_queue(UNFINISHED, ""),
            retries: of_queue(RETRIES, ""),
            failed_reconciles: total(of_controller(RECONCILES).filter(has_backoff)),
            max_workers: total(of_controller(MAX_WORKERS)),
        }
    }

    /// The servers' metrics do not name the client. At worst, the slowest requests of all clients were the controller's.
    /// If it does not count its requests, they all were.
    fn max_api_time(&self, requests: Option<f64>) -> Option<ApiTime> {
        let mut buckets = Vec::new();
        for kind in self.servers.take()?.answered().ok()? {
            if matches!(kind.verb.as_str(), "WATCH" | "CONNECT") || kind.resource.is_empty() {
                continue;
            }
            let mut faster = 0;
            for bucket in kind.times {
                buckets.push((
                    bucket.at_most_seconds,
                    bucket.count.saturating_sub(faster) as f64,
                ));
                faster = bucket.count;
            }
        }
        buckets.retain(|(_, count)| *count > 0.0);
        buckets.sort_by(|(a, _), (b, _)| b.total_cmp(a));
        let requests = requests.unwrap_or_else(|| buckets.iter().map(|(_, count)| count).sum());
        let (mut seconds, mut remaining) = (0.0, requests);
        for (limit, count) in buckets {
            seconds += limit * count.min(remaining);
            remaining -= count.min(remaining);
        }
        let is_complete = requests > 0.0 && remaining <= MAX_UNSEEN_SHARE * requests;
        (is_complete && seconds.is_finite()).then_some(ApiTime {
            seconds,
            requests,
            is_upper_bound: true,
        })
    }
}

fn report(activity: &Activity, labels: &[Label]) {
    let is_active = |queue: &&Queue| {
        let follows_objects =
            queue.adds.max(queue.reconciles) >= MIN_ADDS_PER_OBJECT * activity.objects;
        let work_seconds: f64 = activity
            .selected_queues()
            .map(|queue| queue.work_seconds)
            .sum();
        follows_objects && queue.work_seconds >= MIN_WORK_SHARE * work_seconds
            || activity.busy_workers(queue) >= MIN_BUSY_WORKERS
    };
    for queue in (activity.selected_queues().filter(is_active)).take(MAX_REPORTED_QUEUES) {
        let labels = [labels, &[label("queue", &queue.name)]].concat();
        let mean = |seconds| (queue.reconciles > 0.0).then_some(seconds);
        for (name, value, unit) in [
            (
                metric::QUEUE_ADDS,
                Some(queue.adds / activity.seconds),
                "per-second",
            ),
            (metric::QUEUE_WAIT, mean(queue.mean_wait()), "seconds"),
            (metric::QUEUE_WORK, mean(queue.mean_work()), "seconds"),
            (
                metric::QUEUE_BUSY_WORKERS,
                Some(activity.busy_workers(queue)),
                "count",
            ),
            (metric::QUEUE_MAX_WORKERS, queue.max_workers, "count"),
        ] {
            if let Some(value) = value {
                run::report_metric(name, value, unit, &labels);
            }
        }
    }
    if let Some((seconds, requests)) = activity.limiter_seconds.zip(activity.requests) {
        let mean = seconds / requests.max(1.0);
        run::report_metric(
            metric::CONTROLLER_RATE_LIMITER_WAIT,
            mean,
            "seconds",
            labels,
        );
    }
}

#[derive(Clone, Copy)]
struct Sums<'a>(&'a [Measure]);

impl<'a> Sums<'a> {
    /// Returns the sums of a group. `suffix` selects the `_sum` or the `_count` of a histogram.
    fn of(self, metric: &'static str, suffix: &'static str) -> impl Iterator<Item = &'a Measure> {
        self.named(GROUP_MEASURE).filter(move |sum| {
            label_value(sum, "metric").and_then(|name| name.strip_prefix(metric)) == Some(suffix)
        })
    }

    fn of_queue(self, metric: &'static str, suffix: &'static str, queue: &str) -> f64 {
        let own = (self.of(metric, suffix)).filter(|sum| label_value(sum, "name") == Some(queue));
        total(own).unwrap_or(0.0)
    }

    /// The limits are sums over the replicas, but a standby cannot lend its cores to the leader.
    fn usable_cores(self) -> Option<f64> {
        let limit =
            (self.measure(observed::COMPONENT_CPU_LIMIT)).or(total(self.of(GOMAXPROCS, "")))?;
        let instances = self
            .measure(observed::COMPONENT_INSTANCES)
            .unwrap_or(1.0)
            .max(1.0);
        let [all, busiest] = [observed::COMPONENT_CPU, observed::COMPONENT_INSTANCE_CPU]
            .map(|name| highest(self.0, name, Some("mean")).map_or(0.0, |cpu| cpu.value));
        let working_instances = if busiest > 0.0 { all / busiest } else { 1.0 };
        Some(limit / instances * working_instances.clamp(1.0, instances))
    }

    fn named(self, name: &'static str) -> impl Iterator<Item = &'a Measure> {
        self.0.iter().filter(move |measure| measure.name == name)
    }

    fn measure(self, name: &'static str) -> Option<f64> {
        self.named(name).next().map(|measure| measure.value)
    }

    fn audited_api_time(self) -> Option<ApiTime> {
        let is_awaited = |row: &&Measure| {
            let resource = label_value(row, "resource").unwrap_or_default();
            label_value(row, "verb") != Some("watch") && !BACKGROUND_RESOURCES.contains(&resource)
        };
        Some(ApiTime {
            seconds: total(self.named("component_request_time").filter(is_awaited))?,
            requests: total(self.named(observed::COMPONENT_REQUESTS).filter(is_awaited))?,
            is_upper_bound: false,
        })
    }

    fn client_api_time(self) -> Option<ApiTime> {
        let seconds = total(self.of(REQUEST_TIME, "_sum"))? - total(self.of(LIMITER_TIME, "_sum"))?;
        Some(ApiTime {
            seconds: seconds.max(0.0),
            requests: total(self.of(REQUEST_TIME, "_count"))?,
            is_upper_bound: false,
        })
    }
}

/// Returns `None` without measures, because a metric that the endpoint lacks is unknown.
fn total<'a>(measures: impl Iterator<Item = &'a Measure>) -> Option<f64> {
    measures.map(|measure| measure.value).reduce(|a, b| a + b)
}
