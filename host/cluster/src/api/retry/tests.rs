use super::*;

fn failure(code: Code, status: u16) -> ApiFailure {
    ApiFailure {
        status,
        may_have_executed: status == 0 || status >= 500,
        ..ApiFailure::new(code, "x")
    }
}

#[test]
fn retry_depends_on_failure_and_idempotency() {
    let policy = RetryPolicy::default();
    let with_retry_after = |mut failure: ApiFailure, seconds| {
        failure.retry_after = Some(Duration::from_secs(seconds));
        failure
    };
    let never_sent = ApiFailure {
        may_have_executed: false,
        ..failure(Code::Unreachable, 0)
    };
    for (name, failure, if_idempotent, if_not_idempotent) in [
        ("429", failure(Code::Throttled, 429), true, true),
        ("500", failure(Code::Failed, 500), true, false),
        (
            "500 + Retry-After",
            with_retry_after(failure(Code::Failed, 500), 1),
            true,
            false,
        ),
        (
            "504 + Retry-After",
            with_retry_after(failure(Code::Timeout, 504), 1),
            true,
            false,
        ),
        (
            "connection lost",
            failure(Code::Unreachable, 0),
            true,
            false,
        ),
        ("never sent", never_sent, true, true),
        ("no response", failure(Code::Timeout, 0), true, false),
        (
            "Retry-After too long",
            with_retry_after(failure(Code::Throttled, 429), 3600),
            false,
            false,
        ),
        ("409", failure(Code::Conflict, 409), false, false),
        ("404", failure(Code::NotFound, 404), false, false),
        ("not JSON", failure(Code::Failed, 0), false, false),
        ("denied", failure(Code::Denied, 0), false, false),
    ] {
        let is_retried = |idempotent| policy.backoff(&failure, idempotent, 1, 0.5).is_some();
        assert_eq!(is_retried(Idempotent::Yes), if_idempotent, "{name}");
        assert_eq!(is_retried(Idempotent::No), if_not_idempotent, "{name}");
    }
}

#[test]
fn retry_backoff_is_exponential_and_capped() {
    let policy = RetryPolicy {
        retries: 10,
        ..RetryPolicy::default()
    };
    let throttled = failure(Code::Throttled, 429);
    let backoff = |retry, jitter| policy.backoff(&throttled, Idempotent::No, retry, jitter);
    assert_eq!(backoff(1, 1.0), Some(Duration::from_millis(50)));
    assert_eq!(backoff(1, 0.0), Some(Duration::from_millis(25)));
    assert_eq!(backoff(3, 1.0), Some(Duration::from_millis(200)));
    assert_eq!(backoff(10, 1.0), Some(Duration::from_secs(5)));
    assert_eq!(backoff(11, 1.0), None);
    let with_retry_after = ApiFailure {
        retry_after: Some(Duration::from_secs(7)),
        ..throttled
    };
    assert_eq!(
        policy.backoff(&with_retry_after, Idempotent::No, 1, 0.3),
        Some(Duration::from_secs(7))
    );
}

#[test]
fn default_retries_outlast_a_server_restart() {
    let policy = RetryPolicy::default();
    let unreachable = failure(Code::Unreachable, 0);
    let min_total: Duration = (1..=policy.retries)
        .filter_map(|retry| policy.backoff(&unreachable, Idempotent::Yes, retry, 0.0))
        .sum();
    assert!(min_total > Duration::from_secs(20), "{min_total:?}");
}

#[tokio::test]
async fn stop_signal_prevents_retries() {
    let stop = StopSignal::new();
    stop.stop();
    let outcome: RetryOutcome<()> = with_retries(
        &RetryPolicy::default(),
        Idempotent::Yes,
        &stop,
        |_| {},
        || async { Err(failure(Code::Throttled, 429)) },
    )
    .await;
    assert_eq!(outcome.retries, 0);
    let failure = outcome.result.unwrap_err();
    assert_eq!((failure.code, failure.status), (Code::Interrupted, 429));
}

