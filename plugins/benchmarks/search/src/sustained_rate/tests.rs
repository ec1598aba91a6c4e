//! Searches of modelled controllers, on a virtual clock.

use super::*;

const STEP_SECONDS: f64 = 5.0;
/// A step fails if its latency rises by this fraction of its length.
const MAX_RISE_RATIO: f64 = 0.005;

/// A token bucket in front of a queue. A plain queue has a burst of 1.
#[derive(Clone, Copy, Debug)]
struct Controller {
    rate: f64,
    burst: f64,
    /// The fraction of `rate` that remains once an object has waited for a second.
    overloaded_speed: f64,
    /// The time between two steps, in which the bucket refills.
    pause_seconds: f64,
    /// A step is lengthened to have this many samples.
    min_count: f64,
    /// The start of each step, which uses tokens but is not measured.
    warm_up_seconds: f64,
    /// The bucket is empty at the start, and the search does not know of the pauses.
    is_burst_hidden: bool,
    /// A long step is aborted at this latency.
    abort_seconds: f64,
}

impl Controller {
    fn new(rate: f64, burst: f64) -> Self {
        Self {
            rate,
            burst,
            overloaded_speed: 1.0,
            pause_seconds: 5.0,
            min_count: 20.0,
            warm_up_seconds: 0.0,
            is_burst_hidden: false,
            abort_seconds: f64::INFINITY,
        }
    }
}

struct Simulation {
    controller: Controller,
    search: SustainedSearch,
    steps: Vec<NextStep>,
    now: f64,
    /// The time at which the bucket has no tokens left.
    empty_at: f64,
}

impl Simulation {
    /// Runs a whole search. Calls `after_step` wherever a timeout could end it.
    fn run(controller: Controller, from: f64, after_step: impl Fn(&RateSearch)) -> Self {
        let mut simulation = Self {
            controller,
            search: SustainedSearch::new(RateSearch::new(from, 100_000.0, 0.03), STEP_SECONDS),
            steps: Vec::new(),
            now: 0.0,
            empty_at: if controller.is_burst_hidden {
                0.0
            } else {
                f64::NEG_INFINITY
            },
        };
        while let Some(step) = simulation.search.next() {
            simulation.run_step(step);
            after_step(&simulation.search.bounds());
            assert!(simulation.steps.len() < 40, "{:?}", simulation.steps);
        }
        simulation
    }

    fn run_step(&mut self, step: NextStep) {
        let Controller { rate, burst, .. } = self.controller;
        let is_retry = self.search.bounds().lowest_failed() == Some(step.rate);
        let usual_seconds = STEP_SECONDS * if is_retry { 2.0 } else { 1.0 };
        let seconds =
            (step.long_seconds.unwrap_or(usual_seconds)).max(self.controller.min_count / step.rate);
        let warm_up_count = (step.rate * self.controller.warm_up_seconds) as u32;
        let (mut times_ns, mut latency, start) = (Vec::new(), 0.0, self.now);
        let mut is_aborted = false;
        for index in 0..warm_up_count + (step.rate * seconds).ceil() as u32 {
            let sent = start + f64::from(index) / step.rate;
            let speed = match latency > 1.0 {
                true => self.controller.overloaded_speed,
                false => 1.0,
            };
            self.empty_at = self.empty_at.max(sent - burst / rate) + 1.0 / (rate * speed);
            self.now = sent.max(self.empty_at);
            latency = self.now - sent;
            times_ns.push(((sent * 1e9) as u64, (self.now * 1e9) as u64));
            is_aborted = step.long_seconds.is_some() && latency > self.controller.abort_seconds;
            if is_aborted {
                break;
            }
        }
        self.now += self.controller.pause_seconds;
        self.search.record(FinishedStep {
            rate: step.rate,
            is_long: step.long_seconds.is_some(),
            seconds: match self.controller.is_burst_hidden {
                true => seconds,
                false => seconds + self.controller.pause_seconds,
            },
            passed: !is_aborted && latency <= MAX_RISE_RATIO * seconds,
            is_final: false,
            is_incomplete: false,
            throughput: Throughput::from_objects(
                &times_ns[warm_up_count as usize..],
                1.0,
                is_aborted,
            ),
        });
        self.steps.push(step);
    }

