use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use super::*;

fn target(addresses: Vec<SocketAddr>) -> Target {
    Target {
        host: "api.example".to_owned(),
        port: 80,
        addresses,
        path_prefix: String::new(),
        tls: None,
        headers: Arc::new(http::HeaderMap::new()),
        proxy: None,
    }
}

/// Starts a fake API server that reports its scrapes as requests, and fails scrape number `failing`.
fn instance(start: u32, failing: u64) -> (SocketAddr, Arc<AtomicU64>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let looks = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&looks);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                let mut byte = [0];
                stream.read_exact(&mut byte).unwrap();
                head.push(byte[0]);
            }
            let number = counted.fetch_add(1, Ordering::SeqCst) + 1;
            let status = if number == failing {
                "500 Internal Server Error"
            } else {
                "200 OK"
            };
            let body = format!(
                "process_start_time_seconds {start}\n\
                 apiserver_request_total{{verb=\"GET\",resource=\"pods\",code=\"200\"}} {number}\n"
            );
            let length = body.len();
            let answer = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).unwrap();
        }
    });
    (address, looks)
}

#[test]
fn an_instance_that_misses_a_look_stays_in_the_sum() {
    let (steady, _) = instance(10, 0);
    let (failing, looks) = instance(20, 3);
    let target = target(vec![steady, failing]);
    let every = ServerMetrics::Every(Duration::from_millis(100));
    let observer = Observer::begin(&target, false, every).unwrap();
    let end = Instant::now() + Duration::from_secs(30);
    while looks.load(Ordering::SeqCst) < 6 {
        assert!(Instant::now() < end, "{looks:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
    let observed = observer.finish(&Stop::new());
    assert!(observed.changes.is_whole(), "{:?}", observed.changes);
    // The requests between the first and the last scrape, including the failed scrape.
    let all = looks.load(Ordering::SeqCst) - 1;
    let change = &observed.changes.instances;
    let change = change
        .iter()
        .find(|change| change.instance == failing.to_string());
    assert_eq!(change.unwrap().counters.answered(), all as f64);
    let of_points: f64 = observed
        .points
        .iter()
        .flatten()
        .filter(|point| point.instance == failing.to_string())
        .map(|point| point.requests)
        .sum();
    assert_eq!(of_points, all as f64);
}

#[test]
fn an_interval_without_an_end_is_none() {
    let (address, looks) = instance(10, 0);
    let target = target(vec![address]);
    let every = ServerMetrics::Every(Duration::MAX);
    let mut observer = Observer::begin(&target, false, every).unwrap();
    observer.ready();
    let observed = observer.finish(&Stop::new());
    assert!(observed.changes.is_whole(), "{:?}", observed.changes);
    assert_eq!(looks.load(Ordering::SeqCst), 2);
}

#[test]
fn what_was_before_a_new_beginning_does_not_count() {
    for (in_time, counted) in [(true, 1.0), (false, 2.0)] {
        let (address, looks) = instance(10, 0);
        let target = target(vec![address]);
        let ends = ServerMetrics::Ends { asked: true };
        let mut observer = Observer::begin(&target, false, ends).unwrap();
        observer.ready();
        let now = Instant::now();
        observer.anew(if in_time {
            now + Duration::from_secs(60)
        } else {
            now
        });
        let observed = observer.finish(&Stop::new());
        assert_eq!(looks.load(Ordering::SeqCst), 3);
        assert!(observed.changes.is_whole(), "{:?}", observed.changes);
        let change = &observed.changes.instances[0];
        assert_eq!(change.counters.answered(), counted, "{in_time}");
        assert_eq!(observed.begins_early, !in_time);
    }
}

#[test]
fn who_shows_nothing_is_not_asked_twice() {
    let (address, looks) = instance(10, 1);
    let ends = ServerMetrics::Ends { asked: false };
    let mut observer = Observer::begin(&target(vec![address]), false, ends).unwrap();
    observer.ready();
    let observed = observer.finish(&Stop::new());
    assert_eq!(looks.load(Ordering::SeqCst), 1);
    assert_eq!(observed.before.failures.len(), 1);
    assert!(observed.after.failures.is_empty());
}

#[test]
fn many_intervals_are_joined_and_nothing_is_lost() {
    let mut points = Vec::new();
    for second in 1..=1000_u64 {
        let point = Point {
            instance: "a".to_owned(),
            at: Duration::from_secs(second),
            elapsed: Duration::from_secs(1),
            cpu_seconds: Some(0.5),
            resident_bytes: Some(second as f64),
            requests: 3.0,
            times: Buckets::default(),
        };
        push(&mut points, vec![point]);
    }
    assert!(points.len() <= MAX_POINTS, "{}", points.len());
    let all: Vec<&Point> = points.iter().flatten().collect();
    let sum = |of: fn(&Point) -> f64| all.iter().map(|point| of(point)).sum::<f64>();
    assert_eq!(sum(|point| point.requests), 3000.0);
    assert_eq!(sum(|point| point.cpu_seconds.unwrap()), 500.0);
    assert_eq!(sum(|point| point.elapsed.as_secs_f64()), 1000.0);
    assert!(all.is_sorted_by_key(|point| point.at));
    assert_eq!(all.last().unwrap().at, Duration::from_secs(1000));
}
