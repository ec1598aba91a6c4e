//! The attribution of planted delays to components.

use super::*;

#[test]
fn recovers_a_delay_in_each_component() {
    for (component, planted) in [
        (Network, HEALTHY),
        (
            ApfQueue,
            Planted {
                queue: 300.0,
                ..HEALTHY
            },
        ),
        (
            Webhook,
            Planted {
                webhook: 300.0,
                ..HEALTHY
            },
        ),
        (
            Etcd,
            Planted {
                etcd: 302.0,
                ..HEALTHY
            },
        ),
        (
            ApiServer,
            Planted {
                own: 302.0,
                ..HEALTHY
            },
        ),
    ] {
        let server = Server::default().serves("PUT", REQUESTS, planted);
        diagnose(&[server], &[&phase("PUT", |_| 305.0, 0.0)])
            .assert(Some(component), &[(component, 300.0)]);
    }
}

#[test]
fn names_no_cause_without_growth_or_with_two_contributors() {
    diagnose(
        &[gets(HEALTHY).cpu_saturated()],
        &[&phase("GET", |_| 5.5, 0.0)],
    )
    .assert(None, &[]);
    let both = diagnose(
        &[gets(Planted {
            etcd: 152.0,
            ..HEALTHY
        })],
        &[&phase("GET", |_| 355.0, 0.0)],
    );
    both.assert(None, &[(Etcd, 150.0), (Network, 200.0)]);
    assert_eq!(
        both.explanation,
        "no single cause. Contributors: the network, or a proxy or load balancer; etcd"
    );
}

#[test]
fn separates_priority_levels_and_names_the_holder_of_the_seats() {
    // Both loads have the same verb and resource, and the noisy tenant's writes queue much longer than they do.
    let server = gets(Planted {
        queue: 2000.0,
        ..HEALTHY
    })
    .serves("GET", REQUESTS, HEALTHY)
    .serves(
        "PUT",
        20,
        Planted {
            queue: 15_000.0,
            webhook: 5000.0,
            ..HEALTHY
        },
    );
    let (shared, protected) = (phase("GET", |_| 2005.0, 1500.0), phase("GET", |_| 5.0, 0.0));
    let outcome = diagnose(std::slice::from_ref(&server), &[&shared, &protected]);
    outcome.assert(Some(ApfQueue), &[(ApfQueue, 2000.0), (Client, 1500.0)]);
    let expected = "the APF queue of priority level `shared`. Its seats were held by requests waiting in the admission webhook \
                    `policy.example.com`. The client time is a consequence: all clients were waiting for these responses";
    assert_eq!(outcome.explanation, expected);
    diagnose(&[server], &[&protected, &shared]).assert(None, &[]);
}

#[test]
fn write_that_only_queues_takes_no_share_of_another_resources_webhook() {
    let mut server = Server::default().serves(
        "PUT",
        REQUESTS,
        Planted {
            queue: 300.0,
            webhook: 1000.0,
            ..HEALTHY
        },
    );
    let secrets = server.0.requests.remove(&key("PUT")).unwrap();
    server.0.requests.insert(
        RequestKey {
            resource: "secrets".into(),
            ..key("PUT")
        },
        secrets,
    );
    server.0.etcd.clear();
    let server = server.serves(
        "PUT",
        REQUESTS,
        Planted {
            queue: 300.0,
            ..HEALTHY
        },
    );
    diagnose(&[server], &[&phase("PUT", |_| 305.0, 0.0)])
        .assert(Some(ApfQueue), &[(ApfQueue, 300.0)]);
}

#[test]
fn cheap_request_keeps_its_queue_wait_next_to_expensive_requests_of_its_type() {
    let queued = Planted {
        queue: 3000.0,
        ..HEALTHY
    };
    let server = gets(queued).serves(
        "GET",
        REQUESTS,
        Planted {
            own: 4002.0,
            ..queued
        },
    );
    let (cheap, expensive) = (phase("GET", |_| 3005.0, 0.0), phase("GET", |_| 7005.0, 0.0));
    diagnose(&[server], &[&cheap, &expensive]).assert(Some(ApfQueue), &[(ApfQueue, 3000.0)]);
}

