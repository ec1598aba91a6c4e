use super::*;

mod simulation;

/// Returns the highest passing rate and the number of steps. `passes` is called with the rate and the index of the
/// step.
fn search(from: f64, to: f64, passes: impl Fn(f64, u32) -> bool) -> (Option<f64>, u32) {
    let mut rates = RateSearch::new(from, to, 0.03);
    while let Some(rate) = rates.next() {
        let outcome = if passes(rate, rates.step_count) {
            StepOutcome::Passed
        } else {
            StepOutcome::Failed
        };
        rates.record(rate, outcome);
        assert!(rates.step_count <= MAX_STEPS, "{rates:?}");
    }
    (rates.highest_passed(), rates.step_count)
}

#[test]
fn finds_capacity_within_precision() {
    for capacity in [1.7, 3.3, 99.0, 100.0, 101.0, 2000.0, 54_321.0] {
        let (highest, steps) = search(100.0, 100_000.0, |rate, _| rate <= capacity);
        let highest = highest.unwrap();
        assert!(
            highest <= capacity && capacity <= highest * 1.035,
            "{capacity}: {highest}"
        );
        assert!(steps <= 24, "{capacity}: {steps}");
    }
}

/// Simulates interference that fails two of every seven steps, regardless of the rate.
#[test]
fn transient_failures_do_not_lower_the_measured_capacity() {
    for offset in 0..7 {
        let passes = |rate, step| rate <= 2000.0 && (step + offset) % 7 >= 2;
        let (highest, steps) = search(100.0, 100_000.0, passes);
        let highest = highest.unwrap();
        assert!((1930.0..=2000.0).contains(&highest), "{offset}: {highest}");
        assert!(steps < MAX_STEPS, "{offset}: {steps}");
    }
}

#[test]
fn search_adapts_when_capacity_drops() {
    let passes = |rate, step| rate <= if step < 12 { 2000.0 } else { 500.0 };
    let (highest, _) = search(100.0, 100_000.0, passes);
    let highest = highest.unwrap();
    assert!((480.0..=500.0).contains(&highest), "{highest}");
}

/// Returns the bounds after a pass at 100 req/s and these tries at 103 req/s: `P` passed and `F` failed.
fn bounds_after(tries: &str) -> (Option<f64>, Option<f64>) {
    let mut rates = RateSearch::new(100.0, 1000.0, 0.03);
    rates.record(100.0, StepOutcome::Passed);
    for letter in tries.chars() {
        let outcome = match letter {
            'P' => StepOutcome::Passed,
            _ => StepOutcome::Failed,
        };
        rates.record(103.0, outcome);
    }
    (rates.highest_passed(), rates.lowest_failed())
}

#[test]
fn rate_fails_if_most_of_its_tries_failed() {
    for tries in ["F", "FFP", "FFFFP", "PFF", "PFFFF"] {
        assert_eq!(bounds_after(tries), (Some(100.0), Some(103.0)), "{tries}");
    }
    for tries in ["P", "FP", "PF", "FFPP", "PPFPF"] {
        assert_eq!(bounds_after(tries), (Some(103.0), None), "{tries}");
    }
}

/// Returns the rates of a search in which objects are missing above 40/s, and in the step with this index.
fn rates_with_missing_objects(transient_step: Option<usize>) -> Vec<f64> {
    let mut search = RateSearch::new(20.0, 1000.0, 0.5);
    let mut rates = Vec::new();
    while let Some(rate) = search.next() {
        let outcome = match rate > 40.0 || transient_step == Some(rates.len()) {
            true => StepOutcome::FailedSlowly,
            false => StepOutcome::Passed,
        };
        search.record(rate, outcome);
        rates.push(rate);
    }
    assert_eq!(search.highest_passed(), Some(40.0), "{rates:?}");
    assert!(!search.is_unconfirmed(), "{rates:?}");
    rates
}

