//! Builds the charts of whole-run percentiles: the latency distribution, and latency by request rate.

use std::collections::BTreeSet;

use kperf_sdk::report::{Distribution, Histogram, Phase, Report};
use run_result::{names::metric, user};

use crate::{
    chart::{Chart, Line, MAX_LINES, SECONDS, XAxis},
    class_styles, comparison,
    report_tables::distribution_name,
    threshold_lines,
    units::{format_value, quantile_seconds},
};

pub(crate) const PERCENTILES: [(&str, f64); 7] = [
    ("p50", 0.5),
    ("p75", 0.75),
    ("p90", 0.9),
    ("p95", 0.95),
    ("p99", 0.99),
    ("p99.9", 0.999),
    ("max", 1.0),
];
/// Minimum number of distinct rates for the chart of latency by request rate.
const MIN_RATES: usize = 4;

/// Returns the distributions that cover all objects, the slowest first.
pub(crate) fn main_distributions(report: &Report) -> Vec<&Distribution> {
    let mut distributions: Vec<&Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.times.count > 0)
        .filter(|distribution| !user::covers(&distribution.name))
        .filter(|distribution| distribution.label("set").is_none_or(str::is_empty))
        .collect();
    distributions
        .sort_by_key(|distribution| std::cmp::Reverse(distribution.times.quantile_ns(0.99)));
    distributions
}

pub(crate) fn request_distribution(report: &Report) -> Chart {
    let overall = &report.overall;
    let lines = [
        ("response time", &overall.response_time),
        ("service time", &overall.service_time),
    ];
    let lines = lines.into_iter().enumerate();
    let lines = lines.map(|(colour, (name, times))| Line {
        is_dashed: colour == 1,
        ..with_percentiles(Line::new(name, colour, Vec::new()), times)
    });
    let thresholds = ["response", "service"].map(|kind| threshold_lines::latency(report, kind));
    let note = "Response time starts at the scheduled send, service time at the actual send.";
    Chart {
        thresholds: thresholds.concat(),
        notes: vec![note.to_owned()],
        ..distribution_chart("Request latency distribution", lines.collect())
    }
}

/// Plots latencies other than those of requests, such as pod startup.
pub(crate) fn object_distributions(report: &Report) -> Chart {
    let mut distributions = main_distributions(report);
    // A logarithmic axis has no position for 0.
    distributions.retain(|distribution| distribution.times.max_ns > 0);
    distributions.truncate(MAX_LINES);
    let names: BTreeSet<&str> = distributions.iter().map(|shown| &*shown.name).collect();
    let thresholds = names
        .into_iter()
        .flat_map(|name| threshold_lines::latency(report, name));
    let kinds = distributions.iter();
    let kinds = kinds.map(|shown| (shown.label("class"), shown.name.as_str()));
    let styles = class_styles::of_lines(report, &Vec::from_iter(kinds));
    let lines = distributions
        .iter()
        .zip(styles)
        .map(|(distribution, style)| {
            let name = distribution_name(distribution, report);
            with_percentiles(Line::styled(name, style, Vec::new()), &distribution.times)
        });
    Chart {
        thresholds: thresholds.collect(),
        ..distribution_chart("Latency by percentile", lines.collect())
    }
}

pub(crate) fn compared_distributions(runs: &[Report]) -> Chart {
    let lines = runs.iter().map(|run| {
        let line = comparison::run_line(run, Vec::new());
        with_percentiles(line, &run.overall.response_time)
    });
    distribution_chart("Response time distribution", lines.collect())
}

fn distribution_chart(title: &str, lines: Vec<Line>) -> Chart {
    let axis = XAxis::Categories {
        title: "percentile",
        labels: PERCENTILES.map(|(name, _)| name).to_vec(),
    };
    Chart::new(title, axis, SECONDS, lines)
}

fn with_percentiles(line: Line, times: &Histogram) -> Line {
    let (points, headings) = (0..)
        .zip(PERCENTILES)
        .filter_map(|(index, (name, q))| {
            let point = (f64::from(index), quantile_seconds(times, q)?);
            Some((point, name.to_owned()))
        })
        .unzip();
    Line {
        points,
        headings,
        ..line
    }
}

/// Plots latency against request rate, for a run whose phases have several rates.
pub(crate) fn latency_by_rate(report: &Report) -> Chart {
    let percentiles = [("p50", 0.5), ("p99", 0.99)].into_iter().enumerate();
    let lines = percentiles
        .map(|(colour, (name, q))| with_rates(Line::new(name, colour, Vec::new()), report, q));
    Chart {
        thresholds: threshold_lines::latency(report, "response"),
        ..rate_chart("Response time by request rate", lines.collect())
    }
}

pub(crate) fn compared_latency_by_rate(runs: &[Report]) -> Chart {
    let lines = runs
        .iter()
        .map(|run| with_rates(comparison::run_line(run, Vec::new()), run, 0.99));
    rate_chart("p99 response time by request rate", lines.collect())
}

fn rate_chart(title: &str, lines: Vec<Line>) -> Chart {
    Chart::new(
        title,
        XAxis::Linear {
            title: "offered rate, per second",
        },
        SECONDS,
        lines,
    )
}

fn with_rates(line: Line, report: &Report, q: f64) -> Line {
    let mut phases: Vec<(f64, &Phase)> = report
        .phases
        .iter()
        .filter(|phase| !phase.is_bulk() && phase.setting("stages").is_none())
        .filter_map(|phase| Some((phase.setting("rate")?.parse().ok()?, phase)))
        .filter(|(rate, _)| *rate > 0.0)
        .collect();
    phases.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    let rates: BTreeSet<u64> = phases.iter().map(|(rate, _)| rate.to_bits()).collect();
    if rates.len() < MIN_RATES {
        return line;
    }
    let (points, headings) = phases
        .into_iter()
        .filter_map(|(rate, phase)| {
            let point = (rate, quantile_seconds(&phase.overall.response_time, q)?);
            let unit = match phase.metric(metric::ITERATION_RATE) {
                Some(_) => "iterations-per-second",
                None => "requests-per-second",
            };
            let rate = format_value(rate, unit);
            Some((point, format!("{}: {rate}", phase.name)))
        })
        .unzip();
    Line {
        points,
        headings,
        ..line
    }
}
