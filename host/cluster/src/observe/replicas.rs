//! Resolves the address of an endpoint to its pods and their ports.

use serde_json::Value;

use super::{Address, ObjectName, pod::Pod, pod_cache::PodCache};
use crate::api::{Cluster, Scope, core_object_path, json_accessors::array_items};

/// The name of the only instance of a local process. Its ID and its port differ in every run.
pub(super) const LOCAL_INSTANCE: &str = "local";

#[derive(Clone, Debug)]
pub struct Replica {
    pub name: String,
    pub(super) namespace: String,
    /// Empty for the default port.
    pub(super) port: String,
    /// `None` if the replica is the address as written.
    pub(super) pod: Option<Pod>,
}

impl Replica {
    /// Returns the address as written, which needs no permission to list pods.
    pub(super) fn from_address(address: &Address) -> Option<Self> {
        let (namespace, name, port) = match address {
            Address::Host(authority) => ("", authority.as_str(), &None),
            Address::Process(_) => ("", LOCAL_INSTANCE, &None),
            Address::ApiServer => ("", "metrics-api", &None),
            Address::Service { name, port } | Address::Pod { name, port } => {
                (&*name.namespace, &*name.name, port)
            }
            Address::Pods { .. } => return None,
        };
        Some(Self {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            port: port.clone().unwrap_or_default(),
            pod: None,
        })
    }

    /// Returns the replica at another port, if its pod declares a port with this name.
    pub fn at_other_port(&self, name: &str) -> Option<Self> {
        let mut ports = self.pod.iter().flat_map(|pod| &pod.ports);
        let port = ports.find(|port| port.0 == name)?.1.to_string();
        (port != self.port).then(|| Self {
            port,
            ..self.clone()
        })
    }
}

pub(super) struct Replicas {
    pods: PodCache,
    namespace: String,
    port: String,
    is_named_pod: bool,
}

impl Replicas {
    pub(super) async fn resolve(cluster: &Cluster, address: &Address) -> Result<Self, String> {
        let (scope, port) = match address {
            Address::Host(_) | Address::Process(_) | Address::ApiServer => {
                return Err("a URL has no pods".to_owned());
            }
            Address::Service { name, port } => read_service(cluster, name, port.as_deref()).await?,
            Address::Pod { name, port } => (
                Scope::namespace(&name.namespace).fields(format!("metadata.name={}", name.name)),
                port.clone().unwrap_or_default(),
            ),
            Address::Pods { pods, port } => (
                Scope::namespace(&pods.namespace).labels(&pods.selector),
                port.clone(),
            ),
        };
        Ok(Self {
            namespace: scope.namespace.clone(),
            pods: PodCache::new(cluster, scope),
            port,
            is_named_pod: matches!(address, Address::Pod { .. }),
        })
    }

    /// Returns the pods that are running or have events. Like a Service, it skips a pod that lacks the named port.
    pub(super) async fn list(&mut self) -> Result<Vec<Replica>, String> {
        let mut pods = self.pods.list().await?;
        pods.retain(|pod| pod.is_running || !pod.events.is_empty());
        if pods.is_empty() && self.is_named_pod {
            return Err("the pod does not exist or is not running".to_owned());
        }
        if !pods.is_empty() && pods.iter().all(|pod| self.port_of(pod).is_none()) {
            return Err(format!(
                "no pod declares the port {:?}; use its number",
                self.port
            ));
        }
        let replicas = pods.into_iter().filter_map(|pod| {
            Some(Replica {
                name: pod.name.clone(),
                namespace: self.namespace.clone(),
                port: self.port_of(&pod)?.to_string(),
                pod: Some(pod),
            })
        });
        Ok(replicas.collect())
    }

    fn port_of(&self, pod: &Pod) -> Option<u16> {
        let is_named = |name: &str| self.port.is_empty() || name == self.port;
        let declared = pod.ports.iter().find(|(name, _)| is_named(name));
        self.port.parse().ok().or(declared.map(|port| port.1))
    }
}

/// Returns the pods of a Service, and the target port.
async fn read_service(
    cluster: &Cluster,
    name: &ObjectName,
    port: Option<&str>,
) -> Result<(Scope, String), String> {
    let ObjectName { namespace, name } = name;
    let path = core_object_path("services", namespace, name).map_err(|error| error.message)?;
    let service = cluster.get_json(&path).await;
    let spec = &service.map_err(|error| error.message)?["spec"];
    let text = |value: &Value| value.as_str().map_or(value.to_string(), str::to_owned);
    let labels = spec["selector"].as_object().into_iter().flatten();
    let selector = Vec::from_iter(labels.map(|(key, value)| format!("{key}={}", text(value))));
    if selector.is_empty() {
        return Err(format!(
            "Service {name} has no selector; use `pod` or `url`"
        ));
    }
    let entry = array_items(&spec["ports"])
        .find(|entry| port.is_none_or(|port| entry["name"] == port || text(&entry["port"]) == port))
        .ok_or_else(|| format!("Service {name} has only these ports: {}", spec["ports"]))?;
    let target_port = text(entry.get("targetPort").unwrap_or(&entry["port"]));
    let scope = Scope::namespace(namespace).labels(selector.join(","));
    Ok((scope, target_port))
}