    /// The result as a fraction of the sustained rate.
    fn accuracy(&self) -> f64 {
        self.search.bounds().highest_passed().unwrap() / self.controller.rate
    }

    fn long_steps(&self) -> usize {
        let steps = self.steps.iter();
        steps.filter(|step| step.long_seconds.is_some()).count()
    }
}

#[test]
fn finds_the_sustained_rate_of_a_token_bucket_within_eight_minutes() {
    for (rate, burst) in [(5.0, 10.0), (10.0, 100.0), (20.0, 30.0), (50.0, 100.0)] {
        for from in [1.0, 3.0, 6.5, 10.6, 17.0, 55.0, 100.0] {
            for pause_seconds in [0.2, 1.0, 5.0, 20.0] {
                let controller = Controller {
                    pause_seconds,
                    ..Controller::new(rate, burst)
                };
                let simulation = Simulation::run(controller, from, |_| {});
                let Simulation { steps, now, .. } = &simulation;
                let accuracy = simulation.accuracy();
                assert!(
                    (0.95..=1.05).contains(&accuracy),
                    "{controller:?}: {steps:?}"
                );
                let busy_seconds = now - pause_seconds * steps.len() as f64;
                assert!(busy_seconds < 480.0, "{controller:?}: {steps:?}");
            }
        }
    }
}

#[test]
fn abort_just_after_the_burst_does_not_raise_the_result() {
    for (rate, burst) in [(5.0, 10.0), (10.0, 100.0), (50.0, 100.0)] {
        for abort_seconds in [0.3, 2.0] {
            let controller = Controller {
                abort_seconds,
                ..Controller::new(rate, burst)
            };
            let simulation = Simulation::run(controller, 100.0, |_| {});
            let (steps, accuracy) = (&simulation.steps, simulation.accuracy());
            assert!(
                (0.95..=1.05).contains(&accuracy),
                "{controller:?}: {steps:?}"
            );
        }
    }
}

#[test]
fn long_step_outlasts_a_burst_that_no_failing_step_has_seen() {
    for (rate, burst) in [(10.0, 100.0), (50.0, 100.0), (300.0, 3000.0)] {
        for from in [3.0, 17.0, 100.0, 400.0] {
            let controller = Controller {
                pause_seconds: 0.2,
                min_count: 100.0,
                warm_up_seconds: 1.0,
                ..Controller::new(rate, burst)
            };
            let simulation = Simulation::run(controller, from, |_| {});
            let (steps, accuracy) = (&simulation.steps, simulation.accuracy());
            assert!((0.95..=1.05).contains(&accuracy), "{rate}: {steps:?}");
        }
    }
}

#[test]
fn long_step_outlasts_the_tokens_gained_between_steps() {
    // The only overloaded step found an empty bucket. Each later step has a pause as long as its arrivals.
    let mut search = SustainedSearch::new(RateSearch::new(25.0, 1000.0, 0.03), STEP_SECONDS);
    for (rate, final_rate) in [(25.0, 10.0), (6.25, 6.25), (12.5, 12.5)] {
        let passed = rate == final_rate;
        search.record(FinishedStep {
            rate,
            is_long: false,
            seconds: 2.0 * STEP_SECONDS,
            passed,
            is_final: !passed,
            is_incomplete: false,
            throughput: Some(Throughput {
                count: final_rate * STEP_SECONDS,
                seconds: STEP_SECONDS,
                final_rate,
            }),
        });
    }
    // A burst of 100 lasts for 40 s at this rate.
    let next = search.next().unwrap();
    assert_eq!((next.rate, next.long_seconds), (12.5, Some(65.0)));
}

