//! Breaks down the mean response time of a load in one period.
//!
//! The *server's timer* is the duration that an API server measures for a request. The rest of the client's service time is
//! *outside* that timer, and counts as `network` unless there is evidence against it. Time that cannot be assigned to a
//! component is `unattributed`, with an [`Ambiguity`] as the reason.
//!
//! A server that is short of CPU starts its timer late, so its wait for a CPU looks like network time. A network delay slows
//! all requests, whereas that wait spares the fastest ones. If the server shows [`Pressure`], the outside time above that of
//! the fastest requests therefore counts as `apiserver`. `max_explained_wait` limits this amount.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::server_metrics::{
    Counters, InstanceDelta, RequestKey, ScrapeDelta, ScrapeFailure,
};
use kperf_engine::{histogram::TimeHistogram, phase_result::counter};
use kperf_formats::latency_component::Component;
use kperf_report::{self as report, Metric, Series};
use kperf_results::{histogram::decode, names::metric};

use super::{
    client_totals::{ClientTotals, Load},
    component_times::ComponentTimes,
    server_pressure::Pressure,
    server_time::{self, ServerTime, ServerTimes},
    stage::{Stage, StageTimes, max_audit_delay},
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
/// A longer service time, in seconds, may be a pause instead of a network delay.
pub(super) const MIN_HANG_TIME: f64 = 1.0;
/// A delay in part of a period is constant if it affected this fraction of the requests, if their quartiles have at
/// least this ratio, and if it lasted for this many times its own length.
const MIN_DELAYED_SHARE: f64 = 0.25;
const MIN_QUARTILE_RATIO: f64 = 0.75;
const MIN_ROUND_TRIPS: f64 = 3.0;
/// Competition for cores adds at most this many times as much outside the server's timer as within it.
const MAX_UNTIMED_RATIO: f64 = 3.0;
/// The servers' mean does not describe the run's requests if slower requests of other clients took this share of the time.
pub(super) const MAX_FOREIGN_SHARE: f64 = 0.25;
/// The most that the loopback interface and TLS add to a request, in seconds.
const MAX_LOOPBACK_TIME: f64 = 0.001;
/// A load is higher than its baseline if its rate grew by this factor.
const MIN_RATE_GROWTH: f64 = 1.02;
/// A load generator thread is saturated if it uses or waits for this fraction of a core.
const THREAD_SATURATION_RATIO: f64 = 0.9;

/// What the servers and the run's clients counted between the same two instants.
#[derive(Debug, Default)]
pub struct Window {
    pub servers: ScrapeDelta,
    /// The instances that could not be scraped.
    pub failures: Vec<ScrapeFailure>,
    /// The requests of all loads of the run.
    pub sent: BTreeMap<RequestKey, ClientTotals>,
    /// Whether the server is a simulator in this process.
    pub is_in_process: bool,
}

impl Window {
    fn strongest(&self, signal: impl Fn(&InstanceDelta) -> Option<Pressure>) -> Option<Pressure> {
        let pressures = self.servers.instances.iter().filter_map(signal);
        pressures.max_by(|a, b| a.max_delay().total_cmp(&b.max_delay()))
    }
}

/// Returns true if the servers neither serve nor store an extension's resource, and so only proxy its requests.
pub(super) fn is_aggregated(key: &RequestKey, servers: &ScrapeDelta) -> bool {
    let resource = server_time::stored_resource(key);
    let is_local = |instance: &InstanceDelta| {
        let mut served = instance.counters.requests.keys();
        served.any(|other| other.group == key.group && server_time::is_timed(other))
            || instance.gauges.objects.contains_key(&resource)
    };
    key.is_extension() && !servers.instances.iter().any(is_local)
}

/// The reason why time is unattributed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ambiguity {
    NoMetrics,
    /// Watches, proxied requests, aggregated APIs, and series that mix request types.
    UntimedRequests,
    /// Expected statuses that the server sends before its timer starts.
    RejectedRequests,
    /// The scraped servers counted fewer requests than the run sent.
    UncountedRequests,
    /// Other clients sent many or slower requests of the same type.
    ForeignRequests,
    /// Requests were held up in bursts outside the server's timer.
    IntermittentDelay,
    /// The time outside the server's timer grew by more than the server's shortage of CPU explains.
    WeakPressure,
}

