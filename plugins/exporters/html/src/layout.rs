//! Lays out the HTML report: the summary, charts, tables, and the details needed to reproduce the run.

use kperf_sdk::report::{Histogram, Labels, LoadGeneratorStatus, Report, Series};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde_json::json;

use crate::{
    chart::{self, Figure, Unit},
    chart_data, history,
    network::NetworkResults,
    summary::{self, Status, StatusMessage},
    table::{Cell, table},
    units::{format_nanos, format_number, format_percent, format_seconds, format_value},
};

const CONTENT_SECURITY_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";
const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("script.js");

/// Percentile columns of every latency table.
const QUANTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];
/// Metrics of a comparison and their column headers.
const COMPARISON_COLUMNS: [(&str, &str); 5] = [
    ("before", "before"),
    ("after", "after"),
    ("change", "change"),
    ("change_low", "CI lower bound"),
    ("change_high", "CI upper bound"),
];
/// Maximum number of benchmark metrics shown.
const MAX_METRICS: usize = 40;

/// Renders the whole page. If `runs` is not empty, `report` is their comparison.
pub(crate) fn render(report: &Report, runs: &[Report], title: &str) -> Markup {
    let network = NetworkResults::from_report(report).filter(|_| runs.is_empty());
    let network = network.as_ref();
    let title = page_title(report, runs, network, title);
    let is_single_run = runs.is_empty() && !history::is_history(report);
    let plotted_runs = if runs.is_empty() {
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
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                title { (title) }
                // Prevents the browser from requesting a favicon.
                link rel="icon" href="data:,";
                style { (PreEscaped(STYLE)) }
            }
            body {
                main {
                    header {
                        h1 { (title) }
                        @if is_single_run { (run_metadata(report)) }
                    }
                    (summary_section(report, is_single_run, network))
                    div.figures {
                        @for figure in chart_data::build(plotted_runs) { (render_figure(&figure)) }
                    }
                    (phase_table(report))
                    (series_table(report))
                    (distribution_table(report))
                    @match network {
                        Some(network) => (network.tables()),
                        None if is_single_run => (metric_table(report)),
                        None => (comparison_table(report)),
                    }
                    (server_tables(report))
                    (run_table(runs))
                    (reproduction_details(plotted_runs))
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
    }
}

fn page_title(
    report: &Report,
    runs: &[Report],
    network: Option<&NetworkResults<'_>>,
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

fn run_metadata(report: &Report) -> Markup {
    let date = report.start.get(..10).unwrap_or_default();
    let time_of_day = report.start.get(11..16).unwrap_or_default();
    html! {
    p."origin" { (report.server) " · " (date) " " (time_of_day) " UTC · " (format_seconds(report.length_ns as f64 / 1e9)) }
        }
}

fn status_item(message: &StatusMessage) -> Markup {
    let sign = match message.status {
        Status::Success => "✓",
        Status::Failure => "✗",
        Status::Warning => "!",
        Status::Neutral => "·",
    };
    html! { li.(message.status.css_class()) { span.sign { (sign) } " " (message.text) } }
}

fn summary_section(
    report: &Report,
    is_single_run: bool,
    network: Option<&NetworkResults<'_>>,
) -> Markup {
    let network_headline = network.map(NetworkResults::headline);
    let (headline, network_headline) = match network_headline {
        Some(network_headline) if report.answer.message.is_empty() => (network_headline, None),
        network_headline => (summary::headline(report, is_single_run), network_headline),
    };
    // In a comparison, the table of changes covers the thresholds.
    let thresholds = if is_single_run {
        summary::thresholds(report)
    } else {
        Vec::new()
    };
    let warnings = summary::warnings(report);
    html! {
            section.answer.(headline.status.css_class()) {
                h2 { (headline.text) }
                @if !thresholds.is_empty() { ul { @for threshold in &thresholds { (status_item(threshold)) } } }
                @if !warnings.is_empty() {
                    h3 { "Warnings" }
                    ul { @for warning in &warnings { (status_item(warning)) } }
                }
                @if let Some(network_headline) = &network_headline { p { (network_headline.text) } }
                @if let Some(network) = network {
    p."trust" { (network.confidence_note()) }
                } @else if is_single_run {
    p."trust" {
                        (load_generator_note(report))
                        @if report.overall.failed > 0 { " Latency covers successful requests only." }
                    }
                }
            }
        }
}

fn load_generator_note(report: &Report) -> &'static str {
    match report.load_generator_status() {
        Some(LoadGeneratorStatus::Ok) if report.is_simulated() => {
            "Load generator: ok. The results are from the simulator and are not representative of a real cluster."
        }
        Some(LoadGeneratorStatus::Ok) => {
            "Load generator: ok. The results reflect the performance of the server."
        }
        Some(LoadGeneratorStatus::Degraded) => {
            "Load generator: degraded. It sent some requests later than scheduled, so interpret the results with caution."
        }
        _ if report.is_server_behind() => {
            "Latency is underestimated: some requests were never sent because all clients were waiting for the server."
        }
        _ => "Load generator: saturated. The results do not reflect the performance of the server.",
    }
}

fn render_figure(figure: &Figure) -> Markup {
    let Some(chart) = chart::draw_figure(figure) else {
        return html! {};
    };
    let lines = figure.lines.iter().map(|line| {
        // Four decimal places exceed the resolution of a chart.
        let round = |value: f64| format!("{value:.4e}").parse().unwrap_or(value);
        let points = line.points.iter();
        let points: Vec<_> = points
            .map(|(x, y)| json!([round(*x), figure.y.format(*y)]))
            .collect();
        json!({ "name": line.name, "points": points })
    });
    let categories = match figure.x {
        Unit::Categories(categories) => categories,
        _ => &[],
    };
    let data = json!({
        "x": [chart.x_min, chart.x_max], "area": chart::PLOT_AREA, "width": chart::SIZE.0, "words": categories,
        "lines": lines.collect::<Vec<_>>(),
    });
    html! {
        // Replace control characters before serialising. JSON would only escape them, and the script would display them
        // again.
        figure data-chart=(kperf_text::sanitise_json(&data)) {
            figcaption {
                strong { (figure.title) }
                @for (index, line) in figure.lines.iter().enumerate() {
                    @if !figure.lines.iter().take(index).any(|earlier| earlier.name == line.name) {
                        span.key { i.(format!("line{}", line.colour % chart::COLOUR_COUNT)) {} (line.name) }
                    }
                }
            }
            (PreEscaped(chart.svg))
            p.axis { (figure.x_title) }
            output {}
        }
    }
}

fn percentile_cells(histogram: &Histogram) -> impl Iterator<Item = Cell> + '_ {
    QUANTILES.iter().map(|(_, q)| {
        let ns = histogram.quantile_ns(*q);
        Cell {
            value: ns.unwrap_or(0) as f64,
            text: format_nanos(ns),
        }
    })
}

