//! Tests the engine against a loopback server that misbehaves on request. The tests check counts and error classes, not
//! timing.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "this crate contains only tests, but clippy exempts only functions marked as tests"
)]

mod credentials;
mod end_of_schedule;
mod idle_sources;
mod low_rates;
mod misbehaving_server;
mod request_sources;
mod response_bodies;
mod response_validation;
mod stream_wait;
mod unhealthy_connections;

use std::{
    num::NonZeroU32,
    sync::{Arc, Mutex, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method};
use kperf_engine::{
    ConnectStage, Engine, StopSignal,
    config::{EngineConfig, Pacing, PhaseConfig, Protocol, Target},
    measure::self_check,
    phase_result::{EndReason, Interval, PhaseResult, counter},
    request::{
        Batch, ExchangeKind, Outcomes, ShardContext, Source, SourceError, SourceFactory, Template,
    },
};
use misbehaving_server::{Options, Server};

struct RepeatingSource {
    templates: Vec<Template>,
    observed: Option<Arc<Mutex<Vec<Outcomes>>>>,
    remaining: u64,
}

impl Source for RepeatingSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let count = u64::from(limit).min(self.remaining) as u32;
        self.remaining -= u64::from(count);
        Ok(Batch {
            count,
            template: (0..count)
                .map(|i| i % self.templates.len() as u32)
                .collect(),
            tag: (0..u64::from(count)).collect(),
            done: self.remaining == 0,
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        self.observed.is_some()
    }
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        if let Some(observed) = &self.observed {
            observed.lock().unwrap().push(outcomes);
        }
        Ok(())
    }
}

