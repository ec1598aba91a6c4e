//! Compares a breakdown with its baseline, and names the cause if one component explains the difference.
//!
//! A [`Breakdown`] splits the mean response time of a load into components, such as the network or etcd. The *added* latency
//! is the difference from the baseline's breakdown, or the whole latency if there is no baseline.

use kperf_engine::phase_result::counter;
use kperf_formats::latency_component::Component;
use kperf_results::names::metric;

use super::{
    breakdown::Breakdown, component_times::ComponentTimes, server_pressure::Pressure,
    stage::StageTimes,
};

/// The share of the added latency that a cause must explain.
pub(super) const MIN_CAUSE_SHARE: f64 = 2.0 / 3.0;
/// Without a single cause, the components with at least this share are the contributors.
pub(super) const MIN_CONTRIBUTOR_SHARE: f64 = 0.15;
/// The load generator is the bottleneck if its own delays are at least this share of the added latency.
pub(super) const MIN_GENERATOR_SHARE: f64 = 0.5;
/// The mean latency has grown if it rose by this fraction, and by at least `MIN_ADDED_SECONDS`.
const MIN_GROWTH: f64 = 0.2;
const MIN_ADDED_SECONDS: f64 = 0.001;
/// If more requests failed, the mean latency must double and rise by this much. A smaller rise does not explain errors.
const MIN_ADDED_SECONDS_WITH_ERRORS: f64 = 0.05;
/// The scheduling delays of both machines end up in `network`, so a smaller addition does not point to the network.
const MIN_NETWORK_SECONDS: f64 = 0.005;
/// The growth of the service time, beyond the shortfall in throughput, from which it explains why all clients were busy.
const MIN_SERVICE_GROWTH: f64 = 1.25;
/// A call to a webhook or to etcd waits for a saturated server's CPU up to this many times as long as a request waits outside
/// the server's timer, because the call passes through more goroutines.
const CALL_WAIT_FACTOR: f64 = 2.0;

/// The main reason for the `client` component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientWait {
    /// The load generator was short of CPU.
    SendLag,
    /// All clients or streams were waiting for responses that had become slower.
    SlowResponses,
    /// Requests waited for a `Retry-After` delay or a new connection.
    Failures,
    /// Requests waited for a renewal of the credentials.
    Credentials,
    /// Requests waited for an HTTP/2 stream.
    Streams,
    /// Requests waited for an idle client.
    Clients,
    /// The actions of a bulk operation waited at its limit on concurrent actions.
    InFlightLimit,
}

#[derive(Debug)]
pub struct Diagnosis<'a> {
    pub(super) measured: &'a Breakdown<'a>,
    pub(super) baseline: Option<&'a Breakdown<'a>>,
    /// Mean seconds per request, minus the baseline's.
    pub added: ComponentTimes,
    pub added_stages: StageTimes,
    pub(super) client_wait: ClientWait,
}

impl<'a> Diagnosis<'a> {
    pub fn new(measured: &'a Breakdown<'a>) -> Self {
        let baseline = measured.baseline;
        let mut added_stages = measured.stages.clone();
        let mut added = measured.times.clone();
        if let Some(baseline) = baseline.filter(|_| measured.client.requests > 0.0) {
            // A component that could not be measured has not become faster, so its baseline is subtracted from the
            // unattributed time instead.
            let is_unattributed = measured.times.iter().all(|(component, _)| {
                matches!(component, Component::Client | Component::Unattributed)
            });
            for (component, seconds) in baseline.times.iter() {
                let is_unknown = is_unattributed && component != Component::Client;
                added.add(
                    if is_unknown {
                        Component::Unattributed
                    } else {
                        component
                    },
                    -seconds,
                );
            }
            if added_stages != StageTimes::default() {
                added_stages.add_scaled(&baseline.stages, -1.0);
            }
        }
        let mut diagnosis = Self {
            measured,
            baseline,
            added,
            added_stages,
            // A placeholder: the classification needs the other fields.
            client_wait: ClientWait::Clients,
        };
        diagnosis.client_wait = diagnosis.classify_client_wait();
        diagnosis
    }

    /// Returns the cause and its share of the added latency.
    pub fn cause(&self) -> Option<(Component, f64)> {
        let candidates = self.candidates();
        let (component, seconds) = candidates.ranked().first().copied()?;
        // Time that was unattributed only in the baseline may have been in this component all along.
        let reattributed = (-self.added.get(Component::Unattributed)).max(0.0);
        let certain_share =
            (seconds - self.max_call_wait(component) - reattributed) / candidates.positive_total();
        let is_nameable = match component {
            Component::Unattributed => false,
            Component::Client => self.client_wait != ClientWait::Failures,
            _ => true,
        };
        let share_of_all = self.added.get(component) / self.added.positive_total();
        // A restart resets the server's metrics, and is an explanation of its own.
        (self.has_grown()
            && is_nameable
            && certain_share >= MIN_CAUSE_SHARE
            && !self.has_restarted())
        .then_some((component, share_of_all))
    }

