//! Controller for Deployments: keeps one ReplicaSet per template, and moves the pods from the old ones to the new one.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{
    Kind, Worker, condition,
    delay_queue::{Step, Task},
    object_crud::{ChildName, add_labels, from_template, template_hash, u64_or},
};
use crate::{store::Object, timestamps::now_rfc3339, verbs::scale::with_replicas};

const HASH: &str = "pod-template-hash";
const REVISION: &str = "deployment.kubernetes.io/revision";

/// A Deployment's `maxSurge` and `maxUnavailable`, resolved to numbers of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RolloutLimits {
    surge: u64,
    unavailable: u64,
}

impl RolloutLimits {
    fn from_deployment(deployment: &Value, desired: u64) -> Self {
        let strategy = &deployment["spec"]["strategy"];
        if strategy["type"] == "Recreate" {
            return Self {
                surge: 0,
                unavailable: desired,
            };
        }
        let rolling = &strategy["rollingUpdate"];
        // As in Kubernetes, `maxSurge` rounds up and `maxUnavailable` rounds down.
        let surge = int_or_percent(&rolling["maxSurge"], desired, u64::div_ceil);
        let unavailable = int_or_percent(&rolling["maxUnavailable"], desired, |n, d| n / d);
        // If both are 0, a rollout could never start, so allow one unavailable pod.
        let stuck = surge == 0 && unavailable == 0;
        Self {
            surge,
            unavailable: if stuck { 1 } else { unavailable },
        }
    }
}

/// Resolves an integer or a percentage of `total`. The default is 25%.
fn int_or_percent(value: &Value, total: u64, divide: fn(u64, u64) -> u64) -> u64 {
    if let Some(count) = value.as_u64() {
        return count;
    }
    let percent = value
        .as_str()
        .and_then(|text| text.strip_suffix('%')?.parse().ok())
        .unwrap_or(25);
    divide(total.saturating_mul(percent), 100)
}

fn replicas(set: &Object) -> u64 {
    u64_or(&set.value["spec"]["replicas"], 1)
}

