//! Lays out the HTML report: the conclusion first, then tables with their charts, and the details needed to reproduce the run.

use kperf_sdk::report::Report;
use maud::{DOCTYPE, Html, html};
use run_result::rates::is_concurrent;
use run_result::{Breakdown, experiment::Table, workflow::Workflow};

use crate::{
    arrival_charts, breakdown,
    chart::{Chart, Section},
    comparison::{self, Comparison},
    component_tables, conclusion, experiment, growth_table, history, incident,
    network::NetworkResults,
    operator, percentile_charts, ramp_charts, report_tables,
    search::Search,
    tiles::{self, Tile},
    time_charts, user_table, work_queue_table, workflow_tables,
};

const CONTENT_SECURITY_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";
/// Maximum number of workflows and requests that the title names.
const MAX_TITLE_NAMES: usize = 3;
const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("script.js");

/// Renders the whole page. If `runs` is not empty, `report` is their comparison.
pub(crate) fn render(report: &Report, runs: &[Report], title: &str) -> Html {
    let is_comparison = !runs.is_empty() || run_result::is_comparison(report);
    let network = NetworkResults::from_report(report);
    let title = page_title(report, runs, network.as_ref(), title);
    let table = Table::from_report(report);
    let is_single_run = !is_comparison && table.is_none();
    let content = match (&table, &network) {
        (Some(table), _) => experiment::render(report, table),
        _ if is_comparison => comparison_content(report, runs),
        (_, Some(network)) => network_content(report, network),
        _ => run_content(report),
    };
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                // The page loads no external resources, and this policy makes the browser enforce that.
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                meta name="description" content=(report.answer.message);
                title { (title) }
                // Prevents the browser from requesting a favicon.
                link rel="icon" href="data:,";
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                main {
                    header {
                        h1 { (title) }
                        @if is_single_run { (run_metadata(report)) }
                    }
                    (content)
                    @if is_single_run { (reproduction_details(report)) }
                    @for run in first_of_each_side(runs) { (reproduction_details(run)) }
                }
                script { (Html::from_already_escaped_const(SCRIPT)) }
            }
        }
    }
}

/// Renders a load, a benchmark, an incident or a search.
fn run_content(report: &Report) -> Html {
    let search = Search::from_report(report);
    let tiles = search.as_ref().map(Search::tiles);
    let tiles = tiles.or_else(|| incident::tiles(report));
    let tiles = tiles.or_else(|| operator::tiles(report));
    let mut tiles = tiles.unwrap_or_else(|| tiles::of_run(report));
    tiles.extend(tiles::of_restart(report));
    let mut charts = ramp_charts::latency_by_offered_rate(report);
    charts.extend(arrival_charts::by_offered_rate(report));
    charts.extend(time_charts::of_run(report));
    // Percentiles over all steps of a search, or over all loads and periods of an incident, describe none of them.
    if search.is_none() {
        charts.push(percentile_charts::object_distributions(report));
        if !incident::is_incident(report) {
            charts.push(percentile_charts::request_distribution(report));
            charts.push(percentile_charts::latency_by_rate(report));
        }
    }
    // A breakdown that diagnoses a problem is near the top. Those that only describe the latency come later.
    let (plain, diagnosed): (Vec<_>, Vec<_>) = Breakdown::from_report(report)
        .into_iter()
        .partition(|breakdown| breakdown.is_plain() || run_result::is_check(report));
    html! {
        (conclusion::result(report, &conclusion::validity_notes(report)))
        (tile_row(&tiles))
        div.row { (conclusion::thresholds(report)) (conclusion::warnings(report)) }
        (incident::impact_table(report))
        @if let Some(search) = &search { (search.table()) (chart_grid(&[search.chart()], Section::Workload)) }
        (breakdown::render(&diagnosed))
        (report_tables::phase_table(report, search.as_ref()))
        (report_tables::distribution_table(report))
        (report_tables::slowest_object_table(report))
        div.row { (component_tables::per_object_tables(report)) (work_queue_table::render(report)) }
        (growth_table::render(report))
        (chart_grid(&charts, Section::Objects))
        (report_tables::series_table(report))
        (workflow_tables::render(report))
        (chart_grid(&charts, Section::Workload))
        (user_table::render(report))
        (component_tables::render(report))
        (chart_grid(&charts, Section::Components))
        (breakdown::render(&plain))
        (report_tables::server_tables(report))
        (chart_grid(&charts, Section::Servers))
        (report_tables::metric_table(report))
        (chart_grid(&charts, Section::Metrics))
    }
}

/// Renders a comparison of two groups of runs, or a history. The changes cover the report's thresholds.
fn comparison_content(report: &Report, runs: &[Report]) -> Html {
    let comparison = Comparison::from_report(report);
    let breakdowns = Breakdown::from_report(report);
    let mut charts = vec![history::chart(report)];
    charts.extend(time_charts::of_comparison(runs));
    charts.push(percentile_charts::compared_distributions(runs));
    charts.push(percentile_charts::compared_latency_by_rate(runs));
    html! {
        (conclusion::result(report, &[]))
        (tile_row(&comparison.tiles(runs)))
        (conclusion::warnings(report))
        (comparison.table())
        @if let Some(plot) = comparison.plot() { (plot) }
        (breakdown::render(&breakdowns))
        (report_tables::run_table(runs))
        @for section in [Section::Workload, Section::Components, Section::Servers] { (chart_grid(&charts, section)) }
    }
}

