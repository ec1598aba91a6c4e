//! Renders the tables of a report: requests, phases, distributions, and the metrics of benchmarks and API servers.

use kperf_sdk::report::{Distribution, Histogram, Labels, Metric, Phase, Report, Series};
use maud::{Html, html};
use run_result::{
    Impact, Step,
    metric_visibility::listed_metrics,
    names::metric,
    rates::{Rates, measured},
    slowest_objects::{SHOWN, SlowObject},
    user, workflow,
};

use crate::{
    comparison,
    search::Search,
    table::{Cell, table},
    units::{format_nanos, format_value, plain_name},
};

/// Percentile columns of every latency table.
const QUANTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];
/// Maximum number of benchmark metrics shown.
const MAX_METRICS: usize = 40;
/// Fewer cores would be rounded to 0.
const MIN_CORES: f64 = 0.005;
/// Metrics that other parts of the page show. [`listed_metrics`] omits further such metrics.
const SHOWN_ELSEWHERE: [&str; 5] = [
    metric::ACHIEVED_RATE.as_str(),
    metric::REQUEST_THROUGHPUT.as_str(),
    metric::THRESHOLD.as_str(),
    metric::SEARCH_STEP.as_str(),
    metric::LATENCY_THRESHOLD.as_str(),
];

pub(crate) fn percentile_cells(histogram: &Histogram) -> impl Iterator<Item = Cell> + '_ {
    QUANTILES.iter().map(|(_, q)| {
        let ns = histogram.quantile_ns(*q);
        Cell::new(ns.unwrap_or(0) as f64, format_nanos(ns))
    })
}

/// Returns the `leading` column headers followed by the percentile headers.
pub(crate) fn with_percentile_columns<'a>(leading: &[&'a str]) -> Vec<&'a str> {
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

pub(crate) fn series_table(report: &Report) -> Html {
    if measured::has_one_series_per_phase(report) {
        return html! {};
    }
    let rows: Vec<_> = measured::series(report)
        .map(|series| (series.name.clone(), request_cells(series)))
        .collect();
    table(
        "Latency by request type",
        &with_percentile_columns(&["request", "sent", "failed"]),
        &rows,
    )
}

/// Percentiles cannot be summed, so several phases have none.
fn phase_cells(phases: &[Phase]) -> Vec<Cell> {
    let rate = Rates::from_phases(&Vec::from_iter(phases)).throughput;
    let mut cells = vec![Cell::value(Some(rate), "")];
    cells.extend(measured::request_counts(phases).map(Cell::count));
    match phases {
        [phase] => cells.extend(percentile_cells(&phase.overall.response_time)),
        _ => cells.extend(QUANTILES.map(|_| Cell::value(None, ""))),
    }
    cells
}

/// Lists the phases, except for those in the tables of an incident's impact and of a search's steps.
pub(crate) fn phase_table(report: &Report, search: Option<&Search<'_>>) -> Html {
    if report.phases.len() < 2 {
        return html! {};
    }
    let impacts = Impact::by_phase(report);
    let is_shown_elsewhere = |name: &str| {
        impacts.contains_key(name) || search.is_some_and(|search| search.has_step(name))
    };
    // The other writes of each step would displace the result of a search.
    let is_listed = |phase: &Phase| match search {
        Some(_) if phase.is_bulk() => phase.overall.failed > 0,
        _ => measured::is_listed(report, phase),
    };
    let (setup, others) = measured::split_setup(report);
    let mut rows = Vec::new();
    if setup.iter().any(is_listed) {
        rows.push((measured::SETUP.to_owned(), phase_cells(setup)));
    }
    for phase in others
        .iter()
        .filter(|phase| is_listed(phase) && !is_shown_elsewhere(&phase.name))
    {
        rows.push((phase.name.clone(), phase_cells(std::slice::from_ref(phase))));
    }
    table(
        "Phases",
        &with_percentile_columns(&["phase", "req/s", "sent", "failed"]),
        &rows,
    )
}

fn with_labels(name: &str, labels: &Labels) -> String {
    let labels = labels.iter().filter(|(_, text)| !text.is_empty());
    let labels: Vec<String> = labels.map(|(key, text)| format!("{key}: {text}")).collect();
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

/// Returns the name of a distribution, with the labels that distinguish it from the others.
pub(crate) fn distribution_name(distribution: &Distribution, report: &Report) -> String {
    let label_sets = report.distributions.iter().map(|other| &other.labels);
    let labels = distinguishing_labels(&distribution.labels, label_sets);
    with_labels(&plain_name(&distribution.name), &labels)
}

pub(crate) fn distribution_table(report: &Report) -> Html {
    let is_listed = Step::listed_parts(report);
    let rows: Vec<_> = report
        .distributions
        .iter()
        .filter(|distribution| is_listed(distribution.label("part")))
        .filter(|distribution| !user::covers(&distribution.name))
        .filter(|distribution| !workflow::covers(&distribution.name))
        .filter(|distribution| !run_result::repeats_requests(distribution, report))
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
            (distribution_name(distribution, report), cells.collect())
        })
        .collect();
    table(
        "Latency distributions",
        &with_percentile_columns(&["metric", "samples", "missing"]),
        &rows,
    )
}

pub(crate) fn slowest_object_table(report: &Report) -> Html {
    let objects = SlowObject::from_report(report);
    let rows = objects.iter().take(SHOWN).map(|object| {
        let cells = vec![
            Cell::new(object.seconds, object.format_latency(format_value)),
            Cell::text(&format!(
                "{}, from {}",
                plain_name(&object.distribution),
                object.start_time()
            )),
        ];
        (object.title(), cells)
    });
    let step = objects.first().and_then(|object| object.part.as_deref());
    let step = step.map_or_else(String::new, |step| format!(" at {step}"));
    table(
        &format!("Slowest objects{step}"),
        &["object", "latency", "metric"],
        &Vec::from_iter(rows),
    )
}

