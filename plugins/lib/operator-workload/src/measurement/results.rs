//! Reports the metrics of a measurement, and sums up the results of its classes.

use kperf_sdk::benchmark::prelude::*;

use super::{Params, arrival_stats::ArrivalStats};
use crate::{
    OperatorWorkload,
    class_results::ClassResults,
    latencies::MeanLatency,
    names::{code, metric},
    object::Write,
    problems::{Context, Problem},
};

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
    pub means: Vec<MeanLatency>,
    /// True if a threshold ended the step of a search early.
    pub is_aborted: bool,
}

impl Measurement {
    /// Adds the results of a class, and reports its distributions.
    pub(super) fn add_class(
        &mut self,
        workload: &OperatorWorkload,
        results: ClassResults<'_>,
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
        self.problems.extend(results.problems.describe(&context));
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
    is_cut_short: bool,
) {
    let mut metrics = Vec::from_iter(results.iter().flat_map(|results| {
        let metrics = results.flow_metrics(period, is_cut_short).into_iter();
        metrics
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