fn network_content(report: &Report, network: &NetworkResults<'_>) -> Html {
    html! {
        (conclusion::result(report, &[network.headline(), network.confidence_note()]))
        (tile_row(&network.tiles()))
        div.row { (conclusion::thresholds(report)) (conclusion::warnings(report)) }
        (network.tables())
        @if let Some(plot) = network.plot() { (plot) }
    }
}

fn tile_row(tiles: &[Tile]) -> Html {
    html! { dl.tiles { @for tile in tiles { (tile) } } }
}

fn chart_grid(charts: &[Chart], section: Section) -> Html {
    let charts = charts
        .iter()
        .filter(|chart| chart.section == section && chart.has_data());
    let class = match section {
        Section::Components | Section::Servers => "multiples",
        Section::Objects | Section::Workload | Section::Metrics => "row",
    };
    html! { div.(class) { @for chart in charts { (chart) } } }
}

fn page_title(
    report: &Report,
    runs: &[Report],
    network: Option<&NetworkResults<'_>>,
    title: &str,
) -> String {
    let is_simulated = report.is_simulated() || runs.iter().any(Report::is_simulated);
    let title = match (title, &*report.description, network) {
        ("", _, _) if !runs.is_empty() => format!("Comparison of {} runs", runs.len()),
        ("", _, _) if run_result::is_comparison(report) => "Comparison of runs".to_owned(),
        ("", "", Some(network)) => network.title(),
        ("", "", None) if is_simulated => workload_name(report),
        ("", "", None) => format!("{} against an API server", workload_name(report)),
        ("", description, _) => description.to_owned(),
        (title, _, _) => title.to_owned(),
    };
    // Always name the simulator in the title, so that its results are not mistaken for those of a real server.
    if is_simulated {
        format!("{title} against the simulator")
    } else {
        title
    }
}

/// Names the plugins. The name of the generator `request` describes no workload, so its workflows and requests replace it.
fn workload_name(report: &Report) -> String {
    let plugins: Vec<&str> = report.plugins.iter().map(|plugin| &*plugin.name).collect();
    if plugins != ["request"] || report.series.is_empty() {
        return plugins.join(", ");
    }
    let workflows = Workflow::from_metrics(&report.metrics);
    let mut names: Vec<&str> = workflows.iter().map(|workflow| &*workflow.name).collect();
    let is_step = |series: &str| {
        let mut suffixes = workflows
            .iter()
            .filter_map(|workflow| series.strip_prefix(&workflow.name));
        suffixes.any(|suffix| suffix.starts_with('/'))
    };
    let series = report.series.iter().map(|series| &*series.name);
    names.extend(series.filter(|series| !is_step(series)));
    let omitted = names.len().saturating_sub(MAX_TITLE_NAMES);
    names.truncate(MAX_TITLE_NAMES);
    match omitted {
        0 => names.join(", "),
        _ => format!("{} and {omitted} more", names.join(", ")),
    }
}

fn run_metadata(report: &Report) -> Html {
    let date = report.start.get(..10).unwrap_or_default();
    let time_of_day = report.start.get(11..19).unwrap_or_default();
    html! { p.note { (report.server) " · " (date) " " (time_of_day) " UTC · run " (report.run_id) } }
}

/// Returns the first run of each side. All runs of a side have the same setup.
fn first_of_each_side(reports: &[Report]) -> Vec<&Report> {
    let mut first: Vec<&Report> = Vec::new();
    for report in reports {
        if first
            .iter()
            .all(|run| comparison::side(run) != comparison::side(report))
        {
            first.push(report);
        }
    }
    first
}

/// Renders the details needed to reproduce the run.
fn reproduction_details(report: &Report) -> Html {
    html! {
        details.card {
            summary { "Settings, plugins and environment of run " (comparison::run_name(report)) }
            dl {
                @for plugin in &report.plugins {
                    dt { (plugin.world) } dd { (plugin.name) " " (plugin.version) ", SHA-256 " code { (plugin.sha256) } }
                }
                @for phase in report.phases.iter().filter(|phase| is_concurrent(phase)) {
                    @for (name, text) in &phase.settings { dt { (phase.name) ": " (name) } dd { (text) } }
                }
                @if let Some(phase) = report.phases.first().filter(|phase| !is_concurrent(phase)) {
                    @for (name, text) in &phase.settings { dt { (name) } dd { (text) } }
                }
                @for (name, text) in report.labels.iter().chain(&report.environment) {
                    dt { (name) }
                    @if name == "k8sFeatureGates" {
                        dd { details { summary { "show" } (text.replace(',', ", ")) } }
                    } @else { dd { (text) } }
                }
                dt { "kperf-host" } dd { (report.host_version) }
            }
        }
    }
}