/// Returns the `leading` column headers followed by the percentile headers.
fn with_percentile_columns<'a>(leading: &[&'a str]) -> Vec<&'a str> {
    let quantiles = QUANTILES.iter().map(|(name, _)| *name);
    leading.iter().copied().chain(quantiles).collect()
}

fn request_cells(series: &Series) -> Vec<Cell> {
    let counts = [Cell::count(series.sent), Cell::count(series.failed)];
    counts
        .into_iter()
        .chain(percentile_cells(&series.response_time))
        .collect()
}

fn series_table(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .series
        .iter()
        .map(|series| (series.name.clone(), request_cells(series)))
        .collect();
    table(
        "Latency by request type",
        &with_percentile_columns(&["request", "sent", "failed"]),
        &rows,
    )
}

fn phase_table(report: &Report) -> Markup {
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
                text: format_number(rate),
            };
            let cells = [rate].into_iter().chain(request_cells(&phase.overall));
            (phase.name.clone(), cells.collect())
        })
        .collect();
    table(
        "Phases",
        &with_percentile_columns(&["phase", "req/s", "sent", "failed"]),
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
fn is_subset(labels: &Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Returns the labels whose values are not the same in all label sets.
fn distinguishing_labels<'a>(
    labels: &Labels,
    label_sets: impl Iterator<Item = &'a Labels> + Clone,
) -> Labels {
    let differs =
        |key: &String, text: &String| label_sets.clone().any(|other| other.get(key) != Some(text));
    let labels = labels.iter().filter(|(key, text)| differs(key, text));
    labels
        .map(|(key, text)| (key.clone(), text.clone()))
        .collect()
}

fn distribution_table(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .distributions
        .iter()
        .filter(|distribution| {
            distribution.times.count + distribution.missing > 0 && !is_subset(&distribution.labels)
        })
        .map(|distribution| {
            let counts = [
                Cell::count(distribution.times.count),
                Cell::count(distribution.missing),
            ];
            let cells = counts
                .into_iter()
                .chain(percentile_cells(&distribution.times));
            let labels = distinguishing_labels(
                &distribution.labels,
                report.distributions.iter().map(|other| &other.labels),
            );
            (with_labels(&distribution.name, &labels), cells.collect())
        })
        .collect();
    table(
        "Latency distributions",
        &with_percentile_columns(&["metric", "samples", "missing"]),
        &rows,
    )
}

fn metric_table(report: &Report) -> Markup {
    let rows: Vec<_> = report
        .metrics
        .iter()
        .filter(|metric| !metric.name.starts_with("server_") && !metric.name.starts_with("runner_"))
        .filter(|metric| metric.name != "threshold" && !is_subset(&metric.labels))
        .take(MAX_METRICS)
        .map(|metric| {
            let cell = Cell {
                value: metric.value,
                text: format_value(metric.value, &metric.unit),
            };
            let name = metric.name.replace('_', " ");
            (with_labels(&name, &metric.labels), vec![cell])
        })
        .collect();
    table("Metrics", &["metric", "value"], &rows)
}

/// Renders the comparison result for each metric.
fn comparison_table(comparison: &Report) -> Markup {
    let metrics = || comparison.metrics.iter();
    let rows: Vec<_> = metrics()
        .filter(|metric| metric.name == "before")
        .map(|before| {
            let cell = |name: &str| {
                let mut metrics = metrics();
                let found =
                    metrics.find(|metric| metric.name == name && metric.labels == before.labels);
                Cell {
                    value: found.map_or(0.0, |metric| metric.value),
                    text: match found {
                        None => "–".to_owned(),
                        Some(metric) if name.starts_with("change") => format_change(metric.value),
                        Some(metric) => format_value(metric.value, &metric.unit),
                    },
                }
            };
            let label = |key: &str| before.labels.get(key).map_or("", String::as_str);
            let mut cells: Vec<Cell> = COMPARISON_COLUMNS
                .iter()
                .map(|(metric, _)| cell(metric))
                .collect();
            cells.push(Cell {
                value: cell("change").value.abs(),
                text: label("verdict").to_owned(),
            });
            let name = format!("{} {}", label("number"), label("measure"));
            (name, cells)
        })
        .collect();
    let columns = COMPARISON_COLUMNS.iter().map(|(_, column)| *column);
    let headers: Vec<&str> = ["metric"]
        .into_iter()
        .chain(columns)
        .chain(["result"])
        .collect();
    table("Changes", &headers, &rows)
}

/// Formats a relative change with its sign. Changes above a hundredfold are capped, because their exact size does not
/// matter.
fn format_change(change: f64) -> String {
    if change >= 100.0 {
        return format!("over +{}", format_percent(100.0));
    }
    format!(
        "{}{}",
        if change > 0.0 { "+" } else { "" },
        format_percent(change)
    )
}

/// Builds a row for each series of the first metric, with the values of the other metrics that have the same labels.
/// Each entry of `metrics` is a metric name and an additional label value that the metric must have (empty for none).
fn server_rows(report: &Report, metrics: &[(&str, &str)]) -> Vec<(String, Vec<Cell>)> {
    let first = metrics.first().map_or("", |(name, _)| name);
    let rows = report.metrics.iter().filter(|metric| metric.name == first);
    let rows = rows.map(|row| {
        let cells = metrics.iter().map(|(name, label)| {
            let found = report.metrics.iter().find(|metric| {
                let mut labels = row.labels.iter();
                metric.name == *name
                    && labels.all(|(key, text)| metric.labels.get(key) == Some(text))
                    && (label.is_empty() || metric.labels.values().any(|text| text == label))
            });
            Cell {
                value: found.map_or(0.0, |metric| metric.value),
                text: found.map_or_else(
                    || "–".to_owned(),
                    |metric| match &*metric.unit {
                        "bytes" | "ratio" | "seconds" => format_value(metric.value, &metric.unit),
                        _ => format_number(metric.value),
                    },
                ),
            }
        });
        let labels: Vec<&str> = row.labels.values().map(String::as_str).collect();
        (labels.join(", "), cells.collect())
    });
    rows.collect()
}

fn server_tables(report: &Report) -> Markup {
    let rows = |metrics: &[(&str, &str)]| server_rows(report, metrics);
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
    let terminated_watches = rows(&[("server_terminated_watchers", "")]);
    html! {
        (table("API servers", &["instance", "requests served", "CPU cores", "cores used", "memory"], &instances))
        (table("Rejected by API Priority and Fairness", &["flow schema, priority level, reason", "requests"], &rows(&[("server_rejected", "")])))
        (table("Priority levels", &["priority level", "seats in use", "seats", "queued requests"], &levels))
        (table("Webhooks", &["type, webhook", "total time", "calls", "p99"], &webhooks))
        (table("Watches terminated by the server (slow clients)", &["resource", "watches"], &terminated_watches))
        (table("Storage", &["", "etcd database size"], &rows(&[("server_storage_size", "")])))
    }
}

fn run_table(reports: &[Report]) -> Markup {
    let rows: Vec<_> = reports
        .iter()
        .map(|run| {
            (
                chart_data::run_name(run).to_owned(),
                request_cells(&run.overall),
            )
        })
        .collect();
    table(
        "Runs",
        &with_percentile_columns(&["run", "sent", "failed"]),
        &rows,
    )
}

/// Returns the first run of each side. All runs of a side have the same setup.
fn first_of_each_side(reports: &[Report]) -> Vec<&Report> {
    let mut first: Vec<&Report> = Vec::new();
    for report in reports {
        if first
            .iter()
            .all(|run| chart_data::side(run) != chart_data::side(report))
        {
            first.push(report);
        }
    }
    first
}

/// Renders the details needed to reproduce the run.
fn reproduction_details(reports: &[Report]) -> Markup {
    html! {
        @for report in first_of_each_side(reports) {
            details {
                summary { "Reproduction details: settings, plugins and environment (run " (chart_data::run_name(report)) ")" }
                dl {
                    @for plugin in &report.plugins {
                        dt { (plugin.world) } dd { (plugin.name) " " (plugin.version) ", SHA-256 " code { (plugin.sha256) } }
                    }
                    @if let Some(phase) = report.phases.first() {
                        @for (name, text) in &phase.settings { dt { (name) } dd { (text) } }
                    }
                    @for (name, text) in report.labels.iter().chain(&report.environment) { dt { (name) } dd { (text) } }
                    dt { "kperf-host" } dd { (report.host_version) }
                    dt { "error rate" } dd { (format_percent(report.overall.failed as f64 / report.overall.sent.max(1) as f64)) }
                }
            }
        }
    }
}
