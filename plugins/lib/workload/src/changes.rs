//! Changes of many objects at a pace.

use kperf_sdk::benchmark::prelude::*;

/// Operations handed over in one call.
const BATCH: usize = 64;
/// Maximum number of operations at once in a bulk without a pace.
const IN_FLIGHT: u32 = 50;

/// A token bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pace {
    /// Objects a second; above 0.
    pub per_sec: f64,
    /// Objects that may be due at once; at least 1.
    pub burst: u64,
}

/// A bulk at a pace; without one, as fast as the server takes it.
pub fn bulk(name: impl Into<String>, pace: Option<Pace>) -> Bulk {
    match pace {
        Some(pace) => Bulk::new(
            &BulkOptions::rate(name, pace.per_sec)
                .burst(u32::try_from(pace.burst).unwrap_or(u32::MAX)),
        ),
        None => Bulk::new(&BulkOptions::unpaced(name, IN_FLIGHT)),
    }
}

/// Runs operations at a pace. `total` only serves to show progress.
pub fn all(
    what: &str,
    pace: Option<Pace>,
    total: u64,
    operations: impl IntoIterator<Item = Result<Operation, Failure>>,
) -> Result<BulkOutcome, Failure> {
    let bulk = bulk(what, pace);
    let mut batch = Vec::with_capacity(BATCH);
    let mut pushed = 0;
    for operation in operations {
        batch.push(Action::of(operation?));
        pushed += 1;
        if batch.len() == BATCH {
            bulk.push(&std::mem::take(&mut batch))?;
            run::progress(what, pushed, total);
        }
    }
    if !batch.is_empty() {
        bulk.push(&batch)?;
        run::progress(what, pushed, total);
    }
    bulk.finish()
}

/// A sentence about failed operations; none if all succeeded.
pub fn failures(what: &str, outcome: &BulkOutcome) -> Option<String> {
    let all = outcome.succeeded + outcome.failed;
    let why = outcome.messages.first().map_or("", String::as_str);
    (outcome.failed > 0).then(|| format!("{what}: {} of {all} failed: {why}", outcome.failed))
}

/// Number of failures of a class, such as `http/500` or `already-exists`.
pub fn errors_of(outcome: &BulkOutcome, class: &str) -> u64 {
    let errors = outcome.errors.iter().filter(|one| one.key == class);
    errors.filter_map(|one| one.value.parse::<u64>().ok()).sum()
}
