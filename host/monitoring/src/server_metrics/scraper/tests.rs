use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use super::*;
use crate::server_metrics::{report_metrics, scrape_findings::scrape_findings};

fn target(addresses: Vec<SocketAddr>) -> Target {
    Target {
        host: "api.example".to_owned(),
        port: 80,
        addresses,
        path_prefix: String::new(),
        tls: None,
        headers: Arc::new(http::HeaderMap::new()),
        proxy: None,
        warnings: Default::default(),
    }
}

/// Starts a fake API server that reports its scrapes as requests, and fails the scrapes with the numbers in `failing`.
fn fake_instance(start: u32, failing: &'static [u64]) -> (SocketAddr, Arc<AtomicU64>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let scrapes = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&scrapes);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                let mut byte = [0];
                stream.read_exact(&mut byte).unwrap();
                head.push(byte[0]);
            }
            // The probes that look for other instances are not scrapes.
            let is_scrape = head.starts_with(b"GET /metrics ");
            let number = if is_scrape {
                counted.fetch_add(1, Ordering::SeqCst) + 1
            } else {
                u64::MAX
            };
            let status = if failing.contains(&number) {
                "404 Not Found"
            } else {
                "200 OK"
            };
            let body = format!(
                "process_start_time_seconds {start}\n\
                 apiserver_request_total{{verb=\"GET\",resource=\"pods\",code=\"200\"}} {number}\n"
            );
            let length = body.len();
            let response = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    (address, scrapes)
}

