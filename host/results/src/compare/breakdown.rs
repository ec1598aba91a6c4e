//! Attributes a latency regression to the components of the latency breakdown, such as etcd or webhooks.
//!
//! The breakdown only explains a regression that the compared metrics have shown. It therefore takes no part in the
//! correction for multiple comparisons.

use std::collections::BTreeMap;

use kperf_formats::{latency_component::Component, report_names::MetricName};
use kperf_report::{Finding, Metric, Report, labels};
use run_result::Breakdown;

use super::effect::ALPHA_PER_TAIL;
use crate::{
    names::{code, metric},
    statistics::{t_critical, welch_satterthwaite},
};

/// The share of the added latency that a component must explain to be named as the cause.
const MIN_CAUSE_SHARE: f64 = 2.0 / 3.0;

/// The mean time per request in each component, for one load in one run, in seconds.
type Times = BTreeMap<Component, f64>;

/// The times of one component in each run, before and after the change.
struct ComponentSamples {
    component: Component,
    before: Vec<f64>,
    after: Vec<f64>,
}

/// Returns the breakdown metrics of each load whose mean latency grew. The baseline is the runs before the change.
pub(super) fn metrics(before: &[&Report], after: &[&Report]) -> Vec<Metric> {
    let after = times_by_load(after);
    let mut metrics = Vec::new();
    for (load, before) in times_by_load(before) {
        if let Some(after) = after.get(load) {
            metrics.extend(load_metrics(load, &collect_samples(&before, after)));
        }
    }
    metrics
}

/// Returns a finding if only one side has a breakdown.
pub(super) fn one_sided_finding(before: &[&Report], after: &[&Report]) -> Option<Finding> {
    let side = match [before, after].map(|runs| times_by_load(runs).is_empty()) {
        [true, false] => "before",
        [false, true] => "after",
        _ => return None,
    };
    let message = format!(
        "the runs {side} the change have no latency breakdown; repeat them with this release to see which component regressed"
    );
    Some(Finding::info(code::COMPARE_NO_BREAKDOWN, message))
}

/// Summarises a breakdown: `mean latency (overall) +10.0ms, caused by etcd (90%)`.
pub(super) fn describe(breakdown: &Breakdown<'_>) -> String {
    let cause = breakdown.parts.iter().find(|part| part.is_cause);
    let cause = cause.map_or_else(
        || "with no single cause identified".to_owned(),
        |part| {
            format!(
                "caused by {} ({})",
                part.component.title(),
                part.share_text()
            )
        },
    );
    let added = kperf_text::seconds(breakdown.added());
    let sign = if breakdown.added() < 0.0 { "" } else { "+" };
    format!("mean latency ({}) {sign}{added}, {cause}", breakdown.load)
}

fn times_by_load<'a>(runs: &[&'a Report]) -> BTreeMap<&'a str, Vec<Times>> {
    let mut loads: BTreeMap<&str, Vec<Times>> = BTreeMap::new();
    for &run in runs {
        let mut run_loads: BTreeMap<&str, Times> = BTreeMap::new();
        for metric in &run.metrics {
            // A run that has its own baseline, such as an incident, reports its time as the sum of both metrics.
            if matches!(
                &MetricName(&metric.name),
                metric::ADDED_LATENCY | metric::BASELINE_LATENCY
            ) && Breakdown::covers(metric)
                && metric.value.is_finite()
                && let Some(load) = metric.label("load")
                && let Some(component) = metric.label("component").and_then(Component::parse)
            {
                let times = run_loads.entry(load).or_default();
                *times.entry(component).or_default() += metric.value;
            }
        }
        for (load, times) in run_loads {
            loads.entry(load).or_default().push(times);
        }
    }
    loads
}

/// Groups the times by component. If a run lacks a component and has unattributed time, that time may belong to the
/// component. The component then counts as unattributed in all runs, so that a failed scrape does not look like a
/// change.
fn collect_samples(before: &[Times], after: &[Times]) -> Vec<ComponentSamples> {
    let is_known = |component: Component| {
        before.iter().chain(after).all(|times| {
            let unattributed = times.get(&Component::Unattributed);
            times.contains_key(&component) || unattributed.is_none_or(|time| *time == 0.0)
        })
    };
    let mut members: BTreeMap<Component, Vec<Component>> = BTreeMap::new();
    for component in Component::ALL {
        let mut runs = before.iter().chain(after);
        if runs.any(|times| times.contains_key(&component)) {
            let group = if is_known(component) {
                component
            } else {
                Component::Unattributed
            };
            members.entry(group).or_default().push(component);
        }
    }
    let samples = members.into_iter().map(|(component, members)| {
        let sum = |times: &Times| -> f64 {
            let values = members.iter().filter_map(|member| times.get(member));
            values.sum()
        };
        ComponentSamples {
            component,
            before: before.iter().map(sum).collect(),
            after: after.iter().map(sum).collect(),
        }
    });
    samples.collect()
}

fn load_metrics(load: &str, components: &[ComponentSamples]) -> Vec<Metric> {
    let additions = components.iter().map(ComponentSamples::added);
    if additions.clone().sum::<f64>() <= 0.0 {
        return Vec::new();
    }
    // Components that got faster are left out, so that no share exceeds 100 %.
    let growth: f64 = additions.map(|added| added.max(0.0)).sum();
    let mut metrics = Vec::new();
    for samples in components {
        let labelled = |metric| Metric {
            labels: labels([("load", load), ("component", samples.component.as_str())]),
            ..metric
        };
        let (baseline, added) = (mean(&samples.before), samples.added());
        metrics.push(labelled(Metric::new(
            metric::BASELINE_LATENCY,
            baseline,
            "seconds",
        )));
        metrics.push(labelled(Metric::new(
            metric::ADDED_LATENCY,
            added,
            "seconds",
        )));
        let share = added / growth;
        if share >= MIN_CAUSE_SHARE
            && samples.component != Component::Unattributed
            && samples.has_grown_significantly()
        {
            metrics.push(labelled(Metric::new(metric::LATENCY_CAUSE, share, "ratio")));
        }
    }
    metrics
}

impl ComponentSamples {
    fn added(&self) -> f64 {
        mean(&self.after) - mean(&self.before)
    }

    /// Welch's t-test. Without it, a stall in a single run could make a component the cause.
    fn has_grown_significantly(&self) -> bool {
        welch_satterthwaite(&self.before, &self.after, 1.0).is_some_and(|(std_error, df)| {
            self.added() > t_critical(df, ALPHA_PER_TAIL) * std_error
        })
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
