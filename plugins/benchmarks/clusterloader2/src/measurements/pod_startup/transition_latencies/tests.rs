use super::*;

const SEC: u64 = 1_000_000_000;
/// The start of the run, shortly after 2024-07-29T19:29:46Z.
const START_US: u64 = 1_722_281_386_250_000;

fn stamp(received_ns: u64, api_unix_us: u64) -> Timestamp {
    Timestamp {
        api_unix_us,
        ..Timestamp::at(received_ns)
    }
}

fn pod(name: &str, stamps: [Timestamp; 3], captures: [&str; 2]) -> ObjectRecord {
    ObjectRecord {
        namespace: "test-1".to_owned(),
        name: name.to_owned(),
        uid: format!("uid-{name}"),
        earliest_start_ns: 0,
        sent_ns: 0,
        response_ns: 0,
        timestamps: stamps.into(),
        captures: captures.map(str::to_owned).into(),
    }
}

const NEVER: Timestamp = Timestamp {
    received_ns: 0,
    burst_ns: 0,
    api_unix_us: 0,
    exact: false,
};

/// Two pods that ran, and one that was only scheduled.
fn pods() -> [ObjectRecord; 3] {
    let second = |seconds: u64| (START_US / 1_000_000 + seconds) * 1_000_000;
    [
        // Created 0.75 s into the second that the API server reports.
        pod(
            "a",
            [
                stamp(SEC / 2, second(0)),
                stamp(SEC / 2 + 40_000_000, second(0)),
                stamp(3 * SEC, second(2)),
            ],
            ["", "[{\"state\":{\"running\":{}}}]"],
        ),
        pod(
            "b",
            [
                stamp(SEC, second(1)),
                stamp(SEC, second(1)),
                stamp(2 * SEC, second(3)),
            ],
            [
                "[{\"name\":\"d\",\"persistentVolumeClaim\":{\"claimName\":\"x\"}}]",
                "",
            ],
        ),
        pod(
            "c",
            [stamp(SEC, second(1)), stamp(2 * SEC, second(2)), NEVER],
            ["[{\"name\":\"t\",\"projected\":{}}]", ""],
        ),
    ]
}

fn sample_startups(definition: Definition) -> PodStartups {
    let unix_us = |micros: u64| START_US as i64 / 1_000_000 * 1_000_000 + micros as i64;
    let scheduled_at: ScheduleTimes = [("a", unix_us(900_000)), ("c", unix_us(1_900_000))]
        .into_iter()
        .map(|(name, time_us)| (("test-1".to_owned(), name.to_owned()), time_us))
        .collect();
    let extractor = TimestampExtractor {
        definition,
        scheduled_at: &scheduled_at,
        start_unix_us: START_US,
    };
    let mut startups = PodStartups::default();
    for pod in pods() {
        startups.add(&pod, &extractor);
    }
    startups
}

/// Returns the latencies in milliseconds, ascending, and the number of pods without a latency.
fn latencies_ms(
    startups: &PodStartups,
    definition: Definition,
    name: &str,
    set: PodSet,
) -> (Vec<u64>, usize) {
    let transition = definition
        .transitions()
        .find(|transition| transition.name == name)
        .unwrap();
    let latencies = startups.latencies(transition, set);
    let times = latencies.sorted.iter().map(|(ns, _)| ns / 1_000_000);
    (times.collect(), latencies.missing.len())
}

#[test]
fn watch_based_startup_latencies_use_event_receive_times() {
    let definition = Definition::Watch2026;
    let startups = sample_startups(definition);
    for (name, expected) in [
        // The first event of pod b already had its node, so the latency is unknown.
        ("create_to_schedule", (vec![40, 1000], 1)),
        ("schedule_to_run", (vec![1000, 2460], 1)),
        ("run_to_watch", (vec![0, 0], 1)),
        ("schedule_to_watch", (vec![1000, 2460], 1)),
        ("pod_startup", (vec![1000, 2500], 1)),
        ("create_to_run", (vec![1000, 2500], 1)),
    ] {
        assert_eq!(
            latencies_ms(&startups, definition, name, PodSet::All),
            expected,
            "{name}"
        );
    }
    assert_eq!(definition.transitions().count(), 6);
}

#[test]
fn api_based_startup_latencies_use_object_timestamps() {
    let definition = Definition::Api2024;
    let startups = sample_startups(definition);
    for (name, expected) in [
        // a: from second 0 to the scheduler's 0.9 s. b has no Event, and c never ran.
        ("create_to_schedule", (vec![900], 2)),
        // a: from 0.9 s to second 2.
        ("schedule_to_run", (vec![1100], 2)),
        // a: from second 2 to 0.25 + 3 s. b: from second 3 to 2.25 s, which is negative.
        ("run_to_watch", (vec![0, 1250], 1)),
        ("schedule_to_watch", (vec![2350], 2)),
        // a: from second 0 to 3.25 s. b: from second 1 to 2.25 s.
        ("pod_startup", (vec![1250, 3250], 1)),
    ] {
        assert_eq!(
            latencies_ms(&startups, definition, name, PodSet::All),
            expected,
            "{name}"
        );
    }
    assert!(
        definition
            .transitions()
            .all(|transition| transition.name != "create_to_run")
    );
}

