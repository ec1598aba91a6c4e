//! Controls the labels of a run's namespaces.
//!
//! The Pod Security level isolates pods from the nodes: the API server rejects pods that violate it. Policies and
//! webhooks select namespaces by other labels. An untrusted benchmark may create namespaces and pods without any grant,
//! so the host sets the level `baseline` and allows no other label except a stricter level. If a third-party generator
//! may write, the host sets that level unless the manifest has one. With `--pod-security-baseline`, the host always sets it.

use k8s_openapi::{
    api::core::v1::{Container, Pod, PodSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde_json::Value;

use super::Session;
use crate::{
    access::{
        policy::{PRIVILEGED_NAMESPACE, PRIVILEGED_NAMESPACE_GRANT},
        run_id::RUN_LABEL,
    },
    api::{ApiFailure, Code, PreparedRequest, typed_objects::IntoJson as _},
};

/// The namespace label that sets the enforced Pod Security level.
const ENFORCE_LABEL: &str = "pod-security.kubernetes.io/enforce";
/// Labels that only cause warnings or audit log entries.
const ADVISORY_LABELS: [&str; 2] = [
    "pod-security.kubernetes.io/warn",
    "pod-security.kubernetes.io/audit",
];
/// Namespaces that exist in every cluster.
const PROBE_NAMESPACES: [&str; 2] = ["default", "kube-public"];

/// Ranks a level: the higher the rank, the fewer pods are admitted. `strict_default` means that the cluster rejects
/// ordinary pods in namespaces without a label.
fn strictness(level: Option<&str>, strict_default: bool) -> u8 {
    match level {
        Some("restricted") => 2,
        Some("baseline") => 1,
        None if strict_default => 2,
        // The server itself rejects unknown levels.
        _ => 0,
    }
}

fn enforced_level(namespace: &Value) -> Option<&str> {
    namespace["metadata"]["labels"][ENFORCE_LABEL].as_str()
}

fn label_denied(namespace: &Value, label: &str) -> ApiFailure {
    let name = namespace["metadata"]["name"].as_str().unwrap_or_default();
    ApiFailure::new(
        Code::Denied,
        format!(
            "the run is not allowed to set the label {label} on namespace {name:?}, because it could give pods access to \
             the nodes or to other users' resources; to allow it, add --grant '{PRIVILEGED_NAMESPACE_GRANT}'"
        ),
    )
}

/// A pod that `baseline` allows and `restricted` rejects.
fn baseline_pod(namespace: &str) -> Value {
    Pod {
        metadata: ObjectMeta {
            generate_name: Some("kperf-host-".to_owned()),
            namespace: Some(namespace.to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![Container {
                name: "none".to_owned(),
                image: Some("none".to_owned()),
                ..Container::default()
            }],
            ..PodSpec::default()
        }),
        ..Pod::default()
    }
    .into_json()
}

impl Session {
    /// Checks the labels of a new namespace and sets the level `baseline`, or no level if the cluster's default is
    /// stricter. The run may request `restricted`, or any label if it has the grant for that.
    pub(crate) async fn set_pod_security_level(
        &self,
        namespace: &mut Value,
    ) -> Result<(), ApiFailure> {
        self.check_labels_allowed(namespace)?;
        if self.keeps_requested_level(enforced_level(namespace)) {
            return Ok(());
        }
        let strict_default = self.has_strict_default().await;
        // The run label has already been added, so the labels map exists.
        if let Some(labels) = namespace["metadata"]["labels"].as_object_mut() {
            if strict_default {
                labels.remove(ENFORCE_LABEL);
            } else {
                labels.insert(ENFORCE_LABEL.to_owned(), "baseline".into());
            }
        }
        Ok(())
    }

    /// Denies the labels of a new namespace that need a grant which the run lacks, or that `--pod-security-baseline` forbids.
    fn check_labels_allowed(&self, namespace: &Value) -> Result<(), ApiFailure> {
        let labels = namespace["metadata"]["labels"].as_object();
        let needs_grant = labels.into_iter().flatten().find(|(key, value)| {
            let is_level =
                *key == ENFORCE_LABEL && matches!(value.as_str(), Some("baseline" | "restricted"));
            !is_level && *key != RUN_LABEL && !ADVISORY_LABELS.contains(&key.as_str())
        });
        if let Some((key, value)) = needs_grant {
            let label = format!("{key}={}", value.as_str().unwrap_or_default());
            self.authorize(&PRIVILEGED_NAMESPACE)
                .map_err(|_| label_denied(namespace, &label))?;
        }
        if enforced_level(namespace) == Some("privileged") {
            self.check_baseline_not_enforced(namespace)?;
        }
        Ok(())
    }

    /// Returns whether a new namespace keeps the level of its manifest, or its lack of a level.
    fn keeps_requested_level(&self, level: Option<&str>) -> bool {
        let allows_any_level = (!self.checks_grants || self.gate().allows_any_labels())
            && !self.gate().enforces_baseline();
        let needs_default = self.gate().defaults_to_baseline() && level.is_none();
        (allows_any_level && !needs_default) || level == Some("restricted")
    }

    /// Denies a change that weakens a namespace's Pod Security level, unless the run may set any label.
    pub(crate) async fn check_level_not_weakened(
        &self,
        before: &Value,
        after: &Value,
    ) -> Result<(), ApiFailure> {
        if enforced_level(before) == enforced_level(after) {
            return Ok(());
        }
        let strict_default = self.has_strict_default().await;
        if strictness(enforced_level(after), strict_default)
            >= strictness(enforced_level(before), strict_default)
        {
            return Ok(());
        }
        self.check_baseline_not_enforced(after)?;
        // A namespace without the label uses the cluster's default level.
        let label = format!(
            "{ENFORCE_LABEL}={}",
            enforced_level(after).unwrap_or("privileged")
        );
        self.authorize(&PRIVILEGED_NAMESPACE)
            .map_err(|_| label_denied(after, &label))
    }

    fn check_baseline_not_enforced(&self, namespace: &Value) -> Result<(), ApiFailure> {
        if !self.gate().enforces_baseline() {
            return Ok(());
        }
        let name = &namespace["metadata"]["name"];
        Err(ApiFailure::invalid(format!(
            "--pod-security-baseline forbids a weaker Pod Security level for namespace {name}"
        )))
    }

    /// Extends a Pod Security rejection with a hint about the grant that would allow the pod.
    pub(crate) fn with_pod_security_hint(&self, failure: ApiFailure) -> ApiFailure {
        if !failure.message.contains("violates PodSecurity")
            || (self.gate().allows_any_labels() && !self.gate().defaults_to_baseline())
            || self.gate().enforces_baseline()
        {
            return failure;
        }
        ApiFailure {
            message: format!(
                "{}; to let the run create namespaces that admit this pod, add --grant '{PRIVILEGED_NAMESPACE_GRANT}'",
                failure.message
            ),
            ..failure
        }
    }

    /// Returns whether the cluster's default level rejects pods that `baseline` allows; false if this cannot be
    /// determined.
    async fn has_strict_default(&self) -> bool {
        let probe = || async {
            for namespace in PROBE_NAMESPACES {
                if let Some(is_strict) = self.rejects_baseline_pods(namespace).await {
                    return is_strict;
                }
            }
            false
        };
        *self.strict_default.get_or_init(probe).await
    }

    /// Creates a pod that `baseline` allows and `restricted` rejects, as a dry run. Returns `None` if the result says
    /// nothing about the cluster's default: the namespace has its own level, or the pod is rejected for another reason.
    async fn rejects_baseline_pods(&self, namespace: &str) -> Option<bool> {
        let namespaces = self.resource("v1", "Namespace").await.ok()?;
        let get_namespace = self.get_stored(&namespaces, "", namespace);
        if enforced_level(&get_namespace.await.ok()?).is_some() {
            return None;
        }
        let pods = self.resource("v1", "Pod").await.ok()?;
        let pod = baseline_pod(namespace);
        let request = PreparedRequest::create(&pods, namespace, pod.to_string())
            .ok()?
            .dry_run();
        match self.retry(|| self.cluster.send(&request)).await {
            Ok(_) => Some(false),
            Err(failure) if failure.message.contains("PodSecurity") => Some(true),
            Err(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_pod_security_levels_by_strictness() {
        for strict_default in [false, true] {
            let levels = ["privileged", "baseline", "restricted"];
            let ranks = levels.map(|level| strictness(Some(level), strict_default));
            assert_eq!(ranks, [0, 1, 2]);
        }
        assert_eq!(
            strictness(None, false),
            strictness(Some("privileged"), true)
        );
        assert_eq!(strictness(None, true), strictness(Some("restricted"), true));
    }
}
