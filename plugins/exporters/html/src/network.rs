//! Renders the results of a network benchmark for each pair of workers, slowest first.

use std::collections::BTreeSet;

use kperf_sdk::report::{Labels, Metric, Report, more_is_better};
use maud::{Markup, html};

use crate::{
    answer::{Mark, News},
    table::{Cell, table},
    units::{capital, in_unit, with_interval},
};

/// Labels that identify a pair: its workers, traffic path and parameters.
const PAIR_LABELS: [&str; 4] = [CLIENT, SERVER, PATH, VARIANT];
const CLIENT: &str = "client_worker";
const SERVER: &str = "server_worker";
const PATH: &str = "traffic_path";
const VARIANT: &str = "variant";
/// Per-pair metrics that the benchmark tool does not produce.
const ABOUT_PAIRS: [&str; 3] = ["network_samples", "network_success", "network_error"];
const INTERVAL: &str = "_ci95";
/// Maximum number of workers in a matrix. With more workers, the matrix is omitted.
const MOST_WORKERS: usize = 24;
/// Maximum number of columns for the tool's additional metrics.
const MOST_COLUMNS: usize = 12;

pub(crate) struct Network<'a> {
    report: &'a Report,
    /// Name of the benchmark's primary metric.
    main: &'a str,
    unit: &'a str,
    /// Pairs that could not be measured come first, followed by the others from slowest to fastest.
    pairs: Vec<Pair<'a>>,
}

/// Two workers, measured over one path with one set of parameters.
struct Pair<'a> {
    labels: &'a Labels,
    mean: Option<f64>,
    /// Half-width of the confidence interval of the mean.
    half: Option<f64>,
    samples: f64,
    error: Option<&'a str>,
}

