//! Renders the latency distributions and the metrics that benchmarks and Prometheus queries report.

use std::collections::BTreeMap;

use kperf_report::{Distribution, Labels, Metric, Report};
use run_result::{Step, metric_visibility::has_own_table, missing_objects::descriptions, workflow};

use super::{
    layout::{Layout, Row, Table},
    network, number_format, runners, server_metrics,
};
use crate::{
    compare::Measure,
    descriptor::{Descriptors, MetricDescriptor, Visibility},
    local_processes::aliases,
    lower_bound::BOUND_LABEL,
    names::metric,
    user_results::is_user_result,
};

const MAX_METRICS: usize = 12;
const MAX_METRICS_PER_NAME: usize = 4;
const MAX_DISTRIBUTIONS: usize = 16;

pub(super) fn write_distributions(report: &Report, out: &mut Layout) {
    let descriptors = Descriptors::from_report(report);
    let mut distributions: Vec<&Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| !is_user_result(&distribution.name))
        .filter(|distribution| !workflow::covers(&distribution.name))
        .filter(|distribution| {
            distribution.times.count > 0 || !describe_missing(distribution, report).is_empty()
        })
        .filter(|distribution| out.is_verbose() || !is_detail(distribution, &descriptors))
        .collect();
    if !out.is_verbose() {
        let is_listed = Step::listed_parts(report);
        distributions.retain(|latency| is_listed(latency.label("part")));
        let bounds = Step::bounds(report);
        distributions.sort_by_key(|latency| {
            let part = latency.label("part");
            bounds.iter().position(|step| part == Some(*step))
        });
        // Some of ClusterLoader2's latencies lie between the same two events.
        distributions.dedup_by(|next, previous| {
            next.times.count > 0
                && (&next.labels, &next.times, next.missing)
                    == (&previous.labels, &previous.times, previous.missing)
        });
    }
    let names = distributions
        .iter()
        .map(|distribution| (distribution.name.as_str(), &distribution.labels));
    let namer = RowNamer::new(names, out);
    let rows = distributions.iter().map(|distribution| {
        let mut cells = vec![number_format::count(distribution.times.count)];
        cells.extend(number_format::quantiles(
            &distribution.times,
            &[0.5, 0.99, 1.0],
        ));
        let name = namer.name(&distribution.name, &distribution.labels);
        Row {
            remark: describe_missing(distribution, report),
            ..Row::new(name, cells)
        }
    });
    let table = Table::new("Latency", &["count", "p50", "p99", "max"], rows);
    out.limited_table(table, MAX_DISTRIBUTIONS);
}

/// Counts the objects without a sample. Planned work that had not started when the measurement ended has its own count.
fn describe_missing(latency: &Distribution, report: &Report) -> String {
    let (mut missing, mut unstarted) = (latency.missing, 0_u64);
    for description in descriptions(latency, report) {
        missing = missing.saturating_add(description.failed);
        unstarted = unstarted.saturating_add(description.uncreated);
    }
    let counts = [(missing, "missing"), (unstarted, "not started")].into_iter();
    let parts = counts
        .filter(|(count, _)| *count > 0)
        .map(|(count, state)| format!("{} {state}", number_format::count(count)));
    Vec::from_iter(parts).join(", ")
}

/// True if the metric is a second measurement of a value that the table of the components has for the same process.
fn repeats_component(descriptor: &MetricDescriptor, report: &Report) -> bool {
    let is_usage = matches!(descriptor.measure, Some(Measure::Cpu | Measure::Memory));
    is_usage && aliases(report).next().is_some()
}

/// The thresholds show the latencies of the API call SLOs. A latency that is always 0 is below the resolution of its clock.
fn is_detail(latency: &Distribution, descriptors: &Descriptors) -> bool {
    descriptors.get(&latency.name).summary == Visibility::Verbose
        || latency.name == metric::API_CALL_LATENCY
        || latency.times.max_ns == 0 && latency.missing == 0
        || is_subset(&latency.labels)
}

