//! Generates report documents for the tests and the benchmark, in the format of the `json` exporter. Reports of real
//! runs are merged in the tests of the `kperf-host` binary.

#![allow(
    dead_code,
    clippy::unwrap_used,
    reason = "shared test support; each test uses only a part of it"
)]

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_engine::histogram::{TimeHistogram, encode};
use serde_json::{Value, json};

/// A simple deterministic random number generator.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit.max(1)
    }

    /// A latency from 300 µs to 300 ms, skewed towards short values like real latencies.
    pub(crate) fn latency_ns(&mut self) -> u64 {
        let unit = self.below(1 << 24) as f64 / (1_u64 << 24) as f64;
        (300_000.0 * 1000_f64.powf(unit.powi(4))) as u64
    }
}

/// A completed request, successful or failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exchange {
    pub(crate) series: usize,
    pub(crate) response_ns: u64,
    pub(crate) service_ns: u64,
    pub(crate) bytes: u64,
    pub(crate) failed: bool,
}

pub(crate) const SERIES: [&str; 3] = [
    "LIST /api/v1/pods?limit=500&resourceVersion=0&timeout=1m0s",
    "GET /api/v1/nodes/node-1?timeout=1m0s",
    "LIST /api/v1/namespaces/default/configmaps?timeout=1m0s",
];

pub(crate) fn exchanges(random: &mut Random, count: usize) -> Vec<Exchange> {
    let random_exchange = |_| {
        let service_ns = random.latency_ns();
        Exchange {
            series: random.below(SERIES.len() as u64) as usize,
            response_ns: service_ns + random.below(200_000),
            service_ns,
            bytes: random.below(100_000),
            failed: random.below(500) == 0,
        }
    };
    (0..count).map(random_exchange).collect()
}

/// The input for one report document.
pub(crate) struct Run<'a> {
    pub(crate) id: &'a str,
    pub(crate) start_unix_us: u64,
    pub(crate) length_ns: u64,
    pub(crate) exchanges: &'a [Exchange],
    /// True if the totals include complete histograms too, as they do by default.
    pub(crate) derived: bool,
}

fn histogram(times: &TimeHistogram, with_buckets: bool) -> Value {
    if times.is_empty() {
        return json!({"count": 0});
    }
    let percentiles: serde_json::Map<String, Value> = [
        ("p0", 0.0),
        ("p50", 0.5),
        ("p75", 0.75),
        ("p90", 0.9),
        ("p95", 0.95),
        ("p99", 0.99),
        ("p99.9", 0.999),
        ("p99.99", 0.9999),
        ("p100", 1.0),
    ]
    .into_iter()
    .map(|(name, q)| (name.to_owned(), times.quantile(q).into()))
    .collect();
    let mut histogram = json!({
        "count": times.len(),
        "min_ns": times.min(),
        "max_ns": times.max(),
        "mean_ns": times.mean(),
        "stddev_ns": times.stdev(),
        "percentiles_ns": percentiles,
    });
    if with_buckets {
        histogram["hdr_v2_deflate_base64"] = STANDARD.encode(encode(times)).into();
    }
    histogram
}

fn series<'a>(
    name: &str,
    exchanges: impl Iterator<Item = &'a Exchange>,
    with_buckets: bool,
) -> Value {
    let (mut response, mut service) = (Vec::new(), Vec::new());
    let (mut sent, mut failed, mut bytes) = (0_u64, 0_u64, 0_u64);
    for exchange in exchanges {
        sent += 1;
        bytes += exchange.bytes;
        if exchange.failed {
            failed += 1;
        } else {
            response.push(exchange.response_ns);
            service.push(exchange.service_ns);
        }
    }
    let [response, service] = [response, service].map(|times| times.into_iter().collect());
    let errors = if failed > 0 {
        json!({"http/429": failed})
    } else {
        json!({})
    };
    json!({
        "name": name, "sent": sent, "succeeded": sent - failed, "failed": failed, "received_bytes": bytes,
        "errors": errors, "counters": {"late": 0, "retries": 0},
        "response_time": histogram(&response, with_buckets), "service_time": histogram(&service, with_buckets),
    })
}

/// The document of one run.
pub(crate) fn document(run: &Run<'_>) -> Value {
    let exchanges = run.exchanges;
    let sent = exchanges.len() as u64;
    let all_series = |with_buckets: bool| -> Vec<Value> {
        let build_series = |(index, name): (usize, &&str)| {
            series(
                name,
                exchanges.iter().filter(|exchange| exchange.series == index),
                with_buckets,
            )
        };
        SERIES.iter().enumerate().map(build_series).collect()
    };
    let seconds = run.length_ns as f64 / 1e9;
    let overall = series("overall", exchanges.iter(), run.derived);
    let phase = json!({
        "name": "load",
        "start": "2026-11-28T19:00:00Z",
        "start_unix_us": run.start_unix_us,
        "length_ns": run.length_ns,
        "ended": "completed",
        "settings": {
            "clients": "10", "conns": "10", "content_type": "json", "deadline": "60.0s", "http": "HTTP/2",
            "max_backlog": "10000", "max_retries": "0", "pile_up": "100us", "rate": "100", "receive_stamps": "kernel",
            "seed": run.id.len().to_string(), "shards": "1", "shards_reason": "enough for 100/s", "tick": "100us",
            "total": sent.to_string(),
        },
        "counters": {"dropped": 0, "feed_starved": 0, "goaways": 0, "intended": sent, "late": 0, "redials": 0,
            "resent": 0, "retries": 0, "sent": sent},
        "metrics": [
            {"name": "achieved_rate", "value": sent as f64 / seconds, "unit": "requests-per-second"},
            {"name": "cpu", "value": sent as f64 * 2e-5, "unit": "seconds"},
            {"name": "cpu_per_request", "value": 2e-5, "unit": "seconds"},
            {"name": "shard_cpu", "value": 0.25, "unit": "ratio", "labels": {"shard": "0"}},
            {"name": "send_lag_p50", "value": 2e-5, "unit": "seconds"},
            {"name": "send_lag_p99", "value": 1e-4, "unit": "seconds"},
            {"name": "send_lag_max", "value": 1e-3, "unit": "seconds"},
        ],
        "overall": overall,
        "series": all_series(true),
    });
    json!({
        "schema": "kperf-host/report/v1",
        "revision": kperf_report::REVISION,
        "run_id": run.id,
        "host_version": "0.1.0",
        "description": "a test",
        "labels": {"team": "a"},
        "start": "2026-11-28T19:00:00Z",
        "start_unix_us": run.start_unix_us.saturating_sub(30_000),
        "length_ns": run.length_ns,
        "ended": "completed",
        "verdict": "certified",
        "facts": {"conditions": [{"kind": "closed-loop"}]},
        "findings": [{"severity": "info", "code": "self-check/closed-loop", "message": "a closed loop: service time only"}],
        "server": "https://10.0.0.1:443",
        "environment": {"arch": "x86_64", "cores": "2", "kernel": "6.1.0", "os": "linux", "target": "in-cluster"},
        "plugins": [{"name": "quorum_list", "version": "0.1.0", "world": "generator",
            "sha256": "a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c6d7e8f90"}],
        "metrics": [
            {"name": "achieved_rate", "value": sent as f64 / seconds, "unit": "requests-per-second"},
            {"name": "received_rate", "value": 1e6, "unit": "bytes-per-second"},
        ],
        "distributions": [], "objects": [], "thresholds": [],
        "overall": overall.clone(),
        "series": all_series(run.derived),
        "phases": [phase],
    })
}