    pub fn is_generator_limited(&self) -> bool {
        let client = self.added.get(Component::Client);
        let is_own_wait = match self.client_wait {
            ClientWait::SendLag | ClientWait::Streams | ClientWait::Credentials => true,
            // Only a baseline shows that the responses have not become slower.
            ClientWait::Clients | ClientWait::InFlightLimit => self.baseline.is_some(),
            ClientWait::SlowResponses | ClientWait::Failures => false,
        };
        // A negligible wait does not explain failures.
        let is_relevant = self.has_grown() || !self.has_more_errors(|_| true);
        is_own_wait
            && is_relevant
            && client > 0.0
            && client >= self.added.positive_total() * MIN_GENERATOR_SHARE
    }

    pub(super) fn has_grown(&self) -> bool {
        let baseline = self.baseline.map_or(0.0, |baseline| baseline.times.total());
        let min_added = match self.has_more_errors(|_| true) {
            true => baseline.max(MIN_ADDED_SECONDS_WITH_ERRORS),
            false => (baseline * MIN_GROWTH).max(MIN_ADDED_SECONDS),
        };
        self.added.total() >= min_added
    }

    /// Returns true if the ratio of the errors with a matching key has more than doubled.
    pub(super) fn has_more_errors(&self, is_match: impl Fn(&str) -> bool) -> bool {
        let ratio = |breakdown: &Breakdown<'_>| {
            let load = breakdown.load;
            load.errors(&is_match) as f64 / load.counter(counter::SENT).max(1.0)
        };
        ratio(self.measured) > self.baseline.map_or(0.0, ratio) * 2.0
    }

    pub(super) fn has_restarted(&self) -> bool {
        let mut instances = self.measured.window.servers.instances.iter();
        instances.any(|instance| instance.restarted)
    }

    /// Returns the added latency that may be named, without the waits that are only a consequence of another component.
    pub(super) fn candidates(&self) -> ComponentTimes {
        let mut candidates = self.added.clone();
        if candidates.get(Component::Network) < MIN_NETWORK_SECONDS {
            let noise = candidates.take(Component::Network, MIN_NETWORK_SECONDS);
            candidates.add(Component::Unattributed, noise);
        }
        if self.client_wait == ClientWait::SlowResponses {
            let consequence =
                self.added.get(Component::Client) - self.added_mean(metric::SEND_LAG_MEAN);
            candidates.take(Component::Client, consequence);
        }
        if candidates.get(Component::ApiServer) >= candidates.positive_total() / 2.0 {
            for component in [Component::Webhook, Component::Etcd] {
                candidates.take(component, self.max_call_wait(component));
            }
        }
        candidates
    }

    /// Returns how much of a component's added time may be the wait of a saturated server for its own CPU. This estimate
    /// changes no figure, and cannot make the server the cause unless the server has half of the measured time.
    fn max_call_wait(&self, component: Component) -> f64 {
        let is_saturated = self.measured.pressure.is_some_and(Pressure::is_saturation);
        let before = self.baseline.map_or(0.0, |baseline| baseline.cpu_wait);
        match component {
            Component::Webhook | Component::Etcd if is_saturated => {
                (self.measured.cpu_wait - before).max(0.0) * CALL_WAIT_FACTOR
            }
            _ => 0.0,
        }
    }

    /// Returns the growth of a phase metric that is a mean per request.
    fn added_mean(&self, name: &str) -> f64 {
        let mean = |breakdown: &Breakdown<'_>| breakdown.load.max_metric(name).unwrap_or(0.0);
        (mean(self.measured) - self.baseline.map_or(0.0, mean)).max(0.0)
    }

    /// Returns the first reason that applies. A measured wait applies if it explains half of the added `client` time.
    fn classify_client_wait(&self) -> ClientWait {
        let load = self.measured.load;
        let half_of_wait = self.added.get(Component::Client) / 2.0;
        let is_bulk = load.phases.iter().all(|phase| phase.is_bulk());
        if self.added_mean(metric::SEND_LAG_MEAN) >= half_of_wait {
            ClientWait::SendLag
        } else if self.are_responses_slow() {
            ClientWait::SlowResponses
        } else if self.added_mean(metric::STREAM_WAIT_MEAN) >= half_of_wait {
            ClientWait::Streams
        } else if is_bulk && load.counter(counter::LATE) > load.counter(counter::FEED_STARVED) {
            ClientWait::InFlightLimit
        } else if is_bulk || self.measured.is_generator_busy() {
            ClientWait::SendLag
        } else if self.max_credential_wait() > half_of_wait.max(0.0) {
            ClientWait::Credentials
        } else if load.counter(counter::RETRIES) + load.counter(counter::REDIALS) > 0.0 {
            ClientWait::Failures
        } else {
            ClientWait::Clients
        }
    }

    /// Returns an upper bound of the mean wait for a renewal of the credentials.
    fn max_credential_wait(&self) -> f64 {
        let seconds = self.measured.load.series.iter().map(|(_, series)| {
            let waits = series.counter(counter::CREDENTIAL_WAITS) as f64;
            waits * series.response_time.max_ns as f64 / 1e9
        });
        seconds.sum::<f64>() / self.measured.client.requests.max(1.0)
    }

    /// Returns true if the same concurrency would have carried the whole load at the baseline's service time (Little's
    /// law).
    fn are_responses_slow(&self) -> bool {
        let load = self.measured.load;
        let sent = load.counter(counter::SENT).max(1.0);
        let shortfall = 1.0 + load.never_sent() / sent;
        self.baseline.is_some_and(|baseline| {
            let needed = baseline.mean_service_time() * shortfall * MIN_SERVICE_GROWTH;
            self.measured.mean_service_time() >= needed
        })
    }
}
