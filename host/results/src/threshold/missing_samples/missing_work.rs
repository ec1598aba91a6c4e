//! The missing samples of a latency, for `compare` and tables.
//!
//! A threshold counts missing work as slow. A comparison keeps it apart from the other bounds, because the work that both
//! sides lack may cancel out.

use kperf_report::{Phase, Report};

use super::{Failures, LatencyLimit, Population, never_sent_ratio};
use crate::{
    estimate::{Estimate, MissingCause, Uncertainty},
    threshold::{Operator, Statistic},
};

/// A value is only a lower bound if its missing work could raise it by more than this fraction.
pub(crate) const NEGLIGIBLE_INCREASE: f64 = 0.05;

/// Ordered from least to most uncertainty about the measured latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MissingKind {
    /// The error ratio counts this work.
    #[default]
    Failed,
    /// The work did not finish, was not timed, or was never sent.
    Unobserved,
    /// The statistic may be the deadline, which is the same for any slower server.
    TimedOut,
}

/// The work of one run that has no latency.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MissingWork {
    /// The fraction of the planned work.
    pub(crate) ratio: f64,
    /// The number of planned requests, iterations or objects.
    pub(crate) planned: f64,
    /// How much higher the statistic may be, as a fraction of its value. 0 if that is negligible.
    pub(crate) increase: f64,
    pub(crate) kind: MissingKind,
    /// Set if the statistic is only a lower bound.
    pub(crate) reason: Option<Uncertainty>,
}

impl MissingWork {
    /// Combines the latencies that make up one value.
    pub(crate) fn combine(self, other: Self) -> Self {
        Self {
            ratio: self.ratio.max(other.ratio),
            planned: self.planned.max(other.planned),
            increase: self.increase.max(other.increase),
            kind: self.kind.max(other.kind),
            reason: other.reason.or(self.reason),
        }
    }
}

impl<'a> Population<'a> {
    pub(crate) fn from_load(load: &'a Phase, report: &Report) -> Self {
        Self {
            never_sent_ratio: never_sent_ratio(report, &Vec::from_iter(&load.series)),
            ..Self::from_series(&load.overall, &load.overall.response_time, report)
        }
    }

    /// Returns how far the missing work may raise the statistic above `value`, in seconds.
    pub(in crate::threshold) fn missing_work(
        &self,
        statistic: Statistic,
        value: f64,
    ) -> MissingWork {
        let limit = LatencyLimit {
            statistic,
            operator: Operator::AtMost,
            limit: value * (1.0 + NEGLIGIBLE_INCREASE),
        };
        let estimate =
            limit.add_missing_samples(Estimate::exact(value), self, Failures::CountAsSlow, None);
        let kinds = estimate.reasons.iter().map(|reason| match reason {
            Uncertainty::MissingSamples {
                cause: MissingCause::Failed,
                ..
            } => MissingKind::Failed,
            Uncertainty::MissingSamples {
                cause: MissingCause::TimedOut,
                ..
            } => MissingKind::TimedOut,
            _ => MissingKind::Unobserved,
        });
        let finished = self.latencies.times.count.saturating_sub(self.timed_out);
        let missing = MissingWork {
            ratio: 1.0 - self.ratio(finished),
            planned: self.ratio(1).recip(),
            ..MissingWork::default()
        };
        if estimate.upper <= limit.limit {
            return missing;
        }
        MissingWork {
            increase: estimate.upper / value - 1.0,
            kind: kinds.max().unwrap_or_default(),
            reason: estimate.reasons.last().copied(),
            ..missing
        }
    }
}
