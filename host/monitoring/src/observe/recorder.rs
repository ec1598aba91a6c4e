//! Records the rounds of one component during one period. Times are seconds since the start of the period.
//!
//! A *round* polls all *instances* (pods or processes) of the component, and yields at most one *reading* of each. The first
//! round is the *baseline*. Readings come either from the kubelets, which sample on their own schedule, or from a metrics
//! *endpoint*, which is read at the time of the round. Failed and late rounds are recorded in [`Gaps`].

mod totals;

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::observe::{
    ComponentSpec, GroupLabels, Instance, InstanceEvent, Quantity, Reading, Round, Source, Value,
};

pub(super) use self::totals::Total;
use super::{
    accumulator::{Counter, Increase},
    costs::CostRecord,
    gaps::{Gaps, LATE_BASELINE, MAX_SKEW_SECONDS},
    instance_record::InstanceRecord,
    restart_follower::follows_planned_restart,
};

/// The first sample is early, so that a short period has a sample too.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(5);
/// A sample that is later than this may have missed a peak. Tolerates one failed scrape at [`MIN_INTERVAL`].
pub(super) const MAX_DELAY_SECONDS: f64 = 1.8;
/// Kubelets repeat each value for at least this long.
const KUBELET_REFRESH: Duration = Duration::from_secs(10);
/// How long a new replica may take to open its port.
const MAX_STARTUP_SECONDS: f64 = 10.0;
/// How long a new process may wait for the lease of its predecessor.
const MAX_ELECTION_SECONDS: f64 = 60.0;
/// Kubelets refresh their values several times within this time.
const MAX_AGE_SECONDS: f64 = 60.0;
/// How long a restart may take to appear in the status of its pod.
const MAX_STATUS_DELAY_SECONDS: f64 = 2.0;
/// The longest window of `metrics.k8s.io` that delays the end of a period. It is the default of metrics-server.
const MAX_AWAITED_WINDOW_SECONDS: f64 = 60.0;
const MAX_EVENTS: usize = 100;

#[derive(Clone, Debug)]
pub(super) struct Recorder {
    pub(super) spec: Arc<ComponentSpec>,
    pub(super) start: Instant,
    pub(super) end: Option<Instant>,
    /// True once the first round after the end has been added.
    pub(super) has_round_after_end: bool,
    /// True once every instance has its values at the end. With kubelets, that can take further rounds.
    is_finished: bool,
    rounds: u64,
    /// How long the baseline took.
    baseline_seconds: f64,
    /// When the latest round ended.
    pub(super) elapsed: f64,
    /// The current instances, and the largest of the former instances.
    pub(super) instances: BTreeMap<String, InstanceRecord>,
    pub(super) max_instances: usize,
    pub(super) totals: BTreeMap<Quantity, Total>,
    pub(super) groups: BTreeMap<Quantity, GroupLabels>,
    /// The longest time between two consecutive readings of an instance.
    pub(super) resolution: Option<f64>,
    /// If the values come from `metrics.k8s.io`: the longest time over which that API has averaged the CPU usage.
    pub(super) metrics_api_window: Option<f64>,
    pub(super) gaps: Gaps,
    pub(super) costs: CostRecord,
    /// False if the source has reported the peak memory between every two readings.
    pub(super) has_sampled_peak: bool,
    /// True if a replica that is not observed was the leader at some time.
    pub(super) missed_leader: bool,
    pub(super) restarts: u64,
    pub(super) oom_kills: u64,
    /// The time, the kind and the instance of each event.
    pub(super) events: Vec<(f64, InstanceEvent, String)>,
}

impl Recorder {
    pub(super) fn new(spec: Arc<ComponentSpec>, start: Instant) -> Self {
        Self {
            spec,
            start,
            end: None,
            has_round_after_end: false,
            is_finished: false,
            rounds: 0,
            baseline_seconds: 0.0,
            elapsed: 0.0,
            instances: BTreeMap::new(),
            max_instances: 0,
            totals: BTreeMap::new(),
            groups: BTreeMap::new(),
            resolution: None,
            metrics_api_window: None,
            gaps: Gaps::default(),
            costs: CostRecord::default(),
            has_sampled_peak: false,
            missed_leader: false,
            restarts: 0,
            oom_kills: 0,
            events: Vec::new(),
        }
    }

    /// Starts again if a new baseline would be much closer to `now`. Returns true if it did.
    pub(super) fn renew_baseline(&mut self, now: Instant) -> bool {
        let age = self.offset(now) - self.baseline_seconds;
        let is_stale = self.has_baseline()
            && !self.reads_kubelets()
            && age > self.baseline_seconds.max(MAX_SKEW_SECONDS);
        if is_stale {
            *self = Self::new(Arc::clone(&self.spec), now);
        }
        is_stale
    }

