//! Renders a network benchmark: its main metric as one client/server matrix per path and variant.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Metric, Report};
use kperf_text::Amount;

use super::{
    layout::{Field, Layout, Row, Table},
    number_format::{self, NO_VALUE},
};

/// Key in the report's environment that names the main metric. Only network reports have it.
const MAIN_METRIC_KEY: &str = "main_metric";
const PREFIX: &str = "network_";
const MAX_PAIRS: usize = 40;
const MAX_WORKERS: usize = 20;

pub(super) fn is_network_metric(report: &Report, metric: &Metric) -> bool {
    report.environment.contains_key(MAIN_METRIC_KEY) && metric.name.starts_with(PREFIX)
}

/// A worker's name. Sorts by length first, so that `worker-10` follows `worker-9`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Worker<'a> {
    length: usize,
    name: &'a str,
}

impl<'a> Worker<'a> {
    fn from_label(metric: &'a Metric, label: &str) -> Self {
        let name = metric.label(label).unwrap_or_default();
        Self {
            length: name.len(),
            name,
        }
    }
}

/// The measurements of one client and one server.
#[derive(Default)]
struct Pair<'a> {
    mean: Option<&'a Metric>,
    half_width: Option<f64>,
    samples: f64,
    error: Option<&'a str>,
}

impl Pair<'_> {
    fn text(&self) -> String {
        let Some(mean) = self.mean else {
            return self.error.unwrap_or("?").to_owned();
        };
        let value = number_format::amount(&Amount::with_interval(
            mean.value,
            self.half_width,
            &mean.unit,
        ));
        match self.error {
            Some(_) => format!("{value} (partial)"),
            None => value,
        }
    }
}

/// The pairs of one path and variant, by client and server.
struct Matrix<'a> {
    /// The benchmark, the path and the variant.
    key: [&'a str; 3],
    pairs: BTreeMap<(Worker<'a>, Worker<'a>), Pair<'a>>,
}

/// Writes nothing unless the report is a network report.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let Some(main_metric) = report.environment.get(MAIN_METRIC_KEY) else {
        return;
    };
    for matrix in matrices(report, main_metric) {
        let [benchmark, path, variant] = matrix.key;
        let mut title = format!("{benchmark} {main_metric}");
        for (separator, text) in [(" by ", path), (", ", variant)] {
            if !text.is_empty() {
                title.extend([separator, text]);
            }
        }
        let mut fields = vec![Field::new("Network", title)];
        let samples = matrix
            .pairs
            .values()
            .map(|pair| pair.samples)
            .fold(0.0, f64::max);
        if samples > 1.0 {
            let text = format!("mean of {samples} samples ± 95% confidence interval");
            fields.push(Field::new("", text));
        }
        out.fields(&fields);
        write_matrix(&matrix, out);
    }
    write_workers(report, out);
}

fn matrices<'a>(report: &'a Report, main_metric: &str) -> Vec<Matrix<'a>> {
    let mut matrices: Vec<Matrix<'a>> = Vec::new();
    for metric in &report.metrics {
        let Some(name) = metric.name.strip_prefix(PREFIX) else {
            continue;
        };
        let key = ["benchmark", "traffic_path", "variant"]
            .map(|label| metric.label(label).unwrap_or_default());
        if !matrices.iter().any(|matrix| matrix.key == key) {
            let pairs = BTreeMap::new();
            matrices.push(Matrix { key, pairs });
        }
        let Some(matrix) = matrices.iter_mut().find(|matrix| matrix.key == key) else {
            continue;
        };
        let [client, server] =
            ["client_worker", "server_worker"].map(|label| Worker::from_label(metric, label));
        let pair = matrix.pairs.entry((client, server)).or_default();
        match name {
            "samples" => pair.samples = metric.value,
            "error" => pair.error = metric.label("class"),
            // A tool may report the metric several times, with different labels. The first is the main value.
            name if name == main_metric => pair.mean = pair.mean.or(Some(metric)),
            name if name.strip_suffix("_ci95") == Some(main_metric)
                && pair.mean.is_some_and(|mean| mean.labels == metric.labels) =>
            {
                pair.half_width = Some(metric.value);
            }
            _ => {}
        }
    }
    matrices
}

/// Writes a matrix, or a list of pairs if the matrix is too wide.
fn write_matrix(matrix: &Matrix<'_>, out: &mut Layout) {
    let (clients, servers): (BTreeSet<Worker<'_>>, BTreeSet<Worker<'_>>) =
        matrix.pairs.keys().copied().unzip();
    let rows = clients.iter().map(|client| {
        let pairs = servers
            .iter()
            .map(|server| matrix.pairs.get(&(*client, *server)));
        let cells = pairs.map(|pair| pair.map_or_else(|| NO_VALUE.to_owned(), Pair::text));
        Row::new(client.name, cells)
    });
    let headers: Vec<&str> = servers.iter().map(|server| server.name).collect();
    let table = Table::new("Client \\ server", &headers, rows);
    if table.fits() {
        return out.limited_table(table, MAX_PAIRS);
    }
    let rows = matrix.pairs.iter().map(|((client, server), pair)| Row {
        name: format!("{} → {}", client.name, server.name),
        remark: pair.text(),
        ..Row::default()
    });
    out.limited_table(Table::new("Client → server", &[], rows), MAX_PAIRS);
}

/// Writes the node and zone of each worker, if there are several nodes.
fn write_workers(report: &Report, out: &mut Layout) {
    let mut workers = BTreeMap::new();
    for metric in &report.metrics {
        for [worker, node, zone] in [
            ["client_worker", "client_host", "client_zone"],
            ["server_worker", "server_host", "server_zone"],
        ] {
            if let Some(node) = metric.label(node) {
                workers.insert(
                    Worker::from_label(metric, worker),
                    (node, metric.label(zone)),
                );
            }
        }
    }
    let nodes: BTreeSet<&str> = workers.values().map(|(node, _)| *node).collect();
    if nodes.len() < 2 {
        return;
    }
    let rows = workers.iter().map(|(worker, (node, zone))| Row {
        name: worker.name.to_owned(),
        remark: match zone {
            Some(zone) => format!("on {node} in {zone}"),
            None => format!("on {node}"),
        },
        ..Row::default()
    });
    out.limited_table(Table::new("Workers", &[], rows), MAX_WORKERS);
}
