//! Rate-limited bulk operations on objects.

use kperf_formats::report_names::{MEASUREMENT_START_DOCUMENT, UNMEASURED_BULK_DOCUMENT};
use kperf_sdk::benchmark::prelude::*;

/// Number of operations passed to the host in one call.
const BATCH_SIZE: usize = 64;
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

/// Marks the next bulk with this name as set-up or cleanup. Its phase is reported, but counts towards no total and no
/// threshold.
pub fn exclude_from_totals(name: &str) {
    run::report_document(UNMEASURED_BULK_DOCUMENT, &[], name);
}

/// Marks the plugin's activity until its next load or bulk as set-up or cleanup.
pub fn start_unmeasured_work() {
    exclude_from_totals("");
}

/// Ends the set-up. The host may scrape its baselines now, which would otherwise delay the first bulk.
pub fn start_measurement() {
    run::report_document(MEASUREMENT_START_DOCUMENT, &[], "");
}

/// Creates a bulk operation with a rate limit. Without a limit, it runs as fast as the server allows.
pub fn bulk(name: impl Into<String>, rate_limit: Option<RateLimit>) -> Bulk {
    match rate_limit {
        Some(rate_limit) => Bulk::new(
            &BulkOptions::rate(name, rate_limit.per_sec)
                .burst(u32::try_from(rate_limit.burst).unwrap_or(u32::MAX)),
        ),
        None => Bulk::new(&BulkOptions::unpaced(name, MAX_IN_FLIGHT)),
    }
}

/// Runs all operations at the given rate. `total` is only used to report progress.
pub fn run_all(
    name: &str,
    rate_limit: Option<RateLimit>,
    total: u64,
    operations: impl IntoIterator<Item = Result<Operation, Failure>>,
) -> Result<BulkOutcome, Failure> {
    let bulk = bulk(name, rate_limit);
    let mut batch = Vec::with_capacity(BATCH_SIZE);
    let mut pushed = 0;
    for operation in operations {
        batch.push(Action::of(operation?));
        pushed += 1;
        if batch.len() == BATCH_SIZE {
            bulk.push(&std::mem::take(&mut batch))?;
            run::progress(name, pushed, total);
        }
    }
    if !batch.is_empty() {
        bulk.push(&batch)?;
        run::progress(name, pushed, total);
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
