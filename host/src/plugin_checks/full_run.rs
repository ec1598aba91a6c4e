//! Evaluates the run of a generator or a benchmark against the simulator.
//!
//! Only a crash or invalid output fails the check. A correct plugin may return an error, time out or get error
//! responses here, because the simulator lacks objects and controllers of the cluster that the plugin is written for.

use kperf_cluster::access::authorization_gate::MissingGrants;
use kperf_engine::phase_result::counter;
use kperf_formats::report_names::FindingCode;
use kperf_report::Report;
use kperf_results::{names::code, report_builder::PLUGIN_FAILURE_PREFIX};
use kperf_sim::ScriptedResponse;
use kperf_text::count;

use super::{Checks, Outcome, Simulation};
use crate::{
    process::exit_code::{Exit, ExitError},
    run::FinishedRun,
};

const SETUP_HINT: &str =
    "to create the objects that the plugin needs, use --setup FILE or --sim=OBJECTS";

/// Returns the grants that the run needed, if it started. `describe` evaluates a run that the plugin has completed.
pub(super) fn check(
    checks: &mut Checks,
    simulation: &Simulation,
    run: impl FnOnce() -> Result<FinishedRun, ExitError>,
    describe: fn(&Report) -> Outcome,
) -> Option<MissingGrants> {
    let mut needed = None;
    checks.add("full run", || match run() {
        Ok(FinishedRun {
            report: Some(report),
            missing_grants,
            ..
        }) => {
            needed = Some(missing_grants);
            early_end(&report, simulation).unwrap_or_else(|| describe(&report))
        }
        Ok(_) => Outcome::Skipped("the run has no report".to_owned()),
        Err(error) if error.exit == Exit::Interrupted => Outcome::Skipped(error.to_string()),
        Err(error) if simulation.setup.is_empty() => {
            Outcome::Skipped(format!("{error}; {SETUP_HINT}"))
        }
        Err(error) => Outcome::Failed(error.to_string()),
    });
    let scripted = &simulation.simulator.faults.scripted_responses;
    let unmatched: Vec<_> = scripted
        .iter()
        .filter_map(ScriptedResponse::unmatched)
        .collect();
    if needed.is_some() && !unmatched.is_empty() {
        checks.add("responses", || {
            Outcome::Warning(format!(
                "no request matched respond={}; check the verb and the plural resource name",
                unmatched.join(", respond=")
            ))
        });
    }
    needed
}

/// Returns the outcome of a run that the plugin has not completed.
fn early_end(report: &Report, simulation: &Simulation) -> Option<Outcome> {
    let errors = report.findings.iter().filter(|finding| finding.is_error());
    let outcomes = errors.filter_map(|finding| {
        let message = &finding.message;
        let code = match &FindingCode(&finding.code) {
            code::RUN_TIMEOUT => "timeout",
            _ => finding.code.strip_prefix(PLUGIN_FAILURE_PREFIX)?,
        };
        Some(match code {
            "timeout" => Outcome::Warning(format!(
                "stopped after {} without a crash; to test the rest, raise --timeout or configure a shorter run",
                kperf_text::seconds(simulation.timeout.as_secs_f64())
            )),
            // The plugin has returned an error, or the host could not continue.
            "failure" | "denied" | "no-free-client" | "connect" => Outcome::Warning(message.clone()),
            _ => Outcome::Failed(message.clone()),
        })
    });
    outcomes.min_by_key(|outcome| !matches!(outcome, Outcome::Failed(_)))
}

pub(super) fn describe_load(report: &Report) -> Outcome {
    let overall = &report.overall;
    let mut text = format!(
        "{} sent to the simulator, {} succeeded",
        count(overall.sent, "request"),
        overall.succeeded
    );
    for (class, requests) in &overall.errors {
        text.push_str(&format!(", {requests} failed with {class}"));
    }
    let phases = report.phases.iter();
    let steps: u64 = phases
        .map(|phase| phase.counter(counter::FOLLOW_UP_STEPS))
        .sum();
    if steps > 0 {
        text.push_str(&format!(
            "; includes {} of workflows",
            count(steps, "later step")
        ));
    }
    if overall.succeeded == 0 {
        return Outcome::Warning(format!("{text}; {SETUP_HINT}"));
    }
    Outcome::Passed(text)
}

/// The result of a benchmark is about the server, so a failure is no defect of the plugin.
pub(super) fn describe_benchmark(report: &Report) -> Outcome {
    let mut findings = report.findings.iter();
    match findings.find(|finding| finding.code == code::BENCHMARK_FAILED) {
        Some(finding) => Outcome::Warning(format!(
            "the benchmark failed on the simulator: {}",
            finding.message
        )),
        None => Outcome::Passed(format!(
            "completed on the simulator: {}",
            report.answer.message
        )),
    }
}
