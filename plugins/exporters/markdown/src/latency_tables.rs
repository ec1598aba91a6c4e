//! Writes the latencies and the errors of requests, and the latencies of other operations such as pod startup.

use kperf_sdk::report::{Distribution, Histogram, Phase, Report, Series};
use run_result::{
    Impact, Step,
    names::metric,
    rates::measured,
    slowest_objects::{SHOWN, SlowObject},
    user, workflow,
};

use crate::{
    document::{
        Column::{self, Number, Text},
        Document, Row,
    },
    inline,
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    write_distributions(report, document);
    write_slowest_objects(report, document);
    let is_search = report.metric(metric::SEARCH_STEP).is_some();
    // Percentiles over all steps of a search, or over all periods of an incident, describe none of them.
    let has_totals = !is_search && report.metric(metric::INCIDENT_SLOWDOWN).is_none();
    // A benchmark's creates and deletes each have a row in the table of the phases.
    let has_only_bulks = report.phases.len() > 1 && report.phases.iter().all(Phase::is_bulk);
    if has_totals && !has_only_bulks {
        write_overall(&report.overall, document);
    }
    // The tables of a search's steps and of an incident's impact have the latencies of their phases.
    if report.phases.len() > 1 && !is_search {
        write_phases(report, document);
    }
    let series = Vec::from_iter(measured::series(report));
    if has_totals && series.len() > 1 && !measured::has_one_series_per_phase(report) {
        let rows: Vec<Row> = series
            .iter()
            .map(|series| series_row(&series.name, series))
            .collect();
        let columns = series_columns("Request");
        document.table("Response time by request", &columns, &rows);
    }
    let errors = report.overall.errors.iter();
    let rows: Vec<Row> = errors
        .map(|(class, count)| vec![inline::code(class), inline::count(*count)])
        .collect();
    document.table("Errors", &[Text("Error"), Number("Requests")], &rows);
}

fn write_phases(report: &Report, document: &mut Document) {
    let (setup, others) = measured::split_setup(report);
    let setup_row = match setup {
        _ if !setup.iter().any(|phase| measured::is_listed(report, phase)) => None,
        [phase] => Some(series_row(measured::SETUP, &phase.overall)),
        // Percentiles cannot be summed.
        _ => {
            let [sent, failed] = measured::request_counts(setup).map(inline::count);
            let cells = vec![inline::code(measured::SETUP), sent, failed];
            Some(with_percentiles(cells, &Histogram::default()))
        }
    };
    let impacts = Impact::by_phase(report);
    let other_rows = others
        .iter()
        .filter(|phase| measured::is_listed(report, phase))
        .filter(|phase| !impacts.contains_key(phase.name.as_str()))
        .map(|phase| series_row(&phase.name, &phase.overall));
    let rows = Vec::from_iter(setup_row.into_iter().chain(other_rows));
    document.table("Response time by phase", &series_columns("Phase"), &rows);
}

fn write_overall(overall: &Series, document: &mut Document) {
    let rows: Vec<Row> = [
        ("response (from scheduled send)", &overall.response_time),
        ("service (from actual send)", &overall.service_time),
    ]
    .into_iter()
    .filter(|(_, histogram)| histogram.count > 0)
    .map(|(name, histogram)| with_percentiles(vec![name.to_owned()], histogram))
    .collect();
    let columns = with_percentile_columns(&[Text("All requests")]);
    document.table("Latency", &columns, &rows);
}

fn write_distributions(report: &Report, document: &mut Document) {
    let is_listed = Step::listed_parts(report);
    let distributions: Vec<&Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| is_listed(distribution.label("part")))
        .filter(|distribution| !user::covers(&distribution.name))
        .filter(|distribution| !workflow::covers(&distribution.name))
        .filter(|distribution| !run_result::repeats_requests(distribution, report))
        .filter(|distribution| distribution.times.count > 0 || distribution.missing > 0)
        .collect();
    let is_distinctive = |key: &str, value: &str| {
        let mut others = distributions.iter();
        others.any(|other| other.label(key) != Some(value))
    };
    let rows: Vec<Row> = distributions
        .iter()
        .map(|distribution| {
            let cells = vec![
                inline::labelled(&distribution.name, &distribution.labels, &is_distinctive),
                inline::count(distribution.times.count),
                inline::count(distribution.missing),
            ];
            with_percentiles(cells, &distribution.times)
        })
        .collect();
    let columns = [Text("Measurement"), Number("Samples"), Number("Missing")];
    let columns = with_percentile_columns(&columns);
    document.table("Latency by measurement", &columns, &rows);
}

fn write_slowest_objects(report: &Report, document: &mut Document) {
    let objects = SlowObject::from_report(report);
    let rows = objects.iter().take(SHOWN).map(|object| {
        vec![
            inline::code(&object.title()),
            object.format_latency(inline::value),
            inline::code(&object.distribution),
            inline::code(&object.start_time()),
        ]
    });
    let step = objects.first().and_then(|object| object.part.as_deref());
    let step = step.map_or_else(String::new, |step| format!(" at {}", inline::code(step)));
    let columns = [
        Text("Object"),
        Number("Latency"),
        Text("Measurement"),
        Text("From"),
    ];
    document.table(
        &format!("Slowest objects{step}"),
        &columns,
        &Vec::from_iter(rows),
    );
}

fn series_columns(name: &'static str) -> Vec<Column<'static>> {
    with_percentile_columns(&[Text(name), Number("Sent"), Number("Failed")])
}

fn series_row(name: &str, series: &Series) -> Row {
    let cells = vec![
        inline::code(name),
        inline::count(series.sent),
        inline::count(series.failed),
    ];
    with_percentiles(cells, &series.response_time)
}

pub(crate) fn with_percentile_columns(columns: &[Column<'static>]) -> Vec<Column<'static>> {
    [columns, &["p50", "p90", "p99", "max"].map(Number)].concat()
}

pub(crate) fn with_percentiles(mut cells: Row, histogram: &Histogram) -> Row {
    cells.extend([0.5, 0.9, 0.99, 1.0].map(|q| inline::quantile(histogram, q)));
    cells
}
