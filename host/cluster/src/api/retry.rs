//! Retry policy: which failures are retried, and with what backoff.
//!
//! With [`RetryPolicy::for_benchmarks`], failures are retried for these times:
//!
//! - 25 to 50 s, or as `Retry-After` specifies: a 429, a 5xx with `Retry-After`, or no response.
//! - 15 to 30 s: any other 5xx, a 409 from a `ResourceQuota`, and a 403 until a service account or a quota's status exists.
//! - Up to 3 s: a 401, and any other 403 after an outage or with `with_forbidden_retries`.

use std::time::Duration;

use kperf_engine::StopSignal;

use super::{
    backoff::{Backoff, random_fraction, with_jitter},
    default_retry,
    error::{ApiFailure, Code},
};

/// Takes 1.5 to 3 s with the default backoff.
pub(super) const BRIEF_RETRIES: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Maximum number of attempts after the first.
    pub retries: u32,
    /// The delay before the first retry; doubled for each further retry.
    pub initial_backoff: Duration,
    /// The maximum delay, unless the server's `Retry-After` is longer.
    pub max_backoff: Duration,
    /// The longest `Retry-After` that is honoured. If the server requests a longer delay, the call is not retried.
    pub max_retry_after: Duration,
    /// Retries after a 5xx without `Retry-After`, and after a transient rejection by admission.
    pub transient_retries: u32,
    /// Transient retries end this long after the first failure, because each attempt may take a minute.
    pub transient_window: Duration,
    /// Retries of a request without a response end this long after the first failure.
    pub max_outage: Duration,
    /// Retries after a 401, which may be an expired token or an API server that is starting.
    pub unauthorized_retries: u32,
    /// Retries after any other 403.
    pub forbidden_retries: u32,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            // About 35 seconds: enough for an API server to restart on a busy machine.
            retries: 16,
            initial_backoff: Duration::from_millis(50),
            max_backoff: Duration::from_secs(5),
            max_retry_after: Duration::from_secs(60),
            transient_retries: BRIEF_RETRIES,
            transient_window: Duration::MAX,
            max_outage: Duration::MAX,
            unauthorized_retries: 0,
            forbidden_retries: 0,
        }
    }
}

/// Whether executing a request twice has the same effect as executing it once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idempotent {
    Yes,
    /// Retried only if the server cannot have acted on the request.
    No,
}

impl Idempotent {
    pub fn from_bool(condition: bool) -> Self {
        if condition { Self::Yes } else { Self::No }
    }
}

impl RetryPolicy {
    /// For the host's own requests, whose results must not be lost.
    pub(crate) fn for_host() -> Self {
        let defaults = Self::default();
        Self {
            transient_retries: defaults.retries,
            ..defaults
        }
    }

    /// For benchmarks. Transient errors are retried for 15 to 30 s; ClusterLoader2 retries them for 12 s, and kube-burner
    /// until `maxWaitTimeout`.
    pub fn for_benchmarks() -> Self {
        Self {
            transient_retries: 12,
            transient_window: Duration::from_secs(30),
            unauthorized_retries: BRIEF_RETRIES,
            ..Self::default()
        }
    }

    /// For a 403 that may be transient. Admission rejects objects until controllers have set up their new namespace, and a
    /// starting API server denies requests until its RBAC caches have synced.
    pub(crate) fn with_forbidden_retries(self) -> Self {
        Self {
            forbidden_retries: self.transient_retries.min(BRIEF_RETRIES),
            ..self
        }
    }

    /// For a kind of request that has already exhausted its retries. The error is probably permanent, so thousands of
    /// objects should not each go through the full backoff.
    pub(crate) fn after_exhaustion(self) -> Self {
        Self {
            transient_retries: self.transient_retries.min(1),
            unauthorized_retries: 0,
            forbidden_retries: 0,
            ..self
        }
    }

    pub(crate) fn is_retryable(&self, failure: &ApiFailure, idempotent: Idempotent) -> bool {
        self.max_retries(failure, idempotent) > 0
    }

    fn max_retries(&self, failure: &ApiFailure, idempotent: Idempotent) -> u32 {
        match failure.code {
            // The server rejected the request without executing it, so any verb can be retried.
            Code::Throttled => self.retries,
            Code::Forbidden | Code::Conflict if failure.is_transient => self.transient_retries,
            Code::Forbidden => self.forbidden_retries,
            Code::Unauthorized => self.unauthorized_retries,
            // etcd stays read-only until an administrator frees space. The `Status` has no field for this cause.
            Code::Failed if failure.message.contains("database space exceeded") => 0,
            Code::Unreachable | Code::Timeout | Code::Failed
                if failure.code_allows_retry()
                    && (idempotent == Idempotent::Yes || !failure.may_have_executed) =>
            {
                if failure.status == 0 || failure.retry_after.is_some() {
                    self.retries
                } else {
                    self.transient_retries
                }
            }
            _ => 0,
        }
    }