fn template(path: &'static str) -> Template {
    Template {
        needs_path: false,
        needs_user: false,
        series: format!("GET {path}"),
        method: Method::GET,
        path: path.parse().unwrap(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
        kind: ExchangeKind::Request,
        bytes_per_second: None,
        expect: None,
        workflow: None,
        user: None,
        capture: Vec::new(),
    }
}

fn repeat(templates: Vec<Template>) -> SourceFactory {
    Arc::new(move |_: ShardContext| {
        Ok(Box::new(RepeatingSource {
            templates: templates.clone(),
            observed: None,
            remaining: u64::MAX,
        }) as Box<dyn Source>)
    })
}

fn config(conns: u32, protocol: Protocol) -> EngineConfig {
    EngineConfig {
        shards: Some(2),
        conns,
        protocol,
        connect_timeout: Duration::from_secs(10),
        ping_interval: Duration::from_secs(30),
        coalescing_window: Duration::from_micros(200),
        kernel_timestamps: true,
        user_agent: HeaderValue::from_static("kperf-test"),
        max_outage: None,
        deadline: Some(Duration::from_secs(30)),
        drain: None,
        max_backlog: None,
        tick: Duration::ZERO,
        accept: HeaderValue::from_static("application/json"),
        gzip: true,
        interval: Duration::from_millis(100),
        raw: false,
        failures: false,
    }
}

fn closed_loop(total: u64, clients: u32) -> PhaseConfig {
    PhaseConfig {
        name: "test".into(),
        pacing: Pacing::ClosedLoop,
        total: Some(total),
        duration: None,
        clients,
        max_retries: 0,
        arrivals: Default::default(),
        growth: Default::default(),
    }
}

fn run_with(
    options: Options,
    conns: u32,
    phase: &PhaseConfig,
    source: &SourceFactory,
) -> (PhaseResult, Server) {
    run_with_config(options, conns, |_| {}, phase, source)
}

/// Runs a phase after applying `configure` to the settings from [`config`].
fn run_with_config(
    options: Options,
    conns: u32,
    configure: impl FnOnce(&mut EngineConfig),
    phase: &PhaseConfig,
    source: &SourceFactory,
) -> (PhaseResult, Server) {
    let server = Server::start(options);
    let protocol = if options.http1 {
        Protocol::Http1
    } else {
        Protocol::Http2
    };
    let mut config = config(conns, protocol);
    configure(&mut config);
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let result = engine.run(phase, source, &StopSignal::new(), &mut |_| {});
    (result, server)
}

fn run(path: &'static str, total: u64, clients: u32) -> PhaseResult {
    let source = repeat(vec![template(path)]);
    run_with(Options::default(), 2, &closed_loop(total, clients), &source).0
}

fn count(result: &PhaseResult, name: &str) -> u64 {
    result.counters[name]
}

fn errors(result: &PhaseResult) -> Vec<(&str, u64)> {
    result
        .series
        .iter()
        .flat_map(|series| series.errors.iter())
        .map(|(key, count)| (key.as_str(), *count))
        .collect()
}

fn assert_all_succeeded(result: &PhaseResult, total: u64) {
    assert_eq!(errors(result), []);
    assert_eq!(result.end_reason, EndReason::Completed);
    assert_eq!(count(result, counter::SENT), total, "{:?}", result.counters);
    let succeeded: u64 = result.series.iter().map(|series| series.succeeded).sum();
    assert_eq!(succeeded, total);
    for series in &result.series {
        assert_eq!(series.response_time.len(), series.succeeded);
        assert_eq!(series.service_time.len(), series.succeeded);
    }
}

/// A pause of the process adds samples of at least 100 ms.
#[track_caller]
fn assert_one_send_lag_per_request(result: &PhaseResult, sent: u64) {
    let lags = result
        .shards
        .iter()
        .flat_map(|shard| shard.send_lag.counts());
    let all: u64 = result.shards.iter().map(|shard| shard.send_lag.len()).sum();
    let short: u64 = lags
        .filter(|(lag, _)| lag.highest() < 100_000_000)
        .map(|(_, count)| count)
        .sum();
    assert!(
        (short..=all).contains(&sent),
        "{sent} requests, {all} samples, {short} below 100 ms"
    );
}

#[test]
fn closed_loop_over_tls_sends_exactly_the_configured_request_count() {
    let options = Options {
        tls: true,
        ..Options::default()
    };
    let source = repeat(vec![template("/a"), template("/b")]);
    let (result, server) = run_with(options, 3, &closed_loop(1001, 10), &source);
    assert_all_succeeded(&result, 1001);
    assert_eq!(server.stats.requests.load(Ordering::Relaxed), 1001);
    assert_eq!(server.stats.connections.load(Ordering::Relaxed), 3);
    assert_eq!(result.series[0].name, "GET /a");
    let received: u64 = result
        .series
        .iter()
        .map(|series| series.received_bytes)
        .sum();
    assert_eq!(received, 1001 * 36);
    assert_eq!(result.shards.len(), 2);
    assert_one_send_lag_per_request(&result, 1001);
}

#[test]
fn open_loop_schedules_all_requests_and_interval_counts_sum_to_total() {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        interval: Duration::from_millis(25),
        ..config(2, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let phase = PhaseConfig {
        pacing: Pacing::OpenLoop {
            rate_per_sec: 1000.0,
        },
        total: None,
        duration: Some(Duration::from_millis(500)),
        ..closed_loop(0, 8)
    };
    let mut intervals: Vec<Interval> = Vec::new();
    let source = repeat(vec![template("/a")]);
    let result = engine.run(&phase, &source, &StopSignal::new(), &mut |interval| {
        intervals.push(interval)
    });
    assert_eq!(errors(&result), []);
    assert_eq!(count(&result, counter::SCHEDULED), 500);
    let sent = count(&result, counter::SENT);
    assert_eq!(sent + count(&result, counter::DROPPED), 500);
    assert_one_send_lag_per_request(&result, sent);
    // There are 20 intervals, but a busy machine may skip some.
    assert!(intervals.len() >= 4, "{}", intervals.len());
    let summed: u64 = intervals
        .iter()
        .map(|interval| interval.counters[counter::SENT])
        .sum();
    assert_eq!(summed, sent);
    let histogram: u64 = intervals
        .iter()
        .flat_map(|interval| &interval.series)
        .map(|series| series.response_time.len())
        .sum();
    assert_eq!(histogram, sent);
    let indices: Vec<u32> = intervals.iter().map(|interval| interval.index).collect();
    assert_eq!(indices, (0..intervals.len() as u32).collect::<Vec<_>>());
    // Run a second phase on the same connections.
    let second_result = engine.run(&phase, &source, &StopSignal::new(), &mut |_| {});
    assert_eq!(count(&second_result, counter::SCHEDULED), 500);
    assert_eq!(server.stats.connections.load(Ordering::Relaxed), 2);
}

/// With ten connections on four shards, two shards have three connections and two have two.
#[test]
fn distributes_requests_evenly_per_client_across_uneven_shards() {
    let source: SourceFactory = Arc::new(|context: ShardContext| {
        let mut template = template("/a");
        template.series = format!("shard {}", context.shard);
        Ok(Box::new(RepeatingSource {
            templates: vec![template],
            observed: None,
            remaining: u64::MAX,
        }) as Box<dyn Source>)
    });
    let server = Server::start(Options::default());
    let config = EngineConfig {
        shards: Some(4),
        raw: true,
        ..config(10, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let open = Pacing::OpenLoop {
        rate_per_sec: 10_000.0,
    };
    for pacing in [Pacing::ClosedLoop, open.clone()] {
        let phase = PhaseConfig {
            pacing: pacing.clone(),
            ..closed_loop(1000, 100)
        };
        let result = engine.run(&phase, &source, &StopSignal::new(), &mut |_| {});
        assert_all_succeeded(&result, 1000);
        let sent: Vec<u64> = result.series.iter().map(|series| series.sent).collect();
        assert_eq!(sent, [300, 300, 200, 200], "{pacing:?}");
        if pacing == open {
            let raw = result.raw.unwrap();
            let mut scheduled: Vec<u128> = raw
                .scheduled
                .iter()
                .map(|time| time.duration_since(result.start).unwrap().as_micros())
                .collect();
            scheduled.sort_unstable();
            assert!(scheduled.into_iter().eq((0..1000).map(|i| i * 100)));
        }
    }
}

/// A source whose first request on each shard gets no response. `burn` is the CPU time that each batch takes.
struct Straggler {
    templates: Vec<Template>,
    has_started: bool,
    burn: Duration,
}

impl Source for Straggler {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let started = std::time::Instant::now();
        while started.elapsed() < self.burn {
            std::hint::spin_loop();
        }
        let first = u32::from(!std::mem::replace(&mut self.has_started, true));
        Ok(Batch {
            count: limit,
            template: (0..limit).map(|row| u32::from(row < first)).collect(),
            ..Batch::default()
        })
    }
}

fn straggler(burn: Duration) -> SourceFactory {
    Arc::new(move |_| {
        Ok(Box::new(Straggler {
            templates: vec![template("/a"), template("/stall")],
            has_started: false,
            burn,
        }) as Box<dyn Source>)
    })
}

#[test]
fn straggler_request_does_not_distort_rate_or_cpu_check() {
    let second = Duration::from_secs(1);
    let open = Pacing::OpenLoop {
        rate_per_sec: 1000.0,
    };
    for (pacing, burn) in [
        (open.clone(), Duration::ZERO),
        (Pacing::ClosedLoop, Duration::from_millis(20)),
    ] {
        let phase = PhaseConfig {
            pacing: pacing.clone(),
            total: None,
            duration: Some(second),
            ..closed_loop(0, 8)
        };
        let set_deadline = |config: &mut EngineConfig| config.deadline = Some(6 * second);
        let (result, _) = run_with_config(
            Options::default(),
            2,
            set_deadline,
            &phase,
            &straggler(burn),
        );
        assert_eq!(
            errors(&result),
            [("connection/request deadline exceeded", 2)]
        );
        if pacing == open {
            assert_eq!(result.length, second);
        } else {
            // Requests in flight at the end are assumed to take as long as the others on average.
            assert!((second..=2 * second).contains(&result.length), "{result:?}");
            assert!(
                finding_codes(&result, &phase).contains(&"shard-cpu"),
                "{result:?}"
            );
        }
    }
}

/// The finding codes of the engine's self-check.
fn finding_codes(result: &PhaseResult, phase: &PhaseConfig) -> Vec<&'static str> {
    let findings = self_check(result, phase, Duration::ZERO, None).findings;
    findings
        .iter()
        .map(|finding| finding.code.trim_start_matches("self-check/"))
        .collect()
}

/// Each shard gets half of the core, and is reported as too busy.
#[cfg(target_os = "linux")]
#[test]
fn self_check_detects_two_shards_sharing_one_core() {
    use nix::{
        sched::{CpuSet, sched_getaffinity, sched_setaffinity},
        unistd::Pid,
    };

    let server = Server::start(Options::default());
    // Threads that are started from now on run on a single core.
    let this = Pid::from_raw(0);
    let allowed = sched_getaffinity(this).unwrap();
    let mut single_core = CpuSet::new();
    let first = (0..CpuSet::count()).find(|&core| allowed.is_set(core).unwrap());
    single_core.set(first.unwrap()).unwrap();
    sched_setaffinity(this, &single_core).unwrap();
    let config = EngineConfig {
        deadline: Some(Duration::from_secs(1)),
        ..config(2, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let phase = PhaseConfig {
        total: None,
        duration: Some(Duration::from_secs(1)),
        ..closed_loop(0, 8)
    };
    let source = straggler(Duration::from_millis(20));
    let result = engine.run(&phase, &source, &StopSignal::new(), &mut |_| {});
    let codes = finding_codes(&result, &phase);
    let busy = codes.iter().filter(|code| **code == "shard-cpu").count();
    assert_eq!(busy, 2, "{:?}", result.shards);
    // Responses stayed unread while the thread was busy with the source.
    assert!(codes.contains(&"send-lag"), "{codes:?}");
}

#[test]
fn sends_first_request_with_sub_millisecond_precision() {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        raw: true,
        ..config(1, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let phase = PhaseConfig {
        pacing: Pacing::OpenLoop { rate_per_sec: 1.0 },
        ..closed_loop(1, 1)
    };
    let source = repeat(vec![template("/a")]);
    // With millisecond timers, the lag would be uniform between 0 and 1 ms, and below 0.3 ms in only a third of the
    // phases. Longer delays come from other work on this machine, and are ignored.
    let (mut on_time, mut late) = (0, 0);
    let end = Instant::now() + Duration::from_secs(60);
    while on_time + late < 40 && Instant::now() < end {
        let result = engine.run(&phase, &source, &StopSignal::new(), &mut |_| {});
        let raw = result.raw.unwrap();
        match raw.response_ns[0] - raw.service_ns[0] {
            0..300_000 => on_time += 1,
            300_000..1_000_000 => late += 1,
            _ => {}
        }
    }
    assert!(on_time >= late, "{on_time} on time, {late} late");
}

#[test]
fn collects_each_http2_warning_header_once() {
    let result = run("/warnings", 10, 2);
    let warnings = Vec::from_iter(result.server_messages.warnings.iter());
    assert_eq!(warnings, ["first", "second"]);
}

#[test]
fn warns_that_all_clients_are_busy_only_in_open_loop() {
    let phase = PhaseConfig {
        pacing: Pacing::OpenLoop {
            rate_per_sec: 2000.0,
        },
        ..closed_loop(100, 1)
    };
    // One client needs 5 ms for each of the 100 requests, but they are all scheduled within 50 ms.
    let source = repeat(vec![template("/slow")]);
    let (result, _) = run_with(Options::default(), 1, &phase, &source);
    assert_all_succeeded(&result, 100);
    assert!(finding_codes(&result, &phase).contains(&"clients-busy"));
    let phase = PhaseConfig {
        pacing: Pacing::ClosedLoop,
        ..phase
    };
    let (result, _) = run_with(Options::default(), 1, &phase, &source);
    assert!(!finding_codes(&result, &phase).contains(&"clients-busy"));
}

#[test]
fn goaway_does_not_fail_requests() {
    let options = Options {
        tls: true,
        goaway_every: Some(50),
        ..Options::default()
    };
    let source = repeat(vec![template("/slow")]);
    let (result, _) = run_with(options, 2, &closed_loop(2000, 16), &source);
    assert_all_succeeded(&result, 2000);
    assert!(count(&result, counter::GOAWAYS) >= 20, "{result:?}");
    assert!(count(&result, counter::REDIALS) >= 20);
}

#[test]
fn respects_max_concurrent_streams_without_deadlock() {
    let options = Options {
        max_streams: Some(8),
        ..Options::default()
    };
    let source = repeat(vec![template("/slow")]);
    let (result, server) = run_with(options, 1, &closed_loop(1000, 64), &source);
    assert_all_succeeded(&result, 1000);
    assert!(server.stats.peak_streams.load(Ordering::Relaxed) <= 8);
    assert_eq!(count(&result, counter::RESENT), 0);
    // In an open loop, waiting for a stream counts towards the response time, never the service time.
    let series = &result.series[0];
    assert!(series.response_time.max() > series.service_time.max());
}

#[test]
fn stream_resets_use_kperf_error_keys() {
    let result = run("/calm", 10, 2);
    assert_eq!(errors(&result), [("http2-protocol/ENHANCE_YOUR_CALM", 10)]);
    assert_eq!(result.series[0].failed, 10);
    assert!(result.series[0].response_time.is_empty());
}

#[test]
fn resends_requests_after_refused_stream() {
    let source = repeat(vec![template("/refuse-odd")]);
    let (result, server) = run_with(Options::default(), 1, &closed_loop(20, 1), &source);
    assert_all_succeeded(&result, 20);
    assert_eq!(count(&result, counter::RESENT), 20);
    assert_eq!(server.stats.requests.load(Ordering::Relaxed), 40);
}

#[test]
fn connection_loss_mid_body_fails_request_and_reconnects() {
    let result = run("/cut", 4, 2);
    let keys = errors(&result);
    assert_eq!(
        keys.iter().map(|(_, count)| count).sum::<u64>(),
        4,
        "{keys:?}"
    );
    for (key, _) in keys {
        assert!(key.starts_with("connection/"), "{key}");
    }
    assert!(count(&result, counter::REDIALS) >= 2);
    assert_eq!(result.end_reason, EndReason::Completed);
}

fn plain_target(address: std::net::SocketAddr) -> Target {
    Target {
        host: "127.0.0.1".into(),
        port: address.port(),
        addresses: vec![address],
        path_prefix: String::new(),
        tls: None,
        headers: Arc::new(HeaderMap::new()),
        proxy: None,
        warnings: Default::default(),
    }
}

/// Reads the header of the next HTTP/2 frame, and returns the payload length and the frame type.
fn next_frame(stream: &mut std::net::TcpStream) -> std::io::Result<(usize, u8)> {
    use std::io::Read as _;

    let mut header = [0; 9];
    stream.read_exact(&mut header)?;
    let bytes = u32::from_be_bytes([0, header[0], header[1], header[2]]);
    Ok((bytes as usize, header[3]))
}

/// Performs the server side of a plaintext HTTP/2 handshake, including the acknowledgement of the client's PING.
fn server_handshake(stream: &mut std::net::TcpStream) -> std::io::Result<()> {
    use std::io::{Read as _, Write as _};

    stream.read_exact(&mut [0; 24])?;
    // An empty SETTINGS frame.
    stream.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0])?;
    loop {
        let (bytes, kind) = next_frame(stream)?;
        let mut payload = vec![0; bytes];
        stream.read_exact(&mut payload)?;
        if kind == 6 {
            stream.write_all(&[0, 0, 8, 6, 1, 0, 0, 0, 0])?;
            return stream.write_all(&payload);
        }
    }
}

/// Starts a plaintext HTTP/2 server that responds to every request with the raw bytes in `response`.
fn serve_raw_bytes(response: &'static [u8]) -> Target {
    use std::io::{Read as _, Write as _};

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let target = plain_target(listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            std::thread::spawn(move || -> std::io::Result<()> {
                let mut stream = stream?;
                server_handshake(&mut stream)?;
                loop {
                    let (bytes, kind) = next_frame(&mut stream)?;
                    stream.read_exact(&mut vec![0; bytes])?;
                    if kind == 1 {
                        stream.write_all(response)?;
                    }
                }
            });
        }
    });
    target
}

#[test]
fn reports_protocol_violations_and_reconnects() {
    for (response, key) in [
        (
            &[0xff; 64][..],
            "http2-protocol/FRAME_SIZE_ERROR: a frame of more than 16 KiB",
        ),
        (
            b"HTTP/1.1 200 OK\r\n\r\n",
            "http2-protocol/FRAME_SIZE_ERROR: a frame of more than 16 KiB",
        ),
        // HEADERS on stream 1 that refer to the dynamic table, which the client has not allowed.
        (
            &[0, 0, 1, 1, 5, 0, 0, 0, 1, 0xbe],
            "http2-protocol/COMPRESSION_ERROR: a header block that cannot be read",
        ),
    ] {
        let mut engine =
            Engine::connect(serve_raw_bytes(response), config(1, Protocol::Http2)).unwrap();
        let source = repeat(vec![template("/ok")]);
        let result = engine.run(&closed_loop(3, 1), &source, &StopSignal::new(), &mut |_| {});
        assert_eq!(errors(&result), [(key, 3)]);
        assert_eq!(result.end_reason, EndReason::Completed);
        assert!(count(&result, counter::REDIALS) >= 2);
    }
}

#[test]
fn truncated_body_fails_with_unexpected_eof() {
    let result = run("/short", 3, 1);
    assert_eq!(errors(&result), [("connection/unexpected EOF", 3)]);
}

#[test]
fn rst_stream_with_no_error_code_succeeds_only_after_complete_body() {
    assert_all_succeeded(&run("/reset-with-length", 3, 1), 3);
    let result = run("/reset-without-length", 3, 1);
    assert_eq!(errors(&result), [("http2-protocol/NO_ERROR", 3)]);
}

#[test]
fn failed_request_latency_includes_time_until_connection_loss() {
    use std::io::Read as _;

    for protocol in [Protocol::Http1, Protocol::Http2] {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let target = plain_target(listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                std::thread::spawn(move || -> std::io::Result<()> {
                    let mut stream = stream?;
                    if protocol == Protocol::Http2 {
                        server_handshake(&mut stream)?;
                        while let (bytes, kind) = next_frame(&mut stream)?
                            && kind != 1
                        {
                            stream.read_exact(&mut vec![0; bytes])?;
                        }
                    } else {
                        stream.read_exact(&mut [0; 5])?;
                    }
                    // Give the client time to send the whole request.
                    std::thread::sleep(Duration::from_millis(50));
                    // Closing a socket with unread data resets the connection, so the client finds nothing to read.
                    Ok(())
                });
            }
        });
        let config = EngineConfig {
            raw: true,
            ..config(1, protocol)
        };
        let mut engine = Engine::connect(target, config).unwrap();
        let source = repeat(vec![template("/lost")]);
        let result = engine.run(&closed_loop(2, 1), &source, &StopSignal::new(), &mut |_| {});
        assert_eq!(
            errors(&result),
            [("connection/connection reset by peer", 2)],
            "{protocol:?}"
        );
        let raw = result.raw.unwrap();
        assert!(
            raw.service_ns.iter().all(|&ns| ns >= 50_000_000),
            "{protocol:?}: {:?}",
            raw.service_ns
        );
    }
}

