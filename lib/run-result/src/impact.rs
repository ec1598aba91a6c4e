//! Reads the impact of an incident on each phase and each load from the metrics of a report.

use std::collections::BTreeMap;

use kperf_report::{Metric, Report};

use crate::{breakdown::is_per_runner, named, names::metric};

const PREFIX: &str = "impact_";

/// The figures of one phase over all its requests, including timeouts and requests that were never sent. Times are in
/// seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impact {
    pub p50: Option<f64>,
    pub p99: Option<f64>,
    pub error_ratio: Option<f64>,
    pub never_sent: u64,
    /// The longest time without a successful response.
    pub max_gap: Option<f64>,
}

impl Impact {
    /// Returns the impact by phase name. Empty for a merged report of several runs, whose percentiles cannot be combined.
    pub fn by_phase(report: &Report) -> BTreeMap<&str, Self> {
        let mut phases: BTreeMap<&str, Self> = BTreeMap::new();
        for metric in &report.metrics {
            let (Some(name), Some(phase)) =
                (metric.name.strip_prefix(PREFIX), metric.label("phase"))
            else {
                continue;
            };
            if is_per_runner(metric) {
                return BTreeMap::new();
            }
            let impact = phases.entry(phase).or_default();
            let value = Some(metric.value).filter(|value| value.is_finite());
            match (name, metric.label("quantile")) {
                ("latency", Some("0.5")) => impact.p50 = value,
                ("latency", Some("0.99")) => impact.p99 = value,
                ("error_ratio", _) => impact.error_ratio = value,
                ("never_sent", _) => impact.never_sent = metric.value as u64,
                ("longest_gap", _) => impact.max_gap = value,
                _ => {}
            }
        }
        phases
    }

    /// Returns true if the impact covers the metric, so that a table of other metrics can omit it.
    pub fn covers(metric: &Metric) -> bool {
        metric.name.starts_with(PREFIX) && metric.label("phase").is_some() && !is_per_runner(metric)
    }
}

/// The impact of an incident on one load.
#[derive(Clone, Copy, Debug)]
pub struct LoadImpact<'a> {
    pub load: &'a str,
    /// The factor by which the median latency grew. Infinite if the load received no responses.
    pub slowdown: f64,
    /// A stall degrades a load even if its median is unchanged.
    pub is_degraded: bool,
    /// In seconds. `None` if the load did not recover.
    pub recovery: Option<f64>,
}

impl<'a> LoadImpact<'a> {
    pub fn from_report(report: &'a Report) -> impl Iterator<Item = Self> {
        named(report, metric::INCIDENT_SLOWDOWN).map(move |slowdown| {
            let load = slowdown.label("load");
            let find = |name| named(report, name).find(|metric| metric.label("load") == load);
            Self {
                load: load.unwrap_or_default(),
                // `min` turns NaN into infinity.
                slowdown: slowdown.value.min(f64::INFINITY),
                is_degraded: find(metric::INCIDENT_DEGRADED)
                    .is_some_and(|metric| metric.value == 1.0),
                recovery: find(metric::INCIDENT_RECOVERY).map(|metric| metric.value),
            }
        })
    }

    pub fn slowdown_text(&self) -> String {
        match self.slowdown.is_finite() {
            true => format!("{:.1}×", self.slowdown),
            false => "no responses".to_owned(),
        }
    }
}