#[test]
fn cached_reads_take_no_share_of_a_slow_etcd() {
    let cached = Planted {
        own: 0.1,
        ..Planted::default()
    };
    let server = Server::default()
        .serves(
            "LIST",
            REQUESTS,
            Planted {
                etcd: 102.0,
                ..HEALTHY
            },
        )
        .serves("GET", 4000, cached);
    diagnose(&[server], &[&phase("LIST", |_| 105.0, 0.0)]).assert(Some(Etcd), &[(Etcd, 100.0)]);
}

#[test]
fn pages_of_a_list_are_one_request() {
    let mut lists = phase("LIST", |_| 305.0, 0.0);
    lists.series[0]
        .counters
        .insert("extra_pages".into(), (2 * REQUESTS).into());
    let server = Server::default().serves(
        "LIST",
        3 * REQUESTS,
        Planted {
            etcd: 100.5,
            own: 1.0,
            ..HEALTHY
        },
    );
    diagnose(&[server], &[&lists]).assert(Some(Etcd), &[(Etcd, 300.0)]);
}

#[test]
fn pauses_are_not_network_in_any_series() {
    let server = gets(HEALTHY).serves("PUT", REQUESTS, HEALTHY);
    let mut mixed = phase(
        "GET",
        |index| 5.0 + 20.0 * f64::from(50_u32.saturating_sub(index)),
        0.0,
    );
    mixed
        .series
        .extend(phase("PUT", |index| if index < 70 { 155.0 } else { 5.0 }, 0.0).series);
    let (load, window) = (load(&mixed), window(&[server], &[&mixed]));
    let metrics = Breakdown::new(&load, &window, None).metrics_by_series();
    let network = metrics
        .iter()
        .filter(|metric| metric.label("component") == Some("network"));
    assert_eq!(
        network.filter(|metric| metric.value < 0.006).count(),
        2,
        "{metrics:?}"
    );
}

#[test]
fn separates_the_client_without_server_metrics() {
    let outcome = diagnose(&[], &[&phase("GET", |_| 305.0, 20.0)]);
    outcome.assert(None, &[(Client, 20.0), (Unattributed, 300.0)]);
    assert_eq!(outcome.codes, ["diagnosis/incomplete"]);
}

#[test]
fn distinguishes_the_reasons_for_client_time() {
    for (metric, advice) in [
        ("send_lag_mean", "load generator is saturated"),
        ("stream_wait_mean", "raise --conns"),
        ("cpu", "raise a fixed --client"),
    ] {
        let waiting = with_metric(phase("GET", |_| 5.0, 200.0), metric, 0.2);
        let outcome = diagnose(&[gets(HEALTHY)], &[&waiting]);
        outcome.assert(Some(Client), &[(Client, 200.0)]);
        assert!(outcome.explanation.contains(advice), "{outcome:?}");
        assert!(outcome.is_generator_limited);
    }
}

#[test]
fn reconnect_does_not_hide_a_wait_for_credentials() {
    let mut waiting = phase("GET", |_| 5.0, 200.0);
    waiting.counters.insert("redials".into(), 1);
    let counters = &mut waiting.series[0].counters;
    counters.insert("credential_waits".into(), REQUESTS.into());
    let outcome = diagnose(&[gets(HEALTHY)], &[&waiting]);
    assert!(outcome.explanation.contains("credentials"), "{outcome:?}");
    assert!(outcome.is_generator_limited);
}

#[test]
fn rejections_are_an_event_and_not_a_latency() {
    let mut rejected = phase("GET", |_| 8.0, 0.0);
    rejected.series[0].errors.insert("http/429".into(), 50);
    let outcome = diagnose(
        &[gets(Planted {
            own: 5.0,
            ..HEALTHY
        })],
        &[&rejected],
    );
    assert_eq!(
        (outcome.cause, &*outcome.explanation),
        (None, "requests were rejected with HTTP 429")
    );
    assert_eq!(outcome.codes, ["diagnosis/rejections"]);
}

#[test]
fn time_that_was_unattributed_in_the_baseline_is_not_growth() {
    let server = gets(Planted {
        etcd: 6.0,
        ..Planted::default()
    });
    let outcome = diagnose_against(Server::default(), &[server], &[&phase("GET", |_| 8.0, 0.0)]);
    assert_eq!(outcome.cause, None);
}

