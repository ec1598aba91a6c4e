//! Tabulates experiments with planted truths. Each run is a recorded report, with drift and independent noise in every column.

use std::{f64::consts::TAU, path::Path, time::Instant};

use kperf_experiment::schedule;
use kperf_report::{Metric, Report};
use kperf_results::table::{
    ColumnSpec, TableBuilder,
    factors::{self, LevelSource},
};
use kperf_splitmix::SplitMix64;
use kperf_tests::{Kperf, repo_root};
use run_result::experiment::{Cell, Run, Table};

const VARIANTS: usize = 6;
const REPETITIONS: usize = 5;
const NOISE: f64 = 0.03;
/// The levels of the factor on which a latency depends linearly.
const SIZES: [f64; 3] = [10.0, 100.0, 1000.0];
const STORED_REPORTS: usize = 1000;

struct Conditions {
    /// The change from the first run to the last.
    drift: f64,
    /// The standard deviation of each variant's runs.
    noise: [f64; VARIANTS],
}

pub(crate) fn tables(kperf: &Path, experiments: u32) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(repo_root().join("tests/data/summary/load.json"))?;
    let mut report: Report = serde_json::from_str(&text)?;
    time_tabulation(kperf, report.clone())?;
    // A real server has one more default column than the simulator.
    report.environment.clear();
    (report.overall.sent, report.overall.failed) = (report.overall.succeeded, 0);
    let mut random = SplitMix64::new(1);
    println!(
        "| case | any false difference | +10% found in the first column | in the second column |"
    );
    for (name, drift, noisy) in [
        ("10% drift", 0.1, None),
        ("no drift", 0.0, None),
        ("20% drift", 0.2, None),
        (
            "10% drift; one unchanged variant has 9% noise",
            0.1,
            Some((5, 0.09)),
        ),
        (
            "10% drift; one unchanged variant has 30% noise",
            0.1,
            Some((5, 0.3)),
        ),
        (
            "10% drift; the baseline has 15% noise",
            0.1,
            Some((0, 0.15)),
        ),
        (
            "no drift; one unchanged variant has 30% noise",
            0.0,
            Some((5, 0.3)),
        ),
        ("no drift; the baseline has 15% noise", 0.0, Some((0, 0.15))),
    ] {
        let mut conditions = Conditions {
            drift,
            noise: [NOISE; VARIANTS],
        };
        if let Some((variant, noise)) = noisy {
            conditions.noise[variant] = noise;
        }
        let is_significant = |cell: &Cell| {
            cell.change
                .is_some_and(|change| change.verdict.is_significant())
        };
        let mut counts = [0; 3];
        for _ in 0..experiments {
            let identical = experiment(&mut report, &conditions, 1.0, &mut random);
            counts[0] += u32::from(
                identical
                    .rows
                    .iter()
                    .flat_map(|row| &row.cells)
                    .any(is_significant),
            );
            let planted = experiment(&mut report, &conditions, 1.1, &mut random);
            for (count, cell) in counts[1..].iter_mut().zip(&planted.rows[1].cells) {
                *count += u32::from(
                    is_significant(cell) && cell.change.is_some_and(|change| change.absolute > 0.0),
                );
            }
        }
        let rates = counts
            .map(|count| format!("{:.1}%", 100.0 * f64::from(count) / f64::from(experiments)));
        println!("| {name} | {} |", rates.join(" | "));
    }
    // These tables are much smaller.
    slopes(&mut report, 4 * experiments, &mut random);
    Ok(())
}

