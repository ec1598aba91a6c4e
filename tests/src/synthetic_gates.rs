//! Gates that repeat until they have decided, with seeded synthetic runs.

use std::f64::consts::TAU;

use kperf_report::{Answer, Histogram, Metric, Outcome, Phase, Quantiles, Report, Series, labels};
use kperf_results::{
    compare::{MIN_REPETITIONS, Stopping, next_look},
    table::{
        TableBuilder,
        factors::{self, LevelSource},
    },
};
use kperf_splitmix::SplitMix64;
use run_result::experiment::Run;

/// A closed loop whose p50, p99 and throughput have independent log-normal noise.
fn synthetic_run(slowdown: f64, noise: f64, random: &mut SplitMix64) -> Report {
    let mut factor = || {
        let mut uniform = || (random.next_u64() as f64 + 1.0) / u64::MAX as f64;
        let normal = (-2.0 * uniform().ln()).sqrt() * (TAU * uniform()).cos();
        slowdown * (noise * normal).exp()
    };
    let quantiles = [(0.5, 20e6), (0.99, 100e6)].map(|(q, ns)| (q, (ns * factor()) as u64));
    let overall = Series {
        sent: 1000,
        succeeded: 1000,
        response_time: Histogram {
            count: 1000,
            percentiles_ns: Quantiles::new(&quantiles),
            ..Histogram::default()
        },
        ..Series::default()
    };
    let length_ns = (10e9 * factor()) as u64;
    let throughput = 1000.0 / (length_ns as f64 / 1e9);
    Report {
        ended: "completed".to_owned(),
        answer: Answer::new(Outcome::Completed, ""),
        length_ns,
        phases: vec![Phase {
            name: "load".to_owned(),
            settings: labels([("rate", "0")]),
            length_ns,
            overall: overall.clone(),
            ..Phase::default()
        }],
        overall,
        metrics: vec![Metric::new(
            "request_throughput",
            throughput,
            "requests-per-second",
        )],
        ..Report::default()
    }
}

/// Returns the outcome and the repetitions of a gate with only `--vary` and `--tolerance 10%`.
fn run_gate(slowdown: f64, noise: f64, random: &mut SplitMix64) -> (Option<Outcome>, usize) {
    let (mut reports, mut repetitions) = (Vec::new(), MIN_REPETITIONS);
    loop {
        let mut builder = TableBuilder::new(Vec::new(), Vec::from_iter("10%".parse()));
        builder.set_stopping(Stopping::Sequential);
        for index in 0..2 * repetitions {
            let (variant, repetition) = (index % 2, index / 2 + 1);
            if index == reports.len() {
                reports.push(Report {
                    labels: labels([("repetition", repetition.to_string())]),
                    ..synthetic_run([1.0, slowdown][variant], noise, random)
                });
            }
            let run = Run {
                repetition: Some(repetition),
                ..Run::default()
            };
            builder.add(vec![variant.to_string()], run, Some(&reports[index]));
        }
        let factor = factors::factor("variant", LevelSource::Name, &[], builder.levels(0));
        let finished = builder.finish(vec![factor], (0, 0), true);
        match next_look(repetitions).filter(|_| finished.needs_more_runs) {
            Some(next) => repetitions = next,
            None => return (finished.answer.outcome(), repetitions),
        }
    }
}

/// Percentages of the gates, and their mean number of repetitions.
#[derive(Debug)]
pub struct Rates {
    pub passed: f64,
    pub failed: f64,
    pub repetitions: f64,
}

impl Rates {
    /// The second variant is slower by the factor `slowdown`. `noise` is the standard deviation between runs.
    pub fn measure(gates: u32, slowdown: f64, noise: f64) -> Self {
        let mut random = SplitMix64::new(1);
        let results = Vec::from_iter((0..gates).map(|_| run_gate(slowdown, noise, &mut random)));
        let percent = |outcome| {
            let matching = results.iter().filter(|(own, _)| *own == Some(outcome));
            100.0 * matching.count() as f64 / f64::from(gates)
        };
        let repetitions: usize = results.iter().map(|(_, repetitions)| repetitions).sum();
        Self {
            passed: percent(Outcome::Passed),
            failed: percent(Outcome::Failed),
            repetitions: repetitions as f64 / f64::from(gates),
        }
    }
}
