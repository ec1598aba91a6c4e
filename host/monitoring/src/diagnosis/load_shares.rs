//! Determines which API servers received a load, from their request counters.
//!
//! The counters do not identify clients, so requests of other clients count too if they have the type of the load's requests.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::{
    Buckets, InstanceDelta, RequestKey, RequestStats, ScrapeDelta,
};
use kperf_engine::phase_result::counter;
use kperf_report::{self as report, Finding, Metric};
use kperf_results::{
    names::{code, metric},
    response_counts::ResponseCounts,
    terminal_summary::format_shares,
};

use super::{breakdown::is_aggregated, client_totals::Load};

/// If the servers counted more than this multiple of the load's requests, other clients determine the shares.
const MAX_COUNTED_RATIO: f64 = 3.0;
/// The servers may lack this fraction of the requests plus a few, because they count a request only after its response.
const MAX_UNCOUNTED_RATIO: f64 = 0.02;
const UNCOUNTED_SLACK: f64 = 3.0;
/// A load is uneven if a share differs from an equal share by this fraction of it, and by more than random balancing explains.
const MIN_IMBALANCE: f64 = 0.3;
const MIN_IMBALANCE_SIGMAS: f64 = 3.0;

struct InstanceLoad<'a> {
    name: &'a str,
    requests: f64,
    latency: Buckets,
}

pub struct LoadShares<'a> {
    load: &'a Load<'a>,
    instances: Vec<InstanceLoad<'a>>,
    /// The responses that no scraped server counted; 0 if their number is insignificant.
    unscraped: f64,
    /// The fraction of the responses that no scraped server counted, for any reason.
    pub uncounted_ratio: f64,
}

impl<'a> LoadShares<'a> {
    /// Returns `None` if the counters are incomplete, or say nothing about the load.
    pub fn new(load: &'a Load<'a>, servers: &'a ScrapeDelta) -> Option<Self> {
        Self::after_late_scrape(load, servers, 0.0)
    }

    /// The fraction `missed_ratio` of the load may have been served before the first scrape.
    pub fn after_late_scrape(
        load: &'a Load<'a>,
        servers: &'a ScrapeDelta,
        missed_ratio: f64,
    ) -> Option<Self> {
        let is_incomplete = !servers.restarted().is_empty() || !servers.disappeared.is_empty();
        if is_incomplete || servers.instances.is_empty() {
            return None;
        }
        let instances = servers.instances.iter().map(|instance| InstanceLoad {
            name: &instance.instance,
            requests: 0.0,
            latency: Buckets::default(),
        });
        let mut instances: Vec<_> = instances.collect();
        let (mut all_responses, mut all_counted, mut unscraped) = (0.0, 0.0, 0.0);
        for (key, responses) in countable_responses(load, servers) {
            let served = servers
                .instances
                .iter()
                .map(|instance| served(instance, &key));
            let served: Vec<_> = served.collect();
            let counted: f64 = served.iter().map(RequestStats::count).sum();
            // Scale the counts down to the load's own responses if other clients sent such requests too.
            let own_ratio = responses / counted.max(responses);
            for (instance, served) in instances.iter_mut().zip(&served) {
                instance.requests += served.count() * own_ratio;
                instance.latency.add(&served.merged_latency());
            }
            all_responses += responses;
            all_counted += counted;
            unscraped += (responses - counted).max(0.0);
        }
        let uncounted_ratio = unscraped / f64::max(all_responses, 1.0);
        if unscraped <= all_responses * (missed_ratio + MAX_UNCOUNTED_RATIO) + UNCOUNTED_SLACK {
            unscraped = 0.0;
        }
        if all_counted > all_responses * MAX_COUNTED_RATIO {
            return None;
        }
        let shares = Self {
            load,
            instances,
            unscraped,
            uncounted_ratio,
        };
        (shares.total() > 0.0).then_some(shares)
    }

    fn total(&self) -> f64 {
        let scraped: f64 = self
            .instances
            .iter()
            .map(|instance| instance.requests)
            .sum();
        scraped + self.unscraped
    }

