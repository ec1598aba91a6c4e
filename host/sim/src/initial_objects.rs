//! Creates the initial objects. Their names and structure are documented, because load profiles refer to them.
//!
//! A seeded pod is as large as a small real one (about 3 KB of JSON). It has labels, environment, probes, a projected
//! token volume, tolerations, conditions and container status, but no managedFields.

use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::{
    config::Seed, controllers, json_accessors::str_or_empty, kubernetes_version::Version,
    object_defaults, store::Store, timestamps::now_rfc3339, verbs,
};

/// Free pod slots on each node, in addition to the seeded pods. This is the kubelet's default `maxPods`.
const MAX_PODS: u32 = 110;

/// The fields that all seeded nodes share.
static NODE: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_slice(include_bytes!("initial_objects/node.json")).unwrap_or_default()
});

/// The fields that all seeded pods share.
static POD: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_slice(include_bytes!("initial_objects/pod.json")).unwrap_or_default()
});

pub(crate) fn seed(store: &Store, seed: &Seed) {
    let now = now_rfc3339();
    let add_in_group = |group: &str, plural: &str, namespace: &str, mut value: Value| {
        let Some(resource) = store.resource(group, "v1", plural) else {
            return;
        };
        let metadata = &mut value["metadata"];
        metadata["uid"] = json!(store.uids.generate());
        metadata["creationTimestamp"] = json!(now);
        if resource.namespaced {
            metadata["namespace"] = json!(namespace);
        }
        object_defaults::apply(&resource, &mut value);
        let name = str_or_empty(&value["metadata"]["name"]).to_owned();
        // This cannot fail, because all names are unique.
        let _ = store.create(&resource, namespace, &name, value);
    };
    let add =
        |plural: &str, namespace: &str, value: Value| add_in_group("", plural, namespace, value);
    for name in ["default", "kube-system", "kube-public", "kube-node-lease"] {
        add("namespaces", "", json!({"metadata": {"name": name}}));
    }
    add(
        "services",
        "default",
        json!({
            "metadata": {"name": "kubernetes", "labels": {"component": "apiserver", "provider": "kubernetes"}},
            "spec": {"clusterIP": "10.96.0.1", "ports": [{"name": "https", "port": 443, "targetPort": 6443}]},
        }),
    );
    if seed.kubevirt {
        for definition in controllers::kubevirt::definitions() {
            let group = "apiextensions.k8s.io";
            add_in_group(group, "customresourcedefinitions", "", definition);
        }
        for definition in verbs::kubevirt::definitions() {
            store.update_registry(|registry| registry.with_custom(&definition));
        }
    }
    for i in 0..seed.nodes {
        add("nodes", "", node(i, seed, store.version, &now));
    }
    for i in 0..seed.namespaces {
        let namespace = format!("ns-{i}");
        let labels = json!({"app": "sim"});
        let metadata = |name: String| json!({"name": name, "labels": labels});
        add(
            "namespaces",
            "",
            json!({"metadata": metadata(namespace.clone())}),
        );
        for j in 0..seed.configmaps {
            let text = format!("index: {j}\nenabled: true\nreplicas: 3\n");
            let data = json!({"config.yaml": text, "payload": "x".repeat(256)});
            let metadata = metadata(format!("cm-{j}"));
            add(
                "configmaps",
                &namespace,
                json!({"metadata": metadata, "data": data}),
            );
        }
        for j in 0..seed.secrets {
            let data = json!({"value": "c2ltdWxhdGVk"});
            let metadata = metadata(format!("secret-{j}"));
            add(
                "secrets",
                &namespace,
                json!({"metadata": metadata, "data": data}),
            );
        }
        for j in 0..seed.services {
            let ip = format!("10.97.{}.{}", (i.wrapping_mul(16) + j / 256) % 256, j % 256);
            let ports = json!([{"port": 80, "targetPort": 8080}]);
            let spec = json!({"clusterIP": ip, "ports": ports, "selector": labels});
            let metadata = metadata(format!("svc-{j}"));
            add(
                "services",
                &namespace,
                json!({"metadata": metadata, "spec": spec}),
            );
        }
        for j in 0..seed.pods {
            add("pods", &namespace, pod(&namespace, i, j, seed.nodes, &now));
        }
    }
}

pub(crate) fn node_ip(i: u32) -> String {
    format!("10.{}.{}.{}", i / 65_536 % 64, i / 256 % 256, i % 256)
}