    /// Postpones the start of the work from the start of the recorder to `at`.
    pub(super) fn start_work(&mut self, at: Instant) {
        if self.reads_kubelets() && self.rounds == 1 {
            // No increase has been counted yet, and the first is cut at the start.
            (self.start, self.elapsed, self.gaps.last_success) = (at, 0.0, 0.0);
        }
        self.gaps.start_skew -= self.offset(at);
    }

    /// The recorder finishes once it has the values at `end`. Only the first call has an effect.
    pub(super) fn stop(&mut self, end: Instant) {
        self.end.get_or_insert(end);
        if !self.has_baseline() {
            self.gaps.miss_boundary(LATE_BASELINE);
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

    /// Returns how much later than the kubelets `metrics.k8s.io` may have the values at the end.
    pub(super) fn end_delay(&self) -> Duration {
        let window = self.metrics_api_window.unwrap_or(0.0);
        Duration::from_secs_f64(window.min(MAX_AWAITED_WINDOW_SECONDS))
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

    /// Returns the seconds since the start, which are negative before it. A subtraction of instants saturates at zero.
    fn offset(&self, instant: Instant) -> f64 {
        (instant - self.start).as_secs_f64() - (self.start - instant).as_secs_f64()
    }

    /// Kubelets take their values on their own schedule. For an endpoint, the last round defines the end.
    pub(super) fn end_offset(&self) -> f64 {
        let end = self.end.filter(|_| self.reads_kubelets());
        end.map_or(f64::INFINITY, |end| self.offset(end))
    }

    /// Adds a round that took the time `polled`.
    pub(super) fn add(&mut self, round: &Round, polled: Range<Instant>) {
        if self.is_finished || (polled.start < self.start && !self.has_baseline()) {
            return;
        }
        let length = self.offset(polled.end) - self.elapsed;
        let follows_restart = follows_planned_restart(round);
        let is_overdue = self.has_baseline()
            && !follows_restart
            && self.elapsed + length - self.gaps.last_success > self.max_sample_distance();
        let follows_failure = self.gaps.last_success < self.elapsed;
        let is_after_end = self.end.is_some_and(|end| polled.start >= end);
        self.elapsed += length;
        self.rounds += 1;
        let mut failure = round.as_ref().err().cloned();
        // The timestamps of the kubelets do not depend on when they are polled.
        let delay_reason = (is_overdue && !follows_failure && !self.reads_kubelets())
            .then(|| format!("a scrape ended {length:.0} s after the previous one"));
        if (failure.is_some() && self.have_values_expired())
            || delay_reason.is_some()
            || follows_restart
        {
            self.instances
                .values_mut()
                .for_each(InstanceRecord::interrupt);
            self.totals
                .values_mut()
                .for_each(|total| total.samples.latest = None);
        }
        if let Ok(instances) = round {
            self.track_unread_pods(instances, length);
            for instance in instances {
                if let Err(reason) = self.add_instance(instance, is_after_end) {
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
        self.is_finished = is_after_end && !round.iter().flatten().any(is_pending);
        self.has_round_after_end |= is_after_end;
        self.track_skew();
        self.gaps.may_hide_peak |=
            is_overdue && (follows_failure || failure.is_some() || delay_reason.is_some());
        if failure.is_some() {
            self.gaps.is_at_boundary |= self.rounds == 1 || self.is_finished;
        } else if let Ok(instances) = round {
            self.gaps.last_success = self.elapsed;
            self.missed_leader |= self.is_leader_elsewhere(instances);
        }
        if let Some(reason) = failure.or(delay_reason) {
            self.gaps.unsampled_seconds += length;
            self.gaps.reason = Some(reason);
        }
    }

    fn track_skew(&mut self) {
        let records = self.instances.values().filter(|_| !self.reads_kubelets());
        let times = records.filter_map(|record| record.last_reading);
        let read_at = times.fold(0.0, f64::max);
        self.gaps.end_skew = self.end.map_or(0.0, |end| read_at - self.offset(end));
        if self.rounds == 1 {
            self.baseline_seconds = self.elapsed;
            self.gaps.start_skew += read_at;
        }
    }

    /// The total lacks a new pod until its kubelet has sampled it. Must precede the readings of a round.
    fn track_unread_pods(&mut self, instances: &[Instance], seconds: f64) {
        let records = self.instances.iter();
        let mut previous = records.filter(|(_, record)| record.last_round + 1 == self.rounds);
        let unread = previous
            .clone()
            .filter(|(_, record)| record.appeared.is_some() && record.last_reading.is_none())
            .count();
        if unread > 0 && self.reads_kubelets() && self.elapsed - seconds < self.end_offset() {
            self.gaps.unsampled_seconds += seconds * unread as f64 / self.max_instances as f64;
            self.gaps.may_hide_overlap |=
                previous.any(|(name, _)| instances.iter().all(|pod| pod.name != *name));
        }
    }

    fn max_sample_distance(&self) -> f64 {
        let mut interval = self.regular_interval();
        if self.reads_kubelets() {
            interval = interval.max(KUBELET_REFRESH);
        }
        (interval + self.costs.paused).as_secs_f64() + MAX_DELAY_SECONDS
    }

    /// The latest values of the kubelets outlast a brief failure.
    fn have_values_expired(&self) -> bool {
        !self.reads_kubelets() || self.elapsed - self.gaps.last_success > self.max_sample_distance()
    }

    /// True if a replica that is not observed must be the leader, because no observed replica is. That does not follow during
    /// a failover between observed replicas, or during the election of a new process.
    fn is_leader_elsewhere(&self, instances: &[Instance]) -> bool {
        let is_new = |instance: &Instance| {
            instance
                .age
                .is_some_and(|age| age < self.elapsed + MAX_ELECTION_SECONDS)
        };
        let may_be_failover = self.rounds > 1 && self.max_instances > 1;
        let may_be_election = !self.is_finished && instances.iter().all(is_new);
        // `None` if no instance takes part in an election, and `Some(true)` if any instance leads.
        let has_leader = instances
            .iter()
            .filter_map(|instance| instance.is_leader)
            .max();
        has_leader == Some(false) && !may_be_failover && !may_be_election
    }

    fn add_instance(&mut self, instance: &Instance, is_after_end: bool) -> Result<(), String> {
        let mut record = self
            .instances
            .remove(&instance.name)
            .unwrap_or_else(|| InstanceRecord {
                appeared: (self.rounds > 1).then_some(self.elapsed),
                ..InstanceRecord::default()
            });
        for (at, event) in &instance.events {
            self.add_event(&mut record, self.offset(*at), *event, &instance.name);
        }
        if instance.metrics_api_window > self.metrics_api_window {
            self.metrics_api_window = instance.metrics_api_window;
            self.resolution = self
                .resolution
                .into_iter()
                .chain(self.metrics_api_window)
                .reduce(f64::max);
        }
        self.groups.extend(instance.groups.clone());
        record.memory_limit = instance.memory_limit;
        record.last_round = self.rounds;
        record.was_leader = record.was_leader.max(instance.is_leader);
        let age = self.elapsed - record.last_reading.or(record.appeared).unwrap_or(0.0);
        let is_starting = record.appeared.is_some()
            && record.last_reading.is_none()
            && age <= MAX_STARTUP_SECONDS;
        let result = match &instance.reading {
            // The instance already has its values at the end.
            _ if record.last_reading >= Some(self.end_offset()) => Ok(()),
            Ok(Some(reading)) => {
                self.add_reading(&mut record, reading);
                self.add_peak_memory(&mut record, instance.peak_memory);
                Ok(())
            }
            Ok(None) if age <= MAX_AGE_SECONDS + 2.0 * self.metrics_api_window.unwrap_or(0.0) => {
                Ok(())
            }
            Ok(None) => Err(format!("no new values for {age:.0} s")),
            // Its first reading will count from the start of the process.
            Err(_) if is_starting && !is_after_end => Ok(()),
            Err(reason) => Err(reason.clone()),
        };
        if result.is_err() && self.have_values_expired() {
            record.interrupt();
        }
        self.instances.insert(instance.name.clone(), record);
        result
    }

    fn add_event(&mut self, record: &mut InstanceRecord, at: f64, event: InstanceEvent, pod: &str) {
        // The baseline has the events since the previous period.
        if self.rounds == 1 || at > self.end_offset() + MAX_STATUS_DELAY_SECONDS {
            return;
        }
        record.last_seen.clear();
        record.was_oom_killed |= event == InstanceEvent::OomKill;
        match event {
            InstanceEvent::Restart => self.restarts += 1,
            InstanceEvent::OomKill => self.oom_kills += 1,
            InstanceEvent::PlannedRestart => {}
        }
        if self.events.len() < MAX_EVENTS {
            self.events
                .push((at.clamp(0.0, self.end_offset()), event, pod.to_owned()));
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
        let follows_gap = std::mem::take(&mut record.is_interrupted);
        if let Some(previous) = record.last_reading.replace(at) {
            if !follows_gap {
                self.resolution = Some(self.resolution.unwrap_or(0.0).max(at - previous));
            }
            // The readings are contiguous unless a new pod has taken the name.
            let lost = since.min(end) - previous.max(0.0);
            self.gaps.miss_pod_end(lost, self.max_instances);
        } else if self.metrics_api_window.is_some() {
            // Unlike the first reading of a kubelet, the first window does not reach back to the start of the pod.
            let lost = since.min(end) - record.appeared.unwrap_or(0.0);
            self.gaps.miss_pod_end(lost, self.max_instances);
        }
        let is_missing = |quantity: &_| reading.values.iter().all(|(other, _)| other != quantity);
        let expected = record.last_seen.keys().copied();
        let expected = expected.chain([Quantity::Cpu, Quantity::Memory]);
        self.gaps.missing.extend(expected.filter(is_missing));
        self.gaps.missing.extend(&reading.incomplete);
        for (quantity, samples) in &mut record.samples {
            samples.latest.take_if(|_| is_missing(quantity));
        }
        for (quantity, value) in &reading.values {
            let timestamp = reading.timestamps.get(quantity);
            let taken = timestamp.map_or(at, |times| self.offset(times.newest));
            let last_seen = record.last_seen.insert(*quantity, taken);
            if let Some(times) = timestamp {
                self.gaps
                    .track_age(*quantity, at - self.offset(times.oldest));
                if last_seen == Some(taken) {
                    continue;
                }
            }
            // The increase of a series that returns covers its absence.
            let own_since =
                last_seen.filter(|_| timestamp.is_some() || self.gaps.missing.contains(quantity));
            let span = self.snap(own_since.unwrap_or(since).min(taken))..self.snap(taken);
            let total = self.totals.entry(*quantity).or_default();
            // The start of the time that a new sample covers, and its value.
            let sample = match *value {
                Value::Gauge(value) if span.end < 0.0 => {
                    record.early_values.entry(*quantity).or_insert(value);
                    None
                }
                // A value from after the period is no sample. It can only confirm that a rise continued until the end.
                Value::Gauge(later) if span.end > end && self.has_round_after_end => {
                    let samples = record
                        .samples
                        .get(quantity)
                        .filter(|samples| samples.peak < Some(later));
                    let peak = samples.and_then(|samples| samples.extrapolated_peak(end));
                    peak.map(|peak| (end, peak.min(later)))
                }
                Value::Gauge(value) => {
                    if let Some(early) = record.early_values.remove(quantity) {
                        total.replace_early_value(early, value);
                    }
                    Some((span.end.min(end), value))
                }
                Value::Increase(value) => {
                    total.is_counter = true;
                    // Many counters are exposed only from their first increase.
                    let idle = || Counter::idle(first_reading, span.start, end);
                    let counter = record.counters.entry(*quantity).or_insert_with(idle);
                    let increase = Increase::new(span.start, span.end, value);
                    // A slow response does not distort a timestamp.
                    let latency = timestamp.map_or(reading.latency, |_| 0.0);
                    let increase = counter.add(increase, latency, end);
                    if counter.min_peak > 0.0 {
                        let samples = record.samples.entry(*quantity).or_default();
                        samples.raise_peak(counter.min_peak);
                        total.samples.raise_peak(counter.min_peak);
                    }
                    let rate = timestamp.and_then(|times| times.rate);
                    increase.map(|increase| (increase.since, rate.unwrap_or(increase.rate())))
                }
                Value::Histogram(ref buckets) => {
                    if (0.0..span.end).contains(&span.start) {
                        total.histogram.get_or_insert_default().add(buckets);
                        total.round_histogram.add(buckets);
                        total.round_span = Some((span.start, span.end));
                    }
                    None
                }
            };
            if let Some((since, value)) = sample {
                let at = span.end.min(end);
                record
                    .samples
                    .entry(*quantity)
                    .or_default()
                    .add(since, at, value);
                total.round_span = Some((since, at));
            }
        }
    }

    /// Only a local process reports its peaks, and it is the only instance of its component.
    fn add_peak_memory(&mut self, record: &mut InstanceRecord, peak: Option<f64>) {
        self.has_sampled_peak |= peak.is_none();
        // The peak of the baseline precedes the period.
        if let Some(bytes) = peak.filter(|_| self.rounds > 1) {
            record
                .samples
                .entry(Quantity::Memory)
                .or_default()
                .raise_peak(bytes);
            self.totals
                .entry(Quantity::Memory)
                .or_default()
                .samples
                .raise_peak(bytes);
        }
    }

    /// Moves a time that just misses the period to its start or its end. Timestamps are no more accurate than that.
    fn snap(&self, at: f64) -> f64 {
        let inside = at.min(self.end_offset()).max(0.0);
        if (at - inside).abs() <= MAX_SKEW_SECONDS {
            inside
        } else {
            at
        }
    }
}
