//! Computes the scheduled time of each action of a bulk.

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Pacing {
    /// Each action starts as soon as an in-flight slot is free.
    #[default]
    Unpaced,
    /// A token bucket that starts full: the first `burst` actions start at once, the others at a fixed interval.
    Rate { ns_per_action: f64, burst: u64 },
    /// Each action has its own time.
    Scheduled,
}

impl Pacing {
    /// `rate_per_sec` must be finite and non-negative; 0 = unpaced.
    pub(super) fn new(rate_per_sec: f64, burst: u32, scheduled: bool) -> Self {
        if scheduled {
            Self::Scheduled
        } else if rate_per_sec > 0.0 {
            Self::Rate {
                ns_per_action: 1e9 / rate_per_sec,
                burst: u64::from(burst.max(1)),
            }
        } else {
            Self::Unpaced
        }
    }

    /// Returns the scheduled time in nanoseconds since the start of the bulk, or `None` if unpaced. `at_ns` is the
    /// action's own time.
    ///
    /// The time is computed from the index alone, so that rounding errors do not accumulate.
    pub(super) fn scheduled_ns(self, index: u64, at_ns: u64) -> Option<u64> {
        match self {
            Self::Unpaced => None,
            Self::Scheduled => Some(at_ns),
            Self::Rate {
                ns_per_action,
                burst,
            } => {
                let intervals = (index + 1).saturating_sub(burst);
                // Exact up to 2^53 actions; the cast saturates.
                Some((intervals as f64 * ns_per_action) as u64)
            }
        }
    }
}

#[cfg(test)]
mod tests;
