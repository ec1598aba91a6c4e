//! The retries that every request outside a measurement gets, unless its caller has its own [`RetryPolicy`].
//!
//! The retries are part of sending a request, so that no caller can forget them.
//! A 429, or a response with `Retry-After`, is retried 10 times. Any other 5xx is retried for about 3 s.

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use tokio::time::Instant;

use super::{
    backoff::{random_fraction, retry_with},
    error::{ApiFailure, Code},
    retry::{BRIEF_RETRIES, Idempotent, RetryPolicy},
};

/// The same as in client-go.
const THROTTLED_RETRIES: u32 = 10;
const MAX_DURATION: Duration = Duration::from_secs(60);

tokio::task_local! {
    static DEADLINE: Instant;
}

/// Runs `work`, whose default retries do not start after `deadline`. A caller with a timeout then receives the server's
/// error instead of the timeout.
pub(crate) fn until<F: Future>(deadline: Instant, work: F) -> impl Future<Output = F::Output> {
    DEADLINE.scope(effective_deadline(deadline), work)
}

/// Runs `work` without default retries, because the caller retries it or needs the result of each attempt.
pub(crate) fn disabled<F: Future>(work: F) -> impl Future<Output = F::Output> {
    until(Instant::now(), work)
}

fn effective_deadline(deadline: Instant) -> Instant {
    DEADLINE
        .try_with(|outer| deadline.min(*outer))
        .unwrap_or(deadline)
}

/// Repeats `call` while `failure_of` finds a transient failure in its result.
pub async fn retry_transient<F: Future>(
    idempotent: Idempotent,
    call: impl FnMut() -> F,
    failure_of: impl Fn(&F::Output) -> Option<ApiFailure>,
) -> F::Output {
    let deadline = effective_deadline(Instant::now() + MAX_DURATION);
    retry_with(call, move |result, retry| {
        let delay = backoff(&failure_of(result)?, idempotent, retry)
            .filter(|delay| Instant::now() + *delay < deadline)?;
        tracing::debug!(retry, ?delay, "retrying after a transient error");
        Some(delay)
    })
    .await
}

/// Classifies the response of any HTTP server for [`retry_transient`].
pub fn transient_status(status: StatusCode, headers: &HeaderMap) -> Option<ApiFailure> {
    let status = status.as_u16();
    matches!(status, 429 | 500 | 502..=504)
        .then(|| ApiFailure::from_response("", status, headers, &[]))
}

fn backoff(failure: &ApiFailure, idempotent: Idempotent, retry: u32) -> Option<Duration> {
    let retries = match failure.code {
        // A wrong address or certificate must fail at once, and a client-side timeout has already taken long.
        Code::Unreachable if !failure.may_have_executed => 0,
        Code::Timeout if failure.status == 0 => 0,
        Code::Throttled => THROTTLED_RETRIES,
        _ if failure.retry_after.is_some() => THROTTLED_RETRIES,
        _ => BRIEF_RETRIES,
    };
    let policy = RetryPolicy {
        retries,
        ..RetryPolicy::default()
    };
    policy.backoff(failure, idempotent, retry, random_fraction())
}
