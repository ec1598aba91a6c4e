//! Scrapes container resource usage from the kubelets, at the same intervals as ClusterLoader2.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::ms;

use super::ContainerUsage;
use crate::execute::{DefaultNamespaces, TrackerSet};
use crate::measurements::{SEC, Selector, control_plane_metrics};

const SCRAPE_INTERVAL_MS: u64 = 60_000;
const CONTROL_PLANE_SCRAPE_INTERVAL_MS: u64 = 10_000;
/// In larger clusters, nodes that run only DaemonSet and static pods are not scraped.
const MAX_NODES: usize = 1000;
/// Interval for collecting responses, which the host buffers in the meantime.
const POLL_INTERVAL_NS: u64 = 2 * SEC;
/// Maximum time to wait at the end for outstanding first responses.
const FINAL_WAIT_NS: u64 = 30 * SEC;

#[derive(Default)]
pub(in crate::measurements) struct KubeletScraper {
    namespace: String,
    scrapes: Vec<NodeScrape>,
    next_poll_ns: u64,
    /// CPU samples in cores and memory samples in bytes, by `pod/container` or `node/service`.
    by_container: BTreeMap<String, (Vec<f64>, Vec<u64>)>,
    /// The most recent scrape failure.
    pub(super) last_error: Option<Failure>,
}

struct NodeScrape {
    node: String,
    call: cluster::Call,
    /// When the first request is sent. `None` once its response has arrived.
    first_request_ns: Option<u64>,
}

/// The required fields of a kubelet's `stats/summary`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Summary {
    node: Stats,
    pods: Vec<Stats>,
}

/// Statistics of a node, pod or container.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Stats {
    name: String,
    pod_ref: BTreeMap<String, String>,
    #[serde(alias = "systemContainers")]
    containers: Option<Vec<Stats>>,
    cpu: Option<ResourceStats>,
    memory: Option<ResourceStats>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ResourceStats {
    usage_nano_cores: u64,
    working_set_bytes: u64,
}

impl KubeletScraper {
    pub(super) fn start(namespace: &str) -> Self {
        let mut scraper = Self {
            namespace: namespace.to_owned(),
            ..Self::default()
        };
        scraper.last_error = scraper.start_scrapes().err();
        scraper
    }

    fn start_scrapes(&mut self) -> Result<(), Failure> {
        let mut nodes = control_plane_metrics::list_nodes()?;
        if nodes.len() > MAX_NODES {
            let selected = nodes_with_regular_pods(&self.namespace)?;
            nodes.retain(|node| node.is_control_plane || selected.contains(&node.name));
        }
        let count = nodes.len() as u64;
        for (index, node) in (0..).zip(nodes) {
            let schedule = cluster::CallTimes {
                // Spread the first scrapes evenly over one interval.
                after_ms: SCRAPE_INTERVAL_MS * index / count,
                every_ms: match node.is_control_plane {
                    true => CONTROL_PLANE_SCRAPE_INTERVAL_MS,
                    false => SCRAPE_INTERVAL_MS,
                },
            };
            let path = format!("/api/v1/nodes/{}/proxy/stats/summary", node.name);
            self.scrapes.push(NodeScrape {
                call: cluster::Call::fetch(&path, schedule)?,
                first_request_ns: Some(run::now_ns() + schedule.after_ms * 1_000_000),
                node: node.name,
            });
        }
        Ok(())
    }

    pub(in crate::measurements) fn poll_if_due(&mut self) {
        if run::now_ns() >= self.next_poll_ns {
            self.collect_responses(0);
            self.next_poll_ns = run::now_ns() + POLL_INTERVAL_NS;
        }
    }

    pub(super) fn stop(&mut self) {
        self.collect_responses(FINAL_WAIT_NS);
        self.scrapes.clear();
    }

    /// Reads all buffered responses. Waits up to `wait_ns` in total for nodes whose first response is outstanding.
    fn collect_responses(&mut self, wait_ns: u64) {
        let now_ns = run::now_ns();
        let mut scrapes = std::mem::take(&mut self.scrapes);
        for scrape in &mut scrapes {
            loop {
                let wait_ms = match scrape
                    .first_request_ns
                    .is_some_and(|first_ns| first_ns <= now_ns)
                {
                    true => ms((now_ns + wait_ns).saturating_sub(run::now_ns())),
                    false => 0,
                };
                match scrape.call.next(wait_ms) {
                    Ok(None) => break,
                    Ok(Some(reply)) => self.add(&scrape.node, &reply.body),
                    Err(failure) if matches!(&*failure.code, "interrupted" | "closed") => break,
                    Err(failure) => {
                        let message = format!(
                            "cannot scrape the kubelet of node {}: {}",
                            scrape.node, failure.message
                        );
                        self.last_error = Some(Failure { message, ..failure });
                    }
                }
                scrape.first_request_ns = None;
            }
        }
        self.scrapes = scrapes;
    }

    pub(super) fn add(&mut self, node: &str, summary: &[u8]) {
        let summary: Summary = serde_json::from_slice(summary).unwrap_or_default();
        let pods = summary
            .pods
            .iter()
            .filter(|pod| pod.pod_ref.get("namespace") == Some(&self.namespace))
            .filter_map(|pod| Some((&**pod.pod_ref.get("name")?, pod)));
        for (owner, stats) in pods.chain([(node, &summary.node)]) {
            for container in stats.containers.iter().flatten() {
                if let (Some(cpu), Some(memory)) = (&container.cpu, &container.memory) {
                    let name = format!("{owner}/{}", container.name);
                    let (cores, bytes) = self.by_container.entry(name).or_default();
                    cores.push(cpu.usage_nano_cores as f64 / 1e9);
                    bytes.push(memory.working_set_bytes);
                }
            }
        }
    }

    /// Returns the nearest-rank percentile of each container, as in ClusterLoader2.
    pub(super) fn percentile(&self, percent: usize) -> Vec<ContainerUsage> {
        let container_percentile = |(name, (cores, bytes)): (&String, &(Vec<f64>, Vec<u64>))| {
            let rank = (cores.len() * percent).div_ceil(100).saturating_sub(1);
            let (mut cores, mut bytes) = (cores.clone(), bytes.clone());
            cores.sort_by(f64::total_cmp);
            bytes.sort_unstable();
            ContainerUsage {
                name: name.clone(),
                cpu: cores.get(rank).copied().unwrap_or_default(),
                memory: bytes.get(rank).copied().unwrap_or_default(),
            }
        };
        self.by_container.iter().map(container_percentile).collect()
    }
}

/// Returns the nodes that run pods of the namespace other than DaemonSet pods and static pods.
fn nodes_with_regular_pods(namespace: &str) -> Result<BTreeSet<String>, Failure> {
    let namespaces = DefaultNamespaces::only(vec![namespace.to_owned()]);
    let pods = TrackerSet::start(&Selector::default(), &namespaces, |scope| {
        TrackerSet::options_with_deletion("system pods", Kind::new("v1", "Pod"), scope)
            .capture("/spec/nodeName")
            .capture("/metadata/ownerReferences/0/kind")
    })?;
    let mut nodes = BTreeSet::new();
    pods.for_each_present(|pod| {
        if let [node, owner] = &pod.captures[..]
            && !matches!(owner.trim_matches('"'), "DaemonSet" | "Node")
        {
            nodes.insert(node.trim_matches('"').to_owned());
        }
    });
    Ok(nodes)
}