#[test]
fn new_etcd_operations_count_as_etcd() {
    for (verb, operation, cause) in [
        ("GET", "getCurrentResourceVersion", Etcd),
        ("PATCH", "updateGet", Etcd),
        ("DELETE", "deleteGet", Etcd),
        ("LIST", "listStream", Etcd),
        ("POST", "notYetInvented", Etcd),
        ("LIST", "listOnlyKeys", ApiServer),
    ] {
        let mut server = Server::default().serves(verb, REQUESTS, SLOW_SERVER);
        let row = EtcdKey {
            operation: operation.into(),
            kind: "configmaps".into(),
        };
        server.0.etcd.insert(row, times(REQUESTS, 500.0));
        diagnose(&[server], &[&phase(verb, |_| 505.0, 0.0)]).assert(Some(cause), &[(cause, 500.0)]);
    }
}

#[test]
fn constant_delay_in_part_of_the_period_is_network() {
    for (delayed, delay_ms, cause) in [
        (160, 500.0, Some(Network)),
        (60, 500.0, Some(Network)),
        // Each client had one request in a paused server.
        (10, 500.0, None),
        (60, 5000.0, None),
    ] {
        let late = phase(
            "GET",
            |index| if index < delayed { 5.0 + delay_ms } else { 5.0 },
            0.0,
        );
        let added_ms = delay_ms * f64::from(delayed) / f64::from(REQUESTS);
        diagnose(&[gets(HEALTHY)], &[&late])
            .assert(cause, &[(cause.unwrap_or(Unattributed), added_ms)]);
    }
}

#[test]
fn breakdown_states_the_base_of_its_shares() {
    let server = gets(Planted {
        own: 6.0,
        ..Planted::default()
    });
    let text = diagnose(&[server], &[&phase("GET", |_| 7.0, 0.0)]).breakdown;
    assert!(
        text.contains("(4.00ms added, 2.00ms saved): API server 4.00ms (100%)"),
        "{text}"
    );
}

#[test]
fn aggregated_api_does_not_suggest_an_unscraped_server() {
    let requests = phase("GET", |_| 50.0, 0.0);
    let window = window(&[gets(HEALTHY)], &[]);
    for (group, findings) in [("metrics.k8s.io", 0), ("coordination.k8s.io", 1)] {
        let load = Load::new([&requests], |verb| {
            Some(RequestKey {
                group: group.into(),
                ..key(verb)
            })
        });
        let breakdown = Breakdown::new(&load, &window, None);
        assert_eq!(
            Diagnosis::new(&breakdown).instance_findings().count(),
            findings
        );
    }
}

#[test]
fn expected_403_has_server_time_only_if_admission_denied_it() {
    let mut denied = phase("GET", |_| 5.0, 0.0);
    let counters = &mut denied.series[0].counters;
    counters.insert("status_403".into(), (REQUESTS / 2).into());
    let ambiguities = |served| {
        let server = Server::default().serves("GET", served, HEALTHY);
        let (load, window) = (load(&denied), window(&[server], &[&denied]));
        Vec::from_iter(Breakdown::new(&load, &window, None).ambiguities)
    };
    let rejected = crate::diagnosis::breakdown::Ambiguity::RejectedRequests;
    assert!(!ambiguities(REQUESTS).contains(&rejected));
    assert_eq!(ambiguities(REQUESTS / 2), [rejected]);
}

#[test]
fn unmeasured_component_has_saved_no_time() {
    let outcome = diagnose(&[Server::default()], &[&phase("GET", |_| 5.0, 0.0)]);
    assert!(
        outcome.added_ms.iter().all(|(_, ms)| ms.abs() < 0.1),
        "{outcome:?}"
    );
}

#[test]
fn apply_to_an_existing_object_takes_no_share_of_the_creates() {
    let planted = Planted {
        webhook: 200.0,
        etcd: 0.0,
        ..HEALTHY
    };
    let mut server = Server::default()
        .serves("POST", REQUESTS, planted)
        .serves("APPLY", REQUESTS, planted);
    server.0.admission = ["CREATE", "UPDATE"]
        .map(|operation| (operation.into(), times(REQUESTS, 200.0)))
        .into();
    server
        .0
        .requests
        .get_mut(&key("APPLY"))
        .unwrap()
        .by_code
        .insert("200".into(), REQUESTS.into());
    diagnose(&[server], &[&phase("POST", |_| 203.0, 0.0)])
        .assert(Some(Webhook), &[(Webhook, 200.0)]);
}
