//! The supported CustomResourceDefinitions of KubeVirt. Their schemas contain only spec and status.

use serde_json::{Value, json};

/// Columns: kind, plural, short names, categories, subresources, printer columns.
type Row = (
    &'static str,
    &'static str,
    &'static [&'static str],
    &'static [&'static str],
    Value,
    Value,
);

pub(crate) fn definitions() -> Vec<Value> {
    let column =
        |name: &str, kind: &str, path: &str| json!({"name": name, "type": kind, "jsonPath": path});
    let age = column("Age", "date", ".metadata.creationTimestamp");
    let ready = column(
        "Ready",
        "string",
        ".status.conditions[?(@.type=='Ready')].status",
    );
    let scale = json!({
        "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.labelSelector",
    });
    let rows: [Row; 3] = [
        (
            "VirtualMachine",
            "virtualmachines",
            &["vm", "vms"],
            &["all"],
            json!({"status": {}}),
            json!([
                age,
                column("Status", "string", ".status.printableStatus"),
                ready
            ]),
        ),
        // As in KubeVirt, VirtualMachineInstances have no status subresource, so an update writes both spec and status.
        (
            "VirtualMachineInstance",
            "virtualmachineinstances",
            &["vmi", "vmis"],
            &["all"],
            Value::Null,
            json!([
                age,
                column("Phase", "string", ".status.phase"),
                column("IP", "string", ".status.interfaces[0].ipAddress"),
                column("NodeName", "string", ".status.nodeName"),
                ready,
            ]),
        ),
        (
            "VirtualMachineInstanceReplicaSet",
            "virtualmachineinstancereplicasets",
            &["vmirs", "vmirss"],
            &["all"],
            json!({"status": {}, "scale": scale}),
            json!([
                column("Desired", "integer", ".spec.replicas"),
                column("Current", "integer", ".status.replicas"),
                column("Ready", "integer", ".status.readyReplicas"),
                age,
            ]),
        ),
    ];
    rows.into_iter().map(definition).collect()
}

fn definition((kind, plural, short_names, categories, subresources, columns): Row) -> Value {
    let any_object = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let mut version = json!({
        "name": "v1", "served": true, "storage": true,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": any_object, "status": any_object}}},
        "additionalPrinterColumns": columns,
    });
    if !subresources.is_null() {
        version["subresources"] = subresources;
    }
    json!({
        "metadata": {
            "name": format!("{plural}.kubevirt.io"),
            "labels": {"app.kubernetes.io/component": "kubevirt", "kubevirt.io": ""},
        },
        "spec": {
            "group": "kubevirt.io",
            "names": {
                "kind": kind, "listKind": format!("{kind}List"), "plural": plural, "singular": kind.to_lowercase(),
                "shortNames": short_names, "categories": categories,
            },
            "scope": "Namespaced",
            "versions": [version],
        },
    })
}
