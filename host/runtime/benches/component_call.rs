//! Measures the cost of a request that comes from a WebAssembly component.
//!
//! `next/N` requests a batch of N from a real generator (Rust, 56-byte paths with a random number); criterion's
//! throughput is in requests. `native/N` runs the same loop without a component. Their difference, divided by N, is the
//! sandbox overhead per request. `next/0` is the cost of the call alone. Above N = 64 the cost per request barely
//! falls, so larger batches bring no benefit.
//!
//! `load` measures start-up: `cached` reads compiled code, `compiled` compiles it.
//!
//! Run: `cargo bench -p kperf-runtime --features criterion`.
#![allow(clippy::unwrap_used, missing_docs, reason = "benchmark code")]

use std::{hint::black_box, io::Write, sync::Arc};

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use kperf_generator::Generator;
use kperf_runtime::{OpenContext, Plugin, Runtime, RuntimeConfig};
use serde_json::json;

#[path = "../tests/runtime/plugin_fixtures.rs"]
mod plugin_fixtures;

const BATCH_SIZES: [u32; 6] = [0, 1, 16, 64, 256, 1024];

fn generate_natively(seed: &mut u64, limit: u32) -> (Vec<u32>, Vec<u8>) {
    let mut path_len = Vec::with_capacity(limit as usize);
    let mut arena = Vec::with_capacity(limit as usize * 64);
    for _ in 0..limit {
        *seed ^= *seed << 13;
        *seed ^= *seed >> 7;
        *seed ^= *seed << 17;
        let (n, start) = (*seed % 1000, arena.len());
        let _ = write!(
            arena,
            "/api/v1/namespaces/ns-{}/pods/pod-{}?resourceVersion=0",
            n % 10,
            n
        );
        path_len.push((arena.len() - start) as u32);
    }
    (path_len, arena)
}

fn next(c: &mut Criterion) {
    let plugin: Arc<Plugin> = plugin_fixtures::load("generator", plugin_fixtures::limits());
    let mut group = c.benchmark_group("next");
    for limit in BATCH_SIZES {
        group.throughput(Throughput::Elements(u64::from(limit.max(1))));
        let mut generator =
            Generator::open(&plugin, OpenContext::default(), &json!({"misbehave": "no"})).unwrap();
        group.bench_with_input(BenchmarkId::new("component", limit), &limit, |b, limit| {
            b.iter(|| generator.next(*limit).unwrap());
        });
        let mut seed = 1;
        group.bench_with_input(BenchmarkId::new("native", limit), &limit, |b, limit| {
            b.iter(|| black_box(generate_natively(&mut seed, *limit)));
        });
    }
}

fn load(c: &mut Criterion) {
    let bytes = plugin_fixtures::bytes("generator");
    let directory = tempfile::tempdir().unwrap();
    let runtime = |cache_dir| {
        Runtime::new(RuntimeConfig {
            cache_dir,
            limits: plugin_fixtures::limits(),
            ..RuntimeConfig::default()
        })
        .unwrap()
    };
    let mut group = c.benchmark_group("load");
    group.sample_size(10);
    // A runtime keeps the code that it has loaded, so each iteration needs its own.
    let load_cached = || {
        runtime(Some(directory.path().join("code")))
            .load("x", &bytes)
            .unwrap()
    };
    let plugin = load_cached();
    group.bench_function("cached", |b| b.iter(load_cached));
    group.bench_function("compiled", |b| {
        b.iter(|| runtime(None).load("x", &bytes).unwrap())
    });
    group.bench_function("open", |b| {
        b.iter(|| {
            Generator::open(&plugin, OpenContext::default(), &json!({"misbehave": "no"})).unwrap()
        });
    });
}

criterion_group!(benches, next, load);
criterion_main!(benches);
