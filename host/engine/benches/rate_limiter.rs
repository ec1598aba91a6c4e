//! Measures the engine's send lag and the CPU cost of pacing per request.
//!
//! Runs the whole engine at 10,000 req/s for 3 s against an in-process server that responds immediately (HTTP/2 without
//! TLS, loopback). Prints the send lag (the delay after the scheduled time, given an idle client) and the shard's CPU
//! time per request. The goal is p99 ≤ 200 µs on an idle core; on a busy machine the result reflects the machine's
//! load. `KPERF_BENCH_TICK_US=500` enables ticks of 500 µs. A second, closed-loop phase on 10 connections with 10
//! streams each shows the cost at full load.
//!
//! Run: `cargo bench -p kperf-engine --bench rate_limiter`.
#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a benchmark prints its results and has no caller to return errors to"
)]

use std::{net::SocketAddr, sync::Arc, thread, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Response};
use kperf_engine::{
    Engine, StopSignal,
    config::{EngineConfig, Pacing, PhaseConfig, Protocol, Target},
    histogram::TimeHistogram,
    measure::self_check,
    phase_result::counter,
    request::{Batch, ExchangeKind, Source, SourceError, SourceFactory, Template},
};

struct EndlessSource(Vec<Template>);

impl Source for EndlessSource {
    fn templates(&self) -> &[Template] {
        &self.0
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        Ok(Batch {
            count: limit,
            ..Batch::default()
        })
    }
}

fn source() -> SourceFactory {
    Arc::new(|_| {
        Ok(Box::new(EndlessSource(vec![Template {
            needs_path: false,
            needs_user: false,
            series: "GET /".into(),
            method: Method::GET,
            path: http::uri::PathAndQuery::from_static("/"),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            kind: ExchangeKind::Request,
            bytes_per_second: None,
            expect: None,
            workflow: None,
            user: None,
            capture: Vec::new(),
        }])) as Box<dyn Source>)
    })
}

fn serve() -> SocketAddr {
    let (ready, address) = std::sync::mpsc::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("runtime");
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
                .await
                .expect("bind");
            ready
                .send(listener.local_addr().expect("address"))
                .expect("listener");
            loop {
                let (stream, _) = listener.accept().await.expect("accept");
                let _ = stream.set_nodelay(true);
                tokio::spawn(async move {
                    let Ok(mut connection) = h2::server::handshake(stream).await else {
                        return;
                    };
                    while let Some(Ok((_, mut respond))) = connection.accept().await {
                        if let Ok(mut body) = respond.send_response(Response::new(()), false) {
                            let _ = body.send_data(Bytes::from_static(&[b'x'; 82]), true);
                        }
                    }
                });
            }
        });
    });
    address.recv().expect("server")
}

fn main() {
    let address = serve();
    let tick = std::env::var("KPERF_BENCH_TICK_US")
        .ok()
        .and_then(|text| text.parse().ok())
        .map_or(Duration::ZERO, Duration::from_micros);
    let target = Target {
        host: "127.0.0.1".into(),
        port: address.port(),
        addresses: vec![address],
        path_prefix: String::new(),
        tls: None,
        headers: Arc::new(HeaderMap::new()),
        proxy: None,
        warnings: Default::default(),
    };
    let config = EngineConfig {
        shards: Some(1),
        conns: 10,
        protocol: Protocol::Http2,
        connect_timeout: Duration::from_secs(10),
        ping_interval: Duration::from_secs(30),
        coalescing_window: Duration::from_micros(200),
        kernel_timestamps: true,
        user_agent: HeaderValue::from_static("kperf-bench"),
        max_outage: None,
        deadline: Some(Duration::from_secs(10)),
        drain: None,
        max_backlog: None,
        tick,
        accept: HeaderValue::from_static("application/json"),
        gzip: true,
        interval: Duration::from_secs(1),
        raw: false,
        failures: false,
    };
    let mut engine = Engine::connect(target, config).expect("connect to the in-process server");
    let open = PhaseConfig {
        name: "open loop, 10,000 req/s".into(),
        pacing: Pacing::OpenLoop {
            rate_per_sec: 10_000.0,
        },
        total: None,
        duration: Some(Duration::from_secs(3)),
        clients: 100,
        max_retries: 0,
        arrivals: Default::default(),
        growth: Default::default(),
    };
    let closed = PhaseConfig {
        name: "closed loop, 10 x 10".into(),
        pacing: Pacing::ClosedLoop,
        ..open.clone()
    };
    for phase in [open, closed] {
        let result = engine.run(&phase, &source(), &StopSignal::new(), &mut |_| {});
        let sent = result.counters[counter::SENT].max(1);
        let shard = &result.shards[0];
        let per_request = |time: Duration| time.as_secs_f64() * 1e6 / sent as f64;
        let us =
            |histogram: &TimeHistogram, q| histogram.quantile(q).unwrap_or_default() as f64 / 1e3;
        let series = &result.series[0];
        println!(
            "{}: {sent} sent in {:?}; lag p50 {:.0} us p99 {:.0} us; service p50 {:.0} us p99 {:.0} us; CPU per request {:.2} us; {:?}",
            phase.name,
            result.length,
            us(&shard.send_lag, 0.5),
            us(&shard.send_lag, 0.99),
            us(&series.service_time, 0.5),
            us(&series.service_time, 0.99),
            per_request(shard.cpu),
            self_check(&result, &phase, tick, None).status,
        );
    }
}
