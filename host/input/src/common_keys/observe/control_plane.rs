//! Expands the entry `control-plane` to the static pods of kubeadm, which kind uses too.
//!
//! A run adapts these components to its cluster before it starts.

use std::time::Duration;

use kperf_cluster::observe::{
    Address, ComponentSpec, EndpointSpec, MetricSelector, ObjectName, PodAccess, PodSelector,
    ProcessKind, Source, Verification,
};

use crate::keys::{Key, keys};

/// The entry of `observe` for the scheduler, the controller manager and etcd.
pub(crate) const CONTROL_PLANE: &str = "control-plane";
/// The keys of that entry as a mapping.
pub(crate) const CONTROL_PLANE_KEYS: &[Key] = keys! {
    /// Without `pods`, `service`, `pod` and `url`: the scheduler, the controller manager and etcd.
    "name": Enum(&[CONTROL_PLANE]), required();
    /// For `control-plane`: the account, as `NAMESPACE/NAME`, whose token the scheduler and the controller manager receive.
    "serviceAccount": String;
    /// For `control-plane`: the time between polls of each component.
    "interval": Duration;
};

struct StaticPod {
    /// The value of the pod's label `component`.
    name: &'static str,
    /// Bound to loopback.
    port: u16,
    /// Whether the port serves HTTPS and requires a token.
    is_secure: bool,
    metrics: &'static [&'static str],
}

const STATIC_PODS: [StaticPod; 3] = [
    StaticPod {
        name: "kube-scheduler",
        port: 10259,
        is_secure: true,
        metrics: &[
            "scheduler_pending_pods",
            "scheduler_schedule_attempts_total",
            "scheduler_scheduling_attempt_duration_seconds",
        ],
    },
    StaticPod {
        name: "kube-controller-manager",
        port: 10257,
        is_secure: true,
        metrics: &[
            "workqueue_depth",
            "workqueue_adds_total",
            "workqueue_queue_duration_seconds",
        ],
    },
    StaticPod {
        name: "etcd",
        port: 2381,
        is_secure: false,
        metrics: &[
            "etcd_disk_wal_fsync_duration_seconds",
            "etcd_disk_backend_commit_duration_seconds",
            "etcd_server_leader_changes_seen_total",
        ],
    },
];

/// Returns the kubelets and the endpoint of each component. Without `account`, a secure endpoint has no token yet.
pub(super) fn kubeadm_specs(
    account: Option<&ObjectName>,
    interval: Option<Duration>,
) -> Vec<ComponentSpec> {
    let specs = STATIC_PODS.iter().flat_map(|pod| {
        pod.sources(account).map(|source| ComponentSpec {
            name: pod.name.to_owned(),
            source,
            interval,
            is_control_plane: true,
        })
    });
    specs.collect()
}

/// Selects the same metrics on a local control plane. Returns false if the run has none.
pub(super) fn select_local_metrics(
    specs: &mut [ComponentSpec],
    interval: Option<Duration>,
) -> bool {
    let mut processes = specs.iter().filter_map(ComponentSpec::process);
    if !processes.any(|process| process.kind == ProcessKind::ControlPlane) {
        return false;
    }
    for pod in &STATIC_PODS {
        for spec in specs.iter_mut().filter(|spec| spec.name == pod.name) {
            spec.interval = interval.or(spec.interval);
            if let Some(endpoint) = spec.local_endpoint_mut(pod.name) {
                endpoint.select(pod.selectors());
            }
        }
    }
    true
}

impl StaticPod {
    fn selectors(&self) -> impl Iterator<Item = MetricSelector> {
        self.metrics.iter().map(|name| MetricSelector {
            name: (*name).to_owned(),
            labels: Vec::new(),
        })
    }

    fn sources(&self, account: Option<&ObjectName>) -> [Source; 2] {
        let pods = PodSelector {
            namespace: "kube-system".to_owned(),
            selector: format!("tier=control-plane,component={}", self.name),
        };

        let endpoint = EndpointSpec {
            address: Address::Pods {
                pods: pods.clone(),
                port: self.port.to_string(),
            },
            pod_access: PodAccess::PortForward,
            path: "/metrics".to_owned(),
            // The components generate self-signed certificates at their start.
            tls: self.is_secure.then_some(Verification::Skip),
            service_account: account.filter(|_| self.is_secure).cloned(),
            metrics: self.selectors().collect(),
            groups: Vec::new(),
            pprof: Vec::new(),
        };
        [Source::Kubelets(pods), Source::Endpoint(Box::new(endpoint))]
    }
}
