//! `NetworkPerformanceMetrics`: measures traffic between pairs of ClusterLoader2's worker pods.
//!
//! A `NetworkTestRequest` configures one pair, and the client writes its metrics to the request's status.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::{label, ms};

use super::{MINUTE, SEC};
use crate::cl2::decode::{Fields, invalid};
use crate::execute::{Execution, Left, Trouble};
use crate::summaries::{DataItem, PerfData};

const METHOD: &str = "NetworkPerformanceMetrics";
const NAMESPACE: &str = "netperf";
const GROUP: &str = "clusterloader.io";
const API_VERSION: &str = "clusterloader.io/v1alpha1";
const KIND: &str = "NetworkTestRequest";
const PLURAL: &str = "networktestrequests";
/// All clients start together, this long after the first request is created.
const DELAY_NS: u64 = 15 * SEC;

/// The reported metrics: protocol, name, unit, and index in a worker's metrics array.
const METRICS: [(&str, &str, &str, usize); 6] = [
    ("TCP", "Throughput", "kbytes/sec", 1),
    ("UDP", "Packet_Per_Second", "pps", 10),
    ("UDP", "Jitter", "ms", 2),
    ("UDP", "Latency", "ms", 6),
    ("UDP", "Lost_Packets", "percentage", 5),
    ("HTTP", "Response_Time", "seconds", 4),
];

#[derive(Clone, Debug)]
pub enum Task {
    Start(Traffic),
    Gather,
}

#[derive(Clone, Debug)]
pub struct Traffic {
    protocol: String,
    duration_ns: u64,
    pairs: usize,
}

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        if verb != "start" {
            fields.ignore_rest();
            return Ok((verb == "gather").then_some(Self::Gather));
        }
        let duration_ns = fields.required("duration", Fields::duration_ns)?;
        let protocol = fields.required_string("protocol")?;
        let clients = fields.required("numberOfClients", Fields::count)?;
        let servers = fields.required("numberOfServers", Fields::count)?;
        let refused = |key: &str, why: &str| Err(invalid(&fields.path_of(key), why));
        if duration_ns == 0 || duration_ns % SEC != 0 {
            return refused(
                "duration",
                "must be a whole number of seconds and at least 1s",
            );
        }
        if METRICS.iter().all(|(known, ..)| *known != protocol) {
            return refused("protocol", "must be TCP, UDP or HTTP");
        }
        if clients == 0 || clients != servers {
            return refused(
                "numberOfClients",
                "must be greater than 0 and equal to numberOfServers",
            );
        }
        Ok(Some(Self::Start(Traffic {
            protocol,
            duration_ns,
            pairs: clients as usize,
        })))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        match self {
            Self::Start(traffic) => {
                traffic.start(execution.shared.context.start_unix_us)?;
                execution.started.network.keep(traffic.clone());
                Ok(())
            }
            Self::Gather => {
                let traffic = execution.started.network.take()?;
                let gathered = traffic.gather(identifier, execution).await;
                // The next measurement needs new workers.
                cluster::delete_namespace(NAMESPACE)?;
                cluster::wait_namespaces_gone(&[NAMESPACE.to_owned()], ms(10 * MINUTE))?;
                gathered
            }
        }
    }
}

impl Traffic {
    fn start(&self, start_unix_us: u64) -> Result<(), Trouble> {
        cluster::create_namespace(NAMESPACE, &[])?;
        for object in objects(2 * self.pairs) {
            cluster::apply(&object.to_string())?;
        }
        let pairs = pairs(workload::running_pods(
            NAMESPACE,
            2 * self.pairs,
            5 * MINUTE,
        )?);
        let begin_s = (start_unix_us * 1000 + run::now_ns() + DELAY_NS) / SEC;
        for (at, pair) in pairs.iter().enumerate() {
            let [client, server] = pair.each_ref().map(|pod| text(pod, "/metadata/name"));
            let request = json!({
                "apiVersion": API_VERSION,
                "kind": KIND,
                "metadata": {
                    "namespace": NAMESPACE,
                    "name": format!("network-test-{at}"),
                    "labels": {client: "clientPodName", server: "serverPodName"},
                },
                "spec": {
                    "clientPodName": client,
                    "serverPodName": server,
                    "serverPodIP": text(&pair[1], "/status/podIP"),
                    "protocol": self.protocol,
                    "duration": self.duration_ns / SEC,
                    "clientStartTimestamp": begin_s,
                    "numberOfClients": 1,
                },
                "status": {"metrics": []},
            });
            cluster::create(&request.to_string())?;
        }
        Ok(())
    }

