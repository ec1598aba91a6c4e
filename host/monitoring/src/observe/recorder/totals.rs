//! The totals of a component over its instances.
//!
//! An instance is a pod or a process, and a round polls all instances once. An instance is *current* if the latest round
//! listed it, and otherwise *former*. Times are seconds since the start of the period.

use kperf_cluster::{
    observe::{Instance, Quantity},
    server_metrics::Buckets,
};

use super::Recorder;
use crate::observe::{
    accumulator::{Increase, Samples},
    instance_record::{self, InstanceRecord},
};

/// The sum of a quantity over the instances, or the highest value if the quantity is not additive.
#[derive(Clone, Debug, Default)]
pub(in crate::observe) struct Total {
    /// For a histogram, the mean of each round.
    pub(in crate::observe) samples: Samples,
    pub(in crate::observe) is_counter: bool,
    pub(in crate::observe) histogram: Option<Buckets>,
    /// The sum of a gauge in the first round.
    baseline: Option<f64>,
    /// How much a gauge rose between its values before the period and its first values within the period.
    pub(in crate::observe) early_rise: f64,
    /// The increases of the former instances that are no longer stored.
    evicted: Option<Increase>,
    /// The start and the end of the time that the new values of the current round cover.
    pub(super) round_span: Option<(f64, f64)>,
    pub(super) round_histogram: Buckets,
}

impl Total {
    /// Compares an instance's `early` value, from before the period, with its `first` value within the period.
    /// The baseline keeps the lower value, because the work may have caused a rise.
    pub(super) fn replace_early_value(&mut self, early: f64, first: f64) {
        self.early_rise += (first - early).max(0.0);
        self.baseline = self
            .baseline
            .map(|baseline| baseline + (first - early).min(0.0));
    }
}

impl Recorder {
    /// Sums the latest values of the current instances. A sum that lacks an instance can only raise the peak.
    pub(super) fn add_totals(&mut self, has_all_instances: bool) {
        let current: Vec<_> = self
            .instances
            .values()
            .filter(|record| record.last_round == self.rounds)
            .collect();
        for (quantity, total) in &mut self.totals {
            let latest = current.iter().filter_map(|record| record.latest(quantity));
            let is_additive = self.spec.is_additive(*quantity);
            let sum = latest
                .reduce(|a, b| if is_additive { a + b } else { a.max(b) })
                .or(std::mem::take(&mut total.round_histogram).mean());
            let is_complete =
                has_all_instances && !current.iter().any(|record| record.awaits_value(quantity));
            match (sum.filter(|_| is_complete), total.round_span.take()) {
                (Some(sum), Some((since, at))) => total.samples.add(since, at, sum),
                // No instance had a new value in this round.
                (Some(_), None) => {}
                // The total has a gap.
                (None, _) => total.samples.latest = None,
            }
            if let Some(sum) = sum {
                total.samples.raise_peak(sum);
            }
            if self.rounds == 1 && has_all_instances {
                let first_value = |record: &&InstanceRecord| {
                    record
                        .latest(quantity)
                        .or(record.early_values.get(quantity).copied())
                };
                total.baseline = current.iter().map(first_value).sum();
            }
        }
    }

    /// The total has a limit only if every instance has one.
    pub(super) fn set_limits(&mut self, instances: &[Instance]) {
        for quantity in [Quantity::Cpu, Quantity::Memory] {
            let limit = |instance: &Instance| match quantity {
                Quantity::Cpu => instance.cpu_limit,
                _ => instance.memory_limit,
            };
            for instance in instances {
                let record = self.instances.get_mut(&instance.name);
                if let Some(samples) = record.and_then(|record| record.samples.get_mut(&quantity)) {
                    samples.series.limit = limit(instance);
                }
            }
            if instances.len() == self.max_instances
                && let Some(total) = self.totals.get_mut(&quantity)
            {
                total.samples.series.limit = instances.iter().map(limit).sum();
            }
        }
    }

    /// Records the gaps that former instances leave, and removes all but the largest of them. The increases of their counters
    /// remain in the totals.
    pub(super) fn evict_former_instances(&mut self) {
        let end = self.end_offset();
        let reads_kubelets = self.reads_kubelets();
        let largest = instance_record::largest(&self.instances, end);
        self.instances.retain(|name, record| {
            if record.last_round == self.rounds {
                return true;
            }
            let memory = record
                .samples
                .get(&Quantity::Memory)
                .filter(|_| reads_kubelets);
            // A pod whose memory was still rising may have peaked after its last reading.
            self.gaps.may_hide_peak |= memory
                .is_some_and(|memory| memory.extrapolated_peak(self.elapsed.min(end)).is_some());
            record.interrupt();
            let has_just_ended = record.last_round + 1 == self.rounds;
            if has_just_ended {
                let measured_until = record.last_reading.unwrap_or(0.0).max(0.0);
                self.gaps
                    .miss_pod_end(self.elapsed.min(end) - measured_until, self.max_instances);
            }
            if record.appeared.is_some() && record.last_reading.is_none() {
                self.gaps
                    .miss_boundary(&format!("{name} ended before its first reading"));
            }
            if largest.contains(name) {
                return true;
            }
            for (quantity, counter) in &record.counters {
                let evicted = &mut self.totals.entry(*quantity).or_default().evicted;
                *evicted = Increase::sum(counter.total(end).into_iter().chain(*evicted));
            }
            false
        });
    }

    pub(in crate::observe) fn memory_growth(&self) -> Option<f64> {
        let total = self.totals.get(&Quantity::Memory)?;
        Some((total.samples.peak? - total.baseline?).max(0.0))
    }

    /// Returns the increase of a counter over all instances.
    pub(in crate::observe) fn increase(&self, quantity: Quantity) -> Option<Increase> {
        let increases = self
            .instances
            .values()
            .filter_map(|record| record.counters.get(&quantity)?.total(self.end_offset()));
        let increases = increases.chain(self.totals.get(&quantity)?.evicted);
        match self.spec.is_additive(quantity) {
            true => Increase::sum(increases),
            false => increases.max_by(|a, b| a.value.total_cmp(&b.value)),
        }
    }
}
