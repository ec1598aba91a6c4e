//! Plots the time series of a report: those of the API servers, observed components, benchmarks and Prometheus queries.
//!
//! Restarts and OOM kills are vertical lines.

use std::iter::repeat;

use kperf_sdk::report::Report;
use run_result::{
    component::{self, Component},
    group_by,
    names::metric,
    time_series::{BACKLOG, Event, EventKind, OBJECT_RATE, OBJECTS, Point, TimeSeries},
};

use crate::{
    chart::{Band, BandKind, Chart, Line, MAX_LINES, SECONDS, Section, XAxis},
    class_styles,
    operator::CONTROLLER,
    stalls::Span,
    status::Status,
    time_charts::{compared_line, measurement},
    units::{format_duration, format_value},
};

/// The known quantities, in the order of their charts: the name of a series, and the title of its chart.
///
/// A comparison shows only the first [`COMPARED_SERIES`] of these, because its colours cannot also identify instances.
const TITLES: [(&str, &str); 9] = [
    (metric::SERVER_INTERVAL_CORES_USED.0, "API server CPU usage"),
    (metric::SERVER_INTERVAL_MEMORY.0, "API server memory"),
    (metric::COMPONENT_CPU.0, "CPU usage"),
    (metric::COMPONENT_MEMORY.0, "memory"),
    (metric::COMPONENT_INSTANCE_CPU.0, "CPU usage by instance"),
    (metric::COMPONENT_INSTANCE_MEMORY.0, "memory by instance"),
    (OBJECTS, "Objects"),
    (OBJECT_RATE, "Objects per second"),
    (BACKLOG, "Backlog"),
];
/// The states of the objects' series that count requests, with the names of their lines.
const SENT_WRITES: [(&str, &str); 3] = [
    ("created", "creates sent"),
    ("updated", "updates sent"),
    ("deleted", "deletes sent"),
];
const COMPARED_SERIES: usize = 4;
/// The units that fit next to an axis. Other units are part of the title.
const AXIS_UNITS: [&str; 7] = [
    "",
    "count",
    SECONDS,
    "ratio",
    "bytes",
    "per-second",
    "bytes-per-second",
];
/// A limit that exceeds the peak by more than this factor is not drawn, because it would flatten the lines.
const MAX_LIMIT_DISTANCE: f64 = 5.0;
/// Shorter gaps are rounding errors.
const MIN_GAP_SECONDS: f64 = 0.01;

pub(crate) fn of_run(report: &Report, axis: &XAxis) -> Vec<Chart> {
    let timeline = component::distinct_timeline(report);
    let all_components = Component::from_report(report);
    let controller = component::process_name(report, CONTROLLER);
    let has_backlog = timeline.series.iter().any(|series| series.name == BACKLOG);
    let groups = group_by(&timeline.series, |series| Some(title(series)));
    let charts = groups.iter().map(|(title, group)| {
        let name = component::name_of(&group[0].name, &group[0].labels);
        let mut components = Vec::from_iter(&all_components);
        components.retain(|component| Some(component.name) == name);
        let mut chart = chart(report, title, axis, group, &components);
        // The restart of any component may affect the objects.
        let has_objects = matches!(chart.section, Section::Objects | Section::Workload);
        let events = timeline.events.iter();
        let events = events.filter(|event| has_objects || Some(&*event.component) == name);
        chart.bands.extend(event_bands(report, events));
        // The controller's CPU usage is shown with the backlog, and is not aligned with that of other components.
        if has_backlog && name == Some(controller) && group[0].name == metric::COMPONENT_CPU {
            chart.section = Section::Objects;
            return (None, chart);
        }
        (quantity(group[0]), chart)
    });
    align(charts)
}

/// Marks the restarts and OOM kills of the measured period.
pub(crate) fn event_bands<'a>(
    report: &Report,
    events: impl IntoIterator<Item = &'a Event>,
) -> Vec<Band> {
    let start = measurement(report).start;
    let bands = events.into_iter().map(|event| band(report, event));
    bands.filter(|band| band.span.start >= start).collect()
}

