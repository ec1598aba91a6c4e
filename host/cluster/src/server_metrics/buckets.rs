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
pub struct Estimate {
    /// Interpolated linearly within the bucket, like Prometheus' `histogram_quantile`. The first and the last bucket
    /// have only one meaningful bound, which is used instead; see [`QuantileEstimate::bound_side`].
    pub value: f64,
    /// Lower bound of the bucket, exclusive.
    pub above: f64,
    /// Upper bound of the bucket, inclusive; infinite beyond the last bound.
    pub at_most: f64,
}

/// The side of a bucket bound on which a value lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// In the first bucket: at most its bound, and possibly much less.
    AtMost,
    /// Beyond the last bound.
    Above,
}

impl Estimate {
    /// Returns `Some` if [`QuantileEstimate::value`] is only a bound on the quantile.
    pub fn side(&self) -> Option<Side> {
        if self.at_most.is_infinite() {
            Some(Side::Above)
        } else if self.above <= 0.0 && self.at_most > 0.0 {
            Some(Side::AtMost)
        } else {
            None
        }
    }
}

impl Buckets {
    /// Creates a histogram from `le` label values and their cumulative counts.
    pub fn of<'a>(counts: impl IntoIterator<Item = (&'a str, f64)>) -> Self {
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
            .binary_search_by(|(known, _)| known.total_cmp(&bound))
        {
            Ok(at) => {
                if let Some((_, known)) = self.bounds.get_mut(at) {
                    *known += count;
                }
            }
            Err(at) => self.bounds.insert(at, (bound, count)),
        }
    }

    pub(crate) fn add_sum(&mut self, sum: f64) {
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
                let theirs = other.at(*bound);
                *count += theirs.unwrap_or(0.0);
                theirs.is_some()
            });
        }
    }

    /// Returns the increase since `earlier`, or `None` if a count decreased because the server restarted.
    pub(crate) fn since(&self, earlier: &Self) -> Option<Self> {
        let mut bounds = Vec::with_capacity(self.bounds.len());
        for (bound, count) in &self.bounds {
            let before = earlier.at(*bound).unwrap_or(0.0);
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

    fn at(&self, bound: f64) -> Option<f64> {
        let at = self
            .bounds
            .binary_search_by(|(known, _)| known.total_cmp(&bound))
            .ok()?;
        self.bounds.get(at).map(|(_, count)| *count)
    }

    /// Estimates the quantile `q` (0 to 1). Returns `None` if the histogram is empty.
    pub fn quantile(&self, q: f64) -> Option<Estimate> {
        let count = self.count();
        if count <= 0.0 {
            return None;
        }
        let rank = q.clamp(0.0, 1.0) * count;
        let (mut above, mut below) = (0.0, 0.0);
        for (bound, cumulative) in &self.bounds {
            if *cumulative >= rank && *cumulative > below {
                let mut estimate = Estimate {
                    value: 0.0,
                    above,
                    at_most: *bound,
                };
                estimate.value = match estimate.side() {
                    Some(Side::AtMost) => *bound,
                    Some(Side::Above) => above,
                    None => {
                        above + (bound - above) * ((rank - below) / (cumulative - below)).max(0.0)
                    }
                };
                return Some(estimate);
            }
            (above, below) = (*bound, *cumulative);
        }
        None
    }
}

#[cfg(test)]
mod tests;
