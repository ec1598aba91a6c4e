//! Several API servers behind one address, which assigns connections or requests to them in a fixed order.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::HeaderMap;
use kperf_cluster::server_metrics::{Scrape, ScrapeDelta, ScrapeError, Scraper};
use kperf_engine::config::Target;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// The `Date` header of every response, and its Unix timestamp.
const DATE: &str = "Thu, 01 Jan 1970 00:16:40 GMT";
const NOW: f64 = 1000.0;

#[derive(Clone, Copy)]
enum Backend {
    /// A process with this start time.
    Up(f64),
    Hanging,
    Down,
}
use Backend::{Down, Hanging, Up};

#[derive(Default)]
struct State {
    /// The backends of the next connections; repeats.
    rotation: Vec<Backend>,
    /// The open connections of each backend, if the backend with the fewest gets the next connection.
    connections: Vec<usize>,
    denies_probes: bool,
    /// Whether each further request of a connection goes to the next backend.
    balances_requests: bool,
    paths: Vec<String>,
    scrape_delay: Duration,
    pending_scrapes: usize,
    max_pending_scrapes: usize,
}

impl State {
    fn next_backend(&mut self) -> Backend {
        let backend = self.rotation[0];
        self.rotation.rotate_left(1);
        backend
    }
}

struct Balancer {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Balancer {
    async fn start(rotation: &[Backend]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let balancer = Self {
            address: listener.local_addr().unwrap(),
            state: Arc::default(),
        };
        balancer.route(rotation);
        let state = Arc::clone(&balancer.state);
        tokio::spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                tokio::spawn(assign(tcp, Arc::clone(&state)));
            }
        });
        balancer
    }

    fn route(&self, rotation: &[Backend]) {
        self.state.lock().unwrap().rotation = rotation.to_vec();
    }

    /// Returns the numbers of requests for `/metrics` and for `/metrics/slis` since the last call.
    fn take_requests(&self) -> (usize, usize) {
        let paths = std::mem::take(&mut self.state.lock().unwrap().paths);
        let count = |wanted: &str| paths.iter().filter(|path| *path == wanted).count();
        (count("/metrics"), count("/metrics/slis"))
    }

    fn name(&self, second: &str) -> String {
        format!("{} (started 1970-01-01T00:00:{second}Z)", self.address)
    }
}

fn assign(tcp: TcpStream, state: Arc<Mutex<State>>) -> impl Future<Output = ()> {
    let (backend, counted) = {
        let mut state = state.lock().unwrap();
        let indices = 0..state.connections.len();
        match indices.min_by_key(|index| state.connections[*index]) {
            Some(index) => {
                state.connections[index] += 1;
                (state.rotation[index], Some(index))
            }
            None => (state.next_backend(), None),
        }
    };
    async move {
        serve(tcp, backend, Arc::clone(&state)).await;
        if let Some(index) = counted {
            state.lock().unwrap().connections[index] -= 1;
        }
    }
}

async fn serve(mut tcp: TcpStream, backend: Backend, state: Arc<Mutex<State>>) -> Option<()> {
    let mut start = match backend {
        Up(start) => start,
        Hanging => std::future::pending().await,
        Down => return None,
    };
    let mut is_first = true;
    loop {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(tcp.read_u8().await.ok()?);
        }
        if !std::mem::take(&mut is_first)
            && state.lock().unwrap().balances_requests
            && let Up(next) = state.lock().unwrap().next_backend()
        {
            start = next;
        }
        let head = String::from_utf8(head).unwrap();
        let path = head.split(' ').nth(1).unwrap();
        state.lock().unwrap().paths.push(path.to_owned());
        if path == "/metrics" {
            delay_scrape(&state).await;
        }
        let (status, body) = if path == "/metrics/slis" && state.lock().unwrap().denies_probes {
            ("403 Forbidden", String::new())
        } else {
            ("200 OK", format!("process_start_time_seconds {start}\n"))
        };
        let length = body.len();
        let response =
            format!("HTTP/1.1 {status}\r\nDate: {DATE}\r\nContent-Length: {length}\r\n\r\n{body}");
        tcp.write_all(response.as_bytes()).await.ok()?;
    }
}

async fn delay_scrape(state: &Mutex<State>) {
    let delay = {
        let mut state = state.lock().unwrap();
        state.pending_scrapes += 1;
        state.max_pending_scrapes = state.max_pending_scrapes.max(state.pending_scrapes);
        state.scrape_delay
    };
    tokio::time::sleep(delay).await;
    state.lock().unwrap().pending_scrapes -= 1;
}

