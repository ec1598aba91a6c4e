//! Computes the metrics of a phase: its rates, and the load generator's measurements of itself.

use std::time::Duration;

use kperf_engine::{
    histogram::TimeHistogram,
    phase_result::{PhaseResult, counter},
};
use kperf_report::{self as report, Metric};
use run_result::rates::Rates;

use super::response_gaps::max_gap;
use crate::{names::metric, workflow_results};

/// The rates of a run, or of a window.
pub(crate) fn rate_metrics(rates: Rates) -> [Metric; 3] {
    [
        Metric::new(metric::ACHIEVED_RATE, rates.sent, "requests-per-second"),
        Metric::new(
            metric::RECEIVED_RATE,
            rates.received_bytes,
            "bytes-per-second",
        ),
        Metric::new(
            metric::REQUEST_THROUGHPUT,
            rates.throughput,
            "requests-per-second",
        ),
    ]
}

/// Adds the periods and the rates to a phase that has its counts.
pub(crate) fn add_rates(phase: &mut report::Phase, arrival_ns: u64, completion_ns: u64) {
    phase.metrics.extend([
        Metric::new(metric::ARRIVAL_PERIOD, arrival_ns as f64 / 1e9, "seconds"),
        Metric::new(
            metric::COMPLETION_PERIOD,
            completion_ns as f64 / 1e9,
            "seconds",
        ),
    ]);
    let [sent, _, throughput] = rate_metrics(Rates::from_phases(&[phase]));
    let iteration_rate = workflow_results::iteration_rate(&[phase]);
    phase.metrics.insert(0, sent);
    phase.metrics.push(throughput);
    phase.metrics.extend(iteration_rate);
}

pub(crate) fn cpu_per_request(cpu_seconds: f64, sent: u64) -> Metric {
    let seconds = if sent == 0 {
        0.0
    } else {
        cpu_seconds / sent as f64
    };
    Metric::new(metric::CPU_PER_REQUEST, seconds, "seconds")
}

pub(super) fn phase_metrics(result: &PhaseResult) -> Vec<Metric> {
    let sent = result.counters.get(counter::SENT).copied().unwrap_or(0);
    let cpu: Duration = result.shards.iter().map(|shard| shard.cpu).sum();
    let cpu = cpu.as_secs_f64();
    let mut lag = TimeHistogram::default();
    for shard in &result.shards {
        lag.add(&shard.send_lag);
    }
    let mut metrics = vec![
        Metric::new(metric::CPU, cpu, "seconds"),
        cpu_per_request(cpu, sent),
    ];
    for shard in &result.shards {
        for (name, time) in [
            (metric::SHARD_CPU, shard.sending_cpu),
            (metric::SHARD_WITHOUT_CORE, shard.sending_cpu_wait),
        ] {
            let ratio = time.as_secs_f64() / shard.sending.as_secs_f64().max(1e-9);
            let mut ratio = Metric::new(name, ratio, "ratio");
            ratio.labels = report::labels([("shard", shard.shard.to_string())]);
            metrics.push(ratio);
        }
    }
    for (name, q) in [
        (metric::SEND_LAG_P50, 0.5),
        (metric::SEND_LAG_P99, 0.99),
        (metric::SEND_LAG_MAX, 1.0),
    ] {
        if let Some(ns) = lag.quantile(q) {
            metrics.push(Metric::new(name, ns as f64 / 1e9, "seconds"));
        }
    }
    // A benchmark's bulk operations have no shards, and do not use the engine's connections.
    if !result.shards.is_empty() {
        let waits = result.streams().waits;
        let mean_wait_ns = waits.mean() * waits.len() as f64 / sent.max(1) as f64;
        metrics.extend(stream_wait_metrics(&waits, sent));
        metrics.push(Metric::new(
            metric::STREAM_WAIT_MEAN,
            mean_wait_ns / 1e9,
            "seconds",
        ));
        metrics.push(Metric::new(
            metric::SEND_LAG_MEAN,
            lag.mean() / 1e9,
            "seconds",
        ));
    }
    if result.credential_waits.count > 0 {
        let seconds = result.credential_waits.max.as_secs_f64();
        metrics.push(Metric::new(metric::CREDENTIAL_WAIT_MAX, seconds, "seconds"));
    }
    if let Some(gap) = max_gap(result) {
        metrics.push(Metric::new(
            metric::LONGEST_GAP,
            gap.as_secs_f64(),
            "seconds",
        ));
    }
    metrics.extend(workflow_results::metrics(&result.workflows));
    metrics.extend(workflow_results::counter_metrics(
        &result.generator_counters,
    ));
    metrics
}

/// Percentiles over all requests, as for latencies: a request that found a free stream counts as zero.
fn stream_wait_metrics(waits: &TimeHistogram, sent: u64) -> [Metric; 3] {
    [
        (metric::STREAM_WAIT_P50, 0.5),
        (metric::STREAM_WAIT_P99, 0.99),
        (metric::STREAM_WAIT_MAX, 1.0),
    ]
    .map(|(name, q)| {
        // `waits` has only the requests that waited. If 20 of 1 000 did, the p99 of all requests is the p50 of the waits.
        let tail_count = (1.0 - q) * sent as f64;
        let q_among_waits = 1.0 - tail_count / waits.len() as f64;
        let ns = if q_among_waits > 0.0 {
            waits.quantile(q_among_waits).unwrap_or_default()
        } else {
            0
        };
        Metric::new(name, ns as f64 / 1e9, "seconds")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_wait_percentiles_include_requests_that_did_not_wait() {
        for (waited, expected) in [
            (0, [0, 0, 0]),
            (5, [0, 0, 2]),
            (20, [0, 2, 2]),
            (600, [2, 2, 2]),
        ] {
            let waits = std::iter::repeat_n(2_000_000_000, waited).collect();
            let seconds =
                stream_wait_metrics(&waits, 1000).map(|metric| metric.value.round() as u64);
            assert_eq!(seconds, expected, "{waited}");
        }
    }
}
