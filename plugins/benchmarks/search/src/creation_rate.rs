//! The checks that steps which create objects share: whether the creates were permitted, and kept their rate.

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;

/// With fewer objects, percentiles are mostly noise.
pub(crate) const MIN_OBJECTS: f64 = 20.0;
/// A step fails if more than this fraction of the objects is created late.
const MAX_LATE_RATIO: f64 = 0.05;
/// A step also fails if creating the objects overruns the planned duration by more than this fraction, plus an
/// allowance for the last object. The allowance is a multiple of the baseline create latency plus a fixed margin.
const MAX_OVERRUN_RATIO: f64 = 0.02;
const LAST_OBJECT_LATENCY_FACTOR: f64 = 1.5;
const LAST_OBJECT_MARGIN_SECONDS: f64 = 0.05;

pub(crate) struct CreationRate {
    /// `pod` or `object`.
    noun: &'static str,
    /// The lowest median create latency of any step so far.
    baseline_seconds: Cell<f64>,
}

impl CreationRate {
    pub(crate) fn new(noun: &'static str) -> Self {
        Self {
            noun,
            baseline_seconds: Cell::new(f64::INFINITY),
        }
    }

    /// Returns a failure if the creates did not keep `rate`. `median_seconds` is their median latency.
    pub(crate) fn check(
        &self,
        created: &BulkOutcome,
        rate: f64,
        median_seconds: Option<f64>,
    ) -> Option<String> {
        let (noun, count) = (self.noun, created.actions);
        let baseline = self
            .baseline_seconds
            .get()
            .min(median_seconds.unwrap_or(0.0));
        self.baseline_seconds.set(baseline);
        if created.late as f64 > MAX_LATE_RATIO * count as f64 {
            return Some(format!(
                "{} of {count} {noun}s were created later than scheduled",
                created.late
            ));
        }
        let seconds = created.length_ns as f64 / 1e9;
        let planned = count as f64 / rate * (1.0 + MAX_OVERRUN_RATIO);
        let is_overrun =
            seconds > planned + baseline * LAST_OBJECT_LATENCY_FACTOR + LAST_OBJECT_MARGIN_SECONDS;
        (created.late == 0 && is_overrun).then(|| {
            format!(
                "{noun} creation throughput was only {:.1} {noun}s/s",
                count as f64 / seconds
            )
        })
    }
}

/// Ends the search if a quota, a policy or RBAC denied creates. Such a limit does not depend on the rate.
pub(crate) fn ensure_permitted(created: &BulkOutcome) -> Result<(), Failure> {
    if created.errors.iter().all(|error| error.key != "http/403") {
        return Ok(());
    }
    let first_error = created.messages.first().map_or("", String::as_str);
    let message = format!(
        "creates were forbidden, so the step does not measure a rate; if the cause is a quota, raise it or shorten --step: {first_error}"
    );
    Err(Failure::new("not-measured", message))
}
