//! Measures the cost of recording one completed request.
//!
//! Records response and service times with a realistic latency distribution. Every request pays this cost, so it must
//! stay in the nanosecond range. Samples are added to histograms, merged and encoded only once per interval and once
//! per report.
//!
//! The groups `1 series` and `1000 series` compare the engine's recording with `hdrhistogram::Histogram` of the same
//! bounds. One iteration is one interval of 100,000 samples, each in a random series. `record` is the work of the shard
//! thread, and `flush` is the work of the merging thread at the end of the interval; the total cost is their sum. A
//! series has one latency here and two in the engine. The memory per series is printed before the timings.
//!
//! Run: `cargo bench -p kperf-engine --features criterion --bench latency_recording`.
#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a benchmark prints its results and has no caller to return errors to"
)]
#![allow(
    missing_docs,
    reason = "Criterion's macros generate undocumented items"
)]

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use hdrhistogram::Histogram;
use kperf_engine::histogram::{
    BUCKET_COUNT, Bucket, DIGITS, HIGHEST_NS, LOWEST_NS, SampleBuffer, TimeHistogram, decode,
    encode,
};
use kperf_splitmix::SplitMix64;
use std::{
    hint::black_box,
    time::{Duration, Instant},
};

/// One second at 100,000 req/s.
const SAMPLES_PER_INTERVAL: usize = 100_000;
/// Number of distinct intervals. Repeating a single interval would keep the sparse histograms unrealistically small.
const INTERVALS: usize = 60;

/// Values from 50 µs to 100 ms, most of them small.
fn latencies(count: usize) -> Vec<u64> {
    let mut state = 1_u64;
    (0..count)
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
    let values = latencies(4096);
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

/// The latencies of one series: the current interval and the total of the phase.
trait Series {
    const NAME: &'static str;

    fn new() -> Self;
    fn record(&mut self, ns: u64);
    /// Adds the current interval to the total and starts a new interval.
    fn flush(&mut self);
    /// Heap bytes in use, without the spare capacity of vectors, if an interval has `interval_samples` samples.
    fn heap_bytes(&self, interval_samples: usize) -> usize;
}

#[derive(Default)]
struct EngineSeries {
    buffer: SampleBuffer,
    total: TimeHistogram,
}

impl Series for EngineSeries {
    const NAME: &'static str = "engine";

    fn new() -> Self {
        Self::default()
    }

    fn record(&mut self, ns: u64) {
        self.buffer.record(ns);
    }

    fn flush(&mut self) {
        let mut interval = TimeHistogram::default();
        self.buffer.drain_into(&mut interval);
        self.total.add(&interval);
    }

    fn heap_bytes(&self, interval_samples: usize) -> usize {
        // Mirrors `SampleBuffer`, which adds a count for every bucket when it is full.
        const MAX_SAMPLES: usize = 1 << 16;
        let mut counts = self.total.counts().count();
        if interval_samples > MAX_SAMPLES {
            counts += usize::from(BUCKET_COUNT);
        }
        interval_samples.min(MAX_SAMPLES) * size_of::<Bucket>() + counts * size_of::<u64>()
    }
}

struct HdrSeries {
    interval: Histogram<u64>,
    total: Histogram<u64>,
}

impl Series for HdrSeries {
    const NAME: &'static str = "hdrhistogram";

    fn new() -> Self {
        let histogram = || {
            Histogram::<u64>::new_with_bounds(LOWEST_NS, HIGHEST_NS, DIGITS)
                .expect("the bounds are valid")
        };
        Self {
            interval: histogram(),
            total: histogram(),
        }
    }

    fn record(&mut self, ns: u64) {
        self.interval.saturating_record(ns);
    }

    fn flush(&mut self) {
        self.total
            .add(&self.interval)
            .expect("the bounds are equal");
        self.interval.reset();
    }

    fn heap_bytes(&self, _interval_samples: usize) -> usize {
        (self.interval.distinct_values() + self.total.distinct_values()) * size_of::<u64>()
    }
}

struct Sample {
    series: u32,
    ns: u32,
}

/// Records and flushes one interval. Returns the durations of both steps.
fn run_interval<S: Series>(all_series: &mut [S], samples: &[Sample]) -> [Duration; 2] {
    let started = Instant::now();
    for sample in samples {
        all_series[sample.series as usize].record(u64::from(sample.ns));
    }
    black_box(&mut *all_series);
    let recorded = Instant::now();
    all_series.iter_mut().for_each(S::flush);
    black_box(&mut *all_series);
    [recorded - started, recorded.elapsed()]
}

fn bench_series<S: Series>(c: &mut Criterion, series_count: usize, samples: &[Sample]) {
    let mut all_series: Vec<S> = (0..series_count).map(|_| S::new()).collect();
    // After this pass, the totals no longer grow and all memory is mapped.
    for interval in samples.chunks(SAMPLES_PER_INTERVAL) {
        run_interval(&mut all_series, interval);
    }
    let bytes: usize = all_series
        .iter()
        .map(|series| series.heap_bytes(SAMPLES_PER_INTERVAL / series_count))
        .sum();
    println!(
        "{series_count} series/{}: {:.1} KiB per series after {INTERVALS} intervals",
        S::NAME,
        bytes as f64 / series_count as f64 / 1024.0
    );

    let mut intervals = samples.chunks(SAMPLES_PER_INTERVAL).cycle();
    let mut group = c.benchmark_group(format!("{series_count} series"));
    group.throughput(Throughput::Elements(SAMPLES_PER_INTERVAL as u64));
    group.sample_size(20);
    for (index, step) in ["record", "flush"].into_iter().enumerate() {
        group.bench_function(format!("{}/{step}", S::NAME), |b| {
            b.iter_custom(|iterations| {
                intervals
                    .by_ref()
                    .take(iterations as usize)
                    .map(|interval| run_interval(&mut all_series, interval)[index])
                    .sum::<Duration>()
            });
        });
    }
    group.finish();
}

fn compare_with_hdrhistogram(c: &mut Criterion) {
    for series_count in [1_usize, 1000] {
        let mut rng = SplitMix64::new(1);
        let samples: Vec<Sample> = latencies(INTERVALS * SAMPLES_PER_INTERVAL)
            .into_iter()
            .map(|ns| Sample {
                series: rng.below(series_count as u64) as u32,
                ns: ns as u32,
            })
            .collect();
        bench_series::<EngineSeries>(c, series_count, &samples);
        bench_series::<HdrSeries>(c, series_count, &samples);
    }
}

criterion_group!(benches, record, compare_with_hdrhistogram);
criterion_main!(benches);
