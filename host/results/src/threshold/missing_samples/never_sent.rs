//! Counts the scheduled iterations that were never started because the server was too slow or unreachable.

use kperf_engine::phase_result::counter;
use kperf_report::{LoadGeneratorStatus, Phase, Report, Series};
use run_result::{rates::measured, workflow::NAME_LABEL};

use crate::{
    estimate::{GeneratorEffect, MIN_LAG},
    names::metric,
    workflow_results::iterations,
};

/// A larger fraction of dropped iterations always counts.
const MAX_IGNORED_RATIO: f64 = 0.01;
/// From this fraction, a load is not the planned one even if a pause of the load generator explains the drops.
const MAX_EXPLAINED_RATIO: f64 = 0.1;
/// Any phase may drop this many arrivals at its end, or those of [`MIN_LAG`] if they are more.
const LAST_ARRIVALS: u64 = 5;

/// The dropped fraction of the iterations in the phases with any of these series. Always below 1.
pub(crate) fn never_sent_ratio(report: &Report, series: &[&Series]) -> f64 {
    dropped_ratio(report, |phase| {
        series.iter().any(|wanted| {
            std::ptr::eq(*wanted, &report.overall)
                || (phase.series.iter())
                    .any(|own| own.name == wanted.name && own.labels == wanted.labels)
        })
    })
}

/// Like [`never_sent_ratio`], for the phases with this workflow.
pub(crate) fn never_started_ratio(report: &Report, workflow: &str) -> f64 {
    // The only phase of a window has no metrics of workflows.
    dropped_ratio(report, |phase| {
        report.phases.len() == 1
            || (phase.metrics.iter()).any(|own| {
                own.name == metric::WORKFLOW_STARTED && own.label(NAME_LABEL) == Some(workflow)
            })
    })
}

fn dropped_ratio(report: &Report, includes: impl Fn(&Phase) -> bool) -> f64 {
    let phases = Vec::from_iter(measured::phases(&report.phases).filter(|phase| includes(phase)));
    let dropped: u64 = phases
        .iter()
        .map(|phase| phase.counter(counter::DROPPED))
        .sum();
    let started: u64 = phases.iter().map(|phase| iterations(phase)).sum();
    let ratio = dropped as f64 / (dropped + started).max(1) as f64;
    let is_saturated = report.load_generator_status() == Some(LoadGeneratorStatus::Saturated);
    let is_ignored = ratio <= MAX_IGNORED_RATIO
        && (is_saturated || phases.iter().all(|phase| has_only_harmless_drops(phase)));
    if is_ignored || started == 0 {
        0.0
    } else {
        ratio
    }
}

/// True if the phase dropped more than 1% of its iterations, and not only at its end or in a brief pause.
pub(crate) fn has_missed_its_load(phase: &Phase) -> bool {
    let dropped = phase.counter(counter::DROPPED);
    let ratio = dropped as f64 / (dropped + iterations(phase)).max(1) as f64;
    ratio > MAX_IGNORED_RATIO && !has_only_harmless_drops(phase)
        || ratio >= MAX_EXPLAINED_RATIO && dropped > LAST_ARRIVALS
}

/// True if the phase dropped only its last few arrivals, or no more than the send lag explains.
fn has_only_harmless_drops(phase: &Phase) -> bool {
    let dropped = phase.counter(counter::DROPPED);
    let ratio = dropped as f64 / (dropped + iterations(phase)).max(1) as f64;
    dropped <= LAST_ARRIVALS
        || ratio * phase.length_ns as f64 / 1e9 <= MIN_LAG.as_secs_f64()
        || GeneratorEffect::from_phases(&[phase])
            .is_some_and(|generator| generator.explains_unsent(ratio))
}
