use super::*;

/// Returns the highest passing rate and the number of steps. `passes` is called with the rate and the index of the
/// step.
fn search(from: f64, to: f64, holds: impl Fn(f64, u32) -> bool) -> (Option<f64>, u32) {
    let mut rates = Rates::new(from, to, 0.03);
    while let Some(rate) = rates.next() {
        let came = if holds(rate, rates.tries) {
            Came::Held
        } else {
            Came::Missed
        };
        rates.note(rate, came);
        assert!(rates.tries <= MOST_TRIES, "{rates:?}");
    }
    (rates.highest_held(), rates.tries)
}

#[test]
fn any_capacity_is_found_within_the_precision() {
    for capacity in [1.7, 3.3, 99.0, 100.0, 101.0, 2000.0, 54_321.0] {
        let (found, steps) = search(100.0, 100_000.0, |rate, _| rate <= capacity);
        let found = found.unwrap();
        assert!(
            found <= capacity && capacity <= found * 1.035,
            "{capacity}: {found}"
        );
        assert!(steps <= 24, "{capacity}: {steps}");
    }
}

/// Simulates interference that fails two of every seven steps, regardless of the rate.
#[test]
fn bad_moments_do_not_bound_the_answer() {
    for offset in 0..7 {
        let holds = |rate, step| rate <= 2000.0 && (step + offset) % 7 >= 2;
        let (found, steps) = search(100.0, 100_000.0, holds);
        let found = found.unwrap();
        assert!((1930.0..=2000.0).contains(&found), "{offset}: {found}");
        assert!(steps < MOST_TRIES, "{offset}: {steps}");
    }
}

#[test]
fn a_server_that_became_slower_is_believed() {
    let holds = |rate, step| rate <= if step < 12 { 2000.0 } else { 500.0 };
    let (found, _) = search(100.0, 100_000.0, holds);
    let found = found.unwrap();
    assert!((480.0..=500.0).contains(&found), "{found}");
}

#[test]
fn what_no_other_try_would_change_is_tried_once() {
    let mut rates = Rates::new(100.0, 1000.0, 1.0);
    rates.note(100.0, Came::Held);
    rates.note(200.0, Came::MissedForGood);
    assert_eq!(rates.next(), None);
    assert_eq!(rates.lowest_missed(), Some(200.0));
}

#[test]
fn bounds_need_more_than_one_try_when_the_time_is_up() {
    let mut rates = Rates::new(1000.0, 2000.0, 0.03);
    rates.note(1000.0, Came::Held);
    rates.note(1030.0, Came::Missed);
    assert!(!rates.is_close());
    rates.note(1030.0, Came::Missed);
    assert!(rates.is_close());
    rates.note(1000.0, Came::Missed);
    assert!(!rates.is_close());
    rates.note(1000.0, Came::Held);
    assert!(rates.is_close());
}

#[test]
fn things_are_searched_in_whole_numbers() {
    let mut sizes = Rates::new(2.5, 1000.0, 0.03).whole();
    while let Some(size) = sizes.next() {
        assert_eq!(size.fract(), 0.0);
        let came = if size <= 14.0 {
            Came::Held
        } else {
            Came::MissedForGood
        };
        sizes.note(size, came);
    }
    assert_eq!(
        (sizes.highest_held(), sizes.lowest_missed()),
        (Some(14.0), Some(15.0))
    );
}

#[test]
fn a_search_goes_down_to_the_lowest_rate() {
    assert_eq!(search(10.0, 1000.0, |rate, _| rate <= 1.0).0, Some(1.0));
}

#[test]
fn a_search_without_an_answer_ends() {
    assert_eq!(search(100.0, 1000.0, |_, _| true).0, Some(1000.0));
    assert_eq!(search(100.0, 1000.0, |_, _| false).0, None);
    // `from` is clamped to `to`, so there is only one step.
    assert_eq!(search(500.0, 10.0, |_, _| true), (Some(10.0), 1));
}

#[test]
fn rates_can_be_read() {
    for (rate, shown) in [
        (2262.74, "2260"),
        (0.141_42, "0.141"),
        (99.96, "100"),
        (7.0, "7"),
    ] {
        assert_eq!(rounded(rate, 0.03).to_string(), shown);
    }
    assert_eq!(rounded(1000.7, 0.001).to_string(), "1001");
    assert_eq!(rounded(54_321.0, 0.001).to_string(), "54320");
}
