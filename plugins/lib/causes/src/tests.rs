use kperf_sdk::benchmark::prelude::Label;

use super::*;

/// A step that fails a 1 s threshold although the server is idle and reports all its metrics.
fn calm() -> Numbers {
    Numbers {
        requests: 1000.0,
        time_p99: Some(1.2),
        thread_cpu: Some(0.5),
        // A send lag of 20 ms does not explain a latency of over a second.
        lag: Some(0.02),
        cores: Some(2.0),
        cores_used: Some(0.5),
        core_wait_p99: Some(0.0005),
        queue_p99: Some(0.0),
        etcd_p99: Some(0.02),
        ..Numbers::default()
    }
}

#[test]
fn each_cause_is_named_by_its_numbers() {
    for (numbers, cause) in [
        (calm(), Cause::Unknown(None)),
        (
            Numbers {
                thread_cpu: Some(0.95),
                cores_used: Some(1.9),
                ..calm()
            },
            Cause::Client(false),
        ),
        (
            Numbers {
                lag: Some(0.2),
                without_core: Some(1.5),
                ..calm()
            },
            Cause::Client(true),
        ),
        (
            Numbers {
                cores_used: Some(1.9),
                etcd_p99: Some(0.9),
                ..calm()
            },
            Cause::ServerCpu(1.9, 2.0),
        ),
        // The server used 5 s of CPU time and waited 7 s for cores, within 6 s. That makes etcd seem slow.
        (
            Numbers {
                cores_used: Some(0.83),
                without_core: Some(1.18),
                core_wait_p99: Some(0.058),
                etcd_p99: Some(0.9),
                ..calm()
            },
            Cause::SharedCores(0.83, 2.0),
        ),
        (
            Numbers {
                core_wait_p99: Some(0.058),
                etcd_p99: Some(0.9),
                ..calm()
            },
            Cause::CoreWait(0.058),
        ),
        (
            Numbers {
                throttled: Some(0.4),
                without_core: Some(2.0),
                ..calm()
            },
            Cause::Throttled(0.4),
        ),
        (
            Numbers {
                busy_clients: Some(4),
                etcd_p99: Some(0.9),
                ..calm()
            },
            Cause::Clients(4),
        ),
        (
            Numbers {
                rejected: Some(30.0),
                queue_p99: Some(0.8),
                ..calm()
            },
            Cause::Fairness(0.03, 0.8, None),
        ),
        // Requests in webhook calls hold the APF seats that other requests wait for.
        (
            Numbers {
                webhooks_p99: Some(0.7),
                queue_p99: Some(0.9),
                ..calm()
            },
            Cause::Webhooks(0.7, None, None),
        ),
        (
            Numbers {
                short_of_memory: Some(1.0),
                cores_used: Some(2.0),
                ..calm()
            },
            Cause::Memory,
        ),
        (
            Numbers {
                restarted: Some(1.0),
                lag: Some(0.5),
                ..calm()
            },
            Cause::Restart,
        ),
        (
            Numbers {
                etcd_p99: Some(0.7),
                ..calm()
            },
            Cause::Etcd(0.7, false),
        ),
        (
            Numbers {
                etcd_p99: Some(0.7),
                etcd_cores_used: Some(0.1),
                etcd_without_core: Some(0.4),
                ..calm()
            },
            Cause::Etcd(0.7, true),
        ),
        // This is the lowest bucket of the histogram, so the true latency may be much lower.
        (
            Numbers {
                time_p99: Some(0.006),
                lag: None,
                etcd_p99: Some(0.005),
                ..calm()
            },
            Cause::Unknown(None),
        ),
    ] {
        assert_eq!(numbers.cause(&Numbers::default()), cause, "{numbers:?}");
    }
}

#[test]
fn the_priority_level_and_the_webhook_that_did_most_are_named() {
    let measure = |name: &str, label: &str, value_of_label: &str, value| Measure {
        name: name.to_owned(),
        labels: vec![Label {
            key: label.to_owned(),
            value: value_of_label.to_owned(),
        }],
        value,
        unit: String::new(),
    };
    let waits = [
        measure("server_queue_wait", "priority_level", "a", 0.1),
        measure("server_queue_wait", "priority_level", "b", 0.8),
    ];
    let full = Numbers {
        queue_p99: Some(0.8),
        ..calm()
    };
    let words = |numbers: &Numbers| numbers.cause(&calm()).sentence();
    assert!(words(&full.clone().named(&waits)).contains("level `b` saturated"));
    let rejected = [
        &waits[..],
        &[measure("server_rejected", "priority_level", "a", 3.0)],
    ]
    .concat();
    let full = Numbers {
        rejected: Some(300.0),
        ..full
    };
    assert!(words(&full.named(&rejected)).contains("level `a` saturated"));

    let slow = Numbers {
        webhooks_p99: Some(0.9),
        ..calm()
    };
    assert_eq!(
        words(&slow.clone().named(&[])),
        "an admission webhook (p99 latency 0.90 s)"
    );
    let time = |name, seconds| measure("server_webhook_time", "webhook", name, seconds);
    let calls = measure("server_webhook_calls", "webhook", "slow", 100.0);
    let webhooks = [
        time("slow", 50.0),
        time("quick", 0.1),
        calls,
        waits[1].clone(),
    ];
    let held = Numbers {
        queue_p99: Some(0.8),
        ..slow
    };
    assert_eq!(
        words(&held.named(&webhooks)),
        "the admission webhook `slow` (mean latency 500ms), whose requests held APF seats that other requests in \
         priority level `b` were waiting for"
    );
}

