//! Asks the server whether the user has any access to a collection of objects.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::{Session, run_objects::RunObjects};
use crate::{
    access::{
        grant::{Request, Verb},
        rbac_preflight::review_request,
    },
    api::Cluster,
};

/// Time limit for the reviews of all collections.
pub(super) const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);

impl Session {
    /// Returns whether the run has objects in an existing namespace that the user may neither create nor list, for
    /// example after a permission was revoked. A cleanup without the run's record would skip these objects.
    pub async fn has_hidden_objects(&self, objects: &RunObjects) -> bool {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        for creation in objects.creations_in_existing_namespaces() {
            if may_create_or_list(&self.cluster, creation, deadline).await == Some(false) {
                return true;
            }
        }
        false
    }
}

/// Returns `None` if a review fails.
pub(super) async fn may_create_or_list(
    cluster: &Cluster,
    creation: Request<'_>,
    deadline: Instant,
) -> Option<bool> {
    for verb in [Verb::Create, Verb::List] {
        let review = review_request(cluster, Request { verb, ..creation });
        if timeout_at(deadline, review).await.ok()?.ok()? {
            return Some(true);
        }
    }
    Some(false)
}
