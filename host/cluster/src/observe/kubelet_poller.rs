//! Reads the CPU time and working set of pods from `/metrics/resource` of their kubelets.
//!
//! The `pod_*` series describe the pod's cgroup, which outlives container restarts. cAdvisor samples each cgroup on its
//! own timer, every 10 to 20 s, and the kubelet repeats the last sample with its original timestamp.

mod metrics_api;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant, UNIX_EPOCH},
};

use tokio::{sync::Semaphore, task::JoinSet, time::timeout};

use super::{
    pod::Pod,
    pod_cache::PodCache,
    round::{Instance, Quantity, Reading, Round, Value},
    spec::PodSelector,
};
use crate::{
    api::{ApiFailure, Cluster, Code, Scope},
    server_metrics::{Sample, scrape_path},
};

const CPU: &str = "pod_cpu_usage_seconds_total";
const MEMORY: &str = "pod_memory_working_set_bytes";
const MAX_CONCURRENT_SCRAPES: usize = 32;
/// The scrapes pass through the API server under test, so rounds are skipped if there are many nodes.
const MAX_SCRAPES_PER_SECOND: u64 = 50;
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
const DATE_RESOLUTION: Duration = Duration::from_secs(1);

pub struct KubeletPoller {
    cluster: Cluster,
    selector: PodSelector,
    pods: PodCache,
    started: Instant,
    next_scrape: Instant,
    by_node: HashMap<String, Result<Scrape, String>>,
    /// Replaces `by_node` once `nodes/proxy` has been denied and `metrics.k8s.io` has responded.
    metrics_api: Option<Result<Scrape, String>>,
    by_uid: HashMap<String, History>,
}

struct Scrape {
    received: Instant,
    /// The node's clock at `received`, in Unix seconds.
    node_time: f64,
    by_pod: HashMap<String, Usage>,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    /// In Unix seconds, on the node's clock.
    timestamp: f64,
    cpu_seconds: f64,
    working_set: f64,
    /// The seconds before `timestamp` that `cpu_seconds` covers. `None` if it counts from the start of the pod.
    window: Option<f64>,
}

/// The last sample of one pod that was used, and its time on the local clock.
#[derive(Default)]
struct History {
    previous: Option<(Instant, Usage)>,
}

impl KubeletPoller {
    pub fn new(cluster: &Cluster, pods: &PodSelector) -> Self {
        let scope = Scope::namespace(&pods.namespace).labels(&pods.selector);
        Self {
            cluster: cluster.clone(),
            selector: pods.clone(),
            pods: PodCache::new(cluster, scope),
            started: Instant::now(),
            next_scrape: Instant::now(),
            by_node: HashMap::new(),
            metrics_api: None,
            by_uid: HashMap::new(),
        }
    }

    pub async fn poll(&mut self) -> Round {
        let pods = self.pods.list().await?;
        if self.metrics_api.is_some() {
            self.metrics_api = Some(metrics_api::fetch(&self.cluster, &self.selector).await);
        } else if Instant::now() >= self.next_scrape {
            self.scrape_nodes(&pods).await;
        }
        let mut histories = std::mem::take(&mut self.by_uid);
        let mut instances = Vec::new();
        for pod in pods {
            let mut history = histories.remove(&pod.uid).unwrap_or_default();
            let source = self.metrics_api.as_ref().or(self.by_node.get(&pod.node));
            let reading = match source.filter(|_| pod.is_running) {
                Some(Ok(scrape)) => Ok(history.advance(&pod, scrape, self.started)),
                Some(Err(error)) => Err(error.clone()),
                None => Ok(None),
            };
            let metrics_api_window = history.previous.and_then(|(_, usage)| usage.window);
            self.by_uid.insert(pod.uid.clone(), history);
            if pod.is_running || !pod.events.is_empty() {
                instances.push(Instance {
                    metrics_api_window,
                    ..pod.into_instance(reading)
                });
            }
        }
        Ok(instances)
    }

    async fn scrape_nodes(&mut self, pods: &[Pod]) {
        let running = pods.iter().filter(|pod| pod.is_running);
        let nodes: HashSet<String> = running.map(|pod| pod.node.clone()).collect();
        let pause = Duration::from_secs(nodes.len() as u64 / MAX_SCRAPES_PER_SECOND);
        self.next_scrape = Instant::now() + pause;
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_SCRAPES));
        let mut scrapes = JoinSet::new();
        for node in nodes {
            let (cluster, namespace) = (self.cluster.clone(), self.selector.namespace.clone());
            let permits = Arc::clone(&permits);
            scrapes.spawn(async move {
                let scrape = async {
                    let _permit = permits.acquire().await;
                    Scrape::fetch(&cluster, &node, &namespace).await
                };
                let result = timeout(ROUND_TIMEOUT, scrape).await;
                let timed_out = |_| Err(ApiFailure::new(Code::Timeout, "timed out"));
                (node, result.unwrap_or_else(timed_out))
            });
        }
        let scrapes = scrapes.join_all().await;
        let mut failures = scrapes
            .iter()
            .filter_map(|(_, scrape)| scrape.as_ref().err());
        let mut fallback_error = String::new();
        if failures.any(|failure| failure.code == Code::Forbidden) {
            match metrics_api::fetch(&self.cluster, &self.selector).await {
                Ok(scrape) => self.metrics_api = Some(Ok(scrape)),
                Err(error) => fallback_error = error,
            }
        }
        self.by_node.clear();
        for (node, scrape) in scrapes {
            let scrape = scrape.map_err(|failure| {
                let hint = match (failure.code, failure.status) {
                    (Code::Forbidden, _) => format!(
                        "; {fallback_error}; grant `get` on `nodes/proxy`, or `list` on `pods.metrics.k8s.io` with metrics-server"
                    ),
                    (_, 400 | 404 | 500..=503) => "; virtual nodes and the simulator have no kubelet".to_owned(),
                    _ => String::new(),
                };
                format!("the kubelet of node {node}: {failure}{hint}")
            });
            self.by_node.insert(node, scrape);
        }
    }
}

