use std::time::Duration;

use kperf_splitmix::SplitMix64;

use super::*;
use crate::config::{Stage, Stages};

const SECOND_NS: u64 = 1_000_000_000;

fn staged(stages: &[(u64, f64)]) -> Pacing {
    Pacing::Staged(Stages::new(stages.iter().map(
        |&(seconds, rate_per_sec)| Stage {
            duration: Duration::from_secs(seconds),
            rate_per_sec,
        },
    )))
}

fn schedule(pacing: &Pacing, arrivals: ArrivalProcess) -> VariableRate {
    VariableRate::new(pacing.clone(), arrivals, ShardShare::new(1, vec![0]))
}

fn times_ns(schedule: &VariableRate) -> Vec<u64> {
    let times = (0..).map(|index| schedule.scheduled_ns(index));
    times.take_while(|time| *time < u64::MAX).collect()
}

/// Ramps, holds, jumps and pauses.
fn random_stages(seed: u64) -> Vec<(u64, f64)> {
    let mut random = SplitMix64::new(seed);
    let stage = |_| {
        let rate = random.below(3).min(1) * random.below(3000);
        (random.below(4), rate as f64 / 10.0)
    };
    (0..6).map(stage).collect()
}

/// The integral of the rate over each second, by the trapezoidal rule.
fn counts_per_second(stages: &[(u64, f64)]) -> Vec<f64> {
    let (mut counts, mut from) = (Vec::new(), 0.0);
    for &(seconds, to) in stages {
        let rate_at = |second: u64| from + (to - from) * second as f64 / seconds as f64;
        counts.extend((0..seconds).map(|second| (rate_at(second) + rate_at(second + 1)) / 2.0));
        from = to;
    }
    counts
}

fn mean_and_variance(values: &[f64]) -> (f64, f64) {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    let squares = values.iter().map(|value| (value - mean).powi(2));
    (mean, squares.sum::<f64>() / (values.len() - 1) as f64)
}

#[test]
fn count_in_each_second_is_the_integral_of_the_rate() {
    for seed in 0..200 {
        let stages = random_stages(seed);
        let pacing = staged(&stages);
        let times = times_ns(&schedule(&pacing, ArrivalProcess::Uniform));
        let mut integral = 0.0;
        for (second, planned) in (1..).zip(counts_per_second(&stages)) {
            integral += planned;
            let count = times.partition_point(|time| *time < second * SECOND_NS);
            assert!(
                (count as f64 - integral).abs() < 0.5001,
                "{stages:?} {second}"
            );
            let reported = pacing.count_by(Duration::from_secs(second));
            assert!((reported - integral).abs() < 1e-6, "{stages:?} {second}");
        }
        assert!((times.len() as f64 - integral).abs() < 0.5001, "{stages:?}");
    }
}

#[test]
fn times_ascend_avoid_pauses_and_invert_the_count() {
    for seed in 0..50 {
        let stages = random_stages(seed);
        let planned = counts_per_second(&stages);
        for arrivals in [ArrivalProcess::Uniform, ArrivalProcess::Poisson { seed }] {
            let schedule = schedule(&staged(&stages), arrivals);
            let times = times_ns(&schedule);
            assert!(times.is_sorted(), "{stages:?}");
            assert!(
                times
                    .iter()
                    .all(|time| planned[(time / SECOND_NS) as usize] > 0.0)
            );
            let mut random = SplitMix64::new(seed);
            for _ in 0..times.len().min(20) {
                let time = times[random.below(times.len() as u64) as usize];
                for now_ns in [time.saturating_sub(1), time] {
                    let expected = times.partition_point(|time| *time <= now_ns);
                    assert_eq!(schedule.count_until(now_ns), expected as u64);
                }
            }
        }
    }
}

