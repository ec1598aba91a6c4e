//! Records the rounds of one component during one period. Times are seconds since the start of the period.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    observe::{ComponentSpec, Instance, InstanceEvent, Quantity, Reading, Round, Source, Value},
    server_metrics::Buckets,
};

use super::accumulator::{Counter, Increase, Samples};

/// The first sample is early, so that a short period has a sample too.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(5);
/// A round that is later than this leaves a gap that may hide a peak.
const MAX_DELAY_SECONDS: f64 = 3.0;
/// Kubelets refresh their values several times within this time.
const MAX_AGE_SECONDS: f64 = 60.0;
const MAX_EVENTS: usize = 100;
/// A multiple of the four rankings.
const MAX_REPORTED_INSTANCES: usize = 12;

#[derive(Clone, Debug)]
pub(super) struct Recorder {
    pub(super) spec: Arc<ComponentSpec>,
    pub(super) start: Instant,
    end: Option<Instant>,
    is_finished: bool,
    rounds: u64,
    /// When the latest round ended.
    pub(super) elapsed: f64,
    /// The current instances, and the largest of the former instances.
    pub(super) instances: BTreeMap<String, InstanceRecord>,
    pub(super) max_instances: usize,
    pub(super) totals: BTreeMap<Quantity, Total>,
    /// The longest time between two consecutive readings of an instance.
    pub(super) resolution: Option<f64>,
    pub(super) gaps: Gaps,
    pub(super) restarts: u64,
    pub(super) oom_kills: u64,
    pub(super) events: Vec<(f64, InstanceEvent, String)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct InstanceRecord {
    pub(super) samples: BTreeMap<Quantity, Samples>,
    pub(super) counters: BTreeMap<Quantity, Counter>,
    /// `None` without leader election.
    pub(super) was_leader: Option<bool>,
    /// When the instance appeared, or `None` if it was in the baseline.
    appeared: Option<f64>,
    first_reading: Option<f64>,
    pub(super) last_reading: Option<f64>,
    last_round: u64,
}

/// The sum of a quantity over the instances.
#[derive(Clone, Debug, Default)]
pub(super) struct Total {
    /// For a histogram, the mean of each round.
    pub(super) samples: Samples,
    pub(super) is_counter: bool,
    pub(super) histogram: Option<Buckets>,
    pub(super) baseline: Option<f64>,
    /// The increases of the former instances that are no longer stored.
    evicted: Option<Increase>,
    /// The time that the new values of the current round cover.
    round_span: Option<(f64, f64)>,
    round_histogram: Buckets,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Gaps {
    pub(super) seconds: f64,
    /// True if the values at the start or the end are missing, so that counters cannot bridge the gap.
    pub(super) is_at_boundary: bool,
    /// The reason for the latest gap.
    pub(super) reason: Option<String>,
}

impl Gaps {
    /// A pod's usage after its last reading is lost. That time is within the resolution, so it affects only sums.
    fn miss_pod_end(&mut self, seconds: f64, pods: usize) {
        self.seconds += seconds.max(0.0) / pods.max(1) as f64;
    }

    pub(super) fn miss_boundary(&mut self, reason: &str) {
        self.is_at_boundary = true;
        self.reason.get_or_insert_with(|| reason.to_owned());
    }
}

impl Recorder {
    pub(super) fn new(spec: Arc<ComponentSpec>, start: Instant) -> Self {
        Self {
            spec,
            start,
            end: None,
            is_finished: false,
            rounds: 0,
            elapsed: 0.0,
            instances: BTreeMap::new(),
            max_instances: 0,
            totals: BTreeMap::new(),
            resolution: None,
            gaps: Gaps::default(),
            restarts: 0,
            oom_kills: 0,
            events: Vec::new(),
        }
    }

    /// Returns a copy that finishes once it has the values at `end`.
    pub(super) fn until(&self, end: Instant) -> Self {
        Self {
            end: Some(end),
            ..self.clone()
        }
    }

    pub(super) fn has_baseline(&self) -> bool {
        self.rounds > 0
    }

    pub(super) fn is_finished(&self) -> bool {
        self.is_finished
    }

    pub(super) fn reads_kubelets(&self) -> bool {
        matches!(self.spec.source, Source::Kubelets(_))
    }

    /// Returns the time from the start of the latest round to the next.
    pub(super) fn interval(&self) -> Duration {
        match (self.end, self.rounds) {
            (Some(_), _) => MIN_INTERVAL,
            (None, 1) if !self.reads_kubelets() => FIRST_INTERVAL,
            _ => self.regular_interval(),
        }
    }

    fn regular_interval(&self) -> Duration {
        let shortest = if self.reads_kubelets() {
            MAX_INTERVAL
        } else {
            MIN_INTERVAL
        };
        let growing = Duration::from_secs_f64(self.elapsed / 10.0);
        self.spec
            .interval
            .unwrap_or(growing.clamp(shortest, MAX_INTERVAL))
    }

