//! Tracks the time without values, and decides which statistics it affects.
//!
//! A *round* scrapes all instances of an observed component, such as its pods. The values come from kubelets, from
//! `metrics.k8s.io`, or from the component itself. The *baseline* is the first reading, and the *work* is the measured load
//! or benchmark. An affected statistic gets a *bound*: a label which says that the true value may be higher, lower or either.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::observe::Quantity;
use kperf_results::lower_bound::{AT_LEAST, AT_MOST, PARTIAL};

use super::recorder::{MAX_DELAY_SECONDS, Recorder};

/// Means and sums remain valid with gaps of up to this share of the period.
pub(super) const MAX_GAP_RATIO: f64 = 0.05;
/// The first and the last scrape may be this far from the start and the end of the work, however short the period is.
pub(super) const MAX_SKEW_SECONDS: f64 = 0.5;
pub(super) const LATE_BASELINE: &str = "the first scrape was late";

#[derive(Clone, Debug, Default)]
pub(super) struct Gaps {
    /// The length of the failed and late rounds. Counters bridge this time.
    pub(super) unsampled_seconds: f64,
    /// The time between the last reading and the end of former instances, weighted by their share of the instances.
    pub(super) lost_seconds: f64,
    /// When the latest round without a failure ended, in seconds since the start of the period.
    pub(super) last_success: f64,
    /// True if a peak may lie in a gap, or after the last reading of a pod.
    pub(super) may_hide_peak: bool,
    /// True if a pod ended before another had its first reading, so that no sum includes both.
    pub(super) may_hide_overlap: bool,
    /// The quantities that a successful scrape lacked.
    pub(super) missing: BTreeSet<Quantity>,
    /// The maximum time by which the timestamp of a quantity preceded its scrape.
    max_age: BTreeMap<Quantity, f64>,
    /// The time from the start of the work to the baseline. Negative if the baseline was earlier.
    pub(super) start_skew: f64,
    /// The time from the end of the work to the last reading of an endpoint.
    pub(super) end_skew: f64,
    /// True if the values at the start or the end are missing, so that counters cannot bridge the gap.
    pub(super) is_at_boundary: bool,
    /// The reason for the latest gap.
    pub(super) reason: Option<String>,
}

impl Gaps {
    /// A pod's usage after its last reading is lost. That time is within the resolution, so it affects only a rising peak.
    pub(super) fn miss_pod_end(&mut self, seconds: f64, pods: usize) {
        self.lost_seconds += seconds.max(0.0) / pods.max(1) as f64;
    }

