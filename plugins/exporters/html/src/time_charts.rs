//! Builds the charts over time: latency, throughput, error rate and the time series. All have the same time axis.
//!
//! The measured bulk operations of a benchmark share one line, with at most one point per second.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::report::{Phase, Report};
use run_result::{component::distinct_timeline, names::metric, rates::measured};

use crate::{
    arrival_charts,
    chart::{Band, BandKind, Chart, Line, MAX_LINES, Point, SECONDS, Section, XAxis},
    comparison, incident,
    intervals_by_load::{self, Load},
    percentile_charts::PERCENTILES,
    search::Search,
    stalls::{self, Span},
    status::Status,
    threshold_lines, timeline_charts,
    units::format_duration,
};

/// With more phases, the charts do not mark them.
const MAX_PHASE_BANDS: usize = 60;
/// A set-up that takes a smaller share of the run stays on the time axis, which then starts at 0.
const MIN_SETUP_SHARE: f64 = 0.05;
/// With more concurrent loads, the latency chart omits their p50.
const MAX_LOADS_WITH_MEDIAN: usize = 3;
const LATENCY: &str = "Response time";
const THROUGHPUT: &str = "Throughput (successful req/s)";
const ERROR_RATE: &str = "Error rate";
const SLOWEST_TYPE_NOTE: &str =
    "For a load with several request types, each point shows the slowest request type.";

pub(crate) fn of_run(report: &Report) -> Vec<Chart> {
    let mut loads = intervals_by_load::from_report(report);
    let span = measurement(report);
    let axis = XAxis::Time {
        start_unix_us: Some(report.start_unix_us),
        span,
    };
    let load_count = loads.len();
    loads.truncate(MAX_LINES);
    let lines = |single_name: &str, points: fn(&Load<'_>) -> Vec<Point>| -> Vec<Line> {
        let name = |load: &Load<'_>| match load_count {
            1 => single_name.to_owned(),
            _ => load.name(),
        };
        let loads = loads.iter().enumerate();
        loads
            .map(|(colour, load)| Line::new(name(load), colour, points(load)))
            .collect()
    };
    let throughput = lines("succeeded", |load| load.throughput());
    let mut throughput = Chart::new(THROUGHPUT, axis.clone(), "", throughput);
    // `achieved_rate` counts sent requests, so it matches the chart only if no request failed.
    if report.overall.failed == 0 {
        throughput.thresholds =
            threshold_lines::matching(report, metric::ACHIEVED_RATE, str::is_empty);
    }
    throughput.thresholds.extend(threshold_lines::matching(
        report,
        metric::REQUEST_THROUGHPUT,
        str::is_empty,
    ));
    if load_count > MAX_LINES {
        let note =
            format!("The charts show the first {MAX_LINES} of {load_count} concurrent loads.");
        throughput.notes.push(note);
    }
    throughput.notes.extend(omitted_phases_note(report, span));
    let mut charts = vec![latency(report, &loads, axis.clone()), throughput];
    if report.overall.failed > 0 {
        let errors = lines("failed", |load| load.error_ratio());
        let mut errors = Chart::new(ERROR_RATE, axis.clone(), "ratio", errors);
        errors.thresholds =
            threshold_lines::matching(report, "errors", |statistic| statistic == "ratio");
        charts.push(errors);
    }
    charts.push(arrival_charts::over_time(report, &axis));
    let restarts = timeline_charts::event_bands(report, &distinct_timeline(report).events);
    for chart in &mut charts {
        chart.bands.extend_from_slice(&restarts);
    }
    charts.extend(timeline_charts::of_run(report, &axis));
    if span.start > 0.0
        && let Some(first) = charts
            .iter_mut()
            .find(|chart| chart.section == Section::Workload && chart.has_data())
    {
        let setup = format_duration(span.start);
        first
            .notes
            .push(format!("The charts omit {setup} of set-up."));
    }
    let mut bands = bands(report);
    bands.retain(|band| band.span.start >= span.start);
    for chart in &mut charts {
        chart.bands.splice(..0, bands.clone());
    }
    charts
}

/// Names the phases on the time axis whose requests are in no interval, such as unmeasured deletions.
fn omitted_phases_note(report: &Report, axis: Span) -> Option<String> {
    let plotted = BTreeSet::from_iter(report.intervals.iter().map(|interval| &interval.phase));
    let (_, phases) = measured::split_setup(report);
    let omitted = phases.iter().filter(|phase| {
        let start = Span::of(report, phase.start_unix_us, 0).start;
        measured::is_listed(report, phase)
            && phase.overall.sent > 0
            && start >= axis.start
            && !plotted.contains(&phase.name)
    });
    let names = BTreeSet::from_iter(omitted.map(|phase| &phase.name));
    let first = names.first()?;
    Some(match names.len() - 1 {
        0 => format!("The charts omit the requests of {first}."),
        more => format!(
            "The charts omit the requests of {first} and {}.",
            kperf_text::count(more, "more phase")
        ),
    })
}

