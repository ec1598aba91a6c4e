//! Migrates a stored report to the current revision. Only this module knows what earlier releases wrote.
//!
//! To add a revision, increment [`REVISION`] and append its step to [`STEPS`].

pub(crate) mod revision_1;
pub(super) mod revision_2;

use kperf_report::{REVISION, Report};

/// The step at index N migrates a report from revision N to revision N + 1.
const STEPS: [fn(&mut Report); REVISION as usize] = [revision_1::migrate, revision_2::migrate];

/// The report must not have a later revision than [`REVISION`].
pub(super) fn migrate(report: &mut Report) {
    let has_revision = report.revision > 0;
    migrate_measurements(report);
    // Today's rules derive the result, so they need the measurements of the current revision.
    if !has_revision {
        revision_1::correct_result(report);
    }
}

/// Migrates everything except the result, for a caller that concludes the report afterwards.
pub fn migrate_measurements(report: &mut Report) {
    for step in STEPS.iter().skip(report.revision as usize) {
        step(report);
        report.revision += 1;
    }
}
