//! Manifest fragments that all kinds of pods share.

use kperf_cluster::{RUN_LABEL, RunId, api::is_namespace_name};
use serde_json::{Value, json};

/// API group of roles and their bindings.
pub(crate) const RBAC: &str = "rbac.authorization.k8s.io";
pub(crate) const RBAC_V1: &str = "rbac.authorization.k8s.io/v1";
/// How long a pod may take to store its report after it was deleted.
pub(crate) const TERMINATION_GRACE_SECONDS: u64 = 30;

/// Builds an object with the label of its run. `namespace` is `None` for cluster-scoped kinds.
pub(crate) fn object(
    run: &RunId,
    api_version: &str,
    kind: &str,
    namespace: Option<&str>,
    name: &str,
) -> Value {
    let mut object = json!({
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "labels": {
            "app.kubernetes.io/name": "kperf-host",
            RUN_LABEL: run.as_str(),
        }},
    });
    if let Some(namespace) = namespace {
        object["metadata"]["namespace"] = json!(namespace);
    }
    object
}

/// Fills in a binding of a role to a service account. `role_kind` is `Role` or `ClusterRole`.
pub(crate) fn bind(binding: &mut Value, role_kind: &str, role: &str, account: (&str, &str)) {
    let (namespace, name) = account;
    binding["roleRef"] = json!({"apiGroup": RBAC, "kind": role_kind, "name": role});
    binding["subjects"] = json!([{"kind": "ServiceAccount", "name": name, "namespace": namespace}]);
}

/// Builds an environment variable that holds a field of the pod (downward API).
pub(crate) fn env_from_field(name: &str, path: &str) -> Value {
    json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
}

/// A volume and its mount in the container.
pub(crate) struct Volume<'a> {
    pub(crate) name: &'a str,
    pub(crate) path: &'a str,
    /// The volume as in a manifest, without its name.
    pub(crate) source: Value,
    pub(crate) is_writable: bool,
}

impl<'a> Volume<'a> {
    /// A writable `emptyDir` volume, which lives as long as the pod.
    pub(crate) fn empty_dir(name: &'a str, path: &'a str) -> Self {
        Self {
            name,
            path,
            source: json!({"emptyDir": {}}),
            is_writable: true,
        }
    }
}

/// A pod with one container that runs `kperf-host`.
pub(crate) struct Pod<'a> {
    pub(crate) name: &'a str,
    pub(crate) image: &'a str,
    /// Empty selects the cluster's default.
    pub(crate) image_pull_policy: &'a str,
    pub(crate) command: &'a [&'a str],
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<Value>,
    pub(crate) volumes: Vec<Volume<'a>>,
    pub(crate) restart_policy: &'a str,
    pub(crate) service_account: &'a str,
    /// Whether the pod needs a service account token for the API server.
    pub(crate) mount_token: bool,
    /// Alternatives as in `nodeSelectorTerms`; empty allows any node.
    pub(crate) node_selector_terms: Vec<Value>,
    pub(crate) tolerations: &'a [Value],
}

impl Pod<'_> {
    /// The pod's `spec`. It complies with the Pod Security level `restricted`.
    pub(crate) fn spec(self) -> Value {
        let mut container = json!({
            "name": self.name,
            "image": self.image,
            "command": self.command,
            "args": self.args,
            "env": self.env,
            // If the program fails, the end of its output becomes part of the pod's status.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {"readOnlyRootFilesystem": true},
        });
        if !self.image_pull_policy.is_empty() {
            container["imagePullPolicy"] = json!(self.image_pull_policy);
        }
        let mut volumes = Vec::new();
        let mut mounts = Vec::new();
        for mounted in self.volumes {
            let mut volume = mounted.source;
            volume["name"] = json!(mounted.name);
            volumes.push(volume);
            mounts.push(json!({
                "name": mounted.name, "mountPath": mounted.path, "readOnly": !mounted.is_writable,
            }));
        }
        container["volumeMounts"] = json!(mounts);
        let mut pod = json!({
            "restartPolicy": self.restart_policy,
            "terminationGracePeriodSeconds": TERMINATION_GRACE_SECONDS,
            "enableServiceLinks": false,
            "serviceAccountName": self.service_account,
            "automountServiceAccountToken": self.mount_token,
            "containers": [container],
            "volumes": volumes,
        });
        kperf_cluster::set_restricted_security_context(&mut pod);
        if !self.node_selector_terms.is_empty() {
            pod["affinity"] = json!({"nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": self.node_selector_terms},
            }});
        }
        if !self.tolerations.is_empty() {
            pod["tolerations"] = json!(self.tolerations);
        }
        pod
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid namespace name {0:?}: use 1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit"
)]
pub struct NamespaceError(pub(crate) String);

pub(crate) fn check_namespace(name: &str) -> Result<(), NamespaceError> {
    if is_namespace_name(name) {
        Ok(())
    } else {
        Err(NamespaceError(name.to_owned()))
    }
}
