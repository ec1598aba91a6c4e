//! Describes a diagnosis in sentences.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::{Buckets, WebhookKey};
use kperf_formats::latency_component::Component;
use kperf_text::{line, seconds};

use super::{
    breakdown::{Ambiguity, Breakdown},
    cause::{ClientWait, Diagnosis, MIN_CAUSE_SHARE, MIN_CONTRIBUTOR_SHARE},
    component_times::ComponentTimes,
    load_shares::LoadShares,
    server_time::{is_timed, stored_resource},
    stage::Stage,
};

/// Components with a smaller share of the added latency are not mentioned.
const MIN_LISTED_SHARE: f64 = 0.05;
/// The net growth stands for the sum of all increases if it is at least this fraction of the sum.
const MIN_NET_RATIO: f64 = 0.995;
const MAX_NAMED_WEBHOOKS: usize = 3;

impl Diagnosis<'_> {
    /// Returns, for example, "+3.1s per request: APF queue 2.9s (94%), API server 200ms (6%)".
    pub fn describe_breakdown(&self) -> String {
        let total = self.added.total();
        let growth = self.added.positive_total();
        let headline = match self.baseline {
            _ if self.measured.client.requests == 0.0 => {
                return "no request has a latency".to_owned();
            }
            None => format!("{} per request", seconds(total)),
            Some(_) if total < 0.0 => return "no added latency".to_owned(),
            // The shares refer to the components that grew, so their sum is stated if it is not the total.
            Some(_) if total < growth * MIN_NET_RATIO => {
                let [total, added, saved] = [total, growth, growth - total].map(seconds);
                format!("+{total} per request ({added} added, {saved} saved)")
            }
            Some(_) => format!("+{} per request", seconds(total)),
        };
        let parts = self
            .added
            .ranked()
            .into_iter()
            .filter_map(|(component, time)| {
                let share = time / growth;
                let (title, time) = (component.title(), seconds(time.abs()));
                (share.abs() >= MIN_LISTED_SHARE).then(|| match share > 0.0 {
                    true => format!("{title} {time} ({:.0}%)", share * 100.0),
                    false => format!("{title} -{time}"),
                })
            });
        format!("{headline}: {}", parts.collect::<Vec<_>>().join(", "))
    }

    /// Returns the text after "Cause: ".
    pub fn explain(&self) -> String {
        if self.has_restarted() {
            return "the API server restarted".to_owned();
        }
        let mut text = match self.cause() {
            Some((cause, _)) => self.describe_component(cause),
            None => self.describe_contributors(),
        };
        if let Some(names) = self.rejecting_webhooks().filter(|_| self.has_grown()) {
            text = format!("{text}. The errors name the admission webhook {names}");
        }
        let affected: Vec<_> = self
            .affected_instances()
            .into_iter()
            .map(|(name, _)| name)
            .collect();
        if !affected.is_empty() {
            text = format!(
                "{text}. Affected API server: {}",
                line(&affected.join(", "))
            );
        }
        let client_share = self.added.get(Component::Client) / self.added.positive_total();
        if self.client_wait == ClientWait::SlowResponses && client_share >= MIN_CONTRIBUTOR_SHARE {
            text.push_str(
                ". The client time is a consequence: all clients were waiting for these responses",
            );
        }
        let calls =
            |times: &ComponentTimes| times.get(Component::Etcd) + times.get(Component::Webhook);
        // `candidates` omits the part of these calls that may be a wait for a CPU.
        let call_wait = calls(&self.added) - calls(&self.candidates());
        if self.has_grown() && call_wait >= self.added.positive_total() * MIN_CONTRIBUTOR_SHARE {
            text.push_str(". The time in etcd or webhooks includes the server's wait for a CPU");
        }
        text
    }

    pub fn describe_pressure(&self) -> Option<String> {
        let pressure = self.measured.pressure?.describe();
        Some(match self.measured.window.servers.instances.len() {
            1 => format!("the API server {pressure}"),
            _ => format!("an API server {pressure}"),
        })
    }

    fn describe_contributors(&self) -> String {
        let candidates = self.candidates();
        let contributors = candidates.ranked().into_iter().filter(|(_, time)| {
            self.has_grown() && *time >= candidates.positive_total() * MIN_CONTRIBUTOR_SHARE
        });
        let contributors: Vec<_> = contributors.map(|(component, _)| component).collect();
        match contributors.as_slice() {
            [] if self.has_more_rejections() => "requests were rejected with HTTP 429".to_owned(),
            [] if self.has_more_errors(|_| true) => self.describe_failures(),
            [] => "unknown, because the mean latency did not grow significantly".to_owned(),
            [Component::Unattributed] if !self.pauses().is_empty() => {
                "an API server was paused".to_owned()
            }
            [Component::Unattributed] => format!("unknown, because {}", self.describe_ambiguity()),
            _ => {
                let parts = contributors
                    .iter()
                    .map(|component| self.describe_component(*component));
                let parts: Vec<_> = parts.collect();
                format!("no single cause. Contributors: {}", parts.join("; "))
            }
        }
    }

    fn describe_failures(&self) -> String {
        match self.rejecting_webhooks() {
            Some(names) => format!("the admission webhook {names} failed or denied the requests"),
            None if self.is_mostly_forbidden() => {
                "a quota, a policy or RBAC denied requests with HTTP 403; see the server's messages".to_owned()
            }
            None => "unknown, because the added latency is too small to explain the failures; see the errors".to_owned(),
        }
    }

    fn is_mostly_forbidden(&self) -> bool {
        let is_forbidden = |key: &str| key == "http/403";
        let load = self.measured.load;
        self.has_more_errors(is_forbidden) && load.errors(is_forbidden) * 2 > load.errors(|_| true)
    }

    fn describe_component(&self, component: Component) -> String {
        match component {
            Component::Client => self.describe_client_wait().to_owned(),
            Component::Network => self.describe_network(),
            Component::ApfQueue => self.describe_queue(),
            Component::Webhook => {
                let load = self.measured.load;
                self.describe_webhooks(self.baseline, |webhook| match &*webhook.kind {
                    "conversion" => load
                        .keys()
                        .any(|key| stored_resource(key) == webhook.webhook),
                    _ => load.keys().any(|key| !matches!(&*key.verb, "GET" | "LIST")),
                })
            }
            Component::Etcd
                if is_etcd_starved(self.measured)
                    && !self.baseline.is_some_and(is_etcd_starved) =>
            {
                "etcd, which spent more time waiting for a CPU than running".to_owned()
            }
            Component::Etcd => "etcd".to_owned(),
            Component::ApiServer => self.describe_server(),
            Component::Unattributed => {
                format!("unattributed time, because {}", self.describe_ambiguity())
            }
        }
    }

    /// No server counts the time for which a load balancer waits for a hung server before it chooses another.
    fn describe_network(&self) -> String {
        const NETWORK: &str = "the network, or a proxy or load balancer";
        let measured = LoadShares::new(self.measured.load, &self.measured.window.servers);
        let baseline = self
            .baseline
            .and_then(|baseline| LoadShares::new(baseline.load, &baseline.window.servers));
        match measured
            .zip(baseline)
            .and_then(|(measured, baseline)| measured.avoided_instance(&baseline))
        {
            Some((name, share)) => format!(
                "{NETWORK}, which may have waited for the API server at {} (its share of the load fell to {:.0}%)",
                line(name),
                share * 100.0
            ),
            None => NETWORK.to_owned(),
        }
    }

    /// Names the stages that grew. A signal of pressure is mentioned only if the stages leave time to explain.
    fn describe_server(&self) -> String {
        let own = self.added.get(Component::ApiServer);
        let more = self.baseline.map_or("", |_| " more");
        let stages = self.added_stages.ranked().into_iter();
        let mut reasons: Vec<_> = stages
            .filter(|(_, time)| *time >= own * MIN_CONTRIBUTOR_SHARE)
            .map(|(stage, time)| format!("spent {}{more} in {}", seconds(time), stage.title()))
            .collect();
        if self.added_stages.total() < own * MIN_CAUSE_SHARE {
            reasons.extend(self.measured.pressure.map(|pressure| pressure.describe()));
        }
        match reasons.is_empty() {
            true => "the API server".to_owned(),
            false => format!("the API server, which {}", reasons.join(", and ")),
        }
    }

    fn describe_client_wait(&self) -> &'static str {
        match self.client_wait {
            ClientWait::SendLag | ClientWait::SlowResponses => {
                match self.measured.counters.cpu_times {
                    Some(_) => {
                        "the load generator is saturated and shares its CPU cores with the server: run kperf-host on another machine"
                    }
                    None => {
                        "the load generator is saturated: give kperf-host idle CPU cores, or distribute the load"
                    }
                }
            }
            ClientWait::Failures => "requests waited for a retry or for a new connection",
            ClientWait::Credentials => {
                "requests waited while the credentials were renewed: use credentials that outlast the run"
            }
            ClientWait::Streams => "requests waited for an HTTP/2 stream: raise --conns",
            ClientWait::InFlightLimit => {
                "the limit on concurrent requests (all were waiting for responses): in an operator file, raise or remove `client`"
            }
            ClientWait::Clients => {
                "the number of clients (all were waiting for responses): remove or raise a fixed --client"
            }
        }
    }

    fn describe_queue(&self) -> String {
        let measured = self.measured;
        let requests = measured.client.requests;
        let own_seconds = self.added.get(Component::ApfQueue) * requests;
        let mut levels = BTreeMap::<&str, Buckets>::new();
        for (key, waits) in &measured.counters.waits {
            levels.entry(&key.priority_level).or_default().add(waits);
        }
        // The metrics include other clients, so name a level only if no other level can account for half of the load's wait.
        levels
            .retain(|_, waits| waits.sum() >= own_seconds / 2.0 && waits.count() >= requests / 2.0);
        let (Some((level, _)), None) = (levels.pop_first(), levels.pop_first()) else {
            return "the APF queue".to_owned();
        };
        let holders = self.describe_seat_holders(level);
        let holders = holders.map(|holders| format!(". Its seats were held by {holders}"));
        let level = line(level);
        format!(
            "the APF queue of priority level `{level}`{}",
            holders.unwrap_or_default()
        )
    }

    /// Names what took more than half of the execution time of a priority level. Other metrics have no priority level, so
    /// the execution time of all other levels is subtracted from them first.
    fn describe_seat_holders(&self, level: &str) -> Option<String> {
        let counters = &self.measured.counters;
        let in_level = counters.executions.get(level)?.sum();
        let elsewhere = counters.executions.values().map(Buckets::sum).sum::<f64>() - in_level;
        let dominates = |seconds: f64| seconds - elsewhere > in_level / 2.0;
        let conversions = counters
            .webhooks
            .iter()
            .filter(|(key, _)| key.kind == "conversion");
        let webhooks = conversions
            .map(|(_, calls)| calls)
            .chain(counters.admission.values());
        if dominates(webhooks.map(Buckets::sum).sum()) {
            return Some(format!(
                "requests waiting in {}",
                self.describe_webhooks(None, |_| true)
            ));
        }
        // The other stages precede the queue.
        let mut stages = [Stage::Authorization, Stage::AdmissionPolicies].into_iter();
        if let Some(stage) = stages.find(|stage| dominates(stage.seconds(counters))) {
            return Some(format!("requests in {}", stage.title()));
        }
        if let Some(pressure) = self
            .measured
            .pressure
            .filter(|pressure| pressure.is_saturation())
        {
            return Some(format!("requests to a server that {}", pressure.describe()));
        }
        if dominates(counters.etcd.values().map(Buckets::sum).sum()) {
            return Some("requests waiting for etcd".to_owned());
        }
        let mut types = counters.requests.iter().filter(|(key, _)| is_timed(key));
        let (key, _) = types.find(|(_, stats)| dominates(stats.sli_latency.sum()))?;
        let request_type = format!("{} {}", key.verb, key.qualified_resource());
        Some(format!("`{}` requests", line(&request_type)))
    }

    /// Names the webhooks that added the most time to `baseline`.
    fn describe_webhooks(
        &self,
        baseline: Option<&Breakdown<'_>>,
        is_candidate: impl Fn(&WebhookKey) -> bool,
    ) -> String {
        let baseline_mean = |key: &WebhookKey| baseline?.counters.webhooks.get(key)?.mean();
        let webhooks = self.measured.counters.webhooks.iter();
        let growths: Vec<_> = webhooks
            .filter(|(key, _)| is_candidate(key))
            .map(|(key, calls)| {
                let expected = baseline_mean(key).unwrap_or(0.0) * calls.count();
                (key, calls.sum() - expected)
            })
            .collect();
        let largest = growths
            .iter()
            .map(|(_, growth)| *growth)
            .fold(f64::MIN, f64::max);
        // At least half of the largest growth. The `min` keeps the largest if all growths are negative.
        let slowest = growths
            .iter()
            .filter(|(_, growth)| *growth >= largest.min(largest / 2.0));
        let names = slowest
            .take(MAX_NAMED_WEBHOOKS)
            .map(|(key, _)| match &*key.kind {
                "conversion" => format!("the conversion webhook of `{}`", line(&key.webhook)),
                _ if self.measured.counters.failed_open.get(key) > Some(&0.0) => {
                    format!(
                        "the admission webhook `{}` (failed open)",
                        line(&key.webhook)
                    )
                }
                _ => format!("the admission webhook `{}`", line(&key.webhook)),
            });
        let names = names.reduce(|names, name| format!("{names} and {name}"));
        names.unwrap_or_else(|| "a webhook".to_owned())
    }

    pub(super) fn describe_ambiguity(&self) -> String {
        let failure = self.measured.window.failures.first();
        let failure =
            failure.map(|failure| line(&format!("{}: {}", failure.instance, failure.error)));
        match (self.measured.main_ambiguity(), failure) {
            _ if !self.pauses().is_empty() => "a paused API server does not time the requests that wait for it".to_owned(),
            (Some(Ambiguity::NoMetrics), Some(failure)) => format!("server metrics are unavailable: {failure}"),
            (None, _) => "a few milliseconds outside the server's own timer may be scheduling noise".to_owned(),
            (Some(Ambiguity::NoMetrics), None) => "no API server was scraped at both the start and the end of the period".to_owned(),
            (Some(Ambiguity::UntimedRequests), _) => {
                "the server has no latency metric for watches, proxied requests, aggregated APIs, or series that mix request types".to_owned()
            }
            (Some(Ambiguity::RejectedRequests), _) => {
                "the server does not time requests that authentication, authorisation or API Priority and Fairness rejects".to_owned()
            }
            (Some(Ambiguity::UncountedRequests), Some(failure)) => format!("the metrics of an API server are missing: {failure}"),
            (Some(Ambiguity::UncountedRequests), None) => {
                "`apiserver_request_duration_seconds` counted fewer requests than were sent; an API server may not have been scraped".to_owned()
            }
            (Some(Ambiguity::ForeignRequests), _) => {
                "other clients sent many or slower requests of the same type, which the server's metrics do not separate".to_owned()
            }
            (Some(Ambiguity::WeakPressure), _) => {
                "the time outside the server's own timer may be the network, or the wait of a busy server for a CPU".to_owned()
            }
            (Some(Ambiguity::IntermittentDelay), _) => {
                "requests were held up intermittently outside the server's own timer, by a paused server or by interrupted connections".to_owned()
            }
        }
    }
}

fn is_etcd_starved(breakdown: &Breakdown<'_>) -> bool {
    let etcd = breakdown.counters.etcd_cpu_times.as_ref();
    breakdown.pressure.is_some() && etcd.is_some_and(|etcd| etcd.waiting > etcd.running)
}