#[test]
fn reports_pods_that_never_ran() {
    let startups = sample_startups(Definition::Watch2026);
    assert_eq!(startups.never_ran().collect::<Vec<_>>(), ["test-1/c"]);
}

#[test]
fn classifies_pods_as_stateless_or_stateful_by_volumes() {
    let definition = Definition::Watch2026;
    let startups = sample_startups(definition);
    assert_eq!(
        PodSet::VARIANTS.map(|set| startups.count(set)),
        [3, 2, 1],
        "all, stateless, stateful"
    );
    let times = |set| latencies_ms(&startups, definition, "pod_startup", set);
    assert_eq!(times(PodSet::Stateless), (vec![2500], 1));
    assert_eq!(times(PodSet::Stateful), (vec![1000], 0));

    assert!(is_stateless(""));
    assert!(is_stateless(
        "[{\"emptyDir\":{}},{\"configMap\":{\"name\":\"x\"}},{\"secret\":{}}]"
    ));
    assert!(is_stateless("[{\"downwardAPI\":{}}]"));
    assert!(!is_stateless(
        "[{\"emptyDir\":{}},{\"hostPath\":{\"path\":\"/\"}}]"
    ));
    assert!(!is_stateless("[{\"name\":\"x\",\"emptyDir\":null}]"));
}

#[test]
fn reports_missing_latency_counts_only_if_non_zero() {
    let definition = Definition::Watch2026;
    let startups = sample_startups(definition);
    let counts = |set| -> Vec<(&str, Option<&str>, usize)> {
        let counts = startups.counts(definition, set);
        counts
            .iter()
            .map(|count| (count.name, count.transition, count.pods))
            .collect()
    };
    assert_eq!(
        counts(PodSet::All),
        [
            ("pods", None, 3),
            ("pods_without_times", Some("create_to_schedule"), 1),
            ("pods_without_times", Some("schedule_to_run"), 1),
            ("pods_without_times", Some("run_to_watch"), 1),
            ("pods_without_times", Some("schedule_to_watch"), 1),
            ("pods_without_times", Some("pod_startup"), 1),
            ("pods_without_times", Some("create_to_run"), 1),
        ]
    );
    assert_eq!(
        counts(PodSet::Stateful),
        [
            ("pods", None, 1),
            ("pods_without_times", Some("create_to_schedule"), 1)
        ]
    );
    let empty = PodStartups::default().counts(definition, PodSet::All);
    assert_eq!(empty.len(), 1, "the total is always reported");
}

#[test]
fn pod_running_timestamp_is_latest_container_start() {
    let statuses = r#"[{"state":{"running":{"startedAt":"2024-07-29T19:29:50Z"}}},
                       {"state":{"running":{"startedAt":"2024-07-29T19:29:52Z"}}},
                       {"state":{"waiting":{}}}]"#;
    let first_start_us = 1_722_281_390_000_000;
    let started_at = |captured: &str, api_us: u64| {
        let stamps = [stamp(1, 1), stamp(1, 1), stamp(1, api_us)];
        started_at_ns(&pod("a", stamps, ["", captured]))
    };
    assert_eq!(
        started_at(statuses, first_start_us),
        Some(1_722_281_392_000_000_000)
    );
    assert_eq!(
        started_at("", first_start_us),
        Some(1_722_281_390_000_000_000)
    );
    assert_eq!(started_at("[{\"state\":{}}]", 0), None);
    assert_eq!(started_at("[]", 0), None);
}