#[test]
fn what_the_server_does_not_show_is_said() {
    let blind = Numbers {
        cores_used: None,
        ..calm()
    }
    .unread(Some("the server".to_owned()));
    let words = blind.cause(&calm()).sentence();
    assert_eq!(
        words,
        "unknown, because server metrics are unavailable: the server"
    );
    let half = Numbers {
        core_wait_p99: None,
        ..calm()
    };
    let words = half.cause(&calm()).sentence();
    assert!(words.contains("no `go_sched_latencies_seconds`"), "{words}");
    let without_etcd = Numbers {
        etcd_p99: None,
        ..calm()
    };
    let words = without_etcd.cause(&calm()).sentence();
    assert!(
        words.ends_with(
            "does not report etcd latency (`/metrics` has no `etcd_request_duration_seconds`)"
        ),
        "{words}"
    );
}

#[test]
fn one_try_does_not_outvote_the_others() {
    let slow_etcd = Numbers {
        etcd_p99: Some(0.9),
        ..calm()
    };
    let late = Numbers {
        lag: Some(0.5),
        ..calm()
    };
    let of = |tries: &[&Numbers]| most_telling(tries, &calm());
    assert_eq!(of(&[&slow_etcd, &slow_etcd, &late]), Some(1));
    assert_eq!(of(&[&late, &slow_etcd]), Some(1));
    assert_eq!(of(&[]), None);
}

#[test]
fn the_start_of_a_pod_is_more_than_its_creation() {
    let creation = Numbers {
        time_p99: Some(0.03),
        lag: None,
        ..calm()
    };
    assert_eq!(creation.cause(&calm()), Cause::Etcd(0.02, false));
    let start = creation.slow(Some(6.0));
    assert_eq!(start.cause(&calm()), Cause::Unknown(None));
    let late = start.late(Some(2.0));
    assert_eq!(late.cause(&calm()), Cause::Client(false));
}

#[test]
fn what_was_there_before_is_no_cause() {
    let rejected = |requests: f64, rejected: f64| Numbers {
        requests,
        rejected: Some(rejected),
        ..calm()
    };
    let held = rejected(400.0, 20.0);
    assert_eq!(rejected(900.0, 45.0).cause(&held), Cause::Unknown(None));
    assert_eq!(
        rejected(900.0, 450.0).cause(&held),
        Cause::Fairness(0.5, 0.0, None)
    );
}

#[test]
fn a_client_that_waits_for_a_core_is_busy() {
    let mut measured = [None; MEASURED.len()];
    (measured[1], measured[2]) = (Some(0.5), Some(0.45));
    let numbers = Numbers::new(&measured, 1000.0);
    assert_eq!(numbers.cause(&Numbers::default()), Cause::Client(false));
    // A send lag of half a second is significant only with enough requests.
    (measured[1], measured[3]) = (None, Some(0.5));
    let is_late = |requests| {
        let numbers = Numbers::new(&measured, requests);
        numbers.cause(&Numbers::default()) == Cause::Client(false)
    };
    assert!(is_late(1000.0) && !is_late(20.0));
}

#[test]
fn stream_wait_is_the_cause_unless_the_server_is_saturated() {
    let cause = |numbers: Numbers, wait| numbers.stream_wait(Some(wait)).cause(&calm());
    assert_eq!(cause(calm(), 0.9), Cause::Streams(0.9));
    assert_eq!(cause(calm(), 0.05), Cause::Unknown(None));
    let busy = || calm().busy_clients(Some(200));
    assert_eq!(cause(busy(), 0.05), Cause::Streams(0.05));
    assert_eq!(cause(busy(), 0.0), Cause::Clients(200));
    let saturated = Numbers {
        cores_used: Some(1.9),
        ..calm()
    };
    assert_eq!(cause(saturated, 0.9), Cause::ServerCpu(1.9, 2.0));
}
