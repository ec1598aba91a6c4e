//! Renders the tables of a network benchmark: client-by-server matrices, results by placement, and all pairs.

use std::collections::BTreeSet;

use kperf_sdk::report::Metric;
use kperf_text::capitalise;
use maud::{Html, html};
use run_result::network::{CLIENT, PATH, Pair, SERVER, VARIANT, tool_metrics};

use super::{NetworkResults, display_name, median_index};
use crate::table::{Cell, table};

/// Maximum number of workers in a matrix. With more workers, the matrix is omitted.
const MAX_MATRIX_WORKERS: usize = 24;
/// Maximum number of columns for the tool's additional metrics.
const MAX_EXTRA_COLUMNS: usize = 12;

impl<'a> NetworkResults<'a> {
    /// Renders the matrices, followed by tables of all pairs and all measured metrics.
    pub(crate) fn tables(&self) -> Html {
        let mut groups: Vec<(&str, &str)> = Vec::new();
        for pair in &self.pairs {
            let group = (pair.label(PATH), pair.label(VARIANT));
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        html! {
            @if self.workers().len() <= MAX_MATRIX_WORKERS {
                @for (path, variant) in groups { (self.matrix(path, variant)) }
            }
            (self.placement_table())
            (self.pairs_table())
        }
    }

    /// Renders a client-by-server matrix. Slower pairs are darker.
    fn matrix(&self, path: &str, variant: &str) -> Html {
        let in_group =
            |pair: &&Pair<'_>| pair.label(PATH) == path && pair.label(VARIANT) == variant;
        let pairs: Vec<&Pair<'_>> = self.pairs.iter().filter(in_group).collect();
        let fastest = pairs.last().and_then(|pair| pair.mean).unwrap_or(0.0);
        // `--slower` ranges from 0% for the fastest pair to 60%. The ratio works whether higher or lower values are better.
        let shading = |pair: &Pair<'_>| {
            let mean = pair.mean.unwrap_or(0.0);
            let (min, max) = (mean.min(fastest), mean.max(fastest));
            let slowdown = if max > 0.0 { 1.0 - min / max } else { 0.0 };
            format!("--slower: {:.0}%", slowdown * 60.0)
        };
        let workers = self.workers();
        let has_role = |worker: &&&str, role| pairs.iter().any(|pair| pair.label(role) == **worker);
        let clients: Vec<&&str> = workers
            .iter()
            .filter(|worker| has_role(worker, CLIENT))
            .collect();
        let servers: Vec<&&str> = workers
            .iter()
            .filter(|worker| has_role(worker, SERVER))
            .collect();
        let route = [path, variant]
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join(", ");
        html! {
            section.card {
                h2 { (capitalise(&display_name(self.main_metric))) @if !route.is_empty() { " via " (route) } }
                div.scroll {
                    table.matrix {
                        thead { tr {
                            th { "client \\ server" }
                            @for server in &servers { th { (server) } }
                        } }
                        tbody {
                            @for client in clients {
                                tr {
                                    th { (client) }
                                    @for server in &servers {
                                        @match pairs.iter().find(|pair| {
                                            pair.label(CLIENT) == *client && pair.label(SERVER) == **server
                                        }) {
                                            Some(pair) => td style=(shading(pair)) { (self.format_result(pair)) },
                                            None => td {},
                                        }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }

    /// Renders the results grouped by worker placement and traffic path.
    fn placement_table(&self) -> Html {
        let group_name = |pair: &Pair<'_>| {
            let placement = pair.label("placement").replace('_', " ");
            let parts = [placement, pair.label(PATH).to_owned()];
            parts
                .into_iter()
                .filter(|text| !text.is_empty())
                .collect::<Vec<_>>()
                .join(", via ")
        };
        let mut groups: Vec<(String, Vec<f64>)> = Vec::new();
        for pair in &self.pairs {
            let (group, Some(mean)) = (group_name(pair), pair.mean) else {
                continue;
            };
            match groups.iter_mut().find(|(name, _)| *name == group) {
                Some((_, means)) => means.push(mean),
                None => groups.push((group, vec![mean])),
            }
        }
        // With a single group, the table would repeat the matrix.
        if groups.len() < 2 {
            return html! {};
        }
        let rows: Vec<_> = groups
            .into_iter()
            .map(|(group, means)| {
                // The means are in the order of the pairs: slowest first.
                let cell = |index: usize| Cell::value(means.get(index).copied(), self.unit);
                let cells = vec![
                    Cell::count(means.len() as u64),
                    cell(0),
                    cell(median_index(means.len())),
                    cell(means.len() - 1),
                ];
                (group, cells)
            })
            .collect();
        let columns = [
            "placement and network path",
            "pairs",
            "slowest",
            "median",
            "fastest",
        ];
        table("Results by placement and network path", &columns, &rows)
    }

    fn pairs_table(&self) -> Html {
        let pairs = self.pairs.iter();
        let pair_labels: BTreeSet<&String> = pairs.flat_map(|pair| pair.labels.keys()).collect();
        // A tool may measure a metric in several ways, which it distinguishes by its own labels.
        // A column is therefore identified by the metric's name and these labels.
        let column = |metric: &'a Metric| -> (&'a str, Vec<(&'a String, &'a String)>) {
            let tool_labels = metric
                .labels
                .iter()
                .filter(|(key, _)| !pair_labels.contains(key));
            (&metric.name, tool_labels.collect())
        };
        let mut columns = Vec::new();
        for metric in tool_metrics(self.report) {
            let column = column(metric);
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
        // The main metric already has a column.
        if let Some(index) = columns
            .iter()
            .position(|(name, _)| *name == self.main_metric)
        {
            columns.remove(index);
        }
        columns.truncate(MAX_EXTRA_COLUMNS);
        let rows: Vec<_> = self
            .pairs
            .iter()
            .map(|pair| {
                let mut cells = vec![
                    Cell::new(pair.mean.unwrap_or(0.0), self.format_result(pair)),
                    Cell::count(pair.samples as u64),
                ];
                cells.extend(columns.iter().map(|extra_column| {
                    let mut metrics = pair.metrics.iter().copied();
                    let found = metrics.find(|&metric| column(metric) == *extra_column);
                    let unit = found.map_or("", |metric| &metric.unit);
                    Cell::value(found.map(|metric| metric.value), unit)
                }));
                (self.pair_name(pair), cells)
            })
            .collect();
        let main_column = display_name(self.main_metric);
        let title = |(name, tool_labels): (&str, Vec<(&String, &String)>)| {
            let tool_labels = tool_labels
                .into_iter()
                .map(|(key, text)| format!(", {} {text}", key.replace('_', " ")));
            display_name(name) + &tool_labels.collect::<String>()
        };
        let columns: Vec<String> = columns.into_iter().map(title).collect();
        let headers: Vec<&str> = ["pair", &*main_column, "samples"]
            .into_iter()
            .chain(columns.iter().map(String::as_str))
            .collect();
        table("All worker pairs, slowest first", &headers, &rows)
    }
}