pub(crate) fn metric_table(report: &Report) -> Html {
    let rows: Vec<_> = listed_metrics(report)
        .filter(|metric| !metric.name.starts_with("server_") && !metric.name.starts_with("runner_"))
        .filter(|metric| !SHOWN_ELSEWHERE.contains(&&*metric.name) && !is_subset(&metric.labels))
        .take(MAX_METRICS)
        .map(|metric| {
            let cell = Cell::new(
                metric.value,
                run_result::format_metric(metric, report, format_value),
            );
            let name = plain_name(&metric.name);
            (with_labels(&name, &metric.labels), vec![cell])
        })
        .collect();
    table("Metrics", &["metric", "value"], &rows)
}

/// Omits the units that the column headers name.
fn server_cell(metric: &Metric, report: &Report) -> Cell {
    let value = metric.value;
    match &*metric.unit {
        "cores" if value > 0.0 && value < MIN_CORES => Cell::new(value, "< 0.01".to_owned()),
        "cores" => Cell::new(value, format_value((value * 100.0).round() / 100.0, "")),
        "bytes" | "ratio" | "seconds" => Cell::new(
            value,
            run_result::format_metric(metric, report, format_value),
        ),
        _ => Cell::value(Some(value), ""),
    }
}

/// The name of a metric, and a further label value that the metric must have, or [`ANY_LABEL`].
type ServerColumn<'a> = (&'a str, &'a str);
const ANY_LABEL: &str = "";

/// Builds a row for each series of the first metric, with the values of the other metrics that have the same labels.
fn server_rows(report: &Report, metrics: &[ServerColumn<'_>]) -> Vec<(String, Vec<Cell>)> {
    let first = metrics.first().map_or("", |(name, _)| name);
    let rows = report.metrics.iter().filter(|metric| metric.name == first);
    let rows = rows.map(|row| {
        let cells = metrics.iter().map(|(name, label)| {
            let found = report.metrics.iter().find(|metric| {
                let mut labels = row.labels.iter();
                metric.name == *name
                    && labels.all(|(key, text)| metric.labels.get(key) == Some(text))
                    && (*label == ANY_LABEL || metric.labels.values().any(|text| text == label))
            });
            found.map_or_else(
                || Cell::value(None, ""),
                |metric| server_cell(metric, report),
            )
        });
        let labels: Vec<&str> = row.labels.values().map(String::as_str).collect();
        (labels.join(", "), cells.collect())
    });
    rows.collect()
}

fn instance_table(report: &Report) -> Html {
    // A restart loses the counts since the last scrape.
    let title = match report.metric(metric::SERVER_RESTARTED) {
        Some(_) => "API servers (requests and cores used are lower bounds after a restart)",
        None => "API servers",
    };
    let mut columns: Vec<(&str, ServerColumn<'_>)> = vec![
        ("requests served", (metric::SERVER_ANSWERED, ANY_LABEL)),
        ("CPU cores", (metric::SERVER_CORES, ANY_LABEL)),
        ("cores used", (metric::SERVER_CORES_USED, ANY_LABEL)),
        ("memory", (metric::SERVER_MEMORY, "after")),
    ];
    if run_result::named(report, metric::SERVER_ANSWERED).count() > 1 {
        columns.insert(
            1,
            ("share of the load", (metric::SERVER_LOAD_SHARE, ANY_LABEL)),
        );
        columns.insert(
            2,
            ("mean latency", (metric::SERVER_LOAD_LATENCY, ANY_LABEL)),
        );
    }
    let (titles, metrics): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
    let header = [&["instance"], &titles[..]].concat();
    table(title, &header, &server_rows(report, &metrics))
}

pub(crate) fn server_tables(report: &Report) -> Html {
    let rows = |metrics: &[ServerColumn<'_>]| server_rows(report, metrics);
    let levels = rows(&[
        (metric::SERVER_SEATS_USED, ANY_LABEL),
        (metric::SERVER_SEATS, ANY_LABEL),
        (metric::SERVER_QUEUE_LENGTH, ANY_LABEL),
    ]);
    let webhooks = rows(&[
        (metric::SERVER_WEBHOOK_TIME, ANY_LABEL),
        (metric::SERVER_WEBHOOK_CALLS, ANY_LABEL),
        (metric::SERVER_WEBHOOK_LATENCY, "0.99"),
    ]);
    let terminated_watches = rows(&[(metric::SERVER_TERMINATED_WATCHERS, ANY_LABEL)]);
    html! {
        (instance_table(report))
        (table("Rejected by API Priority and Fairness", &["flow schema, priority level, reason", "requests"], &rows(&[(metric::SERVER_REJECTED, ANY_LABEL)])))
        (table("Priority levels", &["priority level", "seats in use", "seats", "queued requests"], &levels))
        (table("Webhooks", &["type, webhook", "total time", "calls", "p99"], &webhooks))
        (table("Watches terminated by the server (slow clients)", &["resource", "watches"], &terminated_watches))
        (table("Storage", &["", "etcd database size"], &rows(&[(metric::SERVER_STORAGE_SIZE, ANY_LABEL)])))
    }
}

pub(crate) fn run_table(reports: &[Report]) -> Html {
    let rows: Vec<_> = reports
        .iter()
        .map(|run| {
            (
                comparison::run_name(run).to_owned(),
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
