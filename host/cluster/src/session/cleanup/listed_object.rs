//! An object that the cleanup has listed, and the reason why it still exists.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use crate::{
    access::{
        field_managers::{Creator, was_adopted},
        run_id::{GROUP_LABEL, RunId, SETUP_LABEL},
        run_start::creation_second,
    },
    api::json_accessors::{array_items, full_name, string_or_empty},
};

/// The finalizers that kube-controller-manager removes.
const CONTROLLER_MANAGER_FINALIZERS: [&str; 9] = [
    "orphan",
    "foregroundDeletion",
    "kubernetes.io/pv-controller",
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "kubernetes.io/vac-protection",
    "batch.kubernetes.io/job-tracking",
    "networking.k8s.io/service-cidr-finalizer",
    "resource.kubernetes.io/delete-protection",
];
const OTHER_BUILTIN_FINALIZERS: [&str; 3] = [
    "kubernetes",
    "customresourcecleanup.apiextensions.k8s.io",
    "service.kubernetes.io/load-balancer-cleanup",
];

#[derive(Clone, Debug)]
pub(crate) struct ListedObject {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) owner_uids: Vec<String>,
    pub(super) creation_second: Option<i64>,
    /// When the session requested the object; `None` if the session did not create it.
    pub(super) creation_ns: Option<u64>,
    pub(super) creator: Creator,
    /// Whether a controller has added the owners to an object of another client.
    pub(super) is_adopted: bool,
    pub(super) is_part_of_runner_group: bool,
    /// The value of [`SETUP_LABEL`].
    pub(super) setup_position: Option<u64>,
    resource_version: u64,
    /// Whether the object has the run label, so that a deletion by selector includes it.
    pub(super) is_selectable: bool,
    pub(super) finalizers: Vec<String>,
    /// Whether a controller that is not part of Kubernetes must finalize the object.
    pub(super) has_finalizer: bool,
    pub(super) status: Status,
    pub(super) reason: String,
    pub(super) namespace_state: NamespaceState,
}

/// How far the deletion of an object has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// The cleanup has not requested the deletion.
    Due,
    /// The garbage collector deletes the object after its owners. The cleanup never does, because owners can change.
    Observed,
    /// The request had no effect so far, or has failed with a transient error.
    Requested,
    /// The server has rejected the request, for example because of an admission policy.
    Rejected,
    /// The user lacks the permission to delete the object.
    Forbidden,
    /// The object has a deletion timestamp.
    Terminating,
}

impl Status {
    /// Returns whether the deletion has failed with an error that is not transient.
    pub(super) fn is_rejected(self) -> bool {
        matches!(self, Self::Rejected | Self::Forbidden)
    }
}

/// What the namespace controller has reported about a terminating namespace. All fields are false for other objects.
///
/// While pods remain, the controller reports that no content and no finalizers are left, so the cleanup verifies this.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NamespaceState {
    /// The controller sets its conditions only after it has requested the deletion of all objects.
    pub(super) has_conditions: bool,
    pub(super) has_finished_finalizers: bool,
    /// The namespace is empty, and remains only because an aggregated API is down.
    pub(super) waits_only_for_discovery: bool,
}

/// Sorts objects by their creation. Timestamps have whole seconds, so the session's record, the position in the set-up
/// and the resource version decide within a second.
pub(super) type CreationOrder = (Option<i64>, u64, u64, u64);

impl ListedObject {
    pub(crate) fn new(run: &RunId, metadata: &Value) -> Self {
        let text = |key: &str| string_or_empty(&metadata[key]);
        let position = metadata["labels"][SETUP_LABEL].as_str();
        Self {
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            owner_uids: array_items(&metadata["ownerReferences"])
                .map(|owner| string_or_empty(&owner["uid"]))
                .collect(),
            creation_second: creation_second(metadata),
            creation_ns: None,
            creator: Creator::Unknown,
            is_adopted: was_adopted(metadata),
            is_part_of_runner_group: metadata["labels"][GROUP_LABEL].is_string(),
            setup_position: position.and_then(|text| text.parse().ok()),
            resource_version: text("resourceVersion").parse().unwrap_or_default(),
            is_selectable: run.is_label_of(metadata),
            finalizers: finalizers(metadata).map(str::to_owned).collect(),
            has_finalizer: !finalizers(metadata).all(is_builtin_finalizer),
            status: match metadata["deletionTimestamp"] {
                Value::Null => Status::Due,
                _ => Status::Terminating,
            },
            reason: describe_deletion(metadata, &finalizers(metadata).collect::<Vec<_>>()),
            namespace_state: NamespaceState::default(),
        }
    }

    /// Adds what the status of a Namespace shows.
    pub(super) fn read_namespace_status(&mut self, namespace: &Value) {
        let has = |kind: &str, status: &str| {
            array_items(&namespace["status"]["conditions"])
                .any(|condition| condition["type"] == kind && condition["status"] == status)
        };
        self.reason = namespace_deletion_status(namespace);
        self.namespace_state = NamespaceState {
            has_conditions: !namespace_conditions(namespace).is_empty(),
            has_finished_finalizers: has("NamespaceFinalizersRemaining", "False"),
            waits_only_for_discovery: waits_only_for_discovery(namespace),
        };
    }

