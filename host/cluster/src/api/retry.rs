//! When a failed call is worth another try, and how long to wait before it.

use std::time::Duration;

use kperf_load::Stop;

use super::failure::{ApiFailure, Code};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryLimits {
    /// Tries after the first.
    pub retries: u32,
    /// Wait before the first retry; doubled for each further one.
    pub first: Duration,
    /// Longest wait, unless the server asks for more.
    pub longest: Duration,
    /// Longest `Retry-After` that is waited for. If the server asks for more, the call is not retried.
    pub longest_asked: Duration,
    /// Retries after an answer of 5xx even without `Retry-After`: etcd and load balancers give such answers in passing.
    pub after_server_errors: bool,
}

impl Default for RetryLimits {
    fn default() -> Self {
        Self {
            // About 35 seconds: an API server that restarts on a busy machine is back by then.
            retries: 16,
            first: Duration::from_millis(50),
            longest: Duration::from_secs(5),
            longest_asked: Duration::from_secs(60),
            after_server_errors: false,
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
    /// For the host's own work, whose result must not be lost.
    pub(crate) fn patient() -> Self {
        Self {
            after_server_errors: true,
            ..Self::default()
        }
    }

    /// The wait before retry number `retry` (from 1); `None` if there is to be no retry. `draw` is random, from 0 to 1.
    pub(crate) fn wait(
        &self,
        failure: &ApiFailure,
        repeatable: Repeatable,
        retry: u32,
        draw: f64,
    ) -> Option<Duration> {
        if retry > self.retries {
            return None;
        }
        let asked = failure.retry_after;
        if asked.is_some_and(|asked| asked > self.longest_asked) {
            return None;
        }
        let worth_it = match failure.code {
            // The server refused the request before it did anything, whatever the verb.
            Code::Throttled => true,
            Code::Unreachable | Code::Timeout | Code::Failed => {
                let is_unanswered = failure.status == 0;
                (is_unanswered || asked.is_some() || self.after_server_errors)
                    && failure.code_allows_repeat()
                    && (repeatable == Repeatable::Yes || !failure.may_have_happened)
            }
            _ => false,
        };
        worth_it.then(|| {
            let doubled = self.first.saturating_mul(1 << (retry - 1).min(20));
            let own = doubled.min(self.longest);
            // Half fixed, half random, so that calls that failed together do not come back together.
            let own = own.mul_f64(0.5 + 0.5 * draw.clamp(0.0, 1.0));
            own.max(asked.unwrap_or_default())
        })
    }
}

/// True if a call that may be repeated is worth another try.
pub fn may_pass(failure: &ApiFailure) -> bool {
    RetryLimits::patient()
        .wait(failure, Repeatable::Yes, 1, 0.0)
        .is_some()
}

impl ApiFailure {
    /// An answer that makes no sense is not worth another try.
    fn code_allows_repeat(&self) -> bool {
        self.code != Code::Failed || self.status >= 500
    }
}

#[derive(Debug)]
pub(crate) struct Tried<T> {
    pub(crate) result: Result<T, ApiFailure>,
    pub(crate) retries: u32,
    /// True if the server may have acted on a failed try before the last one.
    pub(crate) may_have_happened: bool,
}

impl<T> Tried<T> {
    /// A call that was given up: what the server made of it is not known.
    pub(crate) fn interrupted() -> Self {
        Self {
            result: Err(ApiFailure::interrupted()),
            retries: 0,
            may_have_happened: true,
        }
    }
}

/// Retries until the call succeeds, is not worth another try, or the run is stopped.
pub(crate) async fn with_retries<T, F>(
    limits: &RetryLimits,
    repeatable: Repeatable,
    stop: &Stop,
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
    while let Err(failure) = &tried.result {
        let Some(wait) = limits.wait(failure, repeatable, tried.retries + 1, random_share()) else {
            break;
        };
        tokio::select! {
            biased;
            () = stop.stopped() => break,
            () = tokio::time::sleep(wait) => {}
        }
        tried.may_have_happened |= failure.may_have_happened;
        tried.retries += 1;
        tried.result = call().await;
    }
    tried
}

/// Random, from 0 to 1. Not seeded, as it only spreads retries.
pub(crate) fn random_share() -> f64 {
    use std::hash::{BuildHasher as _, RandomState};
    let bits = RandomState::new().hash_one(0u8) >> 11;
    bits as f64 / (1u64 << 53) as f64
}

#[cfg(test)]
mod tests;
