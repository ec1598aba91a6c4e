//! Warns about thresholds and time limits that are valid, but cannot work as written in this run.

use std::time::Duration;

use kperf_monitoring::server_metrics::{QUANTILES, ServerMetrics};
use kperf_results::{
    descriptor::host_metrics::{self, Source},
    names::metric,
    threshold::ThresholdSpec,
};
use kperf_run::job::Job;

use super::PlannedLoad;
use crate::load::phases::PreparedPhase;

/// Returns the warnings that apply to every kind of run.
pub fn threshold_warnings(job: &Job, measures_round_trip: bool) -> Vec<String> {
    let mut warnings = Vec::new();
    for threshold in &job.thresholds {
        warnings.extend(threshold.ratio_warning());
        warnings.extend(window_warning(threshold, job.load.interval));
        // A Prometheus query can have any name and labels.
        if job.prometheus.is_none() {
            warnings.extend(server_metric_warning(threshold, job.server));
            if threshold.is_on(metric::ROUND_TRIP) && !measures_round_trip {
                let expression = threshold.expression();
                warnings.push(format!("threshold `{expression}` cannot be evaluated: only `kperf-host check` measures the round trip"));
            }
        }
    }
    warnings
}

/// A window that is shorter than one interval is an error instead.
fn window_warning(threshold: &ThresholdSpec, interval: Duration) -> Option<String> {
    let window = threshold
        .options()
        .window
        .filter(|window| *window > interval)?;
    (!window.as_nanos().is_multiple_of(interval.as_nanos())).then(|| format!(
        "threshold `{}`: the window is rounded to whole intervals of {}; make it a multiple of --interval",
        threshold.expression(),
        kperf_text::seconds(interval.as_secs_f64())
    ))
}

/// Returns a warning about a threshold on a metric of the API server that this run cannot have.
fn server_metric_warning(threshold: &ThresholdSpec, scrapes: ServerMetrics) -> Option<String> {
    threshold
        .metric_name()
        .filter(|name| host_metrics::has(Source::Server, name))?;
    let quantiles = [&QUANTILES.map(|(_, label)| label)[..], &["mean"]].concat();
    let reason = if scrapes == ServerMetrics::Off {
        "--server-metrics is off".to_owned()
    } else if threshold
        .label("quantile")
        .is_some_and(|label| !label.is_empty() && !quantiles.contains(&label))
    {
        format!("the server's quantiles are {}", quantiles.join(", "))
    } else if threshold.label("verb")?.contains(char::is_lowercase) {
        "the server's verbs are in upper case, such as GET".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "threshold `{}` cannot be evaluated: {reason}",
        threshold.expression()
    ))
}

impl PlannedLoad<'_> {
    #[must_use]
    pub fn warnings(&self, job: &Job) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.timeout_warning(job));
        for threshold in &job.thresholds {
            let duration = self.duration(threshold.load());
            warnings.extend(duration.and_then(|duration| threshold.late_abort_warning(duration)));
            warnings.extend(self.no_samples_warning(threshold));
        }
        warnings
    }

    fn timeout_warning(&self, job: &Job) -> Option<String> {
        let duration = self.duration(None)?;
        (job.timeout? < duration).then(|| format!(
            "--timeout interrupts the load before its duration of {}; the timeout of a request is --deadline",
            kperf_text::seconds(duration.as_secs_f64())
        ))
    }

    fn no_samples_warning(&self, threshold: &ThresholdSpec) -> Option<String> {
        if !self.phases.iter().all(PreparedPhase::is_predictable) {
            return None;
        }
        let entries = self.phases.iter().flat_map(|phase| &phase.generators);
        let mut hints = entries.map(|entry| &entry.object_hints);
        let reason =
            if threshold.is_on(metric::WATCH_DELIVERY) && !hints.any(|hints| hints.has_watch) {
                "the load holds no watch"
            } else if threshold.metric_name()?.starts_with("status_2")
                && !hints.any(|hints| hints.expects_statuses)
            {
                "only requests with `expect` count their statuses; use `succeeded`"
            } else {
                return None;
            };
        Some(format!(
            "threshold `{}` cannot be evaluated: {reason}",
            threshold.expression()
        ))
    }

    /// The duration of one load or of all. `None` if a load has only a `total`.
    fn duration(&self, load: Option<&str>) -> Option<Duration> {
        self.phases
            .iter()
            .filter(|phase| load.is_none_or(|load| load == phase.config.name))
            .try_fold(Duration::ZERO, |total, phase| {
                let duration = phase.config.duration?;
                let is_concurrent = phase.own_connections.is_some();
                Some(if is_concurrent {
                    total.max(duration)
                } else {
                    total.saturating_add(duration)
                })
            })
    }
}
