//! The result of comparing one metric, and the reasons why it can be inconclusive.

use std::fmt;

use super::samples::LAG_REMEDY;
use crate::estimate::Uncertainty;

/// Ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Every run before the change has the metric, and no run after it does.
    Missing,
    /// Significantly worse, by more than the tolerance.
    Regression,
    /// Like a regression, but in an informational row.
    Increase,
    /// Inconclusive: the cause could explain or hide a regression.
    Masked(Cause),
    /// Inconclusive: a regression only if both sides vary equally. Contains an estimate of the additional runs, like
    /// `Inconclusive`.
    Unconfirmed(Option<usize>),
    /// Inconclusive: the runs show no regression, but the cause prevents equivalence or an improvement.
    Widened(Cause),
    /// The variance between runs is too high. Contains an estimate of the additional runs needed on each side; `None`
    /// if more than 100 would be needed in total.
    Inconclusive(Option<usize>),
    /// Inconclusive: the metric shows no regression, but too few runs are valid to rely on that.
    TooFewRuns,
    /// Significantly better.
    Improvement,
    /// The confidence interval lies within the tolerance, or within 5 % if there is no tolerance.
    Equivalent,
}

/// A reason other than noise why a metric is inconclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Most of the work failed in some runs after the change.
    Outage,
    /// The other runs show a regression.
    Outliers,
    /// Only the newest run of a history shows a regression.
    NewestRun,
    SendLag,
    StreamWait,
    MissingSamples,
    SearchRange,
    /// The latency is the difference of two timestamps in whole seconds.
    WholeSeconds,
    /// The latency starts at a watch event that arrived late.
    LateFirstEvent,
    /// The scrapes also cover time before and after the work.
    IdleTime,
    /// A benchmark has computed the value, with an unknown resolution.
    Resolution,
    /// Some runs have only a bound, such as a peak that they did not sample.
    Sampling,
    /// The received bytes of some runs include error responses.
    ErrorResponses,
}

impl Verdict {
    pub fn is_inconclusive(self) -> bool {
        self.prevents_pass()
            || matches!(
                self,
                Self::Widened(_) | Self::Inconclusive(_) | Self::TooFewRuns
            )
    }

    pub(super) fn cause(self) -> Option<Cause> {
        match self {
            Self::Masked(cause) | Self::Widened(cause) => Some(cause),
            _ => None,
        }
    }

    /// True if the runs show signs of a regression that they cannot confirm.
    pub(super) fn prevents_pass(self) -> bool {
        matches!(self, Self::Masked(_) | Self::Unconfirmed(_))
    }

    /// The value of the `verdict` label in reports. Programs read these values, so they must not change.
    pub(super) fn as_label(self) -> &'static str {
        match self {
            Self::Missing => "gone",
            Self::Regression => "worse",
            Self::Increase => "higher",
            Self::Masked(_)
            | Self::Unconfirmed(_)
            | Self::Widened(_)
            | Self::Inconclusive(_)
            | Self::TooFewRuns => "cannot tell",
            Self::Improvement => "better",
            Self::Equivalent => "same",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("missing"),
            Self::Regression => f.write_str("regression"),
            Self::Increase => f.write_str("increase (informational)"),
            Self::Widened(Cause::SendLag) => {
                f.write_str("inconclusive: send lag widens the interval, needs a free CPU")
            }
            Self::Masked(Cause::SendLag) => {
                f.write_str("inconclusive: send lag too high, needs a free CPU")
            }
            Self::Masked(cause) | Self::Widened(cause) => write!(f, "inconclusive: {cause}"),
            Self::TooFewRuns => f.write_str("inconclusive: too few valid runs"),
            Self::Improvement => f.write_str("improvement"),
            Self::Equivalent => f.write_str("equivalent"),
            Self::Unconfirmed(_) => f.write_str("inconclusive: likely regression, needs more runs"),
            Self::Inconclusive(None) => {
                f.write_str("inconclusive: variance too high, needs longer runs")
            }
            Self::Inconclusive(Some(runs)) => {
                let runs = kperf_text::count(*runs, "more run");
                write!(f, "inconclusive: needs about {runs} per side")
            }
        }
    }
}

impl Cause {
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Outage | Self::ErrorResponses => "fix the errors",
            Self::Outliers => "check what disturbed the outliers, and repeat these runs",
            Self::NewestRun => "add one more run",
            Self::SendLag => LAG_REMEDY,
            Self::StreamWait => Uncertainty::StreamWait.remedy(),
            Self::MissingSamples => "fix the errors, or allow more time for the work to finish",
            Self::SearchRange => "let every search reach the server's limit, or lower --precision",
            Self::WholeSeconds => "measure a latency between watch events",
            Self::LateFirstEvent => Uncertainty::LateFirstEvent.remedy_without_limit(),
            Self::IdleTime => Uncertainty::IdleTime.remedy_without_limit(),
            Self::Resolution => "gate on the metric with a column of a table",
            Self::Sampling => "sample all runs alike, and fix any restarts and failed scrapes",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Outage => "most of the work failed in some runs",
            Self::Outliers => "outliers hide a likely regression",
            Self::NewestRun => "the newest run is significantly worse",
            Self::SendLag => "the send lag is too high",
            Self::StreamWait => "requests waited for an HTTP/2 stream",
            Self::MissingSamples => "failed or unfinished work has no latency",
            Self::SearchRange => "the searches found only wide ranges",
            Self::WholeSeconds => "the timestamps have only whole seconds",
            Self::LateFirstEvent => "the first watch events of the objects were late",
            Self::IdleTime => "the scrapes include idle time",
            Self::Resolution => "only a large change of a benchmark's own metric counts",
            Self::Sampling => "some runs have only a bound, after gaps or restarts",
            Self::ErrorResponses => "the size includes the responses to failed requests",
        })
    }
}
