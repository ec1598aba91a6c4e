//! Seeded searches of simulated servers with noise.

use super::*;

const SEEDS: u64 = 500;

/// A linear congruential generator.
struct Rng(u64);

impl Rng {
    /// Returns a uniform value in `[0, 1)`.
    fn next(&mut self) -> f64 {
        let product = self.0.wrapping_mul(6_364_136_223_846_793_005);
        self.0 = product.wrapping_add(1);
        (self.0 >> 11) as f64 / (1_u64 << 53) as f64
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Noise {
    /// The probability that a stall starts in a step. A stall fails the step at any rate.
    stall_start: f64,
    /// The probability that a stall continues in the next step.
    stall_continuation: f64,
    /// The capacity in each step is uniformly distributed within this relative distance of its median.
    capacity_spread: f64,
}

struct Search {
    /// The median capacity.
    capacity: f64,
    /// The rate of each step, and whether the step passed.
    steps: Vec<(f64, bool)>,
    rates: RateSearch,
}

impl Search {
    /// Runs a search, and checks the bounds after each step, because a timeout can end a search at any step.
    fn run(seed: u64, noise: Noise) -> Self {
        let mut rng = Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let mut search = Self {
            capacity: 150.0 * 40_f64.powf(rng.next()),
            steps: Vec::new(),
            rates: RateSearch::new(100.0, 100_000.0, 0.03),
        };
        let mut is_stalled = false;
        while let Some(rate) = search.rates.next() {
            let stall_probability = if is_stalled {
                noise.stall_continuation
            } else {
                noise.stall_start
            };
            is_stalled = rng.next() < stall_probability;
            let deviation = noise.capacity_spread * (2.0 * rng.next() - 1.0);
            let passed = !is_stalled && rate <= search.capacity * (1.0 + deviation);
            let outcome = if passed {
                StepOutcome::Passed
            } else {
                StepOutcome::Failed
            };
            search.steps.push((rate, passed));
            search.rates.record(rate, outcome);
            search.assert_bounds_follow_majority();
        }
        search
    }

    fn assert_bounds_follow_majority(&self) {
        let steps = &self.steps;
        let count = |rate, passed| steps.iter().filter(|step| **step == (rate, passed)).count();
        let (lower, upper) = (self.rates.highest_passed(), self.rates.lowest_failed());
        if let Some(rate) = lower {
            assert!(count(rate, true) >= count(rate, false).max(1), "{steps:?}");
        }
        if let Some(rate) = upper {
            assert!(count(rate, false) > count(rate, true), "{steps:?}");
            assert!(lower < upper, "{steps:?}");
        }
    }

    /// True if the search converged within its precision of the capacity, or of the middle half of a varying capacity.
    fn is_accurate(&self, noise: Noise) -> bool {
        let margin = noise.capacity_spread / 2.0;
        let ratio = self.rates.highest_passed().unwrap_or(0.0) / self.capacity;
        !self.rates.is_unstable() && (0.965 - margin..=1.0 + margin).contains(&ratio)
    }
}

/// Returns the fraction of the searches that are accurate.
fn accuracy(noise: Noise) -> f64 {
    let accurate = (0..SEEDS).filter(|seed| Search::run(*seed, noise).is_accurate(noise));
    accurate.count() as f64 / SEEDS as f64
}

#[test]
fn search_without_noise_needs_only_three_steps_to_confirm() {
    for seed in 0..SEEDS {
        let search = Search::run(seed, Noise::default());
        assert!(search.is_accurate(Noise::default()), "{:?}", search.steps);
        // Each passing rate is tried once, and each failing rate twice.
        let tallies = search.rates.tallies.iter();
        let bisection: usize = tallies
            .map(|tally| 1 + usize::from(tally.is_failing()))
            .sum();
        assert_eq!(search.steps.len(), bisection + 3, "{:?}", search.steps);
    }
}

/// A timeout can end a search after any step.
#[test]
fn further_steps_without_noise_only_narrow_an_established_range() {
    for seed in 0..SEEDS {
        let search = Search::run(seed, Noise::default());
        let mut rates = RateSearch::new(100.0, 100_000.0, 0.03);
        let mut previous = None;
        for (rate, passed) in search.steps {
            rates.record(
                rate,
                if passed {
                    StepOutcome::Passed
                } else {
                    StepOutcome::Failed
                },
            );
            if let Some((previous_lower, previous_upper)) = previous {
                let (lower, upper) = rates.established_range().unwrap();
                assert!(
                    (previous_lower..=search.capacity).contains(&lower),
                    "{rates:?}"
                );
                assert!(
                    (search.capacity..=previous_upper).contains(&upper),
                    "{rates:?}"
                );
            }
            previous = rates.established_range();
        }
        assert!(previous.is_some(), "{rates:?}");
    }
}

#[test]
fn search_tolerates_stalls() {
    for (stall_start, stall_continuation, min_accuracy) in [
        (0.05, 0.05, 0.99),
        (0.15, 0.15, 0.98),
        (0.05, 0.5, 0.98),
        (0.05, 0.75, 0.93),
        (0.3, 0.3, 0.8),
    ] {
        let noise = Noise {
            stall_start,
            stall_continuation,
            ..Noise::default()
        };
        let accuracy = accuracy(noise);
        assert!(accuracy >= min_accuracy, "{noise:?}: {accuracy}");
    }
}

/// Rates above the median pass occasionally, which must neither raise the result nor prevent convergence.
#[test]
fn search_converges_to_median_of_varying_capacity() {
    for (capacity_spread, stall_start) in [(0.1, 0.0), (0.3, 0.0), (0.1, 0.15)] {
        let noise = Noise {
            stall_start,
            capacity_spread,
            ..Noise::default()
        };
        let accuracy = accuracy(noise);
        assert!(accuracy >= 0.95, "{noise:?}: {accuracy}");
    }
}

#[test]
fn rate_near_the_capacity_rarely_needs_many_retries() {
    let noise = Noise {
        capacity_spread: 0.01,
        ..Noise::default()
    };
    let long = (0..SEEDS).filter(|seed| Search::run(*seed, noise).steps.len() > 25);
    assert!(long.count() as u64 <= SEEDS / 10);
    assert!(accuracy(noise) >= 0.99);
}
