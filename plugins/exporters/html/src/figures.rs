//! Builds the chart data: latency and throughput over time, API server CPU usage, and latency distributions.

use std::collections::BTreeMap;

use kperf_sdk::report::{Distribution, Histogram, Interval, Report, Series};

use crate::{
    chart::{Figure, Line, Unit},
    history,
    pauses::{self, Span},
};

/// Maximum number of lines in a chart. More lines would be hard to distinguish.
const MOST_LINES: usize = 4;
/// Maximum number of phase markers in a chart.
const MOST_MARKS: usize = 6;
/// Minimum number of distinct rates for the chart of latency by request rate.
const LEAST_STEPS: usize = 4;
/// Minimum scrape interval that gives a meaningful rate.
const LEAST_SECONDS: f64 = 0.5;
const PERCENTILES: [f64; 7] = [0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 1.0];
const PERCENTILE_WORDS: &[&str] = &["p50", "p75", "p90", "p95", "p99", "p99.9", "max"];

/// Builds all figures that have data to show.
pub(crate) fn of(reports: &[Report]) -> Vec<Figure> {
    let history = match reports {
        [report] => Some(history::figure(report)),
        _ => None,
    };
    let all = [
        curve(reports),
        response_times(reports),
        rates(reports),
        servers(reports),
        percentiles(reports),
    ];
    history
        .into_iter()
        .chain(all)
        .filter(|figure| figure.lines.iter().any(|line| line.points.len() > 1))
        .collect()
}

/// Returns the run's side in a comparison: `before` or `after`.
pub(crate) fn side(run: &Report) -> &str {
    run.label("side").unwrap_or("run")
}

/// Returns the display name of a compared run. The file name is more informative than the run ID.
pub(crate) fn name(run: &Report) -> &str {
    let file = run.label("side").and_then(|_| run.label("file"));
    file.unwrap_or(&run.run_id)
}

/// Builds the line for a compared run, coloured by its side.
fn of_run(run: &Report, points: Vec<(f64, f64)>) -> Line {
    Line {
        name: side(run).to_owned(),
        colour: usize::from(side(run) == "after"),
        points,
    }
}

/// Assigns a distinct colour to each line.
fn coloured(lines: impl IntoIterator<Item = (String, Vec<(f64, f64)>)>) -> Vec<Line> {
    let lines = lines.into_iter().enumerate();
    lines
        .map(|(colour, (name, points))| Line {
            name,
            colour,
            points,
        })
        .collect()
}

fn second(report: &Report, interval: &Interval) -> f64 {
    let begin = interval.start_unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
    begin + interval.length_ns as f64 / 2e9
}

/// Returns the start and end of the incident, in seconds since the start of the run.
fn incident(report: &Report) -> Option<Span> {
    Some(Span {
        begin: report.metric("incident_begin")?,
        end: report.metric("incident_end")?,
    })
}

fn marks(reports: &[Report]) -> Vec<(f64, String)> {
    let [report] = reports else {
        return Vec::new();
    };
    if let Some(Span { begin, end }) = incident(report) {
        let parts = [(0.0, "before"), (begin, "during"), (end, "after")];
        return parts.map(|(at, name)| (at, name.to_owned())).to_vec();
    }
    if report.phases.len() < 2 || report.phases.len() > MOST_MARKS {
        return Vec::new();
    }
    let begin = |unix_us: u64| unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
    let phases = report.phases.iter();
    phases
        .map(|phase| (begin(phase.start_unix_us), phase.name.clone()))
        .collect()
}

/// Returns the incident or the stalls of a single run. With several runs, the spans would overlap.
fn shaded(reports: &[Report]) -> Vec<Span> {
    match reports {
        [report] => incident(report).map_or_else(|| pauses::of(report), |one| vec![one]),
        _ => Vec::new(),
    }
}

/// Returns a point for each interval that has a value.
fn over_time(report: &Report, value: impl Fn(&Interval) -> Option<f64>) -> Vec<(f64, f64)> {
    let points = report.intervals.iter();
    let points = points.filter_map(|one| Some((second(report, one), value(one)?)));
    points.collect()
}

/// Returns the names of the series with the most requests.
fn most_frequent(report: &Report) -> Vec<&str> {
    let mut series: Vec<&Series> = report.series.iter().collect();
    series.sort_by_key(|one| std::cmp::Reverse(one.sent));
    series
        .iter()
        .take(MOST_LINES)
        .map(|one| &*one.name)
        .collect()
}

/// Strips the long query strings from series names, unless the names would no longer be unique.
fn short<'a>(names: &[&'a str]) -> Vec<&'a str> {
    let short = names
        .iter()
        .map(|name| name.split('?').next().unwrap_or(name));
    let short: Vec<&str> = short.collect();
    let distinct: std::collections::BTreeSet<&&str> = short.iter().collect();
    if distinct.len() == names.len() {
        short
    } else {
        names.to_vec()
    }
}

fn quantile(interval: &Interval, name: &str, q: f64) -> Option<f64> {
    let series = interval.series.iter().find(|one| one.name == name)?;
    Some(series.response_time.quantile_ns(q)? as f64 / 1e9)
}

/// Builds a figure with elapsed time on the x axis, including phase markers and stalls.
fn over_runs(reports: &[Report], title: &'static str, y: Unit, lines: Vec<Line>) -> Figure {
    Figure {
        title,
        x_title: "elapsed time (s)",
        x: Unit::Seconds,
        y,
        lines,
        marks: marks(reports),
        shaded: shaded(reports),
    }
}

