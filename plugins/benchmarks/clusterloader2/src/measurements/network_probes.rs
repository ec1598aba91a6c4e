//! `InClusterNetworkLatency` and `DnsLookupLatency`: probe pods ping each other or resolve a DNS name, and Prometheus
//! collects the latencies.
//!
//! Unlike ClusterLoader2's probe pods, these pods write no log files to their node, so they also run under Pod Security
//! admission.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use super::{MINUTE, SEC, prometheus};
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError, WaitProgress},
    names::{code, metric},
};

const NAMESPACE: &str = "probes";

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        probe: Probe,
        replicas: u32,
        ping_interval_ns: u64,
        timeout_ns: u64,
    },
    Gather {
        probe: Probe,
        /// Threshold for all percentiles; 0 means no threshold.
        threshold_ns: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    Network,
    Dns,
}

impl Probe {
    fn method(self) -> &'static str {
        match self {
            Self::Network => "InClusterNetworkLatency",
            Self::Dns => "DnsLookupLatency",
        }
    }

    /// Names of ClusterLoader2's recording rule and of the histogram.
    fn series(self) -> (&'static str, &'static str) {
        match self {
            Self::Network => (
                "probes:in_cluster_network_latency:histogram_quantile",
                "probes_in_cluster_network_latency_seconds",
            ),
            Self::Dns => (
                "probes:dns_lookup_latency:histogram_quantile",
                "probes_in_cluster_dns_latency_seconds",
            ),
        }
    }

    /// Returns the name and container arguments of each Deployment.
    fn deployments(self, ping_interval_ns: u64) -> Vec<(&'static str, Vec<String>)> {
        let args = |args: &[&str]| args.iter().map(|&word| word.to_owned()).collect();
        let interval_arg = format!(
            "--ping-sleep-duration={}",
            go_duration::format(ping_interval_ns)
        );
        match self {
            Self::Network => vec![
                (
                    "ping-server",
                    args(&[
                        "--mode=ping-server",
                        "--ping-server-bind-address=0.0.0.0:8081",
                    ]),
                ),
                (
                    "ping-client",
                    args(&[
                        "--mode=ping-client",
                        "--ping-server-address=ping-server:8081",
                        &interval_arg,
                    ]),
                ),
            ],
            Self::Dns => vec![(
                "dns",
                args(&["--mode=dns", "--dns-probe-url=ping-server.probes"]),
            )],
        }
    }
}

impl Task {
    pub(super) fn declare_requests(&self) {
        if let Self::Start { .. } = self {
            let objects = [deployment("", &[], 0, ""), service(""), service_monitor("")];
            Need::Required.declare_helper("apply", objects.into_iter().chain(prometheus_rbac()));
            Need::Required.declare_watch(&Kind::new("v1", "Pod"), NAMESPACE);
        }
    }

    pub(super) fn read(
        method: &str,
        action: &str,
        fields: &mut Fields<'_>,
    ) -> Result<Option<Self>, Failure> {
        let probe = match method {
            "DnsLookupLatency" => Probe::Dns,
            _ => Probe::Network,
        };
        let threshold_ns = fields.duration_ns("threshold")?.unwrap_or(0);
        let task = match action {
            "start" => Self::Start {
                probe,
                replicas: fields.required("replicasPerProbe", Fields::count)?,
                ping_interval_ns: fields.duration_ns("pingSleepDuration")?.unwrap_or(SEC),
                timeout_ns: fields
                    .duration_ns("checkProbesReadyTimeout")?
                    .unwrap_or(15 * MINUTE),
            },
            "gather" => Self::Gather {
                probe,
                threshold_ns,
            },
            _ => return Ok(None),
        };
        // Configs repeat the parameters of `start` in other calls, where they have no effect.
        fields.ignore_remaining();
        Ok(Some(task))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        // The user was warned before the run.
        if !execution.has_prometheus()? {
            execution.is_skipped = true;
            return Ok(());
        }
        match *self {
            Self::Start {
                probe,
                replicas,
                ping_interval_ns,
                timeout_ns,
            } => {
                deploy_probes(
                    probe,
                    replicas,
                    ping_interval_ns,
                    &execution.shared.test.image_registry,
                )?;
                wait_for_targets(probe, replicas, timeout_ns, execution).await?;
                execution.state.probes.start(|| Ok(run::now_ns()))
            }
            Self::Gather {
                probe,
                threshold_ns,
            } => gather(probe, threshold_ns, identifier, execution),
        }
    }
}

fn deploy_probes(
    probe: Probe,
    replicas: u32,
    ping_interval_ns: u64,
    registry: &str,
) -> Result<(), Failure> {
    cluster::create_namespace(NAMESPACE, &[])?;
    // The DNS probes look up the name of this service.
    let mut objects = vec![service("ping-server")];
    for (name, arguments) in probe.deployments(ping_interval_ns) {
        objects.push(deployment(name, &arguments, replicas, registry));
        objects.push(service(name));
    }
    objects.extend(prometheus_rbac());
    for object in objects {
        cluster::apply(&object.to_string())?;
    }
    for (name, _) in probe.deployments(ping_interval_ns) {
        match cluster::apply(&service_monitor(name).to_string()) {
            // Without the Prometheus operator, Prometheus finds the pods by their annotations.
            Err(failure) if failure.code == "no-such-kind" => {}
            applied => drop(applied?),
        }
    }
    Ok(())
}