    fn offset(&self, instant: Instant) -> f64 {
        (instant - self.start).as_secs_f64() - (self.start - instant).as_secs_f64()
    }

    /// Kubelets take their values on their own schedule. For an endpoint, the last round defines the end.
    pub(super) fn end_offset(&self) -> f64 {
        let end = self.end.filter(|_| self.reads_kubelets());
        end.map_or(f64::INFINITY, |end| self.offset(end))
    }

    pub(super) fn add(&mut self, round: &Round, polled: Range<Instant>) {
        if self.is_finished || polled.start < self.start {
            return;
        }
        let length = self.offset(polled.end) - self.elapsed;
        let is_late = self.has_baseline()
            && length > self.regular_interval().as_secs_f64() + MAX_DELAY_SECONDS;
        self.elapsed += length;
        self.rounds += 1;
        let mut failure = round.as_ref().err().cloned();
        // The timestamps of the kubelets do not depend on when they are polled.
        let delay = (is_late && !self.reads_kubelets())
            .then(|| format!("a scrape ended {length:.0} s after the previous one"));
        if failure.is_some() || delay.is_some() {
            self.instances
                .values_mut()
                .for_each(InstanceRecord::interrupt);
            self.totals
                .values_mut()
                .for_each(|total| total.samples.latest = None);
        }
        if let Ok(instances) = round {
            for instance in instances {
                if let Err(reason) = self.add_instance(instance) {
                    failure = Some(format!("{}: {reason}", instance.name));
                }
            }
            self.max_instances = self.max_instances.max(instances.len());
            self.add_totals(failure.is_none());
            self.set_limits(instances);
            self.evict_former_instances();
        }
        let is_pending = |instance: &Instance| {
            let record = self.instances.get(&instance.name);
            self.reads_kubelets()
                && instance.reading.is_ok()
                && record.is_some_and(|record| !record.has_passed(self.end_offset()))
        };
        self.is_finished = self.end.is_some_and(|end| polled.start >= end)
            && !round.iter().flatten().any(is_pending);
        self.gaps.is_at_boundary |= failure.is_some() && (self.rounds == 1 || self.is_finished);
        if let Some(reason) = failure.or(delay) {
            self.gaps.seconds += length;
            self.gaps.reason = Some(reason);
        }
    }

    fn add_instance(&mut self, instance: &Instance) -> Result<(), String> {
        for (at, event) in &instance.events {
            self.add_event(self.offset(*at), *event, &instance.name);
        }
        let mut record = self
            .instances
            .remove(&instance.name)
            .unwrap_or_else(|| InstanceRecord {
                appeared: (self.rounds > 1).then_some(self.elapsed),
                ..InstanceRecord::default()
            });
        record.last_round = self.rounds;
        record.was_leader = record.was_leader.max(instance.is_leader);
        let age = self.elapsed - record.last_reading.or(record.appeared).unwrap_or(0.0);
        let result = match &instance.reading {
            _ if record.last_reading >= Some(self.end_offset()) => Ok(()),
            Ok(Some(reading)) => {
                self.add_reading(&mut record, reading);
                Ok(())
            }
            Ok(None) if age <= MAX_AGE_SECONDS => Ok(()),
            Ok(None) => Err(format!("no new values for {age:.0} s")),
            Err(reason) => Err(reason.clone()),
        };
        if result.is_err() {
            record.interrupt();
        }
        self.instances.insert(instance.name.clone(), record);
        result
    }

    fn add_event(&mut self, at: f64, event: InstanceEvent, instance: &str) {
        // The baseline has the events since the previous period.
        if self.rounds == 1 {
            return;
        }
        match event {
            InstanceEvent::Restart => self.restarts += 1,
            InstanceEvent::OomKill => self.oom_kills += 1,
        }
        if self.events.len() < MAX_EVENTS {
            self.events
                .push((at.clamp(0.0, self.end_offset()), event, instance.to_owned()));
        }
    }

