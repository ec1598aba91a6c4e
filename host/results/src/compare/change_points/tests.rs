use super::*;

#[test]
fn candidates_include_every_level_shift() {
    let levels = [(0.0, 7), (1.0, 5), (0.0, 9), (3.0, 2)];
    let values = levels.map(|(level, count)| vec![level; count]).concat();
    let candidates = find_candidates(&values);
    for change in [7, 12, 21] {
        assert!(candidates.contains(&change), "{candidates:?}");
    }
    for short_series in [&[][..], &[1.0], &[1.0, 2.0, 3.0]] {
        assert!(find_candidates(short_series).is_empty());
    }
}

/// The expected values are those of Apache Otava 0.8.0: `PairDistanceCalculator(series).get_candidate_change_point(slice(0, 16))`.
#[test]
fn best_split_matches_apache_otava() {
    for (values, expected) in [
        (
            [
                10.5, 9.8, 11.0, 9.8, 10.0, 11.5, 13.0, 12.0, 12.3, 13.0, 11.9, 9.7, 9.8, 11.0,
                9.1, 9.7,
            ],
            5,
        ),
        (
            [
                10.2, 11.1, 9.8, 9.1, 10.6, 10.6, 12.3, 11.7, 12.7, 10.0, 10.7, 10.5, 8.4, 10.1,
                9.0, 10.8,
            ],
            6,
        ),
    ] {
        assert_eq!(best_split(&values), expected);
    }
}
