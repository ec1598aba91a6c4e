use super::*;

fn failure(code: Code, status: u16) -> ApiFailure {
    ApiFailure {
        status,
        may_have_happened: status == 0 || status >= 500,
        ..ApiFailure::own(code, "x")
    }
}

#[test]
fn what_is_tried_again() {
    let limits = RetryLimits::default();
    let after = |mut failure: ApiFailure, seconds| {
        failure.retry_after = Some(Duration::from_secs(seconds));
        failure
    };
    let never_sent = ApiFailure {
        may_have_happened: false,
        ..failure(Code::Unreachable, 0)
    };
    for (name, failure, if_repeatable, if_not) in [
        ("429", failure(Code::Throttled, 429), true, true),
        ("500", failure(Code::Failed, 500), false, false),
        (
            "500 + Retry-After",
            after(failure(Code::Failed, 500), 1),
            true,
            false,
        ),
        (
            "504 + Retry-After",
            after(failure(Code::Timeout, 504), 1),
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
            after(failure(Code::Throttled, 429), 3600),
            false,
            false,
        ),
        ("409", failure(Code::Conflict, 409), false, false),
        ("404", failure(Code::NotFound, 404), false, false),
        ("not JSON", failure(Code::Failed, 0), false, false),
        ("denied", failure(Code::Denied, 0), false, false),
    ] {
        let again = |repeatable| limits.wait(&failure, repeatable, 1, 0.5).is_some();
        assert_eq!(again(Repeatable::Yes), if_repeatable, "{name}");
        assert_eq!(again(Repeatable::No), if_not, "{name}");
    }
}

#[test]
fn waits_double_and_are_bounded() {
    let limits = RetryLimits {
        retries: 10,
        ..RetryLimits::default()
    };
    let refused = failure(Code::Throttled, 429);
    let wait = |retry, draw| limits.wait(&refused, Repeatable::No, retry, draw);
    assert_eq!(wait(1, 1.0), Some(Duration::from_millis(50)));
    assert_eq!(wait(1, 0.0), Some(Duration::from_millis(25)));
    assert_eq!(wait(3, 1.0), Some(Duration::from_millis(200)));
    assert_eq!(wait(10, 1.0), Some(Duration::from_secs(5)));
    assert_eq!(wait(11, 1.0), None);
    let asked = ApiFailure {
        retry_after: Some(Duration::from_secs(7)),
        ..refused
    };
    assert_eq!(
        limits.wait(&asked, Repeatable::No, 1, 0.3),
        Some(Duration::from_secs(7))
    );
}

#[test]
fn a_server_that_restarts_is_waited_for() {
    let limits = RetryLimits::default();
    let away = failure(Code::Unreachable, 0);
    let shortest: Duration = (1..=limits.retries)
        .filter_map(|retry| limits.wait(&away, Repeatable::Yes, retry, 0.0))
        .sum();
    assert!(shortest > Duration::from_secs(20), "{shortest:?}");
}

#[tokio::test]
async fn a_stop_ends_the_waiting() {
    let stop = Stop::new();
    stop.stop();
    let tried: Tried<()> = with_retries(
        &RetryLimits::default(),
        Repeatable::Yes,
        &stop,
        |_| {},
        || async { Err(failure(Code::Throttled, 429)) },
    )
    .await;
    assert_eq!(tried.retries, 0);
    assert_eq!(tried.result.unwrap_err().code, Code::Throttled);
}

#[tokio::test]
async fn tries_are_counted() {
    let mut left = 3;
    let limits = RetryLimits {
        first: Duration::from_millis(1),
        ..RetryLimits::default()
    };
    let tried = with_retries(
        &limits,
        Repeatable::Yes,
        &Stop::new(),
        |_| {},
        || {
            left -= 1;
            let failed = left > 0;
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
    assert_eq!((tried.result, tried.retries), (Ok(7), 2));
    assert!(tried.may_have_happened);
}

#[test]
fn benchmarks_retry_transient_responses_a_bounded_number_of_times() {
    let quota = r#"{"reason": "Conflict", "details": {"kind": "resourcequotas"}}"#;
    let account = r#"{"message": "pods \"p\" is forbidden: error looking up service account n/default: not found"}"#;
    let full = r#"{"message": "etcdserver: mvcc: database space exceeded"}"#;
    let limits = RetryLimits::for_benchmarks();
    for (limits, request, status, body, expected) in [
        (limits, "POST /pods", 500, "{}", 12),
        (limits, "POST /pods", 504, "{}", 12),
        (limits, "POST /pods", 409, quota, 12),
        (limits, "POST /pods", 403, account, 12),
        (limits, "POST /pods", 401, "{}", 6),
        (limits, "POST /pods", 403, "{}", 0),
        (limits, "POST /pods", 409, "{}", 0),
        (limits, "POST /pods", 422, "{}", 0),
        (limits, "POST /pods", 500, full, 0),
        (limits, "PUT /resourcequotas/team", 409, quota, 0),
        (limits.in_new_namespace(), "POST /pods", 403, "{}", 6),
        (limits.after_exhaustion(), "POST /pods", 500, "{}", 1),
        (limits.after_exhaustion(), "POST /pods", 429, "{}", 16),
    ] {
        let failure = ApiFailure::answer(request, status, &http::HeaderMap::new(), body.as_bytes());
        let waits = (1..100).map_while(|retry| limits.wait(&failure, Repeatable::Yes, retry, 0.5));
        assert_eq!(waits.count(), expected, "{request}: {status} {body}");
    }
}

#[tokio::test]
async fn slow_transient_errors_end_with_the_window() {
    let limits = RetryLimits {
        first: Duration::ZERO,
        transient_window: Duration::from_millis(10),
        ..RetryLimits::for_benchmarks()
    };
    let slow_timeout = || async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        Err(failure(Code::Timeout, 504))
    };
    let tried: Tried<()> =
        with_retries(&limits, Repeatable::Yes, &Stop::new(), |_| {}, slow_timeout).await;
    assert!(tried.retries <= 1, "{}", tried.retries);
}
