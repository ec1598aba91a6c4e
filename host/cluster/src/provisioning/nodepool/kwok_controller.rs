//! The controllers that simulate a pool's nodes: KWOK in a StatefulSet whose pods divide the nodes by label, a
//! ServiceAccount with the RBAC permissions that KWOK needs, and KWOK's stages.
//!
//! The stages are stored in the pool's ConfigMap. kperf stores them as custom resources, which all pools and any other
//! KWOK installation in the cluster would share.

use serde_json::{Value, json};

use super::{
    error::PoolError,
    names::{
        CONTROLLER_LABEL, MANAGED_LABEL, NAMESPACE, OWNER, OWNER_LABEL, POOL_LABEL, PRIORITY_LEVEL,
        cluster_object_name,
    },
    spec::PoolSpec,
};
use crate::api::security_context::set_restricted_security_context;

/// The port for health checks and the kubelet API.
const PORT: u16 = 10247;
const CONFIG_FILE: &str = "kwok-config.yaml";
const SPEC_FILE: &str = "nodepool.json";
const STAGES: &str = include_str!("stages.yaml");
/// KWOK's configuration. Its default parallelism of four only suits a few nodes.
const CONFIG: &str = "\
apiVersion: config.kwok.x-k8s.io/v1alpha1
kind: KwokConfiguration
options:
  enableProfilingHandler: false
  enablePodsOnNodeSyncListPager: false
  enablePodsOnNodeSyncStreamWatch: true
  podsOnNodeSyncParallelism: 4
  nodeLeaseParallelism: 8
  nodePlayStageParallelism: 16
  podPlayStageParallelism: 32
---
";

fn metadata(spec: &PoolSpec) -> Value {
    json!({
        "name": spec.name,
        "namespace": NAMESPACE,
        "labels": labels(spec),
    })
}

fn cluster_scoped_metadata(spec: &PoolSpec) -> Value {
    json!({"name": cluster_object_name(&spec.name), "labels": labels(spec)})
}

fn labels(spec: &PoolSpec) -> Value {
    json!({POOL_LABEL: spec.name, MANAGED_LABEL: "true", OWNER_LABEL: OWNER})
}

/// Builds the pool's record: a ConfigMap with the pool's spec and the configuration of its controllers.
pub(super) fn record_manifest(spec: &PoolSpec) -> Result<Value, PoolError> {
    let text = serde_json::to_string(spec).map_err(|error| {
        PoolError::Invalid(format!(
            "cannot serialise the spec of nodepool {}: {error}",
            spec.name
        ))
    })?;
    Ok(json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata(spec),
        "data": {CONFIG_FILE: format!("{CONFIG}{STAGES}"), SPEC_FILE: text},
    }))
}

pub(super) fn spec_from_record(config_map: &Value) -> Option<PoolSpec> {
    serde_json::from_str(config_map["data"][SPEC_FILE].as_str()?).ok()
}

/// Builds all other controller objects, in dependency order.
pub(super) fn manifests(spec: &PoolSpec) -> Vec<Value> {
    vec![
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata(spec)}),
        cluster_role(spec),
        cluster_role_binding(spec),
        flow_schema(spec),
        stateful_set(spec),
    ]
}

fn cluster_role(spec: &PoolSpec) -> Value {
    let rule = |group: &str, resources: &[&str], verbs: &[&str]| json!({"apiGroups": [group], "resources": resources, "verbs": verbs});
    let read_write = &["create", "update", "patch", "watch", "list", "get"];
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": cluster_scoped_metadata(spec),
        "rules": [
            rule("", &["events"], read_write),
            rule("", &["nodes"], &["watch", "list", "get"]),
            rule("", &["nodes/status"], &["update", "patch"]),
            rule("", &["pods"], &["watch", "list", "get", "delete", "update", "patch"]),
            rule("", &["pods/status"], &["update", "patch"]),
            rule("coordination.k8s.io", &["leases"], read_write),
        ],
    })
}