async fn scraper_for(balancers: &[&Balancer]) -> Scraper {
    scraper_at(balancers.iter().map(|balancer| balancer.address).collect()).await
}

async fn scraper_at(addresses: Vec<SocketAddr>) -> Scraper {
    let target = Target {
        host: "127.0.0.1".to_owned(),
        port: addresses[0].port(),
        addresses,
        path_prefix: String::new(),
        tls: None,
        headers: Arc::new(HeaderMap::new()),
        proxy: None,
        warnings: Default::default(),
    };
    Scraper::discover(&target).await
}

fn names(scrape: &Scrape) -> Vec<String> {
    let samples = scrape.samples.iter();
    let mut names: Vec<String> = samples.map(|sample| sample.instance.clone()).collect();
    names.sort();
    names
}

#[track_caller]
fn only_failure(scrape: &Scrape) -> (String, &ScrapeError) {
    let [failure] = &scrape.failures[..] else {
        panic!("{:?}", scrape.failures);
    };
    (failure.instance.clone(), &failure.error)
}

#[tokio::test]
async fn single_server_keeps_its_address_and_receives_one_request() {
    let balancer = Balancer::start(&[Up(10.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    let address = balancer.address.to_string();
    let before = scraper.scrape().await;
    assert_eq!(balancer.take_requests(), (1, 0));

    balancer.route(&[Down]);
    assert_eq!(only_failure(&scraper.scrape().await).0, address);
    // A lost connection is retried.
    balancer.route(&[Down, Up(NOW)]);
    let after = scraper.scrape().await;
    assert_eq!(balancer.take_requests(), (1, 0));
    assert!(ScrapeDelta::between(&before, &after).instances[0].restarted);
    assert_eq!(names(&scraper.scrape_all_instances().await), [address]);
}

#[tokio::test]
async fn slow_single_server_receives_one_scrape_at_a_time() {
    for (denies_probes, expected_scrapes) in [(false, 1), (true, 5)] {
        let balancer = Balancer::start(&[Up(10.5)]).await;
        balancer.state.lock().unwrap().denies_probes = denies_probes;
        // Longer than the delay after which the scraper hedges.
        balancer.state.lock().unwrap().scrape_delay = Duration::from_millis(700);
        let scraper = scraper_for(&[&balancer]).await;
        let scraper = scraper.with_timeout(Duration::from_secs(90));
        let scrape = scraper.scrape_all_instances().await;
        assert_eq!(names(&scrape), [balancer.address.to_string()]);
        assert_eq!(balancer.take_requests().0, expected_scrapes);
        assert_eq!(balancer.state.lock().unwrap().max_pending_scrapes, 1);
    }
}

#[tokio::test]
async fn finds_and_matches_instances_with_and_without_probes() {
    for denies_probes in [false, true] {
        let (a, b, c) = (Up(10.5), Up(20.25), Up(30.0));
        let balancer = Balancer::start(&[a, a, b, a, b, c]).await;
        balancer.state.lock().unwrap().denies_probes = denies_probes;
        let scraper = scraper_for(&[&balancer]).await;
        let expected = ["10.5", "20.25", "30"].map(|second| balancer.name(second));
        let before = scraper.scrape_all_instances().await;
        assert_eq!(names(&before), expected);
        let (scrapes, probes) = balancer.take_requests();
        assert_eq!(probes > scrapes, !denies_probes, "{scrapes}, {probes}");

        balancer.route(&[c, c, c, c, a, c, a, a, b]);
        let after = scraper.scrape().await;
        assert_eq!(names(&after), expected);
        assert!(after.failures.is_empty(), "{:?}", after.failures);
        assert!(ScrapeDelta::between(&before, &after).is_complete());
    }
}

#[tokio::test]
async fn finds_the_instances_behind_a_balancer_of_requests() {
    for count in [2, 3, 4] {
        let backends: Vec<_> = (1..=count)
            .map(|index| Up(f64::from(index) * 10.0))
            .collect();
        let balancer = Balancer::start(&backends).await;
        balancer.state.lock().unwrap().balances_requests = true;
        let scraper = scraper_for(&[&balancer]).await;
        let before = scraper.scrape_all_instances().await;
        assert_eq!(before.samples.len(), backends.len());
        for _ in 0..count {
            // A request of the load shifts the rotation.
            balancer.state.lock().unwrap().next_backend();
            assert!(ScrapeDelta::between(&before, &scraper.scrape().await).is_complete());
        }
    }
}

#[tokio::test]
async fn reaches_the_instance_with_the_most_connections() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5), Up(30.5)]).await;
    balancer.state.lock().unwrap().connections = vec![0; 3];
    let scraper = scraper_for(&[&balancer]).await;
    let before = scraper.scrape_all_instances().await;
    assert_eq!(before.samples.len(), 3);
    // Other clients connect to the first instance.
    balancer.state.lock().unwrap().connections[0] += 5;
    assert_eq!(names(&scraper.scrape().await), names(&before));
}