#[test]
fn startup_upper_bound_is_estimated_only_for_pods_first_seen_running() {
    let received_at = |received_ns, exact| Timestamp {
        exact,
        ..stamp(received_ns, 1_722_281_386_000_000)
    };
    let upper_bound = |created, running, status: &str| {
        let ready =
            format!(r#"{{"status":"{status}","lastTransitionTime":"2024-07-29T19:29:50Z"}}"#);
        let extractor = TimestampExtractor {
            definition: Definition::Watch2026,
            scheduled_at: &ScheduleTimes::new(),
            start_unix_us: START_US,
        };
        extractor
            .extract(&pod("a", [created, created, running], ["", &ready]))
            .startup_upper_bound_ns
    };
    let event = received_at(7, true);
    assert_eq!(upper_bound(event, event, "True"), Some(5 * SEC));
    assert_eq!(upper_bound(event, event, "False"), None);
    assert_eq!(upper_bound(event, received_at(8, true), "True"), None);
    assert_eq!(
        upper_bound(received_at(7, false), received_at(7, false), "True"),
        None
    );
}

#[test]
fn percentiles_use_nearest_rank_method() {
    let latencies = |count: u64| Latencies {
        transition: "pod_startup",
        sorted: (1..=count).map(|ns| (ns, ns as usize)).collect(),
        missing: Vec::new(),
    };
    let percentiles = |count| [50, 90, 99].map(|percent| latencies(count).percentile_ns(percent));
    // The rank is ceil(n * p / 100), counted from 1.
    assert_eq!(percentiles(0), [0, 0, 0]);
    assert_eq!(percentiles(1), [1, 1, 1]);
    assert_eq!(percentiles(10), [5, 9, 10]);
    assert_eq!(percentiles(3), [2, 3, 3]);
    assert_eq!(percentiles(101), [51, 91, 100]);
    assert_eq!(latencies(20).slowest(3), [(18, 18), (19, 19), (20, 20)]);
    assert_eq!(latencies(1).slowest(10).len(), 1);
}

#[test]
fn percentiles_match_recorded_clusterloader2_run() {
    // The ten run_to_watch latencies of the run in July 2024, in microseconds.
    let times = [
        602_367, 626_701, 641_564, 1_368_008, 1_368_478, 1_374_463, 1_376_180, 1_378_102,
        1_382_020, 1_405_402,
    ];
    let latencies = Latencies {
        transition: "run_to_watch",
        sorted: times
            .iter()
            .enumerate()
            .map(|(index, us)| (us * 1_000, index))
            .collect(),
        missing: Vec::new(),
    };
    assert_eq!(
        [50, 90, 99].map(|percent| latencies.percentile_ns(percent) / 1_000),
        [1_368_478, 1_382_020, 1_405_402]
    );
}

#[test]
fn pod_that_succeeded_without_running_event_counts_as_started() {
    for definition in [Definition::Watch2026, Definition::Api2024] {
        let mut short_lived = pods()[2].clone();
        short_lived.timestamps.push(stamp(4 * SEC, 0));
        let extractor = TimestampExtractor {
            definition,
            scheduled_at: &ScheduleTimes::new(),
            start_unix_us: START_US,
        };
        let mut startups = PodStartups::default();
        startups.add(&short_lived, &extractor);
        assert_eq!(startups.never_ran().len(), 0);
        let mut transitions = definition.transitions();
        let pod_startup = transitions
            .find(|transition| transition.name == "pod_startup")
            .unwrap();
        let latencies = startups.latencies(pod_startup, PodSet::All);
        assert!(latencies.sorted.is_empty());
        // The event was received 4 s into the run, which started 0.25 s after a full second. The pod was created 1 s
        // after the start of the run (receive time), or 1 s after the full second (API timestamp).
        let upper_bound_ns = match definition {
            Definition::Watch2026 => 3 * SEC,
            Definition::Api2024 => 3 * SEC + SEC / 4,
        };
        assert_eq!(
            latencies.missing,
            [LatencySample::Untimed(Some(upper_bound_ns))]
        );
    }
}

#[test]
fn pods_in_initial_list_are_preexisting() {
    let [mut pod, ..] = pods();
    assert!(!is_preexisting(&pod, SEC));
    pod.timestamps[CREATE].exact = false;
    assert!(is_preexisting(&pod, SEC));
    // Observed after the initial list, following a watch interruption.
    assert!(!is_preexisting(&pod, SEC / 4));
}

#[test]
fn burst_hides_only_the_latency_between_its_own_events() {
    let extractor = TimestampExtractor {
        definition: Definition::Watch2026,
        scheduled_at: &ScheduleTimes::new(),
        start_unix_us: START_US,
    };
    let [to_schedule, from_schedule, .., startup, _] = &TRANSITIONS;
    for (bursts, expected) in [
        ([10, 50, 80], [Some(40), Some(30), Some(70)]),
        ([10, 10, 80], [None, Some(30), Some(70)]),
        ([10, 50, 50], [Some(40), None, Some(70)]),
        ([10, 10, 10], [None; 3]),
    ] {
        let mut pod = pod("a", [10, 50, 80].map(|ns| stamp(ns, 0)), ["", ""]);
        for (stamp, burst_ns) in pod.timestamps.iter_mut().zip(bursts) {
            stamp.burst_ns = burst_ns;
        }
        let timestamps = extractor.extract(&pod);
        let latencies = [to_schedule, from_schedule, startup]
            .map(|transition| timestamps.latency_ns(transition));
        assert_eq!(latencies, expected, "{bursts:?}");
    }
}
