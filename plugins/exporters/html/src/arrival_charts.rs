//! Plots the latencies of a benchmark's objects by their arrival, and by the rate at which they arrived.
//!
//! An object arrives when the run requests it, or else when it reaches its first milestone. A period has the percentiles
//! of the objects that arrived in it.

use std::collections::BTreeSet;

use kperf_sdk::report::{Labels, Report};
use run_result::{
    group_by,
    latency_by_arrival::{ArrivalPeriod, LatencyByArrival},
    time_series::{OBJECT_RATE, TimeSeries, Timeline},
};

use crate::{
    chart::{Band, BandKind, Chart, Line, MAX_LINES, Point, SECONDS, Section, XAxis},
    class_styles,
    percentile_charts::main_distributions,
    stalls::Span,
    threshold_lines,
    units::format_value,
};

/// Shorter gaps between periods are rounding errors.
const MIN_GAP_SECONDS: f64 = 0.01;
/// A chart with more lines omits the latencies whose peak is below [`MIN_SHOWN_RATIO`] of the slowest.
const MAX_UNFILTERED_LINES: usize = 4;
const MIN_SHOWN_RATIO: f64 = 0.02;

/// One distribution, or the same distribution of all steps of a search.
struct Latency {
    distribution: String,
    class: Option<String>,
    name: String,
    /// In order.
    periods: Vec<ArrivalPeriod>,
    /// The start of each step.
    step_starts: Vec<f64>,
}

type Statistic = fn(&ArrivalPeriod) -> Option<f64>;

/// Returns the latencies to plot, the slowest first. Their names have only the labels that distinguish them.
fn latencies(report: &Report) -> Vec<Latency> {
    let stored = LatencyByArrival::from_report(report);
    // The slowest come first.
    let main = main_distributions(report).into_iter().filter_map(|main| {
        let mut stored = stored.iter();
        stored
            .find(|latency| latency.distribution == main.name && latency.labels == main.labels)
            .cloned()
    });
    let mut all = Vec::from_iter(main);
    // Among many lines, those that are far faster than the slowest only clutter the chart.
    let peak = |latency: &LatencyByArrival| {
        latency
            .periods
            .iter()
            .filter_map(|period| period.p50)
            .fold(0.0, f64::max)
    };
    let slowest = all.iter().map(peak).fold(0.0, f64::max);
    if all.len() > MAX_UNFILTERED_LINES {
        all.retain(|latency| {
            peak(latency) >= slowest * MIN_SHOWN_RATIO
                || latency.periods.iter().any(|period| period.missing > 0)
        });
    }
    // The label `part` names the step of a search. Without it, all steps form one line.
    for latency in &mut all {
        latency.labels.remove("part");
    }
    let is_shared =
        |key: &String, value: &String| all.iter().all(|other| other.labels.get(key) == Some(value));
    let name = |distribution: &str, labels: &Labels| {
        let values = labels
            .iter()
            .filter(|(key, value)| !value.is_empty() && !is_shared(key, value));
        match Vec::from_iter(values.map(|(_, value)| value.as_str())).join(", ") {
            values if values.is_empty() => distribution.replace('_', " "),
            values => format!("{} ({values})", distribution.replace('_', " ")),
        }
    };
    let groups = group_by(&all, |latency| {
        Some((&latency.distribution, &latency.labels))
    });
    let latencies = groups.into_iter().map(|((distribution, labels), group)| {
        let mut periods = Vec::from_iter(
            group
                .iter()
                .flat_map(|latency| latency.periods.iter().copied()),
        );
        periods.sort_by(|a, b| a.start.total_cmp(&b.start));
        Latency {
            distribution: distribution.clone(),
            class: labels.get("class").cloned(),
            name: name(distribution, labels),
            periods,
            step_starts: group
                .iter()
                .filter_map(|step| Some(step.periods.first()?.start))
                .collect(),
        }
    });
    latencies.take(MAX_LINES).collect()
}

/// Draws the p99 of each latency. Up to two latencies of different colours have their median too.
fn chart(
    report: &Report,
    title: &str,
    axis: XAxis,
    latencies: &[Latency],
    line: impl Fn(&Latency, Statistic) -> Line,
) -> Chart {
    let statistics: [(&str, Statistic); 2] =
        [("p99", |period| period.p99), ("p50", |period| period.p50)];
    let kinds = latencies.iter();
    let kinds = kinds.map(|latency| (latency.class.as_deref(), latency.distribution.as_str()));
    let styles = class_styles::of_lines(report, &Vec::from_iter(kinds));
    let shown = match styles.as_slice() {
        [_] => 2,
        [first, second] if first.colour != second.colour => 2,
        _ => 1,
    };
    let lines = latencies.iter().zip(styles).flat_map(|(latency, style)| {
        let line = &line;
        statistics
            .into_iter()
            .take(shown)
            .map(move |(name, statistic)| Line {
                name: format!("{} {name}", latency.name),
                colour: style.colour,
                pattern: if name == "p50" { 0 } else { style.pattern },
                is_dashed: name == "p50",
                ..line(latency, statistic)
            })
    });
    let names = BTreeSet::from_iter(latencies.iter().map(|latency| &latency.distribution));
    Chart {
        thresholds: names
            .into_iter()
            .flat_map(|name| threshold_lines::latency(report, name))
            .collect(),
        ..Chart::new(title, axis, SECONDS, lines.collect())
    }
}

