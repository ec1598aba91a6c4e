//! Delays of the API server itself: its stages, its audit log and its wait for a CPU.

use super::*;

#[test]
fn wait_outside_the_servers_timer_is_not_network() {
    // The server is frozen for most of each second, and requests wait in its socket.
    let bursts = phase(
        "GET",
        |index| 5.0 + f64::from((index % 20).saturating_sub(3)) * 50.0,
        0.0,
    );
    let starved = diagnose(&[gets(HEALTHY).cpu_saturated()], &[&bursts]);
    starved.assert(Some(ApiServer), &[(ApiServer, 340.0)]);
    assert_eq!(
        starved.explanation,
        "the API server, which used 1.9 of 2 CPU cores"
    );
    let paused = diagnose(&[gets(HEALTHY)], &[&bursts]);
    paused.assert(None, &[(Unattributed, 340.0)]);
    assert_eq!(paused.codes, ["diagnosis/incomplete"]);
    // A network delay slows every request, also on a busy server.
    diagnose(
        &[gets(HEALTHY).cpu_saturated()],
        &[&phase("GET", |_| 155.0, 0.0)],
    )
    .assert(Some(Network), &[(Network, 150.0)]);
}

#[test]
fn wait_for_a_simulator_in_this_process_is_not_network() {
    let phase = phase("GET", |_| 45.0, 0.0);
    let (load, mut window) = (load(&phase), window(&[gets(HEALTHY)], &[&phase]));
    window.is_in_process = true;
    let times = Breakdown::new(&load, &window, None).times;
    assert!(times.get(ApiServer) > 0.04, "{times:?}");
}

#[test]
fn names_a_slow_stage_instead_of_cpu_pressure() {
    for (timer, calls, title) in [
        ("authentication", 4 * REQUESTS, "authentication"),
        ("authorization", 4 * REQUESTS, "authorization"),
        ("impersonation", 4 * REQUESTS, "authorization"),
        ("ValidatingAdmissionPolicy", REQUESTS, "admission policies"),
    ] {
        // The requests of other clients pass the filters without a delay.
        let server = Server::default()
            .serves("PUT", REQUESTS, SLOW_SERVER)
            .serves("GET", 3 * REQUESTS, Planted::default())
            .stage(timer, calls, 500.0 * f64::from(REQUESTS) / f64::from(calls));
        let outcome = diagnose(&[server.cpu_saturated()], &[&phase("PUT", |_| 505.0, 0.0)]);
        outcome.assert(Some(ApiServer), &[(ApiServer, 500.0)]);
        assert_eq!(
            outcome.explanation,
            format!("the API server, which spent 500ms more in {title}")
        );
    }
}

#[test]
fn blocking_audit_is_not_network() {
    let both_events = gets(SLOW_SERVER).stage("audit", REQUESTS, 500.0);
    for (server, added_ms) in [
        (gets(HEALTHY).audits(REQUESTS, REQUESTS), 500.0),
        (
            both_events.clone().audits(2 * REQUESTS, 2 * REQUESTS),
            1000.0,
        ),
        // A log file on a slow disk.
        (both_events.audits(2 * REQUESTS, 0), 1000.0),
    ] {
        let outcome = diagnose(&[server], &[&phase("GET", |_| 5.0 + added_ms, 0.0)]);
        outcome.assert(Some(ApiServer), &[(ApiServer, added_ms)]);
        assert!(outcome.explanation.ends_with("in audit"), "{outcome:?}");
    }
}

#[test]
fn audit_time_is_not_diluted_by_requests_outside_the_period() {
    let server = gets(HEALTHY).serves("GET", REQUESTS, HEALTHY);
    let (during, after) = (phase("GET", |_| 1005.0, 0.0), phase("GET", |_| 5.0, 0.0));
    diagnose(
        &[server.audits(2 * REQUESTS, 2 * REQUESTS)],
        &[&during, &after],
    )
    .assert(Some(ApiServer), &[(ApiServer, 1000.0)]);
}

#[test]
fn batched_audit_and_other_webhooks_do_not_hide_the_network() {
    diagnose(
        &[gets(HEALTHY).audits(REQUESTS, 20)],
        &[&phase("GET", |_| 505.0, 0.0)],
    )
    .assert(Some(Network), &[(Network, 500.0)]);
    let server = Server::default().serves(
        "PUT",
        REQUESTS,
        Planted {
            webhook: 500.0,
            ..HEALTHY
        },
    );
    diagnose(
        &[server.audits(REQUESTS, REQUESTS)],
        &[&phase("PUT", |_| 1005.0, 0.0)],
    )
    .assert(None, &[(Network, 500.0), (Webhook, 500.0)]);
}

#[test]
fn signal_of_the_baseline_explains_nothing() {
    let baseline = || gets(HEALTHY).cpu_saturated();
    let server = [gets(SLOW_SERVER).cpu_saturated()];
    let mut slow = phase("GET", |_| 505.0, 0.0);
    assert_eq!(
        diagnose_against(baseline(), &server, &[&slow]).explanation,
        "the API server"
    );
    let bursts = phase("GET", |index| 5.0 + f64::from(index % 20) * 50.0, 0.0);
    diagnose_against(baseline(), &[baseline()], &[&bursts]).assert(None, &[(Unattributed, 475.0)]);
    // A saturated server does explain why a higher rate is slower.
    slow.length_ns /= 2;
    assert!(
        diagnose_against(baseline(), &server, &[&slow])
            .explanation
            .ends_with("CPU cores")
    );
}

#[test]
fn starvation_does_not_change_the_measured_etcd_time() {
    let paused = phase("GET", |index| 5.0 + f64::from(index % 20) * 100.0, 0.0);
    for (etcd, cause) in [(900.0, Some(Etcd)), (600.0, None), (400.0, Some(ApiServer))] {
        let server = gets(Planted {
            etcd: etcd + 2.0,
            ..HEALTHY
        });
        diagnose(&[server.cpu_saturated()], &[&paused])
            .assert(cause, &[(Etcd, etcd), (ApiServer, 950.0 - etcd)]);
    }
}

#[test]
fn starvation_does_not_make_a_minor_component_the_cause() {
    let planted = Planted {
        webhook: 280.0,
        etcd: 282.0,
        ..HEALTHY
    };
    let server = Server::default().serves("PUT", REQUESTS, planted);
    let bursts = phase("PUT", |index| 5.0 + f64::from(index % 20) * 100.0, 0.0);
    diagnose(&[server.cpu_saturated()], &[&bursts])
        .assert(None, &[(ApiServer, 390.0), (Etcd, 280.0), (Webhook, 280.0)]);
}

#[test]
fn scheduling_latency_explains_a_wait_only_if_the_server_became_slower() {
    let bursts = phase("GET", |index| 5.0 + f64::from(index % 20) * 50.0, 0.0);
    for (own, cause) in [(2.0, None), (202.0, Some(ApiServer))] {
        let mut server = gets(Planted { own, ..HEALTHY });
        server.0.scheduler_latency = Buckets::from_counts([("0.1", 100.0), ("+Inf", 100.0)]);
        diagnose(&[server], &[&bursts]).assert(cause, &[(cause.unwrap_or(Unattributed), 475.0)]);
    }
}