/// Overlays compared runs, coloured by their side.
pub(crate) fn of_comparison(runs: &[Report], axis: &XAxis) -> Vec<Chart> {
    let series = runs
        .iter()
        .flat_map(|run| repeat(run).zip(component::distinct_timeline(run).series));
    let groups = group_by(series, |(_, series)| {
        (quantity(series)? < COMPARED_SERIES).then(|| title(series))
    });
    align(groups.into_iter().map(|(title, group)| {
        let first = &group[0].1;
        let lines = group
            .iter()
            .map(|(run, series)| compared_line(run, line_points(run, &[series])));
        (
            quantity(first),
            new_chart(&title, axis, first, lines.collect()),
        )
    }))
}

/// Returns the series' index in [`TITLES`].
fn quantity(series: &TimeSeries) -> Option<usize> {
    TITLES.iter().position(|(name, _)| *name == series.name)
}

/// Makes the charts of one [`quantity`] adjacent, and gives them the same y axis. Charts without a quantity come last.
fn align(charts: impl Iterator<Item = (Option<usize>, Chart)>) -> Vec<Chart> {
    let mut charts = Vec::from_iter(charts);
    charts.sort_by_key(|(quantity, _)| quantity.unwrap_or(usize::MAX));
    for group in charts.chunk_by_mut(|(a, _), (b, _)| a.is_some() && a == b) {
        let values = group.iter().flat_map(|(_, chart)| {
            let limits = chart.thresholds.iter().map(|(limit, _)| *limit);
            chart.points().map(|(_, y)| y).chain(limits)
        });
        let max = values.reduce(f64::max);
        for (_, chart) in group {
            chart.y_extent.extend(max);
        }
    }
    charts.into_iter().map(|(_, chart)| chart).collect()
}

fn new_chart(title: &str, axis: &XAxis, series: &TimeSeries, lines: Vec<Line>) -> Chart {
    let unit = AXIS_UNITS.into_iter().find(|unit| *unit == series.unit);
    let section = match series.name.as_str() {
        OBJECTS | OBJECT_RATE => Section::Workload,
        BACKLOG => Section::Objects,
        name if component::name_of(name, &series.labels).is_some() => Section::Components,
        name if name.starts_with("server_") => Section::Servers,
        _ => Section::Metrics,
    };
    Chart {
        section,
        ..Chart::new(title, axis.clone(), unit.unwrap_or_default(), lines)
    }
}

/// Series with the same title share a chart.
fn title(series: &TimeSeries) -> String {
    let known = TITLES.iter().find(|(name, _)| *name == series.name);
    let mut title = known.map_or(&*series.name, |(_, title)| title).to_owned();
    if let Some(component) = component::name_of(&series.name, &series.labels) {
        let quantity = component::selector(&series.labels).unwrap_or(title);
        title = format!("{component}: {quantity}");
    }
    match AXIS_UNITS.contains(&&*series.unit) {
        true => title,
        false => format!("{title} ({})", series.unit),
    }
}

