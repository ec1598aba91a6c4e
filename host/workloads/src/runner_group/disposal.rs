//! Decides what the cleanup of a run does with its runner group.

use super::{Supervision, supervisor::Ending};

/// How long a group in a cluster is meant to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// The command does not wait for the group, which remains until `rg delete`.
    Detached,
    /// The group remains after a successful run, for `rg result`.
    UntilDeleted,
    /// `cleanup: true` deletes the group together with the objects of its load.
    WithLoadObjects,
    /// The run deletes the group, and also the namespace that groups share.
    WithRun,
}

/// What the cleanup does with the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disposal {
    /// The group remains as the user expects.
    Leave,
    /// The group remains because of `--keep`, and the run prints how to delete it.
    Keep,
    /// The group has the only copy of its reports, so it counts as a leftover.
    KeepUnreadReports,
    Delete,
    /// `rg result` has nothing to show for a group without reports.
    DeleteIfWithoutReports,
}

impl Lifetime {
    pub(super) fn new(supervision: Supervision, deletes_load_objects: bool) -> Self {
        match (supervision, deletes_load_objects) {
            (Supervision::Detached, _) => Self::Detached,
            (Supervision::Attached, false) => Self::UntilDeleted,
            (Supervision::Attached, true) => Self::WithLoadObjects,
            (Supervision::Owned, _) => Self::WithRun,
        }
    }

    pub(super) fn disposal(self, ending: Ending, keep: bool) -> Disposal {
        match (self, ending) {
            (Self::Detached, _) => Disposal::Leave,
            (Self::WithRun, Ending::UnreadReports) => Disposal::KeepUnreadReports,
            _ if keep => Disposal::Keep,
            (Self::WithRun, _) | (Self::WithLoadObjects, Ending::Normal) => Disposal::Delete,
            (_, Ending::Failed) => Disposal::DeleteIfWithoutReports,
            (Self::UntilDeleted, Ending::Normal) | (_, Ending::UnreadReports) => Disposal::Leave,
        }
    }

    /// Returns whether to delete the namespace of the pods, if it has no other group. `ending` is `None` if the group was
    /// not created.
    pub(super) fn deletes_namespace(self, ending: Option<Ending>, is_new_namespace: bool) -> bool {
        match (self, ending) {
            (_, Some(Ending::UnreadReports)) => false,
            (Self::WithRun, _) => true,
            (Self::WithLoadObjects, _) | (_, None | Some(Ending::Failed)) => is_new_namespace,
            (Self::Detached | Self::UntilDeleted, Some(Ending::Normal)) => false,
        }
    }
}
