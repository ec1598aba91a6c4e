use super::*;

const fn us(count: u64) -> Duration {
    Duration::from_micros(count)
}

#[test]
fn answers_pile_up_where_there_are_many() {
    assert_eq!(pause(Crowd::of(40, 10, 10), us(100), None), Some(us(100)));
    assert_eq!(pause(Crowd::of(39, 10, 10), us(100), None), None);
    assert_eq!(pause(Crowd::of(10, 10, 10), us(100), None), None);
    assert_eq!(pause(Crowd::Many, us(9), None), None);
}

#[test]
fn a_near_arrival_is_slept_to_and_never_over() {
    assert_eq!(pause(Crowd::Many, us(100), Some(us(5000))), Some(us(100)));
    for crowd in [Crowd::One, Crowd::Few, Crowd::Many] {
        assert_eq!(pause(crowd, us(100), Some(us(90))), Some(us(90)));
        assert_eq!(pause(crowd, us(100), Some(us(5))), None);
    }
    assert_eq!(Crowd::of(2, 1, 10), Crowd::Few);
    // With several responses in a read, their receive timestamps would be off by the length of the sleep.
    assert_eq!(pause(Crowd::One, us(20), Some(us(140))), Some(us(140)));
    assert_eq!(pause(Crowd::Few, us(20), Some(us(140))), None);
}

#[test]
fn the_sleep_follows_the_fast_answers() {
    let after = |answers: &[u64]| {
        let cycle = answers.iter().cycle().take(20_000);
        cycle.fold(0, |ns, answer| fast(ns, *answer))
    };
    assert!((900_000..=1_010_000).contains(&after(&[1_000_000])));
    assert_eq!(fast(fast(0, 500_000_000), 1_000_000), 4_000_000);
    // A mixture with slow responses and a timeout gives nearly the same estimate.
    let mixed = after(&[1_000_000, 50_000_000, 1_100_000, 60_000_000_000]);
    assert!((800_000..=1_200_000).contains(&mixed), "{mixed}");
}