#[test]
fn wait_for_http2_stream_is_excluded_from_send_lag() {
    let options = Options {
        max_streams: Some(1),
        ..Options::default()
    };
    let phase = PhaseConfig {
        pacing: Pacing::OpenLoop {
            rate_per_sec: 2_000.0,
        },
        ..closed_loop(200, 200)
    };
    let source = repeat(vec![template("/slow")]);
    let (result, _) = run_with(options, 1, &phase, &source);
    assert_all_succeeded(&result, 200);
    // 200 sequential responses of 5 ms each: the last request waits for about a second.
    let response = result.series[0].response_time.max();
    // A pause of the process adds a long sample, so the maximum does not show the wait.
    let lag = result.shards[0].send_lag.quantile(0.95).unwrap();
    assert!(
        lag < response / 3,
        "lag {lag} ns of a response time of {response} ns"
    );
    assert!(result.shards[0].send_lag.len() >= 150);
}

#[test]
fn abort_during_dispatch_does_not_hang() {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        deadline: None,
        ..config(2, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let source = repeat(vec![template("/stall")]);
    let phase = PhaseConfig {
        pacing: Pacing::OpenLoop {
            rate_per_sec: 20_000.0,
        },
        ..closed_loop(1_000_000, 64)
    };
    for round in 0..50 {
        let stop = StopSignal::new();
        let stopper = stop.clone();
        let aborting = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_micros(100 * round));
            stopper.abort();
        });
        let result = engine.run(&phase, &source, &stop, &mut |_| {});
        assert_eq!(result.end_reason, EndReason::Interrupted);
        aborting.join().unwrap();
    }
}