    /// Keeps what the cleanup knows from an earlier list of the same object.
    pub(super) fn continue_from(&mut self, earlier: &Self) {
        // The deletion itself changes the resource version, which would make the object appear newer.
        self.resource_version = earlier.resource_version;
        if self.status == Status::Due {
            self.status = earlier.status;
        }
    }

    /// Without a record in `managedFields`, the run label decides.
    pub(super) fn is_of_run(&self) -> bool {
        self.creator == Creator::Run || (self.creator == Creator::Unknown && self.is_selectable)
    }

    pub(super) fn full_name(&self) -> String {
        full_name(&self.namespace, &self.name)
    }

    /// Returns whether the garbage collector deletes the object once the objects with these UIDs are gone.
    pub(super) fn is_owned_only_by(&self, uids: &HashSet<String>) -> bool {
        !self.owner_uids.is_empty() && self.owner_uids.iter().all(|uid| uids.contains(uid))
    }

    pub(super) fn creation_order(&self) -> CreationOrder {
        (
            self.creation_second,
            self.creation_ns.unwrap_or(u64::MAX),
            self.setup_position.unwrap_or(u64::MAX),
            self.resource_version,
        )
    }
}

/// Adds the objects that the garbage collector deletes after those in `uids`, directly or indirectly.
pub(super) fn add_dependents(uids: &mut HashSet<String>, objects: &[&ListedObject]) {
    loop {
        let count = uids.len();
        for object in objects {
            if object.is_owned_only_by(uids) {
                uids.insert(object.uid.clone());
            }
        }
        if uids.len() == count {
            return;
        }
    }
}

/// Returns the UIDs of the direct and indirect owners of the objects with finalizers.
pub(super) fn owners_of_finalizer_objects(objects: &[&ListedObject]) -> HashSet<String> {
    let by_uid: HashMap<&String, &ListedObject> = objects
        .iter()
        .map(|&object| (&object.uid, object))
        .collect();
    let mut pending: Vec<&ListedObject> = by_uid
        .values()
        .copied()
        .filter(|object| object.has_finalizer)
        .collect();
    let mut owners = HashSet::new();
    while let Some(object) = pending.pop() {
        for uid in &object.owner_uids {
            if owners.insert(uid.clone()) {
                pending.extend(by_uid.get(uid));
            }
        }
    }
    owners
}

pub(super) fn is_controller_manager_finalizer(name: &str) -> bool {
    CONTROLLER_MANAGER_FINALIZERS.contains(&name)
}

/// Kubernetes' own controllers need no object of the run. The domain is no indication, because installed controllers use
/// `k8s.io` too, as those of Gateway API do.
fn is_builtin_finalizer(name: &str) -> bool {
    is_controller_manager_finalizer(name) || OTHER_BUILTIN_FINALIZERS.contains(&name)
}

fn finalizers(parent: &Value) -> impl Iterator<Item = &str> {
    array_items(&parent["finalizers"]).filter_map(Value::as_str)
}

fn describe_deletion(metadata: &Value, finalizers: &[&str]) -> String {
    match (metadata["deletionTimestamp"].is_null(), finalizers) {
        (true, _) => "not deleted yet".to_owned(),
        (false, []) => "terminating".to_owned(),
        (false, [finalizer]) => format!("waiting for finalizer {finalizer}"),
        (false, several) => format!("waiting for finalizers {}", several.join(", ")),
    }
}

/// Describes why a namespace still exists: the messages of its conditions, and its own finalizers.
pub(crate) fn namespace_deletion_status(namespace: &Value) -> String {
    let finalizers = namespace_finalizers(namespace);
    let mut reasons = namespace_conditions(namespace);
    if reasons.is_empty() || !finalizers.is_empty() {
        reasons.push(describe_deletion(&namespace["metadata"], &finalizers));
    }
    reasons.join("; ")
}

/// Returns whether the conditions of a terminating namespace show that it remains only because an aggregated API is down.
pub(super) fn waits_only_for_discovery(namespace: &Value) -> bool {
    let mut problems = array_items(&namespace["status"]["conditions"])
        .filter(|condition| condition["status"] == "True")
        .map(|condition| &condition["type"]);
    let is_empty = array_items(&namespace["status"]["conditions"]).any(|condition| {
        condition["type"] == "NamespaceContentRemaining" && condition["status"] == "False"
    });
    is_empty
        && problems
            .next()
            .is_some_and(|kind| kind == "NamespaceDeletionDiscoveryFailure")
        && problems.next().is_none()
        && namespace_finalizers(namespace).is_empty()
}

/// Omits the finalizer `kubernetes`, which only stands for the deletion of the contents.
pub(super) fn namespace_finalizers(namespace: &Value) -> Vec<&str> {
    finalizers(&namespace["metadata"])
        .chain(finalizers(&namespace["spec"]))
        .filter(|finalizer| *finalizer != "kubernetes")
        .collect()
}

/// Returns the messages about remaining content, finalizers of that content, and failures of discovery or deletion.
fn namespace_conditions(namespace: &Value) -> Vec<String> {
    array_items(&namespace["status"]["conditions"])
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| Some(condition["message"].as_str()?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests;