#[test]
fn incomplete_step_is_retried_only_as_the_upper_bound() {
    assert_eq!(
        rates_with_missing_objects(None),
        [20.0, 40.0, 80.0, 56.6, 40.0, 56.6, 40.0]
    );
}

#[test]
fn transient_missing_objects_do_not_lower_the_capacity() {
    for step in 0..6 {
        rates_with_missing_objects(Some(step));
    }
}

#[test]
fn single_incomplete_step_is_no_result() {
    let mut rates = RateSearch::new(100.0, 1000.0, 1.0);
    rates.record(100.0, StepOutcome::Passed);
    rates.record(200.0, StepOutcome::FailedSlowly);
    assert!(rates.is_unconfirmed() && rates.established_range().is_none());
}

#[test]
fn search_stops_early_only_after_failing_rate_is_confirmed() {
    let mut rates = RateSearch::new(1000.0, 2000.0, 0.03);
    rates.record(1000.0, StepOutcome::Passed);
    rates.record(1030.0, StepOutcome::Failed);
    assert!(rates.established_range().is_none());
    rates.record(1030.0, StepOutcome::Failed);
    assert_eq!(rates.established_range(), Some((1000.0, 1030.0)));
    rates.record(1000.0, StepOutcome::Failed);
    assert!(rates.established_range().is_none());
    rates.record(1000.0, StepOutcome::Passed);
    assert_eq!(rates.established_range(), Some((1000.0, 1030.0)));
}

#[test]
fn doubtful_bound_is_replaced_by_an_established_one() {
    use StepOutcome::{Failed, Passed};
    let mut rates = RateSearch::new(100.0, 1000.0, 0.01);
    rates.record(100.0, Passed);
    rates.record(108.0, Failed);
    for (rate, outcome, range) in [
        (108.0, Failed, (100.0, 108.0)),
        (104.0, Failed, (100.0, 108.0)),
        (104.0, Failed, (100.0, 104.0)),
        (102.0, Passed, (102.0, 104.0)),
        (102.0, Failed, (100.0, 104.0)),
        (102.0, Passed, (102.0, 104.0)),
    ] {
        rates.record(rate, outcome);
        assert_eq!(rates.established_range(), Some(range), "{rates:?}");
    }
}

#[test]
fn search_over_counts_tries_only_integer_values() {
    let mut sizes = RateSearch::new(2.5, 1000.0, 0.03).integers_only();
    while let Some(size) = sizes.next() {
        assert_eq!(size.fract(), 0.0);
        let outcome = if size <= 14.0 {
            StepOutcome::Passed
        } else {
            StepOutcome::FailedSlowly
        };
        sizes.record(size, outcome);
    }
    assert_eq!(
        (sizes.highest_passed(), sizes.lowest_failed()),
        (Some(14.0), Some(15.0))
    );
}

#[test]
fn search_descends_to_minimum_rate() {
    assert_eq!(search(10.0, 1000.0, |rate, _| rate <= 1.0).0, Some(1.0));
}

#[test]
fn search_terminates_when_all_rates_pass_or_fail() {
    assert_eq!(search(100.0, 1000.0, |_, _| true).0, Some(1000.0));
    assert_eq!(search(100.0, 1000.0, |_, _| false).0, None);
    // `from` is clamped to `to`, so there is only one step.
    assert_eq!(search(500.0, 10.0, |_, _| true), (Some(10.0), 1));
}

#[test]
fn rounds_rates_to_significant_digits() {
    for (rate, expected) in [
        (2262.74, "2260"),
        (0.141_42, "0.141"),
        (99.96, "100"),
        (7.0, "7"),
    ] {
        assert_eq!(round_rate(rate, 0.03).to_string(), expected);
    }
    assert_eq!(round_rate(1000.7, 0.001).to_string(), "1001");
    assert_eq!(round_rate(54_321.0, 0.001).to_string(), "54320");
}
