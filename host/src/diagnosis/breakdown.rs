//! Breaks down the mean response time of a load in one period.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::server_metrics::{Counters, RequestKey, ScrapeDelta, ScrapeFailure};
use kperf_formats::latency_component::Component;
use kperf_report::{self as report, Metric, Series};
use kperf_results::{histogram::decode, names::metric};

use super::{
    client_totals::{ClientTotals, Load},
    component_times::ComponentTimes,
    server_pressure::Pressure,
    server_time::{self, ServerTime},
};

/// The client's and the servers' request counts match if they differ by at most this fraction plus a few requests,
/// because a scrape is not instantaneous.
const COUNT_TOLERANCE: f64 = 0.1;
const COUNT_SLACK: f64 = 3.0;
/// The quantile of the service time that stands for the fastest requests. A network delay slows these too. It is not the
/// minimum, because the delay may begin just after the period does.
const FLOOR_QUANTILE: f64 = 0.02;
/// A delay affected nearly every request if the p10 service time is at least this fraction of its mean.
const MIN_UNIFORM_RATIO: f64 = 1.0 / 3.0;
/// Responses arrived steadily if the longest gap between them is at most this fraction of the mean delay.
const MAX_STEADY_GAP_RATIO: f64 = 0.5;
/// A call to a webhook or to etcd waits for a saturated server's CPU up to this many times as long as a request waits outside
/// the server's timer, because the call passes through more goroutines.
const CALL_WAIT_FACTOR: f64 = 2.0;
/// A load generator thread is saturated if it uses or waits for this fraction of a core.
const THREAD_SATURATION_RATIO: f64 = 0.9;

/// What the servers and the run's clients counted between the same two instants.
#[derive(Debug, Default)]
pub(crate) struct Window {
    pub(crate) servers: ScrapeDelta,
    /// The instances that could not be scraped.
    pub(crate) failures: Vec<ScrapeFailure>,
    /// The requests of all loads of the run.
    pub(crate) sent: BTreeMap<RequestKey, ClientTotals>,
}

/// The reason why time is unattributed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ambiguity {
    NoMetrics,
    /// Watches, proxied requests, and series that mix request types.
    UntimedRequests,
    /// Expected statuses that the server sends before its timer starts.
    RejectedRequests,
    /// The scraped servers counted fewer requests than the run sent.
    UncountedRequests,
    /// Other clients sent many requests of the same type.
    ForeignRequests,
    /// Requests were held up in bursts outside the server's timer.
    IntermittentDelay,
}

#[derive(Debug)]
pub(crate) struct Breakdown<'a> {
    pub(super) load: &'a Load<'a>,
    pub(super) window: &'a Window,
    /// The sum over all instances.
    pub(super) counters: Counters,
    pub(super) client: ClientTotals,
    /// Mean seconds per request. Empty if no request has a latency.
    pub(crate) times: ComponentTimes,
    /// The strongest signal of any instance.
    pub(super) pressure: Option<Pressure>,
    pub(super) ambiguities: BTreeSet<Ambiguity>,
}

impl<'a> Breakdown<'a> {
    pub(crate) fn new(load: &'a Load<'a>, window: &'a Window) -> Self {
        let instances = window.servers.instances.iter();
        let pressures = instances.filter_map(Pressure::from_instance);
        let mut breakdown = Self {
            load,
            window,
            counters: window.servers.counters(),
            client: ClientTotals::default(),
            times: ComponentTimes::default(),
            pressure: pressures.max_by(|a, b| a.max_delay().total_cmp(&b.max_delay())),
            ambiguities: BTreeSet::new(),
        };
        let by_type = server_time::split(&breakdown.counters);
        let mut sums = ComponentTimes::default();
        for (key, series) in &load.series {
            let client = ClientTotals::from_series(series);
            if client.requests == 0.0 {
                continue;
            }
            let service = client.service_seconds / client.requests;
            let sent = key.as_ref().and_then(|key| window.sent.get(key));
            // The name of a series does not show whether a PATCH is an apply.
            let as_apply = |key: &RequestKey| RequestKey {
                verb: "APPLY".to_owned(),
                ..key.clone()
            };
            let server = key.as_ref().and_then(|key| {
                let counted = by_type.get(key).filter(|server| server.requests > 0.0);
                counted.or_else(|| by_type.get(&as_apply(key)).filter(|_| key.verb == "PATCH"))
            });
            let mut times = ComponentTimes::default();
            match sent.zip(server) {
                Some((sent, server)) if sent.service_seconds > 0.0 && server.requests > 0.0 => {
                    times = breakdown.split_service_time(sent, server);
                    times.fit(service);
                    breakdown.split_outside_time(&mut times, series);
                }
                _ => {
                    let ambiguity = match key {
                        _ if window.servers.instances.is_empty() => Ambiguity::NoMetrics,
                        _ if client.unhandled(0.0) > client.requests / 2.0 && key.is_some() => {
                            Ambiguity::RejectedRequests
                        }
                        Some(key) if server_time::is_timed(key) => Ambiguity::UncountedRequests,
                        _ => Ambiguity::UntimedRequests,
                    };
                    breakdown.leave_unattributed(&mut times, service, ambiguity);
                }
            }
            sums.add_scaled(&times, client.requests);
            sums.add(Component::Client, client.waiting_seconds);
            breakdown.client.add_scaled(&client, 1.0);
        }
        breakdown.times = sums.scaled(1.0 / breakdown.client.requests);
        breakdown
    }

