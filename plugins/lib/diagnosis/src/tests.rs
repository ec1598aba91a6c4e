use kperf_sdk::benchmark::prelude::Label;

use super::*;

/// A step that fails a 1 s threshold although the server is idle and reports all its metrics.
fn idle_server() -> Metrics {
    Metrics {
        requests: 1000.0,
        latency_p99: Some(1.2),
        thread_cpu: Some(0.5),
        // A send lag of 20 ms does not explain a latency of over a second.
        send_lag: Some(0.02),
        cores: Some(2.0),
        cores_used: Some(0.5),
        core_wait_p99: Some(0.0005),
        queue_p99: Some(0.0),
        etcd_p99: Some(0.02),
        ..Metrics::default()
    }
}

#[test]
fn identifies_each_bottleneck_from_metrics() {
    for (metrics, cause) in [
        (idle_server(), Cause::Unknown(None)),
        (
            Metrics {
                thread_cpu: Some(0.95),
                cores_used: Some(1.9),
                ..idle_server()
            },
            Cause::LoadGenerator(false),
        ),
        (
            Metrics {
                send_lag: Some(0.2),
                runnable_threads: Some(1.5),
                ..idle_server()
            },
            Cause::LoadGenerator(true),
        ),
        (
            Metrics {
                cores_used: Some(1.9),
                etcd_p99: Some(0.9),
                ..idle_server()
            },
            Cause::ServerCpu(1.9, 2.0),
        ),
        // The server used 5 s of CPU time and waited 7 s for cores, within 6 s. That makes etcd seem slow.
        (
            Metrics {
                cores_used: Some(0.83),
                runnable_threads: Some(1.18),
                core_wait_p99: Some(0.058),
                etcd_p99: Some(0.9),
                ..idle_server()
            },
            Cause::SharedCores(0.83, 2.0),
        ),
        (
            Metrics {
                core_wait_p99: Some(0.058),
                etcd_p99: Some(0.9),
                ..idle_server()
            },
            Cause::CoreWait(0.058),
        ),
        (
            Metrics {
                throttled: Some(0.4),
                runnable_threads: Some(2.0),
                ..idle_server()
            },
            Cause::Throttled(0.4),
        ),
        (
            Metrics {
                busy_clients: Some(4),
                etcd_p99: Some(0.9),
                ..idle_server()
            },
            Cause::Clients(4),
        ),
        (
            Metrics {
                rejected: Some(30.0),
                queue_p99: Some(0.8),
                ..idle_server()
            },
            Cause::Fairness(0.03, 0.8, None),
        ),
        // Requests in webhook calls hold the APF seats that other requests wait for.
        (
            Metrics {
                webhooks_p99: Some(0.7),
                queue_p99: Some(0.9),
                ..idle_server()
            },
            Cause::Webhooks(0.7, None, None),
        ),
        (
            Metrics {
                memory_limited: Some(1.0),
                cores_used: Some(2.0),
                ..idle_server()
            },
            Cause::Memory,
        ),
        (
            Metrics {
                restarted: Some(1.0),
                send_lag: Some(0.5),
                ..idle_server()
            },
            Cause::Restart,
        ),
        (
            Metrics {
                etcd_p99: Some(0.7),
                ..idle_server()
            },
            Cause::Etcd(0.7, false),
        ),
        (
            Metrics {
                etcd_p99: Some(0.7),
                etcd_cores_used: Some(0.1),
                etcd_runnable_threads: Some(0.4),
                ..idle_server()
            },
            Cause::Etcd(0.7, true),
        ),
        // This is the lowest bucket of the histogram, so the true latency may be much lower.
        (
            Metrics {
                latency_p99: Some(0.006),
                send_lag: None,
                etcd_p99: Some(0.005),
                ..idle_server()
            },
            Cause::Unknown(None),
        ),
    ] {
        assert_eq!(metrics.cause(&Metrics::default()), cause, "{metrics:?}");
    }
}

