//! Names the API servers that were slow, starved, paused or unresponsive while another server was healthy.
//!
//! A server was paused if requests hung, and if its heartbeat fell behind that of another server by 2 s plus 1% of the period.
//! The heartbeat is `workqueue_adds_total{name="open_api_v3_aggregation_controller"}`, which grows every second.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::server_metrics::{Buckets, InstanceDelta, Origin, RequestKey, ScrapeError};
use kperf_formats::latency_component::Component;
use kperf_report::{Finding, Phase};
use kperf_results::names::code;
use kperf_text::seconds;

use super::{
    breakdown::{Breakdown, MAX_FOREIGN_SHARE, MIN_HANG_TIME},
    cause::{Diagnosis, MIN_CONTRIBUTOR_SHARE},
    server_time::is_timed,
};

/// An instance is slow if its mean request duration is this multiple of the fastest instance's for the same requests, and the
/// difference is at least `MIN_INSTANCE_SHARE` of the added latency.
const MIN_INSTANCE_RATIO: f64 = 3.0;
const MIN_INSTANCE_SHARE: f64 = 0.05;
/// Healthy instances differ by less, for example by their distance from the etcd leader, or on a busy machine.
const MIN_DIFFERENCE_SECONDS: f64 = 0.01;
/// Next to a much slower instance, a difference below this fraction of that instance's is noise.
const MIN_RATIO_OF_SLOWEST: f64 = 0.2;
/// If an instance served a smaller fraction of the requests of one type, they may be those of other clients. The limit is low,
/// because a closed loop sends few requests to a slow instance.
const MIN_SERVED_RATIO: f64 = 0.01;
/// The same limit for the instance that the others are compared with.
const MIN_REFERENCE_RATIO: f64 = 0.05;
/// The timer of each of two instances has a resolution of one second, and drifts by a fraction of the period.
const MIN_PAUSE_SECONDS: f64 = 2.0;
const MAX_TIMER_DRIFT: f64 = 0.01;

/// The mean durations of an instance, and of the fastest instance for the same mix of requests.
#[derive(Clone, Copy)]
struct Durations {
    own: f64,
    fastest: f64,
}

/// The requests of the load that one instance served.
#[derive(Default)]
struct ServedTotals {
    requests: f64,
    seconds: f64,
    /// The time that the fastest instance would have needed.
    fastest_seconds: f64,
}

impl Breakdown<'_> {
    /// Returns the durations of each instance that served a part of the load.
    fn instance_durations(&self) -> BTreeMap<&str, Durations> {
        let instances = &self.window.servers.instances;
        let mut sums = BTreeMap::<&str, ServedTotals>::new();
        for key in self
            .load
            .keys()
            .filter(|key| is_timed(key))
            .collect::<BTreeSet<_>>()
        {
            let latency = |instance: &InstanceDelta| {
                let stats = instance.counters.requests.get(&self.served_key(key));
                stats
                    .map(|stats| stats.merged_latency())
                    .unwrap_or_default()
            };
            let latencies: Vec<Buckets> = instances.iter().map(latency).collect();
            let total: f64 = latencies.iter().map(Buckets::count).sum();
            let is_comparable =
                self.has_same_requests_everywhere(key) && !self.is_skewed_by_other_clients(key);
            // Infinite if no instance is comparable, so that each instance is its own reference below.
            let fastest = (latencies.iter())
                .filter(|latency| is_comparable && latency.count() >= total * MIN_REFERENCE_RATIO)
                .filter_map(Buckets::mean)
                .fold(f64::INFINITY, f64::min);
            for (instance, latency) in instances.iter().zip(&latencies) {
                if latency.count() > total * MIN_SERVED_RATIO {
                    let sum = sums.entry(&instance.instance).or_default();
                    sum.requests += latency.count();
                    sum.seconds += latency.sum();
                    sum.fastest_seconds += latency.sum().min(fastest * latency.count());
                }
            }
        }
        let means = sums.into_iter().map(|(name, sum)| {
            let (own, fastest) = (
                sum.seconds / sum.requests,
                sum.fastest_seconds / sum.requests,
            );
            (name, Durations { own, fastest })
        });
        means.collect()
    }

    /// Other clients may send their slow requests to one instance. Their writes may call other webhooks than the load's.
    fn is_skewed_by_other_clients(&self, key: &RequestKey) -> bool {
        let Some(served) = self
            .counters
            .requests
            .get(&self.served_key(key))
            .map(|stats| stats.merged_latency())
        else {
            return false;
        };
        let webhook_seconds: f64 = self.counters.webhooks.values().map(Buckets::sum).sum();
        let is_write = !matches!(&*key.verb, "GET" | "LIST");
        let has_slow_webhook = is_write && webhook_seconds > served.sum() * MAX_FOREIGN_SHARE;
        let mut of_type = self
            .load
            .series
            .iter()
            .filter(|(other, _)| other.as_ref() == Some(key));
        has_slow_webhook && self.has_many_foreign_requests(key, served.count())
            || of_type.any(|(_, series)| self.has_slower_foreign_requests(key, series))
    }

    /// Returns false if the instances may have received different requests of this type, such as lists of different sizes from
    /// two loads with one connection each.
    fn has_same_requests_everywhere(&self, key: &RequestKey) -> bool {
        let series = self.load.series.iter();
        let of_type = series.filter(|(other, _)| other.as_ref() == Some(key));
        let names: BTreeSet<_> = of_type.map(|(_, series)| &series.name).collect();
        let has_all_or_none = |phase: &&Phase| {
            let own = phase
                .series
                .iter()
                .filter(|series| names.contains(&series.name));
            [0, names.len()].contains(&own.count())
        };
        let instances = self.window.servers.instances.len();
        self.load.phases.iter().all(has_all_or_none)
            || !self.load.has_fewer_connections_than(instances)
    }
}

