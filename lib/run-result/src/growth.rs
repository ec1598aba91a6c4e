//! Reads the metric `component_growth`, with its confidence interval.

use kperf_report::{Metric, Report};

use crate::{applies_to_run, named, names::metric, run_of};

pub const TITLE: &str = "Growth per 1,000 objects";
/// The growth, and the ends of its interval.
pub const HEADERS: [&str; 3] = ["estimate", "low", "high"];
/// The label that names the resource.
pub const RESOURCE_LABEL: &str = "of";

/// Returns the title of each growth, and the value and the text for each of [`HEADERS`]. `format` takes a value and its unit.
pub fn rows(
    report: &Report,
    format: impl Fn(f64, &str) -> String,
) -> Vec<(String, [(f64, String); 3])> {
    let rows = report.metrics.iter().filter_map(|growth| {
        let [low, high] = interval(growth, report)?;
        let (component, resource) = (growth.label("component")?, growth.label(RESOURCE_LABEL)?);
        let run = run_of(growth).map_or_else(String::new, |run| format!(" ({run})"));
        let cells = [growth.value, low, high].map(|value| (value, format(value, &growth.unit)));
        Some((format!("{component} {resource}{run}"), cells))
    });
    rows.collect()
}

/// Returns the confidence interval of a value of `component_growth`, and `None` for any other metric. A merged report may have
/// one value with the intervals of several runs, of which the outermost ends count.
pub fn interval(growth: &Metric, report: &Report) -> Option<[f64; 2]> {
    if growth.name != metric::COMPONENT_GROWTH {
        return None;
    }
    let run = run_of(growth);
    let ends = |name: &'static str| {
        let is_own = move |end: &&Metric| {
            let mut keys = ["component", RESOURCE_LABEL].into_iter();
            keys.all(|key| end.label(key) == growth.label(key))
                && (run.is_none() || applies_to_run(end, run))
        };
        named(report, name).filter(is_own).map(|end| end.value)
    };
    Some([
        ends(metric::COMPONENT_GROWTH_LOW).reduce(f64::min)?,
        ends(metric::COMPONENT_GROWTH_HIGH).reduce(f64::max)?,
    ])
}
