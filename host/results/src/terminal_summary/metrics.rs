//! Renders the latency distributions and the metrics that benchmarks and Prometheus queries report.

use std::collections::BTreeMap;

use kperf_report::{Distribution, Labels, Metric, Report};

use super::{
    layout::{Layout, Row, Table},
    network, number_format, phase_tables, runners, server_metrics,
};

const MAX_METRICS: usize = 12;
const MAX_METRICS_PER_NAME: usize = 4;
const MAX_DISTRIBUTIONS: usize = 16;

/// Metrics that repeat the rate of the loads, or that exist for exporters: limits, and the durations of test cases.
const DETAIL_METRICS: [&str; 5] = [
    "achieved_rate",
    "received_rate",
    "threshold",
    "latency_threshold",
    "case",
];

pub(super) fn write_distributions(report: &Report, out: &mut Layout) {
    let distributions: Vec<&Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.times.count > 0 || distribution.missing > 0)
        .filter(|distribution| out.is_verbose() || !is_subset(&distribution.labels))
        .collect();
    let all_labels = distributions
        .iter()
        .map(|distribution| &distribution.labels);
    let shared = shared_labels(all_labels);
    let rows = distributions.iter().map(|distribution| {
        let mut cells = vec![number_format::count(distribution.times.count)];
        cells.extend(number_format::quantiles(
            &distribution.times,
            &[0.5, 0.99, 1.0],
        ));
        let name = labelled_name(&distribution.name, &distribution.labels, &shared, out);
        Row {
            remark: match distribution.missing {
                0 => String::new(),
                missing => format!("{} missing", number_format::count(missing)),
            },
            ..Row::new(name, cells)
        }
    });
    let table = Table::new("Latency", &["count", "p50", "p99", "max"], rows);
    out.limited_table(table, MAX_DISTRIBUTIONS);
}

/// Writes the metrics that no other block shows.
pub(super) fn write_metrics(report: &Report, out: &mut Layout) {
    let is_detail = |metric: &Metric| {
        DETAIL_METRICS.contains(&metric.name.as_str())
            || is_subset(&metric.labels)
            || network::is_network_metric(report, metric)
    };
    let metrics: Vec<&Metric> = report
        .metrics
        .iter()
        .filter(|metric| {
            !server_metrics::is_server_metric(metric)
                && !runners::is_runner_metric(metric)
                && !phase_tables::is_step_metric(metric)
                && (out.is_verbose() || !is_detail(metric))
        })
        .collect();
    let shared = shared_labels(metrics.iter().map(|metric| &metric.labels));
    let mut count_by_name: BTreeMap<&str, usize> = BTreeMap::new();
    let rows: Vec<Row> = metrics
        .iter()
        .filter(|metric| {
            let count = count_by_name.entry(&metric.name).or_default();
            *count += 1;
            *count <= out.limit(MAX_METRICS_PER_NAME)
        })
        .take(out.limit(MAX_METRICS))
        .map(|metric| Row {
            name: labelled_name(&metric.name, &metric.labels, &shared, out),
            remark: number_format::value(metric.value, &metric.unit),
            ..Row::default()
        })
        .collect();
    let shown = rows.len();
    out.table(&Table::new("Metrics", &[], rows));
    out.omitted(metrics.len(), shown);
    out.end_block();
}

/// True if a distribution or metric covers only a subset of the objects.
fn is_subset(labels: &Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Returns the labels that all rows have in common.
fn shared_labels<'a>(mut rows: impl Iterator<Item = &'a Labels>) -> Labels {
    let mut shared = rows.next().cloned().unwrap_or_default();
    for labels in rows {
        shared.retain(|name, value| labels.get(name) == Some(value));
    }
    shared
}

/// Returns a name with the values of the labels that distinguish it from other rows. A verbose summary shows all labels
/// with their names, as thresholds select them.
fn labelled_name(name: &str, labels: &Labels, shared: &Labels, out: &Layout) -> String {
    if out.is_verbose() {
        return format!("{name}{}", number_format::labels(labels));
    }
    let values: Vec<String> = labels
        .iter()
        .filter(|(label, value)| !value.is_empty() && !shared.contains_key(*label))
        // A number means nothing without the name of its label.
        .map(|(label, value)| match value.parse::<f64>() {
            Ok(_) => format!("{label}={value}"),
            Err(_) => value.clone(),
        })
        .collect();
    if values.is_empty() {
        name.to_owned()
    } else {
        format!("{name} ({})", values.join(", "))
    }
}
