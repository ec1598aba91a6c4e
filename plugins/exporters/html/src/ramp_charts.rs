//! Plots latency against the offered rate for each phase with stages.

use std::collections::BTreeMap;

use kperf_sdk::report::{Interval, Phase, Report};

use crate::{
    chart::{Chart, Line, Point, SECONDS, XAxis},
    rate_plan::RatePlan,
    threshold_lines,
    units::{format_value, quantile_seconds},
};

const MAX_CHARTS: usize = 6;
/// Shorter intervals have too few responses.
const MIN_INTERVAL_SECONDS: f64 = 0.1;
/// Intervals share a point if their rates differ by less than the peak rate divided by this number.
const RATE_BINS: f64 = 50.0;

/// An interval with its planned rate.
struct Sample<'a> {
    interval: &'a Interval,
    rate: f64,
    is_after_peak: bool,
}

pub(crate) fn latency_by_offered_rate(report: &Report) -> Vec<Chart> {
    let phases = report.phases.iter();
    phases
        .filter_map(|phase| Some(chart(report, phase, &RatePlan::from_phase(phase)?)))
        .take(MAX_CHARTS)
        .collect()
}

fn chart(report: &Report, phase: &Phase, plan: &RatePlan) -> Chart {
    let (peak_rate, peak_seconds) = plan.peak();
    let intervals = report.intervals.iter();
    let samples: Vec<Sample<'_>> = intervals
        .filter(|interval| interval.phase == phase.name)
        .filter_map(|interval| {
            let span = plan.span_of(interval);
            // The responses that arrive after the last stage have no rate.
            let is_planned =
                span.seconds() >= MIN_INTERVAL_SECONDS && span.midpoint() < plan.seconds();
            is_planned.then(|| Sample {
                interval,
                rate: plan.count_in(span) / (span.end.min(plan.seconds()) - span.start),
                is_after_peak: span.midpoint() > peak_seconds,
            })
        })
        .collect();
    let mut lines = Vec::new();
    for (is_after_peak, suffix) in [(false, ""), (true, " after the peak")] {
        for (colour, (name, q)) in [("p50", 0.5), ("p99", 0.99)].into_iter().enumerate() {
            let samples = samples
                .iter()
                .filter(|sample| sample.is_after_peak == is_after_peak);
            let points = points(samples, peak_rate / RATE_BINS, q);
            let heading = |(rate, _): &Point| format_value(*rate, "requests-per-second");
            lines.push(Line {
                is_dashed: is_after_peak,
                headings: points.iter().map(heading).collect(),
                ..Line::new(format!("{name}{suffix}"), colour, points)
            });
        }
    }
    let title = match report.phases.len() {
        1 => "Response time by offered rate".to_owned(),
        _ => format!("Response time by offered rate: {}", phase.name),
    };
    let mut note = "Each point is the median of the intervals with this planned rate.".to_owned();
    if phase.series.len() > 1 {
        note.push_str(" Each interval contributes its slowest request type.");
    }
    let axis = XAxis::Linear {
        title: "offered rate, per second",
    };
    Chart {
        thresholds: threshold_lines::latency(report, "response"),
        notes: vec![note],
        ..Chart::new(&title, axis, SECONDS, lines)
    }
}

/// Returns one point for each range of rates. Intervals contain only percentiles, which cannot be merged.
fn points<'a>(samples: impl Iterator<Item = &'a Sample<'a>>, bin_width: f64, q: f64) -> Vec<Point> {
    let mut bins: BTreeMap<u64, Vec<Point>> = BTreeMap::new();
    for sample in samples {
        let series = sample.interval.series.iter();
        let latencies = series.filter_map(|series| quantile_seconds(&series.response_time, q));
        if let Some(latency) = latencies.reduce(f64::max) {
            let bin = (sample.rate / bin_width).round() as u64;
            bins.entry(bin).or_default().push((sample.rate, latency));
        }
    }
    let median = |mut points: Vec<Point>| {
        points.sort_by(|(_, a), (_, b)| a.total_cmp(b));
        points.get(points.len() / 2).copied()
    };
    bins.into_values().filter_map(median).collect()
}
