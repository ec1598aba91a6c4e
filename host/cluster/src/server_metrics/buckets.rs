//! Prometheus' histograms: counts of how many were at or below each bound.

/// Cumulative counts by upper bound. Quantiles are estimates, since within a bucket nothing is known.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Buckets {
    /// Bound, and the count of values at or below it; ascending.
    bounds: Vec<(f64, f64)>,
    sum: f64,
}

/// A quantile between the bounds of its bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// Interpolated like Prometheus' `histogram_quantile`, as if values lay evenly in their bucket. In the first and
    /// the last bucket, of which only one bound means anything, that bound; see [`Estimate::side`].
    pub value: f64,
    /// Lower bound of the bucket, exclusive.
    pub above: f64,
    /// Upper bound of the bucket, inclusive; infinite beyond the last bound.
    pub at_most: f64,
}

/// On which side of a bound a value lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Somewhere in the first bucket: at most its bound, perhaps much less.
    AtMost,
    /// Beyond the last bound.
    Above,
}

impl Estimate {
    /// Set if [`Estimate::value`] is only a bound for the quantile.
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
    /// From bounds as Prometheus writes them, with their cumulative counts.
    pub fn of<'a>(counts: impl IntoIterator<Item = (&'a str, f64)>) -> Self {
        let mut buckets = Self::default();
        for (bound, count) in counts {
            buckets.add_bucket(bound, count);
        }
        buckets
    }

    /// Adds to the count at a bound. A bound that is no number is ignored.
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

    /// Each upper bound, and the count of values at or below it; ascending.
    pub fn bounds(&self) -> &[(f64, f64)] {
        &self.bounds
    }

    pub fn count(&self) -> f64 {
        self.bounds.last().map_or(0.0, |(_, count)| *count)
    }

    pub fn sum(&self) -> f64 {
        self.sum
    }

    /// `None` without values.
    pub fn mean(&self) -> Option<f64> {
        let count = self.count();
        (count > 0.0).then(|| self.sum / count)
    }

    /// Servers of different versions may have different bounds: only those that both have are kept.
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

    /// What was added since `earlier`; `None` if a count fell, because the server began anew.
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

    /// `q` from 0 to 1; `None` without values.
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
