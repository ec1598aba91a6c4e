//! The virtual node pool of a scenario, and the spec of the pods that run on it.

use kperf_sdk::benchmark::prelude::*;

/// The number and capacity of the virtual nodes.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
pub struct NodePoolConfig {
    /// Number of virtual nodes. Defaults to the number in the scenario's name.
    #[schemars(range(min = 1, max = 100_000))]
    pub nodes: Option<u32>,
    /// CPU cores per node.
    #[schemars(range(min = 1))]
    pub cpu: u32,
    /// Memory per node, in GiB.
    #[schemars(range(min = 1))]
    pub memory: u32,
    /// Maximum number of pods per node.
    #[schemars(range(min = 1))]
    pub max_pods: u32,
}

impl Default for NodePoolConfig {
    fn default() -> Self {
        Self {
            nodes: None,
            cpu: 32,
            memory: 96,
            max_pods: 110,
        }
    }
}

/// The namespace of kwok's own pods, which simulate the virtual nodes.
pub const KWOK_NAMESPACE: &str = "virtualnodes-kperf-io";

/// The label on every virtual node whose value is the name of the node's pool.
const POOL_LABEL: &str = "alpha.kperf.io/nodepool";

impl NodePoolConfig {
    /// Creates the pool. Returns when its nodes are ready.
    pub fn create_pool(&self, name: &str, default_nodes: u32) -> Result<(), Failure> {
        nodes::add_pool(&nodes::Pool {
            name: name.to_owned(),
            nodes: self.nodes.unwrap_or(default_nodes),
            cpu: self.cpu,
            memory_gib: self.memory,
            max_pods: self.max_pods,
            labels: Vec::new(),
        })
    }
}

/// Returns the spec of a pod that is scheduled on the virtual nodes of `pool`. Virtual nodes do not run containers.
pub fn pod_spec(pool: &str) -> Value {
    json!({
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [
                {"key": POOL_LABEL, "operator": "In", "values": [pool]},
            ]}],
        }}},
        "tolerations": [{"key": "kperf.io/nodepool", "operator": "Exists", "effect": "NoSchedule"}],
        "containers": [{
            "name": "fake-container",
            "image": "fake-image",
            "securityContext": {
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }],
    })
}
