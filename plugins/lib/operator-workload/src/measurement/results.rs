//! Reports the metrics of a measurement, and sums up the results of its classes.

use kperf_sdk::benchmark::prelude::*;

use super::{Params, arrival_stats::ArrivalStats};
use crate::{
    OperatorWorkload,
    activity::Activity,
    bottleneck::{ControllerResults, Delay},
    class_results::{ClassResults, Completions},
    latencies::MeanLatency,
    names::{code, metric},
    object::Write,
    problems::{Context, Problem},
};

/// Apart from the latencies, these results show that objects have waited.
const DELAY_METRICS: [&str; 7] = [
    metric::RECONCILE_THROUGHPUT.as_str(),
    metric::OBJECTS_UNFINISHED.as_str(),
    metric::BACKLOG_PEAK.as_str(),
    metric::BACKLOG_GROWTH.as_str(),
    metric::CONTROLLER_QUEUE_WAIT.as_str(),
    metric::CONTROLLER_PEAK_QUEUE_DEPTH.as_str(),
    metric::QUEUE_WAIT.as_str(),
];
/// A backlog grows if it gains this share of the arrivals.
const MIN_GROWTH_RATIO: f64 = 0.05;

/// The result of one measurement. The latencies and metrics are in the report.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// `None` if no object arrived.
    pub creates: Option<BulkOutcome>,
    /// The mean rate at which the creates were scheduled.
    pub offered_rate: f64,
    pub planned: u64,
    pub failed: u64,
    pub unfinished: u64,
    /// The objects that failed, did not finish, or both.
    pub incomplete: u64,
    /// Empty if the controller reconciled every change.
    pub problems: Vec<Problem>,
    /// Set if the creates were not sent as planned: the reason and the remedy.
    pub undelivered: Option<String>,
    /// One sentence for each write or idle period whose changes the watch did not show.
    pub unobserved: Vec<String>,
    /// In a search, one sentence for each backlog that grows.
    pub growing_backlogs: Vec<String>,
    pub completions: Vec<Completions>,
    pub means: Vec<MeanLatency>,
    /// The growth of the backlog during the arrivals, in objects per second.
    pub(super) backlog_growth: f64,
    /// True if objects have timed out in a write whose goal no object of their class has reached.
    pub(super) has_unreached_goal: bool,
    /// `None` without the metrics of the controller's work queues.
    pub(super) activity: Option<Activity>,
    /// The mean service time of the creates.
    pub(super) create_seconds: f64,
    /// The search step that `activity` describes.
    pub(super) step: Option<String>,
    /// True if a threshold ended the step of a search early.
    pub is_aborted: bool,
    /// The threshold without an abort whose failure has ended the creates of a search step.
    pub stopped_by: Option<String>,
    /// The indices of the classes with objects that timed out, on which the controller may still work.
    pub backlogged_classes: Vec<usize>,
}

impl Measurement {
    /// True if the threshold fails when objects wait too long.
    pub fn limits_delay(&self, threshold: &str) -> bool {
        let latencies = self.means.iter().map(|mean| mean.name.as_str());
        (latencies.chain(DELAY_METRICS)).any(|name| thresholds::is_on(threshold, name))
    }

    pub fn is_backlog_growing(&self) -> bool {
        self.offered_rate > 0.0 && self.backlog_growth > MIN_GROWTH_RATIO * self.offered_rate
    }

    /// True if a latency has exceeded the limit of a threshold with a window, so that a window may have failed.
    pub(crate) fn exceeds_window_limit(&self, threshold: &str) -> bool {
        let limit =
            thresholds::latency_bound(threshold).filter(|_| thresholds::has_options(threshold));
        let mut subjects =
            (self.means.iter()).filter(|mean| thresholds::is_on(threshold, &mean.name));
        limit.is_some_and(|limit| subjects.any(|mean| mean.max_seconds > limit))
    }

    /// The latencies describe the controller only if the watch has shown all of its changes.
    pub(super) fn add_controller(&mut self, params: Params<'_>, activity: Activity) {
        let creates = params.step_name().unwrap_or(Write::Create.verb());
        let service = thresholds::evaluate(creates, &[], &["service mean"]).ok();
        let service = service.and_then(|evaluation| *evaluation.values.first()?);
        self.create_seconds = service.unwrap_or(0.0);
        self.step = params.step_name().map(str::to_owned);
        self.activity = self.unobserved.is_empty().then_some(activity);
    }