    fn add_reading(&mut self, record: &mut InstanceRecord, reading: &Reading) {
        let (at, end) = (self.offset(reading.at), self.end_offset());
        // The increases of the baseline precede the period.
        let since = if self.rounds == 1 {
            at
        } else {
            self.offset(reading.since)
        };
        let first_reading = *record.first_reading.get_or_insert(at);
        let follows_sample = record
            .samples
            .values()
            .any(|samples| samples.latest.is_some());
        if let Some(previous) = record.last_reading.replace(at).filter(|_| follows_sample) {
            self.resolution = Some(self.resolution.unwrap_or(0.0).max(at - previous));
            if self.reads_kubelets() {
                // The readings are contiguous unless a new pod has taken the name.
                self.gaps
                    .miss_pod_end(since.min(end) - previous.max(0.0), self.max_instances);
            }
        }
        // A series that has disappeared is no longer part of the total.
        for (quantity, samples) in &mut record.samples {
            samples
                .latest
                .take_if(|_| reading.values.iter().all(|(other, _)| other != quantity));
        }
        for (quantity, value) in &reading.values {
            let total = self.totals.entry(*quantity).or_default();
            let sample = match *value {
                Value::Gauge(value) => Some((at.min(end), value)),
                Value::Increase(value) => {
                    total.is_counter = true;
                    let counter = record.counters.entry(*quantity).or_insert_with(|| {
                        // Many counters are exposed only from their first increase.
                        let mut counter = Counter::default();
                        counter.add(
                            Increase {
                                since: first_reading,
                                at: since,
                                value: 0.0,
                            },
                            end,
                        );
                        counter
                    });
                    counter
                        .add(Increase { since, at, value }, end)
                        .map(|increase| (increase.since, increase.rate()))
                }
                Value::Histogram(ref buckets) => {
                    if (0.0..at).contains(&since) {
                        total.histogram.get_or_insert_default().add(buckets);
                        total.round_histogram.add(buckets);
                        total.round_span = Some((since, at));
                    }
                    None
                }
            };
            if let Some((since, value)) = sample {
                record
                    .samples
                    .entry(*quantity)
                    .or_default()
                    .add(since, at.min(end), value);
                total.round_span = Some((since, at.min(end)));
            }
        }
    }

    /// Sums the latest values of the current instances. A sum that lacks an instance can only raise the peak.
    fn add_totals(&mut self, has_all_instances: bool) {
        let current: Vec<_> = self
            .instances
            .values()
            .filter(|record| record.last_round == self.rounds)
            .collect();
        for (quantity, total) in &mut self.totals {
            let latest = current
                .iter()
                .filter_map(|record| Some(record.samples.get(quantity)?.latest?.1));
            let sum = latest
                .reduce(|a, b| a + b)
                .or(std::mem::take(&mut total.round_histogram).mean());
            let is_complete =
                has_all_instances && !current.iter().any(|record| record.awaits_first(quantity));
            match (sum.filter(|_| is_complete), total.round_span.take()) {
                (Some(sum), Some((since, at))) => total.samples.add(since, at, sum),
                (Some(_), None) => {}
                (None, _) => total.samples.latest = None,
            }
            if let Some(sum) = sum {
                total.samples.raise_peak(sum);
            }
            if self.rounds == 1 && is_complete {
                total.baseline = sum;
            }
        }
    }

    /// The total has a limit only if every instance has one.
    fn set_limits(&mut self, instances: &[Instance]) {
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

    fn evict_former_instances(&mut self) {
        let (largest, end) = (self.largest_instances(), self.end_offset());
        let reads_kubelets = self.reads_kubelets();
        self.instances.retain(|name, record| {
            if record.last_round == self.rounds {
                return true;
            }
            record.interrupt();
            if reads_kubelets && record.last_round + 1 == self.rounds {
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

    /// Returns the instances with the highest means and peaks, which decide any upper bound on the instances.
    pub(super) fn largest_instances(&self) -> BTreeSet<String> {
        let mut largest = BTreeSet::new();
        for quantity in [Quantity::Cpu, Quantity::Memory] {
            for statistic in 0..2 {
                let others = self
                    .instances
                    .iter()
                    .filter(|(name, _)| !largest.contains(*name));
                let mut ranking: Vec<_> = others
                    .map(|(name, record)| {
                        (
                            record.mean_and_peak(quantity, self.end_offset())[statistic]
                                .unwrap_or(0.0),
                            name,
                        )
                    })
                    .collect();
                ranking.sort_by(|a, b| b.0.total_cmp(&a.0));
                largest.extend(
                    ranking
                        .iter()
                        .take(MAX_REPORTED_INSTANCES / 4)
                        .map(|(_, name)| (*name).clone()),
                );
            }
        }
        largest
    }

    /// Returns the increase of a counter over all instances.
    pub(super) fn increase(&self, quantity: Quantity) -> Option<Increase> {
        let increases = self
            .instances
            .values()
            .filter_map(|record| record.counters.get(&quantity)?.total(self.end_offset()));
        Increase::sum(increases.chain(self.totals.get(&quantity)?.evicted))
    }
}

impl InstanceRecord {
    fn interrupt(&mut self) {
        self.samples
            .values_mut()
            .for_each(|samples| samples.latest = None);
    }

    fn has_passed(&self, end: f64) -> bool {
        self.last_reading >= Some(end) || self.appeared >= Some(end)
    }

    /// True if the instance was in the baseline, but its first value is still unknown.
    fn awaits_first(&self, quantity: &Quantity) -> bool {
        let has_quantity = self.last_reading.is_none() || self.counters.contains_key(quantity);
        self.appeared.is_none() && has_quantity && !self.samples.contains_key(quantity)
    }

    pub(super) fn mean_and_peak(&self, quantity: Quantity, end: f64) -> [Option<f64>; 2] {
        let increase = self
            .counters
            .get(&quantity)
            .and_then(|counter| counter.total(end));
        self.samples
            .get(&quantity)
            .unwrap_or(&Samples::default())
            .mean_and_peak(increase)
    }
}