fn deployment(name: &str, arguments: &[String], replicas: u32, registry: &str) -> Value {
    let labels = json!({"probe": name});
    let common = ["--metric-bind-address=0.0.0.0:8080", "--logtostderr=true"];
    let arguments = common
        .into_iter()
        .chain(arguments.iter().map(String::as_str));
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"namespace": NAMESPACE, "name": name, "labels": labels},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {
                    "labels": labels,
                    "annotations": {"prometheus.io/scrape": "true", "prometheus.io/port": "8080"},
                },
                "spec": {"containers": [{
                    "name": name,
                    "image": format!("{registry}/perf-tests/probes:v0.0.7"),
                    "args": arguments.collect::<Vec<_>>(),
                    "resources": {"limits": {"cpu": "100m", "memory": "100Mi"}},
                    "securityContext": workload::pod_security::restricted_with_nonroot_user(),
                    "ports": [
                        {"containerPort": 8080, "name": "metrics"},
                        {"containerPort": 8081, "name": "http"},
                    ],
                }]},
            },
        },
    })
}

fn service(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"namespace": NAMESPACE, "name": name, "labels": {"probe": name}},
        "spec": {
            "selector": {"probe": name},
            "ports": [{"name": "metrics", "port": 8080}, {"name": "http", "port": 8081}],
        },
    })
}

fn service_monitor(name: &str) -> Value {
    json!({
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "ServiceMonitor",
        "metadata": {"namespace": NAMESPACE, "name": name},
        "spec": {
            "endpoints": [{"interval": "30s", "port": "metrics"}],
            "namespaceSelector": {"matchNames": [NAMESPACE]},
            "selector": {"matchLabels": {"probe": name}},
        },
    })
}

/// Returns the Role and RoleBinding that kube-prometheus needs to discover targets in the namespace.
fn prometheus_rbac() -> [Value; 2] {
    let metadata = json!({"namespace": NAMESPACE, "name": "prometheus-k8s"});
    let group = "rbac.authorization.k8s.io";
    let role = json!({
        "apiVersion": format!("{group}/v1"),
        "kind": "Role",
        "metadata": metadata,
        "rules": [{
            "apiGroups": [""],
            "resources": ["services", "endpoints", "pods"],
            "verbs": ["get", "list", "watch"],
        }],
    });
    let binding = json!({
        "apiVersion": format!("{group}/v1"),
        "kind": "RoleBinding",
        "metadata": metadata,
        "roleRef": {"apiGroup": group, "kind": "Role", "name": "prometheus-k8s"},
        "subjects": [{"kind": "ServiceAccount", "name": "prometheus-k8s", "namespace": "monitoring"}],
    });
    [role, binding]
}

/// Waits until Prometheus has scraped all pods.
async fn wait_for_targets(
    probe: Probe,
    replicas: u32,
    timeout_ns: u64,
    execution: &Execution<'_>,
) -> Result<(), StepError> {
    let names: Vec<&str> = probe.deployments(0).iter().map(|(name, _)| *name).collect();
    let query = format!(
        "up{{namespace=\"{NAMESPACE}\", job=~\"{}\"}} == 1",
        names.join("|")
    );
    let total = u64::from(replicas) * names.len() as u64;
    let options = TrackerOptions::new(
        "probes",
        Kind::new("v1", "Pod"),
        Scope::namespace(NAMESPACE),
    );
    let pods = Tracker::start(&options.milestone(Milestone::new("created")))?;
    execution
        .wait(timeout_ns, |_| {
            // Reading the tracker also tells the host which pods this wait depends on.
            let present = pods.counts().present;
            let done = prometheus::run_query(&query)?.len() as u64;
            Ok((done < total).then(|| WaitProgress {
                done,
                total,
                reason: format!(
                    "Prometheus has scraped {done} of {total} probe pods; namespace {NAMESPACE} has {present} pods"
                ),
            }))
        })
        .await
}

fn gather(
    probe: Probe,
    threshold_ns: u64,
    identifier: &str,
    execution: &mut Execution<'_>,
) -> Result<(), StepError> {
    let method = probe.method();
    let start_ns = execution.state.probes.take()?;
    let window = prometheus::window_since(start_ns);
    let (rule, histogram) = probe.series();
    let Some(quantiles) = prometheus::query_recorded_quantiles(rule, histogram, &window)? else {
        let message = format!("Prometheus has no samples of {histogram} for the last {window}");
        return Err(StepError::Failed(message));
    };
    prometheus::report_quantiles(
        metric::PROMETHEUS_LATENCY,
        &quantiles,
        identifier,
        execution,
    );
    execution.report_document(method, &prometheus::perf_data(method, &quantiles));
    if threshold_ns > 0
        && let Some(violation) = quantiles.violation(threshold_ns)
    {
        execution.report_problem(code::THRESHOLD_EXCEEDED, violation);
    }
    Ok(())
}
