//! False positive and detection rates of `kperf-host compare`. Runs against a server with 20 ms latency are interleaved
//! with runs against a server with 21 ms latency. Comparisons and histories are then sampled from these runs.

use std::{collections::BTreeMap, path::Path, time::Instant};

use anyhow::ensure;
use kperf_report::Report;
use kperf_results::compare::{Comparison, Measure, Trend, Verdict, compare, history};
use kperf_tests::Kperf;

const LATENCIES_MS: [u32; 2] = [20, 21];
/// Runs on each side of a comparison.
const RUNS: usize = 5;
/// Runs in a history. The last [`RUNS`] of them follow the change.
const HISTORY_RUNS: usize = 30;

pub(crate) fn verdicts(kperf: &Path, pool_size: usize, comparisons: usize) -> anyhow::Result<()> {
    ensure!(
        pool_size >= HISTORY_RUNS,
        "--runs must be at least {HISTORY_RUNS}"
    );
    let kperf = Kperf::new(kperf);
    let started = Instant::now();
    let mut runs: [Vec<Report>; 2] = Default::default();
    for _ in 0..pool_size {
        for (latency, reports) in LATENCIES_MS.iter().zip(&mut runs) {
            reports.push(run(&kperf, *latency)?);
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    println!("{pool_size} interleaved runs against each server took {seconds:.0} s");
    let [baseline, slower] = &runs;
    // The confidence interval already accounts for run-to-run variance; this is the raw standard deviation.
    for measure in [Measure::P50, Measure::P99] {
        let variation = log_std_dev(baseline, measure) * 100.0;
        println!("{measure} varies by {variation:.2}% from run to run");
    }

    let mut sampler = Sampler(1);
    let (mut false_positives, mut detected) = (0, 0);
    let mut false_positives_by_metric: BTreeMap<String, u32> = BTreeMap::new();
    for _ in 0..comparisons {
        let indices = sampler.sample(pool_size, 2 * RUNS);
        let (before, after) = indices.split_at(RUNS);
        let select = |reports: &[Report], indices: &[usize]| -> Vec<Report> {
            indices
                .iter()
                .filter_map(|index| reports.get(*index).cloned())
                .collect()
        };
        let before = select(baseline, before);
        let unchanged = compare(&before, &select(baseline, after), &[]);
        false_positives += u32::from(unchanged.has_regression());
        for row in unchanged.rows {
            if row.verdict == Verdict::Regression {
                let name = format!("{} {}", row.name, row.measure);
                *false_positives_by_metric.entry(name).or_default() += 1;
            }
        }
        detected += u32::from(compare(&before, &select(slower, after), &[]).has_regression());
    }
    println!("{comparisons} comparisons of {RUNS} runs with {RUNS} other runs:");
    println!(
        "  {false_positives} reported a regression for an unchanged server: {false_positives_by_metric:?}"
    );
    println!("  {detected} detected the 5% regression");
    measure_histories(&runs, pool_size, comparisons);
    Ok(())
}

fn measure_histories([baseline, slower]: &[Vec<Report>; 2], pool_size: usize, comparisons: usize) {
    let mut sampler = Sampler(2);
    let (mut false_positives, mut detected, mut located) = (0, 0, 0);
    for _ in 0..comparisons {
        let indices = sampler.sample(pool_size, HISTORY_RUNS);
        let build_history = |first_slower: usize| -> Vec<Report> {
            let reports = indices.iter().enumerate().filter_map(|(position, index)| {
                let server = if position < first_slower {
                    baseline
                } else {
                    slower
                };
                let mut run = server.get(*index)?.clone();
                run.start_unix_us = position as u64;
                Some(run)
            });
            reports.collect()
        };
        let unchanged = history(&build_history(HISTORY_RUNS), &[]);
        false_positives += u32::from(unchanged.trends.iter().any(Trend::is_regression));
        let changed = history(&build_history(HISTORY_RUNS - RUNS), &[]);
        // Regressions are sorted first.
        let regression = changed.trends.first().filter(|trend| trend.is_regression());
        let run = regression.and_then(|trend| Some(trend.changes.last()?.run));
        detected += u32::from(run.is_some());
        located += u32::from(run == Some(HISTORY_RUNS - RUNS));
    }
    println!("{comparisons} histories of {HISTORY_RUNS} runs:");
    println!("  {false_positives} reported a regression for an unchanged server");
    println!(
        "  {detected} detected the 5% regression in the last {RUNS} runs; {located} of them identified the run that introduced it"
    );
}

fn run(kperf: &Kperf, latency_ms: u32) -> anyhow::Result<Report> {
    let faults = format!("latency={latency_ms}ms");
    let args = "run --plugin stale_get --sim --rate 200 --duration 2s --conns 4 --client 50 --output json=r.json --sim-faults";
    let args: Vec<&str> = args.split(' ').chain([&*faults]).collect();
    let output = kperf.run(&args);
    ensure!(output.code == Some(0), "{}", output.stderr);
    Ok(serde_json::from_value(kperf.json("r.json"))?)
}

/// Run-to-run standard deviation of the metric's logarithm.
fn log_std_dev(runs: &[Report], measure: Measure) -> f64 {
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
struct Sampler(u64);

impl Sampler {
    /// Samples `count` distinct indices from `0..population`.
    fn sample(&mut self, population: usize, count: usize) -> Vec<usize> {
        let mut indices: Vec<usize> = (0..population).collect();
        for index in 0..count {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let other = index + (self.0 >> 33) as usize % (population - index);
            indices.swap(index, other);
        }
        indices.truncate(count);
        indices
    }
}