#[derive(Debug)]
pub struct Breakdown<'a> {
    pub(super) load: &'a Load<'a>,
    pub(super) window: &'a Window,
    pub(super) baseline: Option<&'a Self>,
    /// The sum over all instances.
    pub(super) counters: Counters,
    pub(super) client: ClientTotals,
    /// Mean seconds per request. Empty if no request has a latency.
    pub times: ComponentTimes,
    /// Parts of the `apiserver` time.
    pub(super) stages: StageTimes,
    /// The part of the `apiserver` time that requests are estimated to have waited for a CPU outside the server's timer.
    pub(super) cpu_wait: f64,
    /// The strongest signal of any instance that can explain a difference from the baseline.
    pub(super) pressure: Option<Pressure>,
    pub(super) ambiguities: BTreeSet<Ambiguity>,
}

impl<'a> Breakdown<'a> {
    pub fn new(load: &'a Load<'a>, window: &'a Window, baseline: Option<&'a Self>) -> Self {
        let mut breakdown = Self {
            load,
            window,
            baseline,
            counters: window.servers.counters(),
            client: ClientTotals::default(),
            times: ComponentTimes::default(),
            stages: StageTimes::default(),
            cpu_wait: 0.0,
            pressure: None,
            ambiguities: BTreeSet::new(),
        };
        breakdown.pressure = window.strongest(|instance| breakdown.added_pressure(instance));
        let by_type = server_time::split(&breakdown.counters);
        let mut sums = ComponentTimes::default();
        for (key, series) in &load.series {
            let client = ClientTotals::from_series(series);
            if client.requests == 0.0 {
                continue;
            }
            let times = breakdown.split_series(key.as_ref(), series, &client, &by_type);
            sums.add_scaled(&times, client.requests);
            sums.add(Component::Client, client.waiting_seconds);
            breakdown.client.add_scaled(&client, 1.0);
        }
        breakdown.times = sums.scaled(1.0 / breakdown.client.requests);
        breakdown.stages = breakdown.stages.scaled(1.0 / breakdown.client.requests);
        breakdown.cpu_wait /= breakdown.client.requests.max(1.0);
        breakdown
    }

    /// Splits the mean service time of one series, whose totals are `client`. Also adds to the stages, the wait for a CPU and
    /// the ambiguities of the breakdown.
    fn split_series(
        &mut self,
        key: Option<&RequestKey>,
        series: &Series,
        client: &ClientTotals,
        by_type: &ServerTimes,
    ) -> ComponentTimes {
        let window = self.window;
        let service = client.service_seconds / client.requests;
        let sent = key.and_then(|key| window.sent.get(key));
        let server = key.and_then(|key| by_type.get(&self.served_key(key)));
        let mut times = ComponentTimes::default();
        if key.is_some_and(|key| self.has_slower_foreign_requests(key, series)) {
            self.leave_unattributed(&mut times, service, Ambiguity::ForeignRequests);
            return times;
        }
        match sent.zip(server) {
            Some((sent, server)) if sent.service_seconds > 0.0 && server.requests > 0.0 => {
                // `sent` assumes evenly spread responses, so it misses part of a burst just before a scrape.
                let has_burst = (sent.requests..=server.requests).contains(&client.requests);
                let sent = if has_burst { client } else { sent };
                times = self.split_service_time(sent, server);
                // The window may include faster requests from before and after the period.
                let slowdown = (service * sent.requests / sent.service_seconds).max(1.0);
                let audit = max_audit_delay(&self.counters, sent.requests) * slowdown;
                times.fit(service);
                self.add_stages(&mut times, server, audit, client.requests);
                let cpu_wait = self.split_outside_time(&mut times, series);
                self.cpu_wait += cpu_wait * client.requests;
            }
            _ => {
                let ambiguity = self.explain_missing_server_time(key, client);
                self.leave_unattributed(&mut times, service, ambiguity);
            }
        }
        times
    }