#[test]
fn stalled_requests_time_out_at_deadline() {
    let source = repeat(vec![template("/stall"), template("/a")]);
    // A deadline that only the stalled requests reach.
    let set_deadline = |config: &mut EngineConfig| config.deadline = Some(Duration::from_secs(1));
    let (result, server) = run_with_config(
        Options::default(),
        2,
        set_deadline,
        &closed_loop(20, 4),
        &source,
    );
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 10)]
    );
    assert_eq!(result.series[1].succeeded, 10);
    // Requests that timed out are recorded with the time until they were cancelled.
    for histogram in [
        &result.series[0].response_time,
        &result.series[0].service_time,
    ] {
        assert_eq!(histogram.len(), 10);
        assert!(histogram.min() >= 999_000_000, "{}", histogram.min());
    }
    // Each of these requests was cancelled; the server may see the last resets with a delay.
    for _ in 0..3000 {
        if server.stats.resets.load(Ordering::Relaxed) == 10 {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(server.stats.resets.load(Ordering::Relaxed), 10);
}

#[test]
fn retries_follow_retry_after_up_to_the_maximum() {
    let phase = PhaseConfig {
        max_retries: 2,
        ..closed_loop(10, 1)
    };
    let (result, server) = run_with(
        Options::default(),
        1,
        &phase,
        &repeat(vec![template("/busy-once")]),
    );
    assert_all_succeeded(&result, 10);
    assert_eq!(count(&result, counter::RETRIES), 10);
    assert_eq!(server.stats.requests.load(Ordering::Relaxed), 20);
    let (result, server) = run_with(
        Options::default(),
        1,
        &phase,
        &repeat(vec![template("/busy")]),
    );
    assert_eq!(errors(&result), [("http/429", 10)]);
    assert_eq!(server.stats.requests.load(Ordering::Relaxed), 30);
}

#[test]
fn retry_after_delay_is_excluded_from_service_time() {
    let phase = PhaseConfig {
        max_retries: 1,
        ..closed_loop(2, 1)
    };
    let source = repeat(vec![template("/busy-for-a-second")]);
    let raw = |config: &mut EngineConfig| config.raw = true;
    let (result, _) = run_with_config(Options::default(), 1, raw, &phase, &source);
    assert_all_succeeded(&result, 2);
    let raw = result.raw.unwrap();
    for (response, service) in raw.response_ns.iter().zip(&raw.service_ns) {
        assert!(response - service >= 1_000_000_000, "{response} {service}");
    }
}

#[test]
fn counts_http_errors_by_status() {
    let result = run("/missing", 5, 2);
    assert_eq!(errors(&result), [("http/404", 5)]);
    assert_eq!(result.series[0].received_bytes, 10);
}

fn watch(path: &'static str, kind: ExchangeKind) -> (PhaseResult, Server) {
    let template = Template {
        kind,
        ..template(path)
    };
    run_with(
        Options::default(),
        1,
        &closed_loop(5, 2),
        &repeat(vec![template]),
    )
}

#[test]
fn watch_list_request_ends_at_initial_events_end_bookmark() {
    let (result, _) = watch("/watch", ExchangeKind::WatchList);
    assert_all_succeeded(&result, 5);
    assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 15);
    assert!(result.series[0].received_bytes > 0);
    let (result, _) = watch("/watch-none", ExchangeKind::WatchList);
    assert_eq!(errors(&result), [("unknown/don't receive bookmark", 5)]);
    let (result, _) = watch("/watch-gone", ExchangeKind::WatchList);
    assert_eq!(errors(&result), [("http/410", 5)]);
}

