//! Writes the tables of a diagnosis: the impact on each phase, and the latency breakdown of each load.

use kperf_sdk::report::Report;
use run_result::{Breakdown, Impact, named, names::metric};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline::{self, NO_VALUE},
};

const MAX_LOADS: usize = 7;

pub(crate) fn value(value: Option<f64>, unit: &str) -> String {
    value.map_or_else(|| NO_VALUE.to_owned(), |value| inline::value(value, unit))
}

pub(crate) fn write_impact_by_phase(report: &Report, document: &mut Document) {
    let impacts = Impact::by_phase(report);
    let rows: Vec<Row> = report
        .phases
        .iter()
        .filter_map(|phase| {
            let impact = impacts.get(phase.name.as_str())?;
            Some(vec![
                inline::code(&phase.name),
                inline::count(phase.overall.sent),
                inline::count(impact.never_sent),
                value(impact.error_ratio, "ratio"),
                value(impact.p50, "seconds"),
                value(impact.p99, "seconds"),
                value(impact.max_gap, "seconds"),
            ])
        })
        .collect();
    let columns = [
        Text("Phase"),
        Number("Sent"),
        Number("Never sent"),
        Number("Error rate"),
        Number("p50"),
        Number("p99"),
        Number("Longest gap"),
    ];
    document.table("Impact by phase", &columns, &rows);
}

pub(crate) fn write_breakdowns(breakdowns: &[Breakdown<'_>], document: &mut Document) {
    for breakdown in breakdowns.iter().take(MAX_LOADS) {
        write_breakdown(breakdown, document);
    }
    if let omitted @ 1.. = breakdowns.len().saturating_sub(MAX_LOADS) {
        let loads = kperf_text::count(omitted, "more load");
        document.block(&format!("_The JSON report has the breakdown of {loads}._"));
    }
}

fn write_breakdown(breakdown: &Breakdown<'_>, document: &mut Document) {
    let has_baseline = breakdown.baseline().is_some();
    let format_added = |added: f64| {
        let sign = if has_baseline && added > 0.0 { "+" } else { "" };
        format!("{sign}{}", inline::value(added, "seconds"))
    };
    let row = |name: String, baseline: Option<f64>, added: String, share: String| {
        vec![
            name,
            baseline.map_or_else(String::new, |baseline| inline::value(baseline, "seconds")),
            added,
            share,
        ]
    };
    let parts = breakdown.parts.iter().map(|part| {
        let name = match part.component.title() {
            title if part.is_cause => format!("**{title} (cause)**"),
            title => title.to_owned(),
        };
        row(
            name,
            part.baseline,
            part.added_text(format_added),
            part.share_text(),
        )
    });
    let total = row(
        "total".to_owned(),
        breakdown.baseline(),
        format_added(breakdown.added()),
        String::new(),
    );
    let rows: Vec<Row> = parts.chain([total]).collect();
    let columns = [
        Text("Component"),
        Number("Baseline"),
        Number(if has_baseline { "Added" } else { "Mean" }),
        Number("Share"),
    ];
    let mut title = "Mean latency by component".to_owned();
    if !breakdown.is_plain() {
        title.extend([": ", &inline::code(breakdown.load)]);
    }
    document.table(&title, &columns, &rows);
}

pub(crate) fn write_webhooks(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = named(report, metric::SERVER_WEBHOOK_TIME)
        .filter_map(|time| {
            let calls = named(report, metric::SERVER_WEBHOOK_CALLS)
                .find(|calls| calls.labels == time.labels)?;
            let mean = time.value / calls.value.max(1.0);
            Some(vec![
                inline::code(time.label("webhook")?),
                inline::value(calls.value, ""),
                inline::value(mean, "seconds"),
            ])
        })
        .collect();
    let columns = [Text("Webhook"), Number("Calls"), Number("Mean")];
    document.table("Webhooks (all clients)", &columns, &rows);
}