#[tokio::test]
async fn counts_retries_until_success() {
    let mut remaining = 3;
    let policy = RetryPolicy {
        initial_backoff: Duration::from_millis(1),
        ..RetryPolicy::default()
    };
    let outcome = with_retries(
        &policy,
        Idempotent::Yes,
        &StopSignal::new(),
        |_| {},
        || {
            remaining -= 1;
            let failed = remaining > 0;
            async move {
                if failed {
                    Err(failure(Code::Unreachable, 0))
                } else {
                    Ok(7)
                }
            }
        },
    )
    .await;
    assert_eq!((outcome.result, outcome.retries), (Ok(7), 2));
    assert!(outcome.may_have_executed);
}

#[test]
fn benchmarks_retry_transient_responses_a_bounded_number_of_times() {
    let quota = r#"{"reason": "Conflict", "details": {"kind": "resourcequotas"}}"#;
    let account = r#"{"message": "pods \"p\" is forbidden: error looking up service account n/default: not found"}"#;
    let full = r#"{"message": "etcdserver: mvcc: database space exceeded"}"#;
    let policy = RetryPolicy::for_benchmarks();
    for (policy, request, status, body, expected) in [
        (policy, "POST /pods", 500, "{}", 12),
        (policy, "POST /pods", 504, "{}", 12),
        (policy, "POST /pods", 409, quota, 12),
        (policy, "POST /pods", 403, account, 12),
        (policy, "POST /pods", 401, "{}", 6),
        (policy, "POST /pods", 403, "{}", 0),
        (policy, "POST /pods", 409, "{}", 0),
        (policy, "POST /pods", 422, "{}", 0),
        (policy, "POST /pods", 500, full, 0),
        (policy, "PUT /resourcequotas/team", 409, quota, 0),
        (policy.with_forbidden_retries(), "POST /pods", 403, "{}", 6),
        (policy.after_exhaustion(), "POST /pods", 500, "{}", 1),
        (policy.after_exhaustion(), "POST /pods", 429, "{}", 16),
    ] {
        let failure =
            ApiFailure::from_response(request, status, &http::HeaderMap::new(), body.as_bytes());
        let delays =
            (1..100).map_while(|retry| policy.backoff(&failure, Idempotent::Yes, retry, 0.5));
        assert_eq!(delays.count(), expected, "{request}: {status} {body}");
    }
}

#[tokio::test]
async fn transient_retries_stop_after_time_window() {
    let policy = RetryPolicy {
        initial_backoff: Duration::ZERO,
        transient_window: Duration::from_millis(10),
        ..RetryPolicy::for_benchmarks()
    };
    let slow_timeout = || async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        Err(failure(Code::Timeout, 504))
    };
    let outcome: RetryOutcome<()> = with_retries(
        &policy,
        Idempotent::Yes,
        &StopSignal::new(),
        |_| {},
        slow_timeout,
    )
    .await;
    assert!(outcome.retries <= 1, "{}", outcome.retries);
}

#[tokio::test]
async fn denials_after_an_outage_get_their_own_retries() {
    let policy = RetryPolicy {
        initial_backoff: Duration::ZERO,
        ..RetryPolicy::for_benchmarks()
    };
    for (outage, denial, expected) in [
        (10, failure(Code::Forbidden, 403), 16),
        (10, failure(Code::Unauthorized, 401), 16),
        (0, failure(Code::Forbidden, 403), 0),
    ] {
        let mut outage = std::iter::repeat_n(failure(Code::Unreachable, 0), outage);
        let call = || std::future::ready(Err(outage.next().unwrap_or_else(|| denial.clone())));
        let outcome: RetryOutcome<()> =
            with_retries(&policy, Idempotent::Yes, &StopSignal::new(), |_| {}, call).await;
        assert_eq!(outcome.retries, expected);
    }
}
