//! Diagnoses with several API servers, or with other clients.

use kperf_cluster::server_metrics::{Origin, ScrapeError, ScrapeFailure};

use super::*;

#[test]
fn names_the_affected_instance() {
    let half = |planted| Server::default().serves("GET", REQUESTS / 2, planted);
    let mixed = phase("GET", |index| if index % 2 == 0 { 5.0 } else { 805.0 }, 0.0);
    let outcome = diagnose(
        &[
            half(HEALTHY),
            half(Planted {
                own: 802.0,
                ..HEALTHY
            }),
        ],
        &[&mixed],
    );
    outcome.assert(Some(ApiServer), &[(ApiServer, 400.0)]);
    assert_eq!(
        outcome.explanation,
        "the API server. Affected API server: server-1"
    );
    assert_eq!(outcome.codes, ["diagnosis/instance"]);
    // Without the metrics of the slow instance, its time must not count as network.
    diagnose(&[half(HEALTHY)], &[&mixed]).assert(None, &[(Unattributed, 403.0)]);
}

#[test]
fn watches_do_not_hide_a_slow_instance() {
    let server = |own| {
        let watch = Planted {
            own: 60_000.0,
            ..Planted::default()
        };
        Server::default()
            .serves("GET", REQUESTS / 2, Planted { own, ..HEALTHY })
            .serves("WATCH", 2, watch)
    };
    let mut mixed = phase("GET", |index| if index % 2 == 0 { 5.0 } else { 105.0 }, 0.0);
    mixed.series.push(Series {
        name: "WATCH".to_owned(),
        ..Series::default()
    });
    let outcome = diagnose(&[server(2.0), server(102.0)], &[&mixed]);
    assert!(
        outcome
            .codes
            .iter()
            .any(|code| code == "diagnosis/instance"),
        "{outcome:?}"
    );
}

#[test]
fn instance_without_a_last_scrape_is_named_only_if_it_failed_and_another_is_healthy() {
    let (before, slow) = (phase("GET", |_| 5.0, 0.0), phase("GET", |_| 405.0, 0.0));
    let (before_load, before_window) = (load(&before), window(&[gets(HEALTHY)], &[&before]));
    let baseline = Breakdown::new(&before_load, &before_window, None);
    let server = gets(Planted {
        own: 402.0,
        ..HEALTHY
    });
    let (load, mut window) = (load(&slow), window(&[server], &[&slow]));
    let refused = ScrapeError::Connection("refused".to_owned());
    for (name, error, affected) in [
        ("server-0", refused.clone(), 0),
        ("server-1", refused, 1),
        ("server-1", ScrapeError::NotReached, 0),
    ] {
        window.failures = vec![ScrapeFailure {
            instance: name.to_owned(),
            origin: Origin::Url,
            error,
        }];
        window.servers.disappeared = vec![name.to_owned()];
        let measured = Breakdown::new(&load, &window, Some(&baseline));
        assert_eq!(
            Diagnosis::new(&measured).affected_instances().len(),
            affected
        );
    }
}

#[test]
fn slow_requests_of_other_clients_are_not_the_cause() {
    let with_webhook = Planted {
        webhook: 600.0,
        ..HEALTHY
    };
    for (sent, served) in [("PUT", "PUT"), ("PATCH", "APPLY")] {
        let mut server =
            Server::default()
                .serves(served, REQUESTS, HEALTHY)
                .serves(served, 20, with_webhook);
        let stats = server.0.requests.get_mut(&key(served)).unwrap();
        let mut latency = Buckets::from_counts([("0.6", 200.0), ("+Inf", 220.0)]);
        latency.add_sum(stats.merged_latency().sum());
        stats.latencies.insert("resource".into(), latency);
        diagnose(&[server], &[&phase(sent, |_| 55.0, 0.0)]).assert(None, &[(Unattributed, 55.0)]);
    }
}

#[test]
fn webhook_of_another_client_does_not_make_an_instance_slow() {
    let half = Server::default().serves("PUT", REQUESTS / 2, HEALTHY);
    let with_neighbour = half.clone().serves(
        "PUT",
        50,
        Planted {
            webhook: 200.0,
            ..HEALTHY
        },
    );
    let outcome = diagnose(&[half, with_neighbour], &[&phase("PUT", |_| 55.0, 0.0)]);
    assert!(
        outcome
            .codes
            .iter()
            .all(|code| code != "diagnosis/instance"),
        "{outcome:?}"
    );
}

#[test]
fn hang_of_one_instance_is_not_network() {
    let half = Server::default().serves("GET", REQUESTS / 2, HEALTHY);
    let hang = phase(
        "GET",
        |index| 5.0 + 100.0 * f64::from(50_u32.saturating_sub(index)),
        0.0,
    );
    let hang = with_metric(hang, "longest_gap", 0.1);
    diagnose(&[half.clone(), half], &[&hang]).assert(None, &[(Unattributed, 637.0)]);
}

#[test]
fn fast_requests_of_other_clients_do_not_turn_into_network() {
    let server = gets(Planted {
        own: 402.0,
        ..HEALTHY
    })
    .serves("GET", 3 * REQUESTS, HEALTHY);
    diagnose(&[server], &[&phase("GET", |_| 405.0, 0.0)])
        .assert(None, &[(ApiServer, 100.0), (Unattributed, 301.0)]);
}

#[test]
fn network_time_names_the_server_that_the_balancer_has_avoided() {
    let server = |percent: u32| {
        let count = REQUESTS * percent / 100;
        let mut server = Server::default().serves("GET", count, HEALTHY);
        let stats = server.0.requests.entry(key("GET")).or_default();
        stats.by_code.insert("200".into(), count.into());
        server
    };
    let explain = |shares: [u32; 3]| {
        let (before, during) = (phase("GET", |_| 5.0, 0.0), phase("GET", |_| 305.0, 0.0));
        let (before_load, load) = (load(&before), load(&during));
        let before_window = window(&[34, 33, 33].map(server), &[&before]);
        let window = window(&shares.map(server), &[&during]);
        let baseline = Breakdown::new(&before_load, &before_window, None);
        Diagnosis::new(&Breakdown::new(&load, &window, Some(&baseline))).explain()
    };
    let avoided = explain([45, 10, 45]);
    assert!(
        avoided.contains("waited for the API server at server-1"),
        "{avoided}"
    );
    assert_eq!(
        explain([33, 33, 34]),
        "the network, or a proxy or load balancer"
    );
}

#[test]
fn names_a_paused_instance_only_if_requests_hung() {
    for (running_seconds, slowest_ms, is_named) in [
        ([10.0, 5.0], 4000.0, true),
        ([10.0, 5.0], 200.0, false),
        ([10.0, 9.0], 4000.0, false),
        // Aggregated APIs add to the timer, and another version may have a slower one.
        ([15.0, 10.0], 4000.0, false),
        ([5.0, 5.0], 4000.0, false),
    ] {
        let servers = running_seconds.map(|seconds| {
            let mut server = Server::default().serves("GET", REQUESTS / 2, HEALTHY);
            server.0.running_seconds = Some(seconds);
            server
        });
        let hung = phase(
            "GET",
            |index| if index < 20 { slowest_ms } else { 5.0 },
            0.0,
        );
        let text = diagnose(&servers, &[&hung]).explanation;
        let expected = "an API server was paused. Affected API server: server-1";
        assert_eq!(text == expected, is_named, "{text}");
        assert_eq!(text.contains("server-"), is_named, "{text}");
    }
}
