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
//! last, and periodic scrapes in between if the user requests them. Neither a scrape nor its failure changes the result
//! of a run.

pub mod classify;
mod disagree;
mod measures;
mod observe;
pub mod prometheus;
mod sent;

use std::time::Duration;

use kperf_cluster::server_metrics::Changes;
use kperf_report::{self as report, Severity};

pub use observe::{Observed, Observer, Point};
pub use sent::Sent;

/// When to scrape the metrics of the API servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerMetrics {
    #[default]
    Off,
    /// Before and after the run, if the server allows it.
    Ends {
        /// Whether the user requested the metrics. If so, missing metrics cause a warning.
        asked: bool,
    },
    /// Before, after, and at intervals in between.
    Every(Duration),
}

impl ServerMetrics {
    pub(crate) fn asked(self) -> bool {
        !matches!(self, Self::Off | Self::Ends { asked: false })
    }
}

#[derive(Debug, Default)]
pub struct ServerResults {
    /// Metrics named `server_…`.
    pub metrics: Vec<report::Metric>,
    /// Findings with codes `server/…`.
    pub findings: Vec<report::Finding>,
}

/// Converts the scrapes to report metrics, and compares them with the client's measurements where those are available.
pub fn results(observed: &Observed, sent: &Sent) -> ServerResults {
    let mut findings = disagree::of_looks(observed);
    findings.extend(disagree::of_loads(observed, sent));
    ServerResults {
        metrics: measures::metrics(observed),
        findings,
    }
}

/// Converts the changes between two scrapes to report metrics.
pub(crate) fn metrics(changes: Changes) -> Vec<report::Metric> {
    measures::metrics(&Observed {
        changes,
        // Omits memory metrics, which may describe this process.
        in_process: true,
        ..Observed::default()
    })
}

fn finding(severity: Severity, code: &str, message: String) -> report::Finding {
    report::Finding::with_severity(severity, &format!("server/{code}"), message)
}