impl Scrape {
    async fn fetch(cluster: &Cluster, node: &str, namespace: &str) -> Result<Self, ApiFailure> {
        let mut by_pod: HashMap<String, Usage> = HashMap::new();
        let on_sample = |sample: &Sample<'_>| {
            if sample.label("namespace") != namespace
                || !(0.0..f64::INFINITY).contains(&sample.value)
            {
                return;
            }
            let usage = by_pod.entry(sample.label("pod").to_owned()).or_default();
            if sample.name == CPU {
                usage.cpu_seconds = sample.value;
                usage.timestamp = sample.timestamp_ms.map_or(unix_now(), |ms| ms as f64 / 1e3);
            } else {
                usage.working_set = sample.value;
            }
        };
        let path = format!("/api/v1/nodes/{node}/proxy/metrics/resource");
        let is_wanted = |name: &str| matches!(name, CPU | MEMORY);
        let sent = Instant::now();
        // The proxy forwards the kubelet's `Date` header.
        let date = scrape_path(cluster, &path, is_wanted, on_sample).await?;
        Ok(Self::new(sent, date, by_pod))
    }

    /// The local clock is more precise than the `Date` header, unless the two disagree.
    fn new(sent: Instant, date: Option<f64>, by_pod: HashMap<String, Usage>) -> Self {
        let uncertainty = (sent.elapsed() + DATE_RESOLUTION).as_secs_f64();
        let now = unix_now();
        Self {
            received: Instant::now(),
            node_time: date.map_or(now, |date| now.clamp(date, date + uncertainty)),
            by_pod,
        }
    }

    fn to_local(&self, timestamp: f64) -> Option<Instant> {
        let age = Duration::try_from_secs_f64((self.node_time - timestamp).max(0.0));
        self.received.checked_sub(age.ok()?)
    }
}

impl History {
    /// Returns the pod's usage since its previous sample, or `None` if the scrape has no new, valid sample. `started` is the
    /// start of the observation.
    fn advance(&mut self, pod: &Pod, scrape: &Scrape, started: Instant) -> Option<Reading> {
        let usage = *scrape.by_pod.get(&pod.name)?;
        // Such a sample is of an earlier pod with this name, or of a cgroup whose containers have not started.
        if usage.timestamp <= pod.start_time || usage.working_set <= 0.0 {
            return None;
        }
        let mut at = scrape.to_local(usage.timestamp)?;
        if let Some(window) = usage.window {
            return self.advance_by_window(usage, at, window);
        }
        let (since, cpu_before) = match (self.previous, scrape.to_local(pod.start_time)) {
            (Some((since, previous)), _) => {
                // The interval between two timestamps is exact unless the node's clock was adjusted. So `at` follows from the
                // previous time, but stays within the uncertainty of the estimate from `Date`.
                let interval = Duration::try_from_secs_f64(usage.timestamp - previous.timestamp);
                let exact = since.checked_add(interval.unwrap_or_default())?;
                at = exact.clamp(at.checked_sub(DATE_RESOLUTION)?, at + DATE_RESOLUTION);
                if usage.timestamp == previous.timestamp || at <= since {
                    return None;
                }
                (since, previous.cpu_seconds)
            }
            // A pod that started during the observation counts from 0. `startTime` is rounded down to a second.
            (None, Some(start)) if start + DATE_RESOLUTION > started => (start, 0.0),
            // The first sample of an older pod is only its baseline.
            (None, _) => (at, usage.cpu_seconds),
        };
        self.previous = Some((at, usage));
        let was_reset = usage.cpu_seconds < cpu_before;
        let cpu = usage.cpu_seconds - if was_reset { 0.0 } else { cpu_before };
        Some(reading(since, at, cpu, usage.working_set))
    }
}

fn reading(since: Instant, at: Instant, cpu_seconds: f64, working_set: f64) -> Reading {
    Reading {
        since,
        at,
        latency: 0.0,
        values: vec![
            (Quantity::Cpu, Value::Increase(cpu_seconds)),
            (Quantity::Memory, Value::Gauge(working_set)),
        ],
        timestamps: BTreeMap::new(),
        incomplete: BTreeSet::new(),
    }
}

fn unix_now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

#[cfg(test)]
mod tests;