#[test]
fn failed_scrape_keeps_apiserver_instance_counters() {
    let (steady, _) = fake_instance(10, &[]);
    let (failing, scrapes) = fake_instance(20, &[3]);
    let target = target(vec![steady, failing]);
    let mode = ServerMetrics::Periodic(Duration::from_millis(100));
    let observer = Observer::start(&target, false, mode, &[], &Shutdown::default()).unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    while scrapes.load(Ordering::SeqCst) < 6 {
        assert!(Instant::now() < deadline, "{scrapes:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
    let observations = observer.finish(&StopSignal::new());
    assert!(
        observations.changes.is_complete(),
        "{:?}",
        observations.changes
    );
    // The requests between the first and the last scrape, including the failed scrape.
    let expected = scrapes.load(Ordering::SeqCst) - 1;
    let change = &observations.changes.instances;
    let change = change
        .iter()
        .find(|change| change.instance == failing.to_string());
    assert_eq!(
        change.unwrap().counters.completed_requests(),
        expected as f64
    );
    let sum_of_points: f64 = observations
        .points
        .iter()
        .flatten()
        .filter(|point| point.instance == failing.to_string())
        .map(|point| point.requests)
        .sum();
    assert_eq!(sum_of_points, expected as f64);
}

#[test]
fn huge_scrape_interval_scrapes_only_at_start_and_end() {
    let (address, scrapes) = fake_instance(10, &[]);
    let target = target(vec![address]);
    let mode = ServerMetrics::Periodic(Duration::MAX);
    let mut observer = Observer::start(&target, false, mode, &[], &Shutdown::default()).unwrap();
    observer.wait_until_ready();
    let observations = observer.finish(&StopSignal::new());
    assert!(
        observations.changes.is_complete(),
        "{:?}",
        observations.changes
    );
    assert_eq!(scrapes.load(Ordering::SeqCst), 2);
}

#[test]
fn baseline_reset_discards_earlier_requests_only_if_before_deadline() {
    for (in_time, counted) in [(true, 1.0), (false, 2.0)] {
        let (address, scrapes) = fake_instance(10, &[]);
        let target = target(vec![address]);
        let mode = ServerMetrics::BeforeAndAfter { explicit: true };
        let mut observer =
            Observer::start(&target, false, mode, &[], &Shutdown::default()).unwrap();
        observer.wait_until_ready();
        let now = Instant::now();
        observer.handle().reset_baseline(if in_time {
            now + Duration::from_secs(60)
        } else {
            now
        });
        let observations = observer.finish(&StopSignal::new());
        assert_eq!(scrapes.load(Ordering::SeqCst), 3);
        assert!(
            observations.changes.is_complete(),
            "{:?}",
            observations.changes
        );
        let change = &observations.changes.instances[0];
        assert_eq!(change.counters.completed_requests(), counted, "{in_time}");
        assert_eq!(observations.includes_setup, !in_time);
    }
}

#[test]
fn skips_last_scrape_if_first_scrape_failed() {
    let (address, scrapes) = fake_instance(10, &[1, 2, 3, 4]);
    let mode = ServerMetrics::BeforeAndAfter { explicit: false };
    let mut observer = Observer::start(
        &target(vec![address]),
        false,
        mode,
        &[],
        &Shutdown::default(),
    )
    .unwrap();
    observer.wait_until_ready();
    let observations = observer.finish(&StopSignal::new());
    // The first scrape makes four attempts, because another instance behind the address might respond.
    assert_eq!(scrapes.load(Ordering::SeqCst), 4);
    assert_eq!(observations.before.failures.len(), 1);
    assert!(observations.after.failures.is_empty());
}

#[test]
fn merging_intervals_preserves_totals() {
    let mut points = Vec::new();
    for second in 1..=1000_u64 {
        push_interval(&mut points, vec![steady_point(second * 1000, 1000)]);
    }
    assert!(points.len() <= time_series::MAX_POINTS, "{}", points.len());
    let all: Vec<&Point> = points.iter().flatten().collect();
    let sum = |field: fn(&Point) -> f64| all.iter().map(|point| field(point)).sum::<f64>();
    assert_eq!(sum(|point| point.requests), 20_000.0);
    assert_eq!(sum(|point| point.cpu_seconds.unwrap()), 500.0);
    assert_eq!(sum(|point| point.elapsed.as_secs_f64()), 1000.0);
    assert!(all.is_sorted_by_key(|point| point.offset));
    assert_eq!(all.last().unwrap().offset, Duration::from_secs(1000));
}

/// Scrapes two instances at the start and at the end. The second instance fails the scrapes with the numbers in `failing`.
fn observe_two_instances(failing: &'static [u64]) -> Observations {
    let addresses = vec![fake_instance(10, &[]).0, fake_instance(20, failing).0];
    let mode = ServerMetrics::BeforeAndAfter { explicit: false };
    let observer =
        Observer::start(&target(addresses), false, mode, &[], &Shutdown::default()).unwrap();
    observer.finish(&StopSignal::new())
}

fn count_bounds(observations: &Observations, name: &str) -> usize {
    let metrics = report_metrics::build(observations).into_iter();
    metrics
        .filter(|metric| metric.name == name && metric.label("bound") == Some("at-least"))
        .count()
}

#[test]
fn instance_without_a_last_scrape_has_a_bound() {
    for (failing, bounds) in [(&[][..], 0), (&[2], 1)] {
        let observations = observe_two_instances(failing);
        assert_eq!(count_bounds(&observations, "server_answered"), bounds);
    }
}

#[test]
fn gap_between_periodic_scrapes_has_a_bound_and_a_warning() {
    let mut observations = observe_two_instances(&[]);
    observations.mode = ServerMetrics::Periodic(Duration::from_secs(1));
    let mut changes = observations.changes.clone();
    changes.instances.truncate(1);
    changes.instances[0].counters.cpu_seconds = Some(1.0);
    for (seconds, gaps) in [(2, 0), (3600, 1)] {
        let length = Duration::from_secs(seconds);
        changes.instances[0].elapsed = length;
        changes.instances[0].max_gap = length;
        observations.changes = ScrapeDelta::default();
        observations.add_interval(&changes, length);
        let bounds = count_bounds(&observations, "server_interval_cores_used");
        assert_eq!((bounds, scrape_findings(&observations).len()), (gaps, gaps));
    }
}

/// An interval with 20 req/s and half a core.
fn steady_point(end_ms: u64, length_ms: u64) -> Point {
    Point {
        instance: "a".to_owned(),
        offset: Duration::from_millis(end_ms),
        elapsed: Duration::from_millis(length_ms),
        cpu_seconds: Some(length_ms as f64 / 2000.0),
        resident_bytes: None,
        requests: length_ms as f64 / 50.0,
        latency: Buckets::default(),
        has_gap: false,
    }
}

#[test]
fn merging_intervals_preserves_extremes() {
    let mut points = Vec::new();
    for second in 1..=1000 {
        let mut point = steady_point(second * 1000, 1000);
        match second {
            30 => point.cpu_seconds = Some(3.0),
            500 => point.requests = 1.0,
            _ => {}
        }
        push_interval(&mut points, vec![point]);
    }
    assert_eq!(points.len(), time_series::MAX_POINTS);
    let mut unmerged = points.concat();
    unmerged.retain(|point| point.elapsed == Duration::from_secs(1));
    assert!(unmerged.iter().any(|point| point.cpu_seconds == Some(3.0)));
    assert!(unmerged.iter().any(|point| point.requests == 1.0));
}

#[test]
fn rate_of_the_last_interval_excludes_the_settle_delay() {
    for (loaded_ms, expected) in [(100, &[20.0][..]), (600, &[20.0, 20.0][..])] {
        let mut last = steady_point(1000 + loaded_ms, loaded_ms);
        last.elapsed += SETTLE_DELAY;
        let observations = Observations {
            points: vec![vec![steady_point(1000, 1000)], vec![last]],
            settle_delay: SETTLE_DELAY,
            ..Observations::default()
        };
        let metrics = report_metrics::build(&observations).into_iter();
        let rates = metrics.filter(|metric| metric.name == "server_interval_rate");
        let rates: Vec<f64> = rates.map(|rate| rate.value.round()).collect();
        assert_eq!(rates, expected);
    }
}
