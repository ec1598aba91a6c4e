//! Builds the chart data: latency and throughput over time, API server CPU usage, and latency distributions.

use std::collections::BTreeMap;

use kperf_sdk::report::{Distribution, Histogram, Interval, Report, Series};

use crate::{
    chart::{Figure, Line, Unit},
    history,
    stalls::{self, Span},
};

/// Maximum number of lines in a chart. More lines would be hard to distinguish.
const MAX_LINES: usize = 4;
/// Maximum number of phase markers in a chart.
const MAX_MARKERS: usize = 6;
/// Minimum number of distinct rates for the chart of latency by request rate.
const MIN_RATE_STEPS: usize = 4;
/// Minimum scrape interval that gives a meaningful rate.
const MIN_INTERVAL_SECONDS: f64 = 0.5;
const PERCENTILES: [f64; 7] = [0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 1.0];
const PERCENTILE_LABELS: &[&str] = &["p50", "p75", "p90", "p95", "p99", "p99.9", "max"];

/// Builds all figures that have data to show.
pub(crate) fn build(reports: &[Report]) -> Vec<Figure> {
    let history = match reports {
        [report] => Some(history::figure(report)),
        _ => None,
    };
    let figures = [
        latency_by_rate(reports),
        latency_over_time(reports),
        throughput(reports),
        server_cpu(reports),
        latency_distribution(reports),
    ];
    history
        .into_iter()
        .chain(figures)
        .filter(|figure| figure.lines.iter().any(|line| line.points.len() > 1))
        .collect()
}

/// Returns the run's side in a comparison: `before` or `after`.
pub(crate) fn side(run: &Report) -> &str {
    run.label("side").unwrap_or("run")
}

/// Returns the display name of a compared run. The file name is more informative than the run ID.
pub(crate) fn run_name(run: &Report) -> &str {
    let file = run.label("side").and_then(|_| run.label("file"));
    file.unwrap_or(&run.run_id)
}

/// Builds the line for a compared run, coloured by its side.
fn run_line(run: &Report, points: Vec<(f64, f64)>) -> Line {
    Line {
        name: side(run).to_owned(),
        colour: usize::from(side(run) == "after"),
        points,
    }
}

/// Assigns a distinct colour to each line.
fn assign_colours(lines: impl IntoIterator<Item = (String, Vec<(f64, f64)>)>) -> Vec<Line> {
    let lines = lines.into_iter().enumerate();
    lines
        .map(|(colour, (name, points))| Line {
            name,
            colour,
            points,
        })
        .collect()
}

fn midpoint_seconds(report: &Report, interval: &Interval) -> f64 {
    let start = interval.start_unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
    start + interval.length_ns as f64 / 2e9
}

/// Returns the start and end of the incident, in seconds since the start of the run.
fn incident(report: &Report) -> Option<Span> {
    Some(Span {
        start: report.metric("incident_begin")?,
        end: report.metric("incident_end")?,
    })
}

fn markers(reports: &[Report]) -> Vec<(f64, String)> {
    let [report] = reports else {
        return Vec::new();
    };
    if let Some(Span { start, end }) = incident(report) {
        let parts = [(0.0, "before"), (start, "during"), (end, "after")];
        return parts
            .map(|(position, name)| (position, name.to_owned()))
            .to_vec();
    }
    if report.phases.len() < 2 || report.phases.len() > MAX_MARKERS {
        return Vec::new();
    }
    let offset_seconds = |unix_us: u64| unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
    report
        .phases
        .iter()
        .map(|phase| (offset_seconds(phase.start_unix_us), phase.name.clone()))
        .collect()
}

/// Returns the incident or the stalls of a single run. With several runs, the spans would overlap.
fn shaded_spans(reports: &[Report]) -> Vec<Span> {
    match reports {
        [report] => incident(report).map_or_else(|| stalls::detect(report), |span| vec![span]),
        _ => Vec::new(),
    }
}

/// Returns a point for each interval that has a value.
fn time_series(report: &Report, value: impl Fn(&Interval) -> Option<f64>) -> Vec<(f64, f64)> {
    let points = report
        .intervals
        .iter()
        .filter_map(|interval| Some((midpoint_seconds(report, interval), value(interval)?)));
    points.collect()
}

