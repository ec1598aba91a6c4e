//! Renders the result of `check` on one screen. Its verbose summary is that of any other load.

use kperf_formats::latency_component::Component;
use kperf_report::{Report, Series};
use run_result::{Breakdown, READ_ONLY_SUFFIX, ThresholdRow, ThresholdStatus};

use super::{
    layout::{Field, Layout, Row, Table},
    loads, number_format, server_metrics, thresholds,
};
use crate::{
    names::{code, metric},
    threshold::{API_SLOS_PRESET, ThresholdSpec},
};

const QUANTILES: [f64; 2] = [0.5, 0.99];
/// The series of the profile in display order, each with its title.
const OPERATIONS: [(&str, &str); 6] = [
    ("get", "get"),
    ("list", "list"),
    ("lifecycle/create", "create"),
    ("patch", "patch"),
    ("lifecycle/delete", "delete"),
    ("pod admission", "pod admission"),
];

/// Returns the measured operations, each with its title.
pub(crate) fn operations(report: &Report) -> impl Iterator<Item = (&'static str, &Series)> {
    OPERATIONS.iter().filter_map(|(name, title)| {
        let series = report.series.iter().find(|series| {
            series.name.trim_end_matches(READ_ONLY_SUFFIX) == *name && series.sent > 0
        })?;
        Some((*title, series))
    })
}

pub(super) fn pass_reason(report: &Report) -> String {
    let measured = operations(report).count();
    let reason = format!(
        "{} within the limits",
        kperf_text::count(measured, "operation")
    );
    let has_deliveries = report
        .distributions
        .iter()
        .any(|latency| latency.name == metric::WATCH_DELIVERY);
    match OPERATIONS.len() - measured + usize::from(!has_deliveries) {
        0 => reason,
        skipped => format!("{reason}, {skipped} not measured"),
    }
}

pub(super) fn setup_field(report: &Report) -> Field {
    let length_ns = report
        .phases
        .iter()
        .map(run_result::rates::arrival_ns)
        .sum();
    let requests = kperf_text::count(number_format::count(report.overall.sent), "request");
    let length = number_format::nanoseconds(length_ns);
    Field::new(
        "Load",
        format!("{}: {requests} in {length}", report.description),
    )
}

pub(super) fn write_measurements(report: &Report, out: &mut Layout) {
    let breakdowns = Breakdown::from_report(report);
    let operations = operations(report).map(|(title, series)| {
        let breakdown = breakdowns
            .iter()
            .find(|breakdown| breakdown.load == series.name);
        operation_row(title, series, breakdown)
    });
    let deliveries = report
        .distributions
        .iter()
        .filter(|latency| latency.name == metric::WATCH_DELIVERY);
    let deliveries = deliveries.map(|latency| {
        let counts =
            [latency.times.count + latency.missing, latency.missing].map(number_format::count);
        Row::new(
            "watch delivery",
            counts
                .into_iter()
                .chain(number_format::quantiles(&latency.times, &QUANTILES)),
        )
    });
    let rows: Vec<Row> = operations.chain(deliveries).collect();
    let mut headers = vec!["count", "failed", "p50", "p99", "most time (mean)"];
    headers.truncate(rows.iter().map(|row| row.cells.len()).max().unwrap_or(0));
    out.limited_table(Table::new("Latency", &headers, rows), usize::MAX);

    let mut fields = loads::error_fields(report, &report.overall, out);
    let round_trip = report
        .metric(metric::ROUND_TRIP)
        .map(number_format::seconds);
    fields.extend(round_trip.map(|time| Field::new("Round trip", time)));
    if run_result::has_finding(report, code::SERVER_METRICS_FORBIDDEN) {
        fields.push(Field::new(
            "API server",
            "no breakdown, because you may not get /metrics (see -v)",
        ));
    }
    fields.extend(server_metrics::fields(report, out));
    // That warning has the same content.
    if !run_result::has_finding(report, code::SELF_CHECK_SEND_LAG) {
        fields.extend(loads::generator_fields(report, false));
    }
    out.fields(&fields);
}

fn operation_row(title: &str, series: &Series, breakdown: Option<&Breakdown<'_>>) -> Row {
    let counts = [series.sent, series.failed].map(number_format::count);
    let latencies = number_format::quantiles(&series.response_time, &QUANTILES);
    let parts = breakdown.map_or(&[][..], |breakdown| &breakdown.parts);
    let has_server_metrics = parts
        .iter()
        .any(|part| part.component == Component::ApiServer);
    let largest = parts.iter().max_by(|a, b| a.added.total_cmp(&b.added));
    let largest = largest
        .filter(|_| has_server_metrics && series.succeeded > 0)
        .map(|part| {
            format!(
                "{} ({})",
                part.component.title(),
                number_format::seconds(part.added)
            )
        });
    Row::new(title, counts.into_iter().chain(latencies).chain(largest))
}

/// The table of latencies already has the values of the SLOs that passed, so they share one row.
pub(super) fn write_thresholds(report: &Report, out: &mut Layout) {
    let slos = ThresholdSpec::parse(API_SLOS_PRESET)
        .map_or_else(|_| Vec::new(), |preset| preset.expand(report));
    let (passed_slos, others): (Vec<_>, Vec<_>) = ThresholdRow::by_status(report)
        .into_iter()
        .partition(|row| {
            row.status == ThresholdStatus::Passed
                && slos.iter().any(|slo| slo.expression() == row.name)
        });
    let operations = kperf_text::count(passed_slos.len(), "operation");
    let slos = passed_slos.into_iter().next().map(|first| Row {
        name: "p99 <= 1s, or 30s for lists".to_owned(),
        remark: operations,
        ..thresholds::row(first)
    });
    let rows = others.into_iter().map(thresholds::row).chain(slos);
    out.limited_table(Table::new("Thresholds", &[], rows), usize::MAX);
}