#[test]
fn search_recovers_from_a_long_step_that_was_too_short() {
    for (rate, burst) in [(5.0, 10.0), (10.0, 100.0), (50.0, 100.0), (50.0, 500.0)] {
        for from in [25.0, 60.0, 100.0, 400.0] {
            let controller = Controller {
                is_burst_hidden: true,
                ..Controller::new(rate, burst)
            };
            let simulation = Simulation::run(controller, from, |_| {});
            let (steps, accuracy) = (&simulation.steps, simulation.accuracy());
            assert!((0.95..1.11).contains(&accuracy), "{rate}: {steps:?}");
        }
    }
}

#[test]
fn stalls_cost_a_plain_queue_neither_its_result_nor_much_time() {
    // Each stall fails a step, and lowers its throughput by a different amount.
    for stalls in [[0, 1], [1, 2], [2, 3], [4, 5]] {
        let mut search = SustainedSearch::new(RateSearch::new(20.0, 1000.0, 0.03), STEP_SECONDS);
        let mut long_seconds = 0.0;
        while let Some(step) = search.next() {
            let index = search.steps.len();
            let final_rate = match stalls.iter().position(|stall| *stall == index) {
                Some(position) => step.rate / (2 + position) as f64,
                None => step.rate.min(50.0),
            };
            let seconds = step.long_seconds.unwrap_or(STEP_SECONDS);
            long_seconds += seconds - STEP_SECONDS;
            search.record(FinishedStep {
                rate: step.rate,
                is_long: step.long_seconds.is_some(),
                seconds,
                passed: final_rate == step.rate,
                is_final: false,
                is_incomplete: false,
                throughput: Some(Throughput {
                    count: final_rate * seconds,
                    seconds,
                    final_rate,
                }),
            });
        }
        let (capacity, steps) = (search.bounds().highest_passed().unwrap(), &search.steps);
        assert!((48.0..=50.0).contains(&capacity), "{stalls:?}: {steps:?}");
        assert!(long_seconds < 90.0, "{stalls:?}: {steps:?}");
    }
}

#[test]
fn timeout_leaves_no_result_that_relies_on_the_burst() {
    for (rate, burst) in [(5.0, 10.0), (10.0, 100.0), (50.0, 100.0)] {
        for from in [1.0, 6.5, 24.0, 100.0] {
            Simulation::run(Controller::new(rate, burst), from, |bounds| {
                if bounds.lowest_failed().is_some() && !bounds.is_unconfirmed() {
                    assert!(bounds.highest_passed() <= Some(rate * 1.05), "{bounds:?}");
                }
            });
        }
    }
}

#[test]
fn plain_queue_needs_no_long_step() {
    for rate in [3.3, 18.0, 99.0, 700.0] {
        for from in [1.0, 100.0] {
            let simulation = Simulation::run(Controller::new(rate, 1.0), from, |_| {});
            let (steps, accuracy) = (&simulation.steps, simulation.accuracy());
            assert!((0.965..=1.01).contains(&accuracy), "{rate}: {steps:?}");
            assert_eq!(simulation.long_steps(), 0, "{rate}: {steps:?}");
        }
    }
}

#[test]
fn low_throughput_under_overload_does_not_lower_the_result() {
    for (rate, overloaded_speed) in [(18.0, 0.8), (18.0, 0.5), (130.0, 0.5), (700.0, 0.3)] {
        let controller = Controller {
            overloaded_speed,
            ..Controller::new(rate, 1.0)
        };
        let simulation = Simulation::run(controller, 100.0, |_| {});
        let (steps, accuracy) = (&simulation.steps, simulation.accuracy());
        assert!((0.965..=1.01).contains(&accuracy), "{rate}: {steps:?}");
        assert!(simulation.long_steps() <= 2, "{rate}: {steps:?}");
    }
}