    /// Selects the writes whose latencies have failed these thresholds. Without such thresholds, it omits only the deletes, which
    /// often wait for a grace period.
    pub fn controller_results(
        &self,
        workload: &OperatorWorkload,
        failed: &[String],
    ) -> Option<ControllerResults> {
        let has_failed = |mean: &&MeanLatency| {
            failed
                .iter()
                .any(|threshold| thresholds::is_on(threshold, &mean.name))
        };
        let mut verbs = Vec::from_iter(self.means.iter().filter(has_failed).map(|mean| mean.verb));
        if verbs.is_empty() {
            verbs = vec![Write::Create.verb(), Write::Update.verb()];
        }
        let latencies =
            Vec::from_iter((self.means.iter().filter(|mean| verbs.contains(&mean.verb))).cloned());
        let unfinished = (self.unfinished, workload.timeout_ns as f64 / 1e9);
        let mut delay = Delay::new(&latencies, self.planned, unfinished, self.create_seconds);
        delay.has_unreached_goal = self.has_unreached_goal;
        Some(ControllerResults {
            activity: self.activity.clone()?,
            delay,
            step: self.step.clone(),
        })
    }

    /// Adds the results of a class, and reports its distributions.
    pub(super) fn add_class(
        &mut self,
        workload: &OperatorWorkload,
        (index, results): (usize, ClassResults<'_>),
        is_cut_short: bool,
    ) -> Result<(), Failure> {
        let context = Context {
            class: results.class,
            total: results.planned(Write::Create),
            timeout_ns: workload.timeout_ns,
            thresholds: &workload.thresholds,
        };
        self.planned += context.total;
        self.failed += results.count(metric::OBJECTS_FAILED);
        self.unfinished += results.count(metric::OBJECTS_UNFINISHED);
        self.incomplete += results.incomplete;
        self.has_unreached_goal |= results.has_unreached_goal();
        // A threshold may allow a class that never finishes.
        let never_finishes =
            results.has_unreached_goal() && context.has_limit(metric::OBJECTS_UNFINISHED);
        self.backlogged_classes
            .extend((results.has_timeouts && !never_finishes).then_some(index));
        self.problems.extend(results.problems.describe(&context));
        self.completions.extend(results.completions());
        self.unobserved.extend(results.report_untimed());
        let means = results.latencies.finish(results.class, is_cut_short)?;
        self.means.extend(means);
        Ok(())
    }
}

pub(super) fn report_throughput(
    params: Params<'_>,
    arrivals: &ArrivalStats,
    results: &[ClassResults<'_>],
    write: Write,
) {
    let plan = params.plan;
    let (rate, is_delivered) = match write {
        Write::Create => (
            plan.uniform_rate(),
            arrivals.describe_undelivered(plan, results).is_none(),
        ),
        Write::Update | Write::Delete => (Some(plan.peak_rate()).filter(|rate| *rate > 0.0), true),
    };
    let mix = params.workload.mix();
    for (class, results) in results.iter().enumerate() {
        let max_rate = rate.map(|rate| rate * mix.ratio(class));
        results.report_throughput(write, max_rate, is_delivered);
    }
}

/// Reports the metrics in an order in which the classes of one metric are adjacent.
pub(super) fn report_flow_metrics(
    results: &[ClassResults<'_>],
    period: (f64, f64),
    steady_period: (f64, f64),
    is_cut_short: bool,
) {
    let mut metrics = Vec::from_iter(results.iter().flat_map(|results| {
        let metrics = results.flow_metrics(period, steady_period, is_cut_short);
        metrics
            .into_iter()
            .enumerate()
            .map(|(position, metric)| (position, metric, results.labels.clone()))
    }));
    metrics.sort_by_key(|(position, ..)| *position);
    for (_, (name, value, unit, bound), mut labels) in metrics {
        labels.extend(bound.map(|bound| workload::label("bound", bound)));
        run::report_metric(name, value, unit, &labels);
    }
}

pub(super) fn warn_about_unmeasured_objects(results: &[ClassResults<'_>]) {
    let count: u64 = results
        .iter()
        .map(|results| results.unmeasured_problems)
        .sum();
    if count > 0 {
        let writes = kperf_text::count(count, "unmeasured write");
        let message = format!(
            "{writes}, such as those of the warm-up, failed or timed out, which may have affected the measured objects"
        );
        findings::warning(code::NOT_MEASURED, &message);
    }
}
