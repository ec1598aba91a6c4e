//! Predicts whether the watches that are held for a whole phase start too late, because they only get their share of the rate.

use kperf_engine::request::{ExchangeKind, Source};
use kperf_generator::SharedInstances;
use tracing::subscriber::NoSubscriber;

use super::{
    PreparedPhase,
    watch_stream_usage::{BATCH_SIZE, MAX_REQUESTS, open_sample},
};

/// The part of a phase in which all of its held watches should start.
const MAX_START_RATIO: f64 = 0.2;

pub(super) fn warning(phase: &PreparedPhase) -> Option<String> {
    let config = &phase.config;
    if phase.generators.len() < 2 || !config.pacing.is_open_loop() {
        return None;
    }
    let seconds_of = |index: f64| Some(config.pacing.time_of_ns(index)? as f64 / 1e9);
    let by_total = config.total.and_then(|total| seconds_of(total as f64));
    let by_duration = config.duration.map(|duration| duration.as_secs_f64());
    let length = by_total.into_iter().chain(by_duration).reduce(f64::min)?;
    let shares = phase.generators.iter().map(|entry| f64::from(entry.shares));
    let (total_shares, mut instances) = (shares.sum::<f64>(), SharedInstances::default());
    let mut entries = phase.generators.iter().filter(|entry| entry.shares > 0);
    entries.find_map(|entry| {
        // The generator's messages would repeat those of the run.
        let watches = tracing::subscriber::with_default(NoSubscriber::new(), || {
            count_held_watches(&mut *open_sample(entry, &mut instances)?)
        })?;
        let last_start = seconds_of((watches - 1) as f64 * total_shares / f64::from(entry.shares));
        last_start.is_none_or(|seconds| seconds > length * MAX_START_RATIO).then(|| {
            format!(
                "{}: its {watches} held watches start at their share of the rate, so many will be missing for much of the load; \
                 raise their `shares`, which stop counting once all have started",
                config.name
            )
        })
    })
}

/// Returns `None` unless the source has a limited number of watches for the whole phase, and no other requests.
fn count_held_watches(source: &mut dyn Source) -> Option<u64> {
    let mut kinds = source.templates().iter().map(|template| template.kind);
    if !kinds.all(ExchangeKind::is_whole_phase_watch) {
        return None;
    }
    let mut count = 0;
    while count < MAX_REQUESTS {
        let batch = source.next(BATCH_SIZE).ok()?;
        count += u64::from(batch.count);
        if batch.done || batch.count == 0 {
            return (count > 0).then_some(count);
        }
    }
    None
}
