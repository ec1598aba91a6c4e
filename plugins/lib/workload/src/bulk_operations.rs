//! Rate-limited bulk operations on objects.

use kperf_sdk::benchmark::prelude::*;

/// The maximum number of operations, and of their bytes, passed to the host in one call.
const BATCH_SIZE: usize = 64;
const MAX_BATCH_BYTES: usize = 4 << 20;
/// Maximum number of concurrent operations in a bulk without a rate limit.
const MAX_IN_FLIGHT: u32 = 50;

/// A token-bucket rate limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateLimit {
    /// Objects per second; greater than 0.
    pub per_sec: f64,
    /// Burst size; at least 1.
    pub burst: u64,
}

/// Returns the options of a bulk operation. Without a rate limit, it runs as fast as the server allows.
pub fn options(name: &str, rate_limit: Option<RateLimit>) -> BulkOptions {
    match rate_limit {
        Some(rate_limit) => BulkOptions::rate(name, rate_limit.per_sec)
            .burst(u32::try_from(rate_limit.burst).unwrap_or(u32::MAX)),
        None => BulkOptions::unpaced(name, MAX_IN_FLIGHT),
    }
}

/// Pushes all operations, and waits for them. `name` and `total` are only used to report progress.
pub fn run_all(
    bulk: &Bulk,
    name: &str,
    total: u64,
    operations: impl IntoIterator<Item = Result<Operation, Failure>>,
) -> Result<BulkOutcome, Failure> {
    let (mut batch, mut batch_bytes, mut pushed) = (Vec::new(), 0, 0);
    let mut operations = operations.into_iter().peekable();
    while let Some(operation) = operations.next().transpose()? {
        batch_bytes += operation.body.len();
        batch.push(Action::of(operation));
        if batch.len() == BATCH_SIZE || batch_bytes > MAX_BATCH_BYTES || operations.peek().is_none()
        {
            bulk.push(&batch)?;
            pushed += batch.len() as u64;
            (batch, batch_bytes) = (Vec::new(), 0);
            run::progress(name, pushed, total);
        }
    }
    bulk.finish()
}

/// Returns a message about the failed operations, or `None` if all succeeded.
pub fn failure_message(name: &str, outcome: &BulkOutcome) -> Option<String> {
    let total = outcome.succeeded + outcome.failed;
    let reason = outcome.messages.first().map_or("", String::as_str);
    (outcome.failed > 0).then(|| format!("{name}: {} of {total} failed: {reason}", outcome.failed))
}

/// Returns the number of failures in an error class, such as `http/500` or `already-exists`.
pub fn error_count(outcome: &BulkOutcome, class: &str) -> u64 {
    let errors = outcome.errors.iter().filter(|entry| entry.key == class);
    errors
        .filter_map(|entry| entry.value.parse::<u64>().ok())
        .sum()
}