    pub fn metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        for instance in &self.instances {
            let share = instance.requests / self.total();
            let share = Metric::new(metric::SERVER_LOAD_SHARE, share, "ratio");
            let mean = instance.latency.mean();
            let latency =
                mean.map(|mean| Metric::new(metric::SERVER_LOAD_LATENCY, mean, "seconds"));
            metrics.extend([share].into_iter().chain(latency).map(|metric| Metric {
                labels: report::labels([("instance", instance.name)]),
                ..metric
            }));
        }
        let unscraped = self.unscraped / self.total();
        metrics.push(Metric::new(
            metric::SERVER_UNSCRAPED_SHARE,
            unscraped,
            "ratio",
        ));
        metrics
    }

    /// Returns the share of each instance, if they differ significantly.
    fn uneven_shares(&self) -> Option<Vec<f64>> {
        let total = self.total();
        let shares = self
            .instances
            .iter()
            .map(|instance| instance.requests / total);
        let shares: Vec<_> = shares.collect();
        let equal = 1.0 / shares.len() as f64;
        // The standard deviation of a share if each request goes to a random server.
        let sigma = (equal * (1.0 - equal) / total).sqrt();
        let max_deviation = (equal * MIN_IMBALANCE).max(sigma * MIN_IMBALANCE_SIGMAS);
        let is_uneven = (shares.iter()).any(|share| (share - equal).abs() > max_deviation);
        // With an unscraped server, an equal share is unknown.
        (is_uneven && self.unscraped == 0.0).then_some(shares)
    }

    /// Returns the name and the share of the least loaded instance, if the load is uneven and the baseline was even.
    pub(super) fn avoided_instance(&self, baseline: &Self) -> Option<(&'a str, f64)> {
        let has_same_instances =
            baseline.instances.len() == self.instances.len() && baseline.unscraped == 0.0;
        if !has_same_instances || baseline.uneven_shares().is_some() {
            return None;
        }
        let names = self.instances.iter().map(|instance| instance.name);
        let shares = names.zip(self.uneven_shares()?);
        shares.min_by(|(_, a), (_, b)| a.total_cmp(b))
    }

    pub(crate) fn imbalance_finding(&self) -> Option<Finding> {
        let mut shares = self.uneven_shares()?;
        // Sorted shares give the same message for runs that loaded different servers, so their warnings can be merged.
        shares.sort_by(|a, b| b.total_cmp(a));
        let count = shares.len();
        let problem = format!(
            "the {count} API servers received unequal shares of the load ({}, highest first, including other clients' requests of the same types), so the results do not describe the whole cluster",
            format_shares(&shares)
        );
        let code = code::SERVER_UNEVEN_LOAD;
        if self.load.phases.iter().all(|phase| phase.is_bulk()) {
            let reason = "like client-go, a benchmark changes its objects over one connection";
            return Some(Finding::info(code, format!("{problem}; {reason}")));
        }
        // Fewer connections may not divide evenly enough: with 4 connections to 3 servers, one server gets half of the load.
        let min_connections = 3 * count;
        let remedy = if self
            .load
            .has_closed_loop_with_fewer_clients_than(min_connections)
        {
            format!(
                "a closed loop has at most one connection for each client, so use --conns auto with a rate, or with --client {min_connections}"
            )
        } else if self.load.has_fewer_connections_than(min_connections) {
            "use --conns auto (`conns: auto` in a file), and the address of the load balancer"
                .to_owned()
        } else {
            "check the traffic of other clients, the health of the server with the lowest share, and the load balancer's algorithm".to_owned()
        };
        Some(Finding::warning(code, format!("{problem}; {remedy}")))
    }
}

/// Returns the number of responses by request type that the API servers must have counted. A server counts a watch only when
/// it ends, and counts each page of a list.
fn countable_responses(load: &Load<'_>, servers: &ScrapeDelta) -> BTreeMap<RequestKey, f64> {
    let mut responses = BTreeMap::new();
    for (key, series) in &load.series {
        let is_countable = |key: &&RequestKey| key.verb != "WATCH" && !is_aggregated(key, servers);
        let Some(key) = key.as_ref().filter(is_countable) else {
            continue;
        };
        let counts = ResponseCounts::from_series(series);
        let served = counts.served + series.counter(counter::EXTRA_PAGES);
        let instances = servers.instances.iter();
        let mut rows = instances.flat_map(|instance| instance.counters.requests.keys());
        // The 404 responses for a resource that does not exist have no counter of their own.
        let exists = series.succeeded > 0 && series.counter("status_404") == 0
            || rows.any(|row| (&row.group, &row.resource) == (&key.group, &key.resource));
        if exists && served > 0 {
            *responses.entry(without_apply(key)).or_default() += served as f64;
        }
    }
    responses
}

fn served(instance: &InstanceDelta, key: &RequestKey) -> RequestStats {
    let mut sum = RequestStats::default();
    for (row, stats) in &instance.counters.requests {
        if row.resource == key.resource && without_apply(row) == *key {
            sum.add(stats);
        }
    }
    sum
}

/// The name of a series does not show whether a PATCH is an apply.
fn without_apply(key: &RequestKey) -> RequestKey {
    let mut key = key.clone();
    if key.verb == "APPLY" {
        key.verb = "PATCH".to_owned();
    }
    key
}
