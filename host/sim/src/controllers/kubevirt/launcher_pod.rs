//! The virt-launcher pod of a VirtualMachineInstance.

use serde_json::{Value, json};

use crate::{
    controllers::object_crud::{add_labels, from_template},
    json_accessors::{object_entries, object_field_mut},
    store::Object,
};

/// Seconds that a launcher pod's grace period adds to the grace period of its VM.
const EXTRA_GRACE_SECS: i64 = 15;

/// The launcher pod, without its name and owner.
pub(super) fn launcher_pod(instance: &Object) -> Value {
    let spec = &instance.value["spec"];
    let mut pod = from_template(&json!({
        "metadata": {"labels": instance.value["metadata"]["labels"]},
        "spec": {},
    }));
    let labels = [
        ("kubevirt.io", "virt-launcher"),
        ("kubevirt.io/created-by", instance.uid()),
        ("vm.kubevirt.io/name", instance.name()),
    ];
    add_labels(&mut pod, &labels);
    pod["metadata"]["annotations"] = json!({
        "kubevirt.io/domain": instance.name(),
        "kubectl.kubernetes.io/default-container": "compute",
    });
    let grace = spec["terminationGracePeriodSeconds"].as_i64().unwrap_or(30);
    pod["spec"] = json!({
        "automountServiceAccountToken": false,
        "containers": [{
            "name": "compute",
            "image": "quay.io/kubevirt/virt-launcher:sim",
            "resources": resources(&spec["domain"]),
        }],
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": grace.saturating_add(EXTRA_GRACE_SECS),
    });
    for field in [
        "affinity",
        "nodeSelector",
        "priorityClassName",
        "schedulerName",
        "tolerations",
    ] {
        if !spec[field].is_null() {
            pod["spec"][field] = spec[field].clone();
        }
    }
    pod
}

/// The pod's requests and limits, copied from the domain. Missing requests are derived from the VM's memory and CPUs.
fn resources(domain: &Value) -> Value {
    let mut resources = json!({"requests": {}});
    for part in ["requests", "limits"] {
        for (key, value) in object_entries(&domain["resources"][part]) {
            resources[part][key] = value.clone();
        }
    }
    let requests = object_field_mut(&mut resources, "requests");
    let guest = &domain["memory"]["guest"];
    if !guest.is_null() {
        requests.entry("memory").or_insert_with(|| guest.clone());
    }
    // By default, KubeVirt requests one tenth of a core for each virtual CPU.
    let virtual_cpus: u64 = ["cores", "sockets", "threads"]
        .iter()
        .map(|part| domain["cpu"][*part].as_u64().unwrap_or(1).clamp(1, 1024))
        .product();
    requests
        .entry("cpu")
        .or_insert_with(|| json!(format!("{}m", virtual_cpus * 100)));
    resources
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_launcher_pod_resources_from_vmi_domain_spec() {
        let domain = json!({
            "cpu": {"cores": 2},
            "memory": {"guest": "1Gi"},
            "resources": {"limits": {"memory": "2Gi"}},
        });
        assert_eq!(
            resources(&domain),
            json!({"requests": {"memory": "1Gi", "cpu": "200m"}, "limits": {"memory": "2Gi"}})
        );
        let domain = json!({"resources": {"requests": {"cpu": "1", "memory": "90Mi"}}});
        assert_eq!(
            resources(&domain),
            json!({"requests": {"memory": "90Mi", "cpu": "1"}})
        );
    }
}
