//! Counts the creations of the objects of a distribution, and of their owners.

use kperf_formats::missing_samples::{Creations, TrackedResource, leads_to};
use kperf_results::report_builder::MeasuredPhase;

/// Benchmarks tolerate objects that already exist.
const ALREADY_EXISTS: &str = "http/409";

pub(super) fn count(phases: &[MeasuredPhase], tracked: &TrackedResource) -> Creations {
    let requests = phases
        .iter()
        .map(|phase| &phase.report)
        .filter(|phase| phase.is_bulk() && phase.start_unix_us >= tracked.since_unix_us)
        .flat_map(|phase| &phase.series)
        .filter(|series| {
            let path = series.name.strip_prefix("POST ");
            path.and_then(|path| path.rsplit('/').next())
                .is_some_and(|plural| leads_to(plural, &tracked.plural))
        });
    let mut creations = Creations::default();
    for series in requests {
        creations.succeeded += series.succeeded;
        let tolerated = series.errors.get(ALREADY_EXISTS).copied().unwrap_or(0);
        creations.failed += series.failed.saturating_sub(tolerated);
    }
    creations
}
