use kperf_cluster::api::ApiFailure;

use super::*;

fn failure(code: Code, status: u16) -> ApiFailure {
    ApiFailure {
        code,
        status,
        class: String::new(),
        message: code.to_string(),
        retry_after: None,
        may_have_executed: false,
        is_transient: false,
    }
}

#[test]
fn polling_continues_after_transient_api_errors() {
    let classify = |failure| classify_poll(Err(LaunchError::api("cannot poll")(failure)));
    for (code, status) in [
        (Code::Unreachable, 0),
        (Code::Timeout, 504),
        (Code::Throttled, 429),
        (Code::Failed, 503),
    ] {
        let outcome = classify(failure(code, status)).unwrap();
        assert_eq!(outcome, PollOutcome::Unavailable(code.to_string()));
    }
    classify(failure(Code::Forbidden, 403)).unwrap_err();
    classify(failure(Code::NotFound, 404)).unwrap_err();
    let stopped = classify(failure(Code::Interrupted, 0));
    assert!(matches!(stopped, Err(LaunchError::Stopped)));
}

/// Returns after how many seconds these pods' problems end a benchmark with a timeout of two minutes.
fn seconds_until_fatal(
    pods: &[&str],
    persistence: Persistence,
    workers: &[(&str, usize)],
) -> Option<u64> {
    let problem = |pod: &&str| PodProblem {
        object: (*pod).to_owned(),
        reason: String::new(),
        message: String::new(),
        persistence,
    };
    let start = std::time::Instant::now();
    let mut history = ProblemHistory::default();
    history.update(pods.iter().map(problem).collect(), start);
    (0..300).find(|seconds| {
        let now = start + Duration::from_secs(*seconds);
        fatal_problem(&history, workers, now, Duration::from_secs(120)).is_some()
    })
}

#[test]
fn waits_only_for_problems_that_may_resolve_themselves() {
    for (persistence, seconds) in [
        (Persistence::Permanent, 0),
        (Persistence::ImagePull, 20),
        (Persistence::Transient, 120),
    ] {
        let actual = seconds_until_fatal(&["kperf-worker-0"], persistence, &[("kperf-worker", 2)]);
        assert_eq!(actual, Some(seconds), "{persistence:?}");
    }
}

#[test]
fn continues_with_orchestrator_and_two_workers_of_one_network() {
    let is_fatal = |pods: &[&str], workers: &[(&str, usize)]| {
        seconds_until_fatal(pods, Persistence::Permanent, workers).is_some()
    };
    assert!(!is_fatal(&["kperf-worker-0"], &[("kperf-worker", 3)]));
    assert!(is_fatal(&[ORCHESTRATOR], &[("kperf-worker", 9)]));
    let pod_workers = ["kperf-worker-0", "kperf-worker-1"];
    let networks = [("kperf-worker", 2), ("kperf-host-worker", 2)];
    assert!(!is_fatal(&pod_workers, &networks));
    assert!(is_fatal(&pod_workers, &networks[..1]));
}
