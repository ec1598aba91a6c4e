//! `NetworkPerformanceMetrics`: measures traffic between pairs of ClusterLoader2's worker pods.
//!
//! A `NetworkTestRequest` configures one pair, and the client writes its metrics to the request's status.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;
use workload::{label, ms};

use super::{MINUTE, SEC};
use crate::summary_files::{DataItem, PerfData};
use crate::test_config::decode::{Fields, invalid};
use crate::{
    execute::{Execution, StepError, WaitProgress},
    names::metric,
};

const METHOD: &str = "NetworkPerformanceMetrics";
const NAMESPACE: &str = "netperf";
const GROUP: &str = "clusterloader.io";
const API_VERSION: &str = "clusterloader.io/v1alpha1";
const KIND: &str = "NetworkTestRequest";
const PLURAL: &str = "networktestrequests";
/// All clients start together, this long after the first request is created.
const START_DELAY_NS: u64 = 15 * SEC;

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
    Start(TrafficSpec),
    Gather,
}

#[derive(Clone, Debug)]
pub struct TrafficSpec {
    protocol: String,
    duration_ns: u64,
    pairs: usize,
}

impl Task {
    pub(super) fn declare_requests(&self) {
        if let Self::Start(_) = self {
            let need = Need::Required;
            need.declare_helper("apply", worker_manifests(0));
            need.declare(&["list"], &Kind::new("v1", "Pod"), NAMESPACE);
            need.declare(
                &["create", "list"],
                &Kind::new(API_VERSION, KIND),
                NAMESPACE,
            );
            need.declare(&["get", "delete"], &Kind::new("v1", "Namespace"), "");
        }
    }

    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        if action != "start" {
            fields.ignore_remaining();
            return Ok((action == "gather").then_some(Self::Gather));
        }
        let duration_ns = fields.required("duration", Fields::duration_ns)?;
        let protocol = fields.required_string("protocol")?;
        let clients = fields.required("numberOfClients", Fields::count)?;
        let servers = fields.required("numberOfServers", Fields::count)?;
        let reject = |key: &str, reason: &str| Err(invalid(&fields.field_path(key), reason));
        if duration_ns == 0 || duration_ns % SEC != 0 {
            return reject(
                "duration",
                "must be a whole number of seconds and at least 1s",
            );
        }
        if METRICS.iter().all(|(supported, ..)| *supported != protocol) {
            return reject("protocol", "must be TCP, UDP or HTTP");
        }
        if clients == 0 || clients != servers {
            return reject(
                "numberOfClients",
                "must be greater than 0 and equal to numberOfServers",
            );
        }
        Ok(Some(Self::Start(TrafficSpec {
            protocol,
            duration_ns,
            pairs: clients as usize,
        })))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::Start(traffic) => {
                traffic.start(execution.shared.context.start_unix_us)?;
                execution.state.network.set(traffic.clone());
                Ok(())
            }
            Self::Gather => {
                let traffic = execution.state.network.take()?;
                let result = traffic.gather(identifier, execution).await;
                // The next measurement needs new workers.
                cluster::delete_namespace(NAMESPACE)?;
                cluster::wait_namespaces_gone(&[NAMESPACE.to_owned()], ms(10 * MINUTE))?;
                result
            }
        }
    }
}

impl TrafficSpec {
    fn start(&self, start_unix_us: u64) -> Result<(), StepError> {
        cluster::create_namespace(NAMESPACE, &[])?;
        for object in worker_manifests(2 * self.pairs) {
            cluster::apply(&object.to_string())?;
        }
        let pairs = pair_pods(workload::wait_for_running_pods(
            NAMESPACE,
            2 * self.pairs,
            5 * MINUTE,
        )?);
        let start_unix_s = (start_unix_us * 1000 + run::now_ns() + START_DELAY_NS) / SEC;
        for (index, pair) in pairs.iter().enumerate() {
            let [client, server] = pair.each_ref().map(|pod| string_at(pod, "/metadata/name"));
            let request = json!({
                "apiVersion": API_VERSION,
                "kind": KIND,
                "metadata": {
                    "namespace": NAMESPACE,
                    "name": format!("network-test-{index}"),
                    "labels": {client: "clientPodName", server: "serverPodName"},
                },
                "spec": {
                    "clientPodName": client,
                    "serverPodName": server,
                    "serverPodIP": string_at(&pair[1], "/status/podIP"),
                    "protocol": self.protocol,
                    "duration": self.duration_ns / SEC,
                    "clientStartTimestamp": start_unix_s,
                    "numberOfClients": 1,
                },
                "status": {"metrics": []},
            });
            cluster::create(&request.to_string())?;
        }
        Ok(())
    }

