use super::*;

fn in_process(conns: u32, clients: u32) -> Senders {
    Senders::InProcess { conns, clients }
}

#[test]
fn concurrent_loads_share_connection_and_client_limits() {
    let limits = LoadLimits::default();
    let half = limits
        .acquire("a", 1, in_process(MAX_CONNS / 2, 10))
        .unwrap();
    for (runners, conns, clients, expected) in [
        (1, MAX_CONNS, 1, "concurrent connections"),
        (u32::MAX, 1, 1, "runners in one load"),
        (1, 1, u32::MAX, "concurrent clients"),
        (1, u32::MAX, 1, "concurrent connections"),
    ] {
        let error = limits
            .acquire("b", runners, in_process(conns, clients))
            .unwrap_err();
        assert_eq!(error.code, "invalid");
        assert!(error.message.contains(expected), "{}", error.message);
    }
    drop(half);
    limits.acquire("b", 1, in_process(MAX_CONNS, 1)).unwrap();
    let permits: Vec<_> = (0..MAX_CONCURRENT_LOADS)
        .map(|_| limits.acquire("c", 1, in_process(1, 1)))
        .collect();
    assert!(permits.iter().all(Result::is_ok));
    assert!(limits.acquire("c", 1, in_process(1, 1)).is_err());
    assert!(limits.acquire("c", 1, Senders::Pods).is_err());
}

#[test]
fn limits_runner_processes_and_pods() {
    let limits = LoadLimits::default();
    let processes = limits.acquire("a", 60, Senders::Processes).unwrap();
    let error = limits.acquire("b", 5, Senders::Processes).unwrap_err();
    assert_eq!(
        error.message,
        "load `b`: 65 concurrent local runner processes exceed the limit of 64"
    );
    drop(processes);
    limits.acquire("b", 64, Senders::Processes).unwrap();
    let pods = limits.acquire("c", 9_999, Senders::Pods).unwrap();
    assert!(limits.acquire("d", 2, Senders::Pods).is_err());
    drop(pods);
    assert!(limits.acquire("d", 10_001, Senders::Pods).is_err());
    limits.acquire("d", 10_000, Senders::Pods).unwrap();
}