pub(crate) fn over_time(report: &Report, axis: &XAxis) -> Chart {
    let elapsed = |unix_seconds: f64| (unix_seconds - report.start_unix_us as f64 / 1e6).max(0.0);
    let latencies = latencies(report);
    let mut chart = chart(
        report,
        "Latency by arrival",
        axis.clone(),
        &latencies,
        |latency, statistic| {
            let mut points = Vec::new();
            for period in &latency.periods {
                // NaN interrupts the line between two steps.
                if latency.step_starts.contains(&period.start) {
                    points.push((elapsed(period.start), f64::NAN));
                }
                points.push((
                    elapsed(period.start.midpoint(period.end)),
                    statistic(period).unwrap_or(f64::NAN),
                ));
            }
            Line {
                points,
                ..Line::default()
            }
        },
    );
    chart.section = Section::Objects;
    chart.notes.push(
        "Each point covers the objects that arrived in its period, whenever they finished."
            .to_owned(),
    );

    mark_missing_objects(&mut chart, &latencies, elapsed);
    chart
}

/// Adds a band for each run of periods that have objects without a latency.
fn mark_missing_objects(chart: &mut Chart, latencies: &[Latency], elapsed: impl Fn(f64) -> f64) {
    let mut incomplete = Vec::from_iter(
        latencies
            .iter()
            .flat_map(|latency| &latency.periods)
            .filter(|period| period.missing > 0),
    );
    incomplete.sort_by(|a, b| a.start.total_cmp(&b.start));
    for period in incomplete {
        let (start, end) = (elapsed(period.start), elapsed(period.end));
        match chart
            .bands
            .last_mut()
            .filter(|band| start <= band.span.end + MIN_GAP_SECONDS)
        {
            Some(band) => band.span.end = band.span.end.max(end),
            None => chart.bands.push(Band {
                span: Span { start, end },
                label: "missing".to_owned(),
                name: "objects without a latency".to_owned(),
                kind: BandKind::Event,
            }),
        }
    }
}

/// Returns `None` unless the planned rate varies.
pub(crate) fn by_offered_rate(report: &Report) -> Option<Chart> {
    let mut series = Timeline::from_report(report).series.into_iter();
    let plan = series.find(|series| {
        series.name == OBJECT_RATE
            && series
                .labels
                .get("state")
                .is_some_and(|state| state == "planned")
    })?;
    let axis = XAxis::Linear {
        title: "offered rate, per second",
    };
    // The other writes do not follow the plan.
    let mut latencies = latencies(report);
    latencies.retain(|latency| latency.distribution.starts_with("create_to_"));
    let mut chart = chart(
        report,
        "Latency by offered rate",
        axis,
        &latencies,
        |latency, statistic| {
            let points = rising_rates(&plan, &latency.periods, statistic);
            let headings = points
                .iter()
                .map(|(rate, _)| format_value(*rate, "objects-per-second"));
            Line {
                headings: headings.collect(),
                points,
                ..Line::default()
            }
        },
    );
    chart.notes.push(
        "Each point is the worst period with this planned rate, up to the end of the peak."
            .to_owned(),
    );
    Some(chart)
}

/// Returns the worst latency at each planned rate. Periods after the peak are omitted, because their latency shows the
/// backlog of the higher rates.
fn rising_rates(plan: &TimeSeries, periods: &[ArrivalPeriod], statistic: Statistic) -> Vec<Point> {
    /// Periods share a point if their rates differ by less than the peak rate divided by this number.
    const RATE_BINS: f64 = 50.0;
    let peak = plan
        .points
        .iter()
        .map(|point| point.mean)
        .fold(0.0, f64::max);
    let bin = |rate: f64| (rate / peak * RATE_BINS).round() as u64;
    let peak_end = plan
        .points
        .iter()
        .rfind(|point| bin(point.mean) == bin(peak))
        .map_or(0.0, |point| point.end);
    let points = periods.iter().filter_map(|period| {
        let middle =
            Some(period.start.midpoint(period.end)).filter(|middle| *middle <= peak_end)?;
        let planned = plan.points.iter().find(|point| middle <= point.end)?;
        Some((planned.mean, statistic(period)?))
    });
    let bins = group_by(points, |(rate, _)| Some(bin(*rate))).into_iter();
    let mut points = Vec::from_iter(
        bins.filter_map(|(_, points)| points.into_iter().max_by(|a, b| a.1.total_cmp(&b.1))),
    );
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    points
}
