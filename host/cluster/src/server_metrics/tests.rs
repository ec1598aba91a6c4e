//! Scrapes instances over real sockets, each at its own address and all with the same TLS name.

use std::{
    future::Future, io, net::SocketAddr, pin::Pin, sync::Arc, sync::atomic::AtomicU32,
    sync::atomic::Ordering,
};

use http::{HeaderMap, HeaderValue, header::AUTHORIZATION};
use kperf_engine::config::{Proxy, ProxyKind, Target, TlsConfig};
use kperf_sim::{Seed, Sim, SimConfig};
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use rustls_pki_types::{PrivateKeyDer, ServerName};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use super::*;

/// The name in the certificate. Only the test's resolver can resolve it.
const SERVER_NAME: &str = "api.example";

struct TestResolver(Mutex<Vec<SocketAddr>>);

fn resolver_of(addresses: &[SocketAddr]) -> Arc<TestResolver> {
    Arc::new(TestResolver(Mutex::new(addresses.to_vec())))
}

impl Resolve for TestResolver {
    fn resolve<'a>(
        &'a self,
        host: &'a str,
        _: u16,
    ) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>> {
        Box::pin(async move {
            if host == SERVER_NAME {
                Ok(self.0.lock().clone())
            } else {
                Err(io::Error::other(format!("unknown host {host}")))
            }
        })
    }
}

/// Starts a fake instance that reports its number of cores, counts its scrapes, and lists `peers` in its EndpointSlice.
async fn start_instance(
    tls: &Arc<ServerConfig>,
    cores: u32,
    start: f64,
    peers: &[SocketAddr],
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = TlsAcceptor::from(Arc::clone(tls));
    let endpoints: Vec<_> = peers
        .iter()
        .map(|peer| serde_json::json!({"addresses": [peer.ip().to_string()]}))
        .collect();
    let port = peers.first().map_or(0, SocketAddr::port);
    let slice =
        serde_json::json!({"endpoints": endpoints, "ports": [{"name": "https", "port": port}]});
    tokio::spawn(async move {
        let scrapes = AtomicU32::new(0);
        while let Ok((tcp, _)) = listener.accept().await {
            let Ok(mut stream) = acceptor.accept(tcp).await else {
                continue;
            };
            assert_eq!(stream.get_ref().1.server_name(), Some(SERVER_NAME));
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            let allowed = head.contains("authorization: Bearer right\r\n");
            let (status, body) = if head.starts_with("GET /prefix/metrics HTTP/1.1\r\n") && allowed
            {
                let count = scrapes.fetch_add(1, Ordering::SeqCst);
                (
                    "200 OK",
                    format!(
                        "go_sched_gomaxprocs_threads {cores}\nprocess_start_time_seconds {start}\n\
                         process_cpu_seconds_total {count}\n"
                    ),
                )
            } else if head.starts_with("GET /prefix/apis/discovery.k8s.io/") && allowed {
                ("200 OK", slice.to_string())
            } else {
                (
                    "403 Forbidden",
                    r#"{"message": "forbidden: no"}"#.to_owned(),
                )
            };
            let response = format!(
                "HTTP/1.1 {status}\r\nDate: Sat, 28 Nov 2026 19:00:00 GMT\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(response.as_bytes()).await.unwrap();
            stream.shutdown().await.ok();
        }
    });
    address
}

/// Returns matching server and client TLS configurations for [`SERVER_NAME`].
fn tls_configs() -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let certified = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
    let provider = Arc::new(kperf_engine::config::crypto_provider());
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certified.cert.der().clone()], key)
        .unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certified.cert.der().clone()).unwrap();
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    (Arc::new(server), Arc::new(client))
}

fn target(client: Arc<ClientConfig>, token: &str) -> Target {
    let mut headers = HeaderMap::new();
    headers.insert(
        AUTHORIZATION,
        HeaderValue::from_str(&format!("Bearer {token}")).unwrap(),
    );
    Target {
        host: SERVER_NAME.to_owned(),
        port: 6443,
        addresses: Vec::new(),
        path_prefix: "/prefix".to_owned(),
        tls: Some(TlsConfig {
            config: client,
            server_name: ServerName::try_from(SERVER_NAME).unwrap(),
            is_verified: true,
        }),
        headers: Arc::new(headers),
        proxy: None,
        warnings: Default::default(),
    }
}

