//! Finds candidate change points in a series with E-divisive means (Matteson and James, "A Nonparametric Approach for
//! Multiple Change Point Analysis of Multivariate Data", 2014).
//!
//! The series is split recursively down to the shortest segments, so most candidates are noise. As in Apache Otava, the
//! caller removes the candidates that are not significant.

/// Minimum number of values between two change points. A single deviating value may be an outlier.
pub(super) const FEWEST: usize = 2;

/// Returns the index of the first value after each candidate change point, in ascending order.
pub(super) fn divide(values: &[f64]) -> Vec<usize> {
    let mut divisions = Vec::new();
    let mut parts = vec![(0, values)];
    while let Some((start, part)) = parts.pop() {
        if part.len() >= 2 * FEWEST {
            let at = greatest_difference(part);
            let (before, after) = part.split_at(at);
            divisions.push(start + at);
            parts.extend([(start, before), (start + at, after)]);
        }
    }
    divisions.sort_unstable();
    divisions
}

/// Returns the split index with the largest divergence between the values before and after it. The right segment may
/// end before the series does, because the series may return to its earlier level.
fn greatest_difference(values: &[f64]) -> usize {
    // For each length of the left segment: the sum of the distances within it, and the sum of the distances to the
    // values after it.
    let mut within = vec![0.0];
    let mut across = vec![0.0; values.len()];
    let (mut greatest, mut found) = (f64::NEG_INFINITY, FEWEST);
    for (last, value) in values.iter().enumerate() {
        let mut distances = 0.0;
        for (other, across) in values.iter().zip(&mut across).take(last + 1) {
            *across += distances;
            distances += (other - value).abs();
        }
        let in_both = within.last().copied().unwrap_or(0.0) + distances;
        within.push(in_both);
        let end = last + 1;
        let lefts = within.iter().zip(&across).enumerate();
        let lefts = lefts.take((end + 1).saturating_sub(FEWEST)).skip(FEWEST);
        for (at, (in_left, across)) in lefts {
            let (left, right) = (at as f64, (end - at) as f64);
            let in_right = in_both - in_left - across;
            let inside = in_left * right / (left - 1.0) + in_right * left / (right - 1.0);
            let difference = (across - inside) / (left + right);
            if difference > greatest {
                (greatest, found) = (difference, at);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests;