#[test]
fn watch_succeeds_after_staying_open_for_configured_duration() {
    let kind = ExchangeKind::Watch {
        hold: Duration::from_millis(30),
    };
    let (result, _) = watch("/watch-open", kind);
    assert_all_succeeded(&result, 5);
    assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 5);
}

#[test]
fn counts_watches_ended_by_server() {
    let hold = Duration::from_secs(3600);
    let (result, _) = watch("/watch-none", ExchangeKind::Watch { hold });
    assert_all_succeeded(&result, 5);
    assert_eq!(result.series[0].counters[counter::WATCHES_ENDED], 5);

    let (result, _) = watch(
        "/watch-none?timeoutSeconds=600",
        ExchangeKind::Watch { hold },
    );
    assert_eq!(result.series[0].counters[counter::WATCHES_ENDED], 5);
    let (result, _) = watch(
        "/watch-one-second?timeoutSeconds=1",
        ExchangeKind::Watch { hold },
    );
    assert_all_succeeded(&result, 5);
    assert_eq!(result.series[0].counters.get(counter::WATCHES_ENDED), None);
}

/// Reads bodies of 1 MiB at 4 MiB/s, concurrently with other requests on the same connection.
#[test]
fn throttles_response_to_bytes_per_second() {
    let slow = Template {
        bytes_per_second: NonZeroU32::new(4 << 20),
        ..template("/large")
    };
    let source = repeat(vec![slow, template("/list")]);
    let (result, _) = run_with(Options::default(), 1, &closed_loop(8, 3), &source);
    assert_eq!(errors(&result), []);
    assert_eq!(result.series[0].received_bytes, 4 << 20);
    assert!(result.series[0].service_time.min() > 190_000_000);
    assert_eq!(result.series[1].succeeded, 4);
}

#[test]
fn counts_watch_events_while_watch_is_open() {
    let server = Server::start(Options::default());
    let mut engine = Engine::connect(server.target(), config(1, Protocol::Http2)).unwrap();
    let template = Template {
        kind: ExchangeKind::Watch {
            hold: Duration::from_secs(3600),
        },
        ..template("/watch-open")
    };
    let stop = StopSignal::new();
    let mut events = 0;
    let result = engine.run(
        &closed_loop(1, 1),
        &repeat(vec![template]),
        &stop,
        &mut |interval| {
            let counters = interval.series.iter().map(|series| &series.counters);
            events += counters
                .filter_map(|counters| counters.get(counter::WATCH_EVENTS))
                .sum::<u64>();
            // Stop after 200 intervals at the latest. An event that is reported only after that was not counted on
            // arrival.
            if events > 0 || interval.index == 200 {
                stop.stop();
            }
            assert!(
                interval.index <= 200 || events == 0,
                "the event was counted only at the end"
            );
        },
    );
    assert_eq!(events, 1);
    assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 1);
    assert_eq!(result.series[0].succeeded, 1);
}

#[test]
fn sends_bodies_and_headers_and_returns_captured_response_values() {
    struct Posts(Vec<Template>, Arc<Mutex<Vec<Outcomes>>>);
    impl Source for Posts {
        fn templates(&self) -> &[Template] {
            &self.0
        }
        fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
            Ok(Batch {
                count: 3,
                template: vec![0, 1, 1],
                path_len: vec![0, 0, 8],
                body_len: vec![200_000, 0, 0],
                tag: vec![5, 6, 7],
                arena: [vec![b'x'; 200_000], b"/headers".to_vec()].concat(),
                done: true,
                ..Batch::default()
            })
        }
        fn wants_outcomes(&self) -> bool {
            true
        }
        fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
            self.1.lock().unwrap().push(outcomes);
            Ok(())
        }
    }
    let mut post = template("/echo");
    post.method = Method::POST;
    let mut get = template("/headers");
    get.headers
        .insert("accept", HeaderValue::from_static("text/x"));
    get.capture = ["/accept", "/agent", "/authorization", "/path", "/authority"]
        .map(String::from)
        .to_vec();
    let observed = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&observed);
    let source: SourceFactory = Arc::new(move |_| {
        Ok(
            Box::new(Posts(vec![post.clone(), get.clone()], Arc::clone(&shared)))
                as Box<dyn Source>,
        )
    });
    let server = Server::start(Options::default());
    let mut target = server.target();
    let mut headers = HeaderMap::new();
    headers.insert("authorization", HeaderValue::from_static("Bearer t"));
    target.headers = Arc::new(headers);
    let mut engine = Engine::connect(target, config(1, Protocol::Http2)).unwrap();
    let result = engine.run(
        &closed_loop(100, 1),
        &source,
        &StopSignal::new(),
        &mut |_| {},
    );
    assert_all_succeeded(&result, 3);
    assert_eq!(result.series[0].received_bytes, "200000 POST".len() as u64);
    let observed = observed.lock().unwrap();
    let tags: Vec<u64> = observed
        .iter()
        .flat_map(|outcomes| outcomes.tag.clone())
        .collect();
    assert_eq!(tags, [5, 6, 7]);
    let arena = observed
        .iter()
        .flat_map(|outcomes| outcomes.arena.clone())
        .collect();
    let text = String::from_utf8(arena).unwrap();
    let captured = format!(
        r#"["text/x","kperf-test","Bearer t","/headers","localhost:{}"]"#,
        server.address.port()
    );
    assert_eq!(text, [captured.as_str(), captured.as_str()].concat());
}

