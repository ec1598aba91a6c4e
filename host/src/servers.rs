//! The API servers' side of a run, beside the client's.
//!
//! Input: the target, and the client's measurements. Output: metrics of the report (`server_…`), a block of the
//! summary, and findings where the two sides disagree.
//!
//! ```text
//! observe (a thread: scrapes before, at intervals if asked, after) → measures (metrics of the report)
//! classify → sent (the client's requests, in the server's words) ───┬→ disagree (findings)
//!                                                         observe ─┘
//! ```
//!
//! A scrape is one GET of `/metrics` from every instance. Unless the user wants intervals, there is one before the
//! first phase and one after the last. No scrape, and no failure of one, changes how a run ends.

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

/// When API servers are asked for their own numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerMetrics {
    #[default]
    Off,
    /// Before and after the run, if the server allows it.
    Ends {
        /// True if the user asked for it: then missing numbers are a warning.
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
    /// Called `server_…`.
    pub metrics: Vec<report::Metric>,
    /// With codes `server/…`.
    pub findings: Vec<report::Finding>,
}

/// Makes metrics of the server's numbers, and compares them with the client's as far as those are known.
pub fn results(observed: &Observed, sent: &Sent) -> ServerResults {
    let mut findings = disagree::of_looks(observed);
    findings.extend(disagree::of_loads(observed, sent));
    ServerResults {
        metrics: measures::metrics(observed),
        findings,
    }
}

/// The servers' work between two scrapes, as metrics of the report.
pub(crate) fn metrics(changes: Changes) -> Vec<report::Metric> {
    measures::metrics(&Observed {
        changes,
        // Leaves out memory, which may be that of this process.
        in_process: true,
        ..Observed::default()
    })
}

fn finding(severity: Severity, code: &str, message: String) -> report::Finding {
    report::Finding::with_severity(severity, &format!("server/{code}"), message)
}