#[test]
fn shards_partition_the_schedule() {
    for seed in 0..20 {
        let pacing = staged(&random_stages(seed));
        let shards = 2 + seed as u32 % 4;
        for arrivals in [ArrivalProcess::Uniform, ArrivalProcess::Poisson { seed }] {
            let mut combined = Vec::new();
            for shard in 0..shards {
                let clients = (0..7).filter(|client| client % shards == shard).collect();
                let part = VariableRate::new(pacing.clone(), arrivals, ShardShare::new(7, clients));
                let times = times_ns(&part);
                assert_eq!(part.count_until(u64::MAX), times.len() as u64);
                combined.extend(times);
            }
            combined.sort_unstable();
            assert_eq!(combined, times_ns(&schedule(&pacing, arrivals)));
        }
    }
}

#[test]
fn poisson_gaps_are_exponential_and_independent() {
    let schedule = schedule(&Pacing::new(1000.0), ArrivalProcess::Poisson { seed: 1 });
    let times: Vec<u64> = (0..100_000)
        .map(|index| schedule.scheduled_ns(index))
        .collect();
    let gaps_ms: Vec<f64> = times
        .windows(2)
        .map(|pair| (pair[1] - pair[0]) as f64 / 1e6)
        .collect();
    let (mean, variance) = mean_and_variance(&gaps_ms);
    assert!((mean - 1.0).abs() < 0.015, "{mean}");
    assert!((variance - 1.0).abs() < 0.04, "{variance}");
    let products = gaps_ms
        .windows(2)
        .map(|pair| (pair[0] - mean) * (pair[1] - mean));
    let correlation = products.sum::<f64>() / gaps_ms.len() as f64 / variance;
    assert!(correlation.abs() < 0.015, "{correlation}");
}

/// The windows are shorter and longer than the blocks in which the points are computed.
#[test]
fn mean_and_variance_of_poisson_counts_equal_the_integral() {
    for peak in [20.0, 600.0, 200_000.0] {
        let pacing = staged(&[(2, peak)]);
        let second_half = |seed| {
            let schedule = schedule(&pacing, ArrivalProcess::Poisson { seed });
            let before = schedule.count_until(SECOND_NS);
            (schedule.count_until(2 * SECOND_NS) - before) as f64
        };
        let counts: Vec<f64> = (0..500).map(second_half).collect();
        let (mean, variance) = mean_and_variance(&counts);
        let expected = 0.75 * peak;
        assert!(
            (mean - expected).abs() < 4.0 * (expected / 500.0).sqrt(),
            "{peak}: {mean}"
        );
        assert!(
            (variance / expected - 1.0).abs() < 0.25,
            "{peak}: {variance}"
        );
    }
}

#[test]
fn poisson_arrivals_depend_only_on_the_seed() {
    let pacing = staged(&[(3, 500.0)]);
    let times = |seed| times_ns(&schedule(&pacing, ArrivalProcess::Poisson { seed }));
    assert_eq!(times(7), times(7));
    assert_ne!(times(7), times(8));
}

#[test]
fn arrival_count_terminates_at_extreme_rates() {
    for rate in [1e-9, 1e9, 1e15] {
        for arrivals in [ArrivalProcess::Uniform, ArrivalProcess::Poisson { seed: 3 }] {
            let schedule = schedule(&staged(&[(1, rate), (3_000_000_000, 0.0)]), arrivals);
            for now_ns in [0, 1, 1_000_000_007, 1 << 53, u64::MAX - 1] {
                let count = schedule.count_until(now_ns);
                assert!(schedule.scheduled_ns(count) > now_ns, "{rate} {now_ns}");
                assert!(count == 0 || schedule.scheduled_ns(count - 1) <= now_ns);
            }
        }
    }
}

#[test]
fn interleaved_engines_share_the_schedule_of_one_engine() {
    let whole = staged(&[(3, 10.0), (2, 10.0)]);
    let mut times: Vec<u64> = (0..8)
        .flat_map(|index| {
            times_ns(&schedule(
                &whole.scaled(0.125),
                ArrivalProcess::Interleaved { index, count: 8 },
            ))
        })
        .collect();
    times.sort_unstable();
    assert_eq!(times, times_ns(&schedule(&whole, ArrivalProcess::Uniform)));
}