/// Returns the names of the series with the most requests.
fn busiest_series(report: &Report) -> Vec<&str> {
    let mut series: Vec<&Series> = report.series.iter().collect();
    series.sort_by_key(|series| std::cmp::Reverse(series.sent));
    series
        .iter()
        .take(MAX_LINES)
        .map(|series| &*series.name)
        .collect()
}

/// Strips the long query strings from series names, unless the names would no longer be unique.
fn short_names<'a>(names: &[&'a str]) -> Vec<&'a str> {
    let short: Vec<&str> = names
        .iter()
        .map(|name| name.split('?').next().unwrap_or(name))
        .collect();
    let distinct: std::collections::BTreeSet<&&str> = short.iter().collect();
    if distinct.len() == names.len() {
        short
    } else {
        names.to_vec()
    }
}

fn quantile(interval: &Interval, name: &str, q: f64) -> Option<f64> {
    let series = interval.series.iter().find(|series| series.name == name)?;
    Some(series.response_time.quantile_ns(q)? as f64 / 1e9)
}

/// Builds a figure with elapsed time on the x axis, including phase markers and stalls.
fn time_figure(reports: &[Report], title: &'static str, y: Unit, lines: Vec<Line>) -> Figure {
    Figure {
        title,
        x_title: "elapsed time (s)",
        x: Unit::Seconds,
        y,
        lines,
        markers: markers(reports),
        shaded: shaded_spans(reports),
    }
}

fn latency_over_time(reports: &[Report]) -> Figure {
    let lines = match reports {
        [report] => match busiest_series(report)[..] {
            [name] => assign_colours([("p50", 0.5), ("p99", 0.99)].map(|(label, q)| {
                let points = time_series(report, |interval| quantile(interval, name, q));
                (label.to_owned(), points)
            })),
            ref names => assign_colours(names.iter().zip(short_names(names)).map(
                |(name, short_name)| {
                    let points = time_series(report, |interval| quantile(interval, name, 0.99));
                    (format!("{short_name} p99"), points)
                },
            )),
        },
        runs => runs
            .iter()
            .filter_map(|run| {
                let name = *busiest_series(run).first()?;
                Some(run_line(
                    run,
                    time_series(run, |interval| quantile(interval, name, 0.99)),
                ))
            })
            .collect(),
    };
    let title = if reports.len() > 1 {
        "p99 latency"
    } else {
        "Latency"
    };
    time_figure(reports, title, Unit::Seconds, lines)
}

/// Returns the request rate in each interval. Skips the short partial interval at the end of a phase, whose rate is not
/// meaningful.
fn rate_points(report: &Report, count: fn(&Series) -> u64) -> Vec<(f64, f64)> {
    let lengths = report.intervals.iter().map(|interval| interval.length_ns);
    let max_length_ns = lengths.max().unwrap_or(0);
    time_series(report, |interval| {
        let count: u64 = interval.series.iter().map(count).sum();
        let seconds = interval.length_ns as f64 / 1e9;
        (seconds > 0.0 && interval.length_ns >= max_length_ns / 2).then(|| count as f64 / seconds)
    })
}

fn throughput(reports: &[Report]) -> Figure {
    let succeeded = |report: &Report| rate_points(report, |series| series.succeeded);
    let lines = match reports {
        [report] => {
            let mut lines = vec![("succeeded".to_owned(), succeeded(report))];
            if report.overall.failed > 0 {
                let failed = rate_points(report, |series| series.failed);
                lines.push(("failed".to_owned(), failed));
            }
            assign_colours(lines)
        }
        runs => runs
            .iter()
            .map(|run| run_line(run, succeeded(run)))
            .collect(),
    };
    time_figure(reports, "Throughput (req/s)", Unit::Number, lines)
}