#[tokio::test]
async fn instance_found_later_does_not_rename_the_first() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    let before = scraper.scrape().await;
    let after = scraper.scrape().await;
    assert_eq!(
        names(&after),
        [balancer.address.to_string(), balancer.name("20.5")]
    );
    assert_eq!(ScrapeDelta::between(&before, &after).instances.len(), 1);
}

#[tokio::test]
async fn restarted_process_replaces_its_predecessor() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    let before = scraper.scrape_all_instances().await;
    balancer.route(&[Up(10.5), Down]);
    let during = scraper.scrape().await;
    assert_eq!(only_failure(&during).0, balancer.name("20.5"));

    balancer.route(&[Up(10.5), Up(NOW)]);
    let after = scraper.scrape().await;
    assert!(after.failures.is_empty(), "{:?}", after.failures);
    assert_eq!(names(&after), names(&before));
    let delta = ScrapeDelta::between(&before, &after);
    let restarted: Vec<bool> = delta
        .instances
        .iter()
        .map(|delta| delta.restarted)
        .collect();
    assert_eq!(restarted, [false, true]);
}

#[tokio::test]
async fn rolling_restart_pairs_processes_in_the_order_of_their_starts() {
    let balancer = Balancer::start(&[Up(20.5), Up(10.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    scraper.scrape_all_instances().await;
    for route in [[NOW, NOW + 10.0], [NOW + 30.0, NOW + 20.0]] {
        balancer.route(&route.map(Up));
        let samples = scraper.scrape().await.samples;
        let first = samples
            .iter()
            .find(|sample| sample.instance == balancer.name("10.5"));
        assert_eq!(first.unwrap().start_time, Some(route[0].min(route[1])));
    }
}

#[tokio::test]
async fn hanging_instance_does_not_hide_the_other() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    scraper.scrape_all_instances().await;
    // Both initial connections reach the hanging instance.
    balancer.route(&[Hanging, Hanging, Up(20.5)]);
    let scrape = scraper.with_timeout(Duration::from_secs(5)).scrape().await;
    assert_eq!(names(&scrape), [balancer.name("20.5")]);
    let (instance, error) = only_failure(&scrape);
    assert_eq!(instance, balancer.name("10.5"));
    assert!(matches!(error, ScrapeError::Timeout(_)), "{error}");
}

#[tokio::test]
async fn stops_expecting_a_removed_instance() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5)]).await;
    let scraper = scraper_for(&[&balancer]).await;
    scraper.scrape_all_instances().await;
    balancer.route(&[Up(10.5)]);
    for _ in 0..3 {
        let scrape = scraper.scrape().await;
        let (instance, error) = only_failure(&scrape);
        assert_eq!(instance, balancer.name("20.5"));
        assert!(matches!(error, ScrapeError::NotReached), "{error}");
    }
    balancer.take_requests();
    let scrape = scraper.scrape().await;
    assert!(scrape.failures.is_empty(), "{:?}", scrape.failures);
    assert_eq!(names(&scrape), [balancer.name("10.5")]);
    assert_eq!(balancer.take_requests(), (1, 0));
}

#[tokio::test]
async fn prefers_an_instances_own_address_to_the_load_balancer() {
    let balancer = Balancer::start(&[Up(10.5), Up(20.5)]).await;
    let first = Balancer::start(&[Up(10.5)]).await;
    let second = Balancer::start(&[Up(20.5)]).await;
    let scraper = scraper_for(&[&balancer, &first, &second]).await;
    let mut expected = [first.address.to_string(), second.address.to_string()];
    expected.sort();
    assert_eq!(names(&scraper.scrape_all_instances().await), expected);
    balancer.take_requests();
    assert_eq!(names(&scraper.scrape().await), expected);
    assert_eq!(balancer.take_requests(), (1, 0));
}
