//! Lays out the HTML report: the summary, charts, tables, and the details needed to reproduce the run.

use kperf_sdk::report::{Histogram, Labels, LoadGeneratorStatus, Report, Series};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde_json::json;

use crate::{
    answer::{self, Mark, News},
    chart::{self, Figure, Unit},
    figures, history,
    network::Network,
    table::{Cell, table},
    units::{in_unit, number, percent, time, time_ns},
};

const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";
const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("script.js");

/// Percentile columns of every latency table.
const QUANTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];
/// Metrics of a comparison and their column headers.
const CHANGES: [(&str, &str); 5] = [
    ("before", "before"),
    ("after", "after"),
    ("change", "change"),
    ("change_low", "CI lower bound"),
    ("change_high", "CI upper bound"),
];
/// Maximum number of benchmark metrics shown.
const MOST_METRICS: usize = 40;

/// Renders the whole page. If `runs` is not empty, `report` is their comparison.
pub(crate) fn of(report: &Report, runs: &[Report], title: &str) -> Markup {
    let network = Network::of(report).filter(|_| runs.is_empty());
    let network = network.as_ref();
    let title = title_of(report, runs, network, title);
    let is_run = runs.is_empty() && !history::is_history(report);
    let drawn = if runs.is_empty() {
        std::slice::from_ref(report)
    } else {
        runs
    };
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                // The page loads no external resources, and this policy makes the browser enforce that.
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                title { (title) }
                // Prevents the browser from requesting a favicon.
                link rel="icon" href="data:,";
                style { (PreEscaped(STYLE)) }
            }
            body {
                main {
                    header {
                        h1 { (title) }
                        @if is_run { (origin(report)) }
                    }
                    (answer(report, is_run, network))
                    div.figures {
                        @for figure in figures::of(drawn) { (picture(&figure)) }
                    }
                    (phases(report))
                    (series(report))
                    (distributions(report))
                    @match network {
                        Some(network) => (network.tables()),
                        None if is_run => (metrics(report)),
                        None => (changes(report)),
                    }
                    (servers(report))
                    (of_runs(runs))
                    (again(drawn))
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
    }
}

fn title_of(
    report: &Report,
    runs: &[Report],
    network: Option<&Network<'_>>,
    title: &str,
) -> String {
    let is_simulated = report.is_simulated() || runs.iter().any(Report::is_simulated);
    let names: Vec<&str> = report.plugins.iter().map(|plugin| &*plugin.name).collect();
    let title = match (title, &*report.description, network) {
        ("", _, _) if !runs.is_empty() => format!("Comparison of {} runs", runs.len()),
        ("", "", Some(network)) => network.title(),
        ("", "", None) if is_simulated => names.join(", "),
        ("", "", None) => format!("{} against an API server", names.join(", ")),
        ("", description, _) => description.to_owned(),
        (title, _, _) => title.to_owned(),
    };
    // Always name the simulator in the title, so that its results are not mistaken for those of a real server.
    if is_simulated {
        format!("{title} against the simulator")
    } else {
        title
    }
}

fn origin(report: &Report) -> Markup {
    let day = report.start.get(..10).unwrap_or_default();
    let hour = report.start.get(11..16).unwrap_or_default();
    html! {
    p."origin" { (report.server) " · " (day) " " (hour) " UTC · " (time(report.length_ns as f64 / 1e9)) }
        }
}

fn sentence(news: &News) -> Markup {
    let sign = match news.mark {
        Mark::Good => "✓",
        Mark::Bad => "✗",
        Mark::Doubtful => "!",
        Mark::Neutral => "·",
    };
    html! { li.(news.mark.class()) { span.sign { (sign) } " " (news.text) } }
}

