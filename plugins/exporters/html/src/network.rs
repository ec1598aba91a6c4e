//! Renders the results of a network benchmark for each pair of workers, slowest first.

use std::collections::BTreeSet;

use kperf_sdk::report::{Labels, Metric, Report, more_is_better};
use maud::{Markup, html};

use crate::{
    summary::{Status, StatusMessage},
    table::{Cell, table},
    units::{capitalise, format_value, format_with_interval},
};

/// Labels that identify a pair: its workers, traffic path and parameters.
const PAIR_LABELS: [&str; 4] = [CLIENT, SERVER, PATH, VARIANT];
const CLIENT: &str = "client_worker";
const SERVER: &str = "server_worker";
const PATH: &str = "traffic_path";
const VARIANT: &str = "variant";
/// Per-pair metrics that the benchmark tool does not produce.
const STATUS_METRICS: [&str; 3] = ["network_samples", "network_success", "network_error"];
const CI_SUFFIX: &str = "_ci95";
/// Maximum number of workers in a matrix. With more workers, the matrix is omitted.
const MAX_MATRIX_WORKERS: usize = 24;
/// Maximum number of columns for the tool's additional metrics.
const MAX_EXTRA_COLUMNS: usize = 12;

pub(crate) struct NetworkResults<'a> {
    report: &'a Report,
    /// Name of the benchmark's primary metric.
    main_metric: &'a str,
    unit: &'a str,
    /// Pairs that could not be measured come first, followed by the others from slowest to fastest.
    pairs: Vec<Pair<'a>>,
}

/// Two workers, measured over one path with one set of parameters.
struct Pair<'a> {
    labels: &'a Labels,
    mean: Option<f64>,
    /// Half-width of the confidence interval of the mean.
    ci_half_width: Option<f64>,
    samples: f64,
    error: Option<&'a str>,
}

