//! Labels of a run's namespaces.
//!
//! The Pod Security level keeps pods away from the nodes: the API server refuses pods that do more than the level
//! allows. By other labels, policies and webhooks choose their namespaces. A stranger's benchmark may create namespaces
//! and pods without any grant, so the host sets the level `baseline`, and allows no other label but a stricter level.

use serde_json::{Value, json};

use super::Session;
use crate::{
    access::{
        policy::{ANY_LABELS, ANY_LABELS_GRANT},
        run::RUN_LABEL,
    },
    api::{ApiFailure, Code, Prepared},
};

/// Label of a namespace: the level whose rules its pods have to keep.
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// Labels that only make the server warn, or write to its audit log.
const SAYING: [&str; 2] = [
    "pod-security.kubernetes.io/warn",
    "pod-security.kubernetes.io/audit",
];
/// Namespaces that every cluster has.
const EVERYWHERE: [&str; 2] = ["default", "kube-public"];

/// The higher, the fewer pods get in. `is_strict`: the cluster refuses ordinary pods in namespaces without a label.
fn strictness(level: Option<&str>, is_strict: bool) -> u8 {
    match level {
        Some("restricted") => 2,
        Some("baseline") => 1,
        None if is_strict => 2,
        // The server refuses unknown levels itself.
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
            "the run may not give namespace {name:?} the label {label}, by which its pods could reach the nodes or what \
             is others'; to allow it, add --grant '{ANY_LABELS_GRANT}'"
        ),
    )
}

impl Session {
    /// Checks the labels of a new namespace, and gives it the level `baseline`, or none if the cluster by itself is
    /// stricter. The run may ask for `restricted`; with the grant for it, for any label.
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
        // The run's label was added before, so there are labels.
        if let Some(labels) = namespace["metadata"]["labels"].as_object_mut() {
            if is_strict {
                labels.remove(ENFORCE);
            } else {
                labels.insert(ENFORCE.to_owned(), "baseline".into());
            }
        }
        Ok(())
    }

    /// Refuses a change of a namespace that lets more pods in, unless the run may set any label.
    pub(crate) async fn keep_level(&self, before: &Value, after: &Value) -> Result<(), ApiFailure> {
        if level(before) == level(after) {
            return Ok(());
        }
        let is_strict = self.is_strict().await;
        if strictness(level(after), is_strict) >= strictness(level(before), is_strict) {
            return Ok(());
        }
        // Without a label a namespace is as open as the cluster is.
        let label = format!("{ENFORCE}={}", level(after).unwrap_or("privileged"));
        self.decide(&ANY_LABELS)
            .map_err(|_| label_denied(after, &label))
    }

    /// Adds to a refusal by Pod Security the grant that would have let the pod in.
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

    /// True if the cluster by itself refuses pods that `baseline` allows; false if that cannot be learnt.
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

    /// Tries a pod that `baseline` allows and `restricted` refuses, with a dry run. `None` if the answer says nothing
    /// about the cluster: the namespace has a level of its own, or the pod is refused for another reason.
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