fn answer(report: &Report, is_run: bool, network: Option<&Network<'_>>) -> Markup {
    let of_pairs = network.map(Network::headline);
    let (headline, of_pairs) = match of_pairs {
        Some(of_pairs) if report.answer.message.is_empty() => (of_pairs, None),
        of_pairs => (answer::headline(report, is_run), of_pairs),
    };
    // In a comparison, the table of changes covers the thresholds.
    let limits = if is_run {
        answer::limits(report)
    } else {
        Vec::new()
    };
    let notable = answer::notable(report);
    html! {
            section.answer.(headline.mark.class()) {
                h2 { (headline.text) }
                @if !limits.is_empty() { ul { @for limit in &limits { (sentence(limit)) } } }
                @if !notable.is_empty() {
                    h3 { "Warnings" }
                    ul { @for one in &notable { (sentence(one)) } }
                }
                @if let Some(of_pairs) = &of_pairs { p { (of_pairs.text) } }
                @if let Some(network) = network {
    p."trust" { (network.trust()) }
                } @else if is_run {
    p."trust" {
                        (trust(report))
                        @if report.overall.failed > 0 { " Latency covers successful requests only." }
                    }
                }
            }
        }
}

fn trust(report: &Report) -> &'static str {
    match report.load_generator_status() {
        Some(LoadGeneratorStatus::Ok) if report.is_simulated() => {
            "Load generator: ok. The results are from the simulator and are not representative of a real cluster."
        }
        Some(LoadGeneratorStatus::Ok) => {
            "Load generator: ok. The results reflect the performance of the server."
        }
        Some(LoadGeneratorStatus::Degraded) => {
            "Load generator: degraded. It fell behind at times, so interpret the results with caution."
        }
        _ if report.is_server_behind() => {
            "Latency is underestimated: some requests were never sent because all clients were waiting for the server."
        }
        _ => "Load generator: saturated. The results do not reflect the performance of the server.",
    }
}

fn picture(figure: &Figure) -> Markup {
    let Some(chart) = chart::draw_figure(figure) else {
        return html! {};
    };
    let lines = figure.lines.iter().map(|line| {
        // Four decimal places exceed the resolution of a chart.
        let short = |value: f64| format!("{value:.4e}").parse().unwrap_or(value);
        let points = line.points.iter();
        let points: Vec<_> = points
            .map(|(x, y)| json!([short(*x), figure.y.show(*y)]))
            .collect();
        json!({ "name": line.name, "points": points })
    });
    let words = match figure.x {
        Unit::Words(words) => words,
        _ => &[],
    };
    let data = json!({
        "x": [chart.left, chart.right], "area": chart::AREA, "width": chart::SIZE.0, "words": words,
        "lines": lines.collect::<Vec<_>>(),
    });
    html! {
        // Replace control characters before serialising. JSON would only escape them, and the script would display them
        // again.
        figure data-chart=(kperf_text::value(&data)) {
            figcaption {
                strong { (figure.title) }
                @for (number, line) in figure.lines.iter().enumerate() {
                    @if !figure.lines.iter().take(number).any(|one| one.name == line.name) {
                        span.key { i.(format!("line{}", line.colour % chart::COLOURS)) {} (line.name) }
                    }
                }
            }
            (PreEscaped(chart.svg))
            p.axis { (figure.x_title) }
            output {}
        }
    }
}

fn times(of: &Histogram) -> impl Iterator<Item = Cell> + '_ {
    QUANTILES.iter().map(|(_, q)| {
        let ns = of.quantile_ns(*q);
        Cell {
            value: ns.unwrap_or(0) as f64,
            text: time_ns(ns),
        }
    })
}

/// Returns the `leading` column headers followed by the percentile headers.
fn with_times<'a>(before: &[&'a str]) -> Vec<&'a str> {
    let quantiles = QUANTILES.iter().map(|(name, _)| *name);
    before.iter().copied().chain(quantiles).collect()
}

fn of_requests(series: &Series) -> Vec<Cell> {
    let counts = [Cell::count(series.sent), Cell::count(series.failed)];
    counts
        .into_iter()
        .chain(times(&series.response_time))
        .collect()
}

fn series(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .series
        .iter()
        .map(|one| (one.name.clone(), of_requests(one)))
        .collect();
    table(
        "Latency by request type",
        &with_times(&["request", "sent", "failed"]),
        &rows,
    )
}

