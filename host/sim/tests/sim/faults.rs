//! Tests each injected fault from the client's point of view.

use std::time::{Duration, Instant};

use http::Method;
use kperf_sim::{Faults, SimConfig};

use crate::client::{Client, Protocol, small_config, start};

fn config_with_faults(faults: &str) -> SimConfig {
    SimConfig {
        faults: faults.parse::<Faults>().unwrap(),
        ..small_config()
    }
}

const PATH: &str = "/api/v1/namespaces/ns-0/configmaps/cm-0";
const LIST: &str = "/api/v1/pods";

#[tokio::test]
async fn latency_fault_delays_responses() {
    let sim = start(config_with_faults("latency=80ms"));
    let mut client = Client::new(&sim).await;
    let started = Instant::now();
    assert_eq!(client.get(PATH).await.code, 200);
    // A sleep never ends early, so this holds on any machine.
    assert!(started.elapsed() >= Duration::from_millis(80));
}

#[tokio::test]
async fn injected_429_sets_retry_after_and_exempts_health_checks() {
    let sim = start(config_with_faults("429=1:3s"));
    let mut client = Client::new(&sim).await;
    let response = client.get(PATH).await;
    assert_eq!(response.code, 429);
    assert_eq!(response.headers["retry-after"], "3");
    assert_eq!(response.json()["reason"], "TooManyRequests");
    assert_eq!(client.get("/readyz").await.code, 200);
    sim.faults().set(Faults::default());
    assert_eq!(client.get(PATH).await.code, 200);
}

#[tokio::test]
async fn server_error_fault_returns_500_503_and_504() {
    let sim = start(config_with_faults("5xx=1"));
    let mut client = Client::new(&sim).await;
    let mut codes = std::collections::BTreeSet::new();
    for _ in 0..40 {
        codes.insert(client.get(PATH).await.code.as_u16());
    }
    assert_eq!(codes.into_iter().collect::<Vec<_>>(), [500, 503, 504]);
}

#[tokio::test]
async fn reset_fault_closes_the_connection() {
    for protocol in [Protocol::Http1, Protocol::Http2] {
        // With a few seeds, both kinds of reset occur: before the response, and in the middle of its body.
        for seed in 0..6 {
            let sim = start(config_with_faults(&format!("reset=1,seed={seed}")));
            let mut client = Client::connect(&sim, protocol, false).await;
            assert!(
                client.send(Method::GET, LIST, &[], "").await.is_err(),
                "{protocol:?} {seed}"
            );
            let error = client.connection.await.unwrap();
            if protocol == Protocol::Http2 {
                let text = format!("{:?}", error.unwrap_err());
                // The kind of error depends on whether the client was writing when the RST arrived.
                assert!(
                    ["reset", "ConnectionReset", "BrokenPipe"]
                        .iter()
                        .any(|word| text.contains(word)),
                    "{text}"
                );
            }
        }
    }
}

#[tokio::test]
async fn truncate_fault_resets_stream_but_not_connection() {
    let sim = start(config_with_faults("truncate=1"));
    let mut client = Client::new(&sim).await;
    let response = client.open(Method::GET, LIST, &[], "").await.unwrap();
    assert_eq!(response.status(), 200);
    let error = http_body_util::BodyExt::collect(response.into_body())
        .await
        .unwrap_err();
    assert!(format!("{error:?}").contains("Reset"), "{error:?}");
    sim.faults().set(Faults::default());
    assert_eq!(client.get(PATH).await.code, 200);

    sim.faults().set("truncate=1".parse().unwrap());
    let mut http1_client = Client::connect(&sim, Protocol::Http1, false).await;
    assert!(http1_client.send(Method::GET, LIST, &[], "").await.is_err());
}

#[tokio::test]
async fn goaway_fault_closes_connection_gracefully() {
    let sim = start(config_with_faults("goaway=5"));
    let mut client = Client::new(&sim).await;
    for _ in 0..5 {
        assert_eq!(client.get(PATH).await.code, 200);
    }
    // The connection was closed without an error, and accepts no more requests.
    client.connection.await.unwrap().unwrap();
    let mut next = Client::new(&sim).await;
    assert_eq!(next.get(PATH).await.code, 200);
}

#[tokio::test]
async fn stall_fault_delays_responses_until_it_ends() {
    let sim = start(config_with_faults("stall=200ms@0s"));
    let mut client = Client::new(&sim).await;
    let started = Instant::now();
    assert_eq!(client.get(PATH).await.code, 200);
    assert!(started.elapsed() >= Duration::from_millis(190));
    // The stall occurs only once, and another can be started on demand.
    let started = Instant::now();
    sim.faults().stall(Duration::from_millis(150));
    assert_eq!(client.get(PATH).await.code, 200);
    assert!(started.elapsed() >= Duration::from_millis(150));
}

#[tokio::test]
async fn requests_beyond_max_concurrent_streams_all_succeed() {
    let sim = start(SimConfig {
        max_concurrent_streams: 8,
        ..config_with_faults("latency=1ms")
    });
    let client = std::sync::Arc::new(tokio::sync::Mutex::new(Client::new(&sim).await));
    let mut tasks = Vec::new();
    for _ in 0..64 {
        let client = std::sync::Arc::clone(&client);
        tasks.push(tokio::spawn(async move {
            // The lock is held only while sending, so many streams are open at the same time.
            let opened = client.lock().await.open(Method::GET, PATH, &[], "").await;
            opened.unwrap().status()
        }));
    }
    for task in tasks {
        assert_eq!(task.await.unwrap(), 200);
    }
}

#[tokio::test]
async fn serves_plain_http_without_tls() {
    let sim = start(SimConfig {
        tls: false,
        open: true,
        threads: 2,
        ..small_config()
    });
    assert!(sim.url().starts_with("http://"));
    let tcp = tokio::net::TcpStream::connect(sim.address()).await.unwrap();
    let io = hyper_util::rt::TokioIo::new(tcp);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(io).await.unwrap();
    tokio::spawn(connection);
    let request = http::Request::get(PATH)
        .header("host", "sim")
        .body(http_body_util::Empty::<bytes::Bytes>::new())
        .unwrap();
    assert_eq!(sender.send_request(request).await.unwrap().status(), 200);
}
