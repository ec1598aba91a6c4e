//! Counts the failures of the requests that a threshold on a server-side latency selects.
//!
//! The server's counts include expected statuses and background traffic, so the run's own series take precedence.

use kperf_report::{Report, Series};
use run_result::{named, rates::measured};

use super::ThresholdSpec;
use crate::{
    names::metric,
    series_class::{StoredClasses, canonical_verb},
};

impl ThresholdSpec {
    /// The error ratio of the requests with the threshold's `verb` and `resource`, or else of all requests.
    pub(super) fn selected_error_ratio(&self, report: &Report) -> f64 {
        let label = |name: &str| {
            let found = self.selector().labels.iter().find(|(key, _)| key == name);
            found.map(|(_, value)| value.as_str())
        };
        let (verb, resource) = (label("verb"), label("resource"));
        if !self.is_on(metric::SERVER_LATENCY)
            || verb.or(resource).is_none()
            || report.series.is_empty()
        {
            return error_ratio(&[&report.overall], |series| series.failed);
        }
        let (mut selected, mut unclassified) = (Vec::new(), Vec::new());
        let classes = StoredClasses::from_report(report);
        for series in measured::series(report) {
            let Some(class) = classes.request_type(&series.name) else {
                unclassified.push(series);
                continue;
            };
            if verb.is_none_or(|verb| class.verb == canonical_verb(verb))
                && resource.is_none_or(|resource| class.resource == resource)
            {
                selected.push(series);
            }
        }
        error_ratio(&selected, |series| series.failed)
            .max(error_ratio(&unclassified, failures_without_status))
            .max(self.scraped_error_ratio(&unclassified, report))
    }

    /// For series without a class, such as those with several request types. A status that the server
    /// counted is a failure only as often as these series failed with it.
    fn scraped_error_ratio(&self, unclassified: &[&Series], report: &Report) -> f64 {
        let mut selector = self.selector().clone();
        selector
            .labels
            .retain(|(key, _)| key == "verb" || key == "resource");
        let selected = |name| named(report, name).filter(|row| selector.has_labels(&row.labels));
        let total: f64 = selected(metric::SERVER_REQUESTS.as_str())
            .map(|row| row.value)
            .sum();
        let failures = selected(metric::SERVER_REQUESTS_FAILED.as_str()).map(|row| {
            let class = format!("http/{}", row.label("code").unwrap_or_default());
            let counts = unclassified
                .iter()
                .filter_map(|series| series.errors.get(&class));
            row.value.min(counts.map(|count| *count as f64).sum())
        });
        failures.sum::<f64>() / total.max(1.0)
    }
}

fn error_ratio(series: &[&Series], failures: fn(&Series) -> u64) -> f64 {
    let sent: f64 = series.iter().map(|series| series.sent as f64).sum();
    let failed: f64 = series.iter().map(|series| failures(series) as f64).sum();
    failed / sent.max(1.0)
}

/// The server's counts do not show timeouts and connection errors, so these may belong to any request type.
fn failures_without_status(series: &Series) -> u64 {
    let errors = series.errors.iter();
    errors
        .filter(|(class, _)| !class.starts_with("http/"))
        .map(|(_, count)| *count)
        .fold(0, u64::saturating_add)
}