#[tokio::test]
async fn scrapes_every_resolved_address_with_server_tls_name() {
    let (server, client) = tls_configs();
    let first = start_instance(&server, 2, 10.5, &[]).await;
    let second = start_instance(&server, 4, 20.5, &[]).await;
    let resolver = resolver_of(&[first, second, first]);
    let scraper = Scraper::discover_with(&target(client, "right"), resolver.clone()).await;
    assert_eq!(scraper.addresses(), [first.to_string(), second.to_string()]);
    let before = scraper.scrape().await;
    assert!(before.failures.is_empty(), "{:?}", before.failures);
    assert_eq!(
        before.cores(),
        [(first.to_string(), Some(2)), (second.to_string(), Some(4))]
    );
    assert!(before.samples[0].server_time.is_some());
    let after = scraper.scrape().await;
    let delta = ScrapeDelta::between(&before, &after);
    assert!(delta.is_complete());
    assert_eq!(delta.counters().cpu_seconds, Some(2.0));
}

#[tokio::test]
async fn follows_an_instance_to_its_new_address() {
    let (server, client) = tls_configs();
    let old = start_instance(&server, 2, 10.5, &[]).await;
    let closed = {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.local_addr().unwrap()
    };
    let resolver = resolver_of(&[old, closed]);
    let scraper = Scraper::discover_with(&target(client, "right"), resolver.clone()).await;
    assert_eq!(scraper.scrape().await.failures.len(), 1);

    let moved = start_instance(&server, 2, 10.5, &[]).await;
    let added = start_instance(&server, 4, 20.5, &[]).await;
    *resolver.0.lock() = vec![moved, added];
    let scrape = scraper.scrape().await;
    assert_eq!(
        scrape.cores(),
        [(old.to_string(), Some(2)), (added.to_string(), Some(4))]
    );
    // Only the former address that does not respond is dropped.
    assert_eq!(
        scraper.addresses(),
        [old, moved, added].map(|address| address.to_string())
    );
}

#[tokio::test]
async fn discovers_api_servers_from_endpoint_slice_and_counts_each_once() {
    let (server, client) = tls_configs();
    let hidden = start_instance(&server, 8, 30.5, &[]).await;
    // This instance lists the hidden instance in its EndpointSlice. The URL's second address reaches the same process.
    let public = start_instance(&server, 2, 10.5, &[hidden]).await;
    let same_process = start_instance(&server, 2, 10.5, &[]).await;
    let resolver = resolver_of(&[public, same_process]);
    let scraper = Scraper::discover_with(&target(client, "right"), resolver.clone()).await;
    assert_eq!(scraper.addresses().len(), 3);
    let scrape = scraper.scrape().await;
    assert_eq!(
        scrape.cores(),
        [(public.to_string(), Some(2)), (hidden.to_string(), Some(8))]
    );
}

#[tokio::test]
async fn skips_endpoint_slice_addresses_if_tls_verification_is_disabled() {
    let (server, client) = tls_configs();
    let hidden = start_instance(&server, 8, 30.5, &[]).await;
    let public = start_instance(&server, 2, 10.5, &[hidden]).await;
    let mut target = target(client, "right");
    target.tls.as_mut().unwrap().is_verified = false;
    let scraper = Scraper::discover_with(&target, resolver_of(&[public])).await;
    assert_eq!(scraper.addresses(), [public.to_string()]);
    assert_eq!(
        scraper.scrape().await.cores(),
        [(public.to_string(), Some(2))]
    );
}

/// Starts a proxy that accepts only an authenticated CONNECT to `authority`, and tunnels it to `address`.
async fn start_proxy(authority: &'static str, address: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut tcp, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(tcp.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            let is_authenticated = head.contains("Proxy-Authorization: Basic bWU6eW91\r\n");
            if !is_authenticated || !head.starts_with(&format!("CONNECT {authority} HTTP/1.1\r\n"))
            {
                let rejection = b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n";
                tcp.write_all(rejection).await.unwrap();
                continue;
            }
            tcp.write_all(b"HTTP/1.1 200 Connection established\r\nVia: test\r\n\r\n")
                .await
                .unwrap();
            let mut server = TcpStream::connect(address).await.unwrap();
            tokio::io::copy_bidirectional(&mut tcp, &mut server)
                .await
                .ok();
        }
    });
    proxy_address
}