#[test]
fn counts_all_received_bytes_of_large_bodies_over_tls() {
    let options = Options {
        tls: true,
        ..Options::default()
    };
    let source = repeat(vec![template("/large")]);
    let (result, _) = run_with(options, 1, &closed_loop(100, 8), &source);
    assert_all_succeeded(&result, 100);
    assert_eq!(result.series[0].received_bytes, 100 << 20);
}

#[test]
fn large_body_does_not_starve_small_requests() {
    struct OneWatch(Vec<Template>, bool);
    impl Source for OneWatch {
        fn templates(&self) -> &[Template] {
            &self.0
        }
        fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
            let first = u32::from(!std::mem::replace(&mut self.1, true));
            Ok(Batch {
                count: limit,
                template: (0..limit).map(|row| u32::from(row < first)).collect(),
                ..Batch::default()
            })
        }
    }
    let source: SourceFactory = Arc::new(|_| {
        let watch = Template {
            kind: ExchangeKind::WatchList,
            ..template("/many-events")
        };
        Ok(Box::new(OneWatch(vec![template("/a"), watch], false)) as Box<dyn Source>)
    });
    let server = Server::start(Options::default());
    let config = EngineConfig {
        shards: Some(1),
        raw: true,
        ..config(2, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let result = engine.run(
        &closed_loop(400, 2),
        &source,
        &StopSignal::new(),
        &mut |_| {},
    );
    assert_all_succeeded(&result, 400);
    // Reading the events takes a while; count the small requests that finished in the meantime.
    let raw = result.raw.unwrap();
    let ended = |row: usize| raw.scheduled[row] + Duration::from_nanos(raw.response_ns[row]);
    let watch = raw.series.iter().position(|series| *series == 1).unwrap();
    let concurrent = (0..400).filter(|&row| ended(row) < ended(watch)).count();
    assert!(concurrent >= 30, "{concurrent}");
}

#[test]
fn http1_opens_one_connection_per_client() {
    for tls in [false, true] {
        let options = Options {
            tls,
            http1: true,
            ..Options::default()
        };
        let source = repeat(vec![template("/a")]);
        let (result, server) = run_with(options, 2, &closed_loop(200, 6), &source);
        assert_all_succeeded(&result, 200);
        assert_eq!(server.stats.connections.load(Ordering::Relaxed), 6);
        assert_eq!(count(&result, counter::REDIALS), 0);
    }
}

#[test]
fn http1_reconnects_after_socket_closes() {
    let options = Options {
        http1: true,
        ..Options::default()
    };
    let source = repeat(vec![template("/close-third")]);
    let (result, _) = run_with(options, 1, &closed_loop(30, 1), &source);
    assert_all_succeeded(&result, 30);
    assert!(count(&result, counter::REDIALS) >= 9);
    let (result, _) = run_with(
        options,
        1,
        &closed_loop(3, 1),
        &repeat(vec![template("/kill")]),
    );
    assert_eq!(errors(&result), [("connection/EOF", 3)]);
    let short = |config: &mut EngineConfig| config.deadline = Some(Duration::from_millis(30));
    let source = repeat(vec![template("/stall")]);
    let (result, _) = run_with_config(options, 1, short, &closed_loop(3, 1), &source);
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 3)]
    );
}

#[test]
fn unreachable_server_causes_backoff_without_hanging() {
    let server = Server::start(Options::default());
    let mut engine = Engine::connect(server.target(), config(1, Protocol::Http2)).unwrap();
    drop(server);
    let phase = PhaseConfig {
        duration: Some(Duration::from_millis(700)),
        total: None,
        ..closed_loop(0, 4)
    };
    let source = repeat(vec![template("/a")]);
    let result = engine.run(&phase, &source, &StopSignal::new(), &mut |_| {});
    assert_eq!(result.end_reason, EndReason::Completed);
    let keys = errors(&result);
    let total: u64 = keys.iter().map(|(_, count)| count).sum();
    assert!(
        keys.iter().all(|(key, _)| key.starts_with("connection/")),
        "{keys:?}"
    );
    assert!(
        keys.iter()
            .any(|(key, _)| *key == "connection/connection refused"),
        "{keys:?}"
    );
    // 4 clients, with dials after 0, 50, 150, 350 and 750 ms: only a few errors for each client, not thousands.
    assert!(total <= 4 * 8, "{keys:?}");
}

#[test]
fn connect_errors_include_stage_address_and_hint() {
    let closed = {
        let server = Server::start(Options::default());
        server.target()
    };
    let error = Engine::connect(closed.clone(), config(1, Protocol::Http2)).unwrap_err();
    assert_eq!(error.stage, ConnectStage::Dial);
    assert!(
        error.to_string().contains(&closed.port.to_string()),
        "{error}"
    );

    let mut unknown = closed;
    unknown.addresses.clear();
    unknown.host = "no-such-host.invalid".into();
    let error = Engine::connect(unknown, config(1, Protocol::Http2)).unwrap_err();
    assert_eq!(error.stage, ConnectStage::Resolve);

    let http1 = Server::start(Options {
        tls: true,
        http1: true,
        ..Options::default()
    });
    let error = Engine::connect(http1.target(), config(2, Protocol::Http2)).unwrap_err();
    assert_eq!(error.stage, ConnectStage::Tls);
    assert!(error.to_string().contains("--disable-http2"), "{error}");

    let plain_http1 = Server::start(Options {
        http1: true,
        ..Options::default()
    });
    let error = Engine::connect(plain_http1.target(), config(1, Protocol::Http2)).unwrap_err();
    assert_eq!(error.stage, ConnectStage::Http2);
    assert!(error.to_string().contains("--disable-http2"), "{error}");

    let tls = Server::start(Options {
        tls: true,
        ..Options::default()
    });
    let other_server = Server::start(Options {
        tls: true,
        ..Options::default()
    });
    let mut target = tls.target();
    target.tls = other_server.target().tls;
    let error = Engine::connect(target, config(1, Protocol::Http2)).unwrap_err();
    assert_eq!(error.stage, ConnectStage::Tls);
    assert!(error.message.contains("certificate"), "{error}");
}

