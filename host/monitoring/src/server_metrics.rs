//! Server-side metrics of a run, which complement the client's measurements.
//!
//! The inputs are the target and the client's measurements. The outputs are report metrics (`server_…`), a block of the
//! summary, and findings for discrepancies between client and server.
//!
//! ```text
//! observer (a thread that scrapes /metrics) ─┬→ report_metrics
//!                                            └─┐
//! classify → client_requests ──────────────────┴→ discrepancies (findings)
//! ```
//!
//! A scrape is one GET of `/metrics` from every instance. There is one scrape before the first phase and one after the
//! last, and periodic scrapes in between if the user requests them or a threshold needs them. A failed scrape affects only
//! the thresholds on server metrics.

mod client_request_stats;
pub mod prometheus;
mod report_metrics;
pub mod request_labels;
mod scrape_findings;
mod scraper;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub use client_request_stats::ClientRequests;
use kperf_cluster::server_metrics::RequestKey;
use kperf_report as report;
use kperf_results::{
    compare::{FEATURE_GATES_KEY, VERSION_KEY},
    names::{code, metric},
    threshold::ThresholdSpec,
};
pub use report_metrics::build as to_report_metrics;
pub use scraper::{Observations, Observer, ObserverHandle, Point};

pub use self::report_metrics::QUANTILES;
use self::request_labels::SeriesClasses;
use crate::diagnosis::{Breakdown, ClientTotals, Diagnosis, Load, LoadShares, Window};

const MIN_INTERVAL: Duration = Duration::from_millis(100);
const THRESHOLD_INTERVAL: Duration = Duration::from_secs(1);
/// A scrape costs an API server as much CPU time as many requests, and counts towards its CPU per request.
const COMPONENT_INTERVAL: Duration = Duration::from_secs(30);

/// When to scrape the metrics of the API servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerMetrics {
    #[default]
    Off,
    /// Before and after the run, if the server allows it.
    BeforeAndAfter {
        /// Whether the user requested the metrics. If so, missing metrics cause a warning.
        explicit: bool,
    },
    /// Before, after, and at intervals in between.
    Periodic(Duration),
    /// Every second, and more often at first so that a short run has samples too. The scrapes print no progress lines.
    ForThresholds,
    /// The default of a run that observes components, so that their charts can be compared with those of the server.
    WithComponents,
}

impl ServerMetrics {
    /// Adds scrapes during the run if a threshold needs them.
    pub fn for_thresholds(self, thresholds: &[ThresholdSpec]) -> Self {
        let needs_samples = thresholds.iter().any(ThresholdSpec::needs_server_samples);
        match self {
            // Rates over shorter intervals would be noisy.
            Self::BeforeAndAfter { .. } | Self::WithComponents
                if thresholds.iter().any(ThresholdSpec::is_on_server_intervals) =>
            {
                Self::Periodic(THRESHOLD_INTERVAL)
            }
            Self::BeforeAndAfter { .. } | Self::WithComponents if needs_samples => {
                Self::ForThresholds
            }
            _ => self,
        }
    }

    /// Returns the interval between scrapes at `elapsed` after the first scrape.
    pub fn interval(self, elapsed: Duration) -> Option<Duration> {
        match self {
            Self::Off | Self::BeforeAndAfter { .. } => None,
            Self::Periodic(interval) => Some(interval.max(MIN_INTERVAL)),
            Self::ForThresholds => Some(elapsed.clamp(MIN_INTERVAL, THRESHOLD_INTERVAL)),
            Self::WithComponents => Some(elapsed.clamp(COMPONENT_INTERVAL / 2, COMPONENT_INTERVAL)),
        }
    }

    pub fn is_explicit(self) -> bool {
        !matches!(
            self,
            Self::Off | Self::BeforeAndAfter { explicit: false } | Self::WithComponents
        )
    }
}