fn slopes(report: &mut Report, experiments: u32, random: &mut SplitMix64) {
    println!("| case | false slope | slope found | its interval holds the truth |");
    let percent = |count: u32, total: u32| 100.0 * f64::from(count) / f64::from(total);
    for (name, repetitions, noise) in [
        ("five repetitions", 5, [NOISE; 3]),
        ("three repetitions", 3, [NOISE; 3]),
        (
            "five repetitions; the largest level has 9% noise",
            5,
            [NOISE, NOISE, 0.09],
        ),
        (
            "five repetitions; the smallest level has 9% noise",
            5,
            [0.09, NOISE, NOISE],
        ),
        ("single runs; 15% noise", 1, [0.15; 3]),
    ] {
        let (mut false_slopes, mut found, mut covered) = (0, 0, 0);
        for _ in 0..experiments {
            let mut slopes =
                |truth| linear_experiment(report, truth, repetitions, noise, random).slopes;
            false_slopes += u32::from(!slopes(0.0).is_empty());
            if let Some(slope) = slopes(1e-3).first() {
                found += 1;
                covered += u32::from((slope.interval.low..=slope.interval.high).contains(&1e-3));
            }
        }
        let [false_slopes, coverage, found] = [
            percent(false_slopes, experiments),
            percent(covered, found),
            percent(found, experiments),
        ];
        println!("| {name} | {false_slopes:.1}% | {found:.1}% | {coverage:.1}% |");
    }
}

/// The median latency is 10 ms, plus `slope` seconds for each unit of the size.
fn linear_experiment(
    report: &mut Report,
    slope: f64,
    repetitions: usize,
    noise: [f64; 3],
    random: &mut SplitMix64,
) -> Table {
    let mut builder = TableBuilder::new(
        Vec::from_iter(ColumnSpec::parse("response p50")),
        Vec::new(),
    );
    for repetition in 1..=repetitions {
        for (size, noise) in SIZES.into_iter().zip(noise) {
            let seconds = (0.01 + slope * size) * (noise * normal(random)).exp();
            report.overall.response_time.percentiles_ns =
                kperf_report::Quantiles::new(&[(0.5, (seconds * 1e9) as u64)]);
            let run = Run {
                repetition: Some(repetition),
                ..Run::default()
            };
            builder.add(vec![size.to_string()], run, Some(report));
        }
    }
    let factor = factors::factor("size", LevelSource::Setting, &[], builder.levels(0));
    builder.finish(vec![factor], (0, 0), false).table
}

/// The latency of the second variant is multiplied by `effect`.
fn experiment(
    report: &mut Report,
    conditions: &Conditions,
    effect: f64,
    random: &mut SplitMix64,
) -> Table {
    let mut builder = TableBuilder::default();
    let order = schedule::order(VARIANTS, REPETITIONS, random.next_u64());
    for (index, &variant) in order.iter().enumerate() {
        let drift = 1.0 + conditions.drift * index as f64 / (order.len() - 1) as f64;
        let mut vary =
            |value: f64| value * drift * (conditions.noise[variant] * normal(random)).exp();
        let latency = if variant == 1 { 20e6 * effect } else { 20e6 };
        let quantiles = [
            (0.5, vary(latency) as u64),
            (0.99, vary(5.0 * latency) as u64),
        ];
        report.overall.response_time.percentiles_ns = kperf_report::Quantiles::new(&quantiles);
        report.metrics = vec![
            Metric::new("request_throughput", vary(100.0), "requests-per-second"),
            Metric::new("server_cores_used", vary(1.0), "cores"),
        ];
        let run = Run {
            repetition: Some(index / VARIANTS + 1),
            ..Run::default()
        };
        builder.add(vec![format!("v{variant}")], run, Some(report));
    }
    let factor = factors::factor("variant", LevelSource::Name, &[], builder.levels(0));
    builder.finish(vec![factor], (0, 0), false).table
}

/// The Box-Muller transform.
fn normal(random: &mut SplitMix64) -> f64 {
    let mut uniform = || (random.next_u64() as f64 + 1.0) / u64::MAX as f64;
    (-2.0 * uniform().ln()).sqrt() * (TAU * uniform()).cos()
}

fn time_tabulation(kperf: &Path, mut report: Report) -> anyhow::Result<()> {
    let kperf = Kperf::new(kperf);
    for run in 0..STORED_REPORTS {
        report.run_id = run.to_string();
        report
            .labels
            .insert("variant".to_owned(), (run / REPETITIONS).to_string());
        kperf.write(
            &format!("runs/{run}.json"),
            &serde_json::to_string(&report)?,
        );
    }
    let start = Instant::now();
    // The recorded run failed a threshold.
    let _ = kperf
        .run(&["report", "runs", "--by", "variant"])
        .assert_exit_code(3);
    println!(
        "tabulating {STORED_REPORTS} reports took {:.2?}",
        start.elapsed()
    );
    Ok(())
}
