//! The options that evaluate a threshold during a load (`over` and `abort`), and the thresholds that support them.

use std::{fmt, time::Duration};

use kperf_formats::go_duration;
use kperf_report::Labels;

use super::{
    Operator, Statistic, Subject, ThresholdSpec, Unit,
    load_metric_names::{is_series_counter, is_workflow_result},
    selector::names_match,
};
use crate::{descriptor::host_metrics::Kind, names::metric};

/// `Display` writes the options as the suffix of an expression, such as ` over 30s abort after 1m`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The threshold must hold in every sliding window of this length.
    pub window: Option<Duration>,
    /// A failure aborts the load once the load has run for this long.
    pub abort_after: Option<Duration>,
}

impl Options {
    /// True if the threshold is evaluated only once, on the whole run.
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

impl fmt::Display for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(window) = self.window {
            write!(formatter, " over {}", format_duration(window))?;
        }
        match self.abort_after {
            Some(Duration::ZERO) => write!(formatter, " abort"),
            Some(delay) => write!(formatter, " abort after {}", format_duration(delay)),
            None => Ok(()),
        }
    }
}

/// Formats a duration exactly, without trailing zero terms: `5m` instead of `5m0s`.
fn format_duration(duration: Duration) -> String {
    let text = go_duration::format(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
    match text.strip_suffix("h0m0s") {
        Some(hours) => format!("{hours}h"),
        None => text.replace("m0s", "m"),
    }
}

impl ThresholdSpec {
    pub fn options(&self) -> Options {
        self.options
    }

    pub fn can_abort(&self) -> bool {
        self.options().abort_after.is_some()
    }

    /// True if the threshold is on a distribution that only a benchmark can have, such as `create_to_ready`.
    pub fn is_on_objects(&self) -> bool {
        self.has_statistic() && self.unknown_load_metric().is_some()
    }

    /// True if the threshold applies to this distribution of objects, which belong to no load.
    pub(super) fn selects_objects(&self, name: &str, labels: &Labels) -> bool {
        self.is_on_objects()
            && self.load.is_none()
            && self.is_on(name)
            && self.selector().has_labels(labels)
    }

    /// Returns the window of the threshold, if it applies to this distribution of objects.
    pub(super) fn object_window(&self, name: &str, labels: &Labels) -> Option<Duration> {
        (self.options.window).filter(|_| self.selects_objects(name, labels))
    }

    /// Returns the reason why the threshold cannot be evaluated on results that come from no load.
    pub fn no_load_problem(&self) -> Option<&'static str> {
        (self.is_preset || self.load.is_some() || !self.options.is_empty()).then_some(
            "presets, `over`, `abort` and `in` need a load on an API server; remove them",
        )
    }

    /// Returns the reason why the threshold does not support its options.
    pub(super) fn options_problem(&self) -> Option<&'static str> {
        if self.options.is_empty() {
            return None;
        }
        if self.is_on_components() && self.component_problem().is_none() {
            return self.component_options_problem();
        }
        if self.is_on_objects() {
            let is_supported =
                self.is_latency() && self.is_upper_bound() && self.statistic != Statistic::Min;
            return (!is_supported).then_some(
                "loads do not have this metric, and the distributions of a benchmark support a window or an abort only for \
                 an upper limit on a percentile, `mean` or `max`",
            );
        }
        let is_in_intervals = match self.metric_name() {
            None => true,
            Some(_) if self.has_statistic() => {
                (self.is_on(metric::WORKFLOW) || self.is_on(metric::API_CALL_LATENCY))
                    && self.statistic != Statistic::Missing
            }
            Some(name) => {
                self.is_rate()
                    || is_series_counter(name)
                    || is_workflow_result(name)
                    || self.is_kind(Kind::IntervalCounter)
            }
        };
        if !is_in_intervals {
            return Some(
                "this metric is not available during a run, so it supports neither a window nor an abort; both work \
                 with `response`, `service`, `errors`, `achieved_rate`, request counters and workflows, and an abort \
                 also works with the `max` of a component",
            );
        }
        let is_lower_bound = matches!(self.operator, Operator::AtLeast | Operator::Above);
        (self.is_count() && is_lower_bound && self.options.window.is_none()).then_some(
            "a lower bound on a count is decided only at the end of the run, so it cannot abort the run; add a window",
        )
    }

    /// Returns the reason why the threshold cannot be evaluated on reports that are merged after their runs.
    pub fn merged_reports_problem(&self) -> Option<&'static str> {
        if self.can_abort() {
            return Some(
                "thresholds on stored reports are evaluated after the load, so they cannot abort it; \
                 remove the abort",
            );
        }
        self.stored_window_problem()
    }

    /// Explains why the window of the threshold cannot be evaluated on stored intervals.
    pub(crate) fn stored_window_problem(&self) -> Option<&'static str> {
        let needs_full_intervals = self.is_latency()
            || matches!(self.subject, Subject::Latency(..))
            || self.metric_name().is_some_and(is_workflow_result);
        (self.options.window.is_some() && (needs_full_intervals || self.needs_api_calls())).then_some(
            "the intervals of stored reports have no latency histograms and no workflows, so a \
             window works only with `errors`, `achieved_rate` and request counters; remove the window",
        )
    }

    /// Returns a warning if the threshold cannot abort a load that lasts for `length`.
    pub fn late_abort_warning(&self, length: Duration) -> Option<String> {
        let delay = self.options.abort_after?;
        // A count or a maximum can fail in a partial window.
        let window = self
            .options
            .window
            .filter(|_| !self.is_irreversible(f64::INFINITY));
        let earliest = delay.max(window.unwrap_or_default());
        let cause = if earliest == delay { "delay" } else { "window" };
        (earliest > length).then(|| format!(
            "the threshold `{}` cannot abort the load, which lasts only {}; shorten the {cause}",
            kperf_text::line(&self.expression), kperf_text::seconds(length.as_secs_f64())
        ))
    }

    /// Returns a warning if the limit of an error ratio seems to lack its percent sign.
    pub fn ratio_warning(&self) -> Option<String> {
        let is_lenient = self.is_upper_bound() && self.limit >= 1.0;
        let effect = if self.operator.holds(1.0, self.limit) {
            "can never fail"
        } else {
            "fails only if every request fails"
        };
        (self.is_error_ratio() && self.unit == Unit::Plain && is_lenient).then(|| {
            format!(
                "the threshold `{}` {effect}, because a ratio is at most 1; did you mean `{}%`?",
                kperf_text::line(&self.expression),
                self.limit
            )
        })
    }

    pub fn is_on(&self, metric: &str) -> bool {
        self.metric_name()
            .is_some_and(|name| names_match(name, metric))
    }

    pub(super) fn is_rate(&self) -> bool {
        self.is_kind(Kind::Rate)
    }

    pub(super) fn is_min_throughput(&self) -> bool {
        self.is_on(metric::REQUEST_THROUGHPUT) && !self.is_upper_bound()
    }

    pub(super) fn is_latency(&self) -> bool {
        matches!(
            self.statistic,
            Statistic::Quantile(_) | Statistic::Min | Statistic::Max | Statistic::Mean
        )
    }

    pub(super) fn is_error_ratio(&self) -> bool {
        self.statistic == Statistic::Ratio || self.is_on(metric::WORKFLOW_ERROR_RATIO)
    }

    /// Valid only for the metrics that intervals have.
    pub(super) fn is_count(&self) -> bool {
        !self.is_latency() && !self.is_error_ratio() && !self.is_rate()
    }

    pub(super) fn is_on_errors(&self) -> bool {
        matches!(self.subject, Subject::Errors(_)) || self.is_on("failed")
    }

    pub fn is_upper_bound(&self) -> bool {
        self.operator.is_upper_bound(self.limit)
    }

    /// True if a high enough value fails the threshold. Only such a threshold limits the failures that it counts.
    pub(super) fn has_maximum(&self) -> bool {
        !self.operator.holds(f64::INFINITY, self.limit) && self.limit.is_finite()
    }
}