fn phases(report: &Report) -> Markup {
    if report.phases.len() < 2 {
        return html! {};
    }
    let rows: Vec<_> = report
        .phases
        .iter()
        .map(|phase| {
            let seconds = phase.length_ns as f64 / 1e9;
            let rate = if seconds > 0.0 {
                phase.overall.sent as f64 / seconds
            } else {
                0.0
            };
            let rate = Cell {
                value: rate,
                text: number(rate),
            };
            let cells = [rate].into_iter().chain(of_requests(&phase.overall));
            (phase.name.clone(), cells.collect())
        })
        .collect();
    table(
        "Phases",
        &with_times(&["phase", "req/s", "sent", "failed"]),
        &rows,
    )
}

fn with_labels(name: &str, labels: &Labels) -> String {
    let labels = labels.iter().filter(|(_, text)| !text.is_empty());
    let labels: Vec<String> = labels.map(|(key, text)| format!("{key}={text}")).collect();
    if labels.is_empty() {
        name.to_owned()
    } else {
        format!("{name} ({})", labels.join(", "))
    }
}

/// Returns true if the labels select a subset of the objects. Another row covers all objects.
fn is_of_set(labels: &Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Returns the labels whose values are not the same in all label sets.
fn telling<'a>(labels: &Labels, all: impl Iterator<Item = &'a Labels> + Clone) -> Labels {
    let differs = |key: &String, text: &String| all.clone().any(|one| one.get(key) != Some(text));
    let labels = labels.iter().filter(|(key, text)| differs(key, text));
    labels
        .map(|(key, text)| (key.clone(), text.clone()))
        .collect()
}

fn distributions(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .distributions
        .iter()
        .filter(|one| one.times.count + one.missing > 0 && !is_of_set(&one.labels))
        .map(|one| {
            let counts = [Cell::count(one.times.count), Cell::count(one.missing)];
            let cells = counts.into_iter().chain(times(&one.times));
            let labels = telling(
                &one.labels,
                report.distributions.iter().map(|one| &one.labels),
            );
            (with_labels(&one.name, &labels), cells.collect())
        })
        .collect();
    table(
        "Latency distributions",
        &with_times(&["metric", "samples", "missing"]),
        &rows,
    )
}

fn metrics(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .metrics
        .iter()
        .filter(|one| !one.name.starts_with("server_") && !one.name.starts_with("runner_"))
        .filter(|one| one.name != "threshold" && !is_of_set(&one.labels))
        .take(MOST_METRICS)
        .map(|one| {
            let cell = Cell {
                value: one.value,
                text: in_unit(one.value, &one.unit),
            };
            let name = one.name.replace('_', " ");
            (with_labels(&name, &one.labels), vec![cell])
        })
        .collect();
    table("Metrics", &["metric", "value"], &rows)
}

/// Renders the comparison result for each metric.
fn changes(comparison: &Report) -> Markup {
    let metrics = || comparison.metrics.iter();
    let rows: Vec<_> = metrics()
        .filter(|one| one.name == "before")
        .map(|before| {
            let cell = |name: &str| {
                let mut metrics = metrics();
                let found = metrics.find(|one| one.name == name && one.labels == before.labels);
                Cell {
                    value: found.map_or(0.0, |one| one.value),
                    text: match found {
                        None => "–".to_owned(),
                        Some(one) if name.starts_with("change") => signed(one.value),
                        Some(one) => in_unit(one.value, &one.unit),
                    },
                }
            };
            let label = |key: &str| before.labels.get(key).map_or("", String::as_str);
            let mut cells: Vec<Cell> = CHANGES.iter().map(|(metric, _)| cell(metric)).collect();
            cells.push(Cell {
                value: cell("change").value.abs(),
                text: label("verdict").to_owned(),
            });
            let name = format!("{} {}", label("number"), label("measure"));
            (name, cells)
        })
        .collect();
    let columns = CHANGES.iter().map(|(_, column)| *column);
    let head: Vec<&str> = ["metric"]
        .into_iter()
        .chain(columns)
        .chain(["result"])
        .collect();
    table("Changes", &head, &rows)
}

/// Formats a relative change with its sign. Changes above a hundredfold are capped, because their exact size does not
/// matter.
fn signed(change: f64) -> String {
    if change >= 100.0 {
        return format!("over +{}", percent(100.0));
    }
    format!("{}{}", if change > 0.0 { "+" } else { "" }, percent(change))
}

