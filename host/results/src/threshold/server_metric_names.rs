//! Classifies the thresholds on server-side metrics.

use super::ThresholdSpec;
use crate::{descriptor::host_metrics::Kind, names::metric};

impl ThresholdSpec {
    pub(super) fn is_on_server_latency(&self) -> bool {
        self.is_kind(Kind::ServerLatency)
    }

    /// True if the threshold needs scrapes of the API servers during the run.
    pub fn needs_server_samples(&self) -> bool {
        let mut labels = self.selector().labels.iter();
        let includes_peak = labels.all(|(key, value)| key != "when" || value == "max");
        self.is_on(metric::SERVER_MEMORY) && includes_peak || self.is_on_server_intervals()
    }

    /// True if the threshold applies to each interval between two scrapes.
    pub fn is_on_server_intervals(&self) -> bool {
        let name = self.metric_name().unwrap_or_default();
        name.replace('-', "_").starts_with("server_interval_")
    }
}
