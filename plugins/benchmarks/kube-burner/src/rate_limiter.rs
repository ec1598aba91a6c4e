//! The rate limiter of a job. As in kube-burner, all requests of a job share one token bucket, across all bulk
//! operations.

use kperf_sdk::benchmark::prelude::*;
use workload::{background_task, bulk_operations, ms};

use crate::{config_file::Job, names::code};

/// Number of operations passed to the host in one call.
const BATCH_SIZE: usize = 64;
/// While a measurement needs polling, operations are queued at most this long before their scheduled time, because a
/// full bulk queue would block the polling.
const MAX_LOOKAHEAD_NS: u64 = 1_000_000_000;
/// Slow rendering of objects causes a warning only if it prolongs a bulk operation by more than this time.
const MAX_RENDERING_DELAY_NS: f64 = 5e8;

/// A token bucket that uses the run's clock.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    interval_ns: f64,
    burst: f64,
    /// When the bucket will be full again if no more tokens are taken.
    full_at_ns: f64,
}

impl RateLimiter {
    /// Uses the job's `qps` and `burst`, or client-go's defaults if they are not set.
    pub(crate) fn for_job(job: &Job) -> Self {
        Self {
            interval_ns: 1e9 / job.effective_qps(),
            burst: job.effective_burst() as f64,
            full_at_ns: 0.0,
        }
    }

    /// Reserves a token. Returns the time from which the token may be used.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive, and exact for a hundred days"
    )]
    fn reserve(&mut self, now_ns: u64) -> u64 {
        let now_ns = now_ns as f64;
        self.full_at_ns = self.full_at_ns.max(now_ns) + self.interval_ns;
        now_ns.max(self.full_at_ns - self.burst * self.interval_ns) as u64
    }

    /// Waits for a token and takes it.
    pub(crate) fn wait(&mut self) -> Result<(), Failure> {
        let at_ns = self.reserve(run::now_ns());
        sleep_until(at_ns)
    }
}

fn sleep_until(at_ns: u64) -> Result<(), Failure> {
    match at_ns.saturating_sub(run::now_ns()) {
        0 => Ok(()),
        remaining_ns => background_task::sleep(ms(remaining_ns)),
    }
}

/// A rate-limited bulk operation. It appears as one phase in the report.
///
/// The background task, if one is set, polls a measurement. It runs only when this plugin calls it or sleeps.
pub(crate) struct PacedBulk {
    name: String,
    bulk: Bulk,
    total: u64,
    pushed: u64,
    batch: Vec<Operation>,
    first_push_ns: Option<u64>,
    last_scheduled_ns: u64,
    /// The time that the caller has spent on rendering the objects.
    pub(crate) rendering_ns: u64,
}

impl PacedBulk {
    /// `total` is used only to display progress.
    pub(crate) fn new(name: String, total: u64) -> Self {
        Self {
            bulk: Bulk::new(&BulkOptions::scheduled(&name)),
            name,
            total,
            pushed: 0,
            batch: Vec::new(),
            first_push_ns: None,
            last_scheduled_ns: 0,
            rendering_ns: 0,
        }
    }

    pub(crate) fn push(
        &mut self,
        limiter: &mut RateLimiter,
        operation: Operation,
    ) -> Result<(), Failure> {
        self.batch.push(operation);
        if self.batch.len() < BATCH_SIZE {
            return Ok(());
        }
        self.flush(limiter)
    }

    fn flush(&mut self, limiter: &mut RateLimiter) -> Result<(), Failure> {
        let operations = std::mem::take(&mut self.batch);
        if operations.is_empty() {
            return Ok(());
        }
        if background_task::is_set() {
            background_task::run_task();
            sleep_until(self.last_scheduled_ns.saturating_sub(MAX_LOOKAHEAD_NS))?;
        }
        // Take the tokens now, not earlier: rendering the batch took time.
        let now_ns = run::now_ns();
        let first_push_ns = *self.first_push_ns.get_or_insert(now_ns);
        let actions: Vec<Action> = operations
            .into_iter()
            .map(|operation| {
                self.last_scheduled_ns = limiter.reserve(now_ns);
                Action::of(operation).at_ns(self.last_scheduled_ns.saturating_sub(first_push_ns))
            })
            .collect();
        self.bulk.push(&actions)?;
        self.pushed += actions.len() as u64;
        run::progress(&self.name, self.pushed, self.total);
        Ok(())
    }

    pub(crate) fn wait_until_dispatched(
        &mut self,
        limiter: &mut RateLimiter,
    ) -> Result<(), Failure> {
        self.flush(limiter)?;
        sleep_until(self.last_scheduled_ns)
    }

    /// Waits for all operations. Also returns a message if any of them failed.
    pub(crate) fn finish(
        mut self,
        limiter: &mut RateLimiter,
    ) -> Result<(BulkOutcome, Option<String>), Failure> {
        self.flush(limiter)?;
        if background_task::is_set() {
            // Finish the bulk operation even after an interruption, so that it appears in the report.
            sleep_until(self.last_scheduled_ns).ok();
        }
        let outcome = self.bulk.finish()?;
        // Rendering delays the operations if it takes longer than the rate limit allows for them. The host cannot detect
        // this delay, because an operation is scheduled only once it is rendered.
        let allowed_ns = self.pushed as f64 * limiter.interval_ns;
        let delay_ns = self.rendering_ns as f64 - allowed_ns;
        let is_mostly_rendering = self.rendering_ns > outcome.length_ns / 2;
        if delay_ns > MAX_RENDERING_DELAY_NS && is_mostly_rendering {
            let message = format!(
                "{}: the load generator rendered only {:.0} objects per second, which is below `qps`; lower `qps`, or use a faster or idle machine",
                self.name,
                self.pushed as f64 * 1e9 / self.rendering_ns as f64
            );
            findings::warning(code::SELF_CHECK_BULK_RATE, &message);
        }
        let failures = bulk_operations::failure_message(&self.name, &outcome);
        Ok((outcome, failures))
    }
}

#[cfg(test)]
mod tests;
