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

fn problem(pod: &str, reason: &str) -> PodProblem {
    PodProblem {
        object: pod.to_owned(),
        persistence: kperf_cluster::pod_problems::Persistence::ImagePull,
        reason: reason.to_owned(),
        message: String::new(),
    }
}

#[test]
fn persistent_pod_problems_fail_the_benchmark() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let timeout = Duration::from_secs(10);
    let mut problems = PodProblems::default();
    let first = vec![problem("kperf-worker-0", "ErrImagePull")];
    assert_eq!(problems.update(first.clone(), at(0)).len(), 1);
    assert!(problems.update(first, at(1)).is_empty(), "already reported");
    let back_off = vec![problem("kperf-worker-0", "ImagePullBackOff")];
    assert_eq!(problems.update(back_off.clone(), at(5)).len(), 1);
    assert_eq!(
        problems.fatal_reasons(&[("kperf-worker", 2)], at(9), timeout),
        None
    );
    // Two of three workers are enough; one of two is not.
    assert_eq!(
        problems.fatal_reasons(&[("kperf-worker", 3)], at(10), timeout),
        None
    );
    let reasons = problems
        .fatal_reasons(&[("kperf-worker", 2)], at(10), timeout)
        .unwrap();
    assert_eq!(reasons, ["kperf-worker-0: ImagePullBackOff"]);
    // The timer restarts after a pod has been running.
    problems.update(vec![], at(11));
    problems.update(back_off, at(12));
    assert_eq!(
        problems.fatal_reasons(&[("kperf-worker", 2)], at(20), timeout),
        None
    );
    // No benchmark can work without its orchestrator.
    problems.update(vec![problem(ORCHESTRATOR, "CrashLoopBackOff")], at(30));
    let many = [("kperf-worker", 9)];
    assert!(problems.fatal_reasons(&many, at(40), timeout).is_some());
    // Two running workers in one of the networks are enough.
    let pod_network_down =
        ["kperf-worker-0", "kperf-worker-1"].map(|pod| problem(pod, "ErrImagePull"));
    problems.update(pod_network_down.to_vec(), at(50));
    let both = [("kperf-worker", 2), ("kperf-host-worker", 2)];
    assert_eq!(problems.fatal_reasons(&both, at(60), timeout), None);
    assert!(
        problems
            .fatal_reasons(&both[..1], at(60), timeout)
            .is_some()
    );
}