#[test]
fn stop_drains_in_flight_requests_and_abort_cancels_them() {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        deadline: None,
        ..config(1, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let endless = PhaseConfig {
        total: None,
        ..closed_loop(0, 4)
    };
    let stop = StopSignal::new();
    let stopper = stop.clone();
    let source = repeat(vec![template("/slow")]);
    let result = engine.run(&endless, &source, &stop, &mut |_| stopper.stop());
    assert_eq!(result.end_reason, EndReason::Interrupted);
    assert_eq!(errors(&result), []);
    assert!(count(&result, counter::SENT) > 0);

    let stop = StopSignal::new();
    let stopper = stop.clone();
    let source = repeat(vec![template("/stall")]);
    let result = engine.run(&endless, &source, &stop, &mut |_| stopper.abort());
    assert_eq!(result.end_reason, EndReason::Interrupted);
    assert_eq!(errors(&result), [("unknown/aborted", 4)]);

    // The same signal also ends a phase before it starts.
    let result = engine.run(&endless, &source, &stop, &mut |_| {});
    assert_eq!(result.end_reason, EndReason::Interrupted);
}

/// The requests have no deadline, so only the drain timeout can end the wait.
#[test]
fn abandons_in_flight_requests_after_drain_timeout() {
    let server = Server::start(Options::default());
    let connect = |drain| {
        let config = EngineConfig {
            drain,
            deadline: None,
            ..config(1, Protocol::Http2)
        };
        Engine::connect(server.target(), config).unwrap()
    };
    let mut engine = connect(Some(Duration::from_millis(300)));
    let held = Template {
        kind: ExchangeKind::Watch {
            hold: Duration::from_secs(3600),
        },
        ..template("/watch-open")
    };
    let source = repeat(vec![template("/stall"), held]);
    let drained = closed_loop(4, 4);
    let result = engine.run(&drained, &source, &StopSignal::new(), &mut |_| {});
    assert_eq!(result.end_reason, EndReason::Completed);
    assert_eq!(
        errors(&result),
        [("connection/given up after the end of the load", 2)]
    );
    assert_eq!(count(&result, counter::ABANDONED), 2);
    assert!(finding_codes(&result, &drained).contains(&"given-up"));
    let (abandoned, watches) = (&result.series[0], &result.series[1]);
    assert_eq!((watches.succeeded, watches.failed), (2, 0));
    for histogram in [&abandoned.response_time, &abandoned.service_time] {
        assert_eq!(histogram.len(), 2);
        assert!(histogram.min() >= 299_000_000, "{}", histogram.min());
    }

    // After a stop, the phase does not wait for the open requests either.
    let endless = PhaseConfig {
        total: None,
        ..drained
    };
    let mut engine = connect(None);
    let stop = StopSignal::new();
    let result = engine.run(&endless, &source, &stop, &mut |_| stop.stop());
    assert_eq!(result.end_reason, EndReason::Interrupted);
    assert_eq!(count(&result, counter::ABANDONED), 2);
}

/// A phase that ends early waits for its in-flight requests, but not for the rest of its planned duration.
#[test]
fn phase_that_ends_early_starts_drain_timeout_immediately() {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        drain: Some(Duration::from_millis(300)),
        deadline: None,
        ..config(1, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let planned = Duration::from_secs(60);
    let long = PhaseConfig {
        total: None,
        duration: Some(planned),
        ..closed_loop(0, 1)
    };
    let once: SourceFactory = Arc::new(|_| {
        Ok(Box::new(RepeatingSource {
            templates: vec![template("/stall")],
            observed: None,
            remaining: 1,
        }) as Box<dyn Source>)
    });
    let started = Instant::now();
    let result = engine.run(&long, &once, &StopSignal::new(), &mut |_| {});
    assert_eq!(result.end_reason, EndReason::Completed);
    assert_eq!(count(&result, counter::ABANDONED), 1);

    let stop = StopSignal::new();
    let endless = repeat(vec![template("/stall")]);
    let result = engine.run(&long, &endless, &stop, &mut |_| stop.end());
    assert_eq!(result.end_reason, EndReason::Interrupted);
    assert_eq!(count(&result, counter::ABANDONED), 1);
    assert!(started.elapsed() < planned);
}

/// The second watch only gets a stream when the first is closed at the end of the phase.
#[test]
fn watch_started_after_phase_end_is_not_kept_open() {
    let hold = Duration::from_secs(60);
    let source = repeat(vec![Template {
        kind: ExchangeKind::Watch { hold },
        ..template("/watch-open")
    }]);
    let timed = PhaseConfig {
        total: None,
        duration: Some(Duration::from_secs(1)),
        ..closed_loop(0, 2)
    };
    let options = Options {
        max_streams: Some(1),
        ..Options::default()
    };
    let started = Instant::now();
    let (result, _) = run_with(options, 1, &timed, &source);
    assert_eq!(errors(&result), []);
    assert_eq!(result.series[0].succeeded, 2);
    assert!(started.elapsed() < hold);
}

#[test]
fn source_panic_fails_phase_and_preserves_results() {
    struct PanickingSource(Vec<Template>, u32);
    impl Source for PanickingSource {
        fn templates(&self) -> &[Template] {
            &self.0
        }
        fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
            self.1 += 1;
            match self.1 {
                1..=3 => Ok(Batch {
                    count: 8,
                    ..Batch::default()
                }),
                4 => panic!("injected panic"),
                _ => unreachable!("not called after it failed"),
            }
        }
    }
    let source: SourceFactory =
        Arc::new(|_| Ok(Box::new(PanickingSource(vec![template("/a")], 0)) as Box<dyn Source>));
    let (result, _) = run_with(Options::default(), 1, &closed_loop(10_000, 1), &source);
    let EndReason::Failed(error) = &result.end_reason else {
        panic!("{:?}", result.end_reason);
    };
    assert_eq!(error.code, "panic");
    assert!(error.message.contains("injected panic"));
    assert!(result.series[0].succeeded > 0);
    assert_eq!(count(&result, counter::SENT), result.series[0].succeeded);
}

#[test]
fn source_failure_on_one_shard_stops_all_shards() {
    struct FailingSource {
        templates: Vec<Template>,
        has_sent_batch: bool,
        /// If true, the source fails when it receives the last outcome, after all its requests were sent.
        fails_in_observe: bool,
    }
    fn trap() -> SourceError {
        SourceError {
            code: "trap".into(),
            message: "out of bounds".into(),
        }
    }
    impl Source for FailingSource {
        fn templates(&self) -> &[Template] {
            &self.templates
        }
        fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
            if std::mem::replace(&mut self.has_sent_batch, true) {
                return Err(trap());
            }
            Ok(Batch {
                count: 10,
                done: self.fails_in_observe,
                ..Batch::default()
            })
        }
        fn wants_outcomes(&self) -> bool {
            self.fails_in_observe
        }
        fn observe(&mut self, _: Outcomes) -> Result<(), SourceError> {
            Err(trap())
        }
    }
    for fails_in_observe in [false, true] {
        let source: SourceFactory = Arc::new(move |context: ShardContext| {
            if context.shard == 0 {
                return repeat(vec![template("/slow")])(context);
            }
            Ok(Box::new(FailingSource {
                templates: vec![template("/slow")],
                has_sent_batch: false,
                fails_in_observe,
            }) as Box<dyn Source>)
        });
        // The other shard alone would run for about a minute.
        let (result, _) = run_with(Options::default(), 2, &closed_loop(20_000, 2), &source);
        assert!(matches!(&result.end_reason, EndReason::Failed(error) if error.code == "trap"));
        assert_eq!(errors(&result), []);
        let sent = count(&result, counter::SENT);
        assert!((10..10_000).contains(&sent), "{sent}");
    }
}

