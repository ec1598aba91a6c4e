//! Finds single runs that lie far from the runs around them. Their variance would hide a later regression.

/// The minimum distance of an outlier from its neighbours, in medians of the distance between consecutive runs. That
/// median is about one standard deviation, and a few outliers or change points hardly affect it.
const MIN_DISTANCE: f64 = 8.0;
/// More frequent outliers are a part of the noise: two of them in a row would look like a change.
const RUNS_PER_OUTLIER: usize = 10;
/// A shorter series cannot show how much its runs usually vary.
const MIN_RUNS: usize = 7;

/// Returns the indices of the outliers, which differ from both neighbours by more than `min_difference`. The last value
/// is never an outlier, because it may be the start of a change.
pub(super) fn find_outliers(values: &[f64], min_difference: f64) -> Vec<usize> {
    if values.len() < MIN_RUNS {
        return Vec::new();
    }
    let mut steps = Vec::from_iter(values.windows(2).map(|pair| (pair[1] - pair[0]).abs()));
    steps.sort_by(f64::total_cmp);
    let limit = min_difference.max(MIN_DISTANCE * steps[(steps.len() - 1) / 2]);
    let is_outlier = |index: &usize| {
        let [a, b] = match *index {
            0 => [values[1], values[2]],
            index => [values[index - 1], values[index + 1]],
        };
        let distance = (values[*index] - a).abs().min((values[*index] - b).abs());
        // If the neighbours differ as well, the value belongs to a change.
        distance > limit && (a - b).abs() < distance / 2.0
    };
    let mut outliers = Vec::from_iter((0..values.len() - 1).filter(is_outlier));
    if outliers.len() > values.len().div_ceil(RUNS_PER_OUTLIER) {
        outliers.clear();
    }
    outliers
}
