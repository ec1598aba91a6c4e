//! Groups the objects of a cleanup into batches. A kind is deleted as a whole, at the position of its oldest object:
//! runs interleave their kinds, and a wait after each object would take hours.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{
    inventory::Inventory,
    listed_object::{CreationOrder, ListedObject},
};
use crate::api::Resource;

/// More workloads than this are part of the load, not of an operator.
const MAX_OPERATOR_WORKLOADS: usize = 20;

/// Where the deletion of an object starts a finalizer. This separates the batches of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum FinalizerLocation {
    None,
    OnDependents,
    /// The finalizers of a load's objects may need the recorded objects of the same kind.
    OnRecordedObjects,
    OnUnrecordedObjects,
}

impl FinalizerLocation {
    fn of(object: &ListedObject, owner_uids: &HashSet<String>) -> Self {
        match (object.has_finalizer, object.creation_ns) {
            (true, Some(_)) => Self::OnRecordedObjects,
            (true, None) => Self::OnUnrecordedObjects,
            (false, _) if owner_uids.contains(&object.uid) => Self::OnDependents,
            (false, _) => Self::None,
        }
    }
}

/// Objects of one kind that are deleted together.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) resource: Box<Resource>,
    pub(super) finalizers: FinalizerLocation,
    pub(super) uids: HashSet<String>,
    /// The name is empty if the kind is cluster-scoped.
    pub(super) namespaces: BTreeSet<String>,
    pub(super) oldest: CreationOrder,
}

impl Batch {
    /// Groups the selected objects.
    pub(super) fn group(
        inventory: &Inventory,
        is_selected: &dyn Fn(&Resource, &ListedObject) -> bool,
    ) -> Vec<Self> {
        let owner_uids = inventory.owners_of_finalizer_objects();
        let objects = inventory
            .objects()
            .filter(|(resource, object)| is_selected(resource, object));
        let mut batches = BTreeMap::new();
        for (resource, object) in objects {
            let finalizers = FinalizerLocation::of(object, &owner_uids);
            let batch = batches
                .entry((resource, finalizers))
                .or_insert_with(|| Self {
                    resource: Box::new(resource.clone()),
                    finalizers,
                    uids: HashSet::new(),
                    namespaces: BTreeSet::new(),
                    oldest: object.creation_order(),
                });
            batch.oldest = batch.oldest.min(object.creation_order());
            batch.uids.insert(object.uid.clone());
            batch.namespaces.insert(object.namespace.clone());
        }
        batches.into_values().collect()
    }

    /// Returns the batch to delete first. `namespace_may_go_early` moves pods before that namespace, whose deletion may not
    /// shorten their grace period, and moves ConfigMaps and Services after it.
    pub(super) fn first<'a>(
        batches: &[&'a Self],
        namespace_may_go_early: bool,
    ) -> Option<&'a Self> {
        let is_owner = |batch: &Self| {
            batch.finalizers == FinalizerLocation::OnDependents && !batch.may_be_operator_part()
        };
        let owners = batches.iter().filter(|batch| is_owner(batch));
        let newest_owner = owners.map(|batch| batch.oldest).max();
        let rank = |batch: &Self| match batch.finalizers {
            FinalizerLocation::None if !namespace_may_go_early => 1,
            FinalizerLocation::None if batch.is_config_map_or_service() => 0,
            FinalizerLocation::None if batch.resource.is("", "pods") => 2,
            FinalizerLocation::None => 1,
            _ if is_owner(batch) => 4,
            FinalizerLocation::OnDependents => 3,
            // The finalizers of a newer owner's dependents may need this part.
            _ if batch.may_be_operator_part() && Some(batch.oldest) < newest_owner => 4,
            _ => 5,
        };
        batches
            .iter()
            .copied()
            .max_by_key(|batch| (rank(batch), batch.oldest))
    }

    /// The finalizers that this deletion starts may need the contents of a CRD or a namespace. For a part of an operator,
    /// the opposite is more likely.
    pub(super) fn precedes_containers(&self) -> bool {
        self.finalizers != FinalizerLocation::None && !self.may_be_operator_part()
    }

    /// A pod on a node without a kubelet terminates only after the node is deleted.
    pub(super) fn may_block_namespace(&self) -> bool {
        self.extends_api_server() || self.resource.is("", "nodes")
    }

    fn is_config_map_or_service(&self) -> bool {
        self.resource.is("", "configmaps") || self.resource.is("", "services")
    }

    pub(super) fn extends_api_server(&self) -> bool {
        is_admission_control(&self.resource) || is_api_service(&self.resource)
    }

    pub(super) fn has_finalizers(&self) -> bool {
        matches!(
            self.finalizers,
            FinalizerLocation::OnRecordedObjects | FinalizerLocation::OnUnrecordedObjects
        )
    }

    pub(super) fn is_workload(&self) -> bool {
        matches!(&*self.resource.group, "apps" | "batch") || self.resource.is("", "pods")
    }

    /// Without its controller, or the controller's permissions and credentials, a finalizer never completes.
    pub(super) fn may_be_operator_part(&self) -> bool {
        let is_load = self.is_workload() && self.uids.len() > MAX_OPERATOR_WORKLOADS;
        is_operator_kind(&self.resource) && !is_load
    }

    /// Webhooks, admission policies, APF settings and the pods of a load must not outlive the run.
    pub(super) fn affects_other_users(&self) -> bool {
        is_admission_control(&self.resource)
            || self.resource.group == "flowcontrol.apiserver.k8s.io"
            || (self.is_workload() && !self.may_be_operator_part())
    }
}

/// See [`Batch::may_be_operator_part`].
pub(super) fn is_operator_kind(resource: &Resource) -> bool {
    matches!(
        (&*resource.group, &*resource.plural),
        ("apps" | "rbac.authorization.k8s.io", _) | ("", "secrets" | "serviceaccounts")
    )
}

pub(super) fn is_api_service(resource: &Resource) -> bool {
    resource.is("apiregistration.k8s.io", "apiservices")
}

/// Webhooks and admission policies can reject the deletion of other objects.
pub(super) fn is_admission_control(resource: &Resource) -> bool {
    resource.group == "admissionregistration.k8s.io"
}