impl<'a> NetworkResults<'a> {
    /// Returns `None` if the report is not from a network benchmark.
    pub(crate) fn from_report(report: &'a Report) -> Option<Self> {
        let metrics = || report.metrics.iter();
        let mut measured = metrics().filter(|metric| is_tool_metric(metric));
        let main_metric = match report.environment.get("main_metric") {
            Some(name) => {
                measured.find(|metric| metric.name.strip_prefix("network_") == Some(&**name))
            }
            None => measured.next(),
        };
        let (main_metric, unit) =
            main_metric.map_or(("", ""), |metric| (&*metric.name, &*metric.unit));
        let find_metric = |name: &str, labels: &Labels| {
            metrics()
                .find(|metric| metric.name == name && pair_key(&metric.labels) == pair_key(labels))
        };
        let mut pairs: Vec<Pair<'a>> = metrics()
            .filter(|metric| metric.name == "network_samples")
            .map(|metric| Pair {
                labels: &metric.labels,
                mean: find_metric(main_metric, &metric.labels).map(|metric| metric.value),
                ci_half_width: find_metric(&format!("{main_metric}{CI_SUFFIX}"), &metric.labels)
                    .map(|metric| metric.value),
                samples: metric.value,
                error: find_metric("network_error", &metric.labels)
                    .and_then(|metric| metric.labels.get("class"))
                    .map(String::as_str),
            })
            .collect();
        let sort_key = |pair: &Pair<'_>| match pair.mean {
            None => f64::NEG_INFINITY,
            Some(mean) if more_is_better(unit) => mean,
            Some(mean) => -mean,
        };
        pairs.sort_by(|a, b| sort_key(a).total_cmp(&sort_key(b)));
        (!pairs.is_empty()).then_some(Self {
            report,
            main_metric,
            unit,
            pairs,
        })
    }

    fn workers(&self) -> Vec<&'a str> {
        let endpoints = self
            .pairs
            .iter()
            .flat_map(|pair| [label(pair, CLIENT), label(pair, SERVER)]);
        let mut workers: Vec<&str> = endpoints.collect();
        workers.sort_unstable();
        workers.dedup();
        workers
    }

    /// Returns a title such as `iperf3-tcp between 3 workers`.
    pub(crate) fn title(&self) -> String {
        let benchmark = self
            .pairs
            .first()
            .map_or("", |pair| label(pair, "benchmark"));
        format!(
            "{benchmark} between {}",
            kperf_text::count(self.workers().len(), "worker")
        )
    }

    /// Returns the slowest and the fastest of the measured pairs.
    fn slowest_and_fastest(&self) -> Option<(&Pair<'a>, &Pair<'a>)> {
        let slowest = self.pairs.iter().find(|pair| pair.mean.is_some())?;
        Some((slowest, self.pairs.last()?))
    }

    pub(crate) fn headline(&self) -> StatusMessage {
        let failed = self.pairs.iter().filter(|pair| pair.mean.is_none()).count();
        let total = self.pairs.len();
        let (status, text) = match self.slowest_and_fastest() {
            None => (
                Status::Failure,
                "No worker pair could be measured".to_owned(),
            ),
            _ if failed > 0 => (
                Status::Failure,
                format!("{failed} of {total} worker pairs could not be measured"),
            ),
            Some((slowest, _)) => {
                let rank = match total {
                    1 => String::new(),
                    _ => format!(" is the slowest of {total} pairs"),
                };
                let (name, value) = (self.pair_name(slowest), self.format_result(slowest));
                (Status::Neutral, format!("{name}{rank}: {value}"))
            }
        };
        StatusMessage { status, text }
    }

    /// Compares the slowest pair with the fastest and describes the statistical confidence. Empty if no pair was
    /// measured.
    pub(crate) fn confidence_note(&self) -> String {
        let mut text = String::new();
        let Some((slowest, fastest)) = self.slowest_and_fastest() else {
            return text;
        };
        if !std::ptr::eq(slowest, fastest) {
            let difference = slowest.mean.unwrap_or(0.0) - fastest.mean.unwrap_or(0.0);
            let margin =
                slowest.ci_half_width.unwrap_or(0.0) + fastest.ci_half_width.unwrap_or(0.0);
            let caveat = if difference.abs() < margin {
                " (not significant: the confidence intervals overlap)"
            } else {
                ""
            };
            let (name, value) = (self.pair_name(fastest), self.format_result(fastest));
            text = format!("The fastest pair is {name}: {value}{caveat}. ");
        }
        let samples = self.pairs.iter().map(|pair| pair.samples);
        let max_samples = samples.fold(0.0, f64::max);
        let metric = display_name(self.main_metric);
        text.push_str(&if max_samples > 1.0 {
            format!(
                "Each value is the mean {metric} of {max_samples} samples, ± its 95 % confidence interval."
            )
        } else {
            format!(
                "Each value is a single {metric} sample. Use --samples 5 to estimate the variance."
            )
        });
        text
    }

    /// Names a pair by its client and server, adding the path and variant if they differ between pairs.
    fn pair_name(&self, pair: &Pair<'_>) -> String {
        let mut name = format!("{} → {}", label(pair, CLIENT), label(pair, SERVER));
        for (key, separator) in [(PATH, " via "), (VARIANT, ", ")] {
            let text = label(pair, key);
            if self.pairs.iter().any(|other| label(other, key) != text) {
                name.push_str(&format!("{separator}{text}"));
            }
        }
        name
    }

    fn format_result(&self, pair: &Pair<'_>) -> String {
        match (pair.mean, pair.error) {
            (Some(mean), _) => format_with_interval(mean, pair.ci_half_width, self.unit),
            (None, Some(error)) => error.to_owned(),
            (None, None) => "–".to_owned(),
        }
    }

    /// Renders the matrices, followed by tables of all pairs and all measured metrics.
    pub(crate) fn tables(&self) -> Markup {
        let mut groups: Vec<(&str, &str)> = Vec::new();
        for pair in &self.pairs {
            let group = (label(pair, PATH), label(pair, VARIANT));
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
    fn matrix(&self, path: &str, variant: &str) -> Markup {
        let in_group =
            |pair: &&Pair<'_>| label(pair, PATH) == path && label(pair, VARIANT) == variant;
        let pairs: Vec<&Pair<'_>> = self.pairs.iter().filter(in_group).collect();
        let fastest = pairs.last().and_then(|pair| pair.mean).unwrap_or(0.0);
        let shading = |pair: &Pair<'_>| {
            let mean = pair.mean.unwrap_or(0.0);
            let (min, max) = (mean.min(fastest), mean.max(fastest));
            let slowdown = if max > 0.0 { 1.0 - min / max } else { 0.0 };
            format!("--slower: {:.0}%", slowdown * 60.0)
        };
        let workers = self.workers();
        let has_role =
            |worker: &&&str, role| pairs.iter().any(|pair| label(pair, role) == **worker);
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
            section {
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
                                            label(pair, CLIENT) == *client && label(pair, SERVER) == **server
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
    fn placement_table(&self) -> Markup {
        let group_name = |pair: &Pair<'_>| {
            let placement = label(pair, "placement").replace('_', " ");
            let parts = [placement, label(pair, PATH).to_owned()];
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
                let cell = |index: usize| self.cell(means.get(index).copied());
                let cells = vec![
                    Cell::count(means.len() as u64),
                    cell(0),
                    cell(means.len() / 2),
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

    fn cell(&self, value: Option<f64>) -> Cell {
        Cell {
            value: value.unwrap_or(0.0),
            text: value.map_or_else(|| "–".to_owned(), |value| format_value(value, self.unit)),
        }
    }

    fn pairs_table(&self) -> Markup {
        let pairs = self.pairs.iter();
        let pair_labels: BTreeSet<&String> = pairs.flat_map(|pair| pair.labels.keys()).collect();
        // A tool may measure a metric in several ways, which it distinguishes by its own labels.
        let column = |metric: &'a Metric| -> (&'a str, Vec<(&'a String, &'a String)>) {
            let tool_labels = metric
                .labels
                .iter()
                .filter(|(key, _)| !pair_labels.contains(key));
            (&metric.name, tool_labels.collect())
        };
        let mut columns = Vec::new();
        for metric in self
            .report
            .metrics
            .iter()
            .filter(|metric| is_tool_metric(metric))
        {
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
                    Cell {
                        value: pair.mean.unwrap_or(0.0),
                        text: self.format_result(pair),
                    },
                    Cell::count(pair.samples as u64),
                ];
                cells.extend(columns.iter().map(|extra_column| {
                    let found = self.report.metrics.iter().find(|metric| {
                        metric.name == extra_column.0
                            && pair_key(&metric.labels) == pair_key(pair.labels)
                            && column(metric) == *extra_column
                    });
                    Cell {
                        value: found.map_or(0.0, |metric| metric.value),
                        text: found.map_or_else(
                            || "–".to_owned(),
                            |metric| format_value(metric.value, &metric.unit),
                        ),
                    }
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

fn label<'a>(pair: &Pair<'a>, key: &str) -> &'a str {
    pair.labels.get(key).map_or("", String::as_str)
}

fn pair_key(labels: &Labels) -> [Option<&String>; 4] {
    PAIR_LABELS.map(|key| labels.get(key))
}

/// Returns true if the metric is the mean of a value that the tool measured.
fn is_tool_metric(metric: &Metric) -> bool {
    metric.labels.contains_key(CLIENT)
        && metric.name.starts_with("network_")
        && !metric.name.ends_with(CI_SUFFIX)
        && !STATUS_METRICS.contains(&&*metric.name)
}

/// Returns `bandwidth` for `network_bandwidth_bits_per_second`. The unit is shown with the value instead.
fn display_name(name: &str) -> String {
    let name = name.trim_start_matches("network_");
    let units = ["_bits_per_second", "_seconds", "_bytes"];
    let name = units
        .iter()
        .find_map(|unit| name.strip_suffix(*unit))
        .unwrap_or(name);
    name.replace('_', " ")
}
