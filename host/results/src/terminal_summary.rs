//! The summary that is printed in the terminal at the end of a run.
//!
//! It shows the target, the measurements, the findings, the thresholds and the conclusion, in that order. After an error, a
//! signal or a benchmark that failed without samples, the conclusion names the cause and precedes the measurements. The
//! [`ResultLine`] follows when the exit code is known. The report has the complete data.

mod breakdown;
pub(crate) mod check;
mod components;
mod experiment;
mod findings;
mod growth;
mod layout;
mod loads;
mod metrics;
mod network;
pub(crate) mod number_format;
mod per_object;
mod phase_tables;
mod result_line;
mod runners;
mod sanitise_and_wrap;
mod server_metrics;
mod slowest_objects;
mod thresholds;
mod traffic;
mod users;
mod work_queues;
mod workflows;

use kperf_report::Report;
use run_result::{RunResult, has_finding};

pub use self::{
    breakdown::write_breakdown,
    findings::write_findings,
    layout::{Field, Layout, Row, Style, Table, Tone, WIDTH},
    number_format::value as format_value,
    result_line::ResultLine,
    sanitise_and_wrap::{quote_keywords, wrap},
    server_metrics::format_shares,
    traffic::render_traffic,
};
use crate::{local_processes, names::code};

/// Describes the target of any measurements of a simulated server.
pub const SIMULATOR_NOTICE: &str = "simulator (not representative of a real cluster)";

/// The entry of a report's `environment` that marks a build without optimisation. Its value is `true` or
/// [`EXCEPT_ENGINE`].
pub const UNOPTIMISED_KEY: &str = "unoptimisedBuild";
pub const EXCEPT_ENGINE: &str = "exceptEngine";

/// Renders the summary of a report, without the result line.
pub fn render_report(report: &Report, style: Style) -> String {
    let mut out = Layout::new(style);
    let mut setup = Vec::from_iter(target_field(report, style.verbose));
    if let Some(extent) = report.environment.get(UNOPTIMISED_KEY) {
        let notice = match extent.as_str() {
            EXCEPT_ENGINE => "only the engine is optimised (use --release for real clusters)",
            _ => "unoptimised (build with --release for measurements)",
        };
        setup.push(Field::new("Build", notice));
    }
    let is_brief_check =
        run_result::is_check(report) && !report.phases.is_empty() && !style.verbose;
    match is_brief_check {
        true => setup.push(check::setup_field(report)),
        false => setup.extend(loads::setup_fields(report, style.verbose)),
    }
    out.fields(&setup);
    if let Some(table) = run_result::experiment::Table::from_report(report) {
        experiment::write(report, &table, &mut out);
        return out.into_text();
    }
    let starts_with_cause = starts_with_cause(report);
    if starts_with_cause {
        findings::write_conclusion(report, &mut out);
    }
    match is_brief_check {
        true => check::write_measurements(report, &mut out),
        false => write_measurements(report, &mut out),
    }
    findings::write_report_findings(report, &mut out);
    match is_brief_check {
        true => check::write_thresholds(report, &mut out),
        false => thresholds::write(report, &mut out),
    }
    if !starts_with_cause {
        findings::write_conclusion(report, &mut out);
    }
    if let Some(seats) = run_result::describe_free_seats(report) {
        out.item(&seats, Tone::Caution);
        out.end_block();
    }
    out.into_text()
}

fn starts_with_cause(report: &Report) -> bool {
    match RunResult::of(report) {
        RunResult::Error => !report.is_completed(),
        RunResult::Fail => has_finding(report, code::BENCHMARK_FAILED) && lacks_samples(report),
        _ => false,
    }
}

/// True if the run has latency distributions, and all of them are empty.
fn lacks_samples(report: &Report) -> bool {
    let mut distributions = report.distributions.iter();
    !report.distributions.is_empty() && distributions.all(|latency| latency.times.count == 0)
}

fn write_measurements(report: &Report, out: &mut Layout) {
    phase_tables::write_loads(report, out);
    loads::write_totals(report, out);
    workflows::write(report, out);
    users::write(report, out);
    write_breakdown(report, out);
    phase_tables::write_bulks(report, out);
    network::write(report, out);
    let has_samples = out.is_verbose() || !(starts_with_cause(report) && lacks_samples(report));
    if has_samples {
        metrics::write_distributions(report, out);
        slowest_objects::write(report, out);
        metrics::write_metrics(report, out);
    }
    work_queues::write(report, out);
    if has_samples {
        per_object::write(report, out);
    }
    components::write(report, out);
    growth::write(report, out);
    runners::write(report, out);
    server_metrics::write_tables(report, out);
    let mut health = server_metrics::fields(report, out);
    health.extend(loads::generator_fields(report, out.is_verbose()));
    out.fields(&health);
}

fn target_field(report: &Report, verbose: bool) -> Option<Field> {
    let description = report.environment.get("target").map_or("", String::as_str);
    let target = match report.server.as_str() {
        _ if report
            .environment
            .contains_key(local_processes::PREVIEW_KEY) =>
        {
            format!(
                "{} (not started; previewed on the simulator)",
                local_processes::CONTROL_PLANE_TARGET
            )
        }
        server if report.is_simulated() && verbose => format!("{SIMULATOR_NOTICE} {server}"),
        _ if report.is_simulated() => SIMULATOR_NOTICE.to_owned(),
        _ if local_processes::has_control_plane(report) => description.to_owned(),
        server if description.contains(server) => description.to_owned(),
        server if description.is_empty() => server.to_owned(),
        server => format!("{server} ({description})"),
    };
    (!target.is_empty()).then(|| Field::new("Target", target))
}

#[cfg(test)]
mod tests;
