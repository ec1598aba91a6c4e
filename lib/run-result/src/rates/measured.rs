//! Separates the measured work of a report from its set-up, which counts towards no total, rate or cost.

use std::collections::BTreeSet;

use kperf_report::{Phase, Report, Series};

use crate::{Step, is_benchmark};

/// Setting of a phase that created objects of the run's `setup`.
pub const SETUP: &str = "setup";

pub fn is_setup(phase: &Phase) -> bool {
    phase.setting(SETUP).is_some()
}

/// Returns the phases without those of the set-up.
pub fn phases<'a>(all: impl IntoIterator<Item = &'a Phase>) -> impl Iterator<Item = &'a Phase> {
    all.into_iter().filter(|phase| !is_setup(phase))
}

/// Returns whether the default views list the phase. They omit a benchmark's unmeasured phases, unless a request has failed.
pub fn is_listed(report: &Report, phase: &Phase) -> bool {
    !is_setup(phase) || phase.overall.failed > 0 || !is_benchmark(report)
}

/// Splits off the unmeasured phases at the start of the run, which share one row in a table of phases. Later unmeasured
/// phases, such as deletions, keep their names, and so do the steps of a search.
pub fn split_setup(report: &Report) -> (&[Phase], &[Phase]) {
    let steps = Step::from_report(report);
    let is_step = |phase: &Phase| steps.iter().any(|step| step.name == phase.name);
    let setup = report
        .phases
        .iter()
        .take_while(|phase| is_setup(phase) && !is_step(phase));
    report.phases.split_at(setup.count())
}

/// Returns true if each measured phase has a series of its own, so that a table of the series would repeat the table of
/// the phases.
pub fn has_one_series_per_phase(report: &Report) -> bool {
    report.phases.len() > 1
        && phases(&report.phases).all(|phase| phase.series.len() == 1)
        && phases(&report.phases).count() == series(report).count()
}

/// Returns the numbers of sent and of failed requests.
pub fn request_counts(phases: &[Phase]) -> [u64; 2] {
    phases.iter().fold([0, 0], |[sent, failed], phase| {
        [
            sent.saturating_add(phase.overall.sent),
            failed.saturating_add(phase.overall.failed),
        ]
    })
}

/// Returns the series of the run without those that only the set-up has.
pub fn series(report: &Report) -> impl Iterator<Item = &Series> {
    let of_setup: BTreeSet<&str> = setup_series(&Vec::from_iter(&report.phases))
        .map(|series| series.name.as_str())
        .collect();
    report
        .series
        .iter()
        .filter(move |series| !of_setup.contains(series.name.as_str()))
}

/// Returns the series of the set-up's phases, except those whose name also occurs in a measured phase.
pub fn setup_series<'a>(all: &[&'a Phase]) -> impl Iterator<Item = &'a Series> + use<'a> {
    let (setup, measured): (Vec<&Phase>, Vec<&Phase>) =
        all.iter().partition(|phase| is_setup(phase));
    let measured_names: BTreeSet<&str> = measured
        .into_iter()
        .flat_map(|phase| &phase.series)
        .map(|series| series.name.as_str())
        .collect();
    setup
        .into_iter()
        .flat_map(|phase| &phase.series)
        .filter(move |series| !measured_names.contains(series.name.as_str()))
}