    async fn gather(&self, identifier: &str, execution: &Execution<'_>) -> Result<(), Trouble> {
        let spare_ns = (self.pairs as u64 / 10).max(10) * SEC;
        let (mut numbers, mut errors) = (Vec::<Vec<f64>>::new(), Vec::new());
        let timeout_ns = self.duration_ns.saturating_add(DELAY_NS + spare_ns);
        let waited = execution.wait(timeout_ns, |_| {
            let all = cluster::list(&Kind::new(API_VERSION, KIND), &Scope::namespace(NAMESPACE))?;
            (numbers, errors) = (Vec::new(), Vec::new());
            for request in &all {
                let request: Value = serde_json::from_str(request).unwrap_or_default();
                let metrics = request.pointer("/status/metrics").map(Vec::deserialize);
                match (metrics, text(&request, "/status/error")) {
                    (Some(Ok(metrics)), _) if !metrics.is_empty() => numbers.push(metrics),
                    (_, "") => {}
                    (_, error) => errors.push(error.to_owned()),
                }
            }
            let (done, all) = ((numbers.len() + errors.len()) as u64, all.len() as u64);
            let why = format!("{done} of {all} clients have reported");
            Ok((done < all).then_some(Left { done, all, why }))
        });
        let waited = waited.await;
        if !numbers.is_empty() {
            self.report(&numbers, identifier, execution);
        }
        waited?;
        if numbers.len() == self.pairs {
            return Ok(());
        }
        let why = errors.first();
        Err(Trouble::Step(format!(
            "only {} of {} pod pairs reported metrics: {}",
            numbers.len(),
            self.pairs,
            why.map_or("the pods of a pair must be on different nodes", |why| why)
        )))
    }

    fn report(&self, numbers: &[Vec<f64>], identifier: &str, execution: &Execution<'_>) {
        let (ratio, percentiles) = match self.pairs {
            1 => ("1:1", &[("Value", 100)][..]),
            _ => ("N:M", &[("Perc05", 5), ("Perc50", 50), ("Perc95", 95)][..]),
        };
        let metrics = METRICS.iter().filter(|(of, ..)| *of == self.protocol);
        let items = metrics.map(|&(_, name, unit, at)| {
            // iperf's latencies are negative if the clocks of the nodes differ.
            let values = numbers.iter().filter_map(|one| one.get(at));
            let least = if self.pairs > 1 { 0.0 } else { f64::MIN };
            let mut values: Vec<f64> = values.map(|value| value.max(least)).collect();
            values.sort_by(f64::total_cmp);
            let data = percentiles.iter().filter_map(|&(key, percent)| {
                let rank = (values.len() * percent).div_ceil(100).checked_sub(1)?;
                let value = *values.get(rank)?;
                let own = [label("metric", name), label("value", key)];
                let labels = [&execution.labels_of(METHOD, identifier)[..], &own].concat();
                run::report_metric("network_performance", value, unit, &labels);
                Some((key.to_owned(), value))
            });
            DataItem {
                data: data.collect(),
                unit: unit.to_owned(),
                labels: [("Metric".to_owned(), name.to_owned())].into(),
            }
        });
        let summary = PerfData {
            version: "v1".to_owned(),
            data_items: items.collect(),
        };
        execution.document(&format!("{METHOD}_{ratio}_{}_P2P", self.protocol), &summary);
    }
}

fn text<'v>(object: &'v Value, path: &str) -> &'v str {
    let text = object.pointer(path).and_then(Value::as_str);
    text.unwrap_or_default()
}

/// Forms client and server pairs, always from the two nodes with the most unpaired pods.
fn pairs(pods: Vec<Value>) -> Vec<[Value; 2]> {
    let mut by_node: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for pod in pods {
        let node = text(&pod, "/spec/nodeName").to_owned();
        by_node.entry(node).or_default().push(pod);
    }
    let mut nodes: Vec<Vec<Value>> = by_node.into_values().collect();
    let next = || {
        nodes.sort_by_key(Vec::len);
        let [.., second, first] = &mut nodes[..] else {
            return None;
        };
        Some([first.pop()?, second.pop()?])
    };
    std::iter::from_fn(next).collect()
}

/// Returns the manifests for the workers. Unlike ClusterLoader2's workers, they are not cluster admins and write no log
/// files to their node.
fn objects(workers: usize) -> [Value; 4] {
    let rbac = "rbac.authorization.k8s.io";
    let metadata = json!({"namespace": NAMESPACE, "name": "worker"});
    let labels = json!({"group": "network", "name": "worker"});
    let cpu = json!({"cpu": "500m"});
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    [
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{PLURAL}.{GROUP}")},
            "spec": {
                "group": GROUP,
                "scope": "Namespaced",
                "names": {"plural": PLURAL, "kind": KIND},
                "versions": [
                    {"name": "v1alpha1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}},
                ],
            },
        }),
        json!({
            "apiVersion": format!("{rbac}/v1"),
            "kind": "Role",
            "metadata": metadata,
            "rules": [{"apiGroups": [GROUP], "resources": [PLURAL], "verbs": ["*"]}],
        }),
        json!({
            "apiVersion": format!("{rbac}/v1"),
            "kind": "RoleBinding",
            "metadata": metadata,
            "roleRef": {"apiGroup": rbac, "kind": "Role", "name": "worker"},
            "subjects": [{"kind": "ServiceAccount", "namespace": NAMESPACE, "name": "default"}],
        }),
        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": metadata,
            "spec": {
                "replicas": workers,
                "selector": {"matchLabels": {"name": "worker"}},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {"containers": [{
                        "name": "worker",
                        "image": "gcr.io/k8s-testimages/netperfbenchmark:0.3",
                        "args": ["--v=4", "--udpClientExtraArguments=-b 750M"],
                        "resources": {"limits": cpu, "requests": cpu},
                        "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
                    }]},
                },
            },
        }),
    ]
}