fn revision(object: &Object) -> u64 {
    object.value["metadata"]["annotations"][REVISION]
        .as_str()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

impl Worker {
    pub(super) fn sync_deployment(&mut self, namespace: &str, name: &str) {
        let Some(deployment) = self.read_active(Kind::Deployment, namespace, name) else {
            return;
        };
        let desired = u64_or(&deployment.value["spec"]["replicas"], 1);
        let limits = RolloutLimits::from_deployment(&deployment.value, desired);
        let hash = template_hash(&deployment.value["spec"]["template"]);
        let (mut new, old) = self.replica_sets(&deployment, &hash);
        if deployment.value["spec"]["paused"] != true {
            if new.is_none() {
                new = self.create_replica_set(&deployment, &hash, &old, desired, limits);
            }
            if let Some(new) = &new {
                self.advance_rollout(&deployment, new, &old, desired, limits);
                self.prune_history(&deployment, &old);
            }
        }
        // The rollout may have changed the ReplicaSets, so read them again for the status.
        let (new, old) = self.replica_sets(&deployment, &hash);
        self.write_deployment_status(&deployment, new.as_deref(), &old, desired, limits);
    }

    /// The ReplicaSet of the current template, and all others, oldest first.
    fn replica_sets(
        &self,
        deployment: &Object,
        hash: &str,
    ) -> (Option<Arc<Object>>, Vec<Arc<Object>>) {
        let mut sets: Vec<Arc<Object>> = self
            .store
            .dependents(deployment.uid())
            .iter()
            .filter(|dependent| dependent.resource.is("apps", "replicasets"))
            .filter_map(|dependent| {
                dependent
                    .resource
                    .collection
                    .get(&dependent.namespace, &dependent.name)
            })
            .filter(|set| !set.is_terminating())
            .collect();
        sets.sort_by_key(|set| revision(set));
        let new = sets
            .iter()
            .position(|set| set.value["metadata"]["labels"][HASH] == hash)
            .map(|index| sets.remove(index));
        (new, sets)
    }

    fn create_replica_set(
        &mut self,
        deployment: &Object,
        hash: &str,
        old: &[Arc<Object>],
        desired: u64,
        limits: RolloutLimits,
    ) -> Option<Arc<Object>> {
        let spec = &deployment.value["spec"];
        let mut template = from_template(&spec["template"]);
        add_labels(&mut template, &[(HASH, hash)]);
        let mut selector = spec["selector"].clone();
        selector["matchLabels"][HASH] = json!(hash);
        let revision = old.iter().map(|set| revision(set)).max().unwrap_or(0) + 1;
        let value = json!({
            "metadata": {
                "labels": template["metadata"]["labels"],
                "annotations": {
                    REVISION: revision.to_string(),
                    "deployment.kubernetes.io/desired-replicas": desired.to_string(),
                    "deployment.kubernetes.io/max-replicas": (desired + limits.surge).to_string(),
                },
            },
            "spec": {
                "replicas": if old.iter().all(|set| replicas(set) == 0) { desired } else { 0 },
                "selector": selector,
                "template": template,
            },
        });
        let name = format!("{}-{hash}", deployment.name());
        let name = ChildName::Exact(&name);
        self.create_child(Kind::ReplicaSet, Kind::Deployment, deployment, name, value)
    }

    /// Performs one step of a rollout. The resulting pod changes trigger the next step.
    fn advance_rollout(
        &mut self,
        deployment: &Object,
        new: &Arc<Object>,
        old: &[Arc<Object>],
        desired: u64,
        limits: RolloutLimits,
    ) {
        let old_replicas: u64 = old.iter().map(|set| replicas(set)).sum();
        if old_replicas == 0 {
            // With the strategy Recreate, wait until the last old pod is gone.
            let lingering = old
                .iter()
                .any(|set| self.members.counts(set.uid()).total > 0);
            if deployment.value["spec"]["strategy"]["type"] != "Recreate" || !lingering {
                self.scale(new, desired);
            }
            return;
        }
        // Scale up the new ReplicaSet, as far as `maxSurge` allows.
        let surge_budget = (desired + limits.surge).saturating_sub(old_replicas + replicas(new));
        let recreate = deployment.value["spec"]["strategy"]["type"] == "Recreate";
        let new_replicas = if recreate {
            replicas(new)
        } else {
            (replicas(new) + surge_budget).min(desired)
        };
        self.scale(new, new_replicas);
        // Scale down the old ReplicaSets, as far as `maxUnavailable` allows. With 10 desired pods, 9 available pods and
        // `maxUnavailable: 2`, one ready pod may go.
        let available: u64 = old
            .iter()
            .chain([new])
            .map(|set| self.members.counts(set.uid()).ready)
            .sum();
        let mut scale_down_budget =
            available.saturating_sub(desired.saturating_sub(limits.unavailable));
        for set in old {
            let counts = self.members.counts(set.uid());
            // Delete pods that are not ready first, as this does not reduce the number of available ones.
            let unready = counts.active.saturating_sub(counts.ready);
            let unready = unready.min(replicas(set));
            let scale_down = scale_down_budget.min(replicas(set) - unready);
            scale_down_budget -= scale_down;
            self.scale(set, replicas(set) - unready - scale_down);
        }
    }

    fn scale(&mut self, set: &Object, target: u64) {
        if replicas(set) == target {
            return;
        }
        let task = Task::for_object(Step::Sync(Kind::ReplicaSet), set);
        self.update(Kind::ReplicaSet, &task, |set| {
            (replicas(set) != target).then(|| with_replicas(set, target))
        });
    }

    /// Deletes old ReplicaSets without pods that exceed `revisionHistoryLimit`.
    fn prune_history(&mut self, deployment: &Object, old: &[Arc<Object>]) {
        let limit = u64_or(&deployment.value["spec"]["revisionHistoryLimit"], 10);
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let surplus = old.len().saturating_sub(limit);
        for set in old.iter().take(surplus) {
            if replicas(set) == 0 && self.members.counts(set.uid()).total == 0 {
                self.delete(Kind::ReplicaSet, set.namespace(), set.name(), set.uid());
            }
        }
    }

    fn write_deployment_status(
        &mut self,
        deployment: &Object,
        new: Option<&Object>,
        old: &[Arc<Object>],
        desired: u64,
        limits: RolloutLimits,
    ) {
        let updated = new
            .map(|set| self.members.counts(set.uid()))
            .unwrap_or_default();
        let (mut total, mut ready) = (updated.active, updated.ready);
        for set in old {
            let counts = self.members.counts(set.uid());
            total += counts.active;
            ready += counts.ready;
        }
        let available = ready >= desired.saturating_sub(limits.unavailable);
        let complete = updated.ready >= desired && total == updated.active;
        let new_revision = new.map(revision);
        let new_name = new.map(|set| set.name().to_owned()).unwrap_or_default();
        self.write_status(Kind::Deployment, deployment, |value| {
            let now = now_rfc3339();
            let mut status = json!({"observedGeneration": value["metadata"]["generation"]});
            // The real server omits fields that are 0.
            for (field, count) in [
                ("replicas", total),
                ("updatedReplicas", updated.active),
                ("readyReplicas", ready),
                ("availableReplicas", ready),
                (
                    "unavailableReplicas",
                    total.max(desired) - ready.min(desired),
                ),
            ] {
                if count > 0 {
                    status[field] = json!(count);
                }
            }
            if let Some(conditions) = value["status"].get("conditions") {
                status["conditions"] = conditions.clone();
            }
            value["status"] = status;
            let reason_and_message = if available {
                (
                    "MinimumReplicasAvailable",
                    "Deployment has minimum availability.",
                )
            } else {
                (
                    "MinimumReplicasUnavailable",
                    "Deployment does not have minimum availability.",
                )
            };
            condition::set(value, "Available", available, reason_and_message, &now);
            if let Some(revision) = new_revision {
                let (reason, progress) = if complete {
                    ("NewReplicaSetAvailable", "has successfully progressed.")
                } else {
                    ("ReplicaSetUpdated", "is progressing.")
                };
                let message = format!("ReplicaSet \"{new_name}\" {progress}");
                condition::set(value, "Progressing", true, (reason, &message), &now);
                value["metadata"]["annotations"][REVISION] = json!(revision.to_string());
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn max_surge_rounds_up_and_max_unavailable_rounds_down() {
        let resolve = |spec: Value, desired| {
            RolloutLimits::from_deployment(&json!({"spec": {"strategy": spec}}), desired)
        };
        let limits = |surge, unavailable| RolloutLimits { surge, unavailable };
        assert_eq!(resolve(json!({}), 10), limits(3, 2));
        assert_eq!(resolve(json!({"type": "Recreate"}), 10), limits(0, 10));
        assert_eq!(
            resolve(
                json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "1%"}}),
                10
            ),
            limits(0, 1)
        );
    }
}