/// Writes the metrics that no other block shows.
pub(super) fn write_metrics(report: &Report, out: &mut Layout) {
    let is_search = report.metrics.iter().any(Step::covers);
    let costs = run_result::per_object::PerObject::from_report(report);
    let descriptors = Descriptors::from_report(report);
    let is_verbose_only = |metric: &Metric| {
        let descriptor = descriptors.get(&metric.name);
        !descriptor.summary.shows(metric)
            // The metrics of single steps would displace the result of a search.
            || is_search && metric.label("part").is_some()
            || is_subset(&metric.labels)
            || costs.covers(metric)
            || repeats_component(descriptor, report)
            || network::is_network_metric(report, metric)
    };
    let metrics: Vec<&Metric> = report
        .metrics
        .iter()
        .filter(|metric| {
            !server_metrics::is_server_metric(metric)
                && !runners::is_runner_metric(metric)
                && metric.name != metric::GENERATOR_COUNTER
                && !Step::covers(metric)
                && !has_own_table(metric)
                && (out.is_verbose() || !is_verbose_only(metric))
        })
        .collect();
    let names = metrics
        .iter()
        .map(|metric| (metric.name.as_str(), &metric.labels));
    let namer = RowNamer::new(names, out);
    let mut count_by_name: BTreeMap<&str, usize> = BTreeMap::new();
    let rows: Vec<Row> = metrics
        .iter()
        .filter(|metric| {
            let count = count_by_name.entry(&metric.name).or_default();
            *count += 1;
            *count <= out.limit(MAX_METRICS_PER_NAME)
        })
        .take(out.limit(MAX_METRICS))
        .map(|metric| {
            let value = run_result::format_metric(metric, report, number_format::value);
            Row::new(namer.name(&metric.name, &metric.labels), [value])
        })
        .collect();
    let shown = rows.len();
    out.table(&Table::new("Metrics", &["value"], rows));
    out.omitted(metrics.len(), shown);
    out.end_block();
}

/// True if a distribution or metric covers only a subset of the objects.
fn is_subset(labels: &Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Names the rows of a table, with the values of the labels that distinguish them. A verbose summary shows all labels
/// with their names, as thresholds select them.
struct RowNamer<'a> {
    verbose: bool,
    shared_by_all: Labels,
    shared_by_name: BTreeMap<&'a str, Labels>,
}

impl<'a> RowNamer<'a> {
    fn new(rows: impl Iterator<Item = (&'a str, &'a Labels)>, out: &Layout) -> Self {
        let intersect = |shared: &mut Labels, labels: &Labels| {
            shared.retain(|label, value| labels.get(label) == Some(value));
        };
        let (mut shared_by_all, mut shared_by_name) = (None, BTreeMap::new());
        for (name, labels) in rows {
            intersect(shared_by_all.get_or_insert_with(|| labels.clone()), labels);
            intersect(
                shared_by_name.entry(name).or_insert_with(|| labels.clone()),
                labels,
            );
        }
        Self {
            verbose: out.is_verbose(),
            shared_by_all: shared_by_all.unwrap_or_default(),
            shared_by_name,
        }
    }

    fn name(&self, name: &str, labels: &Labels) -> String {
        if self.verbose {
            return format!("{name}{}", number_format::labels(labels));
        }
        let is_constant = |label: &str| {
            self.shared_by_name
                .get(name)
                .is_some_and(|shared| shared.contains_key(label))
        };
        let values: Vec<String> = labels
            .iter()
            .filter(|(label, value)| !value.is_empty() && !self.shared_by_all.contains_key(*label))
            .filter(|(label, _)| *label != BOUND_LABEL)
            .filter_map(|(label, value)| match value.parse::<f64>() {
                // A constant number is a setting, such as `qps=50`.
                Ok(_) => (!is_constant(label)).then(|| format!("{label}={value}")),
                Err(_) => Some(value.clone()),
            })
            .collect();
        let name = name.replace('_', " ");
        if values.is_empty() {
            name
        } else {
            format!("{name} ({})", values.join(", "))
        }
    }
}
