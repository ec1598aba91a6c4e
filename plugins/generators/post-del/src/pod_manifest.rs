//! Pod bodies: the same as kperf's, plus labels for finding the pods later, and the security context that the Pod
//! Security level `restricted` requires.

use kperf_sdk::generator::Part;
use kperf_sdk::serde_json::{Value, json};

use crate::pod_names::NameGenerator;

/// Placeholders for the parts that differ between pods. The JSON is split at them.
const NUMBER: &str = "\u{1}number\u{1}";
const PAYLOAD: &str = "\u{1}payload\u{1}";

/// A pod's JSON, split where the number in its name and the payload are inserted.
#[derive(Debug)]
pub(crate) struct PodBody {
    before: String,
    between: String,
    after: String,
}

impl PodBody {
    pub(crate) fn new(namespace: &str, names: &NameGenerator, virtual_nodes: bool) -> Self {
        let text = pod(namespace, names, virtual_nodes).to_string();
        // A placeholder appears in the text with its control characters escaped.
        let placeholder_json = |placeholder| Value::from(placeholder).to_string().replace('"', "");
        // The user's namespace may contain anything, even these placeholders. It comes between the name and the
        // payload, so the first number placeholder and the last payload placeholder are the real ones.
        let (rest, after) = text
            .rsplit_once(&placeholder_json(PAYLOAD))
            .unwrap_or((&text, ""));
        let (before, between) = rest
            .split_once(&placeholder_json(NUMBER))
            .unwrap_or((rest, ""));
        Self {
            before: before.to_owned(),
            between: between.to_owned(),
            after: after.to_owned(),
        }
    }

    /// Returns the body of the pod with this number.
    #[inline]
    pub(crate) fn render(&self, number: u64, payload: impl Part) -> impl Part {
        (&self.before, number, &self.between, payload, &self.after)
    }
}

fn pod(namespace: &str, names: &NameGenerator, virtual_nodes: bool) -> Value {
    let mut spec = json!({
        "containers": [{
            "name": "fake-container",
            "image": "registry.k8s.io/pause:3.10",
            "env": [{"name": "PAYLOAD", "value": PAYLOAD}],
            "securityContext": {
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }],
    });
    if virtual_nodes && let Some(spec) = spec.as_object_mut() {
        spec.insert(
            "nodeSelector".to_owned(),
            json!({"type": "kperf-virtualnodes"}),
        );
        spec.insert(
            "tolerations".to_owned(),
            json!([{"key": "kperf.io/nodepool", "operator": "Exists", "effect": "NoSchedule"}]),
        );
    }
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": format!("{}{NUMBER}", names.prefix()),
            "namespace": namespace,
            "labels": {
                "app": "fake-pod",
                "kperf-host.io/run": names.run_label(),
                // Existing scripts select the pods by this label.
                "kperf.io/run": names.run_label(),
            },
        },
        "spec": spec,
    })
}