/// `components` has the results of the group's component, for the whole run and for each step.
fn chart(
    report: &Report,
    title: &str,
    axis: &XAxis,
    group: &[&TimeSeries],
    components: &[&Component<'_>],
) -> Chart {
    let leaders = Vec::from_iter(components.iter().flat_map(|component| component.leaders()));
    let mut named = group_by(group.to_vec(), |series| Some(line_name(series, &leaders)));
    let is_truncated = named.len() > MAX_LINES;
    if is_truncated {
        named.sort_by(|(_, a), (_, b)| peak(b).total_cmp(&peak(a)));
        named.truncate(MAX_LINES);
    }
    let kinds = named.iter().map(|(_, series)| {
        let label = |key: &str| series[0].labels.get(key).map(String::as_str);
        (label("class"), label("state").unwrap_or_default())
    });
    let styles = class_styles::of_lines(report, &Vec::from_iter(kinds));
    let lines = named
        .iter()
        .zip(styles)
        .map(|((name, series), style)| Line::styled(name, style, line_points(report, series)));
    let mut chart = new_chart(title, axis, group[0], lines.collect());

    let mut notes = vec![resolution_note(group, components)];
    if is_histogram(group[0], components) {
        notes.push("The values are the means between two scrapes.".to_owned());
    }
    let query_series =
        run_result::named(report, &group[0].name).filter(|metric| metric.label("at").is_none());
    // A Prometheus query may have results for more series than the report has time series for.
    let omits_query_series = components.is_empty() && query_series.count() > named.len();
    if is_truncated || omits_query_series {
        notes.push(format!("Only the top {} series are shown.", named.len()));
    }
    for (leader, _) in group_by(leaders, |leader| Some(*leader)) {
        notes.push(format!("Leader: {leader}."));
    }
    for (limit, _) in group_by(group, |series| series.limit) {
        let text = format_value(limit, &group[0].unit);
        if limit <= peak(group) * MAX_LIMIT_DISTANCE {
            chart.thresholds.push((limit, format!("limit {text}")));
        } else {
            notes.push(format!("Limit: {text}, above the chart."));
        }
    }
    chart.notes.push(notes.join(" "));
    chart
}

/// Returns true if the series is that of a component's metric that has both a count and a mean.
fn is_histogram(series: &TimeSeries, components: &[&Component<'_>]) -> bool {
    let selector = component::selector(&series.labels);
    components
        .iter()
        .flat_map(|component| component.named_metrics())
        .filter(|(name, _)| selector.as_ref() == Some(name))
        .any(|(_, [count, _rate, mean, ..])| count.is_some() && mean.is_some())
}

/// Series with the same name, such as those of consecutive search steps, form one line.
fn line_name(series: &TimeSeries, leaders: &[&str]) -> String {
    if component::name_of(&series.name, &series.labels).is_none() {
        let values = Vec::from_iter(series.labels.values().map(String::as_str));
        let sent_write = SENT_WRITES.iter().find(|(state, _)| values == [*state]);
        return match (series.name.as_str(), sent_write) {
            (OBJECTS | OBJECT_RATE, Some((_, name))) => (*name).to_owned(),
            _ if values.is_empty() => series.name.clone(),
            _ => values.join(", "),
        };
    }
    match series.labels.get("instance") {
        Some(name) if leaders.contains(&name.as_str()) => format!("{name} (leader)"),
        Some(name) => name.clone(),
        None => "all instances".to_owned(),
    }
}

fn line_points(report: &Report, series: &[&TimeSeries]) -> Vec<(f64, f64)> {
    let span = measurement(report);
    let is_rate = series[0].unit == "cores" || series[0].unit.ends_with("per-second");
    let (mut line, mut previous_end) = (Vec::new(), f64::INFINITY);
    for point in points(series) {
        let (start, end) = (elapsed(report, point.start), elapsed(report, point.end));
        // A rate is a mean over its period. Any other value was read at the end of the period.
        let x = if is_rate { start.midpoint(end) } else { end };
        if x < span.start || start > span.end {
            continue;
        }
        if start > previous_end + MIN_GAP_SECONDS {
            // NaN interrupts the line.
            line.push((previous_end, f64::NAN));
        }
        line.push((x, point.max));
        previous_end = end;
    }
    line
}

fn resolution_note(group: &[&TimeSeries], components: &[&Component<'_>]) -> String {
    let mut lengths = Vec::from_iter(points(group).map(|point| point.end - point.start));
    lengths.sort_by(f64::total_cmp);
    let median = lengths.get(lengths.len() / 2).copied().unwrap_or(0.0);
    // A total has a point whenever one of its instances has a new value, so its points may overstate the resolution.
    let seconds = components
        .iter()
        .filter(|_| group[0].name != metric::COMPONENT_METRIC)
        .filter_map(|component| component.metric(metric::COMPONENT_RESOLUTION, None))
        .fold(median, |seconds, metric| seconds.max(metric.value));
    let resolution = format_duration(seconds);
    match points(group).any(|point| point.max > point.mean) {
        true => format!("Resolution: {resolution}. Each point is the peak of its period."),
        false => format!("Resolution: {resolution}."),
    }
}

fn band(report: &Report, event: &Event) -> Band {
    let (label, status) = match event.kind {
        EventKind::Restart => ("restart", Status::Warning),
        EventKind::OomKill => ("OOM kill", Status::Fail),
    };
    let start = elapsed(report, event.at);
    Band {
        span: Span { start, end: start },
        label: label.to_owned(),
        name: format!("{label} of {}", event.instance),
        kind: BandKind::Instant(status),
    }
}

fn points<'a>(series: &[&'a TimeSeries]) -> impl Iterator<Item = &'a Point> {
    series.iter().flat_map(|series| &series.points)
}

fn peak(series: &[&TimeSeries]) -> f64 {
    points(series).fold(f64::MIN, |peak, point| peak.max(point.max))
}

/// The opening scrapes precede the start of a load.
fn elapsed(report: &Report, unix_seconds: f64) -> f64 {
    (unix_seconds - report.start_unix_us as f64 / 1e6).max(0.0)
}
