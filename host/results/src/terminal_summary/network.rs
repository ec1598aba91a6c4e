//! Renders a network benchmark: its main metric and its mean latency, each as one client/server matrix per path and
//! variant.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Metric, Report};
use kperf_text::Amount;
use run_result::network::{CLIENT, MAIN_METRIC_KEY, PATH, PREFIX, Pair, SERVER, VARIANT};

use super::{
    layout::{Field, Layout, Row, Table},
    number_format::{self, NO_VALUE},
};
use crate::ordered_map::OrderedMap;

/// The name under which the built-in tools report their latency, without [`PREFIX`].
const LATENCY: &str = "latency_mean_seconds";
const MAX_MATRICES: usize = 20;
/// A matrix with more columns never fits a line.
const MAX_SERVERS: usize = 8;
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
    fn from_label(pair: &Pair<'a>, label: &str) -> Self {
        let name = pair.label(label);
        Self {
            length: name.len(),
            name,
        }
    }
}

fn describe(pair: &Pair<'_>) -> String {
    let Some(mean) = pair.mean else {
        return pair.problem().unwrap_or("?").to_owned();
    };
    let value = number_format::amount(&Amount::with_interval(mean, pair.ci_half_width, pair.unit));
    match pair.problem() {
        Some(_) => format!("{value} (partial)"),
        None => value,
    }
}

/// The pairs of one path and variant, by client and server.
type Matrix<'a> = BTreeMap<(Worker<'a>, Worker<'a>), Pair<'a>>;

/// Writes nothing unless the report is a network report.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let Some(main_metric) = report.environment.get(MAIN_METRIC_KEY) else {
        return;
    };
    let pairs = Pair::from_report(report);
    write_matrices(main_metric, pairs.clone(), out);
    if main_metric != LATENCY {
        let mut latencies = Pair::with_main_metric(report, &format!("{PREFIX}{LATENCY}"));
        latencies.retain(|pair| pair.mean.is_some());
        write_matrices(LATENCY, latencies, out);
    }
    write_workers(&pairs, out);
}

fn write_matrices(metric: &str, pairs: Vec<Pair<'_>>, out: &mut Layout) {
    let matrices = matrices(pairs);
    let shown = out.limit(MAX_MATRICES);
    for &([benchmark, path, variant], ref matrix) in matrices.iter().take(shown) {
        let mut title = format!("{benchmark} {metric}");
        for (separator, text) in [(" by ", path), (", ", variant)] {
            if !text.is_empty() {
                title.extend([separator, text]);
            }
        }
        let mut fields = vec![Field::new("Network", title)];
        let samples = matrix.values().map(|pair| pair.samples).fold(0.0, f64::max);
        if samples > 1.0 {
            let text = format!("mean of {samples} samples ± 95% confidence interval");
            fields.push(Field::new("", text));
        }
        out.fields(&fields);
        write_matrix(matrix, out);
    }
    out.omitted(matrices.len(), shown);
    out.end_block();
}

/// Returns the matrices in the order of the report, each with its benchmark, path and variant.
fn matrices(pairs: Vec<Pair<'_>>) -> Vec<([&str; 3], Matrix<'_>)> {
    let mut matrices: OrderedMap<[&str; 3], Matrix<'_>> = OrderedMap::default();
    for pair in pairs {
        let key = ["benchmark", PATH, VARIANT].map(|label| pair.label(label));
        let [client, server] = [CLIENT, SERVER].map(|label| Worker::from_label(&pair, label));
        if let Some(matrix) = matrices.entry(key, usize::MAX) {
            matrix.insert((client, server), pair);
        }
    }
    matrices.entries
}

/// Writes a matrix, or a list of pairs if the matrix is too wide.
fn write_matrix(matrix: &Matrix<'_>, out: &mut Layout) {
    if let Some(table) = matrix_table(matrix) {
        return out.limited_table(table, MAX_PAIRS);
    }
    let rows = matrix.iter().map(|((client, server), pair)| Row {
        name: format!("{} → {}", client.name, server.name),
        remark: describe(pair),
        ..Row::default()
    });
    out.limited_table(Table::new("Client → server", &[], rows), MAX_PAIRS);
}

/// Returns a table with a row per client and a column per server, or `None` if it is too wide.
fn matrix_table(matrix: &Matrix<'_>) -> Option<Table> {
    let (clients, servers): (BTreeSet<Worker<'_>>, BTreeSet<Worker<'_>>) =
        matrix.keys().copied().unzip();
    if servers.len() > MAX_SERVERS {
        return None;
    }
    let rows = clients.iter().map(|client| {
        let pairs = servers.iter().map(|server| matrix.get(&(*client, *server)));
        let cells = pairs.map(|pair| pair.map_or_else(|| NO_VALUE.to_owned(), describe));
        Row::new(client.name, cells)
    });
    let headers: Vec<&str> = servers.iter().map(|server| server.name).collect();
    Some(Table::new("Client \\ server", &headers, rows)).filter(Table::fits)
}

/// Writes the node and zone of each worker, if there are several nodes.
fn write_workers(pairs: &[Pair<'_>], out: &mut Layout) {
    let mut workers = BTreeMap::new();
    for pair in pairs {
        for [worker, node, zone] in [
            [CLIENT, "client_host", "client_zone"],
            [SERVER, "server_host", "server_zone"],
        ] {
            if let Some(node) = pair.labels.get(node) {
                workers.insert(
                    Worker::from_label(pair, worker),
                    (node, pair.labels.get(zone)),
                );
            }
        }
    }
    let nodes: BTreeSet<_> = workers.values().map(|(node, _)| *node).collect();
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
