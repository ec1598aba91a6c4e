//! The stages of a request that the API server times separately. They are details of the component `apiserver`.
//!
//! Their metrics have no resource label, so the time of a stage is an estimate. They do not show which requests are audited
//! either. A blocking audit webhook can therefore take the blame for the network time of requests that its policy excludes,
//! and a slow audit log counts as `network` if the policy omits `RequestReceived`.

use kperf_cluster::server_metrics::{Buckets, Counters};
use kperf_formats::latency_component::Component;
use kperf_report::{Metric, labels};
use kperf_results::names::metric;

use super::component_times::Times;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Authentication,
    Authorization,
    Audit,
    AdmissionPolicies,
}

pub type StageTimes = Times<Stage>;

impl Stage {
    /// Returns the filters and admission controllers that belong to a stage, with their durations.
    pub(super) fn timers(counters: &Counters) -> impl Iterator<Item = (Self, &Buckets)> {
        counters.stages.iter().filter_map(|(name, calls)| {
            let stage = match &**name {
                "authentication" => Self::Authentication,
                // Impersonation calls the authorizer too.
                "authorization" | "impersonation" | "constrainedimpersonation" => {
                    Self::Authorization
                }
                "audit" => Self::Audit,
                "MutatingAdmissionPolicy" | "ValidatingAdmissionPolicy" => Self::AdmissionPolicies,
                _ => return None,
            };
            Some((stage, calls))
        })
    }

    /// Returns the seconds that all requests spent in the stage, within the server's timer.
    pub(super) fn seconds(self, counters: &Counters) -> f64 {
        let timers = Self::timers(counters).filter(|(stage, _)| *stage == self);
        timers.map(|(_, calls)| calls.sum()).sum()
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Authentication => "authentication",
            Self::Authorization => "authorization",
            Self::Audit => "audit",
            Self::AdmissionPolicies => "admission policies",
        }
    }
}

impl StageTimes {
    pub fn metrics(&self, load: &str) -> impl Iterator<Item = Metric> {
        self.iter().map(move |(stage, seconds)| Metric {
            labels: labels([
                ("load", load),
                ("component", Component::ApiServer.as_str()),
                ("detail", &stage.title().replace(' ', "_")),
            ]),
            ..Metric::new(metric::ADDED_LATENCY_DETAIL, seconds, "seconds")
        })
    }
}

/// Returns the longest mean time for which a blocking audit backend can have held each of `requests` responses. The
/// server writes the event `ResponseComplete` after its timer has stopped, but before it ends the response.
pub(super) fn max_audit_delay(counters: &Counters, requests: f64) -> f64 {
    if counters.audit_events == 0.0 {
        return 0.0;
    }
    // The filter times the event `RequestReceived`, which takes as long, unless the audit policy omits it.
    let first_event = counters.stages.get("audit").and_then(Buckets::mean);
    // A blocking webhook receives one POST for each event. The other webhooks have timers of their own.
    let posts = counters.outgoing_posts.values();
    let filters = [Stage::Authentication, Stage::Authorization, Stage::Audit];
    let timed = filters.map(|stage| stage.seconds(counters)).into_iter();
    let timed = timed.chain(counters.webhooks.values().map(Buckets::sum));
    let untimed = posts.clone().map(Buckets::sum).sum::<f64>() - timed.sum::<f64>();
    // A destination with at least half as many POSTs as there were events may be the audit webhook.
    let sinks = posts.filter(|calls| calls.count() >= counters.audit_events / 2.0);
    let call = sinks.filter_map(Buckets::mean).fold(0.0, f64::max);
    call.min(untimed / requests).max(first_event.unwrap_or(0.0))
}
