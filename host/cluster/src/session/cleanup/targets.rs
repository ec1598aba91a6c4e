//! The kinds that a cleanup lists, and the namespaces in which it lists them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::time::Instant;

use super::{
    RunObjects,
    label_search::{deletable_resources, retry_until},
};
use crate::api::{ApiFailure, Cluster, Resource};

/// An empty namespace name stands for the whole cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct CleanupTarget {
    pub(super) resource: Arc<Resource>,
    /// Where the session created objects. `None` if it did not create this kind.
    pub(super) recorded_in: Option<BTreeSet<String>>,
    /// Where the run label identifies the objects, because their UIDs are unknown.
    pub(super) labelled_in: BTreeSet<String>,
    /// Where objects with finalizers are deleted with the run's namespaces, CRDs or custom resources. They may lack the
    /// run label. The cleanup only observes those outside the run's namespaces and CRDs.
    pub(super) contained_in: BTreeSet<String>,
    /// Whether the kind is only listed because the run's kinds are unknown.
    pub(super) is_speculative: bool,
    /// Whether the search has found objects of this kind, or the record has some outside the run's namespaces.
    pub(super) is_expected: bool,
}

impl CleanupTarget {
    pub(super) fn new(resource: Arc<Resource>) -> Self {
        Self {
            resource,
            ..Self::default()
        }
    }

    /// Returns all namespaces in which the kind is listed.
    pub(super) fn namespaces(&self) -> impl Iterator<Item = &String> {
        let recorded = self.recorded_in.iter().flatten();
        recorded.chain(&self.labelled_in).chain(&self.contained_in)
    }

    /// Returns whether the run created the kind only in its own namespaces.
    pub(super) fn is_only_in_run_namespaces(&self, recorded: &RunObjects) -> bool {
        let mut namespaces = self.recorded_in.iter().flatten().chain(&self.labelled_in);
        self.resource.namespaced
            && namespaces.all(|namespace| recorded.created_namespace(namespace))
    }
}

/// Returns the recorded kinds, and all kinds of the server if the record is missing or partial.
pub(super) async fn find(
    cluster: &Cluster,
    recorded: Option<&RunObjects>,
    deadline: Instant,
) -> Result<Vec<CleanupTarget>, ApiFailure> {
    let mut targets = BTreeMap::new();
    for (resource, namespaces) in recorded.into_iter().flat_map(RunObjects::kinds) {
        entry(&mut targets, resource).recorded_in = Some(namespaces.clone());
    }
    match recorded.map(RunObjects::loads) {
        Some(loads) if !loads.is_deletion_requested => {}
        Some(loads) if !loads.is_partial => {
            for (resource, namespaces) in loads.labelled.values() {
                entry(&mut targets, resource).labelled_in = namespaces.clone();
            }
        }
        _ => {
            for resource in retry_until(deadline, || deletable_resources(cluster, deadline)).await?
            {
                let target = entry(&mut targets, &Arc::new(resource));
                target.labelled_in = BTreeSet::from([String::new()]);
                let is_of_runners =
                    recorded.is_some_and(|run| run.is_created_by_runners(&target.resource));
                target.is_speculative = target.recorded_in.is_none() && !is_of_runners;
                // The user may be unable to search the whole cluster.
                let namespaces = recorded.map(|run| run.load_namespaces(&target.resource));
                target.labelled_in.extend(namespaces.unwrap_or_default());
            }
        }
    }
    for target in targets.values_mut() {
        target.is_expected = recorded.is_some_and(|recorded| {
            recorded.has_created(&target.resource) && !target.is_only_in_run_namespaces(recorded)
        });
    }
    Ok(targets.into_values().collect())
}

fn entry<'a>(
    targets: &'a mut BTreeMap<String, CleanupTarget>,
    resource: &Arc<Resource>,
) -> &'a mut CleanupTarget {
    targets
        .entry(resource.to_string())
        .or_insert_with(|| CleanupTarget::new(Arc::clone(resource)))
}