fn cluster_role_binding(spec: &PoolSpec) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": cluster_scoped_metadata(spec),
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": cluster_object_name(&spec.name),
        },
        "subjects": [{"kind": "ServiceAccount", "name": spec.name, "namespace": NAMESPACE}],
    })
}

/// Isolates the controllers' requests from the load in APF, so that nodes are not lost when a benchmark saturates the
/// server.
fn flow_schema(spec: &PoolSpec) -> Value {
    json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": cluster_scoped_metadata(spec),
        "spec": {
            "matchingPrecedence": 500,
            "priorityLevelConfiguration": {"name": PRIORITY_LEVEL},
            "rules": [{
                "subjects": [{
                    "kind": "ServiceAccount",
                    "serviceAccount": {"name": spec.name, "namespace": NAMESPACE},
                }],
                "resourceRules": [{
                    "apiGroups": ["*"], "resources": ["*"], "verbs": ["*"], "namespaces": ["*"], "clusterScope": true,
                }],
                "nonResourceRules": [{"nonResourceURLs": ["*"], "verbs": ["*"]}],
            }],
        },
    })
}

fn stateful_set(spec: &PoolSpec) -> Value {
    let field_env = |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let probe = |period: u32, failures: u32| {
        json!({
            "httpGet": {"path": "/healthz", "port": PORT, "scheme": "HTTP"},
            "initialDelaySeconds": 2, "timeoutSeconds": 10, "periodSeconds": period, "failureThreshold": failures,
        })
    };
    let container = json!({
        "name": "kwok-controller",
        "image": spec.kwok_image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["kwok"],
        "args": [
            format!("--config=/data/{CONFIG_FILE}"),
            "--manage-all-nodes=false",
            format!("--manage-nodes-with-label-selector={POOL_LABEL}={},{CONTROLLER_LABEL}=$(POD_NAME)", spec.name),
            "--disregard-status-with-annotation-selector=kwok.x-k8s.io/status=custom",
            "--disregard-status-with-label-selector=",
            "--node-ip=$(POD_IP)",
            format!("--node-port={PORT}"),
            // Brackets separate an IPv6 address from the port, and are also accepted around an IPv4 address.
            format!("--server-address=[$(POD_IP)]:{PORT}"),
            // The address range for the pods of all nodes. kperf's /24 is only enough for one node.
            "--cidr=10.0.0.1/8",
            "--node-lease-duration-seconds=40",
        ],
        "env": [field_env("POD_NAME", "metadata.name"), field_env("POD_IP", "status.podIP")],
        "ports": [{"name": "http", "containerPort": PORT, "protocol": "TCP"}],
        "readinessProbe": probe(5, 5),
        "livenessProbe": probe(60, 10),
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "4"}},
        "volumeMounts": [{"name": "config", "mountPath": "/data", "readOnly": true}],
    });
    let mut pod = json!({
        "serviceAccountName": spec.name,
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [{"name": "config", "configMap": {"name": spec.name}}],
    });
    // KWOK needs no privileges on its node: it reads its configuration and listens on an unprivileged port.
    set_restricted_security_context(&mut pod);
    if !spec.affinity.is_empty() {
        let expressions: Vec<Value> = spec
            .affinity
            .iter()
            .map(|(key, values)| json!({"key": key, "operator": "In", "values": values}))
            .collect();
        pod["affinity"] = json!({"nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchExpressions": expressions}],
            },
        }});
    }
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": metadata(spec),
        "spec": {
            "replicas": spec.controller_count(),
            "podManagementPolicy": "Parallel",
            "serviceName": spec.name,
            "selector": {"matchLabels": {POOL_LABEL: spec.name}},
            "template": {"metadata": {"labels": labels(spec)}, "spec": pod},
        },
    })
}

#[cfg(test)]
mod tests;
