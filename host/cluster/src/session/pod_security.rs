//! Controls the labels of a run's namespaces.
//!
//! The Pod Security level isolates pods from the nodes: the API server rejects pods that violate it. Policies and
//! webhooks select namespaces by other labels. An untrusted benchmark may create namespaces and pods without any grant,
//! so the host sets the level `baseline` and allows no other label except a stricter level.

use serde_json::{Value, json};

use super::Session;
use crate::{
    access::{
        policy::{ANY_LABELS, ANY_LABELS_GRANT},
        run::RUN_LABEL,
    },
    api::{ApiFailure, Code, Prepared},
};

/// The namespace label that sets the enforced Pod Security level.
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// Labels that only cause warnings or audit log entries.
const SAYING: [&str; 2] = [
    "pod-security.kubernetes.io/warn",
    "pod-security.kubernetes.io/audit",
];
/// Namespaces that exist in every cluster.
const EVERYWHERE: [&str; 2] = ["default", "kube-public"];

/// Ranks a level: the higher the rank, the fewer pods are admitted. `strict_default` means that the cluster rejects
/// ordinary pods in namespaces without a label.
fn strictness(level: Option<&str>, is_strict: bool) -> u8 {
    match level {
        Some("restricted") => 2,
        Some("baseline") => 1,
        None if is_strict => 2,
        // The server itself rejects unknown levels.
        _ => 0,
    }
}

fn level(namespace: &Value) -> Option<&str> {
    namespace["metadata"]["labels"][ENFORCE].as_str()
}

fn label_denied(namespace: &Value, label: &str) -> ApiFailure {
    let name = namespace["metadata"]["name"].as_str().unwrap_or_default();
    ApiFailure::own(
        Code::Denied,
        format!(
            "the run is not allowed to set the label {label} on namespace {name:?}, because it could give pods access to \
             the nodes or to other users' resources; to allow it, add --grant '{ANY_LABELS_GRANT}'"
        ),
    )
}

impl Session {
    /// Checks the labels of a new namespace and sets the level `baseline`, or no level if the cluster's default is
    /// stricter. The run may request `restricted`, or any label if it has the grant for that.
    pub(crate) async fn set_level(&self, namespace: &mut Value) -> Result<(), ApiFailure> {
        let labels = namespace["metadata"]["labels"].as_object();
        let unusual = labels.into_iter().flatten().find(|(key, value)| {
            let is_level =
                *key == ENFORCE && matches!(value.as_str(), Some("baseline" | "restricted"));
            !is_level && *key != RUN_LABEL && !SAYING.contains(&key.as_str())
        });
        if let Some((key, value)) = unusual {
            let label = format!("{key}={}", value.as_str().unwrap_or_default());
            self.decide(&ANY_LABELS)
                .map_err(|_| label_denied(namespace, &label))?;
        }
        if self.gate().allows_any_labels() || level(namespace) == Some("restricted") {
            return Ok(());
        }
        let is_strict = self.is_strict().await;
        // The run label has already been added, so the labels map exists.
        if let Some(labels) = namespace["metadata"]["labels"].as_object_mut() {
            if is_strict {
                labels.remove(ENFORCE);
            } else {
                labels.insert(ENFORCE.to_owned(), "baseline".into());
            }
        }
        Ok(())
    }

    /// Denies a change that weakens a namespace's Pod Security level, unless the run may set any label.
    pub(crate) async fn keep_level(&self, before: &Value, after: &Value) -> Result<(), ApiFailure> {
        if level(before) == level(after) {
            return Ok(());
        }
        let is_strict = self.is_strict().await;
        if strictness(level(after), is_strict) >= strictness(level(before), is_strict) {
            return Ok(());
        }
        // A namespace without the label uses the cluster's default level.
        let label = format!("{ENFORCE}={}", level(after).unwrap_or("privileged"));
        self.decide(&ANY_LABELS)
            .map_err(|_| label_denied(after, &label))
    }

    /// Extends a Pod Security rejection with a hint about the grant that would allow the pod.
    pub(crate) fn with_level_hint(&self, failure: ApiFailure) -> ApiFailure {
        if !failure.message.contains("violates PodSecurity") || self.gate().allows_any_labels() {
            return failure;
        }
        ApiFailure {
            message: format!(
                "{}; to create namespaces for such pods, add --grant '{ANY_LABELS_GRANT}'",
                failure.message
            ),
            ..failure
        }
    }

    /// Returns whether the cluster's default level rejects pods that `baseline` allows; false if this cannot be
    /// determined.
    async fn is_strict(&self) -> bool {
        let ask = || async {
            for namespace in EVERYWHERE {
                if let Some(is_strict) = self.refuses_ordinary_pods(namespace).await {
                    return is_strict;
                }
            }
            false
        };
        *self.is_strict.get_or_init(ask).await
    }

    /// Creates a pod that `baseline` allows and `restricted` rejects, as a dry run. Returns `None` if the result says
    /// nothing about the cluster's default: the namespace has its own level, or the pod is rejected for another reason.
    async fn refuses_ordinary_pods(&self, namespace: &str) -> Option<bool> {
        let namespaces = self.resource("v1", "Namespace").await.ok()?;
        let found = self.stored(&namespaces, "", namespace);
        if level(&found.await.ok()?).is_some() {
            return None;
        }
        let pods = self.resource("v1", "Pod").await.ok()?;
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"generateName": "kperf-host-", "namespace": namespace},
            "spec": {"containers": [{"name": "none", "image": "none"}]},
        });
        let trial = Prepared::create(&pods, namespace, pod.to_string())
            .ok()?
            .dry_run();
        match self.retried(|| self.cluster.send(&trial)).await {
            Ok(_) => Some(false),
            Err(refused) if refused.message.contains("PodSecurity") => Some(true),
            Err(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_in_order() {
        for is_strict in [false, true] {
            let levels = ["privileged", "baseline", "restricted"];
            let in_order = levels.map(|level| strictness(Some(level), is_strict));
            assert_eq!(in_order, [0, 1, 2]);
        }
        assert_eq!(
            strictness(None, false),
            strictness(Some("privileged"), true)
        );
        assert_eq!(strictness(None, true), strictness(Some("restricted"), true));
    }
}
