//! Finds leaks: fits the resources of each component to the number of finished objects, while a flow's population is steady.

mod history;
mod steady_period;

use kperf_report::{Finding, Metric};
use kperf_results::{
    growth::{PER_OBJECTS, Resource},
    names::code,
    statistics::trend::{BATCHES, Trend},
    terminal_summary::format_value,
};
use run_result::{group_by, growth::RESOURCE_LABEL, names::metric, time_series::Timeline};

pub(super) use self::history::ResourceHistory;
use self::steady_period::SteadyPeriod;
use super::Observed;

/// Several samples in each batch of a [`Trend`] smooth a gauge that rises and falls with the work in progress.
const MIN_SAMPLES: usize = 4 * BATCHES;

impl Observed {
    /// Returns the growth of the components, and a warning for each significant growth. `objects` has the benchmark's series of
    /// its objects. The result is empty unless they describe a flow with a steady period.
    pub fn take_growth(&mut self, objects: &Timeline) -> (Vec<Metric>, Vec<Finding>) {
        let (mut metrics, mut findings) = (Vec::new(), Vec::new());
        let histories = std::mem::take(&mut self.resources);
        let Some(period) = SteadyPeriod::find(objects) else {
            return (metrics, findings);
        };
        // A component may have two sources, such as its process and its endpoint.
        for (component, sources) in group_by(&histories, |source| Some(source.component.clone())) {
            if !sources.iter().all(|source| source.is_continuous) {
                continue;
            }
            let has_heap = sources.iter().any(|source| source.has(Resource::Heap));
            let fit_resource = |resource| fit(&sources, resource, &period);
            for resource in Resource::ALL {
                // The memory of a Go program follows its collections, so it needs as many of them as the heap does.
                let follows_heap = resource == Resource::Memory && has_heap;
                let is_valid = !follows_heap || fit_resource(Resource::Heap).is_some();
                let Some(trend) = fit_resource(resource).filter(|_| is_valid) else {
                    continue;
                };
                metrics.extend(to_metrics(&component, resource, trend));
                if trend.low > resource.min_effect() && !follows_heap {
                    findings.push(warning(&component, resource, trend));
                }
            }
        }
        (metrics, findings)
    }
}

fn fit(sources: &[&ResourceHistory], resource: Resource, period: &SteadyPeriod) -> Option<Trend> {
    let samples = sources.iter().flat_map(|source| source.samples(resource));
    let samples = Vec::from_iter(
        samples.filter_map(|(at, value)| Some((period.finished_by(at)? / PER_OBJECTS, value))),
    );
    // Each sample of the heap is the result of another collection.
    let has_enough = resource == Resource::Heap || samples.len() >= MIN_SAMPLES;
    Trend::fit_lasting(&samples).filter(|_| has_enough)
}

fn to_metrics(component: &str, resource: Resource, trend: Trend) -> [Metric; 3] {
    let labels = [
        ("component", component),
        (RESOURCE_LABEL, resource.as_str()),
    ];
    [
        (metric::COMPONENT_GROWTH, trend.slope),
        (metric::COMPONENT_GROWTH_LOW, trend.low),
        (metric::COMPONENT_GROWTH_HIGH, trend.high),
    ]
    .map(|(name, value)| Metric {
        labels: kperf_report::labels(labels),
        // Further digits are rounding errors. Adding 0 turns -0 into 0.
        ..Metric::new(name, (value * 100.0).round() / 100.0 + 0.0, resource.unit())
    })
}

fn warning(component: &str, resource: Resource, trend: Trend) -> Finding {
    let [growth, low, high] =
        [trend.slope, trend.low, trend.high].map(|value| format_value(value, resource.unit()));
    let subject = match resource {
        Resource::Goroutines => "the number of goroutines",
        Resource::Heap => "the live heap",
        Resource::Memory => "the memory",
        Resource::Files => "the number of open files",
    };
    let message = format!(
        "component {component}: {subject} grew by {growth} per 1,000 finished objects (95% confidence interval: {low} to \
         {high}). This is a leak, or a cache that is not yet full; a longer flow shows whether the growth stops"
    );
    Finding::warning(code::OBSERVE_GROWTH, message)
}
