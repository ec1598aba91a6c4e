//! False positive and detection rates of `kperf-host compare`. Runs against a server with 20 ms latency are interleaved
//! with runs against a server with 21 ms latency. Comparisons and histories are then sampled from these runs.

use std::{collections::BTreeMap, path::Path, time::Instant};

use anyhow::{Context as _, ensure};
use kperf_report::Report;
use kperf_results::compare::{Comparison, Course, Measure, Verdict, compare, history};
use kperf_tests::Kperf;

const LATENCIES_MS: [u32; 2] = [20, 21];
/// Runs on each side of a comparison.
const RUNS: usize = 5;
/// Runs in a history. The last [`RUNS`] of them follow the change.
const NIGHTS: usize = 30;

pub(crate) fn verdicts(kperf: &Path, pool: usize, comparisons: usize) -> anyhow::Result<()> {
    ensure!(pool >= NIGHTS, "--runs must be at least {NIGHTS}");
    let kperf = Kperf::new(kperf.to_str().context("the path is not valid UTF-8")?);
    let began = Instant::now();
    let mut runs: [Vec<Report>; 2] = Default::default();
    for _ in 0..pool {
        for (latency, reports) in LATENCIES_MS.iter().zip(&mut runs) {
            reports.push(run(&kperf, *latency)?);
        }
    }
    let seconds = began.elapsed().as_secs_f64();
    println!("{pool} interleaved runs against each server took {seconds:.0} s");
    let [equal, slower] = &runs;
    // The confidence interval already accounts for run-to-run variance; this is the raw standard deviation.
    for measure in [Measure::P50, Measure::P99] {
        let variation = deviation(equal, measure) * 100.0;
        println!("{measure} varies by {variation:.2}% from run to run");
    }

    let mut order = Order(1);
    let (mut wrong, mut found) = (0, 0);
    let mut wrong_about: BTreeMap<String, u32> = BTreeMap::new();
    for _ in 0..comparisons {
        let drawn = order.draw(pool, 2 * RUNS);
        let (before, after) = drawn.split_at(RUNS);
        let of = |side: &[Report], which: &[usize]| -> Vec<Report> {
            which
                .iter()
                .filter_map(|at| side.get(*at).cloned())
                .collect()
        };
        let before = of(equal, before);
        let of_equals = compare(&before, &of(equal, after), &[]);
        wrong += u32::from(of_equals.is_worse());
        for row in of_equals.rows {
            if row.verdict == Verdict::Worse {
                let name = format!("{} {}", row.name, row.measure);
                *wrong_about.entry(name).or_default() += 1;
            }
        }
        found += u32::from(compare(&before, &of(slower, after), &[]).is_worse());
    }
    println!("{comparisons} comparisons of {RUNS} runs with {RUNS} other runs:");
    println!("  {wrong} reported a regression for an unchanged server: {wrong_about:?}");
    println!("  {found} detected the 5% regression");
    histories(&runs, pool, comparisons);
    Ok(())
}

fn histories([equal, slower]: &[Vec<Report>; 2], pool: usize, comparisons: usize) {
    let mut order = Order(2);
    let (mut wrong, mut found, mut placed) = (0, 0, 0);
    for _ in 0..comparisons {
        let drawn = order.draw(pool, NIGHTS);
        let nights = |changed: usize| -> Vec<Report> {
            let nights = drawn.iter().enumerate();
            let nights = nights.filter_map(|(night, which)| {
                let server = if night < changed { equal } else { slower };
                let mut run = server.get(*which)?.clone();
                run.start_unix_us = night as u64;
                Some(run)
            });
            nights.collect()
        };
        let calm = history(&nights(NIGHTS), &[]);
        wrong += u32::from(calm.courses.iter().any(Course::is_worse));
        let changed = history(&nights(NIGHTS - RUNS), &[]);
        // Regressions are sorted first.
        let worse = changed.courses.first().filter(|course| course.is_worse());
        let run = worse.and_then(|course| Some(course.changes.last()?.run));
        found += u32::from(run.is_some());
        placed += u32::from(run == Some(NIGHTS - RUNS));
    }
    println!("{comparisons} histories of {NIGHTS} runs:");
    println!("  {wrong} reported a regression for an unchanged server");
    println!(
        "  {found} detected the 5% regression in the last {RUNS} runs; {placed} of them identified the run that introduced it"
    );
}

fn run(kperf: &Kperf, latency_ms: u32) -> anyhow::Result<Report> {
    let faults = format!("latency={latency_ms}ms");
    let words = "run --plugin stale_get --sim --rate 200 --duration 2s --conns 4 --client 50 --output json=r.json --sim-faults";
    let words: Vec<&str> = words.split(' ').chain([&*faults]).collect();
    let ran = kperf.run(&words);
    ensure!(ran.code == Some(0), "{}", ran.stderr);
    Ok(serde_json::from_value(kperf.json("r.json"))?)
}

/// Run-to-run standard deviation of the metric's logarithm.
fn deviation(runs: &[Report], measure: Measure) -> f64 {
    let value = |run: &Report| {
        let Comparison { rows, .. } =
            compare(std::slice::from_ref(run), std::slice::from_ref(run), &[]);
        let row = rows.into_iter().find(|row| row.measure == measure);
        row.map_or(f64::NAN, |row| row.before.ln())
    };
    let values: Vec<f64> = runs.iter().map(value).collect();
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (squares / (count - 1.0)).sqrt()
}

/// Deterministic random sampler.
struct Order(u64);

impl Order {
    /// Samples `count` distinct indices from `0..population`.
    fn draw(&mut self, of: usize, count: usize) -> Vec<usize> {
        let mut all: Vec<usize> = (0..of).collect();
        for at in 0..count {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let other = at + (self.0 >> 33) as usize % (of - at);
            all.swap(at, other);
        }
        all.truncate(count);
        all
    }
}