    /// Returns the whole latency of a load that has no baseline, as report metrics.
    pub(crate) fn metrics(&self, load: &str) -> Vec<Metric> {
        let metrics = self.times.iter().map(|(component, seconds)| Metric {
            labels: report::labels([("load", load), ("component", component.as_str())]),
            ..Metric::new(metric::ADDED_LATENCY, seconds, "seconds")
        });
        metrics.collect()
    }

    pub(super) fn mean_service_time(&self) -> f64 {
        self.client.service_seconds / self.client.requests.max(1.0)
    }

    pub(super) fn is_generator_busy(&self) -> bool {
        let shares =
            [metric::SHARD_CPU, metric::SHARD_WITHOUT_CORE].map(|name| self.load.max_metric(name));
        shares.into_iter().flatten().sum::<f64>() >= THREAD_SATURATION_RATIO
    }

    fn leave_unattributed(&mut self, times: &mut ComponentTimes, seconds: f64, reason: Ambiguity) {
        if seconds > 0.0 {
            times.add(Component::Unattributed, seconds);
            self.ambiguities.insert(reason);
        }
    }

    /// Splits the mean service time of the run's requests of one type. All time outside the server's timer is provisionally
    /// `network`.
    fn split_service_time(&mut self, sent: &ClientTotals, server: &ServerTime) -> ComponentTimes {
        let unhandled = sent.unhandled(server.requests);
        let expected = sent.requests + sent.extra_pages - unhandled;
        let tolerance = expected * COUNT_TOLERANCE + COUNT_SLACK;
        let missing = expected - server.requests;
        let service = sent.service_seconds / sent.requests;
        // The share of the servers' time that belongs to the run. Within the tolerance, it favours the server's components.
        let share = if missing < -tolerance || (0.0..=tolerance).contains(&missing) {
            expected / server.requests
        } else {
            1.0
        };
        let mut times = server.times.scaled(share / sent.requests);
        let mut outside = (service - times.total()).max(0.0);
        if missing < -tolerance {
            // The run's requests may have been slower than those of other clients, up to the servers' whole time.
            let doubtful = outside.min(server.times.total() * (1.0 - share) / sent.requests);
            self.leave_unattributed(&mut times, doubtful, Ambiguity::ForeignRequests);
            outside -= doubtful;
        } else if missing > tolerance + sent.timeouts {
            self.leave_unattributed(&mut times, outside, Ambiguity::UncountedRequests);
            return times;
        }
        if unhandled > tolerance {
            self.leave_unattributed(&mut times, outside, Ambiguity::RejectedRequests);
            return times;
        }
        if missing > 0.0 && sent.timeouts > 0.0 {
            // The server does not time a request that is cancelled in a queue.
            let waits = self.counters.waits.iter().filter(|(key, _)| !key.executed);
            let cancelled: f64 = waits.map(|(_, waits)| waits.sum()).sum();
            let queued = outside.min(cancelled / sent.requests);
            times.add(Component::ApfQueue, queued);
            outside -= queued;
        }
        times.add(Component::Network, outside);
        times
    }

    /// Decides how much of the time outside the server's timer is really `network`. The timer starts only once the server
    /// has a CPU to read the request, so the wait of a starved or paused server is outside it too.
    fn split_outside_time(&mut self, times: &mut ComponentTimes, series: &Series) {
        let service_times = decode(&series.service_time).unwrap_or_default();
        let quantile = |q| service_times.quantile(q).unwrap_or(0) as f64 / 1e9;
        let outside = times.get(Component::Network);
        let is_saturated = self.pressure.is_some_and(Pressure::is_saturation);
        let mut floor = quantile(FLOOR_QUANTILE);
        if is_saturated {
            floor -= times.get(Component::Webhook) + times.get(Component::Etcd);
        }
        let variable = (outside - floor.max(0.0)).max(0.0);
        // Nothing lies between the client and a server on the same machine.
        let kernel = self.counters.cpu_times.as_ref();
        let is_direct = kernel.is_some_and(|kernel| kernel.is_direct);
        let max_cpu_wait = match self.pressure {
            Some(_) if is_direct => f64::INFINITY,
            pressure => pressure.map_or(0.0, Pressure::max_delay),
        };
        let cpu_wait = times.take(Component::Network, variable.min(max_cpu_wait));
        times.add(Component::ApiServer, cpu_wait);
        if is_saturated {
            for component in [Component::Webhook, Component::Etcd] {
                let inflation = times.take(component, cpu_wait * CALL_WAIT_FACTOR);
                times.add(Component::ApiServer, inflation);
            }
        }
        let gap = self
            .load
            .max_metric(metric::LONGEST_GAP)
            .unwrap_or(f64::INFINITY);
        let is_persistent =
            quantile(0.1) >= outside * MIN_UNIFORM_RATIO || gap <= outside * MAX_STEADY_GAP_RATIO;
        if is_persistent && !self.is_generator_busy() {
            return;
        }
        let intermittent = times.take(Component::Network, variable - cpu_wait);
        if is_direct && !self.is_generator_busy() {
            times.add(Component::ApiServer, intermittent);
        } else {
            self.leave_unattributed(times, intermittent, Ambiguity::IntermittentDelay);
        }
    }
}
