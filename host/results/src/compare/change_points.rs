//! Finds candidate change points in a series with E-divisive means (Matteson and James, "A Nonparametric Approach for
//! Multiple Change Point Analysis of Multivariate Data", 2014).
//!
//! The series is split recursively down to the shortest segments, so most candidates are noise. As in Apache Otava, the
//! caller removes the candidates that are not significant.

/// Minimum number of values between two change points. A single deviating value may be an outlier.
pub(super) const MIN_SEGMENT_LEN: usize = 2;

/// Returns the index of the first value after each candidate change point, in ascending order.
pub(super) fn find_candidates(values: &[f64]) -> Vec<usize> {
    let mut candidates = Vec::new();
    let mut segments = vec![(0, values)];
    while let Some((start, segment)) = segments.pop() {
        if segment.len() >= 2 * MIN_SEGMENT_LEN {
            let split = best_split(segment);
            let (before, after) = segment.split_at(split);
            candidates.push(start + split);
            segments.extend([(start, before), (start + split, after)]);
        }
    }
    candidates.sort_unstable();
    candidates
}

/// Returns the split index with the largest divergence between the values before and after it. The right segment may
/// end before the series does, because the series may return to its earlier level.
fn best_split(values: &[f64]) -> usize {
    // Equal values are split off two at a time, so the search below would take cubic time for a constant metric.
    if values.array_windows().all(|[value, next]| value == next) {
        return MIN_SEGMENT_LEN;
    }
    // For each length of the left segment: the sum of the distances within it, and the sum of the distances to the
    // values after it.
    let mut within = vec![0.0];
    let mut across = vec![0.0; values.len()];
    let (mut max_divergence, mut best) = (f64::NEG_INFINITY, MIN_SEGMENT_LEN);
    for (last, value) in values.iter().enumerate() {
        let mut distances = 0.0;
        for (other, across) in values.iter().zip(&mut across).take(last + 1) {
            *across += distances;
            distances += (other - value).abs();
        }
        let in_both = within.last().copied().unwrap_or(0.0) + distances;
        within.push(in_both);
        let end = last + 1;
        let lefts = within
            .iter()
            .zip(&across)
            .enumerate()
            .take((end + 1).saturating_sub(MIN_SEGMENT_LEN))
            .skip(MIN_SEGMENT_LEN);
        for (split, (in_left, across)) in lefts {
            let (left, right) = (split as f64, (end - split) as f64);
            let in_right = in_both - in_left - across;
            let inside = in_left * right / (left - 1.0) + in_right * left / (right - 1.0);
            let divergence = (across - inside) / (left + right);
            if divergence > max_divergence {
                (max_divergence, best) = (divergence, split);
            }
        }
    }
    best
}

#[cfg(test)]
mod tests;