    /// Returns why the servers have no duration that can be compared with a series.
    fn explain_missing_server_time(
        &self,
        key: Option<&RequestKey>,
        client: &ClientTotals,
    ) -> Ambiguity {
        let servers = &self.window.servers;
        let served = 0.0;
        let is_mostly_rejected = client.unhandled(served) > client.requests / 2.0;
        match key {
            _ if servers.instances.is_empty() => Ambiguity::NoMetrics,
            Some(_) if is_mostly_rejected => Ambiguity::RejectedRequests,
            Some(key) if server_time::is_timed(key) && !is_aggregated(key, servers) => {
                Ambiguity::UncountedRequests
            }
            _ => Ambiguity::UntimedRequests,
        }
    }

    /// Returns the key under which the servers counted requests. The name of a series does not show whether a PATCH is an apply.
    pub(super) fn served_key(&self, key: &RequestKey) -> RequestKey {
        let stats = self.counters.requests.get(key);
        let mut served = key.clone();
        if key.verb == "PATCH" && stats.is_none_or(|stats| stats.merged_latency().count() == 0.0) {
            "APPLY".clone_into(&mut served.verb);
        }
        served
    }

    pub(super) fn baseline_of(&self, instance: &InstanceDelta) -> Option<&InstanceDelta> {
        let mut instances = self.baseline?.window.servers.instances.iter();
        instances.find(|before| before.instance == instance.instance)
    }

    /// Returns the signal of an instance, unless the baseline has it too. Unchanged saturation does explain why a higher
    /// load is slower.
    pub(super) fn added_pressure(&self, instance: &InstanceDelta) -> Option<Pressure> {
        let pressure = Pressure::from_instance(instance)?;
        let Some((baseline, before)) = self.baseline.zip(self.baseline_of(instance)) else {
            return Some(pressure);
        };
        let is_higher = self.load.offered_rate() > baseline.load.offered_rate() * MIN_RATE_GROWTH;
        (pressure.has_grown(instance, before) || is_higher && pressure.is_saturation())
            .then_some(pressure)
    }

    /// Returns the whole latency of a load that has no baseline, as report metrics.
    pub fn metrics(&self, load: &str) -> Vec<Metric> {
        let metrics = self.times.iter().map(|(component, seconds)| Metric {
            labels: report::labels([("load", load), ("component", component.as_str())]),
            ..Metric::new(metric::ADDED_LATENCY, seconds, "seconds")
        });
        metrics.chain(self.stages.metrics(load)).collect()
    }

    /// Like [`Self::metrics`], for each series. The few samples of one series can make periodic pauses look like a constant
    /// delay, so the whole load decides whether the network was slow.
    pub(crate) fn metrics_by_series(&self) -> Vec<Metric> {
        let was_paused = self.ambiguities.contains(&Ambiguity::IntermittentDelay)
            && self.times.get(Component::Unattributed) > self.times.get(Component::Network);
        let metrics = self.load.by_series().flat_map(|(series, load)| {
            let mut breakdown = Breakdown::new(&load, self.window, None);
            let times = &mut breakdown.times;
            let variable = times.get(Component::Network) - series.service_time.min_ns as f64 / 1e9;
            if was_paused && variable > 0.0 {
                let moved = times.take(Component::Network, variable);
                times.add(Component::Unattributed, moved);
            }
            breakdown.metrics(&series.name)
        });
        metrics.collect()
    }

    /// Many loads have a few watches, which are the reason only if they account for most of the unattributed time.
    pub(super) fn main_ambiguity(&self) -> Option<&Ambiguity> {
        let timed: f64 = self
            .load
            .by_series()
            .map(|(series, _)| ClientTotals::from_series(series).service_seconds)
            .sum();
        let untimed = (self.client.service_seconds - timed) / self.client.requests.max(1.0);
        let is_minor = untimed < self.times.get(Component::Unattributed) / 2.0;
        let mut reasons = self.ambiguities.iter();
        reasons
            .find(|reason| **reason != Ambiguity::UntimedRequests || !is_minor)
            .or(self.ambiguities.first())
    }

    pub(super) fn mean_service_time(&self) -> f64 {
        self.client.service_seconds / self.client.requests.max(1.0)
    }