#[tokio::test]
async fn proxied_scrape_uses_host_name_instead_of_discovered_addresses() {
    let (server, client) = tls_configs();
    let hidden = start_instance(&server, 8, 30.5, &[]).await;
    let public = start_instance(&server, 2, 10.5, &[hidden]).await;
    let authority = "api.example:6443";
    let proxy = start_proxy(authority, public).await;
    let mut target = target(client, "right");
    target.proxy = Some(Proxy {
        host: proxy.ip().to_string(),
        port: proxy.port(),
        kind: ProxyKind::Http {
            authorization: Some(HeaderValue::from_static("Basic bWU6eW91")),
        },
    });
    // The proxy resolves names, so the test's resolver returns no addresses.
    let empty_resolver = resolver_of(&[]);
    let scraper = Scraper::discover_with(&target, empty_resolver.clone()).await;
    assert_eq!(scraper.addresses(), [authority]);
    let scrape = scraper.scrape().await;
    assert!(scrape.failures.is_empty(), "{:?}", scrape.failures);
    assert_eq!(scrape.cores(), [(authority.to_owned(), Some(2))]);

    target.proxy.as_mut().unwrap().kind = ProxyKind::Http {
        authorization: None,
    };
    let scrape = Scraper::discover_with(&target, empty_resolver.clone())
        .await
        .scrape()
        .await;
    let message = scrape.failures[0].error.to_string();
    assert!(message.contains("the proxy responded"), "{message}");
    assert!(message.contains("407"), "{message}");
}

#[tokio::test]
async fn reports_scrape_failures_per_instance() {
    let (server, client) = tls_configs();
    let healthy = start_instance(&server, 2, 10.5, &[]).await;
    let resolver = resolver_of(&[healthy]);
    let scraper =
        Scraper::discover_with(&target(Arc::clone(&client), "wrong"), resolver.clone()).await;
    let forbidden = scraper.scrape().await;
    let [failure] = &forbidden.failures[..] else {
        panic!("{forbidden:?}");
    };
    assert!(failure.error.is_http_error());
    let message = failure.error.to_string();
    assert!(
        message.contains("`get` on the non-resource URL `/metrics`")
            && message.contains("forbidden: no"),
        "{message}"
    );
    assert_eq!(forbidden.cores(), [(healthy.to_string(), None)]);

    // A server with a different certificate, and an address without a server.
    let (other, _) = tls_configs();
    let untrusted = start_instance(&other, 2, 10.5, &[]).await;
    let closed = {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.local_addr().unwrap()
    };
    let resolver = resolver_of(&[untrusted, closed, healthy]);
    let scraper =
        Scraper::discover_with(&target(Arc::clone(&client), "right"), resolver.clone()).await;
    let scrape = scraper.scrape().await;
    assert_eq!(scrape.samples.len(), 1);
    assert_eq!(scrape.failures.len(), 2, "{:?}", scrape.failures);

    let mut unknown = target(client, "right");
    unknown.host = "nowhere.example".to_owned();
    let scrape = Scraper::discover_with(&unknown, resolver.clone())
        .await
        .scrape()
        .await;
    let message = scrape.failures[0].error.to_string();
    assert!(
        message.contains("unknown host nowhere.example"),
        "{message}"
    );
}

#[tokio::test]
async fn scrapes_request_counts_and_latencies_from_simulator() {
    let sim = Sim::start(SimConfig {
        seed_objects: Seed {
            nodes: 3,
            ..Seed::default()
        },
        ..SimConfig::default()
    })
    .unwrap();
    let source = crate::TargetSource::from_kubeconfig_text(&sim.kubeconfig()).unwrap();
    let resolved = crate::resolve(&source).await.unwrap();
    let scraper = Scraper::discover(&resolved.target).await;
    let before = scraper.scrape().await;
    let cluster = crate::api::Cluster::new(&resolved.target).unwrap();
    let nodes = cluster.resolve_kind("v1", "Node").await.unwrap();
    for _ in 0..5 {
        cluster.get(&nodes, "", "node-0").await.ok();
    }
    let after = scraper.scrape().await;
    let delta = ScrapeDelta::between(&before, &after);
    assert!(delta.is_complete(), "{delta:?}");
    let counters = delta.counters();
    let key = RequestKey {
        verb: "GET".to_owned(),
        resource: "nodes".to_owned(),
        ..RequestKey::default()
    };
    let gets = &counters.requests[&key];
    assert_eq!(gets.count(), 5.0);
    assert_eq!(gets.merged_latency().count(), 5.0);
    assert!(counters.cpu_seconds.is_some_and(|seconds| seconds > 0.0));
    assert!(delta.instances[0].resident_max.is_some());
    assert!(after.cores()[0].1.is_some());
}
