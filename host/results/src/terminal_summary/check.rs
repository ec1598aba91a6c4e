//! Renders the result of `check` on one screen. Its verbose summary is that of any other load.

use kperf_formats::latency_component::Component;
use kperf_report::{Report, Series};
use run_result::{Breakdown, READ_ONLY_SUFFIX, ThresholdRow, ThresholdStatus};

use super::{
    layout::{Field, Layout, Row, Table},
    loads, number_format, server_metrics, thresholds,
};
use crate::{
    names::metric,
    threshold::{API_SLOS_PRESET, ThresholdSpec},
};

const QUANTILES: [f64; 2] = [0.5, 0.99];
const ALL_ROWS: usize = usize::MAX;
const NEGLIGIBLE_SHARE: f64 = 0.1;

/// A series of the profile of `check`.
struct Operation {
    series: &'static str,
    title: &'static str,
    /// The labels of the operation's SLO.
    verb: &'static str,
    resource: &'static str,
}

/// In display order.
const OPERATIONS: [Operation; 6] = [
    Operation {
        series: "get",
        title: "get",
        verb: "GET",
        resource: "configmaps",
    },
    Operation {
        series: "list",
        title: "list",
        verb: "LIST",
        resource: "configmaps",
    },
    Operation {
        series: "lifecycle/create",
        title: "create",
        verb: "POST",
        resource: "configmaps",
    },
    Operation {
        series: "patch",
        title: "patch",
        verb: "PATCH",
        resource: "configmaps",
    },
    Operation {
        series: "lifecycle/delete",
        title: "delete",
        verb: "DELETE",
        resource: "configmaps",
    },
    Operation {
        series: "pod admission",
        title: "pod admission",
        verb: "POST",
        resource: "pods",
    },
];

/// Returns the measured operations, each with its title.
pub(crate) fn operations(report: &Report) -> impl Iterator<Item = (&str, &Series)> {
    OPERATIONS.iter().filter_map(|operation| {
        let series = report.series.iter().find(|series| {
            series.name.trim_end_matches(READ_ONLY_SUFFIX) == operation.series && series.sent > 0
        })?;
        let is_read_only = series.name != operation.series;
        Some((
            if is_read_only {
                series.name.as_str()
            } else {
                operation.title
            },
            series,
        ))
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
    // The delivery of watch events counts as one more operation.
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
    let has_server_metrics = report.metric(metric::SERVER_REQUESTS).is_some();
    let operations = operations(report).map(|(title, series)| {
        let breakdown = breakdowns
            .iter()
            .find(|breakdown| breakdown.load == series.name);
        operation_row(title, series, breakdown.filter(|_| has_server_metrics))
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
    out.limited_table(Table::new("Latency", &headers, rows), ALL_ROWS);

    let mut fields = loads::error_fields(report, &report.overall, out);
    let round_trip = report
        .metric(metric::ROUND_TRIP)
        .map(number_format::seconds);
    fields.extend(round_trip.map(|time| Field::new("Round trip", time)));
    fields.extend(server_metrics::fields(report, out));
    if report.overall.succeeded > 0 {
        fields.extend(loads::generator_fields(report, false));
    }
    out.fields(&fields);
}

fn operation_row(title: &str, series: &Series, breakdown: Option<&Breakdown<'_>>) -> Row {
    let counts = [series.sent, series.failed].map(number_format::count);
    let latencies = number_format::quantiles(&series.response_time, &QUANTILES);
    let parts = breakdown.map_or(&[][..], |breakdown| &breakdown.parts);
    let unattributed = parts
        .iter()
        .find(|part| part.component == Component::Unattributed);
    let unattributed = unattributed.filter(|part| part.share > Some(NEGLIGIBLE_SHARE));
    let largest = parts.iter().max_by(|a, b| a.added.total_cmp(&b.added));
    let largest = largest.filter(|_| series.succeeded > 0).map(|part| {
        // The unattributed time may belong to this component.
        let sign = if unattributed.is_some_and(|other| other != part) {
            "≥ "
        } else {
            ""
        };
        format!(
            "{} ({sign}{})",
            part.component.title(),
            number_format::seconds(part.added)
        )
    });
    Row::new(title, counts.into_iter().chain(latencies).chain(largest))
}

/// The table of latencies has the values of the SLOs, so they share one row if all thresholds have passed.
pub(super) fn write_thresholds(report: &Report, out: &mut Layout) {
    let slos = ThresholdSpec::parse(API_SLOS_PRESET)
        .map_or_else(|_| Vec::new(), |preset| preset.expand(report));
    let results = ThresholdRow::by_status(report);
    let has_passed = results
        .iter()
        .all(|result| result.status == ThresholdStatus::Passed);
    let to_row = |result: ThresholdRow<'_>| {
        let slo = slos.iter().find(|slo| slo.expression() == result.name);
        let mut row = thresholds::row(result);
        match slo.and_then(slo_title) {
            Some(_) if has_passed => {
                row.name = "p99 <= 1s, or 30s for lists".to_owned();
                row.remark = kperf_text::count(slos.len(), "operation");
            }
            Some(title) => row.name = title,
            None => {}
        }
        row
    };
    let mut rows: Vec<Row> = results.into_iter().map(to_row).collect();
    // The passed SLOs now have the same name.
    rows.dedup_by(|next, previous| next.name == previous.name);
    out.limited_table(Table::new("Thresholds", &[], rows), ALL_ROWS);
}

/// Replaces the selector of an SLO with the title of its operation.
fn slo_title(slo: &ThresholdSpec) -> Option<String> {
    let (verb, resource) = (slo.label("verb")?, slo.label("resource")?);
    let Operation { title, .. } = OPERATIONS
        .iter()
        .find(|operation| operation.verb == verb && operation.resource == resource)?;
    Some(format!("{title}{}", slo.expression().rsplit_once('}')?.1))
}