#[test]
fn bottleneck_description_names_worst_priority_level_and_slowest_webhook() {
    let measure = |name: &str, label: &str, label_value: &str, value| Measure {
        name: name.to_owned(),
        labels: vec![Label {
            key: label.to_owned(),
            value: label_value.to_owned(),
        }],
        value,
        unit: String::new(),
    };
    let waits = [
        measure("server_queue_wait", "priority_level", "a", 0.1),
        measure("server_queue_wait", "priority_level", "b", 0.8),
    ];
    let saturated = Metrics {
        queue_p99: Some(0.8),
        ..idle_server()
    };
    let describe = |metrics: &Metrics| metrics.cause(&idle_server()).describe();
    assert!(describe(&saturated.clone().with_labels(&waits)).contains("level `b` saturated"));
    let rejected = [
        &waits[..],
        &[measure("server_rejected", "priority_level", "a", 3.0)],
    ]
    .concat();
    let saturated = Metrics {
        rejected: Some(300.0),
        ..saturated
    };
    assert!(describe(&saturated.with_labels(&rejected)).contains("level `a` saturated"));

    let slow = Metrics {
        webhooks_p99: Some(0.9),
        ..idle_server()
    };
    assert_eq!(
        describe(&slow.clone().with_labels(&[])),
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
    let queued = Metrics {
        queue_p99: Some(0.8),
        ..slow
    };
    assert_eq!(
        describe(&queued.with_labels(&webhooks)),
        "the admission webhook `slow` (mean latency 500ms), whose requests held APF seats that other requests in \
         priority level `b` were waiting for"
    );
}

#[test]
fn unknown_bottleneck_description_lists_missing_server_metrics() {
    let without_metrics = Metrics {
        cores_used: None,
        ..idle_server()
    }
    .with_scrape_error(Some("the server".to_owned()));
    let description = without_metrics.cause(&idle_server()).describe();
    assert_eq!(
        description,
        "unknown, because server metrics are unavailable: the server"
    );
    let without_core_wait = Metrics {
        core_wait_p99: None,
        ..idle_server()
    };
    let description = without_core_wait.cause(&idle_server()).describe();
    assert!(
        description.contains("no `go_sched_latencies_seconds`"),
        "{description}"
    );
    let without_etcd = Metrics {
        etcd_p99: None,
        ..idle_server()
    };
    let description = without_etcd.cause(&idle_server()).describe();
    assert!(
        description.ends_with(
            "does not report etcd latency (`/metrics` has no `etcd_request_duration_seconds`)"
        ),
        "{description}"
    );
}

#[test]
fn picks_last_attempt_with_most_frequent_bottleneck() {
    let slow_etcd = Metrics {
        etcd_p99: Some(0.9),
        ..idle_server()
    };
    let late = Metrics {
        send_lag: Some(0.5),
        ..idle_server()
    };
    let pick = |attempts: &[&Metrics]| most_representative(attempts, &idle_server());
    assert_eq!(pick(&[&slow_etcd, &slow_etcd, &late]), Some(1));
    assert_eq!(pick(&[&late, &slow_etcd]), Some(1));
    assert_eq!(pick(&[]), None);
}

#[test]
fn bottleneck_must_be_significant_relative_to_pod_startup_latency() {
    let creation = Metrics {
        latency_p99: Some(0.03),
        send_lag: None,
        ..idle_server()
    };
    assert_eq!(creation.cause(&idle_server()), Cause::Etcd(0.02, false));
    let startup = creation.with_latency(Some(6.0));
    assert_eq!(startup.cause(&idle_server()), Cause::Unknown(None));
    let late = startup.with_send_lag(Some(2.0));
    assert_eq!(late.cause(&idle_server()), Cause::LoadGenerator(false));
}

#[test]
fn apf_rejections_at_baseline_ratio_are_not_the_bottleneck() {
    let rejected = |requests: f64, rejected: f64| Metrics {
        requests,
        rejected: Some(rejected),
        ..idle_server()
    };
    let baseline = rejected(400.0, 20.0);
    assert_eq!(rejected(900.0, 45.0).cause(&baseline), Cause::Unknown(None));
    assert_eq!(
        rejected(900.0, 450.0).cause(&baseline),
        Cause::Fairness(0.5, 0.0, None)
    );
}

#[test]
fn cpu_wait_or_send_lag_indicates_saturated_load_generator() {
    let mut measured = [None; METRIC_EXPRESSIONS.len()];
    (measured[1], measured[2]) = (Some(0.5), Some(0.45));
    let metrics = Metrics::new(&measured, 1000.0);
    assert_eq!(
        metrics.cause(&Metrics::default()),
        Cause::LoadGenerator(false)
    );
    // A send lag of half a second is significant only with enough requests.
    (measured[1], measured[3]) = (None, Some(0.5));
    let is_late = |requests| {
        let metrics = Metrics::new(&measured, requests);
        metrics.cause(&Metrics::default()) == Cause::LoadGenerator(false)
    };
    assert!(is_late(1000.0) && !is_late(20.0));
}

#[test]
fn http2_stream_limit_is_the_bottleneck_unless_server_is_saturated() {
    let cause = |metrics: Metrics, wait| metrics.with_stream_wait(Some(wait)).cause(&idle_server());
    assert_eq!(cause(idle_server(), 0.9), Cause::Streams(0.9));
    assert_eq!(cause(idle_server(), 0.05), Cause::Unknown(None));
    let busy = || idle_server().with_busy_clients(Some(200));
    assert_eq!(cause(busy(), 0.05), Cause::Streams(0.05));
    assert_eq!(cause(busy(), 0.0), Cause::Clients(200));
    let saturated = Metrics {
        cores_used: Some(1.9),
        ..idle_server()
    };
    assert_eq!(cause(saturated, 0.9), Cause::ServerCpu(1.9, 2.0));
}