fn response_times(reports: &[Report]) -> Figure {
    let lines = match reports {
        [report] => match most_frequent(report)[..] {
            [only] => coloured([("p50", 0.5), ("p99", 0.99)].map(|(share, q)| {
                let points = over_time(report, |one| quantile(one, only, q));
                (share.to_owned(), points)
            })),
            ref several => coloured(several.iter().zip(short(several)).map(|(name, short)| {
                let points = over_time(report, |one| quantile(one, name, 0.99));
                (format!("{short} p99"), points)
            })),
        },
        runs => runs
            .iter()
            .filter_map(|run| {
                let of = *most_frequent(run).first()?;
                Some(of_run(run, over_time(run, |one| quantile(one, of, 0.99))))
            })
            .collect(),
    };
    let title = if reports.len() > 1 {
        "p99 latency"
    } else {
        "Latency"
    };
    over_runs(reports, title, Unit::Seconds, lines)
}

/// Returns the request rate in each interval. Skips the short partial interval at the end of a phase, whose rate is not
/// meaningful.
fn per_second(report: &Report, count: fn(&Series) -> u64) -> Vec<(f64, f64)> {
    let lengths = report.intervals.iter().map(|one| one.length_ns);
    let longest_ns = lengths.max().unwrap_or(0);
    over_time(report, |interval| {
        let count: u64 = interval.series.iter().map(count).sum();
        let seconds = interval.length_ns as f64 / 1e9;
        (seconds > 0.0 && interval.length_ns >= longest_ns / 2).then(|| count as f64 / seconds)
    })
}

fn rates(reports: &[Report]) -> Figure {
    let succeeded = |report: &Report| per_second(report, |series| series.succeeded);
    let lines = match reports {
        [report] => {
            let mut lines = vec![("succeeded".to_owned(), succeeded(report))];
            if report.overall.failed > 0 {
                let failed = per_second(report, |series| series.failed);
                lines.push(("failed".to_owned(), failed));
            }
            coloured(lines)
        }
        runs => runs.iter().map(|run| of_run(run, succeeded(run))).collect(),
    };
    over_runs(reports, "Throughput (req/s)", Unit::Number, lines)
}

/// Plots the CPU cores used by each API server, if its metrics were scraped during the run.
fn servers(reports: &[Report]) -> Figure {
    let by_instance = |report: &Report| {
        let mut lines: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
        let used = report.metrics.iter();
        for metric in used.filter(|one| one.name == "server_interval_cores_used") {
            let label = |key: &str| metric.labels.get(key).map_or("", String::as_str);
            let number_of = |key: &str| label(key).parse::<f64>().unwrap_or(0.0);
            // Two scrapes in quick succession do not give a meaningful rate.
            if number_of("length") >= LEAST_SECONDS {
                let line = lines.entry(label("instance").to_owned()).or_default();
                line.push((number_of("at"), metric.value));
            }
        }
        lines
    };
    let lines = match reports {
        [report] => coloured(by_instance(report)),
        runs => {
            let lines = runs.iter().flat_map(|run| {
                by_instance(run)
                    .into_values()
                    .map(|points| of_run(run, points))
            });
            lines.collect()
        }
    };
    let title = "API server CPU usage (cores)";
    over_runs(reports, title, Unit::Number, lines)
}

/// Plots latency against request rate, for a run with several rates.
fn curve(reports: &[Report]) -> Figure {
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
        steps.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        let rates: std::collections::BTreeSet<u64> =
            steps.iter().map(|(rate, _)| rate.to_bits()).collect();
        if rates.len() < LEAST_STEPS {
            continue;
        }
        let within = |q| -> Vec<(f64, f64)> {
            let points = steps.iter();
            let points = points
                .filter_map(|(rate, times)| Some((*rate, times.quantile_ns(q)? as f64 / 1e9)));
            points.collect()
        };
        if reports.len() > 1 {
            lines.push(of_run(report, within(0.99)));
        } else {
            let both = [("p50", 0.5), ("p99", 0.99)];
            lines = coloured(both.map(|(name, q)| (name.to_owned(), within(q))));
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
        marks: Vec::new(),
        shaded: Vec::new(),
    }
}

/// Plots the percentiles of request latency, or of a benchmark's latency distributions.
fn percentiles(reports: &[Report]) -> Figure {
    let points = |times: &Histogram| -> Vec<(f64, f64)> {
        let points = (0..).zip(PERCENTILES);
        let points = points
            .filter_map(|(place, q)| Some((f64::from(place), times.quantile_ns(q)? as f64 / 1e9)));
        points.collect()
    };
    let lines = match reports {
        [report] if !report.distributions.is_empty() => {
            let mut all: Vec<&Distribution> = report
                .distributions
                .iter()
                .filter(|one| one.times.count > 0 && one.label("set").unwrap_or("").is_empty())
                .collect();
            // The slowest distributions are of most interest, so they come first.
            all.sort_by_key(|one| std::cmp::Reverse(one.times.quantile_ns(0.99)));
            let all = all.into_iter().take(MOST_LINES);
            coloured(all.map(|one| (one.name.clone(), points(&one.times))))
        }
        [report] => coloured(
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
            .map(|(name, times)| (name.to_owned(), points(times))),
        ),
        runs => {
            let lines = runs.iter();
            let lines = lines.map(|run| of_run(run, points(&run.overall.response_time)));
            lines.collect()
        }
    };
    Figure {
        title: "Latency distribution",
        x_title: "percentile",
        x: Unit::Words(PERCENTILE_WORDS),
        y: Unit::Seconds,
        lines,
        marks: Vec::new(),
        shaded: Vec::new(),
    }
}