    async fn gather(&self, identifier: &str, execution: &Execution<'_>) -> Result<(), StepError> {
        // The clients get one extra second to report for every ten pairs, and at least 10 s.
        let grace_ns = (self.pairs as u64 / 10).max(10) * SEC;
        let (mut results, mut errors) = (Vec::<Vec<f64>>::new(), Vec::new());
        let timeout_ns = self.duration_ns.saturating_add(START_DELAY_NS + grace_ns);
        let wait = execution.wait(timeout_ns, |_| {
            let requests =
                cluster::list(&Kind::new(API_VERSION, KIND), &Scope::namespace(NAMESPACE))?;
            (results, errors) = (Vec::new(), Vec::new());
            for request in &requests {
                let request: Value = serde_json::from_str(request).unwrap_or_default();
                let metrics = request.pointer("/status/metrics").map(Vec::deserialize);
                match (metrics, string_at(&request, "/status/error")) {
                    (Some(Ok(metrics)), _) if !metrics.is_empty() => results.push(metrics),
                    (_, "") => {}
                    (_, error) => errors.push(error.to_owned()),
                }
            }
            let (done, total) = ((results.len() + errors.len()) as u64, requests.len() as u64);
            let reason = format!("{done} of {total} clients have reported");
            Ok((done < total).then_some(WaitProgress {
                done,
                total,
                reason,
            }))
        });
        let wait_result = wait.await;
        if !results.is_empty() {
            self.report(&results, identifier, execution);
        }
        wait_result?;
        if results.len() == self.pairs {
            return Ok(());
        }
        let first_error = errors.first();
        Err(StepError::Failed(format!(
            "only {} of {} pod pairs reported metrics: {}",
            results.len(),
            self.pairs,
            first_error.map_or("the other pairs could not be formed, because the two pods of a pair must be on different nodes", |error| {
                error
            })
        )))
    }

    fn report(&self, results: &[Vec<f64>], identifier: &str, execution: &Execution<'_>) {
        let (ratio, percentiles) = match self.pairs {
            1 => ("1:1", &[("Value", 100)][..]),
            _ => ("N:M", &[("Perc05", 5), ("Perc50", 50), ("Perc95", 95)][..]),
        };
        let metrics = METRICS
            .iter()
            .filter(|(protocol, ..)| *protocol == self.protocol);
        let items = metrics.map(|&(_, name, unit, index)| {
            let values = results.iter().filter_map(|result| result.get(index));
            // iperf's latencies are negative if the clocks of the nodes differ. The percentiles of several pairs count
            // such values as 0. The value of a single pair is reported unchanged.
            let min_value = if self.pairs > 1 { 0.0 } else { f64::MIN };
            let mut values: Vec<f64> = values.map(|value| value.max(min_value)).collect();
            values.sort_by(f64::total_cmp);
            let data = percentiles.iter().filter_map(|&(key, percent)| {
                let rank = (values.len() * percent).div_ceil(100).checked_sub(1)?;
                let value = *values.get(rank)?;
                let metric_labels = [label("metric", name), label("value", key)];
                let labels = [
                    &execution.distribution_labels(METHOD, identifier)[..],
                    &metric_labels,
                ]
                .concat();
                run::report_metric(metric::NETWORK_PERFORMANCE, value, unit, &labels);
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
        execution.report_document(&format!("{METHOD}_{ratio}_{}_P2P", self.protocol), &summary);
    }
}

fn string_at<'v>(object: &'v Value, path: &str) -> &'v str {
    let text = object.pointer(path).and_then(Value::as_str);
    text.unwrap_or_default()
}

/// Forms client and server pairs, always from the two nodes with the most unpaired pods.
fn pair_pods(pods: Vec<Value>) -> Vec<[Value; 2]> {
    let mut by_node: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for pod in pods {
        let node = string_at(&pod, "/spec/nodeName").to_owned();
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
fn worker_manifests(workers: usize) -> [Value; 4] {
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
                        "env": [
                            {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                            // siege writes its configuration to the home directory.
                            {"name": "HOME", "value": "/tmp"},
                        ],
                        "securityContext": workload::pod_security::restricted_with_nonroot_user(),
                    }]},
                },
            },
        }),
    ]
}