    /// Returns the delay before retry number `retry` (starting at 1), or `None` if the call must not be retried.
    /// `jitter` is a random number from 0 to 1.
    pub(crate) fn backoff(
        &self,
        failure: &ApiFailure,
        idempotent: Idempotent,
        retry: u32,
        jitter: f64,
    ) -> Option<Duration> {
        let retry_after = failure.retry_after;
        if retry > self.retries.min(self.max_retries(failure, idempotent))
            || retry_after.is_some_and(|retry_after| retry_after > self.max_retry_after)
        {
            return None;
        }
        let delay = Backoff::new(self.initial_backoff, self.max_backoff).delay_after(retry);
        Some(with_jitter(delay, jitter).max(retry_after.unwrap_or_default()))
    }
}

/// Returns whether an idempotent call should be retried after this failure.
pub fn is_retryable(failure: &ApiFailure) -> bool {
    let (first_retry, no_jitter) = (1, 0.0);
    RetryPolicy::for_host()
        .backoff(failure, Idempotent::Yes, first_retry, no_jitter)
        .is_some()
}

impl ApiFailure {
    /// Returns false for a malformed or unexpected response, which a retry would not fix.
    fn code_allows_retry(&self) -> bool {
        self.code != Code::Failed || self.status >= 500
    }
}

#[derive(Debug)]
pub(crate) struct RetryOutcome<T> {
    pub(crate) result: Result<T, ApiFailure>,
    pub(crate) retries: u32,
    /// Whether the server may have executed a failed attempt before the last one.
    pub(crate) may_have_executed: bool,
}

impl<T> RetryOutcome<T> {
    /// The outcome of an abandoned call, whose effect on the server is unknown.
    pub(crate) fn interrupted() -> Self {
        Self {
            result: Err(ApiFailure::interrupted()),
            retries: 0,
            may_have_executed: true,
        }
    }
}

/// Retries until the call succeeds, the failure is not retryable, or the run is stopped. A failure whose retry the stop
/// prevents gets the code `Interrupted`, because it is not why the call failed. It keeps its class and its message.
pub(crate) async fn with_retries<T, F>(
    policy: &RetryPolicy,
    idempotent: Idempotent,
    stop: &StopSignal,
    on_retry: impl Fn(&ApiFailure),
    mut call: impl FnMut() -> F,
) -> RetryOutcome<T>
where
    F: Future<Output = Result<T, ApiFailure>>,
{
    let mut outcome = RetryOutcome {
        result: default_retry::disabled(call()).await,
        retries: 0,
        may_have_executed: false,
    };
    let mut first_failure = tokio::time::Instant::now();
    let (mut policy, mut retries_before_recovery) = (*policy, 0);
    let mut was_unreachable = false;
    while let Err(failure) = &mut outcome.result {
        // The first responses after an outage may come from a server that is starting. So the retry count and the window
        // start again, and a 403 is retried too. This happens only after the first outage.
        let has_response = failure.status != 0;
        if was_unreachable && has_response && retries_before_recovery == 0 {
            policy = policy.with_forbidden_retries();
            retries_before_recovery = outcome.retries;
            first_failure = tokio::time::Instant::now();
        }
        was_unreachable = failure.code == Code::Unreachable;
        let window = if !has_response {
            policy.max_outage
        } else if failure.code == Code::Throttled || failure.retry_after.is_some() {
            Duration::MAX
        } else {
            policy.transient_window
        };
        if first_failure.elapsed() >= window {
            break;
        }
        let retry = outcome.retries - retries_before_recovery + 1;
        let Some(delay) = policy.backoff(failure, idempotent, retry, random_fraction()) else {
            break;
        };
        tokio::select! {
            biased;
            () = stop.stopped() => {
                failure.code = Code::Interrupted;
                break;
            }
            () = tokio::time::sleep(delay) => {}
        }
        on_retry(failure);
        outcome.may_have_executed |= failure.may_have_executed;
        outcome.retries += 1;
        outcome.result = default_retry::disabled(call()).await;
    }
    outcome
}

#[cfg(test)]
mod tests;
