//! Decides which deletions must wait for finalizers.

use super::{
    batch::{Batch, is_admission_control, is_api_service},
    listed_object::CreationOrder,
};

/// The state of the wait for finalizers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// No object is awaited.
    Idle,
    Progressing,
    /// The finalizers may be waiting for the deletion of newer objects.
    Stalled,
    /// Only the parts of an operator still wait.
    Overdue,
    /// Like [`Self::Overdue`], but the server rejects the deletion of all awaited objects. This also ends
    /// the speculative deletion of namespaces.
    Rejected,
}

pub(super) struct Blockers {
    pub(super) wait: Wait,
    /// Of the awaited objects. `None` if only CRDs and namespaces are awaited.
    pub(super) oldest: Option<CreationOrder>,
    /// The failed deletions, if one of them would have started a finalizer.
    pub(super) retries: Vec<Batch>,
    /// Whether the run has objects that cannot be listed, outside its CRDs and namespaces.
    pub(super) has_unlisted_objects: bool,
    /// Whether the deletion of a possible part of an operator is pending.
    pub(super) has_operator: bool,
}

impl Blockers {
    pub(super) fn allow_deletion_of(&self, batch: &Batch) -> bool {
        self.finalizers_allow(batch) && self.unlisted_objects_allow(batch)
    }

    fn finalizers_allow(&self, batch: &Batch) -> bool {
        let may_cause_failure = !self.retries.is_empty() && is_admission_control(&batch.resource);
        let is_newer = self.oldest.is_some_and(|oldest| batch.oldest > oldest);
        let may_be_needed = batch.may_be_operator_part() || batch.resource.is("", "configmaps");
        // The age of the objects in a CRD or a namespace may be unknown.
        let awaits_only_containers = self.oldest.is_none() && self.retries.is_empty();
        match self.wait {
            Wait::Idle => true,
            _ if may_cause_failure => true,
            Wait::Progressing => false,
            Wait::Stalled if awaits_only_containers => {
                batch.may_block_namespace() || batch.affects_other_users()
            }
            Wait::Stalled => is_newer && !may_be_needed,
            Wait::Overdue | Wait::Rejected => {
                (awaits_only_containers && !batch.may_be_operator_part())
                    || !self.retains_for_operator(batch)
                    || (is_newer && batch.is_workload())
            }
        }
    }

    fn unlisted_objects_allow(&self, batch: &Batch) -> bool {
        // A kind of an unavailable aggregated API can be listed again only after its APIService is gone.
        let may_cause_failure = is_api_service(&batch.resource);
        !self.has_unlisted_objects || may_cause_failure || !self.retains_for_operator(batch)
    }

    /// An operator may need more than its recognisable parts, such as a Service or a ConfigMap.
    fn retains_for_operator(&self, batch: &Batch) -> bool {
        self.has_operator && !batch.has_finalizers() && !batch.affects_other_users()
    }
}