    pub(super) fn track_age(&mut self, quantity: Quantity, seconds: f64) {
        let max_age = self.max_age.entry(quantity).or_default();
        *max_age = max_age.max(seconds);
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

    fn max_skew(&self) -> f64 {
        MAX_SKEW_SECONDS.max(self.elapsed * MAX_GAP_RATIO)
    }

    /// True if an endpoint serves cached values of the quantity, so that the last scrape misses the end of the work.
    pub(super) fn is_stale(&self, quantity: &Quantity) -> bool {
        self.gaps
            .max_age
            .get(quantity)
            .is_some_and(|age| *age > self.max_skew())
    }

    /// True if the cached values are so old that a gauge may have peaked since.
    fn misses_end(&self, quantity: Quantity) -> bool {
        self.is_stale(&quantity) && self.gaps.max_age[&quantity] > MAX_DELAY_SECONDS
    }

    /// True if the baseline was taken too long after the start of the work.
    pub(super) fn misses_start(&self) -> bool {
        self.gaps.start_skew > self.max_skew()
    }

    /// True if the baseline was too early, or the last reading too late.
    pub(super) fn covers_extra_time(&self) -> bool {
        self.gaps.end_skew.max(-self.gaps.start_skew) > self.max_skew()
    }

    /// True if a counter may include a significant increase from before the start or after the end.
    fn includes_increase_outside_work(&self, quantity: Quantity) -> bool {
        self.increase(quantity)
            .is_some_and(|increase| increase.has_excess)
    }

    /// True if readings that every statistic of the quantity needs are absent.
    fn lacks_readings(&self, quantity: Quantity) -> bool {
        self.gaps.is_at_boundary || self.is_too_short() || self.gaps.missing.contains(&quantity)
    }

    /// The CPU time stands for all metrics of the process itself, which reveal its restarts.
    fn has_process_metrics(&self) -> bool {
        self.totals.contains_key(&Quantity::Cpu)
    }

    /// A pod's cgroup outlives its containers, but a process takes its last counts with it.
    fn has_lost_process(&self) -> bool {
        self.restarts > 0 && !self.reads_kubelets()
    }

    /// True if the counters include the increase during the gaps. Without the metrics of the process, a restart within a gap
    /// goes unnoticed.
    fn counters_bridge_gaps(&self) -> bool {
        self.gaps.lost_seconds == 0.0 && self.has_process_metrics()
    }

    /// Without the metrics of the process, only a counter that was reset or has disappeared hints at a restart.
    pub(super) fn may_hide_restart(&self) -> bool {
        let totals = (self.gaps.missing.iter()).filter_map(|quantity| self.totals.get(quantity));
        let mut counters = totals.filter(|total| total.is_counter || total.histogram.is_some());
        !self.has_process_metrics() && counters.next().is_some()
    }

    fn count_may_be_too_low(&self, quantity: Quantity) -> bool {
        self.lacks_readings(quantity)
            || self.misses_start()
            || self.has_lost_process()
            || (self.gaps.are_long(self.elapsed) && !self.counters_bridge_gaps())
            || self.is_stale(&quantity)
    }

    fn count_may_be_too_high(&self, quantity: Quantity) -> bool {
        self.covers_extra_time() || self.includes_increase_outside_work(quantity)
    }

    /// True if the readings cover another time than the work, so that a rate may be wrong in either direction.
    fn covers_other_period(&self, quantity: Quantity) -> bool {
        self.lacks_readings(quantity) || self.misses_start() || self.covers_extra_time()
    }

    fn gauge_mean_is_partial(&self, quantity: Quantity) -> bool {
        self.lacks_readings(quantity)
            || self.misses_start()
            || self.misses_end(quantity)
            || self.gaps.are_long(self.elapsed)
    }

    fn instance_peak_may_be_too_low(&self, quantity: Quantity) -> bool {
        // If the source reports its own peak memory, a gap cannot hide that peak.
        let is_sampled = self.has_sampled_peak || quantity != Quantity::Memory;
        // A component often stops responding, or is killed, at its peak. An endpoint does not report why its process ended.
        let may_have_died_at_peak = self.oom_kills > 0 || self.has_lost_process();
        let is_from_metrics_api = self.metrics_api_window.is_some();
        let may_precede_baseline = self.gaps.start_skew > MAX_DELAY_SECONDS;
        self.lacks_readings(quantity)
            || self.misses_end(quantity)
            || (self.gaps.may_hide_peak && is_sampled)
            || may_have_died_at_peak
            || is_from_metrics_api
            || may_precede_baseline
    }

    /// True if a significant part of the memory growth may have occurred before the period.
    fn growth_may_be_too_high(&self, quantity: Quantity) -> bool {
        let total = self.totals.get(&quantity);
        let early_rise = total.map_or(0.0, |total| total.early_rise);
        self.memory_growth()
            .is_some_and(|growth| early_rise > growth * MAX_GAP_RATIO)
    }

    pub(super) fn bounds(&self, quantity: Quantity) -> Bounds {
        let lacks_counts = self.count_may_be_too_low(quantity);
        let lacks_instance_peak = self.instance_peak_may_be_too_low(quantity);
        let lacks_total_peak = lacks_instance_peak || self.gaps.may_hide_overlap;
        let count = bound(lacks_counts, self.count_may_be_too_high(quantity));
        Bounds {
            count,
            rate: self
                .covers_other_period(quantity)
                .then_some(PARTIAL)
                .or(count),
            distribution: lacks_counts.then_some(PARTIAL),
            gauge_mean: self.gauge_mean_is_partial(quantity).then_some(PARTIAL),
            instance_peak: lacks_instance_peak.then_some(AT_LEAST),
            peak: lacks_total_peak.then_some(AT_LEAST),
            growth: bound(lacks_total_peak, self.growth_may_be_too_high(quantity)),
        }
    }
}

fn bound(may_be_too_low: bool, may_be_too_high: bool) -> Option<&'static str> {
    match (may_be_too_low, may_be_too_high) {
        (true, true) => Some(PARTIAL),
        (true, false) => Some(AT_LEAST),
        (false, true) => Some(AT_MOST),
        (false, false) => None,
    }
}

/// The label `bound` of each statistic of a quantity. `None` if no gap affects the statistic.
pub(super) struct Bounds {
    pub(super) count: Option<&'static str>,
    pub(super) rate: Option<&'static str>,
    pub(super) distribution: Option<&'static str>,
    pub(super) gauge_mean: Option<&'static str>,
    pub(super) instance_peak: Option<&'static str>,
    /// The peak of the sum over all instances.
    pub(super) peak: Option<&'static str>,
    /// Only for memory.
    pub(super) growth: Option<&'static str>,
}
