//! The API server's own account of the work that a tool has done.

use anyhow::ensure;
use kperf_control_plane::Client;

use super::cases::{Case, Workload};

/// The samples about ConfigMaps in one scrape of `/metrics`.
pub(super) struct Counters(Vec<(String, f64)>);

impl Counters {
    pub(super) fn scrape(client: &Client) -> anyhow::Result<Self> {
        let text = client.get("/metrics")?.error_for_status()?.text;
        let samples = text
            .lines()
            .filter(|line| line.contains(r#"resource="configmaps""#))
            .filter_map(|line| line.rsplit_once(' '))
            .map(|(series, value)| Ok((series.to_owned(), value.parse()?)));
        samples.collect::<anyhow::Result<_>>().map(Self)
    }

    pub(super) fn open_watches(&self) -> f64 {
        self.sum("apiserver_longrunning_requests", &[])
    }

    /// Sums the series of a metric that contain all of `patterns`.
    fn sum(&self, metric: &str, patterns: &[&str]) -> f64 {
        self.0
            .iter()
            .filter(|(series, _)| series.split('{').next() == Some(metric))
            .filter(|(series, _)| patterns.iter().all(|pattern| series.contains(pattern)))
            .map(|(_, value)| value)
            .sum()
    }
}

pub(super) struct Work {
    pub(super) requests: f64,
    /// The size of the created objects and of the responses to reads, after compression.
    pub(super) bytes: f64,
    /// The fraction of the planned requests or watch events, whichever is lower.
    pub(super) completeness: f64,
}

impl Work {
    /// Returns the work of a case between two scrapes, or an error if a request failed.
    pub(super) fn between(before: &Counters, after: &Counters, case: Case) -> anyhow::Result<Self> {
        let increase = |metric: &str, patterns: &[&str]| {
            after.sum(metric, patterns) - before.sum(metric, patterns)
        };
        let planned = case.total as f64;
        let mut work = Self {
            requests: 0.0,
            bytes: increase(
                "apiserver_request_body_size_bytes_sum",
                &[r#"verb="create""#],
            ),
            completeness: f64::INFINITY,
        };
        for verb in case.workload.verbs() {
            let label = format!(r#"verb="{verb}""#);
            let succeeded = increase("apiserver_request_total", &[&label, r#"code="2"#]);
            let failed = increase("apiserver_request_total", &[&label]) - succeeded;
            ensure!(
                succeeded > 0.0 && failed == 0.0,
                "{succeeded} {verb} requests succeeded, and {failed} failed"
            );
            work.requests += succeeded;
            work.bytes += increase("apiserver_response_sizes_sum", &[&label]);
            work.completeness = work.completeness.min(succeeded / planned);
        }
        if let Workload::Watches { updates, .. } = case.workload {
            // Each watch starts with an event for the existing object.
            let planned_events = planned * f64::from(updates + 1);
            let events = increase("apiserver_watch_events_total", &[]);
            work.completeness = work.completeness.min(events / planned_events);
        }
        Ok(work)
    }
}