/// Builds a row for each series of the first metric, with the values of the other metrics that have the same labels.
/// Each entry of `metrics` is a metric name and an additional label value that the metric must have (empty for none).
fn of_server(report: &Report, metrics: &[(&str, &str)]) -> Vec<(String, Vec<Cell>)> {
    let first = metrics.first().map_or("", |(name, _)| name);
    let rows = report.metrics.iter().filter(|one| one.name == first);
    let rows = rows.map(|row| {
        let cells = metrics.iter().map(|(name, label)| {
            let found = report.metrics.iter().find(|one| {
                let mut labels = row.labels.iter();
                one.name == *name
                    && labels.all(|(key, text)| one.labels.get(key) == Some(text))
                    && (label.is_empty() || one.labels.values().any(|text| text == label))
            });
            Cell {
                value: found.map_or(0.0, |one| one.value),
                text: found.map_or_else(
                    || "–".to_owned(),
                    |one| match &*one.unit {
                        "bytes" | "ratio" | "seconds" => in_unit(one.value, &one.unit),
                        _ => number(one.value),
                    },
                ),
            }
        });
        let labels: Vec<&str> = row.labels.values().map(String::as_str).collect();
        (labels.join(", "), cells.collect())
    });
    rows.collect()
}

fn servers(report: &Report) -> Markup {
    let rows = |metrics: &[(&str, &str)]| of_server(report, metrics);
    let instances = rows(&[
        ("server_answered", ""),
        ("server_cores", ""),
        ("server_cores_used", ""),
        ("server_memory", "after"),
    ]);
    let levels = rows(&[
        ("server_seats_used", ""),
        ("server_seats", ""),
        ("server_queue_length", ""),
    ]);
    let webhooks = rows(&[
        ("server_webhook_time", ""),
        ("server_webhook_calls", ""),
        ("server_webhook_latency", "0.99"),
    ]);
    let ended = rows(&[("server_terminated_watchers", "")]);
    html! {
        (table("API servers", &["instance", "requests served", "CPU cores", "cores used", "memory"], &instances))
        (table("Rejected by API Priority and Fairness", &["flow schema, priority level, reason", "requests"], &rows(&[("server_rejected", "")])))
        (table("Priority levels", &["priority level", "seats in use", "seats", "queued requests"], &levels))
        (table("Webhooks", &["type, webhook", "total time", "calls", "p99"], &webhooks))
        (table("Watches terminated by the server (slow clients)", &["resource", "watches"], &ended))
        (table("Storage", &["", "etcd database size"], &rows(&[("server_storage_size", "")])))
    }
}

fn of_runs(reports: &[Report]) -> Markup {
    let rows: Vec<_> = reports
        .iter()
        .map(|run| (figures::name(run).to_owned(), of_requests(&run.overall)))
        .collect();
    table("Runs", &with_times(&["run", "sent", "failed"]), &rows)
}

/// Returns the first run of each side. All runs of a side have the same setup.
fn first_of_each_side(reports: &[Report]) -> Vec<&Report> {
    let mut first: Vec<&Report> = Vec::new();
    for report in reports {
        if first
            .iter()
            .all(|one| figures::side(one) != figures::side(report))
        {
            first.push(report);
        }
    }
    first
}

/// Renders the details needed to reproduce the run.
fn again(reports: &[Report]) -> Markup {
    html! {
        @for report in first_of_each_side(reports) {
            details {
                summary { "Reproduction details: settings, plugins and environment (run " (figures::name(report)) ")" }
                dl {
                    @for plugin in &report.plugins {
                        dt { (plugin.world) } dd { (plugin.name) " " (plugin.version) ", SHA-256 " code { (plugin.sha256) } }
                    }
                    @if let Some(phase) = report.phases.first() {
                        @for (name, text) in &phase.settings { dt { (name) } dd { (text) } }
                    }
                    @for (name, text) in report.labels.iter().chain(&report.environment) { dt { (name) } dd { (text) } }
                    dt { "kperf-host" } dd { (report.host_version) }
                    dt { "error rate" } dd { (percent(report.overall.failed as f64 / report.overall.sent.max(1) as f64)) }
                }
            }
        }
    }
}
