//! Tracks the time without values, and decides which statistics it affects.

use kperf_cluster::observe::Quantity;
use kperf_results::lower_bound::AT_LEAST;

use super::recorder::Recorder;

/// Means and sums remain valid with gaps of up to this share of the period.
const MAX_GAP_RATIO: f64 = 0.05;
pub(super) const LATE_BASELINE: &str = "the first scrape was late";

#[derive(Clone, Debug, Default)]
pub(super) struct Gaps {
    /// The length of the failed and late rounds. Counters bridge this time.
    pub(super) unsampled_seconds: f64,
    /// The time between the last reading and the end of former instances, weighted by their share of the instances.
    pub(super) lost_seconds: f64,
    /// When the latest round without a failure ended, in seconds since the start of the period.
    pub(super) last_success: f64,
    pub(super) may_hide_peak: bool,
    /// True if the values at the start or the end are missing, so that counters cannot bridge the gap.
    pub(super) is_at_boundary: bool,
    /// The reason for the latest gap.
    pub(super) reason: Option<String>,
}

impl Gaps {
    /// A pod's usage after its last reading is lost. That time is within the resolution, so it affects no peak.
    pub(super) fn miss_pod_end(&mut self, seconds: f64, pods: usize) {
        self.lost_seconds += seconds.max(0.0) / pods.max(1) as f64;
    }

    pub(super) fn miss_boundary(&mut self, reason: &str) {
        self.is_at_boundary = true;
        self.reason.get_or_insert_with(|| reason.to_owned());
    }

    pub(super) fn are_long(&self, period_seconds: f64) -> bool {
        self.unsampled_seconds + self.lost_seconds > period_seconds * MAX_GAP_RATIO
    }
}

impl Recorder {
    /// True if no two consecutive readings of a kubelet lie within the period.
    pub(super) fn is_too_short(&self) -> bool {
        let mut counters = self
            .instances
            .values()
            .flat_map(|record| record.counters.values());
        self.reads_kubelets()
            && !self.totals.is_empty()
            && counters.all(|counter| counter.inside.is_none())
    }

    /// The bound of a counter or a histogram.
    pub(super) fn sum_bound(&self) -> Option<&'static str> {
        // A pod's cgroup outlives its containers, but a process takes its last counts with it.
        let has_lost_counts = self.restarts > 0 && !self.reads_kubelets();
        // Without the metrics of the process, a restart within a gap goes unnoticed.
        let bridges_gaps =
            self.gaps.lost_seconds == 0.0 && self.totals.contains_key(&Quantity::Cpu);
        self.bound(has_lost_counts || (!bridges_gaps && self.gaps.are_long(self.elapsed)))
    }

    pub(super) fn gauge_mean_bound(&self) -> Option<&'static str> {
        self.bound(self.gaps.are_long(self.elapsed))
    }

    /// A component often stops responding, or is killed, at its peak.
    pub(super) fn peak_bound(&self) -> Option<&'static str> {
        self.bound(self.gaps.may_hide_peak || self.oom_kills > 0)
    }

    fn bound(&self, is_incomplete: bool) -> Option<&'static str> {
        (is_incomplete || self.gaps.is_at_boundary || self.is_too_short()).then_some(AT_LEAST)
    }
}
