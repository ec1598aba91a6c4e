//! The resolved settings of an observed component.

use std::{fmt, time::Duration};

use super::{LocalProcess, MetricGroup, Quantity};

/// One source of a component's values. A component with both `pods` and a port has two specs with the same name.
#[derive(Clone, Debug)]
pub struct ComponentSpec {
    pub name: String,
    pub source: Source,
    /// `None` selects the default schedule.
    pub interval: Option<Duration>,
    /// True for the components of `control-plane`, whose addresses and metrics the user did not choose.
    pub is_control_plane: bool,
}

#[derive(Clone, Debug)]
pub enum Source {
    Kubelets(PodSelector),
    Endpoint(Box<EndpointSpec>),
    Process(LocalProcess),
}

#[derive(Clone, Debug)]
pub struct PodSelector {
    pub namespace: String,
    /// A label selector. If it is empty, it matches all pods of the namespace.
    pub selector: String,
}

#[derive(Clone, Debug)]
pub struct EndpointSpec {
    pub address: Address,
    pub pod_access: PodAccess,
    /// The path of the metrics, with the query.
    pub path: String,
    /// `None` for plain HTTP.
    pub tls: Option<Verification>,
    /// The service account whose short-lived token is sent.
    pub service_account: Option<ObjectName>,
    pub metrics: Vec<MetricSelector>,
    /// Only a benchmark reads these sums. Their metrics may have a prefix in `metrics` too.
    pub groups: Vec<MetricGroup>,
    /// Names of Go profiles, such as `cpu` and `heap`.
    pub pprof: Vec<String>,
}

impl EndpointSpec {
    /// Adds the selectors that the endpoint does not have yet.
    pub fn select(&mut self, selectors: impl IntoIterator<Item = MetricSelector>) {
        for selector in selectors {
            if !self.metrics.contains(&selector) {
                self.metrics.push(selector);
            }
        }
    }
}

/// A port is a number or a name.
#[derive(Clone, Debug)]
pub enum Address {
    /// The host and port of a URL.
    Host(http::uri::Authority),
    Service {
        name: ObjectName,
        port: Option<String>,
    },
    Pod {
        name: ObjectName,
        port: Option<String>,
    },
    /// The kubelets report the CPU, memory and restarts of these pods.
    Pods { pods: PodSelector, port: String },
    /// The port of a [`LocalProcess`], which is unknown until the run starts.
    Process(Option<http::uri::Authority>),
    /// An aggregated API, which the API server serves at the endpoint's path.
    ApiServer,
}

impl Address {
    /// The host and port, if the endpoint is dialled directly.
    pub fn authority(&self) -> Option<&http::uri::Authority> {
        match self {
            Self::Host(authority) => Some(authority),
            Self::Process(authority) => authority.as_ref(),
            _ => None,
        }
    }
}

/// How requests may reach a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodAccess {
    /// Unlike a port forward, the API server's proxy cannot reach a port that is bound to loopback.
    Proxy,
    /// A port forward is the fallback.
    ProxyOrPortForward,
    /// The proxy neither forwards a token nor verifies a certificate.
    PortForward,
}

#[derive(Clone, Debug)]
pub struct ObjectName {
    pub namespace: String,
    pub name: String,
}

/// How the certificate of an endpoint is verified.
#[derive(Clone, Debug)]
pub enum Verification {
    /// `ca` is PEM. Without it, the system's CAs apply.
    Verify {
        ca: Option<Vec<u8>>,
        server_name: Option<String>,
    },
    Mutual(MutualTls),
    Skip,
}

/// The CA of an endpoint that requires a client certificate, and that certificate. All fields are PEM.
#[derive(Clone)]
pub struct MutualTls {
    pub ca: String,
    pub certificate: String,
    pub key: String,
}

impl fmt::Debug for MutualTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MutualTls").finish_non_exhaustive()
    }
}

/// Selects the series of a Prometheus metric that have these labels. Their values are summed, except for quantiles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricSelector {
    pub name: String,
    pub labels: Vec<(String, String)>,
}

impl MetricSelector {
    /// Quantiles cannot be aggregated, so the highest series stands for all.
    pub(super) fn selects_quantile(&self) -> bool {
        let mut labels = self.labels.iter();
        labels.any(|(key, value)| key == "quantile" && !value.is_empty())
    }
}

impl fmt::Display for MetricSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = self.labels.iter();
        match Vec::from_iter(labels.map(|(key, value)| format!("{key}={value:?}"))).as_slice() {
            [] => f.write_str(&self.name),
            labels => write!(f, "{}{{{}}}", self.name, labels.join(",")),
        }
    }
}

/// A standby scheduler holds all unscheduled pods too, and every etcd member counts each election.
const REPORTED_BY_EVERY_REPLICA: [&str; 2] = [
    "scheduler_pending_pods",
    "etcd_server_leader_changes_seen_total",
];

impl ComponentSpec {
    pub fn process(&self) -> Option<&LocalProcess> {
        match &self.source {
            Source::Process(process) => Some(process),
            _ => None,
        }
    }

    /// Whether the source is the endpoint of a local process.
    pub fn is_local_endpoint(&self) -> bool {
        matches!(&self.source, Source::Endpoint(endpoint) if matches!(endpoint.address, Address::Process(_)))
    }

    /// Returns the source if it is the endpoint of the local process with this name.
    pub fn local_endpoint_mut(&mut self, name: &str) -> Option<&mut EndpointSpec> {
        let is_selected = self.is_local_endpoint() && self.name == name;
        match &mut self.source {
            Source::Endpoint(endpoint) if is_selected => Some(endpoint),
            _ => None,
        }
    }

    /// A scrape costs a process CPU time, so a local endpoint is scraped only for the metrics that the user has named.
    pub fn is_polled(&self) -> bool {
        !(self.is_local_endpoint() && self.metrics().is_empty())
    }

    pub fn metrics(&self) -> &[MetricSelector] {
        match &self.source {
            Source::Kubelets(_) | Source::Process(_) => &[],
            Source::Endpoint(endpoint) => &endpoint.metrics,
        }
    }

    pub fn has_groups(&self) -> bool {
        matches!(&self.source, Source::Endpoint(endpoint) if !endpoint.groups.is_empty())
    }

    /// Returns false if the component's value is that of its highest instance, instead of the sum.
    pub fn is_additive(&self, quantity: Quantity) -> bool {
        let Quantity::Metric(index) = quantity else {
            return true;
        };
        self.metrics().get(index).is_none_or(|selector| {
            !selector.selects_quantile()
                && !REPORTED_BY_EVERY_REPLICA.contains(&selector.name.as_str())
        })
    }

    pub fn is_aggregated_api(&self) -> bool {
        matches!(&self.source, Source::Endpoint(endpoint) if matches!(endpoint.address, Address::ApiServer))
    }

    /// Whether this source provides the component's CPU, memory and restarts.
    pub fn has_usage(&self) -> bool {
        !matches!(&self.source, Source::Endpoint(endpoint) if matches!(endpoint.address, Address::Pods { .. } | Address::Process(_)))
    }
}