/// Plots the CPU cores used by each API server, if its metrics were scraped during the run.
fn server_cpu(reports: &[Report]) -> Figure {
    let by_instance = |report: &Report| {
        let mut lines: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
        let metrics = report.metrics.iter();
        for metric in metrics.filter(|metric| metric.name == "server_interval_cores_used") {
            let label = |key: &str| metric.labels.get(key).map_or("", String::as_str);
            let numeric_label = |key: &str| label(key).parse::<f64>().unwrap_or(0.0);
            // Two scrapes in quick succession do not give a meaningful rate.
            if numeric_label("length") >= MIN_INTERVAL_SECONDS {
                let line = lines.entry(label("instance").to_owned()).or_default();
                line.push((numeric_label("at"), metric.value));
            }
        }
        lines
    };
    let lines = match reports {
        [report] => assign_colours(by_instance(report)),
        runs => {
            let lines = runs.iter().flat_map(|run| {
                by_instance(run)
                    .into_values()
                    .map(|points| run_line(run, points))
            });
            lines.collect()
        }
    };
    let title = "API server CPU usage (cores)";
    time_figure(reports, title, Unit::Number, lines)
}

/// Plots latency against request rate, for a run with several rates.
fn latency_by_rate(reports: &[Report]) -> Figure {
    let mut lines = Vec::new();
    for report in reports {
        let mut steps: Vec<(f64, &Histogram)> = report
            .phases
            .iter()
            .filter_map(|phase| {
                let rate = phase.setting("rate")?.parse::<f64>().ok()?;
                (rate > 0.0).then_some((rate, &phase.overall.response_time))
            })
            .collect();
        steps.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        let rates: std::collections::BTreeSet<u64> =
            steps.iter().map(|(rate, _)| rate.to_bits()).collect();
        if rates.len() < MIN_RATE_STEPS {
            continue;
        }
        let percentile_points = |q| -> Vec<(f64, f64)> {
            let points = steps
                .iter()
                .filter_map(|(rate, latency)| Some((*rate, latency.quantile_ns(q)? as f64 / 1e9)));
            points.collect()
        };
        if reports.len() > 1 {
            lines.push(run_line(report, percentile_points(0.99)));
        } else {
            let percentiles = [("p50", 0.5), ("p99", 0.99)];
            lines = assign_colours(
                percentiles.map(|(name, q)| (name.to_owned(), percentile_points(q))),
            );
        }
    }
    Figure {
        title: if reports.len() > 1 {
            "p99 latency by request rate"
        } else {
            "Latency by request rate"
        },
        x_title: "request rate (req/s)",
        x: Unit::Number,
        y: Unit::Seconds,
        lines,
        markers: Vec::new(),
        shaded: Vec::new(),
    }
}

/// Plots the percentiles of request latency, or of a benchmark's latency distributions.
fn latency_distribution(reports: &[Report]) -> Figure {
    let points = |histogram: &Histogram| -> Vec<(f64, f64)> {
        let points = (0..).zip(PERCENTILES).filter_map(|(index, q)| {
            Some((f64::from(index), histogram.quantile_ns(q)? as f64 / 1e9))
        });
        points.collect()
    };
    let lines = match reports {
        [report] if !report.distributions.is_empty() => {
            let mut distributions: Vec<&Distribution> = report
                .distributions
                .iter()
                .filter(|distribution| {
                    distribution.times.count > 0
                        && distribution.label("set").unwrap_or("").is_empty()
                })
                .collect();
            // The slowest distributions are of most interest, so they come first.
            distributions.sort_by_key(|distribution| {
                std::cmp::Reverse(distribution.times.quantile_ns(0.99))
            });
            let distributions = distributions.into_iter().take(MAX_LINES);
            assign_colours(
                distributions
                    .map(|distribution| (distribution.name.clone(), points(&distribution.times))),
            )
        }
        [report] => assign_colours(
            [
                (
                    "response time (from scheduled send)",
                    &report.overall.response_time,
                ),
                (
                    "service time (from actual send)",
                    &report.overall.service_time,
                ),
            ]
            .map(|(name, histogram)| (name.to_owned(), points(histogram))),
        ),
        runs => {
            let lines = runs
                .iter()
                .map(|run| run_line(run, points(&run.overall.response_time)));
            lines.collect()
        }
    };
    Figure {
        title: "Latency distribution",
        x_title: "percentile",
        x: Unit::Categories(PERCENTILE_LABELS),
        y: Unit::Seconds,
        lines,
        markers: Vec::new(),
        shaded: Vec::new(),
    }
}
