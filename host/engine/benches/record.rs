//! Measures the cost of recording one completed request.
//!
//! Records response and service times with a realistic latency distribution. Every request pays this cost, so it must
//! stay in the nanosecond range. Samples are added to histograms, merged and encoded only once per interval and once
//! per report.
//!
//! Run: `cargo bench -p kperf-engine --features criterion --bench record`.
#![allow(
    missing_docs,
    reason = "Criterion's macros generate undocumented items"
)]

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use kperf_engine::histogram::{SampleBuffer, TimeHistogram, decode, encode};
use std::hint::black_box;

/// Values from 50 µs to 100 ms, most of them small.
fn latencies() -> Vec<u64> {
    let mut state = 1_u64;
    (0..4096)
        .map(|_| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let unit = (state >> 40) as f64 / (1_u64 << 24) as f64;
            (50_000.0 * 2000_f64.powf(unit * unit)) as u64
        })
        .collect()
}

fn record(c: &mut Criterion) {
    let values = latencies();
    let mut group = c.benchmark_group("record");
    group.throughput(Throughput::Elements(values.len() as u64));
    let record = |buffers: &mut [SampleBuffer; 2]| {
        let [response, service] = buffers;
        for &value in &values {
            response.record(black_box(value + 1000));
            service.record(black_box(value));
        }
    };
    group.bench_function("record two latencies, 4096 requests", |b| {
        let mut buffers = <[SampleBuffer; 2]>::default();
        b.iter(|| record(&mut buffers));
        black_box(buffers);
    });
    group.bench_function("record and flush to histograms", |b| {
        let mut buffers = <[SampleBuffer; 2]>::default();
        let mut histograms = <[TimeHistogram; 2]>::default();
        b.iter(|| {
            record(&mut buffers);
            for (buffer, histogram) in buffers.iter_mut().zip(&mut histograms) {
                buffer.drain_into(histogram);
            }
        });
        black_box(histograms);
    });
    group.finish();

    let histogram: TimeHistogram = values.iter().copied().collect();
    c.bench_function("merge one histogram into another", |b| {
        let mut sum = TimeHistogram::default();
        b.iter(|| sum.add(black_box(&histogram)));
    });
    c.bench_function("six quantiles", |b| {
        b.iter(|| [0.0, 0.5, 0.9, 0.95, 0.99, 1.0].map(|q| black_box(&histogram).quantile(q)));
    });
    c.bench_function("encode as V2 deflate", |b| {
        b.iter(|| encode(black_box(&histogram)))
    });
    let encoded = encode(&histogram);
    c.bench_function("decode V2 deflate", |b| {
        b.iter(|| decode(black_box(&encoded)).is_ok())
    });
}

criterion_group!(benches, record);
criterion_main!(benches);