    pub(super) fn is_generator_busy(&self) -> bool {
        let shares =
            [metric::SHARD_CPU, metric::SHARD_WITHOUT_CORE].map(|name| self.load.max_metric(name));
        shares.into_iter().flatten().sum::<f64>() >= THREAD_SATURATION_RATIO
    }

    /// A request that took the server longer than any request of the series came from another client, for example with
    /// a webhook that applies only to its namespace.
    pub(super) fn has_slower_foreign_requests(&self, key: &RequestKey, series: &Series) -> bool {
        let counted = self
            .window
            .sent
            .get(key)
            .zip(self.counters.requests.get(&self.served_key(key)));
        let Some((sent, served)) = counted.filter(|_| server_time::is_timed(key)) else {
            return false;
        };
        let (own, served) = (ClientTotals::from_series(series), served.merged_latency());
        // The run's failed requests and its other series may be slower too.
        let failed = series.counter(counter::FAILED_SERVICE_US) as f64 / 1e6;
        let others = (sent.service_seconds - own.service_seconds).max(0.0);
        let foreign =
            served.min_sum_above(series.service_time.max_ns as f64 / 1e9) - failed - others;
        own.timeouts + sent.timeouts == 0.0
            && served.count() > sent.requests
            && foreign > served.sum().max(own.service_seconds) * MAX_FOREIGN_SHARE
    }

