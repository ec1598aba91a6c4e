//! Rate-limited bulk operations on objects.

use kperf_sdk::benchmark::prelude::*;

/// Number of operations passed to the host in one call.
const BATCH: usize = 64;
/// Maximum number of concurrent operations in a bulk without a rate limit.
const IN_FLIGHT: u32 = 50;

/// A token-bucket rate limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pace {
    /// Objects per second; greater than 0.
    pub per_sec: f64,
    /// Burst size; at least 1.
    pub burst: u64,
}

/// Creates a bulk operation with a rate limit. Without a limit, it runs as fast as the server allows.
pub fn bulk(name: impl Into<String>, pace: Option<Pace>) -> Bulk {
    match pace {
        Some(pace) => Bulk::new(
            &BulkOptions::rate(name, pace.per_sec)
                .burst(u32::try_from(pace.burst).unwrap_or(u32::MAX)),
        ),
        None => Bulk::new(&BulkOptions::unpaced(name, IN_FLIGHT)),
    }
}

/// Runs all operations at the given rate. `total` is only used to report progress.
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

/// Returns a message about the failed operations, or `None` if all succeeded.
pub fn failures(what: &str, outcome: &BulkOutcome) -> Option<String> {
    let all = outcome.succeeded + outcome.failed;
    let why = outcome.messages.first().map_or("", String::as_str);
    (outcome.failed > 0).then(|| format!("{what}: {} of {all} failed: {why}", outcome.failed))
}

/// Returns the number of failures in an error class, such as `http/500` or `already-exists`.
pub fn errors_of(outcome: &BulkOutcome, class: &str) -> u64 {
    let errors = outcome.errors.iter().filter(|one| one.key == class);
    errors.filter_map(|one| one.value.parse::<u64>().ok()).sum()
}
