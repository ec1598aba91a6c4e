//! Prometheus histograms with cumulative buckets.

/// Cumulative counts by upper bound. Quantiles are estimates, because the distribution within a bucket is unknown.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Buckets {
    /// Upper bounds in ascending order, each with the count of values at or below it.
    bounds: Vec<(f64, f64)>,
    sum: f64,
}

/// An estimated quantile, with the bounds of its bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct QuantileEstimate {
    /// Interpolated linearly within the bucket, like Prometheus' `histogram_quantile`. The first and the last bucket
    /// have only one meaningful bound, which is used instead; see [`QuantileEstimate::bound_side`].
    pub value: f64,
    /// Lower bound of the bucket, exclusive.
    pub lower_bound: f64,
    /// Upper bound of the bucket, inclusive; infinite beyond the last bound.
    pub upper_bound: f64,
}

/// The side of a bucket bound on which a value lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundSide {
    /// In the first bucket: at most its bound, and possibly much less.
    AtMost,
    /// Beyond the last bound.
    Above,
}

impl BoundSide {
    /// The value of a report metric's label `bound`.
    pub fn label(self) -> &'static str {
        match self {
            Self::AtMost => "at-most",
            Self::Above => "above",
        }
    }
}

impl QuantileEstimate {
    /// Returns `Some` if [`QuantileEstimate::value`] is only a bound on the quantile.
    pub fn bound_side(&self) -> Option<BoundSide> {
        if self.upper_bound.is_infinite() {
            Some(BoundSide::Above)
        } else if self.lower_bound <= 0.0 && self.upper_bound > 0.0 {
            Some(BoundSide::AtMost)
        } else {
            None
        }
    }
}

impl Buckets {
    /// Creates a histogram from `le` label values and their cumulative counts.
    pub fn from_counts<'a>(counts: impl IntoIterator<Item = (&'a str, f64)>) -> Self {
        let mut buckets = Self::default();
        for (bound, count) in counts {
            buckets.add_bucket(bound, count);
        }
        buckets
    }

    /// Adds to the count of a bucket. Ignores a bound that is not a number.
    pub(crate) fn add_bucket(&mut self, bound: &str, count: f64) {
        let Ok(bound) = bound.parse::<f64>() else {
            return;
        };
        match self
            .bounds
            .binary_search_by(|(existing, _)| existing.total_cmp(&bound))
        {
            Ok(index) => {
                if let Some((_, existing)) = self.bounds.get_mut(index) {
                    *existing += count;
                }
            }
            Err(index) => self.bounds.insert(index, (bound, count)),
        }
    }

    /// Adds to the sum of the values.
    pub fn add_sum(&mut self, sum: f64) {
        self.sum += sum;
    }

    /// Returns the upper bounds in ascending order, each with the count of values at or below it.
    pub fn bounds(&self) -> &[(f64, f64)] {
        &self.bounds
    }

    pub fn count(&self) -> f64 {
        self.bounds.last().map_or(0.0, |(_, count)| *count)
    }

    pub fn sum(&self) -> f64 {
        self.sum
    }

    /// Returns the lowest possible sum of the values that are certainly above `limit`.
    pub fn min_sum_above(&self, limit: f64) -> f64 {
        let buckets = self.bounds.iter().zip(self.bounds.iter().skip(1));
        buckets
            .filter(|((lower, _), _)| *lower >= limit)
            .map(|((lower, below), (_, count))| lower * (count - below))
            .sum()
    }

    /// Returns `None` if the histogram is empty.
    pub fn mean(&self) -> Option<f64> {
        let count = self.count();
        (count > 0.0).then(|| self.sum / count)
    }

    /// Merges another histogram. Servers of different versions may use different bounds; only the common bounds remain.
    pub fn add(&mut self, other: &Self) {
        self.sum += other.sum;
        if self.bounds.is_empty() {
            self.bounds.clone_from(&other.bounds);
        } else if !other.bounds.is_empty() {
            self.bounds.retain_mut(|(bound, count)| {
                let other_count = other.count_at(*bound);
                *count += other_count.unwrap_or(0.0);
                other_count.is_some()
            });
        }
    }

    /// Returns the increase since `earlier`, or `None` if a count decreased because the server restarted.
    pub(crate) fn since(&self, earlier: &Self) -> Option<Self> {
        let mut bounds = Vec::with_capacity(self.bounds.len());
        for (bound, count) in &self.bounds {
            let before = earlier.count_at(*bound).unwrap_or(0.0);
            if before > *count {
                return None;
            }
            bounds.push((*bound, count - before));
        }
        Some(Self {
            bounds,
            sum: (self.sum - earlier.sum).max(0.0),
        })
    }

    fn count_at(&self, bound: f64) -> Option<f64> {
        let index = self
            .bounds
            .binary_search_by(|(existing, _)| existing.total_cmp(&bound))
            .ok()?;
        self.bounds.get(index).map(|(_, count)| *count)
    }

    /// Estimates the quantile `q` (0 to 1). Returns `None` if the histogram is empty.
    pub fn quantile(&self, q: f64) -> Option<QuantileEstimate> {
        let count = self.count();
        if count <= 0.0 {
            return None;
        }
        let rank = q.clamp(0.0, 1.0) * count;
        let (mut lower_bound, mut count_below) = (0.0, 0.0);
        for (bound, cumulative) in &self.bounds {
            if *cumulative >= rank && *cumulative > count_below {
                let mut estimate = QuantileEstimate {
                    value: 0.0,
                    lower_bound,
                    upper_bound: *bound,
                };
                estimate.value = match estimate.bound_side() {
                    Some(BoundSide::AtMost) => *bound,
                    Some(BoundSide::Above) => lower_bound,
                    None => {
                        let fraction = ((rank - count_below) / (cumulative - count_below)).max(0.0);
                        // Rounding must not move the value into the next bucket.
                        (lower_bound + (bound - lower_bound) * fraction).min(*bound)
                    }
                };
                return Some(estimate);
            }
            (lower_bound, count_below) = (*bound, *cumulative);
        }
        None
    }
}

#[cfg(test)]
mod tests;
