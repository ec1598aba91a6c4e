//! Renders the latency breakdown: a table for diagnosed loads, and one field for a plain load.

use kperf_engine::phase_result::counter;
use kperf_report::Report;
use run_result::{Breakdown, Part};

use super::{
    layout::{Field, Layout, Row, Table, Tone},
    number_format::{self, NO_VALUE},
};
use crate::names::metric;

const MAX_LOADS: usize = 3;
/// The breakdown of a plain load omits components with a smaller share.
const MIN_SHARE: f64 = 0.02;
const MIN_DETAIL_SHARE: f64 = 0.15;

/// Writes the latency breakdown of each load, if the report has any.
pub fn write_breakdown(report: &Report, out: &mut Layout) {
    let (plain, diagnosed): (Vec<_>, Vec<_>) = Breakdown::from_report(report)
        .into_iter()
        .partition(Breakdown::is_plain);
    let fields: Vec<Field> = plain
        .iter()
        .filter(|_| report.overall.succeeded > 0)
        .map(|breakdown| plain_field(breakdown, report, out.is_verbose()))
        .collect();
    out.fields(&fields);

    let has_baseline = diagnosed.iter().any(|load| load.baseline().is_some());
    let headers: &[&str] = if has_baseline {
        &["baseline", "added", "share"]
    } else {
        &["mean", "share"]
    };
    let shown = diagnosed.len().min(out.limit(MAX_LOADS));
    let rows = diagnosed
        .iter()
        .take(shown)
        .flat_map(|breakdown| rows(breakdown, has_baseline));
    out.table(&Table::new("Mean latency by component", headers, rows));
    out.omitted(diagnosed.len(), shown);
    out.end_block();
}

/// Lists the components, the largest first: `12.0 ms: etcd 9.00 ms, client 3.00 ms`.
fn plain_field(breakdown: &Breakdown<'_>, report: &Report, verbose: bool) -> Field {
    let mut parts: Vec<&Part> = breakdown
        .parts
        .iter()
        .filter(|part| verbose || part.share.is_some_and(|share| share >= MIN_SHARE))
        .collect();
    parts.sort_by(|a, b| b.added.total_cmp(&a.added));
    let parts: Vec<String> = parts
        .iter()
        .map(|part| {
            let time = number_format::seconds(part.added);
            let details = report.metrics.iter().filter(|detail| {
                detail.name == metric::ADDED_LATENCY_DETAIL
                    && detail.label("component") == Some(part.component.as_str())
                    && detail.value >= breakdown.added() * MIN_DETAIL_SHARE
            });
            let details = details.filter_map(|detail| {
                let name = detail.label("detail")?.replace('_', " ");
                Some(format!(
                    " ({name} {})",
                    number_format::seconds(detail.value)
                ))
            });
            let details: String = details.collect();
            format!("{} {time}{details}", part.component.title())
        })
        .collect();
    let mut total = number_format::seconds(breakdown.added());
    if report.overall.counter(counter::FAILED_SERVICE_US) > 0 {
        total.push_str(" including failed requests");
    }
    let text = if parts.is_empty() {
        total
    } else {
        format!("{total}: {}", parts.join(", "))
    };
    Field::new("Mean latency", text)
}

fn rows(breakdown: &Breakdown<'_>, has_baseline: bool) -> Vec<Row> {
    let format_added = |added: f64| {
        let sign = if has_baseline && added > 0.0 { "+" } else { "" };
        format!("{sign}{}", number_format::seconds(added))
    };
    let row = |name: &str, baseline: Option<f64>, added: String, share: String| {
        let cells = if has_baseline {
            let baseline = baseline.map_or_else(|| NO_VALUE.to_owned(), number_format::seconds);
            vec![baseline, added, share]
        } else {
            vec![added, share]
        };
        Row {
            group: Some((breakdown.load.to_owned(), Tone::Plain)),
            ..Row::new(name, cells)
        }
    };
    let parts = breakdown.parts.iter().map(|part| Row {
        remark: if part.is_cause { "<- cause" } else { "" }.to_owned(),
        ..row(
            part.component.title(),
            part.baseline,
            part.added_text(format_added),
            part.share_text(),
        )
    });
    let total = row(
        "total",
        breakdown.baseline(),
        format_added(breakdown.added()),
        String::new(),
    );
    parts.chain([total]).collect()
}
