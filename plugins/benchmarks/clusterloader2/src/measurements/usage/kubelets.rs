//! Scrapes container resource usage from the kubelets, at the same intervals as ClusterLoader2.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::ms;

use super::Used;
use crate::execute::{Followed, Namespaces};
use crate::measurements::{SEC, Selector, control_plane};

const EVERY_MS: u64 = 60_000;
const CONTROL_PLANE_EVERY_MS: u64 = 10_000;
/// In larger clusters, nodes that run only DaemonSet and static pods are not scraped.
const MAX_NODES: usize = 1000;
/// Interval for collecting responses, which the host buffers in the meantime.
const LOOK_NS: u64 = 2 * SEC;
/// Maximum time to wait at the end for outstanding first responses.
const LAST_WAIT_NS: u64 = 30 * SEC;

#[derive(Default)]
pub(in crate::measurements) struct Kubelets {
    namespace: String,
    asked: Vec<Asked>,
    next_ns: u64,
    /// CPU samples in cores and memory samples in bytes, by `pod/container` or `node/service`.
    by_container: BTreeMap<String, (Vec<f64>, Vec<u64>)>,
    /// The most recent scrape failure.
    pub(super) why: Option<Failure>,
}

struct Asked {
    node: String,
    call: cluster::Call,
    /// When the first request is sent. `None` once its response has arrived.
    first_ns: Option<u64>,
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
    cpu: Option<Numbers>,
    memory: Option<Numbers>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Numbers {
    usage_nano_cores: u64,
    working_set_bytes: u64,
}

impl Kubelets {
    pub(super) fn start(namespace: &str) -> Self {
        let mut kubelets = Self {
            namespace: namespace.to_owned(),
            ..Self::default()
        };
        kubelets.why = kubelets.ask().err();
        kubelets
    }

    fn ask(&mut self) -> Result<(), Failure> {
        let mut nodes = control_plane::nodes()?;
        if nodes.len() > MAX_NODES {
            let wanted = with_more_than_daemons(&self.namespace)?;
            nodes.retain(|node| node.is_control_plane || wanted.contains(&node.name));
        }
        let count = nodes.len() as u64;
        for (at, node) in (0..).zip(nodes) {
            let times = cluster::CallTimes {
                after_ms: EVERY_MS * at / count,
                every_ms: match node.is_control_plane {
                    true => CONTROL_PLANE_EVERY_MS,
                    false => EVERY_MS,
                },
            };
            let path = format!("/api/v1/nodes/{}/proxy/stats/summary", node.name);
            self.asked.push(Asked {
                call: cluster::Call::fetch(&path, times)?,
                first_ns: Some(run::now_ns() + times.after_ms * 1_000_000),
                node: node.name,
            });
        }
        Ok(())
    }

    pub(in crate::measurements) fn look(&mut self) {
        if run::now_ns() >= self.next_ns {
            self.take_replies(0);
            self.next_ns = run::now_ns() + LOOK_NS;
        }
    }

    pub(super) fn stop(&mut self) {
        self.take_replies(LAST_WAIT_NS);
        self.asked.clear();
    }

    fn take_replies(&mut self, wait_ns: u64) {
        let now_ns = run::now_ns();
        let mut all = std::mem::take(&mut self.asked);
        for asked in &mut all {
            loop {
                let wait_ms = match asked.first_ns.is_some_and(|first_ns| first_ns <= now_ns) {
                    true => ms((now_ns + wait_ns).saturating_sub(run::now_ns())),
                    false => 0,
                };
                match asked.call.next(wait_ms) {
                    Ok(None) => break,
                    Ok(Some(reply)) => self.add(&asked.node, &reply.body),
                    Err(failure) if matches!(&*failure.code, "interrupted" | "closed") => break,
                    Err(failure) => {
                        let message = format!(
                            "cannot scrape the kubelet of node {}: {}",
                            asked.node, failure.message
                        );
                        self.why = Some(Failure { message, ..failure });
                    }
                }
                asked.first_ns = None;
            }
        }
        self.asked = all;
    }

    pub(super) fn add(&mut self, node: &str, summary: &[u8]) {
        let summary: Summary = serde_json::from_slice(summary).unwrap_or_default();
        let pods = summary.pods.iter();
        let pods = pods.filter(|pod| pod.pod_ref.get("namespace") == Some(&self.namespace));
        let pods = pods.filter_map(|pod| Some((&**pod.pod_ref.get("name")?, pod)));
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
    pub(super) fn percentile(&self, percent: usize) -> Vec<Used> {
        let of_container = |(name, (cores, bytes)): (&String, &(Vec<f64>, Vec<u64>))| {
            let rank = (cores.len() * percent).div_ceil(100).saturating_sub(1);
            let (mut cores, mut bytes) = (cores.clone(), bytes.clone());
            cores.sort_by(f64::total_cmp);
            bytes.sort_unstable();
            Used {
                name: name.clone(),
                cpu: cores.get(rank).copied().unwrap_or_default(),
                memory: bytes.get(rank).copied().unwrap_or_default(),
            }
        };
        self.by_container.iter().map(of_container).collect()
    }
}

/// Returns the nodes that run pods of the namespace other than DaemonSet pods and static pods.
fn with_more_than_daemons(namespace: &str) -> Result<BTreeSet<String>, Failure> {
    let within = Namespaces::only(vec![namespace.to_owned()]);
    let pods = Followed::start(&Selector::default(), &within, |scope| {
        Followed::present("system pods", Kind::new("v1", "Pod"), scope)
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