pub(crate) fn node_conditions(now: &str) -> Value {
    let condition = |kind: &str, status: &str, reason: &str, message: &str| {
        json!({
            "type": kind, "status": status, "reason": reason, "message": message,
            "lastHeartbeatTime": now, "lastTransitionTime": now,
        })
    };
    let healthy =
        |kind: &str, reason: &str, message: &str| condition(kind, "False", reason, message);
    json!([
        healthy(
            "MemoryPressure",
            "KubeletHasSufficientMemory",
            "kubelet has sufficient memory available"
        ),
        healthy(
            "DiskPressure",
            "KubeletHasNoDiskPressure",
            "kubelet has no disk pressure"
        ),
        healthy(
            "PIDPressure",
            "KubeletHasSufficientPID",
            "kubelet has sufficient PID available"
        ),
        healthy(
            "NetworkUnavailable",
            "RouteCreated",
            "RouteController created a route"
        ),
        condition(
            "Ready",
            "True",
            "KubeletReady",
            "kubelet is posting ready status"
        ),
    ])
}

/// The `nodeInfo` of a node, with the same content as in KWOK.
pub(crate) fn node_info(version: Version) -> Value {
    let version = version.to_string();
    json!({
        "architecture": "amd64", "bootID": "", "containerRuntimeVersion": "kwok", "kernelVersion": "kwok",
        "kubeProxyVersion": version, "kubeletVersion": version, "machineID": "", "operatingSystem": "linux",
        "osImage": "kwok", "systemUUID": "",
    })
}

fn node(i: u32, seed: &Seed, version: Version, now: &str) -> Value {
    let name = format!("node-{i}");
    // Capacity scales with the number of seeded pods, so that benchmarks can schedule pods even with few nodes.
    let seeded = (seed.pods * seed.namespaces).div_ceil(seed.nodes.max(1));
    let scale = 1 + seeded / MAX_PODS;
    let cidr = format!("10.{}.{}.0/24", 128 + i / 256 % 128, i % 256);

    let mut value = NODE.clone();
    value["metadata"]["name"] = name.as_str().into();
    value["metadata"]["labels"]["kubernetes.io/hostname"] = name.as_str().into();
    value["spec"] =
        json!({"podCIDR": cidr, "podCIDRs": [cidr], "providerID": format!("kwok://{name}")});
    let status = &mut value["status"];
    status["addresses"] = json!([{"address": node_ip(i), "type": "InternalIP"}, {"address": name, "type": "Hostname"}]);
    let capacity = &mut status["capacity"];
    capacity["cpu"] = (32 * scale).to_string().into();
    capacity["memory"] = format!("{}Gi", 256 * scale).into();
    capacity["pods"] = (seeded + MAX_PODS).to_string().into();
    status["allocatable"] = status["capacity"].clone();
    status["conditions"] = node_conditions(now);
    status["nodeInfo"] = node_info(version);
    value
}

fn pod(namespace: &str, namespace_index: u32, i: u32, nodes: u32, now: &str) -> Value {
    let mut value = POD.clone();
    let metadata = &mut value["metadata"];
    metadata["name"] = format!("pod-{i}").into();
    metadata["labels"]["app.kubernetes.io/instance"] = namespace.into();
    metadata["labels"]["index"] = i.to_string().into();
    if nodes > 0 {
        let node = i % nodes;
        controllers::bind(&mut value, &format!("node-{node}"), now);
        let host = namespace_index.wrapping_mul(65_536).wrapping_add(i);
        controllers::mark_running(&mut value, &node_ip(node), &pod_ip(host), now);
    }
    value
}

/// The n-th IP address of the pod network.
pub(crate) fn pod_ip(n: u32) -> String {
    format!("10.{}.{}.{}", 64 + n / 65_536 % 64, n / 256 % 256, n % 256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeded_node_has_the_shared_fields_and_its_own_name() {
        let node = node(
            3,
            &Seed::default(),
            Version::default(),
            "2025-01-01T00:00:00Z",
        );
        let labels = &node["metadata"]["labels"];
        assert_eq!(labels["kubernetes.io/hostname"], "node-3");
        assert_eq!(labels["type"], "kwok");
        assert_eq!(node["spec"]["podCIDR"], "10.128.3.0/24");
        let resources = json!({
            "cpu": "32", "ephemeral-storage": "100Gi", "hugepages-1Gi": "0", "hugepages-2Mi": "0", "memory": "256Gi", "pods": "210",
        });
        assert_eq!(node["status"]["capacity"], resources);
        assert_eq!(node["status"]["allocatable"], resources);
    }

    #[test]
    fn seeded_pod_has_the_shared_fields_and_its_own_name() {
        let pod = pod("ns-0", 0, 7, 2, "2025-01-01T00:00:00Z");
        assert_eq!(pod["metadata"]["name"], "pod-7");
        let labels = json!({"app": "sim", "app.kubernetes.io/name": "sim", "app.kubernetes.io/instance": "ns-0", "index": "7"});
        assert_eq!(pod["metadata"]["labels"], labels);
        assert_eq!(pod["spec"]["nodeName"], "node-1");
        assert_eq!(pod["status"]["containerStatuses"][0]["name"], "app");
    }
}
