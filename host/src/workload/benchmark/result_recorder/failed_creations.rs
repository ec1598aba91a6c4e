//! Estimates how many objects a distribution lacks because their creation, or that of their owner, failed.

use kperf_formats::missing_samples::TrackedResource;
use kperf_results::report_builder::MeasuredPhase;

/// The resources whose objects are often created by a controller.
const CHILDREN: [&str; 2] = ["pods", "virtualmachineinstances"];
const OWNERS: [&str; 9] = [
    "daemonsets",
    "deployments",
    "jobs",
    "replicasets",
    "replicationcontrollers",
    "statefulsets",
    "virtualmachineinstancereplicasets",
    "virtualmachineinstances",
    "virtualmachines",
];
/// Benchmarks tolerate objects that already exist.
const ALREADY_EXISTS: &str = "http/409";

/// `existing` is the number of objects that the distribution covers. A failed creation is assumed to stand for as many
/// objects as a successful creation.
pub(super) fn count(phases: &[MeasuredPhase], tracked: &TrackedResource, existing: u64) -> u64 {
    let creates_tracked_objects = |plural: &str| {
        plural == tracked.plural || CHILDREN.contains(&&*tracked.plural) && OWNERS.contains(&plural)
    };
    let creations = phases
        .iter()
        .map(|phase| &phase.report)
        .filter(|phase| phase.is_bulk() && phase.start_unix_us >= tracked.since_unix_us)
        .flat_map(|phase| &phase.series)
        .filter(|series| {
            let path = series.name.strip_prefix("POST ");
            path.and_then(|path| path.rsplit('/').next())
                .is_some_and(creates_tracked_objects)
        });
    let (mut succeeded, mut failed) = (0, 0);
    for series in creations {
        succeeded += series.succeeded;
        let tolerated = series.errors.get(ALREADY_EXISTS).copied().unwrap_or(0);
        failed += series.failed.saturating_sub(tolerated);
    }
    match succeeded {
        0 => failed,
        _ => failed.saturating_mul(existing).div_ceil(succeeded),
    }
}
