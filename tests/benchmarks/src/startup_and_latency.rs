//! Timing benchmarks: startup time, and the effect of coalescing and kernel timestamps on measured latency.

use std::{fs, path::Path, time::SystemTime};

use anyhow::Context as _;
use serde_json::Value;

use crate::{
    nginx_server::Server,
    process_measurement::{median, run},
};

pub(crate) fn start(
    builds: &[(&str, &Path)],
    server: &Server,
    rounds: usize,
) -> anyhow::Result<()> {
    let mut samples = vec![(Vec::new(), Vec::new()); builds.len()];
    // The first round fills the cache.
    for round in 0..=rounds {
        for ((_, binary), (until_request, until_exit)) in builds.iter().zip(&mut samples) {
            let command = server.kperf_command(binary, "logged", &["--total=1"]);
            let started = SystemTime::now();
            let usage = run(&command)?;
            let delay = server.take_first_arrival()?.duration_since(started)?;
            if round > 0 {
                until_request.push(delay.as_secs_f64() * 1e3);
                until_exit.push(usage.wall.as_secs_f64() * 1e3);
            }
        }
    }
    println!(
        "single-request run with a warm plugin cache, ms from process start, median of {rounds}"
    );
    println!("  {:<22} {:>14} {:>8}", "", "first request", "exit");
    for ((name, _), (until_request, until_exit)) in builds.iter().zip(samples) {
        println!(
            "  {name:<22} {:>14.0} {:>8.0}",
            median(until_request),
            median(until_exit)
        );
    }
    Ok(())
}

pub(crate) fn pile_up(
    binary: &Path,
    server: &Server,
    rate: u64,
    seconds: u64,
    rounds: usize,
) -> anyhow::Result<()> {
    const PERCENTILES: [&str; 4] = ["p50", "p90", "p99", "p99.9"];
    const CONFIGURATIONS: [(&str, &[&str]); 3] = [
        ("coalescing, kernel timestamps", &[]),
        ("no coalescing, kernel timestamps", &["--pile-up=0"]),
        ("user-space timestamps", &["--no-kernel-timestamps"]),
    ];
    println!(
        "service time in us at {rate}/s for {seconds} s, 10 connections, 100 clients, median of {rounds}"
    );
    let file = server.dir.path().join("report.json");
    let output = format!("--output=json={}", file.display());
    let (rate, duration) = (format!("--rate={rate}"), format!("--duration={seconds}"));
    let mut samples = vec![vec![Vec::new(); PERCENTILES.len()]; CONFIGURATIONS.len()];
    for _ in 0..rounds {
        for ((_, flags), samples) in CONFIGURATIONS.iter().zip(&mut samples) {
            let mut extra_args = vec![
                rate.as_str(),
                duration.as_str(),
                "--conns=10",
                "--client=100",
                "--shards=1",
                output.as_str(),
            ];
            extra_args.extend(*flags);
            run(&server.kperf_command(binary, "small", &extra_args))?;
            let report: Value = serde_json::from_str(&fs::read_to_string(&file)?)?;
            let percentiles = report
                .pointer("/overall/service_time/percentiles_ns")
                .context("the report has no percentiles")?;
            for (name, samples) in PERCENTILES.iter().zip(samples) {
                let ns = percentiles.get(*name).and_then(Value::as_f64);
                samples.push(ns.with_context(|| format!("the report has no {name}"))? / 1e3);
            }
        }
    }
    println!(
        "{:<34} {:>8} {:>8} {:>8} {:>8}",
        "", "p50", "p90", "p99", "p99.9"
    );
    for ((name, _), samples) in CONFIGURATIONS.iter().zip(samples) {
        print!("{name:<34}");
        for samples in samples {
            print!(" {:>8.0}", median(samples));
        }
        println!();
    }
    Ok(())
}