/// Overlays compared runs, coloured by their side. Concurrent loads get separate charts.
pub(crate) fn of_comparison(runs: &[Report]) -> Vec<Chart> {
    let lengths = runs.iter().map(|run| measurement(run).seconds());
    let axis = XAxis::Time {
        start_unix_us: None,
        span: Span {
            start: 0.0,
            end: lengths.fold(0.0, f64::max),
        },
    };
    let mut by_name: BTreeMap<String, Vec<(&Report, Load<'_>)>> = BTreeMap::new();
    for run in runs {
        let loads = intervals_by_load::from_report(run);
        let is_concurrent = loads.len() > 1;
        for load in loads {
            let suffix = is_concurrent.then(|| format!(": {}", load.name()));
            let loads_of_name = by_name.entry(suffix.unwrap_or_default()).or_default();
            loads_of_name.push((run, load));
        }
    }
    let mut charts = Vec::new();
    for (suffix, loads) in by_name.iter().take(MAX_LINES) {
        let chart = |title: &str, unit, points: fn(&Load<'_>) -> Vec<Point>| {
            let lines = loads
                .iter()
                .map(|(run, load)| compared_line(run, points(load)));
            let title = format!("{title}{suffix}");
            Chart::new(&title, axis.clone(), unit, lines.collect())
        };
        let mut latency = chart("p99 response time", SECONDS, |load| {
            load.latency(None, 0.99)
        });
        if loads.iter().any(|(_, load)| request_types(load).len() > 1) {
            latency.notes.push(SLOWEST_TYPE_NOTE.to_owned());
        }
        charts.extend([latency, chart(THROUGHPUT, "", |load| load.throughput())]);
    }
    charts.extend(timeline_charts::of_comparison(runs, &axis));
    charts
}

/// Shifts the points of a compared run, so that its measurement starts at 0.
pub(crate) fn compared_line(run: &Report, points: Vec<Point>) -> Line {
    let start = measurement(run).start;
    let points = points.into_iter().map(|(x, y)| (x - start, y));
    comparison::run_line(run, points.collect())
}

/// Returns the run without a long set-up: the time before the first measured phase, which includes a warm-up.
pub(crate) fn measurement(report: &Report) -> Span {
    let end = end_seconds(report);
    let phases = measured::phases(&report.phases).map(|phase| phase.start_unix_us);
    let start = phases
        .min()
        .map(|start| Span::of(report, start, 0).start.floor())
        .filter(|start| (MIN_SETUP_SHARE * end..end).contains(start))
        .unwrap_or(0.0);
    Span { start, end }
}

fn end_seconds(report: &Report) -> f64 {
    let intervals = report.intervals.iter();
    let ends =
        intervals.map(|interval| Span::of(report, interval.start_unix_us, interval.length_ns).end);
    ends.fold(report.length_ns as f64 / 1e9, f64::max)
}

/// Plots several percentiles of a single request type, or else the p99 of each request type or concurrent load.
fn latency(report: &Report, loads: &[Load<'_>], axis: XAxis) -> Chart {
    let mut notes = Vec::new();
    let lines = if let [load] = loads {
        let types = request_types(load);
        if types.len() > MAX_LINES {
            let count = types.len();
            notes.push(format!(
                "The chart shows the {MAX_LINES} most frequent of {count} request types."
            ));
        }
        match types.as_slice() {
            [] | [_] => percentile_lines(report, load),
            types => request_type_lines(load, types),
        }
    } else {
        if loads.iter().any(|load| request_types(load).len() > 1) {
            notes.push(SLOWEST_TYPE_NOTE.to_owned());
        }
        load_lines(loads)
    };
    Chart {
        thresholds: threshold_lines::latency(report, "response"),
        notes,
        ..Chart::new(LATENCY, axis, SECONDS, lines)
    }
}

/// Returns p50, p90, p99, and every other percentile that has a threshold.
fn percentile_lines(report: &Report, load: &Load<'_>) -> Vec<Line> {
    let thresholds = threshold_lines::on(report, "response");
    let is_shown = |name: &str| {
        matches!(name, "p50" | "p90" | "p99")
            || thresholds.iter().any(|line| line.statistic == name)
    };
    let percentiles = PERCENTILES.into_iter().filter(|(name, _)| is_shown(name));
    percentiles
        .enumerate()
        .map(|(colour, (name, q))| Line::new(name, colour, load.latency(None, q)))
        .collect()
}

fn request_type_lines(load: &Load<'_>, types: &[&str]) -> Vec<Line> {
    // Query strings are long, so they are shown only where names would otherwise be equal.
    let path = |name: &str| name.split('?').next().unwrap_or(name).to_owned();
    let label = |name: &str| {
        let same_path = types.iter().filter(|other| path(other) == path(name));
        match same_path.count() {
            1 => format!("{} p99", path(name)),
            _ => format!("{name} p99"),
        }
    };
    let types = types.iter().copied().take(MAX_LINES).enumerate();
    types
        .map(|(colour, name)| Line::new(label(name), colour, load.latency(Some(name), 0.99)))
        .collect()
}

fn load_lines(loads: &[Load<'_>]) -> Vec<Line> {
    let mut lines = Vec::new();
    for (colour, load) in loads.iter().enumerate() {
        let line = |percentile: &str, q| {
            let name = format!("{} {percentile}", load.name());
            Line::new(name, colour, load.latency(None, q))
        };
        lines.push(line("p99", 0.99));
        if loads.len() <= MAX_LOADS_WITH_MEDIAN {
            lines.push(Line {
                is_dashed: true,
                ..line("p50", 0.5)
            });
        }
    }
    lines
}

/// Returns the names of the request types that have latencies, the most frequent first.
fn request_types<'a>(load: &Load<'a>) -> Vec<&'a str> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for series in load
        .series()
        .filter(|series| series.response_time.count > 0)
    {
        let count = counts.entry(&series.name).or_default();
        *count = count.saturating_add(series.response_time.count);
    }
    let by_count: BTreeSet<_> = counts
        .into_iter()
        .map(|(name, count)| (std::cmp::Reverse(count), name))
        .collect();
    by_count.into_iter().map(|(_, name)| name).collect()
}

/// Returns the labelled time ranges of the charts: the incident, or else the phases and the stalls of a run without
/// concurrent loads.
fn bands(report: &Report) -> Vec<Band> {
    let event = |span, label: &str| Band {
        span,
        label: label.to_owned(),
        name: label.to_owned(),
        kind: BandKind::Event,
    };
    if let Some(span) = incident::span(report) {
        return vec![event(span, "incident")];
    }
    let search = Search::from_report(report);
    let mut bands = Vec::new();
    // Unlike a single load, a single bulk operation covers only a part of the run.
    let load_count = intervals_by_load::without_bulks(report).len();
    let (has_only_bulks, is_sequential) = (load_count == 0, load_count <= 1);
    let min_phases = if has_only_bulks { 1 } else { 2 };
    let span_of = |phase: &Phase| Span::of(report, phase.start_unix_us, phase.length_ns);
    let (setup, others) = measured::split_setup(report);
    let setup_span = setup.first().zip(setup.last()).map(|(first, last)| Span {
        end: span_of(last).end,
        ..span_of(first)
    });
    let mut phases = Vec::from_iter(setup_span.map(|span| (measured::SETUP, span)));
    phases.extend(others.iter().map(|phase| (&*phase.name, span_of(phase))));
    if (min_phases..=MAX_PHASE_BANDS).contains(&phases.len()) {
        bands.extend(phases.into_iter().filter_map(|(name, span)| match &search {
            Some(search) => search.band(name, span),
            None => is_sequential.then(|| Band {
                kind: BandKind::Phase(Status::Neutral),
                ..event(span, name)
            }),
        }));
    }
    bands.sort_by(|a, b| a.span.start.total_cmp(&b.span.start));
    remove_overlapping_labels(&mut bands, has_only_bulks);
    // A benchmark waits for the effects of a bulk operation until it starts the next.
    if has_only_bulks && search.is_none() {
        extend_to_next_band(&mut bands, end_seconds(report));
    }
    let stalls = stalls::detect(report).into_iter();
    bands.extend(stalls.map(|span| event(span, "stall")));
    bands
}

/// Removes each band that starts early in the previous band. The labels of concurrent bulk operations would overlap, and so
/// would those of a load and a bulk that start together.
fn remove_overlapping_labels(bands: &mut Vec<Band>, has_only_bulks: bool) {
    let label_share = if has_only_bulks { 0.5 } else { 0.05 };
    bands.dedup_by(|next, band| {
        next.span.start < band.span.start + label_share * band.span.seconds()
    });
}

/// Makes each band end where the next starts, and the last band at `run_end`.
fn extend_to_next_band(bands: &mut [Band], run_end: f64) {
    let mut next_start = run_end;
    for band in bands.iter_mut().rev() {
        band.span.end = next_start;
        next_start = band.span.start;
    }
}
