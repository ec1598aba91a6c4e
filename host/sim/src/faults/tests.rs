use super::*;

#[test]
fn parses_every_fault_type() {
    let faults: Faults =
        "latency=5ms,jitter=2ms,capacity=200:0.1,stall=1s@3s,429=0.1:2s,5xx=0.01,reset=0.001,goaway=50,truncate=0.02,seed=7"
            .parse()
            .unwrap();
    assert_eq!(
        faults,
        Faults {
            latency: Duration::from_millis(5),
            jitter: Duration::from_millis(2),
            capacity: Some(Capacity {
                per_second: 200.0,
                noise_ratio: 0.1,
            }),
            stall: Some(Stall {
                duration: Duration::from_secs(1),
                after: Duration::from_secs(3)
            }),
            too_many_requests_ratio: 0.1,
            retry_after: Duration::from_secs(2),
            server_error_ratio: 0.01,
            reset_ratio: 0.001,
            goaway_every: 50,
            truncate_ratio: 0.02,
            scripted_responses: Vec::new(),
            seed: 7,
        }
    );
    assert_eq!("".parse::<Faults>(), Ok(Faults::default()));
}

#[test]
fn parse_errors_name_key_and_expected_form() {
    for (text, expected) in [
        ("latncy=5ms", "latncy"),
        ("latency=5", "latency=5ms"),
        ("latency=", "latency=5ms"),
        ("429=1.5", "fraction"),
        ("429=0.5:x", "429=0.1:1s"),
        ("stall=1s", "stall=1s@3s"),
        ("goaway=0", "at least 1"),
        ("reset=NaN", "fraction"),
        ("jitter=-1ms", "jitter"),
        ("capacity=0", "capacity=2000:0.1"),
        ("capacity=9:2", "capacity=2000:0.1"),
        ("latency=99999999999999999999999m", "latency"),
        ("respond=409:PUT:widgets", "respond=409:update:widgets:2"),
        ("respond=200:get:pods", "from 400 to 599"),
        ("respond=409:update:Widget", "plural"),
        ("respond=409:update:widgets:0", "number of requests"),
        ("seed=1,seed=2", "more than once"),
    ] {
        let error = text.parse::<Faults>().expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn faults_match_ratios_and_are_deterministic_per_seed() {
    let faults: Faults = "429=0.1,5xx=0.05,reset=0.02,truncate=0.01,seed=3"
        .parse()
        .unwrap();
    let first_run: Vec<InjectedFaults> = (0..20_000).map(|i| select_faults(&faults, i)).collect();
    let second_run: Vec<InjectedFaults> = (0..20_000).map(|i| select_faults(&faults, i)).collect();
    assert_eq!(first_run, second_run);
    let throttled = first_run
        .iter()
        .filter(|v| matches!(v.fault, Some(Fault::TooManyRequests { .. })))
        .count();
    let errors = first_run
        .iter()
        .filter(|v| matches!(v.fault, Some(Fault::ServerError(_))))
        .count();
    let resets = first_run
        .iter()
        .filter(|v| matches!(v.fault, Some(Fault::Reset { .. })))
        .count();
    assert!((1700..2200).contains(&throttled), "{throttled}");
    assert!((750..1050).contains(&errors), "{errors}");
    assert!((300..500).contains(&resets), "{resets}");
    let reseeded = Faults { seed: 4, ..faults };
    assert_ne!(
        first_run,
        (0..20_000)
            .map(|i| select_faults(&reseeded, i))
            .collect::<Vec<_>>()
    );
}

#[test]
fn queues_requests_above_capacity() {
    let state = FaultState::new("capacity=10:0.1".parse().unwrap());
    let delays: Vec<f64> = (0..100)
        .map(|_| state.next().unwrap().delay.as_secs_f64())
        .collect();
    // All requests arrive at once, so each waits for the previous ones.
    assert!((0.08..0.12).contains(&delays[0]), "{delays:?}");
    assert!((9.0..10.5).contains(&delays[99]), "{delays:?}");
    assert!(delays.is_sorted(), "{delays:?}");
}

#[test]
fn injects_no_faults_by_default() {
    let state = FaultState::new(Faults::default());
    assert_eq!(state.next(), None);
    assert_eq!(state.stalled_until(), None);
    FaultControl::new(Arc::new(state)).set("seed=3".parse().unwrap());
}

#[test]
fn fault_durations_use_go_syntax() {
    for (text, ns) in [
        ("0", 0),
        ("1m30s", 90_000_000_000),
        ("1h", 3_600_000_000_000),
        ("7us", 7_000),
        (".5s", 500_000_000),
        ("2m", 120_000_000_000),
    ] {
        assert_eq!(
            parse_duration(text),
            Some(Duration::from_nanos(ns)),
            "{text}"
        );
    }
    for text in ["", "5", "-1s", "1d"] {
        assert_eq!(parse_duration(text), None, "{text}");
    }
}
