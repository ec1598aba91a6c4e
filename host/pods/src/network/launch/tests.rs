use kperf_cluster::api::ApiFailure;

use super::*;

fn failure(code: Code, status: u16) -> ApiFailure {
    ApiFailure {
        code,
        status,
        class: String::new(),
        message: code.to_string(),
        retry_after: None,
        may_have_happened: false,
        is_transient: false,
    }
}

#[test]
fn an_outage_does_not_end_the_wait() {
    let look = |failure| answered(Err(LaunchError::api("cannot poll")(failure)));
    for (code, status) in [
        (Code::Unreachable, 0),
        (Code::Timeout, 504),
        (Code::Throttled, 429),
        (Code::Failed, 503),
    ] {
        let answer = look(failure(code, status)).unwrap();
        assert_eq!(answer, Answer::None(code.to_string()));
    }
    look(failure(Code::Forbidden, 403)).unwrap_err();
    look(failure(Code::NotFound, 404)).unwrap_err();
    let stopped = look(failure(Code::Interrupted, 0));
    assert!(matches!(stopped, Err(LaunchError::Stopped)));
}

fn of(pod: &str, reason: &str) -> Trouble {
    Trouble {
        pod: pod.to_owned(),
        reason: reason.to_owned(),
        message: String::new(),
    }
}

#[test]
fn lasting_troubles_are_hopeless() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let patience = Duration::from_secs(10);
    let mut troubles = Troubles::default();
    let first = vec![of("kperf-worker-0", "ErrImagePull")];
    assert_eq!(troubles.look(first.clone(), at(0)).len(), 1);
    assert!(troubles.look(first, at(1)).is_empty(), "already reported");
    let back_off = vec![of("kperf-worker-0", "ImagePullBackOff")];
    assert_eq!(troubles.look(back_off.clone(), at(5)).len(), 1);
    assert_eq!(
        troubles.hopeless(&[("kperf-worker", 2)], at(9), patience),
        None
    );
    // Two of three workers are enough; one of two is not.
    assert_eq!(
        troubles.hopeless(&[("kperf-worker", 3)], at(10), patience),
        None
    );
    let why = troubles
        .hopeless(&[("kperf-worker", 2)], at(10), patience)
        .unwrap();
    assert_eq!(why, ["kperf-worker-0: ImagePullBackOff"]);
    // The timer restarts after a pod has been running.
    troubles.look(vec![], at(11));
    troubles.look(back_off, at(12));
    assert_eq!(
        troubles.hopeless(&[("kperf-worker", 2)], at(20), patience),
        None
    );
    // No benchmark can work without its orchestrator.
    troubles.look(vec![of(ORCHESTRATOR, "CrashLoopBackOff")], at(30));
    let many = [("kperf-worker", 9)];
    assert!(troubles.hopeless(&many, at(40), patience).is_some());
    // Two running workers in one of the networks are enough.
    let one = ["kperf-worker-0", "kperf-worker-1"].map(|pod| of(pod, "ErrImagePull"));
    troubles.look(one.to_vec(), at(50));
    let both = [("kperf-worker", 2), ("kperf-host-worker", 2)];
    assert_eq!(troubles.hopeless(&both, at(60), patience), None);
    assert!(troubles.hopeless(&both[..1], at(60), patience).is_some());
}