    pub(super) fn has_many_foreign_requests(&self, key: &RequestKey, served: f64) -> bool {
        let sent = self
            .window
            .sent
            .get(key)
            .map_or(0.0, |sent| sent.requests + sent.extra_pages);
        served > sent * (1.0 + COUNT_TOLERANCE) + COUNT_SLACK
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
        let has_foreign_requests = missing < -tolerance;
        // The share of the servers' time that belongs to the run. Within the tolerance, it favours the server's components.
        let share = if has_foreign_requests || (0.0..=tolerance).contains(&missing) {
            expected / server.requests
        } else {
            1.0
        };
        let mut times = server.times.scaled(share / sent.requests);
        let mut outside = (service - times.total()).max(0.0);
        if has_foreign_requests {
            // The run's requests may have been slower than those of other clients, up to the servers' whole time.
            let ambiguous = outside.min(server.times.total() * (1.0 - share) / sent.requests);
            self.leave_unattributed(&mut times, ambiguous, Ambiguity::ForeignRequests);
            outside -= ambiguous;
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

    /// Adds the stages of a series, and moves the audit time after the server's timer from `network` to `apiserver`.
    fn add_stages(
        &mut self,
        times: &mut ComponentTimes,
        server: &ServerTime,
        max_audit: f64,
        requests: f64,
    ) {
        let share = times.get(Component::ApiServer) / server.times.get(Component::ApiServer);
        if share.is_finite() {
            self.stages.add_scaled(&server.stages, share * requests);
        }
        if max_audit > 0.0 {
            let audit = times.take(Component::Network, max_audit);
            times.add(Component::ApiServer, audit);
            self.stages.add(Stage::Audit, audit * requests);
        }
    }

    /// Returns the mean time per request of a constant delay that began late or ended early, or else 0. In contrast, a
    /// pause delays each request by the rest of the pause, or delays only one request of each client.
    fn partial_delay(&self, service_times: &TimeHistogram) -> f64 {
        let quantile = |q| service_times.quantile(q).unwrap_or(0) as f64 / 1e9;
        let fastest = quantile(FLOOR_QUANTILE);
        let boundary = fastest.midpoint(service_times.mean() / 1e9);
        let percentiles = (0..100).map(|percent| quantile((f64::from(percent) + 0.5) / 100.0));
        // The share of the requests that were delayed.
        let share = percentiles.filter(|time| *time > boundary).count() as f64 / 100.0;
        // The lower and the upper quartile of the delay of those requests.
        let [low, high] = [0.75, 0.25].map(|above| quantile(1.0 - share * above) - fastest);
        let is_constant = share >= MIN_DELAYED_SHARE
            && low >= high * MIN_QUARTILE_RATIO
            && high * MIN_ROUND_TRIPS <= share * self.load.seconds();
        if is_constant { low * share } else { 0.0 }
    }

    /// Returns the longest wait for a CPU that the evidence supports. An unchanged signal explains only the baseline's
    /// wait, and a server that competes for cores becomes slower within its timer too.
    fn max_explained_wait(&self, times: &ComponentTimes) -> f64 {
        let timed =
            |times: &ComponentTimes| times.get(Component::ApiServer) + times.get(Component::Etcd);
        let (wait_before, timed_before) = self.baseline.map_or((0.0, 0.0), |baseline| {
            (
                baseline.cpu_wait,
                timed(&baseline.times) - baseline.cpu_wait,
            )
        });
        match self.pressure {
            None => wait_before,
            Some(Pressure::CoresShared { .. } | Pressure::SchedulingLatency(_)) => {
                wait_before + (timed(times) - timed_before).max(0.0) * MAX_UNTIMED_RATIO
            }
            Some(_) => f64::INFINITY,
        }
    }

    /// Returns true if a mean delay of `outside` seconds affected nearly all requests, or if responses kept arriving. A pause
    /// of the server does neither.
    fn is_delay_persistent(&self, service_times: &TimeHistogram, outside: f64) -> bool {
        let quantile = |q| service_times.quantile(q).unwrap_or(0) as f64 / 1e9;
        let gap = self
            .load
            .max_metric(metric::LONGEST_GAP)
            .unwrap_or(f64::INFINITY);
        // While one of several servers hangs, the others keep the gaps short.
        let may_have_hung =
            self.window.servers.instances.len() > 1 && quantile(1.0) >= MIN_HANG_TIME;
        let is_steady = gap <= outside * MAX_STEADY_GAP_RATIO && !may_have_hung;
        quantile(0.1) >= outside * MIN_UNIFORM_RATIO || is_steady
    }

    /// Decides how much of the time outside the server's timer is really `network`. The timer starts only once the server
    /// has a CPU to read the request, so the wait of a starved or paused server is outside it too. Returns the wait
    /// for a CPU.
    fn split_outside_time(&mut self, times: &mut ComponentTimes, series: &Series) -> f64 {
        let service_times = decode(&series.service_time).unwrap_or_default();
        let quantile = |q| service_times.quantile(q).unwrap_or(0) as f64 / 1e9;
        let outside = times.get(Component::Network);
        // Nothing lies between the client and a server on the same machine.
        let kernel = self.counters.cpu_times.as_ref();
        let is_direct = kernel.is_some_and(|kernel| kernel.is_direct);
        if self.window.is_in_process && !self.is_generator_busy() {
            // The requests have waited for the simulator's only thread.
            let wait = times.take(Component::Network, (outside - MAX_LOOPBACK_TIME).max(0.0));
            times.add(Component::ApiServer, wait);
            return wait;
        }
        let pressure = self.window.strongest(Pressure::from_instance);
        // The time that even the fastest requests needed may be the network. Only the time above it can be a wait for a CPU.
        let mut floor = quantile(FLOOR_QUANTILE);
        if !is_direct {
            floor += self.partial_delay(&service_times);
        }
        if pressure.is_some_and(Pressure::is_saturation) {
            floor -= times.get(Component::Webhook) + times.get(Component::Etcd);
        }
        let variable = (outside - floor.max(0.0)).max(0.0);
        let max_wait = match pressure {
            Some(_) if is_direct => f64::INFINITY,
            _ => pressure.map_or(0.0, Pressure::max_delay),
        };
        let possible_wait = times.take(Component::Network, variable.min(max_wait));
        let cpu_wait = match is_direct {
            true => possible_wait,
            false => possible_wait.min(self.max_explained_wait(times)),
        };
        times.add(Component::ApiServer, cpu_wait);
        self.leave_unattributed(times, possible_wait - cpu_wait, Ambiguity::WeakPressure);
        if self.is_delay_persistent(&service_times, outside) && !self.is_generator_busy() {
            return cpu_wait;
        }
        let intermittent = times.take(Component::Network, variable - possible_wait);
        if is_direct && !self.is_generator_busy() {
            times.add(Component::ApiServer, intermittent);
        } else {
            self.leave_unattributed(times, intermittent, Ambiguity::IntermittentDelay);
        }
        cpu_wait
    }
}