#[derive(Debug, Default)]
pub struct ServerResults {
    /// Metrics named `server_…`.
    pub metrics: Vec<report::Metric>,
    pub facts: report::Facts,
    /// Findings with codes `server/…`.
    pub findings: Vec<report::Finding>,
    /// The version and the feature gates, as entries of the report's `environment`.
    pub environment: report::Labels,
}

impl ServerResults {
    /// The client's findings stay first: if all requests were rejected, that also explains a rejected scrape.
    pub fn add_to(&self, report: &mut report::Report) {
        let is_imbalance = |finding: &report::Finding| finding.code == code::SERVER_UNEVEN_LOAD;
        let has_uneven_part = report.findings.iter().any(is_imbalance);
        // If each part reached another server, as the steps of a search may, the even shares of the whole run would mislead.
        let hides_shares = has_uneven_part && !self.findings.iter().any(is_imbalance);
        let metrics = (self.metrics.iter())
            .filter(|row| !(hides_shares && row.name == metric::SERVER_LOAD_SHARE));
        let findings =
            (self.findings.iter()).filter(|finding| !(has_uneven_part && is_imbalance(finding)));
        report.metrics.extend(metrics.cloned());
        report.facts.merge(self.facts.clone());
        report.findings.extend(findings.cloned());
        for (key, value) in self.environment.clone() {
            report.environment.entry(key).or_insert(value);
        }
    }
}

/// Adds the breakdown of the whole latency to the report of a load that has no baseline. `sent` has the requests of this load
/// and of all concurrent loads, which share the servers' metrics.
pub fn add_latency_breakdown(
    report: &mut report::Report,
    observations: Option<&Observations>,
    sent: BTreeMap<RequestKey, ClientTotals>,
    classes: &SeriesClasses,
) {
    let window = Window {
        servers: observations
            .map(|observed| observed.changes.clone())
            .unwrap_or_default(),
        failures: observations
            .map(|observed| observed.after.failures.clone())
            .unwrap_or_default(),
        sent,
        is_in_process: observations.is_some_and(|observed| observed.in_process),
    };
    let is_check = run_result::is_check(report);
    let load = Load::new(&report.phases, |series| classes.key(series));
    let breakdown = Breakdown::new(&load, &window, None);
    report.metrics.extend(breakdown.metrics("overall"));
    if is_check {
        report.metrics.extend(breakdown.metrics_by_series());
    }
    report
        .findings
        .extend(Diagnosis::new(&breakdown).instance_findings());
}

/// Converts the scrapes to report metrics, and compares them with the client's measurements where those are available. `load`
/// has the measured phases of all runs.
pub fn results(
    observations: &Observations,
    client_requests: &ClientRequests,
    load: &Load<'_>,
) -> ServerResults {
    let mut findings = scrape_findings::scrape_findings(observations);
    findings.extend(scrape_findings::compare_with_client(
        observations,
        client_requests,
    ));
    let mut metrics = report_metrics::build(observations);
    if let Some(shares) = LoadShares::new(load, &observations.changes) {
        metrics.extend(shares.metrics());
        findings.extend(shares.imbalance_finding());
    }
    ServerResults {
        metrics,
        facts: scrape_findings::scrape_facts(observations, load.count_writes()),
        findings,
        environment: environment(observations),
    }
}

/// If the instances differ, an entry lists the values of all of them.
fn environment(observations: &Observations) -> report::Labels {
    let (mut versions, mut gates) = (BTreeSet::new(), BTreeSet::new());
    for sample in &observations.before.samples {
        versions.extend(sample.gauges.version.split_whitespace());
        gates.extend(sample.gauges.feature_gates.split_terminator(','));
    }
    [(VERSION_KEY, versions), (FEATURE_GATES_KEY, gates)]
        .into_iter()
        .filter(|(_, values)| !values.is_empty())
        .map(|(key, values)| (key.to_owned(), Vec::from_iter(values).join(",")))
        .collect()
}