impl<'a> Network<'a> {
    /// Returns `None` if the report is not from a network benchmark.
    pub(crate) fn of(report: &'a Report) -> Option<Self> {
        let metrics = || report.metrics.iter();
        let mut measured = metrics().filter(|one| is_measured(one));
        let main = match report.environment.get("main_metric") {
            Some(name) => measured.find(|one| one.name.strip_prefix("network_") == Some(&**name)),
            None => measured.next(),
        };
        let (main, unit) = main.map_or(("", ""), |one| (&*one.name, &*one.unit));
        let of = |name: &str, labels: &Labels| {
            metrics().find(|one| one.name == name && pair_key(&one.labels) == pair_key(labels))
        };
        let pairs = metrics().filter(|one| one.name == "network_samples");
        let mut pairs: Vec<Pair<'a>> = pairs
            .map(|one| Pair {
                labels: &one.labels,
                mean: of(main, &one.labels).map(|found| found.value),
                half: of(&format!("{main}{INTERVAL}"), &one.labels).map(|found| found.value),
                samples: one.value,
                error: of("network_error", &one.labels)
                    .and_then(|found| found.labels.get("class"))
                    .map(String::as_str),
            })
            .collect();
        let slowness = |pair: &Pair<'_>| match pair.mean {
            None => f64::NEG_INFINITY,
            Some(mean) if more_is_better(unit) => mean,
            Some(mean) => -mean,
        };
        pairs.sort_by(|one, other| slowness(one).total_cmp(&slowness(other)));
        (!pairs.is_empty()).then_some(Self {
            report,
            main,
            unit,
            pairs,
        })
    }

    fn workers(&self) -> Vec<&'a str> {
        let ends = self.pairs.iter();
        let ends = ends.flat_map(|pair| [label(pair, CLIENT), label(pair, SERVER)]);
        let mut workers: Vec<&str> = ends.collect();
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

    pub(crate) fn headline(&self) -> News {
        let failed = self.pairs.iter().filter(|pair| pair.mean.is_none()).count();
        let all = self.pairs.len();
        let (mark, text) = match self.slowest_and_fastest() {
            None => (Mark::Bad, "No worker pair could be measured".to_owned()),
            _ if failed > 0 => (
                Mark::Bad,
                format!("{failed} of {all} pairs could not be measured"),
            ),
            Some((slowest, _)) => {
                let place = match all {
                    1 => String::new(),
                    _ => format!(" is the slowest of {all} pairs"),
                };
                let (name, shown) = (self.name(slowest), self.shown(slowest));
                (Mark::Neutral, format!("{name}{place}: {shown}"))
            }
        };
        News { mark, text }
    }

    /// Compares the slowest pair with the fastest and describes the statistical confidence. Empty if no pair was
    /// measured.
    pub(crate) fn trust(&self) -> String {
        let mut text = String::new();
        let Some((slowest, fastest)) = self.slowest_and_fastest() else {
            return text;
        };
        if !std::ptr::eq(slowest, fastest) {
            let apart = slowest.mean.unwrap_or(0.0) - fastest.mean.unwrap_or(0.0);
            let both = slowest.half.unwrap_or(0.0) + fastest.half.unwrap_or(0.0);
            let chance = if apart.abs() < both {
                " (not significant: the confidence intervals overlap)"
            } else {
                ""
            };
            let (name, shown) = (self.name(fastest), self.shown(fastest));
            text = format!("The fastest pair is {name}: {shown}{chance}. ");
        }
        let samples = self.pairs.iter().map(|pair| pair.samples);
        let most = samples.fold(0.0, f64::max);
        let what = words(self.main);
        text.push_str(&if most > 1.0 {
            format!(
                "Each value is the mean {what} of {most} samples, ± its 95 % confidence interval."
            )
        } else {
            format!(
                "Each value is a single {what} sample. Use --samples 5 to estimate the variance."
            )
        });
        text
    }

    /// Names a pair by its client and server, adding the path and variant if they differ between pairs.
    fn name(&self, pair: &Pair<'_>) -> String {
        let mut name = format!("{} → {}", label(pair, CLIENT), label(pair, SERVER));
        for (key, word) in [(PATH, " via "), (VARIANT, ", ")] {
            let text = label(pair, key);
            if self.pairs.iter().any(|other| label(other, key) != text) {
                name.push_str(&format!("{word}{text}"));
            }
        }
        name
    }

    fn shown(&self, pair: &Pair<'_>) -> String {
        match (pair.mean, pair.error) {
            (Some(mean), _) => with_interval(mean, pair.half, self.unit),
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
            @if self.workers().len() <= MOST_WORKERS {
                @for (path, variant) in groups { (self.matrix(path, variant)) }
            }
            (self.places())
            (self.all())
        }
    }

    /// Renders a client-by-server matrix. Slower pairs are darker.
    fn matrix(&self, path: &str, variant: &str) -> Markup {
        let of_group =
            |pair: &&Pair<'_>| label(pair, PATH) == path && label(pair, VARIANT) == variant;
        let pairs: Vec<&Pair<'_>> = self.pairs.iter().filter(of_group).collect();
        let fastest = pairs.last().and_then(|pair| pair.mean).unwrap_or(0.0);
        let slower = |pair: &Pair<'_>| {
            let mean = pair.mean.unwrap_or(0.0);
            let (least, most) = (mean.min(fastest), mean.max(fastest));
            let part = if most > 0.0 { 1.0 - least / most } else { 0.0 };
            format!("--slower: {:.0}%", part * 60.0)
        };
        let workers = self.workers();
        let has = |worker: &&&str, end| pairs.iter().any(|pair| label(pair, end) == **worker);
        let clients: Vec<&&str> = workers.iter().filter(|one| has(one, CLIENT)).collect();
        let servers: Vec<&&str> = workers.iter().filter(|one| has(one, SERVER)).collect();
        let way = [path, variant].into_iter().filter(|text| !text.is_empty());
        let way = way.collect::<Vec<_>>().join(", ");
        html! {
            section {
                h2 { (capital(&words(self.main))) @if !way.is_empty() { " via " (way) } }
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
                                            Some(pair) => td style=(slower(pair)) { (self.shown(pair)) },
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
    fn places(&self) -> Markup {
        let place = |pair: &Pair<'_>| {
            let placement = label(pair, "placement").replace('_', " ");
            let parts = [placement, label(pair, PATH).to_owned()];
            parts
                .into_iter()
                .filter(|text| !text.is_empty())
                .collect::<Vec<_>>()
                .join(", via ")
        };
        let mut places: Vec<(String, Vec<f64>)> = Vec::new();
        for pair in &self.pairs {
            let (place, Some(mean)) = (place(pair), pair.mean) else {
                continue;
            };
            match places.iter_mut().find(|(known, _)| *known == place) {
                Some((_, means)) => means.push(mean),
                None => places.push((place, vec![mean])),
            }
        }
        // With a single group, the table would repeat the matrix.
        if places.len() < 2 {
            return html! {};
        }
        let rows: Vec<_> = places
            .into_iter()
            .map(|(place, means)| {
                let cell = |at: usize| self.cell(means.get(at).copied());
                let cells = vec![
                    Cell::count(means.len() as u64),
                    cell(0),
                    cell(means.len() / 2),
                    cell(means.len() - 1),
                ];
                (place, cells)
            })
            .collect();
        let head = [
            "placement and path",
            "pairs",
            "slowest",
            "median",
            "fastest",
        ];
        table("Results by placement and path", &head, &rows)
    }

    fn cell(&self, value: Option<f64>) -> Cell {
        Cell {
            value: value.unwrap_or(0.0),
            text: value.map_or_else(|| "–".to_owned(), |value| in_unit(value, self.unit)),
        }
    }

    fn all(&self) -> Markup {
        let pairs = self.pairs.iter();
        let of_pairs: BTreeSet<&String> = pairs.flat_map(|pair| pair.labels.keys()).collect();
        // A tool may measure a metric in several ways, which it distinguishes by its own labels.
        let column = |one: &'a Metric| -> (&'a str, Vec<(&'a String, &'a String)>) {
            let own = one.labels.iter().filter(|(key, _)| !of_pairs.contains(key));
            (&one.name, own.collect())
        };
        let mut columns = Vec::new();
        for metric in self.report.metrics.iter().filter(|one| is_measured(one)) {
            let column = column(metric);
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
        // The main metric already has a column.
        if let Some(main) = columns.iter().position(|(name, _)| *name == self.main) {
            columns.remove(main);
        }
        columns.truncate(MOST_COLUMNS);
        let rows: Vec<_> = self
            .pairs
            .iter()
            .map(|pair| {
                let mut cells = vec![
                    Cell {
                        value: pair.mean.unwrap_or(0.0),
                        text: self.shown(pair),
                    },
                    Cell::count(pair.samples as u64),
                ];
                cells.extend(columns.iter().map(|known| {
                    let mut metrics = self.report.metrics.iter();
                    let found = metrics.find(|one| {
                        one.name == known.0
                            && pair_key(&one.labels) == pair_key(pair.labels)
                            && column(one) == *known
                    });
                    Cell {
                        value: found.map_or(0.0, |one| one.value),
                        text: found
                            .map_or_else(|| "–".to_owned(), |one| in_unit(one.value, &one.unit)),
                    }
                }));
                (self.name(pair), cells)
            })
            .collect();
        let main = words(self.main);
        let title = |(name, own): (&str, Vec<(&String, &String)>)| {
            let own = own.into_iter();
            let own = own.map(|(key, text)| format!(", {} {text}", key.replace('_', " ")));
            words(name) + &own.collect::<String>()
        };
        let columns: Vec<String> = columns.into_iter().map(title).collect();
        let head = ["pair", &*main, "samples"].into_iter();
        let head: Vec<&str> = head.chain(columns.iter().map(String::as_str)).collect();
        table("All pairs, slowest first", &head, &rows)
    }
}

fn label<'a>(pair: &Pair<'a>, key: &str) -> &'a str {
    pair.labels.get(key).map_or("", String::as_str)
}

fn pair_key(labels: &Labels) -> [Option<&String>; 4] {
    PAIR_LABELS.map(|key| labels.get(key))
}

/// Returns true if the metric is the mean of a value that the tool measured.
fn is_measured(metric: &Metric) -> bool {
    metric.labels.contains_key(CLIENT)
        && metric.name.starts_with("network_")
        && !metric.name.ends_with(INTERVAL)
        && !ABOUT_PAIRS.contains(&&*metric.name)
}

/// Returns `bandwidth` for `network_bandwidth_bits_per_second`. The unit is shown with the value instead.
fn words(name: &str) -> String {
    let name = name.trim_start_matches("network_");
    let units = ["_bits_per_second", "_seconds", "_bytes"];
    let name = units
        .iter()
        .find_map(|unit| name.strip_suffix(*unit))
        .unwrap_or(name);
    name.replace('_', " ")
}