#[test]
fn invalid_source_template_or_config_fails_phase() {
    let source: SourceFactory = Arc::new(|_| {
        Err(SourceError {
            code: "invalid-config".into(),
            message: "no such key".into(),
        })
    });
    let (result, _) = run_with(Options::default(), 2, &closed_loop(10, 2), &source);
    assert!(
        matches!(&result.end_reason, EndReason::Failed(error) if error.code == "invalid-config")
    );
    let mut bad = template("/a");
    bad.headers
        .insert("host", HeaderValue::from_static("elsewhere"));
    let (result, _) = run_with(
        Options::default(),
        2,
        &closed_loop(10, 2),
        &repeat(vec![bad]),
    );
    assert!(
        matches!(&result.end_reason, EndReason::Failed(error) if error.message.contains("host"))
    );
    let (result, _) = run_with(
        Options::default(),
        1,
        &closed_loop(10, 0),
        &repeat(vec![template("/a")]),
    );
    assert!(matches!(&result.end_reason, EndReason::Failed(error) if error.code == "invalid-plan"));
}

/// A source that provides its own arrival times.
struct ReplaySource {
    templates: Vec<Template>,
    times_ns: Vec<u64>,
}

impl Source for ReplaySource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        Ok(Batch {
            count: limit,
            ..Batch::default()
        })
    }
    fn owns_arrivals(&self) -> bool {
        true
    }
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        let count = self.times_ns.len().min(limit as usize);
        Ok(self.times_ns.drain(..count).collect())
    }
}

fn replay(path: &'static str, times_ns: Vec<u64>) -> SourceFactory {
    Arc::new(move |_| {
        Ok(Box::new(ReplaySource {
            templates: vec![template(path)],
            times_ns: times_ns.clone(),
        }) as Box<dyn Source>)
    })
}

#[test]
fn replay_source_determines_scheduled_send_times() {
    let source = replay("/a", vec![0, 2_000_000, 30_000_000]);
    let raw = |config: &mut EngineConfig| config.raw = true;
    let (result, _) = run_with_config(Options::default(), 1, raw, &closed_loop(100, 1), &source);
    assert_all_succeeded(&result, 3);
    let raw = result.raw.unwrap();
    let scheduled_us: Vec<u128> = raw
        .scheduled
        .iter()
        .map(|time| time.duration_since(result.start).unwrap().as_micros())
        .collect();
    assert_eq!(scheduled_us, [0, 2_000, 30_000]);
    assert_eq!(raw.failure, [0, 0, 0]);
}

#[test]
fn self_check_evaluates_replay_by_its_own_schedule() {
    let open = Pacing::OpenLoop {
        rate_per_sec: 1000.0,
    };
    for pacing in [Pacing::ClosedLoop, open] {
        let phase = PhaseConfig {
            pacing: pacing.clone(),
            total: None,
            duration: Some(Duration::from_secs(3600)),
            ..closed_loop(0, 1)
        };
        let source = replay("/slow", (0..20).map(|i| i * 10_000_000).collect());
        let (result, _) = run_with(Options::default(), 1, &phase, &source);
        let is_pacing_finding = |code: &&str| matches!(*code, "closed-loop" | "rate-missed");
        assert!(!finding_codes(&result, &phase).iter().any(is_pacing_finding));
        // 20 requests at once, of which the only client can take one.
        let source = replay("/slow", vec![0; 20]);
        let no_backlog = |config: &mut EngineConfig| config.max_backlog = Some(0);
        let (result, _) = run_with_config(Options::default(), 1, no_backlog, &phase, &source);
        assert_eq!(count(&result, counter::DROPPED), 19);
        assert!(
            finding_codes(&result, &phase).contains(&"dropped"),
            "{pacing:?}"
        );
    }
}

#[test]
fn delivers_outcomes_to_source_that_waits_for_them() {
    struct PingPong(Vec<Template>, u64, u64);
    impl Source for PingPong {
        fn templates(&self) -> &[Template] {
            &self.0
        }
        fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
            if self.1 > self.2 {
                return Ok(Batch::default());
            }
            self.1 += 1;
            Ok(Batch {
                count: 1,
                ..Batch::default()
            })
        }
        fn wants_outcomes(&self) -> bool {
            true
        }
        fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
            self.2 += u64::from(outcomes.count);
            Ok(())
        }
    }
    let source: SourceFactory =
        Arc::new(|_| Ok(Box::new(PingPong(vec![template("/a")], 0, 0)) as Box<dyn Source>));
    let (result, _) = run_with(Options::default(), 1, &closed_loop(50, 4), &source);
    assert_all_succeeded(&result, 50);
    assert!(count(&result, counter::FEED_STARVED) > 0);
}
