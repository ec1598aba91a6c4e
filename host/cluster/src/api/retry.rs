//! Retry policy: which failures are retried, and with what backoff.

use std::time::Duration;

use kperf_load::Stop;

use super::failure::{ApiFailure, Code};

/// Takes 1.5 to 3 s with the default backoff.
const BRIEF_RETRIES: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryLimits {
    /// Maximum number of attempts after the first.
    pub retries: u32,
    /// The delay before the first retry; doubled for each further retry.
    pub first: Duration,
    /// The maximum delay, unless the server's `Retry-After` is longer.
    pub longest: Duration,
    /// The longest `Retry-After` that is honoured. If the server requests a longer delay, the call is not retried.
    pub longest_asked: Duration,
    /// Retries after a 5xx without `Retry-After`, and after a transient rejection by admission.
    pub transient_retries: u32,
    /// Transient retries end this long after the first failure, because each attempt may take a minute.
    pub transient_window: Duration,
    /// Retries after a 401, which may be an expired token or an API server that is starting.
    pub unauthorized_retries: u32,
    /// Retries after any other 403.
    pub forbidden_retries: u32,
}

impl Default for RetryLimits {
    fn default() -> Self {
        Self {
            // About 35 seconds: enough for an API server to restart on a busy machine.
            retries: 16,
            first: Duration::from_millis(50),
            longest: Duration::from_secs(5),
            longest_asked: Duration::from_secs(60),
            transient_retries: 0,
            transient_window: Duration::MAX,
            unauthorized_retries: 0,
            forbidden_retries: 0,
        }
    }
}

/// Whether executing a request twice has the same effect as executing it once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeatable {
    Yes,
    /// Retried only if the server cannot have acted on the request.
    No,
}

impl Repeatable {
    pub(crate) fn if_true(condition: bool) -> Self {
        if condition { Self::Yes } else { Self::No }
    }
}

impl RetryLimits {
    /// For the host's own requests, whose results must not be lost.
    pub(crate) fn patient() -> Self {
        let limits = Self::default();
        Self {
            transient_retries: limits.retries,
            ..limits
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

    /// For creating an object in a namespace that the run has just created. Admission may reject the object until
    /// controllers have set up the namespace.
    pub(crate) fn in_new_namespace(self) -> Self {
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

    pub(crate) fn is_retryable(&self, failure: &ApiFailure, repeatable: Repeatable) -> bool {
        self.max_retries(failure, repeatable) > 0
    }

    fn max_retries(&self, failure: &ApiFailure, repeatable: Repeatable) -> u32 {
        match failure.code {
            // The server rejected the request without executing it, so any verb can be retried.
            Code::Throttled => self.retries,
            Code::Forbidden | Code::Conflict if failure.is_transient => self.transient_retries,
            Code::Forbidden => self.forbidden_retries,
            Code::Unauthorized => self.unauthorized_retries,
            // etcd stays read-only until an administrator frees space. The `Status` has no field for this cause.
            Code::Failed if failure.message.contains("database space exceeded") => 0,
            Code::Unreachable | Code::Timeout | Code::Failed
                if failure.code_allows_repeat()
                    && (repeatable == Repeatable::Yes || !failure.may_have_happened) =>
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
    pub(crate) fn wait(
        &self,
        failure: &ApiFailure,
        repeatable: Repeatable,
        retry: u32,
        draw: f64,
    ) -> Option<Duration> {
        let asked = failure.retry_after;
        if retry > self.retries.min(self.max_retries(failure, repeatable))
            || asked.is_some_and(|asked| asked > self.longest_asked)
        {
            return None;
        }
        let doubled = self.first.saturating_mul(1 << (retry - 1).min(20));
        let own = doubled.min(self.longest);
        // Randomise half of the delay, so that calls that failed together do not retry together.
        let own = own.mul_f64(0.5 + 0.5 * draw.clamp(0.0, 1.0));
        Some(own.max(asked.unwrap_or_default()))
    }
}

/// Returns whether an idempotent call should be retried after this failure.
pub fn may_pass(failure: &ApiFailure) -> bool {
    RetryLimits::patient()
        .wait(failure, Repeatable::Yes, 1, 0.0)
        .is_some()
}

impl ApiFailure {
    /// Returns false for a malformed or unexpected response, which a retry would not fix.
    fn code_allows_repeat(&self) -> bool {
        self.code != Code::Failed || self.status >= 500
    }
}

#[derive(Debug)]
pub(crate) struct Tried<T> {
    pub(crate) result: Result<T, ApiFailure>,
    pub(crate) retries: u32,
    /// Whether the server may have executed a failed attempt before the last one.
    pub(crate) may_have_happened: bool,
}

impl<T> Tried<T> {
    /// The outcome of an abandoned call, whose effect on the server is unknown.
    pub(crate) fn interrupted() -> Self {
        Self {
            result: Err(ApiFailure::interrupted()),
            retries: 0,
            may_have_happened: true,
        }
    }
}

/// Retries until the call succeeds, the failure is not retryable, or the run is stopped.
pub(crate) async fn with_retries<T, F>(
    limits: &RetryLimits,
    repeatable: Repeatable,
    stop: &Stop,
    on_retry: impl Fn(&ApiFailure),
    mut call: impl FnMut() -> F,
) -> Tried<T>
where
    F: Future<Output = Result<T, ApiFailure>>,
{
    let mut tried = Tried {
        result: call().await,
        retries: 0,
        may_have_happened: false,
    };
    let first_failure = tokio::time::Instant::now();
    while let Err(failure) = &tried.result {
        let has_window =
            failure.status != 0 && failure.code != Code::Throttled && failure.retry_after.is_none();
        if has_window && first_failure.elapsed() >= limits.transient_window {
            break;
        }
        let Some(wait) = limits.wait(failure, repeatable, tried.retries + 1, random_share()) else {
            break;
        };
        tokio::select! {
            biased;
            () = stop.stopped() => break,
            () = tokio::time::sleep(wait) => {}
        }
        on_retry(failure);
        tried.may_have_happened |= failure.may_have_happened;
        tried.retries += 1;
        tried.result = call().await;
    }
    tried
}

/// Returns a random number from 0 to 1. It is not seeded, because it is only used for jitter.
pub(crate) fn random_share() -> f64 {
    use std::hash::{BuildHasher as _, RandomState};
    let bits = RandomState::new().hash_one(0u8) >> 11;
    bits as f64 / (1u64 << 53) as f64
}

#[cfg(test)]
mod tests;
