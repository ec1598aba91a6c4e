//! Records what the costs of a component need besides its usage: the run's own scrapes, and the component's API requests.

use std::{path::PathBuf, sync::Arc, time::Duration};

use kperf_cluster::observe::Quantity;
use kperf_report::Metric;
use kperf_results::lower_bound::{AT_LEAST, BOUND_LABEL};
use run_result::names::metric;

use super::{
    audit_log::{AuditLog, Requests},
    recorder::Recorder,
    scrapes::{ScrapeRegistry, Scrapes},
};

/// The sources of an observer's costs.
#[derive(Clone, Default)]
pub struct CostSources {
    pub scrapes: ScrapeRegistry,
    /// Whether the results have the scrapes of each component.
    pub reports_scrapes: bool,
    /// A log with the requests of the observer's only component.
    pub audit_log: Option<PathBuf>,
}

/// What has happened since the previous round of a source.
#[derive(Clone, Debug, Default)]
pub(super) struct CostRound {
    /// `None` unless the scrapes are reported.
    scrapes: Option<u64>,
    requests: Requests,
    /// How long the polls of the source were paused.
    pub(super) paused: Duration,
}

/// Belongs to the source that has the CPU time of its component.
#[derive(Default)]
pub(super) struct CostPoller {
    /// With their number at the previous round.
    scrapes: Option<(Arc<Scrapes>, u64)>,
    audit_log: Option<AuditLog>,
}

impl CostPoller {
    pub(super) fn new(sources: &CostSources, scrapes: Option<&Arc<Scrapes>>) -> Self {
        let scrapes = scrapes.filter(|_| sources.reports_scrapes);
        let path = sources.audit_log.as_deref();
        Self {
            scrapes: scrapes.map(|scrapes| (Arc::clone(scrapes), scrapes.count())),
            // Without a log, the benchmark uses the client's own metrics.
            audit_log: path.and_then(|path| AuditLog::open(path).ok()),
        }
    }

    pub(super) fn poll(&mut self, paused: Duration) -> CostRound {
        let scrapes = self.scrapes.as_mut().map(|(scrapes, previous)| {
            let count = scrapes.count();
            count - std::mem::replace(previous, count)
        });
        let requests = self.audit_log.as_mut().map(AuditLog::read);
        CostRound {
            scrapes,
            requests: requests.unwrap_or_default(),
            paused,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct CostRecord {
    scrapes: Option<u64>,
    pub(super) seconds_per_scrape: Option<f64>,
    requests: Requests,
    /// The pause before the latest round, which is no gap.
    pub(super) paused: Duration,
}

impl Recorder {
    /// Must precede [`Self::add`] for the same round.
    pub(super) fn add_costs(&mut self, round: &CostRound) {
        // The baseline has the events before the period.
        if !self.has_baseline() || self.has_round_after_end {
            return;
        }
        let costs = &mut self.costs;
        costs.scrapes = (round.scrapes).map(|added| costs.scrapes.unwrap_or(0) + added);
        costs.requests.merge(&round.requests);
        costs.paused = round.paused;
    }

    /// The part of the CPU time that the run's own scrapes have caused.
    pub(super) fn scrape_cpu_seconds(&self) -> Option<f64> {
        let estimate = self.costs.scrapes? as f64 * self.costs.seconds_per_scrape?;
        Some(estimate.min(self.increase(Quantity::Cpu)?.value))
    }

    pub(super) fn cost_metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        let mut add = |name: &str, value: Option<f64>, unit: &str, labels: &[(&str, &str)]| {
            let component = [("component", self.spec.name.as_str())];
            metrics.extend(value.map(|value| Metric {
                labels: kperf_report::labels(component.iter().chain(labels).copied()),
                ..Metric::new(name, value, unit)
            }));
        };
        let scrapes = self.costs.scrapes.map(|count| count as f64);
        add(metric::COMPONENT_SCRAPES, scrapes, "count", &[]);
        let scrape_cpu = self.scrape_cpu_seconds();
        add(
            metric::COMPONENT_SCRAPE_CPU_TIME,
            scrape_cpu,
            "seconds",
            &[],
        );
        let requests = &self.costs.requests;
        let is_incomplete = requests.is_incomplete || !self.is_finished();
        for (request, totals) in &requests.by_type {
            let code = request.code.to_string();
            let mut labels = vec![
                ("verb", request.verb.as_str()),
                ("resource", request.resource.as_str()),
                ("code", code.as_str()),
            ];
            labels.extend(is_incomplete.then_some((BOUND_LABEL, AT_LEAST)));
            let count = Some(totals.count as f64);
            add(metric::COMPONENT_REQUESTS, count, "requests", &labels);
            let seconds = (!request.is_watch()).then_some(totals.seconds);
            add(metric::COMPONENT_REQUEST_TIME, seconds, "seconds", &labels);
        }
        metrics
    }
}
