//! Groups the objects of a cleanup into batches. A kind is deleted as a whole, at the position of its oldest object:
//! runs interleave their kinds, and a wait after each object would take hours.

use std::collections::{BTreeMap, HashSet};

use super::listed_object::{CreationOrder, ListedObject};
use crate::api::Resource;

/// More workloads than this are part of the load, not of an operator.
const MAX_OPERATOR_WORKLOADS: usize = 20;

/// Separates the batches of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finalizers {
    None,
    /// The finalizers of a load's objects may need the recorded objects of the same kind.
    OnRecordedObjects,
    OnOtherObjects,
}

impl Finalizers {
    fn of(object: &ListedObject) -> Self {
        match (object.has_finalizer, object.creation_ns) {
            (false, _) => Self::None,
            (true, Some(_)) => Self::OnRecordedObjects,
            (true, None) => Self::OnOtherObjects,
        }
    }
}

/// Objects of one kind that are deleted together.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) resource: Box<Resource>,
    pub(super) finalizers: Finalizers,
    pub(super) uids: HashSet<String>,
    pub(super) oldest: CreationOrder,
}

impl Batch {
    pub(super) fn group<'a>(
        objects: impl Iterator<Item = (&'a Resource, &'a ListedObject)>,
    ) -> Vec<Self> {
        let mut batches = BTreeMap::new();
        for (resource, object) in objects {
            let finalizers = Finalizers::of(object);
            let batch = batches
                .entry((resource, finalizers))
                .or_insert_with(|| Self {
                    resource: Box::new(resource.clone()),
                    finalizers,
                    uids: HashSet::new(),
                    oldest: object.creation_order(),
                });
            batch.oldest = batch.oldest.min(object.creation_order());
            batch.uids.insert(object.uid.clone());
        }
        batches.into_values().collect()
    }

    pub(super) fn has_finalizers(&self) -> bool {
        self.finalizers != Finalizers::None
    }

    pub(super) fn is_workload(&self) -> bool {
        matches!(&*self.resource.group, "apps" | "batch") || self.resource.is("", "pods")
    }

    /// Without its controller, or the controller's permissions and credentials, a finalizer never completes.
    pub(super) fn may_be_operator_part(&self) -> bool {
        match (&*self.resource.group, &*self.resource.plural) {
            ("apps", _) => self.uids.len() <= MAX_OPERATOR_WORKLOADS,
            ("rbac.authorization.k8s.io", _) | ("", "secrets" | "serviceaccounts") => true,
            _ => false,
        }
    }

    /// Webhooks and admission policies can reject the deletion of other objects.
    pub(super) fn is_admission_control(&self) -> bool {
        self.resource.group == "admissionregistration.k8s.io"
    }

    /// Webhooks, admission policies, APF settings and the pods of a load must not outlive the run.
    pub(super) fn affects_other_users(&self) -> bool {
        self.is_admission_control()
            || self.resource.group == "flowcontrol.apiserver.k8s.io"
            || (self.is_workload() && !self.may_be_operator_part())
    }
}