impl Diagnosis<'_> {
    pub(super) fn instance_finding(&self) -> Option<Finding> {
        let affected = self.affected_instances().into_iter();
        let affected = affected.map(|(name, symptom)| format!("{name} {symptom}"));
        let message = format!(
            "the API servers were not equally healthy: {}",
            affected.reduce(|a, b| format!("{a}; {b}"))?
        );
        Some(Finding::warning(code::DIAGNOSIS_INSTANCE, message))
    }

    /// Returns the name and the symptom of each instance that was unhealthy while another instance was healthy.
    pub(super) fn affected_instances(&self) -> Vec<(&str, String)> {
        let (pauses, mut affected) = (self.pauses(), self.slow_instances());
        // A server that resumes is briefly short of CPU, which is only a consequence.
        affected.retain(|(name, _)| !pauses.contains_key(name));
        let describe = |(name, pause)| (name, format!("was paused for about {pause:.0} s"));
        affected.extend(pauses.into_iter().map(describe));
        affected
    }

    fn have_requests_hung(&self) -> bool {
        let mut series = self.measured.load.series.iter();
        self.measured.client.timeouts > 0.0
            || series.any(|(_, series)| series.service_time.max_ns as f64 / 1e9 >= MIN_HANG_TIME)
    }

    /// Returns the seconds for which each instance did not run while another did, if requests hung too.
    pub(super) fn pauses(&self) -> BTreeMap<&str, f64> {
        let untimed = [
            Component::Network,
            Component::ApiServer,
            Component::Unattributed,
        ];
        if !(self.have_requests_hung() && self.has_grown() && self.have_contributed(untimed)) {
            return BTreeMap::new();
        }
        let lost_seconds = |instance: &InstanceDelta| {
            let running = (instance.counters.running_seconds).filter(|_| !instance.restarted)?;
            Some((instance.elapsed.as_secs_f64() - running).max(0.0))
        };
        let instances = &self.measured.window.servers.instances;
        let pauses = instances.iter().filter_map(|instance| {
            // The timer of another version may have another rate.
            let peers =
                (instances.iter()).filter(|peer| peer.gauges.version == instance.gauges.version);
            let pause =
                lost_seconds(instance)? - peers.filter_map(lost_seconds).reduce(f64::min)?;
            let noise = MIN_PAUSE_SECONDS + instance.elapsed.as_secs_f64() * MAX_TIMER_DRIFT;
            (pause > noise).then_some((&*instance.instance, pause))
        });
        pauses.collect()
    }

    /// Returns the name and the symptom of each slow, saturated or unresponsive instance. The list is empty unless the latency
    /// has grown and another instance was healthy.
    fn slow_instances(&self) -> Vec<(&str, String)> {
        let durations = self.measured.instance_durations();
        let before = self
            .baseline
            .map(Breakdown::instance_durations)
            .unwrap_or_default();
        let serving: Vec<_> = (self.measured.window.servers.instances.iter())
            .filter_map(|instance| Some((instance, *durations.get(&*instance.instance)?)))
            .collect();
        let differences = durations
            .values()
            .map(|durations| durations.own - durations.fastest);
        let min_difference = (self.added.total() * MIN_INSTANCE_SHARE)
            .max(differences.fold(0.0, f64::max) * MIN_RATIO_OF_SLOWEST)
            .max(MIN_DIFFERENCE_SECONDS);
        let is_slow = |instance: &InstanceDelta, Durations { own, fastest }| {
            let before = before.get(&*instance.instance);
            let growth = own - before.map_or(0.0, |before| before.own);
            own >= (fastest * MIN_INSTANCE_RATIO).max(fastest + min_difference)
                && growth >= min_difference
        };
        let saturation = |instance| {
            let pressure = self.measured.added_pressure(instance);
            pressure.filter(|pressure| pressure.is_saturation())
        };
        let is_saturation_shared =
            (serving.iter()).all(|(instance, _)| saturation(instance).is_some());
        let mut affected = Vec::new();
        for &(instance, durations) in &serving {
            let slowness = is_slow(instance, durations).then(|| {
                format!(
                    "took {} per request (fastest server for the same requests: {})",
                    seconds(durations.own),
                    seconds(durations.fastest)
                )
            });
            let symptom = match (saturation(instance), slowness) {
                (Some(pressure), Some(slowness)) => {
                    format!("{}, and {slowness}", pressure.describe())
                }
                (Some(pressure), None) if !is_saturation_shared => pressure.describe(),
                (None, Some(slowness)) => slowness,
                _ => continue,
            };
            affected.push((&*instance.instance, symptom));
        }
        let unresponsive = self.unresponsive_instances().into_iter();
        affected.extend(unresponsive.map(|name| (name, "did not serve its metrics".to_owned())));

        let is_affected = |name: &str| affected.iter().any(|(other, _)| *other == name);
        let has_healthy = (serving.iter()).any(|(instance, _)| !is_affected(&instance.instance));
        let is_any_slow =
            (serving.iter()).any(|&(instance, durations)| is_slow(instance, durations));
        // Saturation does not matter if the time went to the network, a webhook or etcd.
        let in_server = [
            Component::ApiServer,
            Component::ApfQueue,
            Component::Unattributed,
        ];
        if has_healthy && self.has_grown() && (is_any_slow || self.have_contributed(in_server)) {
            affected
        } else {
            Vec::new()
        }
    }

    /// A load balancer may avoid a healthy server, so a server that no scrape has reached counts only if requests hung.
    fn unresponsive_instances(&self) -> BTreeSet<&str> {
        let window = self.measured.window;
        let disappeared = &window.servers.disappeared;
        let have_requests_hung = self.have_requests_hung();
        let failed = (window.failures.iter())
            .filter(|failure| match (&failure.error, failure.origin) {
                (ScrapeError::NotReached, _) => have_requests_hung,
                (ScrapeError::Timeout(_), Origin::Url) => true,
                _ => disappeared.contains(&failure.instance),
            })
            .map(|failure| &failure.instance);
        let names = failed.chain(disappeared.iter().filter(|_| have_requests_hung));
        names.map(String::as_str).collect()
    }

    /// Returns true if the components together have a relevant share of the added latency.
    fn have_contributed(&self, components: [Component; 3]) -> bool {
        let seconds: f64 = components
            .iter()
            .map(|component| self.added.get(*component))
            .sum();
        seconds >= self.added.positive_total() * MIN_CONTRIBUTOR_SHARE
    }
}
